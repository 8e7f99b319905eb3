/* A follower that is slow, full or absent for long does not stop a leader that may go on with one copy. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { archiveLog } from '../../harness/archive.js';
import { startCluster, temporaryDirectory } from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
import { sendFields } from '../../harness/remoting-client.js';
import { delaySyncs, SLOW_DISK_VARIABLES } from '../../harness/slow-disk.js';
import { MIB, startWithDisks } from '../storage/full-disk-fixture.js';
import { doctorAt, inSync, sendThrough, TOPIC } from './witness.js';

const SLOW_DISKS = { processes: true, variables: SLOW_DISK_VARIABLES };

test('a follower with a slow disk is excluded and named, until its disk is repaired', async () => {
  // With this election timeout, only the limit on the lag excludes the follower in time.
  const settings = { electionTimeoutMs: '60s' };
  const cluster = await startCluster({ ...SLOW_DISKS, witness: true, settings });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  const producer = await cluster.producer({ endpoints: leader.grpc, attemptsMax: 1 });
  delaySyncs([follower], 4_000);
  const report = await cluster.eventually('doctor names the follower', async () => {
    await producer.send({ topic: TOPIC, body: 'slow' });
    const text = await doctorAt(cluster, leader);
    return text.includes('[follower-disk-slow]') && text;
  });
  expect(report).toContain(`repair or replace the disk of replica ${follower.id}`);
  expect(report).not.toContain('[overload]');
  expect(await leader.metric('raftmq_raft_sole_copy')).toBe(1);

  delaySyncs([follower], 0);
  await inSync(cluster);
  expect(await doctorAt(cluster, leader)).not.toMatch(/follower-|sole-copy/);
});

test('a synchronous master does not wait for a slave that has made a send time out', async () => {
  const settings = { slaveTimeoutMs: '1s' };
  const cluster = await startCluster({ ...SLOW_DISKS, pair: 'SYNC_MASTER', settings });
  await cluster.createTopic(TOPIC);
  const master = cluster.node(0);
  const slave = cluster.node(1);
  const client = cluster.remoting(master);
  const send = async (): Promise<number> =>
    (await client.call('SEND_MESSAGE_V2', sendFields(TOPIC), Buffer.alloc(1))).code;
  const confirms = async (): Promise<boolean> => (await send()) === responseCode.SUCCESS;
  await cluster.eventually('the slave confirms', confirms);

  delaySyncs([slave], Infinity);
  expect(await send()).toBe(responseCode.FLUSH_SLAVE_TIMEOUT);
  expect(await send()).toBe(responseCode.SLAVE_NOT_AVAILABLE);
  await cluster.eventually('doctor names the slave', async () =>
    (await doctorAt(cluster, master)).includes(`repair or replace the disk of replica ${slave.id}`),
  );
  delaySyncs([slave], 0);
  await cluster.eventually('the slave confirms again', confirms);
});

test('a sole copy deletes its archived log, and the follower gets all messages later', async () => {
  const cluster = await startCluster({ witness: true, settings: { absentReplicaMs: '1s' } });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  await sendThrough(cluster, leader, ['both']);
  await follower.stop();
  await sendThrough(cluster, leader, ['alone']);
  await archiveLog(cluster, leader);

  await (await follower.start()).ready();
  await inSync(cluster);
  await leader.stop();
  await sendThrough(cluster, follower, ['last']);
  expect(await messagingClient(cluster, 'gRPC').consume(TOPIC, 3)).toEqual([
    'both',
    'alone',
    'last',
  ]);
});

test.each([
  [1, null],
  [2, expect.stringContaining('is full')],
])(
  'other files fill the disk of the follower, with minInSyncReplicas %i',
  async (count, refusal) => {
    const settings = { minInSyncReplicas: count };
    const { cluster, filler } = await startWithDisks(1024 * MIB, { witness: true, settings });
    const [, follower] = await inSync(cluster);
    follower.disk = { totalBytes: 1024 * MIB, otherBytes: 950 * MIB };
    await filler.finding(refusal === null ? 'disk-full' : 'replica-disk-full');
    await cluster.converged();
    expect(await filler.send()).toEqual(refusal);
  },
);

test('with ASYNC_FLUSH, a sole copy leads again after a power loss, and reports no loss', async () => {
  const bootIdFile = join(temporaryDirectory(), 'boot_id');
  writeFileSync(bootIdFile, 'boot-1\n');
  const settings = { flushDiskType: 'ASYNC_FLUSH', bootIdFile };
  const cluster = await startCluster({ witness: true, processes: true, settings });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  await follower.stop('SIGKILL');
  await sendThrough(cluster, leader, ['alone']);
  await cluster.eventually('the record', () => leader.output.includes('every entry is synced'));
  await leader.stop('SIGKILL');
  writeFileSync(bootIdFile, 'boot-2\n');
  await leader.start();
  await sendThrough(cluster, leader, ['again']);
  expect(await doctorAt(cluster, leader)).not.toContain('loss-possible');
});
