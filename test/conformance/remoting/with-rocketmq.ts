/* Runs a program that starts Apache RocketMQ, which listens on fixed ports, in Linux namespaces. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { install, JARS } from '../../bench/peers/install.js';
import { NAMESPACES, RESULT_FILE } from '../../bench/peers/isolated.js';
import { compiled } from '../../checkout.js';
import { launch, remotingJava } from './java.js';

/**
 * @param source a program below `test/` that calls `workIsolated`
 * @returns its output, and its result unless it failed
 */
export async function runWithRocketMq<T>(
  source: string,
): Promise<{ lines: readonly string[]; result: T | undefined }> {
  // The namespaces have no network, so everything is downloaded first.
  install('Remoting');
  remotingJava(JARS.Remoting);
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-rocketmq-'));
  try {
    const args = [...NAMESPACES, process.execPath, compiled(source)];
    const { lines, ended } = launch('unshare', args, '', cwd);
    await ended;
    const file = join(cwd, RESULT_FILE);
    const result = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as T) : undefined;
    return { lines, result };
  } finally {
    rmSync(cwd, { recursive: true, maxRetries: 10 });
  }
}
