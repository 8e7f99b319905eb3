import { type Steps } from '@raftmq/base';
import { isMirrorGroup, TRACE_TOPIC } from '@raftmq/protocol';
import { liteOffsets } from '../leader/lite/lite-counts.js';
import { recordedReaders } from '../leader/subscriptions/overlap.js';
import { type GroupQueue } from '../messaging.js';
import { type GroupRow, type Tables, type TopicRow } from '../state/tables/tables.js';
import { type ReadableQueues } from '../state/trimmed-queues.js';

/** A topic with unconsumed messages. */
export interface UnconsumedTopic {
  readonly topic: string;
  /** The log position of its oldest unconsumed message. */
  position: number;
  /** By consumer group, the position of its oldest unconsumed message. Empty if no group reads. */
  readonly groups: Map<string, number>;
}

/** Where the messages that are still needed begin in the log. */
export interface RetainedMessages {
  /** Oldest first. */
  readonly unconsumed: readonly UnconsumedTopic[];
  /** The log before this position has purged messages and no others; 0 if it has none. */
  readonly purgedEnd: number;
  /** Whether the result can change without a log entry. */
  readonly isVolatile?: boolean;
}

type Queues = Pick<ReadableQueues, 'read' | 'minOffset'>;
/** A queue, an offset from which it is unconsumed, and the group; null if no group reads it. */
type Backlog = readonly [queueId: number, offset: number, group: string | null];

/**
 * Finds the oldest unconsumed message of each topic. A message is consumed when every consumer
 * group that has read its topic, or subscribes to it, has committed past it. The messages of a topic
 * that no group reads are unconsumed, except traces, and dead letters that were resent.
 * A mirror alone is no such group.
 * @param queues the ConsumeQueues with their purged messages
 * @param pulling the positions of consumers that have no offsets here; see `RemoteReaders`
 */
export function* findRetained(
  tables: Tables,
  queues: Queues,
  pulling: Iterable<(GroupQueue & { readonly offset: number }) | undefined> = [],
): Steps<RetainedMessages> {
  const pulled = new Map<string, Backlog[]>();
  const pullers = new Set<string>();
  for (const one of pulling) {
    yield;
    if (one === undefined) continue;
    const { topic, queueId, offset, group } = one;
    if (!pulled.has(topic)) pulled.set(topic, []);
    pulled.get(topic)!.push([queueId, offset, group]);
    pullers.add(`${topic}/${group}`);
  }
  const readers = yield* readersByTopic(tables);
  for (const { topic, group } of yield* recordedReaders(tables)) {
    yield;
    const row = tables.groups.get(group);
    if (row === undefined || row.deliveries.has(topic)) continue;
    if (pullers.has(`${topic}/${group}`)) continue;
    if (!readers.has(topic)) readers.set(topic, []);
    readers.get(topic)!.push(row);
  }
  const unconsumed: UnconsumedTopic[] = [];
  let hasPurged = false;
  for (const [name, topic] of tables.topics) {
    const found: UnconsumedTopic = { topic: name, position: Infinity, groups: new Map() };
    for (const [queueId, offset, group] of backlogs(
      tables,
      queues,
      topic,
      readers.get(name) ?? [],
      pulled.get(name) ?? [],
    )) {
      const position = positionOf(queues, topic, queueId, offset);
      found.position = Math.min(found.position, position);
      if (group !== null && position < (found.groups.get(group) ?? Infinity))
        found.groups.set(group, position);
      yield;
    }
    if (found.position < Infinity) unconsumed.push(found);
    hasPurged ||= topic.queues.some(
      (queue) => queue !== undefined && queue.startOffset > queues.minOffset(name, queue.queueId),
    );
    yield;
  }
  unconsumed.sort((a, b) => a.position - b.position);
  const purgedEnd = hasPurged ? yield* firstKeptPosition(tables, queues) : 0;
  return { unconsumed, purgedEnd, isVolatile: pulled.size > 0 };
}

/** The position of the oldest message that is not purged; Infinity if there is none. */
function* firstKeptPosition(tables: Tables, queues: Queues): Steps<number> {
  let position = Infinity;
  for (const topic of tables.topics.values()) {
    for (const queueId of topic.queues.keys()) {
      position = Math.min(position, positionOf(queues, topic, queueId, 0));
      yield;
    }
  }
  return position;
}

/** The position of the first kept message from `offset` on; Infinity if there is none. */
function positionOf(queues: Queues, topic: TopicRow, queueId: number, offset: number): number {
  const { startOffset = 0, endOffset = 0 } = topic.queues[queueId] ?? {};
  const fromOffset = Math.max(offset, startOffset);
  if (fromOffset >= endOffset) return Infinity;
  const { count, positions } = queues.read(topic.config.name, queueId, fromOffset, 1);
  return count === 0 ? Infinity : positions[0]!;
}

function* readersByTopic({ groups }: Tables): Steps<Map<string, GroupRow[]>> {
  const readers = new Map<string, GroupRow[]>();
  for (const group of groups.values()) {
    for (const [topic] of group.deliveries.topics()) {
      if (!readers.has(topic)) readers.set(topic, []);
      readers.get(topic)!.push(group);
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
  const keptFrom = (queueId: number): number =>
    Math.max(topic.queues[queueId]?.startOffset ?? 0, queues.minOffset(name, queueId));
  if (type === 'LITE') {
    yield* liteBacklogs(tables, name, readers, keptFrom);
    readers = readers.filter(({ deliveries }) => deliveries.readsQueues(name));
    if (readers.length === 0) return;
  }
  const isRead = type === 'LITE' || readers.some(({ config }) => !isMirrorGroup(config.name));
  for (const [queueId, queue] of topic.queues.entries()) {
    if (queue === undefined) continue;
    if (!isRead && name !== TRACE_TOPIC)
      yield [queueId, topic.resent.nextMissing(keptFrom(queueId)), null];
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
