import { ALL_MESSAGES, filterOfKey, type MessageFilter } from '@raftmq/protocol';
import { BinaryReader, BinaryWriter } from '../../state/common/binary.js';
import { VALUE_BYTES_MAX } from '../../state/tables/metadata-table.js';
import { type FilterCounts } from './subscription-watch.js';

/** How long a message waits for a member that selects it, before it becomes a dead letter. */
export const WAIT_MS_MAX = 30 * 60_000;
/** An ended subscription outlasts the wait of its last message. */
const ENDED_KEPT_MS = 2 * WAIT_MS_MAX;
/** The limit on filters per topic. A further filter counts as `*`, which skips nothing. */
const FILTERS_MAX = 32;
const RECORD_VERSION = 1;

/** A filter with which members read a topic. Times are Unix milliseconds. */
export interface Subscription {
  readonly topic: string;
  readonly filter: MessageFilter;
  readonly sinceMs: number;
  /** When its last member left; Infinity until then. It selects no message stored later. */
  endedAtMs: number;
  /** It came from the previous leader, and needs no known member until this time. */
  readonly assumedUntilMs: number;
  /** A member with this filter has stopped an ordered queue at another member's message. */
  isBlocking: boolean;
}

/** Where a reader has stopped in a queue, because the message is for another member. */
export interface Stop {
  /** The message's original topic. */
  readonly topic: string;
  readonly offset: number;
  readonly sinceMs: number;
  readonly checkedAtMs: number;
  /** The wait is over: the message is being copied, and the reader passes it. */
  readonly isPassed: boolean;
  /** In the retry topic: the reader selects nothing between `offset` and this offset. */
  readonly searchedOffset: number;
}

/** The subscriptions of a consumer group whose members differ, or have differed recently. */
export class Overlap {
  /** By topic, then by filter key. */
  readonly topics = new Map<string, Map<string, Subscription>>();
  /** By queue and reader. Not replicated. */
  readonly stops = new Map<string, Stop>();

  /** Reads what {@link encode} wrote. Anything else gives an empty overlap. */
  static decode(value: Buffer | null, assumedUntilMs: number): Overlap {
    const overlap = new Overlap();
    if (value?.[0] !== RECORD_VERSION) return overlap;
    const reader = new BinaryReader(value, 1, value.length, 'subscriptions');
    while (reader.remainingBytes > 0) {
      const [topic, filter] = [reader.text(), filterOfKey(reader.bytes().toString())];
      const [sinceMs, endedAtMs] = [reader.varint(), reader.varint() || Infinity];
      const times = {
        sinceMs,
        endedAtMs,
        assumedUntilMs: endedAtMs < Infinity ? 0 : assumedUntilMs,
      };
      overlap
        .#filters(topic)
        .set(filter.key, { topic, filter, ...times, isBlocking: reader.flag() });
    }
    return overlap;
  }

  /** The subscriptions to one topic, or to all. */
  subscriptions(topic?: string): Subscription[] {
    if (topic !== undefined) return [...(this.topics.get(topic)?.values() ?? [])];
    return [...this.topics.values()].flatMap((filters) => [...filters.values()]);
  }

  /** When the first subscription to a topic was added; null if there is none. */
  sinceMs(topic: string): number | null {
    const all = this.subscriptions(topic);
    return all.length === 0 ? null : Math.min(...all.map(({ sinceMs }) => sinceMs));
  }

  /** Adds the filters of the live members, and ends those that no member has. */
  update(counts: FilterCounts, nowMs: number): void {
    const live = new Set<Subscription>();
    for (const [topic, keys] of counts) {
      const filters = this.#filters(topic);
      for (const own of keys.keys()) {
        const key = filters.has(own) || filters.size < FILTERS_MAX ? own : ALL_MESSAGES.key;
        if (!filters.has(key)) {
          const times = { sinceMs: nowMs, endedAtMs: Infinity, assumedUntilMs: 0 };
          filters.set(key, { topic, filter: filterOfKey(key), ...times, isBlocking: false });
        }
        live.add(filters.get(key)!);
      }
    }
    for (const one of this.subscriptions()) {
      if (live.has(one) || nowMs < one.assumedUntilMs) one.endedAtMs = Infinity;
      else if (isLive(one)) {
        one.endedAtMs = nowMs;
        for (const other of this.subscriptions(one.topic)) other.isBlocking = false;
      }
    }
    this.forgetEnded(nowMs - ENDED_KEPT_MS);
  }

  /** Removes the subscriptions that ended before a time. */
  forgetEnded(beforeMs: number): void {
    for (const [topic, filters] of this.topics) {
      for (const [key, { endedAtMs }] of filters) if (endedAtMs < beforeMs) filters.delete(key);
      if (filters.size === 0) this.topics.delete(topic);
    }
  }

  /** See `docs/internals/formats/commands.md`. If the filters do not fit, each topic gets `*`. */
  encode(): Buffer {
    let parts = this.subscriptions().map(encodeSubscription);
    if (parts.reduce((sum, part) => sum + part.length, 1) > VALUE_BYTES_MAX) {
      const all = { filter: ALL_MESSAGES, endedAtMs: Infinity, isBlocking: false };
      let freeBytes = VALUE_BYTES_MAX - 1;
      parts = [...this.topics.keys()]
        .map((topic) => encodeSubscription({ ...this.subscriptions(topic)[0]!, ...all }))
        .filter((part) => (freeBytes -= part.length) >= 0);
    }
    return Buffer.concat([Buffer.of(RECORD_VERSION), ...parts]);
  }

  #filters(topic: string): Map<string, Subscription> {
    if (!this.topics.has(topic)) this.topics.set(topic, new Map());
    return this.topics.get(topic)!;
  }
}

export function isLive({ endedAtMs }: Subscription): boolean {
  return endedAtMs === Infinity;
}

function encodeSubscription(one: Subscription): Buffer {
  const writer = new BinaryWriter();
  writer.text(one.topic);
  writer.bytes(Buffer.from(one.filter.key));
  writer.varint(Math.floor(one.sinceMs));
  writer.varint(isLive(one) ? 0 : Math.ceil(one.endedAtMs));
  writer.flag(one.isBlocking);
  return writer.finish();
}
