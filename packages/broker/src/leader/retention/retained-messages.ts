import { type Steps } from '@raftmq/base';
import { isMirrorGroup, TRACE_TOPIC } from '@raftmq/protocol';
import { liteOffsets } from '../lite/lite-counts.js';
import { recordedReaders } from '../subscriptions/overlap.js';
import { type GroupQueue } from '../../messaging.js';
import { type GroupRow, type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { getOrInsert } from '../common/maps.js';

/** How far the messages of a topic are consumed. */
export interface RetainedTopic {
  readonly topic: TopicRow;
  /** By queue id, the offset of the first unconsumed message, or the end of the queue. */
  readonly consumedEnds: readonly number[];
  readonly hasBacklog: boolean;
  /** The consumer groups that are behind, each with the most messages that it holds in a queue. */
  readonly lags: ReadonlyMap<string, number>;
}

type Queues = Pick<ReadableQueues, 'minOffset'>;
/** A queue, an offset from which it is unconsumed, and the group; null if no group reads it. */
type Backlog = readonly [queueId: number, offset: number, group: string | null];

/**
 * Finds the oldest unconsumed message of each queue. A message is consumed when every consumer
 * group that has read its topic, or subscribes to it, has committed past it. The messages of a topic
 * that no group reads are unconsumed, except traces, and dead letters that were resent.
 * A mirror alone is no such group.
 * @param pulling the positions of consumers that have no offsets here; see `RemoteReaders`
 */
export function* findRetained(
  tables: Tables,
  queues: Queues,
  pulling: Iterable<(GroupQueue & { readonly offset: number }) | undefined> = [],
): Steps<RetainedTopic[]> {
  const pulled = new Map<string, Backlog[]>();
  const pullers = new Set<string>();
  for (const one of pulling) {
    yield;
    if (one === undefined) continue;
    const { topic, queueId, offset, group } = one;
    getOrInsert(pulled, topic, () => []).push([queueId, offset, group]);
    pullers.add(`${topic}/${group}`);
  }
  const readers = yield* readersByTopic(tables);
  for (const { topic, group } of yield* recordedReaders(tables)) {
    yield;
    const row = tables.groups.get(group);
    if (row === undefined || row.deliveries.has(topic)) continue;
    if (pullers.has(`${topic}/${group}`)) continue;
    getOrInsert(readers, topic, () => []).push(row);
  }
  const found: RetainedTopic[] = [];
  for (const [name, topic] of tables.topics) {
    const all = backlogs(tables, queues, topic, readers.get(name) ?? [], pulled.get(name) ?? []);
    found.push(yield* retainedIn(queues, topic, all));
    yield;
  }
  return found;
}

function* retainedIn(
  queues: Queues,
  topic: TopicRow,
  all: Iterable<Backlog>,
): Steps<RetainedTopic> {
  // Messages that arrive during the scan are unconsumed.
  const ends = Array.from(topic.queues, (queue) => queue?.endOffset ?? 0);
  const starts = ends.map((_, queueId) => firstKept(queues, topic, queueId));
  const consumedEnds = [...ends];
  const lags = new Map<string, number>();
  for (const [queueId, from, group] of all) {
    yield;
    const offset = Math.max(from, starts[queueId] ?? 0);
    const lag = (ends[queueId] ?? 0) - offset;
    if (lag <= 0) continue;
    consumedEnds[queueId] = Math.min(consumedEnds[queueId]!, offset);
    if (group !== null && lag > (lags.get(group) ?? 0)) lags.set(group, lag);
  }
  return { topic, consumedEnds, lags, hasBacklog: ends.some((end, id) => end > consumedEnds[id]!) };
}

function firstKept(queues: Queues, topic: TopicRow, queueId: number): number {
  const queue = topic.queues[queueId];
  if (queue === undefined) return 0;
  return Math.max(queue.startOffset, queues.minOffset(topic.config.name, queueId));
}

function* readersByTopic({ groups }: Tables): Steps<Map<string, GroupRow[]>> {
  const readers = new Map<string, GroupRow[]>();
  for (const group of groups.values()) {
    for (const [topic] of group.deliveries.topics()) {
      getOrInsert(readers, topic, () => []).push(group);
    }
    yield;
  }
  return readers;
}

function* backlogs(
  tables: Tables,
  queues: Queues,
  topic: TopicRow,
  readers: readonly GroupRow[],
  pulled: readonly Backlog[],
): Iterable<Backlog> {
  yield* pulled;
  const { name, type } = topic.config;
  const keptFrom = (queueId: number): number => firstKept(queues, topic, queueId);
  if (type === 'LITE') {
    yield* liteBacklogs(tables, name, readers, keptFrom);
    readers = readers.filter(({ deliveries }) => deliveries.readsQueues(name));
    if (readers.length === 0) return;
  }
  const isRead = type === 'LITE' || readers.some(({ config }) => !isMirrorGroup(config.name));
  for (const [queueId, queue] of topic.queues.entries()) {
    if (queue === undefined) continue;
    if (!isRead && name !== TRACE_TOPIC)
      yield [queueId, topic.resolved.nextMissing(keptFrom(queueId)), null];
    for (const { config, deliveries } of readers)
      yield [queueId, deliveries.progress(name, queueId).committedOffset, config.name];
  }
}

/** @param keptFrom the first offset of a queue that is neither purged nor expired */
function* liteBacklogs(
  tables: Tables,
  topic: string,
  readers: readonly GroupRow[],
  keptFrom: (queueId: number) => number,
): Iterable<Backlog> {
  const hasQueueReader = readers.some(
    ({ config, deliveries }) => deliveries.readsQueues(topic) && !isMirrorGroup(config.name),
  );
  for (const lite of tables.lite.topicsOf(topic)) {
    const offsets: Map<string | null, number> = liteOffsets(lite, readers);
    if (offsets.size === 0 && !hasQueueReader) offsets.set(null, 0);
    // An empty backlog lets the caller pause.
    if (offsets.size === 0) yield [lite.queueId, Infinity, null];
    for (const [group, committedOffset] of offsets) {
      const { offset } = lite.nextFrom(Math.max(committedOffset, keptFrom(lite.queueId)));
      yield [lite.queueId, offset < 0 ? Infinity : offset, group];
    }
  }
}
