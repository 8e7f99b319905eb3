import { expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { archiverLimits } from './options.js';
import { jobBytesMax, planFiles, type Conditions, type FileFacts } from './planner.js';

const MIB = 1024 ** 2;
const HOUR_MS = 3_600_000;
const normal: Conditions = {
  nowMs: 100 * HOUR_MS,
  isDiskShort: false,
  freeBytes: 4_096 * MIB,
  totalBytes: 8_192 * MIB,
  limits: archiverLimits,
};

function file(
  liveMiB: number,
  deadMiB = 0,
  { location = '', retentionMs = Infinity, isUsable = true, throughMs = 0 } = {},
): FileFacts {
  const liveBytes = liveMiB * MIB;
  const deadBytes = deadMiB * MIB;
  const parts = {
    data: { sizeBytes: liveBytes + deadBytes, checksum: 0 },
    index: { sizeBytes: 0, checksum: 0 },
  };
  const range = { fromPosition: 0, endPosition: 1, fromMs: 0, throughMs };
  return {
    file: { name: '', ...range, ...parts, hasLoss: false, location },
    usage: { liveBytes, deadBytes, commandBytes: 0, retentionMs },
    isUsable,
    hasLostOffsets: false,
  };
}

/** The kind of the plan, and the places of its files. */
function plan(files: FileFacts[], changes: Partial<Conditions> = {}): string | null {
  const found = atOnce(planFiles(files, { ...normal, ...changes }));
  return (
    found &&
    `${found.kind} ${found.files.map((one) => files.findIndex((f) => f.file === one)).join('')}`
  );
}

const times = (count: number, make: () => FileFacts) => Array.from({ length: count }, make);

test('dead files are dropped at the start, and elsewhere become one empty file, even on a full disk', () => {
  expect(plan([file(0, 5), file(0), file(1), file(0, 5)])).toBe('drop 01');
  expect(plan([file(1), file(0), file(0, 5), file(1)], { freeBytes: 0 })).toBe('rewrite 12');
  expect(plan([file(1), file(0), file(1)])).toBeNull();
  expect(plan([{ ...file(0), usage: null }, file(0)])).toBeNull();
});

test('of the files that are a quarter dead, usable and small enough, the one that frees most is rewritten', () => {
  const files = [file(100, 30), file(3, 1), file(30, 10), file(30, 20, { isUsable: false })];
  expect(plan(files)).toBe('rewrite 2');
  expect(plan(files, { freeBytes: 50 * MIB })).toBe('rewrite 1');
  expect(plan(files, { isDiskShort: true })).toBe('rewrite 0');
  expect(plan([file(100, 10)], { isDiskShort: true })).toBeNull();
});

test('a file that is about to expire is rewritten only under pressure, or if it stays after all', () => {
  const files = [file(50, 50, { retentionMs: 101 * HOUR_MS })];
  expect(plan(files)).toBeNull();
  for (const changes of [{ isDiskShort: true }, { nowMs: 102 * HOUR_MS }, { nowMs: HOUR_MS }])
    expect(plan(files, changes)).toBe('rewrite 0');
});

test('a file in S3 is rewritten only when mostly dead, and merged only when small', () => {
  const remote = { location: 'x' };
  expect(plan([file(50, 50, remote)], { isDiskShort: true })).toBeNull();
  expect(plan([file(20, 80, remote)])).toBe('rewrite 0');
  expect(plan(times(8, () => file(8, 0, remote)))).toBeNull();
  expect(plan(times(8, () => file(1, 0, remote)))).toBe('merge 01234567');
});

test('a merge is limited by the size of the index parts', () => {
  const one = file(1);
  const index = { sizeBytes: 2 * MIB, checksum: 0 };
  expect(plan(times(20, () => ({ ...one, file: { ...one.file, index } })))).toBe('merge 01234567');
});

test('a merge leaves out large and young files', () => {
  expect(plan([file(20), ...times(8, () => file(1))])).toBe('merge 12345678');
  expect(plan(times(8, () => file(1, 0, { throughMs: normal.nowMs })))).toBeNull();
});

test.each([0.001, 0.3])(
  '10,000 files of about %d MiB become few, and each byte is copied a few times',
  (sizeMiB) => {
    const files: FileFacts[] = [];
    let addedMiB = 0;
    let copiedMiB = 0;
    for (let i = 0; i < 10_000; i++) {
      const nextMiB = (sizeMiB * (1 + ((i * 7) % 11))) / 6;
      files.push(file(nextMiB));
      addedMiB += Math.max(nextMiB, 1 / 16);
      const inputs = atOnce(planFiles(files.slice(-24), normal))?.files;
      if (inputs === undefined) continue;
      const mergedMiB = inputs.reduce((total, { data }) => total + data.sizeBytes, 0) / MIB;
      files.splice(
        files.findIndex((one) => one.file === inputs[0]),
        inputs.length,
        file(mergedMiB),
      );
      copiedMiB += mergedMiB;
    }
    expect(files.length).toBeLessThan(24 + (10_000 * sizeMiB) / 16);
    expect(copiedMiB / addedMiB).toBeLessThan(5);
  },
);

test('jobs shrink with the disk and its free space', () => {
  const sizes = [{}, { totalBytes: 256 * MIB }, { freeBytes: 4 * MIB }].map(
    (changes) => jobBytesMax({ ...normal, ...changes }) / MIB,
  );
  expect(sizes).toEqual([128, 8, 1]);
});

test('a plan over 10,000 files takes many steps', () => {
  const files = times(10_000, () => file(100));
  expect([...planFiles(files, normal)].length).toBeGreaterThan(300);
});
