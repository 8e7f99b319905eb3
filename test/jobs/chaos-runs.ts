/* Runs `raftmq chaos` for the jobs. A run throws if it violates a guarantee. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { remotingJars } from '../conformance/remoting/java.js';
import { RAFTMQ } from '../harness/index.js';
import { TEST_SEED } from '../seed.js';
import { runTool } from '../tools.js';
import { describeWith } from '../with-tools.js';

/** This limit only ends a run that hangs. */
export const CHAOS_TIMEOUT_MS = 3 * 3_600_000;

/** The directory in which the report, the logs and the history of a run stay. */
export const outputOf = (name: string): string => join(CHECKOUT, '.build', 'jobs', `chaos-${name}`);

/** @param flags separated by spaces */
function runChaos(name: string, flags: string, ...args: string[]): void {
  rmSync(outputOf(name), { recursive: true, force: true });
  const common = ['--seed', String(TEST_SEED), '--out', outputOf(name)];
  runTool(process.execPath, [RAFTMQ, 'chaos', ...flags.split(' '), ...args, ...common], {
    timeoutMs: CHAOS_TIMEOUT_MS,
  });
}

/** Runs the faults under the gRPC clients and the Java remoting client. */
export function runChaosWithJava(name: string, flags: string): void {
  runChaos(name, flags, '--remoting-jars', remotingJars('5.5.0'));
}

export function testThreeMinutes(name: string, flags: string): void {
  describeWith('jdk', 'maven')(`three minutes of faults: ${name}`, () => {
    const run = (): void => runChaosWithJava(name, `--time 3m ${flags}`);
    test('no guarantee is violated', run, CHAOS_TIMEOUT_MS);
  });
}

export function testArchiveRound(name: string, flags: string): void {
  describeWith('minio')(`one round of the faults of the archive, with MinIO: ${name}`, () => {
    const run = (): void =>
      runChaos(`minio-${name}`, `--minio minio --rounds 1 --rate 40 ${flags}`);
    test('no guarantee is violated, and each fault has an effect', run, CHAOS_TIMEOUT_MS);
  });
}
