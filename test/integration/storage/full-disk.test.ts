import { expect, test } from '@jest/globals';
import { MIB, startWithDisks } from './full-disk-fixture.js';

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

test('a master refuses sends while its backlog fills the smaller disk of its slave', async () => {
  const { cluster, filler } = await startWithDisks(1024 * MIB, { pair: 'ASYNC_MASTER' });
  while (filler.sent < 58) await filler.send();
  await cluster.converged();
  const slave = cluster.node(1);
  const usedBytes = (await slave.metric('raftmq_store_log_bytes')) + MIB / 4;
  slave.disk = { totalBytes: Math.round(usedBytes / 0.93) };
  expect(await filler.finding('replica-disk-full')).toMatchObject({ failing: true });
  expect(await filler.send()).toContain('the disk of replica 1 is full');
  await filler.admin.topics.purge('orders');
  await filler.resumes();
});

test('a slave stops copying before a write can fail, and continues when it has space', async () => {
  const settings = { slaveTimeoutMs: 500 };
  const { cluster, filler } = await startWithDisks(1024 * MIB, { pair: 'SYNC_MASTER', settings });
  const slave = cluster.node(1);
  const logBytes = () => slave.metric('raftmq_store_log_bytes');
  slave.disk = { totalBytes: 100 * MIB, otherBytes: 99 * MIB };
  await filler.finding('disk-full');
  await expect(filler.send()).rejects.toThrow('slave');
  expect(await logBytes()).toBeLessThan(MIB / 4);
  await filler.finding('slave-paused');
  slave.disk = { totalBytes: 100 * MIB };
  await cluster.eventually('the slave copies', async () => (await logBytes()) > MIB / 4);
});
