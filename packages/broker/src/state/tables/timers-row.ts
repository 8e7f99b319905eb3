import { assert, type GroupMs } from '@raftmq/base';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';

/** Identifies a timer. */
export interface TimerName {
  /** The earliest delivery time, in Unix milliseconds. */
  readonly dueMs: GroupMs;
  /** Ascending in the order of the log, from 1. */
  readonly id: number;
}

/** A newly stored timer. */
export interface StoredTimer extends TimerName {
  /** The delayed message. Do not modify it. */
  readonly record: Buffer;
}

/** What happened to timers while entries were applied. */
export interface TimerEffects {
  readonly put: readonly StoredTimer[];
  /** The ids of the timers that fired or were recalled. */
  readonly over: readonly number[];
  /** Their due times, in the same order. */
  readonly overDueMs: readonly number[];
}

/** The counters of all timers. The delayed messages themselves are cold rows. */
export class TimersRow {
  readonly key = ROWS.key('shared/timers');
  changed = false;
  /** The number of pending timers. */
  pending = 0;
  /** Id of the last timer that was put. */
  lastId = 0;
  /** The latest due time of any fired timer. A missing timer with a later due time was recalled. */
  firedThroughMs: GroupMs = 0;
  /** An upper bound on the size of pending messages, which bounds the size of a bulk read. */
  recordBytesMax = 0;
  /** The changes since this field was last taken; null if there are none. */
  effects: {
    readonly put: StoredTimer[];
    readonly over: number[];
    readonly overDueMs: GroupMs[];
  } | null = null;

  /** Counts a new timer. */
  put(timer: StoredTimer): void {
    this.pending++;
    this.recordBytesMax = Math.max(this.recordBytesMax, timer.record.length);
    (this.effects ??= { put: [], over: [], overDueMs: [] }).put.push(timer);
  }

  /** Counts a timer that fired or was recalled. */
  over(id: number, dueMs: GroupMs): void {
    assert(this.pending > 0, 'there is a timer to end');
    if (--this.pending === 0) this.recordBytesMax = 0;
    (this.effects ??= { put: [], over: [], overDueMs: [] }).over.push(id);
    this.effects.overDueMs.push(dueMs);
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
    if (this.pending > 0) this.recordBytesMax = reader.varint();
    reader.finish();
  }
}
