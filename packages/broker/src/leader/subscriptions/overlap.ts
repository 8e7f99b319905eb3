import { createHash } from 'node:crypto';
import { type GroupMs, type Steps, type ShareUser } from '@raftmq/base';
import {
  BinaryWriter,
  METADATA,
  type StoredSubscription,
  type StoredSubscriptions,
  VALUE_BYTES_MAX,
  writeSubscription,
} from '@raftmq/broker-store/schema';
import {
  ALL_MESSAGES,
  filterOfKey,
  remotingSdk,
  type MessageFilter,
  type TopicReader,
} from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { RECONNECT_MARGIN_MS, SWEEP_INTERVAL_MS, WAIT_MS_MAX } from '../consumers/timings.js';
import { type FilterCounts } from './subscription-watch.js';
import { getOrInsert } from '../common/maps.js';

/** The limit on filters per topic. A further filter counts as `*`, which skips nothing. */
const FILTERS_MAX = 32;
/** More than one topic takes in a truncated record. With less space left, topics may be missing. */
const DIGEST_ENTRY_BYTES_MAX = 256;

/** A filter with which members read a topic. Times are Unix milliseconds. */
export interface Subscription {
  readonly topic: string;
  readonly filter: MessageFilter;
  /** When it was added; in an active overlap, at most 1 ms before the activation. */
  sinceMs: GroupMs;
  /** When its last member left; Infinity until then. It selects no message stored later. */
  endedAtMs: GroupMs;
  /** It came from the previous leader, and needs no known member until this time. */
  assumedUntilMs: GroupMs;
  /** A member with this filter has stopped an ordered queue at another member's message. */
  isBlocking: boolean;
  /**
   * Since when all its members here are disconnected. If they leave, it ends at this time, and
   * otherwise it has missed nothing. Not replicated.
   */
  disconnectedAtMs?: GroupMs | undefined;
  /** Only another broker group knows a member with this filter. */
  isRemote?: boolean;
}

interface TopicFilter {
  readonly topic: string;
  readonly key: string;
}

/** Where a reader has stopped in a queue, because the message is for another member. */
export interface Stop {
  /** The message's original topic. */
  readonly topic: string;
  readonly offset: number;
  readonly sinceMs: GroupMs;
  readonly checkedAtMs: GroupMs;
  /** The wait is over: the message is being copied, and the reader passes it. */
  readonly isPassed: boolean;
  /** In the retry topic: the reader selects nothing between `offset` and this offset. */
  readonly searchedOffset: number;
}

/** The distinct subscriptions of a consumer group. */
export class Overlap {
  /** The user whose member changed last, and who is charged for the record. Not replicated. */
  changedBy: ShareUser = null;
  /** The members differ, or have differed recently. Otherwise no ended subscription is kept. */
  isActive = false;
  /** By topic, then by filter key. */
  readonly topics = new Map<string, Map<string, Subscription>>();
  /** By queue and reader. Not replicated. */
  readonly stops = new Map<string, Stop>();
  /** Until this time, a topic that the previous leader could not record counts as read with `*`. */
  #incompleteUntilMs: GroupMs = 0;

  /** Reads what {@link encode} wrote. No record gives an empty overlap. */
  static decode(value: Buffer | null, assumedUntilMs: GroupMs): Overlap {
    const overlap = new Overlap();
    if (value === null) return overlap;
    const { state, entries } = stored(value);
    overlap.isActive = state !== 'agreed';
    if (mayLackTopics({ state, entries }, value.length))
      overlap.#incompleteUntilMs = assumedUntilMs;
    for (const { topic, key, sinceMs, endedAtMs, isBlocking } of entries) {
      const filter = state === 'truncated' ? ALL_MESSAGES : lazyFilter(key);
      overlap.#filters(topic).set(filter.key, {
        topic,
        filter,
        sinceMs,
        endedAtMs,
        assumedUntilMs: endedAtMs < Infinity ? 0 : assumedUntilMs,
        isBlocking,
      });
    }
    return overlap;
  }

  /**
   * The filters that have members according to the record of another broker group. Those that did
   * not fit count as `*`, unless the members here have the same ones.
   */
  static liveIn(value: Buffer | null, counts: FilterCounts): TopicFilter[] {
    if (value === null) return [];
    const { state, entries } = stored(value);
    if (state !== 'truncated') return entries.filter(isLive);
    const digests = new Map(entries.map(({ topic, key }) => [topic, key]));
    const isIncomplete = mayLackTopics({ state, entries }, value.length);
    return [...counts]
      .filter(([topic, keys]) =>
        digests.has(topic) ? digests.get(topic) !== digestOf([...keys.keys()]) : isIncomplete,
      )
      .map(([topic]) => ({ topic, key: ALL_MESSAGES.key }));
  }

  /** Whether a topic has several live filters. */
  get differs(): boolean {
    return [...this.topics.keys()].some(
      (name) => this.subscriptions(name).filter(isLive).length > 1,
    );
  }

  /** The subscriptions to one topic, or to all. */
  subscriptions(topic?: string): Subscription[] {
    if (topic !== undefined) return [...(this.topics.get(topic)?.values() ?? [])];
    return [...this.topics.values()].flatMap((filters) => [...filters.values()]);
  }

  /** When the first subscription to a topic was added; null if there is none. */
  sinceMs(topic: string): GroupMs | null {
    const all = this.subscriptions(topic);
    return all.length === 0 ? null : Math.min(...all.map(({ sinceMs }) => sinceMs));
  }

  /**
   * Adds the filters of the live members, and ends those that no member has.
   * @param remote see {@link liveIn}
   * @param isDisconnected see `SubscriptionWatch.isDisconnected`
   */
  update(
    counts: FilterCounts,
    remote: readonly TopicFilter[],
    nowMs: GroupMs,
    isDisconnected: (topic: string, key: string) => boolean = () => false,
  ): void {
    if (nowMs < this.#incompleteUntilMs) {
      for (const topic of counts.keys()) {
        if (this.topics.has(topic)) continue;
        this.#add(topic, ALL_MESSAGES.key, nowMs).assumedUntilMs = this.#incompleteUntilMs;
      }
    }
    const here = new Set(this.subscriptions().filter((one) => nowMs < one.assumedUntilMs));
    for (const [topic, keys] of counts)
      for (const key of keys.keys()) here.add(this.#add(topic, key, nowMs));
    const elsewhere = new Set<Subscription>();
    for (const { topic, key } of remote)
      if (counts.has(topic)) elsewhere.add(this.#add(topic, key, nowMs));
    for (const one of this.subscriptions()) {
      one.isRemote = elsewhere.has(one) && !here.has(one);
      if (here.has(one)) {
        const isLeaving = nowMs >= one.assumedUntilMs && isDisconnected(one.topic, one.filter.key);
        one.disconnectedAtMs = isLeaving ? (one.disconnectedAtMs ?? nowMs) : undefined;
      } else if (one.isRemote && nowMs > (one.disconnectedAtMs ?? 0) + leavingMsMax())
        one.disconnectedAtMs = undefined;
      if (here.has(one) || one.isRemote) one.endedAtMs = Infinity;
      else if (isLive(one)) {
        one.endedAtMs = one.disconnectedAtMs ?? nowMs;
        one.disconnectedAtMs = undefined;
        for (const other of this.subscriptions(one.topic)) other.isBlocking = false;
      }
    }
    if (this.differs) this.activate(nowMs);
    // An ended subscription outlasts the wait of its last message.
    this.forgetEnded(this.isActive ? nowMs - 2 * WAIT_MS_MAX : Infinity);
  }

  /** Messages wait from now on. The existing subscriptions remain older than one that is added now. */
  activate(nowMs: GroupMs): void {
    if (this.isActive) return;
    this.isActive = true;
    for (const one of this.subscriptions()) one.sinceMs = Math.max(one.sinceMs, nowMs - 1);
  }

  /** Removes the subscriptions that ended before a time. */
  forgetEnded(beforeMs: GroupMs): void {
    for (const [topic, filters] of this.topics) {
      for (const [key, { endedAtMs }] of filters) if (endedAtMs < beforeMs) filters.delete(key);
      if (filters.size === 0) this.topics.delete(topic);
    }
  }

  /** See `docs/internals/formats/commands.md`. */
  encode(): Buffer {
    // Otherwise two broker groups would keep a filter live for each other.
    const entries = this.subscriptions()
      .filter((one) => one.isRemote !== true)
      // Activation sets the start, so a member that leaves and returns need not change the record.
      .map((one) => ({ ...one, key: one.filter.key, sinceMs: this.isActive ? one.sinceMs : 0 }));
    const value = METADATA.encode('subscriptions', {
      state: this.isActive ? 'active' : 'agreed',
      entries,
    });
    return value.length > VALUE_BYTES_MAX ? this.#encodeTruncated(digestOf) : value;
  }

  /**
   * A record by which every topic counts as read with `*`, so that it covers later changes too.
   * @returns null if `saved` is such a record, or if there are no subscriptions
   */
  encodeProvisional(saved: Buffer | null): Buffer | null {
    if (this.topics.size === 0 || (saved !== null && isProvisional(stored(saved)))) return null;
    return this.#encodeTruncated(() => '');
  }

  #encodeTruncated(digest: (keys: string[]) => string): Buffer {
    const measured = new BinaryWriter();
    const entries: StoredSubscription[] = [];
    for (const topic of this.topics.keys()) {
      const all = this.subscriptions(topic);
      const own = all.filter((one) => isLive(one) && one.isRemote !== true);
      const key = digest(own.map(({ filter }) => filter.key));
      const entry = { ...all[0]!, key, endedAtMs: Infinity, isBlocking: false };
      writeSubscription(measured, entry);
      // The state takes one byte.
      if (measured.sizeBytes >= VALUE_BYTES_MAX) break;
      entries.push(entry);
    }
    return METADATA.encode('subscriptions', { state: 'truncated', entries });
  }

  #add(topic: string, wanted: string, sinceMs: GroupMs): Subscription {
    const filters = this.#filters(topic);
    const key = filters.has(wanted) || filters.size < FILTERS_MAX ? wanted : ALL_MESSAGES.key;
    return getOrInsert(filters, key, () => ({
      topic,
      filter: lazyFilter(key),
      sinceMs,
      endedAtMs: Infinity,
      assumedUntilMs: 0,
      isBlocking: false,
    }));
  }

  #filters(topic: string): Map<string, Subscription> {
    return getOrInsert(this.topics, topic, () => new Map<string, Subscription>());
  }
}

/** Parsed on first use: while the members of a group agree, only the key is read. */
class LazyFilter implements MessageFilter {
  readonly key: string;
  #parsed: MessageFilter | null = null;

  constructor(key: string) {
    this.key = key;
  }

  get tags(): MessageFilter['tags'] {
    return (this.#parsed ??= filterOfKey(this.key)).tags;
  }

  get tagHashes(): MessageFilter['tagHashes'] {
    return (this.#parsed ??= filterOfKey(this.key)).tagHashes;
  }

  get sql(): MessageFilter['sql'] {
    return (this.#parsed ??= filterOfKey(this.key)).sql;
  }
}

function lazyFilter(key: string): MessageFilter {
  return key === ALL_MESSAGES.key ? ALL_MESSAGES : new LazyFilter(key);
}

/** A member that another broker group still knows after this time is connected there. */
function leavingMsMax(): number {
  return remotingSdk.heartbeatIntervalMs + RECONNECT_MARGIN_MS + 2 * SWEEP_INTERVAL_MS;
}

export function isLive({ endedAtMs }: Pick<Subscription, 'endedAtMs'>): boolean {
  return endedAtMs === Infinity;
}

/** The topics to which the members of each consumer group subscribe, at any broker group. */
export function* recordedReaders({ metadata, groups }: Tables): Steps<TopicReader[]> {
  const readers = new Map<string, TopicReader>();
  for (const {
    path: [group, brokerGroup],
    record,
  } of metadata.current('subscriptions')) {
    if (groups.has(group) && metadata.find('broker', brokerGroup) !== undefined)
      for (const { topic } of stored(record.value!).entries.filter(isLive))
        readers.set(`${topic}/${group}`, { topic, group });
    yield;
  }
  return [...readers.values()];
}

/** The table would keep the decoded value of every group's record. */
function stored(value: Buffer): StoredSubscriptions {
  return METADATA.decode('subscriptions', value);
}

function isProvisional({ state, entries }: StoredSubscriptions): boolean {
  return state === 'truncated' && entries[0]?.key === '';
}

function mayLackTopics(record: StoredSubscriptions, sizeBytes: number): boolean {
  const isFull = sizeBytes > VALUE_BYTES_MAX - DIGEST_ENTRY_BYTES_MAX;
  return isProvisional(record) || (record.state === 'truncated' && isFull);
}

function digestOf(keys: string[]): string {
  return createHash('sha256').update(JSON.stringify(keys.sort())).digest('base64').slice(0, 12);
}
