/* The steps of `raftmq migrate` against a simulated cluster of Apache RocketMQ; see test/sim/migration. */
import { expect, test } from '@jest/globals';
import { say } from '../say.js';
import { MUTATIONS, runSeeds } from '../sim/migration/seeds.js';

const SEEDS = 2_000;
const TIMEOUT_MS = 3_600_000;
const OUTCOMES = [
  ...['can stop', 'left', 'switch undone', 'status of a broken route', 'frozen command'],
  ...['another command is running', 'has taken over', 'has changed since the question'],
  ...['rolled back at the end', 'restored at the end'],
];

test.concurrent.each([1, 1 + SEEDS / 2])(
  `${SEEDS / 2} seeds from %i keep the invariant, and "safe" is true`,
  async (first) => {
    const { code, stdout, stderr } = await runSeeds(first, SEEDS / 2);
    expect(code === 0 ? '' : stdout + stderr).toBe('');
    say(stdout);
    expect(Object.keys(JSON.parse(stdout) as object).sort()).toEqual(OUTCOMES.toSorted());
  },
  TIMEOUT_MS,
);

test.each(Object.entries(MUTATIONS))(
  'a seed fails without a rule: %s',
  async (name, { invariant }) => {
    const { stdout } = await runSeeds(1, SEEDS, name);
    say(`${name}: ${stdout.split('\n')[0]}`);
    expect(stdout).toContain(`violates "${invariant}"`);
  },
  TIMEOUT_MS,
);
