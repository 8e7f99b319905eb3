import { expect, test } from '@jest/globals';
import { CLOCKS_DIFFER_MS, deliveryDelayMs } from './delivery-time.js';

const NOW_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

test.each([0, 1, -CLOCKS_DIFFER_MS, CLOCKS_DIFFER_MS])(
  'an absolute time is unchanged while the clocks are %i ms apart',
  (apartMs) => {
    const message = { bornTimestampMs: NOW_MS + apartMs };
    expect(deliveryDelayMs(message, NOW_MS + 2_000, NOW_MS)).toBe(2_000);
  },
);

test.each([HOUR_MS, -HOUR_MS, CLOCKS_DIFFER_MS + 1])(
  'a client whose clock is %i ms ahead gets the intended delay',
  (aheadMs) => {
    const message = { bornTimestampMs: NOW_MS + aheadMs };
    expect(deliveryDelayMs(message, NOW_MS + aheadMs + 2_000, NOW_MS)).toBe(2_000);
  },
);
