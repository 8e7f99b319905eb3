import { type adminProto } from '@raftmq/rpc';
import { MqError, Slicer, type SchedulingClock, type GroupMs } from '@raftmq/base';
import { decodeStoredMessage, isGroupTopic, storedTopic } from '@raftmq/protocol';
import { type TimerName } from '../../state/tables/timers-row.js';
import { type RecordReader } from '../copies/record-reader.js';
import { type TimerService } from '../timers/timer-service.js';
import { type ReadTest } from './found-message.js';

type DelayedMessage = Omit<adminProto.DelayedMessage, keyof TimerName> & TimerName;

interface DelayedQuery extends Omit<adminProto.ListDelayedMessagesRequest, 'throughMs'> {
  readonly from: TimerName;
  /** 0 means no limit. */
  readonly throughMs: GroupMs;
  readonly mayRead: ReadTest;
}

const PAGE_MAX = 256;
/** One read returns up to 1,024 timers or 4 MiB. */
const READS_PER_CALL = 10;

/** Lets operators list and recall the delayed messages that are not due yet. */
export class DelayedMessages {
  readonly #reader: Pick<RecordReader, 'timers' | 'timersNamed'>;
  readonly #timers: Pick<TimerService, 'cancel'>;
  readonly #clock: SchedulingClock;

  constructor(
    reader: Pick<RecordReader, 'timers' | 'timersNamed'>,
    timers: Pick<TimerService, 'cancel'>,
    clock: SchedulingClock,
  ) {
    this.#reader = reader;
    this.#timers = timers;
    this.#clock = clock;
  }

  /** One page, ordered by delivery time. `next` is null after the last page. */
  async list(
    query: DelayedQuery,
  ): Promise<{ messages: readonly DelayedMessage[]; next: TimerName | null }> {
    const countMax = Math.min(query.countMax || PAGE_MAX, PAGE_MAX);
    const throughMs = query.throughMs || Infinity;
    const messages: DelayedMessage[] = [];
    const slicer = new Slicer(this.#clock);
    let next: TimerName | null = query.from;
    for (let reads = 0; reads < READS_PER_CALL && next !== null; reads++) {
      const page = await this.#reader.timers(next);
      for (const { dueMs, id, record } of page.timers) {
        if (slicer.isDue) await slicer.pause();
        if (dueMs > throughMs) return { messages, next: null };
        const message = matching(query, record);
        if (message === null) continue;
        if (messages.length === countMax) return { messages, next: { dueMs, id } };
        messages.push({ dueMs, id, ...message });
      }
      next = page.next !== null && page.next.dueMs <= throughMs ? page.next : null;
    }
    return { messages, next };
  }

  /** @throws MqError RECALL_FAILED unless the timer is pending and has a message of `topic` */
  async recall(topic: string, name: TimerName): Promise<void> {
    if (isGroupTopic(topic))
      throw new MqError(
        'RECALL_FAILED',
        `the messages of topic ${topic} are retries, and a recall would lose them; only delayed messages can be recalled`,
      );
    const [timer] = (await this.#reader.timersNamed([name])).timers;
    if (timer === undefined || storedTopic(timer.record) !== topic)
      throw new MqError(
        'RECALL_FAILED',
        `topic ${topic} has no such pending message: it was already delivered or recalled`,
      );
    await this.#timers.cancel(name);
  }
}

function matching(
  { topic: wanted, text, mayRead }: DelayedQuery,
  record: Buffer,
): Omit<DelayedMessage, keyof TimerName> | null {
  const topic = storedTopic(record);
  if ((wanted === '' ? isGroupTopic(topic) : topic !== wanted) || !mayRead(record)) return null;
  const { messageId, tag, keys, bornTimestampMs, body } = decodeStoredMessage(record);
  if (text !== '' && messageId !== text && !keys.includes(text)) return null;
  const bodySizeBytes = body.length;
  return { topic, messageId, tag: tag ?? '', keys, bornMs: bornTimestampMs, bodySizeBytes };
}
