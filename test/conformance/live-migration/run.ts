/*
 * Starts the programs of this folder for the tests in `compat/` and `jobs/`. The output of each is in
 * `.build/live-migration-ARGUMENT.log`.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { install } from '../../bench/peers/install.js';
import { CHECKOUT } from '../../checkout.js';
import { say } from '../../say.js';
import { runInNamespaces } from '../remoting/with-rocketmq.js';
import { type Outcome, prepare } from './applications.js';
import { type OldOptions } from './old-cluster.js';
import { type Scenario, SCENARIOS } from './scenarios.js';

const LINES_SHOWN = 100;

async function resultOf<T>(program: string, argument: string): Promise<T> {
  const { lines, result } = await runInNamespaces<T>(
    `conformance/live-migration/${program}`,
    argument,
  );
  writeFileSync(join(CHECKOUT, '.build', `live-migration-${argument}.log`), lines.join('\n'));
  if (result === undefined) throw new Error(lines.slice(-LINES_SHOWN).join('\n'));
  return result;
}

/** Follows the guide, and checks what the applications have seen. */
export async function expectMigration(name: keyof typeof SCENARIOS): Promise<void> {
  const scenario: Scenario = SCENARIOS[name];
  prepare(scenario);
  const { lost, outOfOrder, refused, ...figures } = await resultOf<Outcome>('procedure.ts', name);
  say(JSON.stringify({ name, refused, ...figures }));
  expect({ lost, outOfOrder }).toEqual({ lost: [], outOfOrder: [] });
  // The strict order refuses sends. So does a killed leader, until the next route query.
  if (scenario.hasFaults !== true) expect(Object.keys(refused)).toEqual(['shared']);
}

/** @returns the names of the checks in `shortcuts.ts`, all of which have passed */
export function checkShortcuts(release: OldOptions['release']): Promise<string[]> {
  install(release === '4.9' ? 'Release4' : 'Remoting');
  return resultOf('shortcuts.ts', release);
}
