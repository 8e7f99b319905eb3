import { Slicer, type SchedulingClock } from '@raftmq/base';
import { timerKey, timerKeyFrom, timerOfKey } from '@raftmq/broker-store/schema';
import { storedQueueOffset, storedTopic } from '@raftmq/protocol';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type StoredTimer } from '../../state/tables/timers-row.js';

const PAGE = { rowsMax: 256, bytesMax: 1024 * 1024 } as const;
/** Of the timers that exist at the start, only about the next 100,000 are counted. */
const PAGES_MAX = 400;
const END_KEY = timerKeyFrom(Number.MAX_SAFE_INTEGER);

/**
 * Counts the pending timers of each topic. Those of a retry topic are the messages that remoting
 * consumers have sent back. It reads the stored timers once, and is told about every change from
 * its creation on.
 */
export class PendingTimers {
  /** Resolves when the stored timers are counted. Rejects if they cannot be read. */
  readonly loaded: Promise<void>;
  readonly #tables: Pick<Tables, 'cold' | 'topics' | 'timers'>;
  readonly #counts = new WeakMap<TopicRow, number>();
  /** A timer is counted if it has a later id, or an earlier key. */
  readonly #lastStoredId: number;
  #unreadKey = timerKeyFrom(0);
  /** The uncounted timers that ended while the current page was read; null after the last page. */
  #ended: Set<number> | null = new Set();

  constructor(tables: Pick<Tables, 'cold' | 'topics' | 'timers'>, clock: SchedulingClock) {
    this.#tables = tables;
    this.#lastStoredId = tables.timers.lastId;
    this.loaded = this.#load(new Slicer(clock)).finally(() => (this.#ended = null));
  }

  countOf(topic: string): number {
    const row = this.#tables.topics.get(topic);
    return (row && this.#counts.get(row)) ?? 0;
  }

  /** The topic '' has the timers that are not counted, and those of deleted topics. */
  counts(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    let rest = this.#tables.timers.pending;
    for (const [name, topic] of this.#tables.topics) {
      const count = this.#counts.get(topic);
      if (count === undefined) continue;
      counts.set(name, count);
      rest -= count;
    }
    return rest > 0 ? counts.set('', rest) : counts;
  }

  put({ id, record }: StoredTimer): void {
    if (id > this.#lastStoredId) this.#add(record, 1);
  }

  /** Called when a timer has fired or was recalled. */
  over({ id, dueMs, record }: StoredTimer): void {
    if (id > this.#lastStoredId || timerKey(dueMs, id) < this.#unreadKey) this.#add(record, -1);
    else this.#ended?.add(id);
  }

  async #load(slicer: Slicer): Promise<void> {
    const { cold } = this.#tables;
    for (let page = 0; page < PAGES_MAX; page++) {
      const rows = await cold.range(this.#unreadKey, END_KEY, PAGE.rowsMax, PAGE.bytesMax);
      if (rows.length === 0) return;
      for (const { key, value } of rows) {
        const { id } = timerOfKey(key);
        if (id <= this.#lastStoredId && !this.#ended!.has(id)) this.#add(value, 1);
      }
      this.#unreadKey = `${rows.at(-1)!.key}\0`;
      this.#ended!.clear();
      if (slicer.isDue) await slicer.pause();
    }
  }

  #add(record: Buffer, change: number): void {
    const topic = this.#tables.topics.get(storedTopic(record));
    // While a message is pending, its queue offset field holds the epoch of its topic.
    if (topic?.epoch === storedQueueOffset(record))
      this.#counts.set(topic, (this.#counts.get(topic) ?? 0) + change);
  }
}
