import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { followAdvice } from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';
import { MIB, startWithDisks } from './full-disk-fixture.js';

test('a backlog that fills the disk stops only its topic, in both protocols, until a purge', async () => {
  const { cluster, broker, filler } = await startWithDisks(64 * MIB);
  await cluster.createTopic('healthy');
  while (filler.sent < 16) await filler.send();
  broker.disk = { totalBytes: 64 * MIB, otherBytes: 51 * MIB };
  const refused = await filler.finding('topic-refused');
  expect(refused).toMatchObject({ failing: true, parameters: { topic: 'orders', groups: '' } });
  const text = /sends to topic orders are refused, because it fills the disk; try again later/;
  expect(await filler.send()).toMatch(text);
  const client = cluster.remoting(broker);
  const { remark } = await client.call('SEND_MESSAGE_V2', sendFields('orders'), Buffer.alloc(1));
  expect(remark).toMatch(text);
  await waitFor(
    () =>
      client.send('healthy', 'a').then(
        () => true,
        () => false,
      ),
    'other topics continue',
  );
  expect([await filler.minOffset(), await broker.metric('raftmq_disk_refused_topics')]).toEqual([
    0, 1,
  ]);

  await followAdvice(cluster, 'topic-refused', {
    says: '"raftmq topic purge orders"',
    request: filler.request,
  });
});

test('a disk without free inodes warns, refuses sends and deletes nothing, until files are deleted', async () => {
  const { cluster, broker, filler } = await startWithDisks(1024 * MIB);
  await filler.admin.settings.set('diskRetention', 'all');
  while (filler.sent < 16) await filler.send();
  const useInodes = (used: number): void =>
    void (broker.disk = { totalBytes: 1024 * MIB, inodes: { used, total: 1_000 } });
  useInodes(800);
  expect(await filler.finding('inodes-low')).toMatchObject({ parameters: { usedPercent: '80' } });
  expect([await broker.metric('raftmq_disk_inodes_low'), await filler.send()]).toEqual([1, null]);
  useInodes(1_000);
  expect((await filler.finding('disk-full')).what).toContain('inode usage');
  expect(await filler.send()).toContain('inodes');
  await followAdvice(cluster, 'disk-full', {
    says: 'delete small files of other programs',
    action: () => useInodes(100),
    request: filler.request,
  });
  expect([await filler.minOffset(), await broker.metric('raftmq_disk_inodes_low')]).toEqual([0, 0]);
});

test('a master refuses sends while its backlog fills the smaller disk of its slave', async () => {
  const { cluster, filler } = await startWithDisks(1024 * MIB, { pair: 'ASYNC_MASTER' });
  while (filler.sent < 58) await filler.send();
  await cluster.converged();
  const slave = cluster.node(1);
  const usedBytes = (await slave.metric('raftmq_store_log_bytes')) + MIB / 4;
  slave.disk = { totalBytes: Math.round(usedBytes / 0.93) };
  expect(await filler.finding('replica-disk-full')).toMatchObject({ failing: true });
  await filler.finding('topic-refused');
  expect(await filler.send()).toContain('topic orders');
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
