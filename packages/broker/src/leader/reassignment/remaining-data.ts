import { type Steps } from '@raftmq/base';
import {
  deadLetterTopic,
  isMirrorGroup,
  PARKED_TRANSACTIONS_TOPIC,
  type Remainder,
  type TopicReader,
} from '@raftmq/protocol';
import { isClosedLane } from '../../state/commands/lanes.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type ClosedLaneScan } from './closed-lane-scan.js';
import { readersOf } from '../metadata/topic-readers.js';
import { type PullCursors } from '../offsets/pull-cursors.js';
import { recordedReaders } from '../subscriptions/overlap.js';

interface Store {
  readonly tables: Tables;
  readonly consumeQueues: Omit<ReadableQueues, 'countTags'>;
  readonly cursors: Pick<PullCursors, 'uncommitted'>;
  readonly closedLanes?: Pick<ClosedLaneScan, 'offsetOf'>;
}

const DEAD_LETTER_PREFIX = deadLetterTopic('');
const LETTERS_PER_STEP = 1_000;

/**
 * Counts the data that would be lost if this broker group were removed now.
 *
 * Messages keep moving during the count, so it follows their direction: delayed and half messages
 * first, then queues, then dead-letter queues.
 * @param remoteReaders consumer groups at other broker groups, which also need the messages stored here
 */
export function* countRemainingData(
  store: Store,
  remoteReaders: readonly TopicReader[],
): Steps<Remainder[]> {
  const { tables } = store;
  const { timers, halves } = tables;
  const remains: Remainder[] = [
    { kind: 'delayed', topic: '', group: '', count: timers.pending },
    { kind: 'transactions', topic: '', group: '', count: halves.pendingCount + halves.parkedCount },
  ];
  const readers = new Map<string, Set<string>>();
  const subscribers = yield* subscribersOf(store);
  for (const list of [remoteReaders, subscribers, yield* readersOf(tables)]) {
    for (const { topic, group } of list) {
      if (!isClosedLane(tables, group, topic))
        readers.set(topic, (readers.get(topic) ?? new Set<string>()).add(group));
      yield;
    }
  }
  yield* addLiteTopics(store, readers, remains);
  for (const isDead of [false, true]) {
    for (const [topic, row] of tables.topics) {
      if (topic.startsWith(DEAD_LETTER_PREFIX) !== isDead) continue;
      // This topic holds copies of half messages that are already counted as transactions.
      if (topic === PARKED_TRANSACTIONS_TOPIC) continue;
      const isLite = row.config.type === 'LITE';
      const groups = [...(readers.get(topic) ?? [])].filter((one) => !isLite || isMirrorGroup(one));
      // A copy at a standby does not make a message dispensable in this cluster.
      if (!isLite && groups.every(isMirrorGroup)) groups.push('');
      for (const group of groups) {
        const kind =
          isDead && !isMirrorGroup(group) ? 'dead-letters' : group === '' ? 'unread' : 'backlog';
        remains.push({ kind, topic, group, count: yield* unfinished(store, row, group) });
      }
    }
  }
  const counted = remains.filter(({ count }) => count > 0);
  const unpulled = yield* countUnpulled(store);
  for (const { topic, group } of counted) unpulled.delete(`${topic}/${group}`);
  return [...counted, ...unpulled.values()];
}

/** The groups with a recorded subscription, except those that {@link countUnpulled} counts. */
function* subscribersOf({ tables, cursors }: Store): Steps<TopicReader[]> {
  const pulling = new Set<string>();
  for (const one of cursors.uncommitted()) {
    if (one !== undefined) pulling.add(`${one.topic}/${one.group}`);
    yield;
  }
  return (yield* recordedReaders(tables)).filter(
    ({ topic, group }) => !pulling.has(`${topic}/${group}`),
  );
}

/** The backlog of running consumers that commit no offsets, by `topic/group`. */
function* countUnpulled({ tables, consumeQueues, cursors }: Store): Steps<Map<string, Remainder>> {
  const remains = new Map<string, Remainder>();
  for (const one of cursors.uncommitted()) {
    yield;
    if (one === undefined || isClosedLane(tables, one.group, one.topic)) continue;
    const { topic, group, queueId, offset } = one;
    const endOffset = tables.topics.get(topic)?.queues[queueId]?.endOffset ?? 0;
    const left = endOffset - Math.max(offset, consumeQueues.minOffset(topic, queueId));
    const key = `${topic}/${group}`;
    const count = left + (remains.get(key)?.count ?? 0);
    if (left > 0) remains.set(key, { kind: 'backlog', topic, group, count });
  }
  return remains;
}

/** Counts the messages from the committed offset on, except dead letters that were resent or discarded. */
function* unfinished(store: Store, topic: TopicRow, group: string): Steps<number> {
  const { tables, consumeQueues } = store;
  const { name } = topic.config;
  let count = 0;
  for (const queue of topic.queues) {
    if (queue === undefined) continue;
    const { queueId, endOffset } = queue;
    const progress = tables.groups.get(group)?.deliveries.progress(name, queueId);
    const from = Math.max(
      progress?.committedOffset ?? 0,
      consumeQueues.minOffset(name, queueId),
      store.closedLanes?.offsetOf({ group, topic: name, queueId }) ?? 0,
    );
    count += Math.max(0, endOffset - from);
    for (let offset = from; offset < endOffset && topic.resolved.rangeCount > 0; offset++) {
      if (topic.resolved.has(offset)) count--;
      if (offset % LETTERS_PER_STEP === 0) yield;
    }
  }
  yield;
  return count;
}

/**
 * Counts the unfinished lite topics. A lite topic is finished when at least one consumer group has
 * read it, and every group that has started it, subscribes to it or reads its queue has reached its
 * end. A reader without a subscribed member may need any lite topic, so it must finish all.
 */
function* addLiteTopics(
  { tables, consumeQueues }: Store,
  readers: ReadonlyMap<string, ReadonlySet<string>>,
  remains: Remainder[],
): Steps<void> {
  const counts = new Map<string, number>();
  const withMembers = new Set<string>();
  for (const topic of tables.lite.parents()) {
    for (const { group } of tables.lite.clientsOf(topic)) {
      withMembers.add(`${topic}/${group}`);
      yield;
    }
  }
  for (const { topic, id, queueId, endOffset, subscribers } of tables.lite.topics()) {
    yield;
    if (endOffset <= consumeQueues.minOffset(topic, queueId)) continue;
    const subscribed = new Set(subscribers.map(({ group }) => group));
    const offsets = [...subscribed, ...(readers.get(topic) ?? [])].flatMap((group) => {
      if (isMirrorGroup(group)) return [];
      const row = tables.groups.get(group);
      const committedOffset = row?.deliveries.progress(topic, id).committedOffset ?? 0;
      const isSubscribed = subscribed.has(group) || row?.config.liteWildcard === true;
      const own =
        isSubscribed || row?.deliveries.hasOffset(topic, id) === true ? [committedOffset] : [];
      if (row?.deliveries.readsQueues(topic) !== true)
        return withMembers.has(`${topic}/${group}`) ? own : [committedOffset];
      return [...own, row.deliveries.progress(topic, queueId).committedOffset];
    });
    if (offsets.length === 0 || offsets.some((offset) => offset < endOffset))
      counts.set(topic, (counts.get(topic) ?? 0) + 1);
  }
  for (const [topic, count] of counts)
    remains.push({ kind: 'lite-topics', topic, group: '', count });
}
