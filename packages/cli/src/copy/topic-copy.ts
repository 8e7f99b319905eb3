/*
 * Copies stored records into one topic, for the mirror, `restore topic` and `migrate`
 * (docs/internals/adr/0029-exact-copies.md).
 *
 * Invariant: each source offset is stored at most once under one copy name, whatever crashes. All
 * progress is stored at the target. A *stream* is a source queue with one route, and has
 * a progress record on each broker group of that route. When the target's broker groups change, a
 * new stream begins and skips what the earlier streams have stored.
 */

import { isMqError, MqError, type WallMs } from '@raftmq/base';
import {
  type AdminClient,
  type AppendRecordsOptions,
  type BrokerGroupQueues,
  type CopyProgress,
  type TimerName,
  type TopicInfo,
  type TopicQueues,
} from '@raftmq/client';
import {
  type CopyOrigin,
  decodeOrigin,
  fifoBrokerGroup,
  fifoQueueId,
  noTopic,
  originOffset,
  storedOriginField,
  storedQueueOffset,
} from '@raftmq/protocol';
import {
  isOrdered,
  mapBrokerGroup,
  mapQueueId,
  placingGroup,
  type QueueName,
  type Route,
  type SourceLayout,
} from './queue-mapping.js';

/** The queue id of a source that is a broker group's timers. Its offsets are timer ids. */
export const TIMER_QUEUE_ID = -1;

const RECORDS_PER_CALL = 4_096;
/** Only a call with a single record exceeds this size. */
const BYTES_PER_CALL = 2 * 1024 * 1024;
const PERMANENT_ERRORS =
  /^(BAD_REQUEST|CONFIG_INVALID|ILLEGAL_|MESSAGE_BODY_TOO_LARGE|UNAUTHORIZED|FORBIDDEN|UNSUPPORTED)/;

/** A queue that is copied from. */
export interface SourceQueue extends QueueName {
  /** Identifies the source topic, so that a recreated topic is another source. */
  readonly generation: string;
}

/** The source message of a copy. */
export interface Origin extends SourceQueue {
  readonly offset: number;
}

/** How far a source queue has been copied. */
interface Progress {
  readonly nextOffset: number;
  readonly note: string;
}

interface AppendOptions extends SourceLayout {
  /** Where copying continues. Default: after the last record. */
  readonly endOffset?: number;
  /** Kept with the progress once all records are stored. Default: the current note. */
  readonly note?: string;
}

interface Stream {
  readonly key: string;
  readonly source: SourceQueue;
  readonly route: Route;
  /** By target broker group. */
  readonly progress: Map<string, CopyProgress>;
}

/** A record on its way. `group` is the message group that places it. */
interface Item {
  readonly record: Buffer;
  readonly sourceOffset: number;
  readonly group: string | null;
  readonly dueMs?: WallMs;
}

/** Whether opening the copy again and repeating the call may succeed. */
export function isTransient(error: unknown): boolean {
  return isMqError(error) && !PERMANENT_ERRORS.test(error.code);
}

/**
 * One named copy into one topic, as of one description of the target. Open it again after an error.
 * Different source queues may be appended concurrently; one source queue may not.
 */
export class TopicCopy {
  readonly topic: string;
  /** The topic on each broker group that has it. */
  readonly targets = new Map<string, TopicQueues>();
  readonly #admin: AdminClient;
  readonly #name: string;
  readonly #writable: string[] = [];
  readonly #owners: readonly string[];
  /** By source queue. */
  readonly #streams = new Map<string, Stream[]>();
  /** By target broker group and progress id. */
  readonly #streamOfProgress = new Map<string, Stream>();
  /** By target broker group and key. */
  readonly #marks = new Map<string, CopyProgress>();

  /** @throws MqError TOPIC_NOT_FOUND; HA_NOT_AVAILABLE while a broker group is down */
  static async open(
    admin: AdminClient,
    names: { name: string; topic: string },
  ): Promise<TopicCopy> {
    const groups = await admin.copies.describe({ topic: names.topic, confirmed: true });
    return new TopicCopy(admin, names, groups);
  }

  /** As {@link open}, from a description that the caller has. To copy, it must be `confirmed`. */
  constructor(
    admin: AdminClient,
    { name, topic }: { name: string; topic: string },
    groups: readonly BrokerGroupQueues[],
  ) {
    this.#admin = admin;
    this.#name = name;
    this.topic = topic;
    for (const { brokerGroup, state, isDown, topics } of groups) {
      // Its progress is unknown, so any message might be stored twice.
      if (isDown && state !== 'left') throw notAvailable(`broker group ${brokerGroup} is down`);
      const target = topics.find((one) => one.topic.name === topic);
      if (target === undefined) continue;
      this.targets.set(brokerGroup, target);
      if (state === 'active') this.#writable.push(brokerGroup);
      for (const progress of target.copies)
        if (progress.name === name) this.#load(brokerGroup, progress);
    }
    if (this.#writable.length === 0) throw noTopic(topic);
    const { owners, topic: config } = this.targets.get(this.#writable[0]!)!;
    this.#owners = !isOrdered(config.type) ? [] : owners.length > 0 ? owners : this.#writable;
  }

  /** The number of messages that the topic had received from elsewhere when the copy was opened. */
  get foreignCount(): number {
    let count = 0;
    for (const { queues, copies } of this.targets.values()) {
      for (const { maxOffset } of queues) count += maxOffset;
      for (const copy of copies) if (copy.name === this.#name) count -= copy.count;
    }
    return count;
  }

  /** A broker group that accepts copies, with its topic. */
  get firstWritable(): { readonly brokerGroup: string; readonly topic: TopicInfo } {
    const brokerGroup = this.#writable[0]!;
    return { brokerGroup, topic: this.#target(brokerGroup).topic };
  }

  /** The largest number of these source broker groups whose messages go to the same broker group. */
  sourcesPerTargetMax(sourceGroups: readonly string[]): number {
    const sources = this.sources();
    const targets = sourceGroups.flatMap((name) => {
      const begun = sources.filter(({ brokerGroup }) => brokerGroup === name);
      if (begun.length === 0) return mapBrokerGroup(name, this.#writable);
      return [...new Set(begun.map((source) => this.#route(source).defaultGroup))];
    });
    return Math.max(...this.#writable.map((name) => targets.filter((one) => one === name).length));
  }

  /** Every source queue that has a progress record. */
  sources(): SourceQueue[] {
    return [...this.#streams.values()].map((streams) => streams[0]!.source);
  }

  /** Where copying continues; null if it has not begun. */
  progress(source: SourceQueue): Progress | null {
    const current = streamKey(source, this.#route(source));
    let best: Progress | null = null;
    for (const stream of this.#streamsOf(source)) {
      const slowest = slowestOf(stream);
      if (slowest === null) continue;
      const lead = slowest.nextOffset - (best?.nextOffset ?? -1);
      if (lead > 0 || (lead === 0 && stream.key === current)) best = slowest;
    }
    return best;
  }

  /** The queue that a record would be copied to now. */
  targetOf(source: SourceQueue, record: Buffer, layout: SourceLayout = {}): QueueName {
    return this.#place(source, this.#route(source), this.#groupOf(record, source, layout));
  }

  /** The source of a record of the target, or of its origin; null unless this copy stored it. */
  originOf(brokerGroup: string, stored: Buffer | CopyOrigin | null): Origin | null {
    const origin = Buffer.isBuffer(stored) ? decodeOrigin(storedOriginField(stored)) : stored;
    const stream =
      origin === null
        ? undefined
        : this.#streamOfProgress.get(`${brokerGroup}/${origin.progressId}`);
    if (stream === undefined) return null;
    const offset = originOffset(origin!, stream.progress.get(brokerGroup)!.nextOffset);
    return { ...stream.source, offset };
  }

  /**
   * Stores the records that are not copied yet, and advances the progress past them.
   * @param records in ascending order of their queue offsets, which need not be consecutive
   * @returns the number of records stored
   */
  append(
    source: SourceQueue,
    records: readonly Buffer[],
    options: AppendOptions = {},
  ): Promise<number> {
    const items = records.map((record) => ({
      record,
      sourceOffset: storedQueueOffset(record),
      group: this.#groupOf(record, source, options),
    }));
    return this.#append(source, items, options);
  }

  /**
   * As {@link append}, for messages that are not due yet.
   * @param source its queue id is {@link TIMER_QUEUE_ID}
   * @param timers in ascending order of their ids
   */
  appendTimers(
    source: SourceQueue,
    timers: readonly (TimerName & { readonly record: Buffer })[],
    options: AppendOptions = {},
  ): Promise<number> {
    const items = timers.map(({ id, dueMs, record }) => ({
      record,
      sourceOffset: id,
      group: null,
      dueMs,
    }));
    return this.#append(source, items, options);
  }

  /** Text that the tool keeps under `key` on a broker group of the target; null if there is none. */
  mark(brokerGroup: string, key: string): string | null {
    return this.#marks.get(`${brokerGroup}/${JSON.stringify(key)}`)?.note ?? null;
  }

  async setMark(brokerGroup: string, name: string, note: string): Promise<void> {
    const key = JSON.stringify(name);
    const version = this.#marks.get(`${brokerGroup}/${key}`)?.version ?? 0;
    await this.#call(brokerGroup, {
      key,
      version,
      nextOffset: 0,
      note,
      copies: [],
      messageGroups: [],
    });
  }

  async #append(
    source: SourceQueue,
    items: readonly Item[],
    options: AppendOptions,
  ): Promise<number> {
    const route = this.#route(source);
    const before = this.progress(source) ?? { nextOffset: 0, note: '' };
    let stored = 0;
    let from = 0;
    do {
      let end = from;
      for (let sizeBytes = 0; end < items.length && end - from < RECORDS_PER_CALL; end++) {
        sizeBytes += items[end]!.record.length;
        if (end > from && sizeBytes > BYTES_PER_CALL) break;
      }
      const isLast = end === items.length;
      const afterItems = (items[end - 1]?.sourceOffset ?? -1) + 1;
      const next = {
        nextOffset: Math.max(before.nextOffset, afterItems, isLast ? (options.endOffset ?? 0) : 0),
        note: (isLast ? options.note : undefined) ?? before.note,
      };
      const part = items.slice(from, end).filter((item) => !this.#isCopied(source, item));
      const outcomes = await Promise.allSettled(
        brokerGroupsOf(route).map((name) => this.#appendAt(name, source, route, part, next)),
      );
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
      stored += part.length;
      from = end;
    } while (from < items.length);
    return stored;
  }

  async #appendAt(
    brokerGroup: string,
    source: SourceQueue,
    route: Route,
    items: readonly Item[],
    next: Progress,
  ): Promise<void> {
    const key = streamKey(source, route);
    const progress = this.#streamsOf(source)
      .find((stream) => stream.key === key)
      ?.progress.get(brokerGroup);
    if (progress !== undefined && progress.nextOffset > next.nextOffset) return;
    if (progress?.nextOffset === next.nextOffset && progress.note === next.note) return;
    const own = items.filter(({ group }) => brokerGroupFor(route, group) === brokerGroup);
    await this.#call(brokerGroup, {
      ...next,
      key,
      version: progress?.version ?? 0,
      copies: own.map(({ group, ...copy }) => ({
        ...copy,
        queueId: this.#place(source, route, group).queueId,
      })),
      messageGroups: [...new Set(own.flatMap(({ group }) => group ?? []))],
    });
  }

  async #call(
    brokerGroup: string,
    request: Omit<AppendRecordsOptions, 'brokerGroup' | 'topic' | 'generation' | 'queues' | 'name'>,
  ): Promise<void> {
    const { generation, topic } = this.#target(brokerGroup);
    const target = { brokerGroup, topic: topic.name, generation, queues: topic.queues };
    this.#load(
      brokerGroup,
      await this.#admin.copies.append({ ...request, ...target, name: this.#name }),
    );
  }

  #load(brokerGroup: string, progress: CopyProgress): void {
    const { key, id } = progress;
    if (!key.startsWith('[')) {
      this.#marks.set(`${brokerGroup}/${key}`, progress);
      return;
    }
    const [name, queueId, generation, defaultGroup, owners] = JSON.parse(key) as StreamKey;
    const source = { brokerGroup: name, queueId, generation };
    const streams = this.#streamsOf(source);
    let stream = streams.find((one) => one.key === key);
    if (stream === undefined) {
      stream = { key, source, route: { defaultGroup, owners }, progress: new Map() };
      this.#streams.set(sourceKey(source), [...streams, stream]);
    }
    stream.progress.set(brokerGroup, progress);
    this.#streamOfProgress.set(`${brokerGroup}/${id}`, stream);
  }

  #streamsOf(source: SourceQueue): readonly Stream[] {
    return this.#streams.get(sourceKey(source)) ?? [];
  }

  /** A source queue keeps its default broker group while that accepts copies, so that its order is kept. */
  #route(source: SourceQueue): Route {
    const earlier = this.#streamsOf(source).map(({ route }) => route.defaultGroup);
    return {
      defaultGroup:
        earlier.find((name) => this.#writable.includes(name)) ??
        mapBrokerGroup(source.brokerGroup, this.#writable),
      owners: source.queueId === TIMER_QUEUE_ID ? [] : this.#owners,
    };
  }

  #groupOf(record: Buffer, source: SourceQueue, layout: SourceLayout): string | null {
    return this.#owners.length === 0 ? null : placingGroup(record, source, layout);
  }

  #place(source: SourceQueue, route: Route, group: string | null): QueueName {
    const brokerGroup = brokerGroupFor(route, group);
    const { topic } = this.#target(brokerGroup);
    if (group !== null) return { brokerGroup, queueId: fifoQueueId(group, topic.queues) };
    return { brokerGroup, queueId: mapQueueId(Math.max(0, source.queueId), topic) };
  }

  #isCopied(source: SourceQueue, { sourceOffset, group }: Item): boolean {
    return this.#streamsOf(source).some(
      ({ route, progress }) =>
        sourceOffset < (progress.get(brokerGroupFor(route, group))?.nextOffset ?? 0),
    );
  }

  #target(brokerGroup: string): TopicQueues {
    const target = this.targets.get(brokerGroup);
    if (target !== undefined) return target;
    throw notAvailable(`broker group ${brokerGroup} does not have topic ${this.topic} yet`);
  }
}

type StreamKey = [string, number, string, string, readonly string[]];

function streamKey({ brokerGroup, queueId, generation }: SourceQueue, route: Route): string {
  const key: StreamKey = [brokerGroup, queueId, generation, route.defaultGroup, route.owners];
  return JSON.stringify(key);
}

function sourceKey({ brokerGroup, queueId, generation }: SourceQueue): string {
  return `${brokerGroup}/${queueId}/${generation}`;
}

function brokerGroupsOf({ defaultGroup, owners }: Route): string[] {
  return [...new Set([defaultGroup, ...owners])];
}

function brokerGroupFor({ defaultGroup, owners }: Route, group: string | null): string {
  return group === null || owners.length === 0 ? defaultGroup : fifoBrokerGroup(group, owners);
}

/** The progress of a stream on its slowest broker group; null if one of them has no record. */
function slowestOf(stream: Stream): Progress | null {
  let slowest: Progress | null = null;
  for (const name of brokerGroupsOf(stream.route)) {
    const progress = stream.progress.get(name);
    if (progress === undefined) return null;
    if (slowest === null || progress.nextOffset < slowest.nextOffset)
      slowest = { nextOffset: progress.nextOffset, note: progress.note };
  }
  return slowest;
}

function notAvailable(what: string): MqError {
  return new MqError('HA_NOT_AVAILABLE', `the target cannot store copies: ${what}; try again`);
}
