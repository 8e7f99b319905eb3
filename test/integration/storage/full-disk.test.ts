import { expect, test } from '@jest/globals';
import { startWithDisks } from './full-disk-fixture.js';

test('a full disk keeps unconsumed messages, and accepts sends again after a purge', async () => {
  const { broker, filler } = await startWithDisks();
  expect(await filler.fill()).toContain('raftmq doctor');
  const held = await filler.finding('disk-held');
  expect(held.parameters).toMatchObject({ topic: 'orders', groups: '' });
  expect(held.remedy).toContain('"raftmq topic purge orders"');
  expect([await filler.minOffset(), await broker.metric('raftmq_disk_held')]).toEqual([0, 1]);

  await filler.admin.topics.purge('orders');
  await filler.resumes();
});
