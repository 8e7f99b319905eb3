/* Comparisons on a machine whose speed changes: all sides run at once, and take short turns. */
import { readdirSync, readFileSync } from 'node:fs';
import { median } from '../percentile.js';

/**
 * Gives each side one turn per round. The order is reversed in every other round, so that a steady
 * change of the machine's speed favors no side.
 *
 * @returns the results by side and by round
 */
export async function takeTurns<Side, Result>(
  sides: readonly Side[],
  rounds: number,
  turn: (side: Side) => Promise<Result>,
): Promise<Result[][]> {
  const results = sides.map((): Result[] => []);
  for (let round = 0; round < rounds; round++) {
    const order = [...sides.entries()];
    for (const [i, side] of round % 2 === 0 ? order : order.reverse())
      results[i]!.push(await turn(side));
  }
  return results;
}

/** The CPU time of all threads of these processes. `useOf` counts in ticks, which a short turn has few of. */
export function cpuUsOf(processes: readonly { readonly pid: number }[]): number {
  const files = processes.flatMap(({ pid }) =>
    readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`),
  );
  return files.reduce((total, path) => total + parseInt(readFileSync(path, 'utf8'), 10) / 1000, 0);
}

/** The median of the ratios within each round. */
export function medianRatio(values: readonly number[], references: readonly number[]): number {
  return median(values.map((value, round) => value / references[round]!));
}

/**
 * Parses the value of a flag that lists names.
 *
 * @returns all names if the text is empty
 * @throws for an unknown name
 */
export function selected<Name extends string>(
  flag: string,
  text: string,
  table: Readonly<Record<Name, unknown>>,
): Name[] {
  const names = Object.keys(table);
  const chosen = text === '' ? names : text.split(',');
  const unknown = chosen.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`${flag} has "${unknown}"; use ${names.join(', ')}`);
  return chosen as Name[];
}

/** @throws unless the value of the flag is a number of at least `min` */
export function numberOf(flag: string, text: string, min: number): number {
  if (!(Number(text) >= min)) throw new Error(`${flag} is "${text}"; use a number from ${min} on`);
  return Number(text);
}
