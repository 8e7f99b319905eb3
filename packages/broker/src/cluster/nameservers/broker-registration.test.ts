import { expect, test } from '@jest/globals';
import { TopicChanges } from '../../state/topic-changes.js';
import { TopicLists } from './broker-registration.js';

test('the topic list gets a new version when a queue is removed or a topic changes', () => {
  const log = { topicChanges: new TopicChanges(5), appliedIndex: 9 };
  const lists = new TopicLists(log);
  const versionWith = (readQueues: number): number =>
    lists.versionOf({
      topicsWithFewerQueues: () => ['t'],
      readQueues: () => readQueues,
    });
  const first = versionWith(4);
  log.appliedIndex = 20;
  expect(versionWith(4)).toBe(first);
  expect(versionWith(2)).toBe(20);
  // Retention took what it held, and nothing was written since: the next registration says so.
  expect(versionWith(1)).toBe(20);
  log.appliedIndex = 21;
  expect(versionWith(1)).toBe(21);
  log.topicChanges.note('t', (log.appliedIndex = 30));
  expect(versionWith(1)).toBe(30);
});

test('an older topic list is updated incrementally while the changes are retained', () => {
  const topicChanges = new TopicChanges(5);
  const lists = new TopicLists({ topicChanges, appliedIndex: 5 });
  const metadata = { topicsWithFewerQueues: () => ['shrunk'], readQueues: () => 1 };
  const since = (version: number): string[] | undefined => {
    lists.versionOf(metadata);
    return lists.changedSince(version, metadata)?.sort();
  };
  topicChanges.note('a', 6);
  topicChanges.note('b', 8);
  expect([4, 5, 6, 8].map(since)).toEqual([undefined, ['a', 'b', 'shrunk'], ['b', 'shrunk'], []]);
  for (let index = 9; index < 9 + 1_023; index++) topicChanges.note('c', index);
  expect([5, 6].map(since)).toEqual([undefined, ['b', 'c', 'shrunk']]);
  topicChanges.note('', 2_000);
  expect([1_999, 2_000].map(since)).toEqual([undefined, []]);
});
