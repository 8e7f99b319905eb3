/*
 * The guarantee matrix: runs the checks of checks.ts in the cells of cells.ts. All cells with one
 * topology and one event share a cluster, and go through the event together. Each check has its own
 * topic. docs/internals/testing.md says how to add a check.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { refusalOf, sendOf, type Cell } from './cells.js';
import { checksOf, type Check, type Steps } from './checks.js';
import { Fixture } from './fixture.js';
import { Scenario, STAGES, type Stage } from './scenario.js';

const CONCURRENT_CHECKS = 32;

/** One check in one cell. */
interface Run {
  readonly cell: Cell;
  readonly check: Check;
  /** Settles as the check did. */
  result?: Promise<unknown>;
}

/** Defines a test for each check of each cell. */
export function describeCells(cells: readonly Cell[]): void {
  const scenarioOf = ({ topology, event }: Cell) => `${topology}, ${event},`;
  describe.each([...new Set(cells.map(scenarioOf))])('%s', (name) => {
    const runs = cells.filter((cell) => scenarioOf(cell) === name).flatMap(runsOf);
    beforeAll(() => runTogether(runs));
    for (const run of runs) {
      const { guarantee, title } = run.check;
      const refusal = refusalOf(run.cell, guarantee);
      const prefix = `${sendOf(run.cell)}: ${guarantee}`;
      if (refusal === undefined) test(`${prefix} ${title}`, () => run.result);
      else test(`${prefix} is refused`, () => expect(run.result).rejects.toThrow(refusal));
    }
  });
}

function runsOf(cell: Cell): Run[] {
  const checks = checksOf(cell);
  // One check is enough to see that the sends are refused.
  if (refusalOf(cell) !== undefined) checks.length = 1;
  return checks.map((check) => ({ cell, check }));
}

async function runTogether(runs: readonly Run[]): Promise<void> {
  const scenario = await Scenario.start(runs[0]!.cell);
  async function* stepsOf({ cell, check }: Run, index: number): Steps {
    yield* check.run(await Fixture.create(scenario, cell, `${check.guarantee}-${index}`));
  }
  const waiting = new Map(STAGES.map((stage) => [stage, [] as (readonly [Run, Steps])[]]));
  waiting.get('early')!.push(...runs.map((run, index) => [run, stepsOf(run, index)] as const));

  async function resume(stage: Stage): Promise<void> {
    for (const queue = waiting.get(stage)!; queue.length > 0;) {
      const [run, steps] = queue.shift()!;
      const step = await (run.result = steps.next()).catch(() => null);
      if (step?.done === false) waiting.get(step.value)!.push([run, steps]);
    }
  }
  for (const stage of STAGES) {
    await scenario.enter(stage);
    await Promise.all(Array.from({ length: CONCURRENT_CHECKS }, () => resume(stage)));
  }
  // A check that waits for a past stage has not finished.
  expect([...waiting.values()].flat().map(([{ check }]) => check.title)).toEqual([]);
  await scenario.converged();
}
