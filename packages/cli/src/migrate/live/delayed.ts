/* The delayed messages and retries that wait at an old broker, by the topic that they are for. */
import { decodeStoredMessage, parseDelayLevels, type StoredMessage } from '@raftmq/protocol';
import { queuesOf } from '../catalog.js';
import { type Queue, type RemotingBroker } from '../remoting-broker.js';
import { LEVELS_TOPIC } from '../unfinished.js';
import { type OldBroker } from './clusters.js';

/** Every timer of release 5 passes through this queue, and a distant one again every two days. */
const TIMERS = { topic: 'rmq_sys_wheel_timer', queueId: 0 };
/** Of each queue, only this many of the newest messages are read. */
const READ_MAX = 20_000;
const PAGE_MESSAGES = 32;

export interface Delayed {
  readonly count: number;
  /** When the last one is due, in Unix milliseconds. */
  readonly lastDueAtMs: number;
}

/** @returns the messages by topic, and whether the broker has more than were read */
export async function delayedAt({
  broker,
  catalog,
}: OldBroker): Promise<{ byTopic: Map<string, Delayed>; isIncomplete: boolean }> {
  const { table } = await broker.query('GET_BROKER_RUNTIME_INFO');
  const levelsMs = parseDelayLevels((await broker.config()).get('messageDelayLevel') ?? '');
  const byTopic = new Map<string, Delayed>();
  let isIncomplete = false;
  const add = ({ properties }: StoredMessage, dueAtMs: number): void => {
    const topic = properties.get('REAL_TOPIC') ?? '';
    const { count = 0, lastDueAtMs = 0 } = byTopic.get(topic) ?? {};
    byTopic.set(topic, { count: count + 1, lastDueAtMs: Math.max(lastDueAtMs, dueAtMs) });
  };
  const read = async (queue: Queue, fromOffset: number): Promise<StoredMessage[]> => {
    const { minOffset, maxOffset } = await broker.range(queue);
    const first = Math.max(fromOffset, minOffset);
    isIncomplete ||= maxOffset - first > READ_MAX;
    return headersOf(broker, queue, Math.max(first, maxOffset - READ_MAX), maxOffset);
  };

  const levels = Math.min(levelsMs.length, queuesOf(catalog.allTopics.get(LEVELS_TOPIC)));
  for (let queueId = 0; queueId < levels; queueId++) {
    const delivered = parseInt(table[`scheduleMessageOffset_${queueId + 1}`] ?? '0');
    for (const message of await read({ topic: LEVELS_TOPIC, queueId }, delivered))
      add(message, message.storeTimestampMs + levelsMs[queueId]!);
  }
  if (Number(table['timerCongestNum']) > 0 || Number(table['timerOffsetBehind']) > 0) {
    const timers = new Map((await read(TIMERS, 0)).map((one) => [one.messageId, one]));
    for (const timer of timers.values()) {
      const dueAtMs = Number(timer.properties.get('TIMER_OUT_MS'));
      if (dueAtMs > Date.now()) add(timer, dueAtMs);
    }
  }
  return { byTopic, isIncomplete };
}

/** The messages in a range of offsets, without their bodies. */
async function headersOf(
  broker: RemotingBroker,
  queue: Queue,
  fromOffset: number,
  endOffset: number,
): Promise<StoredMessage[]> {
  const messages: StoredMessage[] = [];
  for (let offset = fromOffset; offset < endOffset;) {
    const { records, nextOffset } = await broker.read(queue, offset, PAGE_MESSAGES);
    for (const record of records)
      messages.push({ ...decodeStoredMessage(record), body: Buffer.alloc(0) });
    if (nextOffset <= offset) break;
    offset = nextOffset;
  }
  return messages;
}
