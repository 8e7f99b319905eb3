import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll } from '@jest/globals';
import { type RunOptions, type RunResult, type WorkloadName } from '@raftmq/simulator';
import { TestWorker } from '../workers/test-worker.js';
import { type SeedResponse } from './seed-worker.js';

/** A thread that runs one seed at a time. The caller stops it. */
export const seedWorker = (): TestWorker<RunOptions, SeedResponse> => new TestWorker('seed-worker');

const sharedWorker = seedWorker();
afterAll(() => sharedWorker.stop());

/** Seeds that once found a bug, each with a description of that bug. */
export function knownSeeds(file: string): readonly (readonly [seed: number, reason: string])[] {
  return readFileSync(join(__dirname, file), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => [Number(line.split(' ')[0]), line.slice(line.indexOf(' ') + 1)]);
}

/**
 * Runs a seed in which every invariant must hold.
 * @param remoting see `RunOptions.remoting`
 */
export async function expectClean(
  workload: WorkloadName,
  seed: number,
  remoting?: boolean,
  worker = sharedWorker,
): Promise<RunResult> {
  const { result, report } = await worker.ask({ seed, workload, remoting });
  if (result.failure !== null) throw new Error(report);
  return result;
}

/**
 * Runs at least `seedsMin` seeds of the archive, and more until everything wanted has happened.
 * @returns what has not happened after ten times as many
 */
export async function uncoveredInArchive(
  wanted: readonly string[],
  seedsMin: number,
  fromSeed: number,
): Promise<readonly string[]> {
  let left = wanted;
  let seed = fromSeed;
  for (let i = 0; i < seedsMin * (left.length > 0 ? 10 : 1); i++) {
    const { coverage } = await expectClean('archive', seed++);
    left = left.filter((name) => !(name in coverage));
  }
  return left;
}
