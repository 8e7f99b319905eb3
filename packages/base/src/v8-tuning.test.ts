import { beforeEach, describe, expect, test } from '@jest/globals';
import { GcTuner } from './v8-tuning.js';

const MIB = 1024 * 1024;

let usedMib: number;
let totalMib: number;
let busyMs: number;
let growth: number[];
let collections: number;
let youngCollections: number;
let tuner: GcTuner;

beforeEach(() => {
  usedMib = 10;
  totalMib = 20;
  busyMs = 0;
  growth = [];
  collections = 0;
  youngCollections = 0;
  tuner = new GcTuner({
    statistics: () => ({ usedBytes: usedMib * MIB, totalBytes: totalMib * MIB }),
    busyMs: () => busyMs,
    setGrowthPercent: (percent) => growth.push(percent),
    collectYoung: () => youngCollections++,
    collect: (done) => {
      collections++;
      usedMib = 15;
      totalMib = 20;
      done();
    },
  });
});

function check(mib: number): void {
  usedMib = mib;
  tuner.check();
}

test('a small heap may grow by a multiple of its size, and a large one by a fraction', () => {
  check(10);
  check(15);
  check(104);
  check(900);
  check(40);
  expect(growth).toEqual([300, 50, 30, 130]);
});

test('the young generation is collected after each 8 MiB of log', () => {
  for (let i = 0; i < 7; i++) tuner.logWritten(MIB);
  expect(youngCollections).toBe(0);
  for (let i = 0; i < 16; i++) tuner.logWritten(MIB);
  expect(youngCollections).toBe(2);
});

describe('the memory of a burst is released', () => {
  test('once, after two idle checks', () => {
    check(60);
    totalMib = 80;
    check(61);
    expect([youngCollections, collections]).toEqual([1, 0]);
    check(62);
    expect(collections).toBe(1);
    for (let i = 1; i < 20; i++) check(15 + i / 10);
    expect([youngCollections, collections]).toEqual([1, 1]);
  });

  test('and again after the next burst', () => {
    totalMib = 80;
    check(11);
    check(12);
    totalMib = 70;
    check(60);
    check(61);
    check(62);
    expect(collections).toBe(2);
  });

  test('not while something is allocated or was just collected', () => {
    totalMib = 100;
    for (const mib of [20, 40, 60, 30, 50, 70, 35]) check(mib);
    expect(collections).toBe(0);
  });

  test('not while the process is busy, even if the heap size is steady', () => {
    totalMib = 100;
    for (; busyMs < 9_000; check(30)) busyMs += 1_000;
    expect(collections).toBe(0);
  });

  test('also when the heap is large', () => {
    totalMib = 400;
    for (let i = 0; i < 10; i++) check(300);
    expect(collections).toBe(1);
  });

  test('not when there is little to release', () => {
    totalMib = 16;
    for (let i = 0; i < 10; i++) check(10);
    expect(collections).toBe(0);
  });
});

test('RAFTMQ_NO_V8_TUNING starts no tuner', () => {
  expect(GcTuner.start({ RAFTMQ_NO_V8_TUNING: '1' })).toBeNull();
});
