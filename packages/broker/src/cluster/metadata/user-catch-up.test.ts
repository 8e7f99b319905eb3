import { expect, jest, test } from '@jest/globals';
import { silentLogger, systemClock } from '@raftmq/base';
import { type RpcChannel } from '@raftmq/rpc';
import { UserCatchUp } from './user-catch-up.js';

test('a requested round reads the other brokers, also while the log still counts as current', async () => {
  const deletion = { key: 'deleted-user/leaver' };
  const learn = jest.fn();
  const catchUp = new UserCatchUp({
    cluster: 'c',
    store: { isReady: true, learn },
    exchange: {
      differences: () => ({ buckets: [], records: [] }),
      readDifferences: () => [[deletion]] as never,
    },
    freshness: { isCurrent: true, confirm: () => undefined },
    brokers: () => Promise.resolve(['127.0.0.1:1']),
    channel: () => ({ service: () => ({}) }) as unknown as RpcChannel,
    audit: { changed: () => Promise.resolve() },
    clock: systemClock,
    logger: silentLogger,
  });
  catchUp.task.start();
  await catchUp.run().finally(() => catchUp.task.stop());
  expect(learn.mock.calls).toEqual([[[deletion]]]);
});
