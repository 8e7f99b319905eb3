import { expect, test } from '@jest/globals';
import { systemClock, systemScheduler } from '@raftmq/base';
import { type StreamListener } from '../call.js';
import { Health } from './health.js';

test('one address has a share of the Watch calls, and a change reaches them over several turns', async () => {
  let isReady = true;
  let writes = 0;
  let failures = 0;
  let poll = (): void => undefined;
  const named: string[] = [];
  const { handlers } = new Health({
    ready: () => isReady,
    serviceName: 'a.Service',
    clock: {
      ...systemClock,
      monotonicMs: () => 0,
      setTimer: (_, fire) => ((poll = fire), () => undefined),
    },
    onShareReached: (_, address) => void named.push(address),
  });
  const listeners: StreamListener<object>[] = [];
  const stream = {
    listen: listeners.push.bind(listeners),
    write: () => writes++,
    fail: () => failures++,
  };
  const watch = (peer: string): void => {
    const handler = handlers['Watch']!;
    if ('bidi' in handler) handler.bidi(stream as never, { peer } as never);
    listeners.at(-1)!.message({ service: '' });
  };
  for (let port = 0; port <= 7_500; port++) watch(`10.0.0.1:${port}`);
  listeners[0]!.closed(null);
  for (const peer of ['10.0.0.1:1', '10.0.0.2:1']) watch(peer);
  expect([failures, named]).toEqual([1, ['10.0.0.1']]);

  [isReady, writes] = [false, 0];
  poll();
  expect(writes).toBe(systemScheduler.stepsPerSlice);
  for (let turn = 0; turn < 30; turn++) await systemScheduler.wait('clients');
  expect(writes).toBe(7_501);
});
