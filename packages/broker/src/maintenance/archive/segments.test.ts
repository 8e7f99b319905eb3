import { expect, test } from '@jest/globals';
import { Segments } from './segments.js';

const MIB = 1024 ** 2;

test.each([
  [50, true],
  [70, false],
])(
  'a small disk that is %d percent full keeps the deduplication window: %s',
  (usedPercent, isKept) => {
    const segments = new Segments({
      log: { firstPosition: 0, endPosition: 100 * MIB },
      state: { tables: { archive: { catalog: { startPosition: 0 } } } },
      disk: { usedPercent, totalBytes: 500 * MIB, freeBytes: (100 - usedPercent) * 5 * MIB },
      clock: { wallMs: () => 0 },
      settings: {
        sendDedupWindowMs: 120_000,
        sendDedupRebuildBytes: 128 * MIB,
        archiveAfterMs: 3_600_000,
        retentionBytes: 0,
        retentionDiskPercent: 70,
        diskRefusePercent: 90,
      },
    } as never);
    expect(segments.isInDedupWindow({ end: MIB, lastStoreTimestampMs: 0 } as never)).toBe(isKept);
  },
);
