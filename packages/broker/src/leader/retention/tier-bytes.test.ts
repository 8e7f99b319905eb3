import { expect, jest, test } from '@jest/globals';
import { settle } from '../../testing/single-node.js';
import { TierBytes } from './tier-bytes.js';

test('a failed measurement is logged', async () => {
  const warn = jest.fn();
  const tiers = new TierBytes({
    tables: { topics: new Map() },
    meter: {
      measure: () => {
        throw new Error('unreadable');
      },
    },
    isLeader: () => true,
    clock: { monotonicMs: () => 0 },
    logger: { warn },
  } as never);
  await tiers.metrics('broker-a')[0]!.read();
  await settle();
  expect(warn).toHaveBeenCalledTimes(1);
});
