import { mutations, needsRemoting, type Mutation } from '../cluster/mutations.js';
import { mutatedProgram } from './mutated-program.js';
import { runSeed } from './run-seed.js';

/**
 * Tests each mutation in turn, and prints a Markdown table with one row per mutation.
 * @returns whether the simulator found all mutations
 */
export async function testMutations(
  wanted: readonly Mutation[],
  seedsFor: (mutation: Mutation) => readonly number[],
): Promise<boolean> {
  process.stdout.write('| mutation | injected bug | first seed | found by |\n|---|---|---|---|\n');
  const needed: number[] = [];
  const cleanRuns = new Set<string>();
  for (const mutation of wanted) {
    const seeds = seedsFor(mutation);
    const found = await firstFailingSeed(mutation, seeds, cleanRuns);
    if (found !== null) needed.push(seeds.indexOf(found.seed) + 1);
    process.stdout.write(
      `| \`${mutation}\` | ${mutations[mutation].what} | ${found?.seed ?? 'NONE'} | ${found?.invariant ?? ''} |\n`,
    );
  }
  needed.sort((a, b) => a - b);
  process.stdout.write(
    `\n${needed.length} of ${wanted.length} found; seeds needed: median ${needed[needed.length >> 1] ?? '-'}, at most ${needed.at(-1) ?? '-'}\n`,
  );
  return needed.length === wanted.length;
}

/** @param cleanRuns the commands that have passed without a mutation; many bugs share a seed */
async function firstFailingSeed(
  mutation: Mutation,
  seeds: readonly number[],
  cleanRuns: Set<string>,
): Promise<{ seed: number; invariant: string } | null> {
  const { workload } = mutations[mutation];
  const remoting = needsRemoting(mutation);
  const runMutated = mutatedProgram(mutation);
  for (const seed of seeds) {
    const { failure } = await runMutated({ seed, workload, mutation, remoting });
    if (failure === null) continue;
    if (/\b(Reference|Type)Error\b/.test(failure.message))
      throw new Error(
        `mutation ${mutation} breaks the program instead of injecting a bug: ${failure.message}`,
      );
    const command = `raftmq sim --workload ${workload} --protocols ${remoting ? 'both' : 'grpc'} --seed ${seed}`;
    if (!cleanRuns.has(command) && (await runSeed({ seed, workload, remoting })).failure !== null)
      throw new Error(`the seed also fails without mutation ${mutation}: ${command}`);
    cleanRuns.add(command);
    return { seed, invariant: failure.invariant };
  }
  return null;
}
