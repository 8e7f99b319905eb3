import { assert, type GroupMs } from '@raftmq/base';
import {
  type BinaryReader,
  BinaryWriter,
  COLD_ROWS,
  openRow,
  ROWS,
  rowVersion,
} from '@raftmq/broker-store/schema';
import { type DueItem } from '../common/due-queue.js';
import { type ColdRows } from './cold-rows.js';
import { outcomeKey } from './transaction-ids.js';

/** The attributes of a half message that are fixed when it is stored. */
export interface HalfMessage {
  readonly topic: string;
  /** See `transactionIdOf`. */
  readonly transactionId: string;
  /** The producer's client id. */
  readonly clientId: string;
  readonly bodySizeBytes: number;
  /** The store timestamp of its log entry. */
  readonly storedAtMs: GroupMs;
  /** Orphaned transaction recovery duration as sent; 0 = not given. */
  readonly recoveryMs: number;
}

/** How a transaction ended. The numbers are stored in rows. */
export const outcomeCode = { COMMITTED: 1, ROLLED_BACK: 2 } as const;

/** An ended transaction, retained as a cold row for a limited time. */
export interface TransactionOutcome extends HalfMessage {
  readonly outcome: number;
  /** Wire number of TransactionSource: who decided. */
  readonly source: number;
  readonly checks: number;
  readonly decidedAtMs: GroupMs;
}

/** The in-memory part of an undecided half message. The message itself is a cold row. */
export class HalfRow implements DueItem, HalfMessage {
  readonly key: string;
  /** From 1, in the order of storage. */
  readonly number: number;
  readonly topic: string;
  readonly transactionId: string;
  readonly clientId: string;
  readonly bodySizeBytes: number;
  readonly storedAtMs: GroupMs;
  readonly recoveryMs: number;
  changed = false;
  touched = false;
  /** Whether the transaction has ended or its topic was deleted. */
  removed = false;
  /** The number of transaction checks since the message was stored or resumed. */
  checks = 0;
  nextCheckMs: GroupMs = 0;
  /** Place in the order of parking; 0 = not parked. */
  parkedNumber = 0;
  parkedAtMs: GroupMs = 0;
  /** See `PutHalf.user`. */
  user: string | null = null;
  /** The leader's timer for the next check. Not replicated. */
  dueMs = 0;
  heapIndex = -1;

  constructor(number: number, half: HalfMessage) {
    this.key = ROWS.key('half', String(number));
    this.number = number;
    this.topic = half.topic;
    this.transactionId = half.transactionId;
    this.clientId = half.clientId;
    this.bodySizeBytes = half.bodySizeBytes;
    this.storedAtMs = half.storedAtMs;
    this.recoveryMs = half.recoveryMs;
  }

  get parked(): boolean {
    return this.parkedNumber > 0;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writeHalf(writer, this);
    writer.varint(this.checks);
    writer.varint(this.nextCheckMs);
    writer.varint(this.parkedNumber);
    writer.varint(this.parkedAtMs);
    if (this.user !== null) writer.text(this.user);
    return writer.finish();
  }

  static decode(key: string, number: number, row: Buffer): HalfRow {
    const reader = openRow(row, key);
    const half = new HalfRow(number, readHalf(reader));
    half.checks = reader.varint();
    half.nextCheckMs = reader.varint();
    half.parkedNumber = reader.varint();
    half.parkedAtMs = reader.varint();
    if (reader.remainingBytes > 0) half.user = reader.text();
    reader.finish();
    return half;
  }
}

/**
 * The counters of all transactions. Outcomes are numbered without gaps, and those from
 * `firstOutcome` on are retained.
 */
class TransactionNumbersRow {
  readonly key = ROWS.key('shared/transactions');
  changed = false;
  lastNumber = 0;
  lastParked = 0;
  firstOutcome = 1;
  nextOutcome = 1;

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.lastNumber);
    writer.varint(this.lastParked);
    writer.varint(this.firstOutcome);
    writer.varint(this.nextOutcome);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.lastNumber = reader.varint();
    this.lastParked = reader.varint();
    this.firstOutcome = reader.varint();
    this.nextOutcome = reader.varint();
    reader.finish();
  }
}

/** What the half message table needs from `Tables`. */
export interface HalfTableOwner {
  readonly cold: ColdRows;
  changed(row: HalfRow | TransactionNumbersRow): void;
  dropped(row: HalfRow): void;
}

/**
 * The undecided half messages and the outcomes of ended transactions. Changes only during apply.
 *
 *   half/<number>                 cold: the message, stored layout
 *   txn/<hash of id>/<of topic>   cold: an outcome
 *   txn-age/<outcome number>      cold: the key of that outcome, for expiry in order
 */
export class HalfTable {
  readonly numbers = new TransactionNumbersRow();
  readonly #owner: HalfTableOwner;
  /** By number, ascending. */
  readonly #rows = new Map<number, HalfRow>();
  /** By topic and id. */
  readonly #byId = new Map<string, HalfRow>();
  /** In the order of parking. */
  #parked = new Map<number, HalfRow>();
  /** The half messages added, changed or removed since the list was last taken. */
  touched: HalfRow[] = [];

  constructor(owner: HalfTableOwner) {
    this.#owner = owner;
  }

  /** The number of undecided half messages, excluding parked half messages. */
  get pendingCount(): number {
    return this.#rows.size - this.#parked.size;
  }

  /** The number of pending and parked half messages. */
  get openCount(): number {
    return this.#rows.size;
  }

  get parkedCount(): number {
    return this.#parked.size;
  }

  /** The number of retained outcomes. */
  get outcomeCount(): number {
    return this.numbers.nextOutcome - this.numbers.firstOutcome;
  }

  /** All undecided half messages, including parked half messages, in storage order. */
  rows(): Iterable<HalfRow> {
    return this.#rows.values();
  }

  get(number: number): HalfRow | undefined {
    return this.#rows.get(number);
  }

  find(topic: string, transactionId: string): HalfRow | undefined {
    return this.#byId.get(`${topic}/${transactionId}`);
  }

  /** @param message the encoded message; the table takes ownership of it */
  add(half: HalfMessage, nextCheckMs: GroupMs, message: Buffer): HalfRow {
    const row = new HalfRow(++this.numbers.lastNumber, half);
    row.nextCheckMs = nextCheckMs;
    this.#owner.changed(this.numbers);
    this.#owner.cold.put(halfKey(row.number), message);
    this.#insert(row);
    this.#touch(row);
    return row;
  }

  /** Ends the transaction and stores its outcome. */
  decide(row: HalfRow, outcome: number, source: number, nowMs: GroupMs): void {
    this.#remove(row);
    const { numbers } = this;
    const key = outcomeKey(row.topic, row.transactionId);
    const { topic, transactionId, clientId, bodySizeBytes, storedAtMs, recoveryMs, checks } = row;
    const half = { topic, transactionId, clientId, bodySizeBytes, storedAtMs, recoveryMs };
    const value = encodeOutcome({ ...half, outcome, source, checks, decidedAtMs: nowMs });
    this.#owner.cold.put(key, value);
    this.#owner.cold.put(ageKey(numbers.nextOutcome++), encodeAge(key, nowMs));
    this.#owner.changed(numbers);
  }

  /** Records a transaction check. */
  checked(row: HalfRow, nextCheckMs: GroupMs): void {
    row.checks++;
    row.nextCheckMs = nextCheckMs;
    this.#touch(row);
  }

  park(row: HalfRow, nowMs: GroupMs): void {
    row.parkedNumber = ++this.numbers.lastParked;
    row.parkedAtMs = nowMs;
    this.#parked.set(row.parkedNumber, row);
    this.#owner.changed(this.numbers);
    this.#touch(row);
  }

  /** Unparks a half message and resets its check count. */
  resume(row: HalfRow, nextCheckMs: GroupMs): void {
    this.#parked.delete(row.parkedNumber);
    row.parkedNumber = 0;
    row.parkedAtMs = 0;
    row.checks = 0;
    row.nextCheckMs = nextCheckMs;
    this.#touch(row);
  }

  /** Removes the half messages of a deleted topic. Outcomes are retained. */
  removeTopic(topic: string): void {
    for (const row of [...this.#rows.values()]) if (row.topic === topic) this.#remove(row);
  }

  /**
   * Deletes the oldest outcomes.
   * @param keys the keys of the outcomes from `firstOutcome` on, in order
   */
  forget(keys: readonly string[]): void {
    const { numbers } = this;
    for (const key of keys) {
      this.#owner.cold.delete(key);
      this.#owner.cold.delete(ageKey(numbers.firstOutcome++));
    }
    this.#owner.changed(numbers);
  }

  /** Loads a saved row. Call {@link loaded} after the last row. */
  load(key: string, number: number, row: Buffer): void {
    this.#insert(HalfRow.decode(key, number, row));
  }

  /** Sorts the rows after all of them are loaded. */
  loaded(): void {
    const rows = [...this.#rows.values()].sort((a, b) => a.number - b.number);
    this.#rows.clear();
    for (const row of rows) this.#rows.set(row.number, row);
    const parked = rows.filter((row) => row.parked);
    parked.sort((a, b) => a.parkedNumber - b.parkedNumber);
    this.#parked = new Map(parked.map((row) => [row.parkedNumber, row]));
  }

  #insert(row: HalfRow): void {
    const id = `${row.topic}/${row.transactionId}`;
    assert(!this.#byId.has(id), 'a half message is pending once');
    this.#rows.set(row.number, row);
    this.#byId.set(id, row);
  }

  #remove(row: HalfRow): void {
    this.#rows.delete(row.number);
    this.#byId.delete(`${row.topic}/${row.transactionId}`);
    if (row.parked) this.#parked.delete(row.parkedNumber);
    this.#owner.cold.delete(halfKey(row.number));
    this.#owner.dropped(row);
    row.removed = true;
    this.#markTouched(row);
  }

  #touch(row: HalfRow): void {
    this.#owner.changed(row);
    this.#markTouched(row);
  }

  #markTouched(row: HalfRow): void {
    if (row.touched) return;
    row.touched = true;
    this.touched.push(row);
  }
}

/** Key of the cold row with the message. */
export function halfKey(number: number): string {
  return COLD_ROWS.key('half', padded(number));
}

/** The key of the cold row that holds an outcome's key and time, for expiry in order. */
export function ageKey(outcomeNumber: number): string {
  return COLD_ROWS.key('txn-age', padded(outcomeNumber));
}

function padded(number: number): string {
  return String(number).padStart(16, '0');
}

function encodeAge(key: string, decidedAtMs: GroupMs): Buffer {
  const writer = new BinaryWriter(0, 80);
  writer.byte(rowVersion);
  writer.varint(decidedAtMs);
  writer.text(key);
  return Buffer.from(writer.finish());
}

/** Decodes the row stored under {@link ageKey}. */
export function decodeAge(row: Buffer): { readonly key: string; readonly decidedAtMs: GroupMs } {
  const reader = openRow(row, 'txn-age');
  const decidedAtMs = reader.varint();
  const key = reader.text();
  reader.finish();
  return { key, decidedAtMs };
}

function encodeOutcome(outcome: TransactionOutcome): Buffer {
  const writer = new BinaryWriter(0, 256);
  writer.byte(rowVersion);
  writeHalf(writer, outcome);
  writer.byte(outcome.outcome);
  writer.varint(outcome.source);
  writer.varint(outcome.checks);
  writer.varint(outcome.decidedAtMs);
  return Buffer.from(writer.finish());
}

/** Decodes the row stored under {@link outcomeKey}. */
export function decodeOutcome(row: Buffer): TransactionOutcome {
  const reader = openRow(row, 'txn');
  const half = readHalf(reader);
  const outcome = reader.byte();
  const source = reader.varint();
  const checks = reader.varint();
  const decidedAtMs = reader.varint();
  reader.finish();
  return { ...half, outcome, source, checks, decidedAtMs };
}

function writeHalf(writer: BinaryWriter, half: HalfMessage): void {
  writer.text(half.topic);
  writer.text(half.transactionId);
  writer.text(half.clientId);
  writer.varint(half.bodySizeBytes);
  writer.varint(half.storedAtMs);
  writer.varint(half.recoveryMs);
}

function readHalf(reader: BinaryReader): HalfMessage {
  return {
    topic: reader.text(),
    transactionId: reader.text(),
    clientId: reader.text(),
    bodySizeBytes: reader.varint(),
    storedAtMs: reader.varint(),
    recoveryMs: reader.varint(),
  };
}
