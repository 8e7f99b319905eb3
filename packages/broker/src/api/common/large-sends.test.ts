import { expect, test } from '@jest/globals';
import { Cancellation } from '@raftmq/base';
import { codeOf } from '../../testing/service-fixture.js';
import { ManualClock } from '../../testing/single-node.js';
import { LargeSends } from './large-sends.js';

const WAITING = { sender: 'ann', deadlineMs: Infinity, signal: null };

test('senders of large batches take turns', async () => {
  const sends = new LargeSends(new ManualClock());
  const order: string[] = [];
  const send = (sender: string) =>
    sends.alone({ ...WAITING, sender }, () => Promise.resolve(order.push(sender)));
  await Promise.all(['ann', 'ann', 'ann', 'bob'].map(send));
  expect(order).toEqual(['ann', 'bob', 'ann', 'ann']);
});

test('a batch is not started after its deadline, or after its connection has closed', async () => {
  const clock = new ManualClock();
  const sends = new LargeSends(clock);
  const signal = new Cancellation();
  const codes = [{}, { deadlineMs: clock.wallMs() }, { signal }, {}].map((own) =>
    codeOf(sends.alone({ ...WAITING, ...own }, () => Promise.resolve())),
  );
  signal.abort();
  expect(await Promise.all(codes)).toEqual(['OK', 'TOO_MANY_REQUESTS', 'TOO_MANY_REQUESTS', 'OK']);
});
