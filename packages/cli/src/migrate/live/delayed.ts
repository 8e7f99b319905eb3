/* The delayed messages and retries that wait at an old broker, by the topic that they are for. */
import { decodeStoredMessage, type StoredMessage } from '@raftmq/protocol';
import { queuesOf } from '../catalog.js';
import { type Queue, type RemotingBroker } from '../remoting-broker.js';
import { delayLevelsMs, levelQueues, LEVELS_TOPIC, runtimeFigures, TIMERS } from '../unfinished.js';
import { type OldBroker } from './clusters.js';

/** Stands for the topics of the messages that were counted, but not read. */
export const UNKNOWN_TOPIC = '(unknown topic)';
/** Of each queue, only this many of the newest messages are read. */
const READ_MAX = 20_000;
const PAGE_MESSAGES = 32;

export interface Delayed {
  readonly count: number;
  /** When the last one is due, in Unix milliseconds; 0 if that is unknown. */
  readonly lastDueAtMs: number;
}

/** The counts add up to all that the broker holds. */
export async function delayedAt({
  broker,
  catalog,
  config,
}: OldBroker): Promise<Map<string, Delayed>> {
  const figures = await runtimeFigures(broker);
  const levelsMs = delayLevelsMs(config);
  const byTopic = new Map<string, Delayed>();
  const add = (topic: string, more: number, dueAtMs: number): void => {
    const { count = 0, lastDueAtMs = 0 } = byTopic.get(topic) ?? {};
    if (more > 0)
      byTopic.set(topic, { count: count + more, lastDueAtMs: Math.max(lastDueAtMs, dueAtMs) });
  };
  const topicOf = ({ properties }: StoredMessage): string =>
    properties.get('REAL_TOPIC') ?? UNKNOWN_TOPIC;

  for (const { queueId, fromOffset, maxOffset } of await levelQueues(broker, catalog, figures)) {
    // The broker refuses to serve the queues that its topic does not declare.
    const isReadable = queueId < queuesOf(catalog.allTopics.get(LEVELS_TOPIC));
    const queue = { topic: LEVELS_TOPIC, queueId };
    const messages = isReadable ? await newestOf(broker, queue, fromOffset, maxOffset) : [];
    for (const one of messages)
      add(topicOf(one), 1, one.storeTimestampMs + (levelsMs[queueId] ?? 0));
    add(UNKNOWN_TOPIC, maxOffset - fromOffset - messages.length, 0);
  }
  const timerCount = figures.count('timerCongestNum') + figures.count('timerOffsetBehind');
  if (timerCount === 0) return byTopic;
  const { minOffset, maxOffset } = await broker.range(TIMERS);
  const timers = await newestOf(broker, TIMERS, minOffset, maxOffset);
  let foundCount = 0;
  for (const timer of new Map(timers.map((one) => [one.messageId, one])).values()) {
    const dueAtMs = Number(timer.properties.get('TIMER_OUT_MS'));
    if (!(dueAtMs > Date.now())) continue;
    add(topicOf(timer), 1, dueAtMs);
    foundCount++;
  }
  add(UNKNOWN_TOPIC, timerCount - foundCount, 0);
  return byTopic;
}

/** The newest messages in a range of offsets, without their bodies. */
async function newestOf(
  broker: RemotingBroker,
  queue: Queue,
  fromOffset: number,
  endOffset: number,
): Promise<StoredMessage[]> {
  const messages: StoredMessage[] = [];
  for (let offset = Math.max(fromOffset, endOffset - READ_MAX); offset < endOffset;) {
    const { records, nextOffset } = await broker.read(
      queue,
      offset,
      Math.min(PAGE_MESSAGES, endOffset - offset),
    );
    for (const record of records)
      messages.push({ ...decodeStoredMessage(record), body: Buffer.alloc(0) });
    if (nextOffset <= offset) break;
    offset = nextOffset;
  }
  return messages;
}
