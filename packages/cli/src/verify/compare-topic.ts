/*
 * Verification of a copy: compares a topic with its source by reading both. `mirror verify`,
 * `migrate` and `restore topic` call it, each with its own source.
 *
 * A first pass reads the target and notes where the copies of each source queue are.
 * A second pass reads the source, and compares each record with its copy.
 *
 * Invariants: a message counts as equal only if both records were read. Memory grows with the
 * number of queues and pending timers, not with the number of stored messages.
 */
import { MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import {
  propertyName,
  storedLiteTopic,
  storedMessageId,
  storedProperty,
  storedQueueOffset,
} from '@raftmq/protocol';
import { type QueueName } from '../copy/queue-mapping.js';
import { TIMER_QUEUE_ID, type Origin, type TopicCopy } from '../copy/topic-copy.js';
import { differences, fingerprint } from './differences.js';
import { type Example, type FindingKind, type Report } from './report.js';
import {
  originKey,
  queueKey,
  type QueueRange,
  type SourceRange,
  type SourceTopic,
} from './source.js';

const READ_COUNT_MAX = 4_096;

/** The part of one target queue that holds copies of one source queue. */
interface Span {
  readonly queue: QueueRange;
  /** Offsets in the target queue: the next one to read, and the end of the span. */
  nextOffset: number;
  endOffset: number;
  /** The source offsets of the first and the last copy. */
  readonly firstOriginal: number;
  lastOriginal: number;
  /** Copies that were read but not compared yet, last one first. */
  buffered: { readonly original: number; readonly record: Buffer }[];
}

interface Walk {
  readonly source: SourceRange;
  /** By target queue. */
  readonly spans: Map<string, Span>;
  /** The next offset that the source should yield. */
  nextOffset: number;
}

interface TopicComparison {
  /** The target cluster, and the topic there, described with its consumer offsets. */
  readonly admin: AdminClient;
  readonly copy: TopicCopy;
  /** The fingerprints of the target's pending timers, by the key of their origin. */
  readonly timerPrints: ReadonlyMap<string, string>;
  readonly source: SourceTopic;
  readonly report: Report;
  /** Called after each read. It may throw to end the comparison. */
  readonly onRead: () => void;
}

/**
 * Adds every disagreement between a topic and its source to the report.
 *
 * @throws MqError if a side cannot be read
 */
export function compareTopic(comparison: TopicComparison): Promise<void> {
  return new Comparer(comparison).run();
}

class Comparer {
  readonly #options: TopicComparison;
  readonly #source: SourceTopic;
  readonly #copy: TopicCopy;
  /** The queues of the target. */
  readonly #queues: ReadonlyMap<string, QueueRange>;
  /** By source queue. */
  readonly #walks: ReadonlyMap<string, Walk>;
  /** The timers of the source whose copies were not found yet, by position. */
  readonly #timers = new Map<string, { readonly example: Example; readonly print: string }>();

  constructor(options: TopicComparison) {
    this.#options = options;
    this.#source = options.source;
    this.#copy = options.copy;
    const queues = [...options.copy.targets].flatMap(([brokerGroup, target]) =>
      target.queues.map((queue) => ({ brokerGroup, ...queue })),
    );
    this.#queues = new Map(queues.map((queue) => [queueKey(queue), queue]));
    this.#walks = new Map(
      options.source.queues.map((source) => [
        queueKey(source),
        { source, spans: new Map(), nextOffset: source.minOffset },
      ]),
    );
  }

  async run(): Promise<void> {
    const { type } = this.#source;
    const other = [...this.#copy.targets.values()].find(({ topic }) => topic.type !== type);
    if (type !== null && other !== undefined)
      this.#add('different', { detail: `the topic has type ${other.topic.type}, not ${type}` });
    await this.#readTimers();
    for (const queue of this.#queues.values()) await this.#index(queue);
    for (const { example } of this.#timers.values()) this.#add('pending', example);
    for await (const { queue, records } of this.#source.records()) {
      const walk = this.#walks.get(queueKey(queue))!;
      for (const [i, record] of records.entries())
        await this.#compare(walk, record, records.length - i);
      this.#options.onRead();
    }
    for (const walk of this.#walks.values()) this.#finish(walk);
  }

  #add(kind: FindingKind, example: Example, count = 1): void {
    this.#options.report.add(this.#copy.topic, kind, example, count);
  }

  async #readTimers(): Promise<void> {
    for await (const timers of this.#source.timers?.() ?? [])
      for (const { origin, record } of timers) {
        const key = originKey(origin);
        const messageId = storedMessageId(record) ?? '';
        const example = { brokerGroup: origin.brokerGroup, messageId, detail: 'not due yet' };
        this.#timers.set(key, { example, print: fingerprint(record) });
        const copy = this.#options.timerPrints.get(key);
        if (copy !== undefined) this.#compareTimer(key, copy);
      }
  }

  #compareTimer(key: string, copyPrint: string): void {
    const { example, print } = this.#timers.get(key)!;
    this.#timers.delete(key);
    this.#options.report.compared++;
    if (print !== copyPrint) this.#add('different', example);
  }

  /** The first pass, for one target queue. */
  async #index(queue: QueueRange): Promise<void> {
    const offsets = this.#committedOffsets(queue);
    let offset = queue.minOffset;
    while (offset < queue.maxOffset) {
      const records = await this.#read(queue, offset, queue.maxOffset - offset);
      if (records.length === 0) break;
      for (const record of records) {
        const at = storedQueueOffset(record);
        this.#noteUnread('target', queue, offset, Math.min(at, queue.maxOffset));
        offset = at + 1;
        if (at >= queue.maxOffset) return;
        const origin = this.#copy.originOf(queue.brokerGroup, record);
        if (origin?.queueId !== TIMER_QUEUE_ID) this.#indexCopy(queue, record, origin, offsets);
        // If the timer has fired at the source too, its message is compared as part of its queue.
        else if (this.#timers.has(originKey(origin)))
          this.#compareTimer(originKey(origin), fingerprint(record));
      }
      this.#options.onRead();
    }
    this.#noteUnread('target', queue, offset, queue.maxOffset);
  }

  async #read(queue: QueueName, offset: number, count: number): Promise<readonly Buffer[]> {
    const { brokerGroup, queueId } = queue;
    const { topic, targets } = this.#copy;
    const request = {
      brokerGroup,
      topic,
      queueId,
      offset,
      maxCount: Math.min(count, READ_COUNT_MAX),
    };
    const { generation, records } = await this.#options.admin.copies.read(request);
    if (generation === targets.get(brokerGroup)!.generation) return records;
    throw new MqError('PRECONDITION_FAILED', 'the target recreated the topic; verify again');
  }

  /** The offsets in a target queue of the consumer groups that the source knows. */
  #committedOffsets({ brokerGroup, queueId }: QueueName): ReadonlyMap<string, number> {
    const { readers } = this.#copy.targets.get(brokerGroup)!;
    return new Map(
      readers
        .filter(({ group }) => this.#source.consumers.has(group))
        .map(({ group, offsets }) => [
          group,
          offsets.find((one) => one.queueId === queueId)?.offset ?? 0,
        ]),
    );
  }

  #indexCopy(
    queue: QueueRange,
    record: Buffer,
    origin: Origin | null,
    committed: ReadonlyMap<string, number>,
  ): void {
    const offset = storedQueueOffset(record);
    const extra = (detail: string): void =>
      this.#add('extra', { ...exampleOf(queue, record), detail });
    if (origin === null) {
      if (this.#source.allowsOthers !== true) extra('sent to the target, or copied from elsewhere');
      return;
    }
    const walk = this.#walks.get(queueKey(origin));
    const isKnown = walk?.source.generation === origin.generation;
    if (!isKnown && this.#source.wasRemoved?.(origin) !== true)
      return extra('copied from a topic or queue that the source no longer has');
    if (!isKnown || origin.offset < walk.source.minOffset) {
      this.#options.report.deletedAtSource++;
      return;
    }
    if (origin.offset >= walk.source.maxOffset) return extra('the source has no such offset');
    this.#checkOffsets(record, origin, committed);
    const span = walk.spans.get(queueKey(queue));
    if (span === undefined) {
      const originals = { firstOriginal: origin.offset, lastOriginal: origin.offset };
      const offsets = { nextOffset: offset, endOffset: offset + 1 };
      walk.spans.set(queueKey(queue), { queue, ...offsets, ...originals, buffered: [] });
    } else if (origin.offset === span.lastOriginal) {
      extra('a duplicate');
    } else if (origin.offset < span.lastOriginal) {
      const detail = `stored after the copy of offset ${span.lastOriginal}`;
      this.#add('out-of-order', { ...exampleOf(origin, record), offset: origin.offset, detail });
    } else {
      span.lastOriginal = origin.offset;
      span.endOffset = offset + 1;
    }
  }

  #checkOffsets(record: Buffer, origin: Origin, committed: ReadonlyMap<string, number>): void {
    for (const [group, offset] of committed) {
      if (storedQueueOffset(record) >= offset) continue;
      if (origin.offset < this.#source.consumers.get(group)!(origin)) continue;
      const detail = `consumer group ${group} has not consumed it`;
      this.#add('offset-ahead', { ...exampleOf(origin, record), offset: origin.offset, detail });
    }
  }

  /** @param count how many records of this source queue are about to be compared */
  async #compare(walk: Walk, record: Buffer, count: number): Promise<void> {
    const offset = storedQueueOffset(record);
    this.#noteGap(walk, offset);
    walk.nextOffset = offset + 1;
    let copies = 0;
    for (const span of walk.spans.values()) {
      if (offset < span.firstOriginal || offset > span.lastOriginal) continue;
      const copy = await this.#takeCopy(walk.source, span, offset, count);
      if (copy === null) continue;
      if (copies++ > 0)
        this.#add('extra', { ...exampleOf(span.queue, copy), detail: 'a duplicate' });
      else this.#compareRecords(walk.source, record, span.queue, copy);
    }
    if (copies === 0) this.#noteAbsent(walk, record);
  }

  /** Advances a span to the copy of a source offset. Returns null if the span has none. */
  async #takeCopy(
    source: SourceRange,
    span: Span,
    offset: number,
    count: number,
  ): Promise<Buffer | null> {
    for (;;) {
      const head = span.buffered.at(-1);
      if (head !== undefined) {
        if (head.original > offset) return null;
        span.buffered.pop();
        if (head.original === offset) return head.record;
      } else if (span.nextOffset >= span.endOffset) {
        return null;
      } else {
        const records = await this.#read(span.queue, span.nextOffset, count);
        const last = records.at(-1);
        span.nextOffset = last === undefined ? span.endOffset : storedQueueOffset(last) + 1;
        span.buffered = records.toReversed().flatMap((record) => {
          const origin = this.#copy.originOf(span.queue.brokerGroup, record);
          const isCopy = origin?.generation === source.generation && isSameQueue(origin, source);
          return isCopy ? { original: origin.offset, record } : [];
        });
      }
    }
  }

  #compareRecords(source: SourceRange, record: Buffer, queue: QueueName, copy: Buffer): void {
    this.#options.report.compared++;
    const names = differences(record, copy);
    if (!isSameQueue(source, queue) && !this.#mayChangeQueue(source, record))
      names.push(`queue (the copy is in ${queueKey(queue)})`);
    if (names.length > 0)
      this.#add('different', { ...exampleOf(source, record), detail: names.join(', ') });
  }

  #mayChangeQueue(source: SourceRange, record: Buffer): boolean {
    const writable = this.#copy.targets.get(source.brokerGroup)?.topic.queues ?? 0;
    if (source.queueId >= writable) return true;
    const group = storedProperty(record, propertyName.SHARDING_KEY) ?? storedLiteTopic(record);
    return group !== null && this.#source.movesMessageGroups;
  }

  #noteAbsent({ source, spans }: Walk, record: Buffer): void {
    if (this.#source.isSelected?.(source, record) === false) return;
    if (this.#source.hasExpired?.(source, record) === true) {
      this.#options.report.expired++;
      return;
    }
    const offset = storedQueueOffset(record);
    const example = exampleOf(source, record);
    // The progress only explains an absent copy. It never counts as proof that a copy exists.
    if (offset >= (this.#copy.progress(source)?.nextOffset ?? 0))
      return this.#add('behind', example);
    const expected = queueKey(this.#copy.targetOf(source, record));
    const isTrimmed = (this.#queues.get(expected)?.minOffset ?? 0) > 0;
    const isOlder = offset < (spans.get(expected)?.firstOriginal ?? Infinity);
    this.#add(isTrimmed && isOlder ? 'deleted-at-target' : 'missing', example);
  }

  #noteGap({ source, nextOffset }: Walk, endOffset: number): void {
    if (endOffset > nextOffset && !this.#source.isKnownGap?.(source, nextOffset, endOffset))
      this.#noteUnread('source', source, nextOffset, endOffset);
  }

  #finish(walk: Walk): void {
    const { source } = walk;
    this.#noteGap(walk, source.maxOffset);
    const { brokerGroup, queueId, minOffset, lost } = source;
    const count =
      lost + Math.max(0, minOffset - (this.#copy.progress(source)?.nextOffset ?? Infinity));
    if (count > 0) this.#add('never-copied', { brokerGroup, queueId }, count);
  }

  #noteUnread(side: string, queue: QueueName, fromOffset: number, endOffset: number): void {
    if (endOffset <= fromOffset) return;
    const { brokerGroup, queueId } = queue;
    const detail = `the ${side} did not return ${endOffset - fromOffset} messages; if retention has just deleted them, verify again`;
    this.#add('unreadable', { brokerGroup, queueId, offset: fromOffset, detail });
  }
}

function isSameQueue(a: QueueName, b: QueueName): boolean {
  return a.queueId === b.queueId && a.brokerGroup === b.brokerGroup;
}

function exampleOf({ brokerGroup, queueId }: QueueName, record: Buffer): Example {
  const messageId = storedMessageId(record) ?? '';
  return { brokerGroup, queueId, offset: storedQueueOffset(record), messageId };
}
