import { plants, type Plant } from '../cluster/plants.js';
import { plantedProgram } from './planted-program.js';
import { runSeed } from './run-seed.js';

/**
 * Looks for one mistake after the other, and prints a row of a Markdown table for each.
 * @returns whether all were found
 */
export async function hunt(wanted: readonly Plant[], seeds: readonly number[]): Promise<boolean> {
  process.stdout.write('| planted | what it is | first seed | found by |\n|---|---|---|---|\n');
  const needed: number[] = [];
  for (const plant of wanted) {
    const found = await firstFind(plant, seeds);
    if (found !== null) needed.push(seeds.indexOf(found.seed) + 1);
    process.stdout.write(
      `| \`${plant}\` | ${plants[plant].what} | ${found?.seed ?? 'NONE'} | ${found?.invariant ?? ''} |\n`,
    );
  }
  needed.sort((a, b) => a - b);
  process.stdout.write(
    `\n${needed.length} of ${wanted.length} found; seeds needed: median ${needed[needed.length >> 1] ?? '-'}, at most ${needed.at(-1) ?? '-'}\n`,
  );
  return needed.length === wanted.length;
}

async function firstFind(
  plant: Plant,
  seeds: readonly number[],
): Promise<{ seed: number; invariant: string } | null> {
  const { workload } = plants[plant];
  const runPlanted = plantedProgram(plant);
  for (const seed of seeds) {
    const { failure } = await runPlanted({ seed, workload, plant });
    if (failure === null) continue;
    if (/\b(Reference|Type)Error\b/.test(failure.message))
      throw new Error(`${plant} is planted badly: ${failure.message}`);
    if ((await runSeed({ seed, workload })).failure !== null)
      throw new Error(
        `it fails without ${plant} too: raftmq sim --workload ${workload} --seed ${seed}`,
      );
    return { seed, invariant: failure.invariant };
  }
  return null;
}
