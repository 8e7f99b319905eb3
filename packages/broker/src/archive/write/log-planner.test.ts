import { setImmediate } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { entryType, type Entry } from '@raftmq/raft';
import { type Liveness } from './liveness.js';
import { LogPlanner } from './log-planner.js';
import { archiverLimits, type ArchiverOptions } from './options.js';

const LOG_BYTES = 2 * archiverLimits.minJobBytes;
const READ_MS = 10;

/** Plans a log of equal entries that are all cached. Returns the turn in which each read ran. */
async function turnsOfReads(entryBytes: number): Promise<number[]> {
  const turns: number[] = [];
  let turn = 0;
  const frame = Buffer.alloc(entryBytes);
  const entryAt = (position: number): Promise<Partial<Entry>> => {
    turns.push(turn);
    const start = position - (position % entryBytes);
    return Promise.resolve({ type: entryType.noop, position: start, frame, storeTimestampMs: 0 });
  };
  const log = { entryAt, segmentsIn: () => [{ start: 0, end: LOG_BYTES, isActive: true }] };
  const clock = {
    monotonicMs: () => turns.length * READ_MS,
    setTimer: (_: number, fire: () => void) => void setImmediate(turn++).then(fire),
  };
  const options = { log, clock, settings: { archiveAfterMs: 1 } } as unknown as ArchiverOptions;
  const planner = new LogPlanner(options, { logVersion: 0 } as Liveness);
  const disk = { isDiskShort: false, freeBytes: 2 ** 40, totalBytes: 2 ** 40 };
  await planner.plan(
    { fromPosition: 0, endPosition: LOG_BYTES },
    { nowMs: 0, ...disk, limits: archiverLimits },
  );
  return turns;
}

test('the samples in one large entry read it once', async () => {
  expect(await turnsOfReads(LOG_BYTES)).toHaveLength(1);
});

test('each slow read of an entry gets its own turn of the event loop', async () => {
  const turns = await turnsOfReads(LOG_BYTES / 16);
  expect(turns.length).toBeGreaterThanOrEqual(16);
  expect(new Set(turns).size).toBe(turns.length);
});
