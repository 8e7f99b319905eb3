import { expect, test } from '@jest/globals';
import { createPrng } from '../prng.js';
import { Meter } from './meter.js';

const MINUTE = { spanMs: 60_000, stepMs: 10_000 };
const WINDOWS = [MINUTE, { spanMs: 3_600_000, stepMs: 600_000 }];

test('its totals match a list of all calls, through bursts and pauses', () => {
  const prng = createPrng(1);
  const meter = new Meter(WINDOWS);
  const calls: { atMs: number; messages: number }[] = [];
  let nowMs = 1_700_000_000_000;
  for (let i = 0; i < 1_500; i++) {
    calls.push({ atMs: nowMs, messages: i % 17 });
    meter.add(nowMs, i % 17, 3 * (i % 17));
    nowMs += prng.integer(0, i % 200 === 199 ? 5_000_000 : 30_000);
    for (const window of WINDOWS) {
      const inside = calls.filter(
        ({ atMs }) => atMs - (atMs % window.stepMs) >= nowMs - window.spanMs,
      );
      const messages = inside.reduce((sum, call) => sum + call.messages, 0);
      expect(meter.within(window, nowMs)).toMatchObject({
        calls: inside.length,
        messages,
        sizeBytes: 3 * messages,
      });
    }
  }
});

test('a steady rate is reported exactly, even before a window is full', () => {
  const meter = new Meter(WINDOWS);
  for (let nowMs = 1_003_000; nowMs < 1_200_000;) {
    meter.add(nowMs, 7);
    nowMs += 1_000;
    const { messages, seconds } = meter.within(MINUTE, nowMs);
    if (meter.calls >= 10) expect(messages / seconds).toBe(7);
  }
});

test('its windows move on after the clock is set back', () => {
  const nowMs = 1_700_000_000_000;
  const busy = new Meter(WINDOWS);
  const idle = new Meter(WINDOWS);
  for (const meter of [busy, idle]) meter.add(nowMs + 8 * 3_600_000, 1_000);
  for (let second = 0; second < 600; second++) busy.add(nowMs + second * 1_000, 1);
  expect(busy.within(MINUTE, nowMs + 600_000)).toMatchObject({ messages: 60, seconds: 60 });
  expect(idle.within(MINUTE, nowMs + 600_000).messages).toBe(0);
});
