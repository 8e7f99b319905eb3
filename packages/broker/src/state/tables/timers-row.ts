import { assert } from '@raftmq/base';
import { BinaryWriter } from '../common/binary.js';
import { openRow, rowVersion } from '../common/row-format.js';

/** No waiting message is ever larger: a body, its properties and the fixed fields. */
export const RECORD_SIZE_BYTES_MAX = 4 * 1024 * 1024 + 64 * 1024;

/** What a timer is known by. */
export interface TimerName {
  /** Not delivered before; Unix milliseconds, from 0. */
  readonly dueMs: number;
  /** Ascending in the order of the log, from 1. */
  readonly id: number;
}

/** A timer that was put. */
export interface PutTimerNews extends TimerName {
  /** The waiting message; read only. */
  readonly record: Buffer;
}

/** What happened to timers while entries were applied. */
export interface TimerNews {
  readonly put: readonly PutTimerNews[];
  /** Ids of those that fired or were recalled. */
  readonly over: readonly number[];
}

/** Key of the cold row that holds a waiting message: rows lie in the order of their due times, then of the log. */
export function timerKey(dueMs: number, id: number): string {
  return `${timerKeyFrom(dueMs)}/${hex16(id)}`;
}

/** The first key that a timer of this due time, or a later one, may have. */
export function timerKeyFrom(dueMs: number): string {
  return `timer/${hex16(dueMs)}`;
}

/** Reads {@link timerKey}. */
export function timerOfKey(key: string): TimerName {
  return { dueMs: parseInt(key.slice(6, 22), 16), id: parseInt(key.slice(23), 16) };
}

function hex16(value: number): string {
  return value.toString(16).padStart(16, '0');
}

/** Numbers about all timers; the waiting messages themselves are cold rows. */
export class TimersRow {
  readonly key = 'shared/timers';
  changed = false;
  /** Timers that wait. */
  pending = 0;
  /** Id of the last timer that was put. */
  lastId = 0;
  /** Latest due time of any timer that fired: one with a later due time that is gone was recalled. */
  firedThroughMs = 0;
  /** No waiting message is larger: so many of them can be read at once without looking at each. */
  recordBytesMax = 0;
  /** What happened since someone took it away; null = nothing. */
  news: { readonly put: PutTimerNews[]; readonly over: number[] } | null = null;

  /** A timer waits. */
  put(timer: PutTimerNews): void {
    this.pending++;
    this.recordBytesMax = Math.max(this.recordBytesMax, timer.record.length);
    (this.news ??= { put: [], over: [] }).put.push(timer);
  }

  /** A timer does not wait any more. */
  over(id: number): void {
    assert(this.pending > 0, 'there is a timer to end');
    if (--this.pending === 0) this.recordBytesMax = 0;
    (this.news ??= { put: [], over: [] }).over.push(id);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.pending);
    writer.varint(this.lastId);
    writer.varint(this.firedThroughMs);
    if (this.pending > 0) writer.varint(this.recordBytesMax);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.pending = reader.varint();
    this.lastId = reader.varint();
    this.firedThroughMs = reader.varint();
    // Older rows end here.
    if (this.pending > 0)
      this.recordBytesMax = reader.remainingBytes > 0 ? reader.varint() : RECORD_SIZE_BYTES_MAX;
    reader.finish();
  }
}
