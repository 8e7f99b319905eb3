import { expect, test } from '@jest/globals';
import { type GroupRow } from '../../state/tables/tables.js';
import { ConsumerOutcomes } from './consumer-outcomes.js';

type Step = ['pull' | 'commit', number] | ['send back'];

test.each<[string, Step[], succeeded: number, failed: number]>([
  ['nothing succeeds before its commit', [['pull', 3]], 0, 0],
  [
    'a message that was sent back did not succeed',
    [['pull', 3], ['send back'], ['commit', 3]],
    2,
    1,
  ],
  [
    'a backlog hides no failure',
    [['pull', 100], ['send back'], ['send back'], ['commit', 2]],
    0,
    2,
  ],
  ['skipped messages did not succeed', [['pull', 1], ['send back'], ['commit', 50]], 0, 1],
  [
    'commits of skipped messages that overtake the failures hide at most one of them',
    Array<Step[]>(10)
      .fill([['pull', 1], ['commit', 50], ['send back'], ['commit', 1]])
      .flat(),
    1,
    10,
  ],
  [
    'a delivery of the previous leader costs no later success',
    [['send back'], ['commit', 1], ['pull', 1], ['commit', 1]],
    1,
    1,
  ],
])('pulled messages: %s', (_, steps, succeeded, failed) => {
  const group = {} as GroupRow;
  const outcomes = new ConsumerOutcomes({ groups: new Map([['g', group]]) }, { wallMs: () => 0 });
  for (const step of steps) {
    if (step[0] === 'send back') outcomes.countSentBack('g');
    else if (step[0] === 'pull') outcomes.countPulled('g', step[1]);
    else outcomes.countCommitted('g', step[1]);
  }
  expect(outcomes.of(group)).toMatchObject({
    succeeded: { messages: succeeded },
    failed: { messages: failed },
  });
});

test('a refused filter is reported until its member has stopped trying', () => {
  let nowMs = 0;
  const group = {} as GroupRow;
  const outcomes = new ConsumerOutcomes(
    { groups: new Map([['g', group]]) },
    { wallMs: () => nowMs },
  );
  const filter = { topic: 't', reason: 'invalid' };
  outcomes.refuseFilter('g', filter);
  nowMs = 15_000;
  expect(outcomes.refusedFilterOf(group, 15_000)).toBe(filter);
  nowMs++;
  expect(outcomes.refusedFilterOf(group, 15_000)).toBeUndefined();
});
