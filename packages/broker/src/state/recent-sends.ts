import { type Clock, type GroupMs } from '@raftmq/base';
import { hashMessageId, TermHash } from '@raftmq/broker-store';
import { type StoredView } from '@raftmq/protocol';
import { IdHash, IdTable } from './tables/id-table.js';

const TABLE_SIZE_MIN = 1024;
/**
 * The maximum number of matches returned for one id. A remoting producer that sends one message
 * object in a loop never changes its id.
 */
const MATCHES_MAX = 64;
const GROWTH = 4;
/** More than any message id that a send may have. */
const ID_BYTES_MAX = 1024;

/** Separates the entries that hold timer ids from those that hold command positions. */
const TIMER_IDS = 0x54494d45;

/** Hash of a message id. */
export interface SendHash {
  readonly high: number;
  readonly low: number;
}

/** The topic of a delayed message. The epoch keeps a recreated topic from matching old timers. */
export interface TimerTopic {
  readonly idSalt: number;
  readonly epoch: number;
}

function timerSalt({ idSalt, epoch }: TimerTopic): number {
  return Math.imul(idSalt ^ 0x7feb352d, 0x9e3779b1) ^ Math.imul(epoch, 0x85ebca77);
}

/** The size of the deduplication window. */
export interface RecentSendsLimits {
  readonly sendDedupWindowMs: number;
  readonly maxSendDedupEntries: number;
}

/**
 * The deduplication window: maps the topic and message id of recent messages to their log
 * positions, so that a duplicate send gets the result of the original.
 *
 * It is filled during apply, so every replica has it, and it is never saved. It stores only hashes,
 * so the caller must read the message at a matching position and compare.
 *
 * Tables are never resized in place, which would block for too long. A full table whose oldest
 * entry is still within the window is kept until all its entries expire, and a new table four times
 * as large takes the writes.
 */
export class RecentSends {
  /** The store timestamp through which the rebuild at startup has left out messages. */
  omittedThroughMs: GroupMs = -Infinity;
  /** Newest first; the first one is written to. */
  #tables: IdTable[];
  readonly #countMax: number;
  readonly #windowMs: number;
  readonly #hash: IdHash;
  readonly #term = new TermHash();
  readonly #text = Buffer.alloc(ID_BYTES_MAX);

  /** @param seed at least 8 random bytes, so that clients cannot choose colliding ids */
  constructor(limits: RecentSendsLimits, seed: Buffer) {
    this.#countMax = 2 ** Math.ceil(Math.log2(limits.maxSendDedupEntries));
    this.#tables = [new IdTable(Math.min(TABLE_SIZE_MIN, this.#countMax))];
    this.#windowMs = limits.sendDedupWindowMs;
    this.#hash = new IdHash(seed);
  }

  /** The number of entries, including some that may have expired. */
  get size(): number {
    return this.#tables.reduce((sum, table) => sum + table.size, 0);
  }

  get sizeBytes(): number {
    return this.#tables.reduce((sum, table) => sum + table.sizeBytes, 0);
  }

  get windowMs(): number {
    return this.#windowMs;
  }

  /** How old a send can be at most, so that its duplicate is certain to be found here. */
  effectiveWindowMs(nowMs: GroupMs): number {
    const table = this.#tables[0]!;
    const overwrites = table.isFull && table.capacity >= this.#countMax;
    const overwrittenThroughMs = overwrites ? (table.oldestStamp + 1) * 1000 : -Infinity;
    const sinceMs = Math.max(this.omittedThroughMs, overwrittenThroughMs);
    return Math.max(0, Math.min(this.#windowMs, nowMs - sinceMs));
  }

  /**
   * Adds a message, unless it has no id.
   * @param salt the topic's salt; see `nameSalt`
   * @param position the start of the record in the log
   */
  add(salt: number, message: StoredView, position: number, storeTimestampMs: GroupMs): void {
    if (this.#hashId(salt, message)) this.#put(storeTimestampMs, message.sizeBytes, position);
  }

  /** Like {@link add}, from the message index term of the id, which the head of a run has. */
  addTerm(
    salt: number,
    termHigh: number,
    termLow: number,
    position: number,
    sizeBytes: number,
    storeTimestampMs: GroupMs,
  ): void {
    this.#hash.ofHash(salt, termHigh, termLow);
    this.#put(storeTimestampMs, sizeBytes, position);
  }

  /**
   * Adds a delayed message, at the position of its `put-timer` command.
   * @param timerId null if the id is unknown or will be added later
   * @returns the hash to pass to {@link addTimerId}; null if the message has no id
   */
  addTimer(
    topic: TimerTopic,
    message: StoredView,
    command: { readonly position: number; readonly sizeBytes: number },
    timerId: number | null,
    storeTimestampMs: GroupMs,
  ): SendHash | null {
    if (!this.#hashId(timerSalt(topic), message)) return null;
    const { high, low } = this.#hash;
    this.#put(storeTimestampMs, command.sizeBytes, command.position);
    if (timerId !== null)
      this.addTimerId({ high, low }, command.position, timerId, storeTimestampMs);
    return { high, low };
  }

  /**
   * Records the id of the timer that a `put-timer` command created. `storeTimestampMs` must not be
   * earlier than that of any previous entry.
   */
  addTimerId(
    { high, low }: SendHash,
    position: number,
    timerId: number,
    storeTimestampMs: GroupMs,
  ): void {
    const hash = this.#hash;
    hash.high = (high ^ TIMER_IDS) >>> 0;
    hash.low = low;
    this.#put(storeTimestampMs, position >>> 0, timerId);
  }

  /** The hash of a delayed message. The result is valid until the next call of any method. */
  hashOfTimer(topic: TimerTopic, messageId: string): IdHash {
    return this.hashOf(timerSalt(topic), messageId);
  }

  /** The id of the timer that the command at `position` created; null if unknown. */
  timerId({ high, low }: SendHash, position: number, nowMs: GroupMs): number | null {
    const found = this.places((high ^ TIMER_IDS) >>> 0, low, nowMs);
    for (let i = 0; i < found.length; i += 2) {
      if (found[i + 1] === position >>> 0) return found[i]!;
    }
    return null;
  }

  /** The hash of a message id: valid until the next call of any method. */
  hashOf(salt: number, messageId: string): IdHash {
    return this.hashOfBytes(salt, this.#text, 0, this.#text.write(messageId));
  }

  /** Like {@link hashOf}, for the id in `bytes[start, end)`. */
  hashOfBytes(salt: number, bytes: Buffer, start: number, end: number): IdHash {
    const term = this.#term;
    hashMessageId(term, bytes, start, end);
    this.#hash.ofHash(salt, term.high, term.low);
    return this.#hash;
  }

  /**
   * Whether a message with this hash was stored within the window.
   * @param clock is read only after a match, which is rare
   */
  has(high: number, low: number, clock: Pick<Clock<GroupMs>, 'wallMs'>): boolean {
    const tables = this.#tables;
    for (let i = 0; i < tables.length; i++) {
      const number = tables[i]!.newest(high, low);
      if (number !== 0 && !this.#isOver(tables[i]!.stamp(number), clock.wallMs())) return true;
    }
    return false;
  }

  /** The matches within the window, newest first, as a flat list of (position, size) pairs. */
  places(high: number, low: number, nowMs: GroupMs): number[] {
    const places: number[] = [];
    for (const table of this.#tables) {
      for (let found = table.newest(high, low); found !== 0; found = table.earlier(found)) {
        if (this.#isOver(table.stamp(found), nowMs)) return places;
        if (places.push(table.value(found), table.extra(found)) === 2 * MATCHES_MAX) return places;
      }
    }
    return places;
  }

  /** Does the work that the next lookup would do for the new entries. */
  link(): void {
    for (const table of this.#tables) table.link();
  }

  /** Frees expired tables. Call it periodically, because otherwise only new sends free them. */
  forgetOld(nowMs: GroupMs): void {
    const [first] = this.#tables;
    const isOver = (table: IdTable): boolean =>
      table.size > 0 && this.#isOver(table.newestStamp, nowMs);
    if (this.#tables.length > 1) {
      this.#tables = this.#tables.filter((table) => table === first || !isOver(table));
    }
    if (this.#tables.length === 1 && isOver(first!) && first!.capacity > TABLE_SIZE_MIN) {
      this.#tables = [new IdTable(Math.min(TABLE_SIZE_MIN, this.#countMax))];
    }
  }

  #hashId(salt: number, message: StoredView): boolean {
    const { idStart, idEnd } = message;
    if (idEnd === idStart) return false;
    this.hashOfBytes(salt, message.bytes, idStart, idEnd);
    return true;
  }

  /** Adds an entry under the most recently computed hash. */
  #put(storeTimestampMs: GroupMs, extra: number, value: number): void {
    const { high, low } = this.#hash;
    let table = this.#tables[0]!;
    if (table.isFull) table = this.#writableTable(storeTimestampMs);
    table.add(high, low, Math.floor(storeTimestampMs / 1000), extra, value);
  }

  /** Called when the first table is full: overwrites its oldest entry, or starts a larger table. */
  #writableTable(nowMs: GroupMs): IdTable {
    const full = this.#tables[0]!;
    const isOver = this.#isOver(full.oldestStamp, nowMs);
    if (isOver || full.capacity >= this.#countMax) {
      // Drop the older tables: all their entries are older than the entry overwritten now.
      if (this.#tables.length > 1) this.#tables = [full];
      return full;
    }
    const table = new IdTable(Math.min(full.capacity * GROWTH, this.#countMax));
    this.#tables = [table, ...this.#tables.filter((old) => !this.#isOver(old.newestStamp, nowMs))];
    return table;
  }

  #isOver(stamp: number, nowMs: GroupMs): boolean {
    return nowMs - stamp * 1000 > this.#windowMs + 1000;
  }
}
