import { expect, test } from '@jest/globals';
import { LinkWindow } from './link-window.js';

const KiB = 1024;
const options = { minBytes: 64 * KiB, maxBytes: 16 * 1024 * KiB, targetMs: 200 };

/** Fills the window again and again over a link with this speed and way; returns where the limit settles. */
function settle(window: LinkWindow, bytesPerMs: number, latencyMs: number, rounds = 30): number {
  let nowMs = latencyMs;
  window.startMeasurement(0);
  window.responded(window.sentBytes, nowMs);
  for (let i = 0; i < rounds; i++) {
    const sizeBytes = window.limitBytes;
    window.sent(sizeBytes);
    window.startMeasurement(nowMs);
    nowMs += latencyMs + sizeBytes / bytesPerMs;
    window.responded(window.sentBytes, nowMs);
  }
  return window.limitBytes;
}

test.each([
  [2_500, 1],
  [12_500, 1],
  [2_500, 80],
  [12_500, 300],
])('converges on the capacity of a link of %d bytes/ms and %d ms', (bytesPerMs, latencyMs) => {
  const limitBytes = settle(new LinkWindow(options), bytesPerMs, latencyMs);
  expect(limitBytes).toBeGreaterThan(bytesPerMs * 150);
  expect(limitBytes).toBeLessThan(bytesPerMs * 250);
});

test('a fast link reaches the upper limit, and a very slow one the lower', () => {
  expect(settle(new LinkWindow(options), 1e6, 0.1)).toBe(options.maxBytes);
  expect(settle(new LinkWindow(options), 1, 0.5)).toBe(options.minBytes);
});

test('a link that became slow lowers the limit after one response', () => {
  const window = new LinkWindow(options);
  settle(window, 1e6, 1);
  settle(window, 2_500, 1, 1);
  expect(window.limitBytes).toBeLessThan(2_500 * 250);
});

test('a slow disk is not a slow link: only responses to requests without entries are timed', () => {
  const window = new LinkWindow(options);
  const limitBytes = settle(window, 12_500, 1);
  window.sent(KiB);
  window.responded(window.sentBytes, 1e9);
  expect(window.limitBytes).toBe(limitBytes);
});

test('stays full until data arrives, whether it is durable or not', () => {
  const window = new LinkWindow(options);
  window.sent(options.minBytes - 1);
  expect(window.hasCapacity).toBe(true);
  window.sent(1);
  expect(window.hasCapacity).toBe(false);
  window.responded(1, 0);
  expect(window.hasCapacity).toBe(true);
});
