/*
 * Finds the timers of a message. A timer's key has its due time and its id, but the log has only
 * the due time, which any number of timers can share.
 *
 * Timer ids and store timestamps both ascend with the log, so a binary search finds the timers that
 * were stored at a given time. Exact copies can be out of order, because they get their timestamp
 * before their entry is sealed. A copy therefore never proves that a timer is absent.
 */

import { type GroupMs, Slicer, type SchedulingClock } from '@raftmq/base';
import { timerKey, timerKeyFrom, timerOfKey } from '@raftmq/broker-store/schema';
import {
  decodeOrigin,
  storedMessageId,
  storedOriginField,
  storedStoreTimestampMs,
  storedTopic,
} from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { type TimerName } from '../../state/tables/timers-row.js';

type TimerTables = Pick<Tables, 'cold' | 'timers'>;

interface TimerSource {
  readonly tables: TimerTables;
  readonly clock: SchedulingClock;
}

interface TimerScan {
  readonly topic: string;
  readonly messageId: string | null;
  readonly from: TimerName;
  /** The last due time. */
  readonly throughMs: GroupMs;
  /** The scan may skip timers whose entries were stored after this time. */
  readonly storedThroughMs: GroupMs;
}

/** The rows of one step of the binary search. */
const PROBE_ROWS = 16;
/** The pages of a scan start small, and double up to these limits. */
const PAGE = { rowsMin: 64, rowsMax: 1_024, bytesMax: 4 * 1024 * 1024 } as const;

/**
 * Yields the timer of a `put-timer` command if it is pending. It may also yield other timers with
 * the same topic, message id and due time, and may yield a timer twice.
 */
export async function* timersOfCommand(
  source: TimerSource,
  dueMs: GroupMs,
  record: Buffer,
): AsyncGenerator<TimerName> {
  const storedMs = storedStoreTimestampMs(record);
  const { id, isExact } = await firstStoredAt(source.tables, dueMs, storedMs);
  const scan = { topic: storedTopic(record), messageId: storedMessageId(record), throughMs: dueMs };
  yield* scanTimers(source, { ...scan, from: { dueMs, id }, storedThroughMs: storedMs });
  if (!isExact || isCopy(record))
    yield* scanTimers(source, { ...scan, from: { dueMs, id: 0 }, storedThroughMs: Infinity });
}

/** Yields the pending timers that have the topic and the message id, in key order. */
export async function* scanTimers(
  { tables, clock }: TimerSource,
  scan: TimerScan,
): AsyncGenerator<TimerName> {
  const slicer = new Slicer(clock);
  const end = timerKeyFrom(scan.throughMs + 1);
  let from = timerKey(scan.from.dueMs, scan.from.id);
  for (let count: number = PAGE.rowsMin; from < end; count = Math.min(2 * count, PAGE.rowsMax)) {
    const rows = await tables.cold.range(from, end, count, PAGE.bytesMax);
    const last = rows.at(-1);
    if (last === undefined) return;
    for (const { key, value } of rows)
      if (storedMessageId(value) === scan.messageId && storedTopic(value) === scan.topic)
        yield timerOfKey(key);
    const { dueMs, id } = timerOfKey(last.key);
    const isPast = storedStoreTimestampMs(last.value) > scan.storedThroughMs && !isCopy(last.value);
    from = isPast ? timerKeyFrom(dueMs + 1) : timerKey(dueMs, id + 1);
    if (slicer.isDue) await slicer.pause();
  }
}

/**
 * The id below which all timers of a due time were stored before `storedMs`. `isExact` is false if
 * that conclusion depends on a copy.
 */
async function firstStoredAt(
  { cold, timers }: TimerTables,
  dueMs: GroupMs,
  storedMs: GroupMs,
): Promise<{ id: number; isExact: boolean }> {
  let id = 0;
  let endId = timers.lastId + 1;
  let isExact = true;
  // The first probe is at the start, because most due times have few timers.
  for (let probeId = 0; id < endId; probeId = Math.floor((id + endId) / 2)) {
    const from = timerKey(dueMs, probeId);
    const end = timerKey(dueMs, endId);
    const rows = await cold.range(from, end, PROBE_ROWS, PAGE.bytesMax);
    const earlier = rows.filter(({ value }) => storedStoreTimestampMs(value) < storedMs);
    const last = earlier.at(-1);
    if (last !== undefined) {
      id = timerOfKey(last.key).id + 1;
      isExact = !isCopy(last.value);
    }
    if (last === undefined || earlier.length < rows.length) endId = probeId;
  }
  return { id, isExact };
}

function isCopy(record: Buffer): boolean {
  return decodeOrigin(storedOriginField(record)) !== null;
}
