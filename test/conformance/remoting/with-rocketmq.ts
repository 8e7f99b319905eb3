/* Runs a program in Linux namespaces, because Apache RocketMQ and its examples use fixed ports. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { install, JARS } from '../../bench/peers/install.js';
import { NAMESPACES, RESULT_FILE } from '../../bench/peers/isolated.js';
import { compiled } from '../../checkout.js';
import { launch, remotingJava } from './java.js';

interface Outcome<T> {
  readonly lines: readonly string[];
  /** undefined if the program failed. */
  readonly result: T | undefined;
}

/** Installs Apache RocketMQ, and then calls {@link runInNamespaces}. */
export function runWithRocketMq<T>(source: string): Promise<Outcome<T>> {
  // The namespaces have no network, so everything is downloaded first.
  install('Reference');
  remotingJava(JARS.Reference);
  return runInNamespaces(source);
}

/** @param source a program below `test/` that calls `workIsolated` */
export async function runInNamespaces<T>(source: string, ...words: string[]): Promise<Outcome<T>> {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-rocketmq-'));
  try {
    const args = [...NAMESPACES, process.execPath, compiled(source), ...words];
    const { lines, ended } = launch('unshare', args, '', cwd);
    await ended;
    const file = join(cwd, RESULT_FILE);
    const result = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as T) : undefined;
    return { lines, result };
  } finally {
    rmSync(cwd, { recursive: true, maxRetries: 10 });
  }
}
