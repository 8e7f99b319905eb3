import { Slicer, type SchedulingClock, Cached, type WallMs } from '@raftmq/base';
import { deadLetterTopic } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { deadLetterLimits, type DeadLetterResend } from './resend.js';

interface DeadLetterCountsOptions {
  readonly tables: Tables;
  readonly consumeQueues: Pick<ReadableQueues, 'minOffset'>;
  readonly letters: Pick<DeadLetterResend, 'page'>;
  readonly storedAtMs: (topic: string, queueId: number, offset: number) => Promise<WallMs>;
  readonly clock: SchedulingClock;
}

const DEAD_LETTER_PREFIX = deadLetterTopic('');
/** The limits for one count by reason. */
const COUNTED_MAX = { letters: 10_000, reasons: 256, sizeBytes: 32 * 1024 * 1024 } as const;
const WAITING = { reason: '', originTopic: '', fromMs: 0, throughMs: 0, waitingOnly: true };

/** Counts dead letters per consumer group, and per reason within one consumer group. */
export class DeadLetterCounts {
  readonly #options: DeadLetterCountsOptions;
  /** The store times of the last count by offset, so that polling reads no records. */
  readonly #times = new Cached<WeakMap<TopicRow, ReadonlyMap<number, number>>>();

  constructor(options: DeadLetterCountsOptions) {
    this.#options = options;
  }

  /** The consumer groups that have dead letters, among those that pass `mayRead`. */
  async groups(mayRead: (group: string) => boolean): Promise<adminProto.DeadLetterCount[]> {
    const counts: adminProto.DeadLetterCount[] = [];
    const slicer = new Slicer(this.#options.clock);
    for (const [topic, row] of this.#options.tables.topics) {
      if (slicer.isDue) await slicer.pause();
      if (!topic.startsWith(DEAD_LETTER_PREFIX)) continue;
      const group = topic.slice(DEAD_LETTER_PREFIX.length);
      const { first, end } = this.#range(row);
      if (first >= end || !mayRead(group)) continue;
      const waiting = waitingFrom(row, first, end);
      const oldest = waiting === 0 ? end - 1 : row.resolved.nextMissing(first);
      const times = await this.#storeTimes(row, [oldest, end - 1]);
      const oldestWaitingMs = waiting === 0 ? 0 : times.get(oldest)!;
      const newestMs = times.get(end - 1)!;
      const discarded = row.discarded.countFrom(first);
      counts.push({ group, total: end - first, waiting, discarded, oldestWaitingMs, newestMs });
    }
    return counts;
  }

  /** @throws MqError CONSUMER_GROUP_NOT_FOUND */
  async reasons(group: string): Promise<Omit<adminProto.CountDeadLetterReasonsResponse, 'result'>> {
    const { letters, tables, clock } = this.#options;
    const slicer = new Slicer(clock);
    const reasons = new Map<string, adminProto.DeadLetterReasonCount>();
    let counted = 0;
    let sizeBytes = 0;
    let offset = 0;
    let withOtherReasons = 0;
    while (counted < COUNTED_MAX.letters && sizeBytes < COUNTED_MAX.sizeBytes) {
      const count = Math.min(deadLetterLimits.pageMax, COUNTED_MAX.letters - counted);
      const page = await letters.page(group, offset, count, WAITING);
      for (const { reason, originTopic, storedMs, bodySizeBytes } of page.letters) {
        const key = `${originTopic} ${reason}`;
        const known = reasons.get(key) ?? { reason, originTopic, count: 0, oldestMs: storedMs };
        if (known.count === 0 && reasons.size === COUNTED_MAX.reasons) withOtherReasons++;
        else reasons.set(key, { ...known, count: known.count + 1, newestMs: storedMs });
        sizeBytes += bodySizeBytes;
      }
      counted += page.letters.length;
      offset = page.nextOffset;
      if (offset >= page.endOffset) break;
      if (slicer.isDue) await slicer.pause();
    }
    const row = tables.topics.get(deadLetterTopic(group));
    const uncounted = row === undefined ? 0 : waitingFrom(row, offset, this.#range(row).end);
    return { reasons: [...reasons.values()], uncounted: uncounted + withOtherReasons };
  }

  #range({ config, queues }: TopicRow): { readonly first: number; readonly end: number } {
    const first = this.#options.consumeQueues.minOffset(config.name, 0);
    return { first, end: queues[0]?.endOffset ?? 0 };
  }

  async #storeTimes(
    row: TopicRow,
    offsets: readonly number[],
  ): Promise<ReadonlyMap<number, number>> {
    const cache = this.#times.get([this.#options.tables.clock.corrections], () => new WeakMap());
    const known = cache.get(row);
    const times = new Map<number, number>();
    for (const offset of offsets)
      times.set(
        offset,
        known?.get(offset) || (await this.#options.storedAtMs(row.config.name, 0, offset)),
      );
    cache.set(row, times);
    return times;
  }
}

function waitingFrom({ resolved }: TopicRow, first: number, end: number): number {
  return Math.max(0, end - first - resolved.countFrom(first));
}
