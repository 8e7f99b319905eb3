import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import { say } from '../say.js';

export const RAFTMQ = join(CHECKOUT, 'packages', 'cli', 'bin', 'raftmq.js');

const ending = new AbortController();
process.on('exit', () => ending.abort());

/**
 * Runs a program in the root of the repository, and kills it if this process exits first.
 *
 * @returns its standard output
 * @throws if it fails
 */
export async function output(command: string, ...args: string[]): Promise<string> {
  const options = { cwd: CHECKOUT, maxBuffer: 2 ** 28, signal: ending.signal };
  return (await promisify(execFile)(command, args, options)).stdout.trim();
}

/** Prints the result of a check. A failed check sets the exit code to 1. */
export function verdict(holds: boolean, finding: string): void {
  say(`${holds ? 'ok    ' : 'FAILED'} ${finding}`);
  if (!holds) process.exitCode = 1;
}

export function secondsSince(startMs: number): number {
  return (performance.now() - startMs) / 1_000;
}

/** The last line of `raftmq bench … --json`. */
export interface BenchResult {
  readonly ok: number;
  readonly failed: number;
  readonly messagesPerSecond: number;
  readonly latencyMs: { readonly p50: number; readonly p99: number };
}

/** Flags of `raftmq bench produce` for messages that have only a body. */
export const BODIES_ONLY = { fields: 'none', headers: 'raftmq' };

/** Runs `raftmq bench` with these flags, and returns its result. */
export async function bench(
  command: 'produce' | 'consume' | 'pull',
  flags: Readonly<Record<string, string | number>>,
): Promise<BenchResult> {
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  return JSON.parse(
    await output(process.execPath, RAFTMQ, 'bench', command, '--json', '--watch=nothing', ...args),
  ) as never;
}

/** Waits until each broker group's replicas have applied the same entries, and compares digests. */
export async function compareReplicas(endpoints: string): Promise<void> {
  const admin = new AdminClient({ endpoints });
  try {
    const groups = await waitFor(async () => {
      const all = await admin.cluster.raftStatus().catch(() => []);
      const level = all.every(({ replicas }) =>
        replicas.every(({ up, appliedIndex }) => up && appliedIndex === replicas[0]!.appliedIndex),
      );
      return all.length > 0 && level && all;
    }, 'all replicas are up, and have applied the same entries');
    for (const { group, replicas } of groups) {
      const digests = replicas.map(({ digest }) => digest);
      verdict(
        new Set(digests).size === 1,
        `digests of ${group}: ${digests.map((one) => one.slice(0, 8)).join(' ')}`,
      );
    }
  } finally {
    admin.close();
  }
}
