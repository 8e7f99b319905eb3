import { expect, test } from '@jest/globals';
import { type Disk, type DiskFile } from '@raftmq/base';
import { DiskLatency } from './disk-latency.js';

/** A file whose writes and syncs end when the test says so. */
async function heldFile() {
  const time = { nowMs: 0, idleMs: 0, idleFraction: 1 };
  const held: ((error?: Error) => void)[] = [];
  const hold = () =>
    new Promise<void>((resolve, reject) =>
      held.push((error) => (error === undefined ? resolve() : reject(error))),
    );
  const disk = { open: async () => ({ write: hold, sync: hold }) } as unknown as Disk;
  const latency = new DiskLatency(disk, { monotonicMs: () => time.nowMs }, () => time.idleMs);
  const file: DiskFile = await latency.disk.open('log', { create: true });
  const sync = async (...durationsMs: number[]): Promise<void> => {
    for (const durationMs of durationsMs) {
      const done = file.sync();
      time.nowMs += durationMs;
      time.idleMs += time.idleFraction * durationMs;
      held.shift()!();
      await done;
    }
  };
  return { time, held, latency, file, sync };
}

test('the wait is the age of the oldest operation in flight, until it succeeds or fails', async () => {
  const { time, held, latency, file } = await heldFile();
  const synced = file.sync();
  time.nowMs = 1_000;
  const written = file.write([], 0);
  time.nowMs = 7_000;
  expect(latency.waitMs).toBe(7_000);
  held.shift()!();
  await synced;
  expect(latency.waitMs).toBe(6_000);
  held.shift()!(new Error('EIO'));
  await expect(written).rejects.toThrow('EIO');
  expect(latency.waitMs).toBe(0);
});

test('the sync time ignores outliers, and falls after fast syncs or an idle minute', async () => {
  const { time, latency, sync } = await heldFile();
  await sync(9_000, 9_000, 1, 2);
  expect(latency.syncMs).toBe(0);
  await sync(3);
  expect(latency.syncMs).toBe(3);
  await sync(300, 300, 300, 300, 300);
  expect(latency.syncMs).toBe(300);
  await sync(2, 2, 2, 2, 2);
  expect(latency.syncMs).toBe(2);
  time.nowMs += 60_001;
  expect(latency.syncMs).toBe(0);
});

test('slow syncs are put down to the event loop only if it was hardly idle during them', async () => {
  const { time, latency, file, sync } = await heldFile();
  time.idleFraction = 0.05;
  await sync(300, 300, 300, 300, 300);
  expect(latency.isLoopSaturated).toBe(true);
  void file.sync();
  time.nowMs += 1_000;
  time.idleMs += 500;
  expect(latency.isLoopSaturated).toBe(false);
});
