import { expect, test } from '@jest/globals';
import { PLAIN_READER } from '@raftmq/protocol';
import { ClockCorrections } from '@raftmq/protocol';
import { ManualClock } from '../../testing/single-node.js';
import { readableDeliveries } from './readable-bodies.js';
import { type ApiServices } from './services.js';

test('large deliveries beyond the time of a slice wait for the next, and small ones do not', async () => {
  const clock = new ManualClock();
  const deliver = (sizeBytes: number) =>
    readableDeliveries(
      { clock, messaging: { clockCorrections: ClockCorrections.NONE } } as unknown as ApiServices,
      { group: 'g', topic: 't' },
      [{ record: Buffer.alloc(sizeBytes), receiptHandle: '', deliveryAttempt: 1, invisibleMs: 1 }],
      PLAIN_READER,
    );
  const results = [2 ** 19, 2 ** 19, 2 ** 19, 1_000].map(deliver);
  expect(results.map((one) => one instanceof Promise)).toEqual([false, false, true, false]);
  await clock.advance(1);
  expect((await results[2]!).length).toBe(1);
});
