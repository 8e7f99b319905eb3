/* What clients keep from the log entries that a promotion, a restore or a recovery loses. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { TopicCopy } from '@raftmq/cli';
import { responseCode } from '@raftmq/protocol';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';
import { ASYNC, pull, run, send, TOPIC } from './pairs.js';
import { moveToCopy, recoverAsAdvised } from './recovery.js';

/** Loses what `work` writes at the leader, and returns the node that continues. */
type Loss = (
  cluster: Cluster,
  work: (leader: ClusterNode) => Promise<void>,
) => Promise<ClusterNode>;

const promote: Loss = async (cluster, work) => {
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await slave.stop();
  await work(master);
  await master.stop();
  await slave.start();
  // The slave must not move a consumer that is ahead of it, which would drop its cached messages.
  await cluster.eventually('the slave serves', async () => (await pull(slave)).code === 0);
  expect((await pull(slave, { queueOffset: 2 })).code).toBe(responseCode.PULL_NOT_FOUND);
  await cluster.eventually('promoted', async () =>
    (await run(cluster, 'raft promote broker-a --yes')).startsWith('0'),
  );
  return slave.restart(ASYNC);
};

const restore: Loss = async (cluster, work) => {
  const node = cluster.node();
  const backup = join(cluster.directory, 'backup');
  await cluster.run('backup', '--to', backup);
  await work(node);
  await node.stop();
  rmSync(node.dataDir, { recursive: true });
  await cluster.run('restore', '--from', backup, '--data-dir', node.dataDir);
  return node.start();
};

const loseMajority: Loss = async (cluster, work) => {
  const leader = await cluster.leader();
  const survivor = await cluster.follower();
  await survivor.stop();
  await work(leader);
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  await survivor.start();
  await recoverAsAdvised(cluster, 'wait');
  return survivor;
};

/** Writes nothing, which to the survivors is the same as a write that they have lost. */
const losePower: Loss = async (cluster) => {
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  const survivors = cluster.brokers().slice(1);
  // Without its boot manifest, a replica with ASYNC_FLUSH assumes a power loss.
  for (const name of ['boot-a', 'boot-b']) rmSync(join(survivors[0]!.dataDir, 'raft', name));
  const settings = { flushDiskType: 'ASYNC_FLUSH' } as const;
  await Promise.all(survivors.map((node) => node.start(settings)));
  await recoverAsAdvised(cluster, 'wait', '0');
  return cluster.leader();
};

/** As {@link losePower}. A single broker has nothing to wait for. */
const startOnCopies: Loss = async (cluster) => {
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  cluster.brokers().forEach(moveToCopy);
  await Promise.all(cluster.brokers().map((node) => node.start()));
  if (cluster.brokers().length > 1) await recoverAsAdvised(cluster, 'recover');
  return cluster.leader();
};

const damageLastWrite: Loss = async (cluster, work) => {
  const node = cluster.node();
  await work(node);
  await node.kill();
  const path = join(node.dataDir, 'commitlog', '0'.repeat(20));
  const bytes = readFileSync(path);
  bytes.write('LOST', bytes.lastIndexOf('lost'));
  writeFileSync(path, bytes);
  // A checkpoint may have covered the write, which would prove that it was not torn.
  rmSync(join(node.dataDir, 'state'), { recursive: true });
  await node.start();
  await node.ready();
  expect(await cluster.metricSum(/^raftmq_raft_elections_by_all_total/)).toBe(0);
  return node;
};

test.each([
  ['a damaged last write', { processes: true }, damageLastWrite],
  ['a promotion', { pair: 'ASYNC_MASTER' }, promote],
  ['a restore', {}, restore],
  ['a recovery from a lost majority', { replicas: 3 }, loseMajority],
  ['a recovery from a power loss', { replicas: 3 }, losePower],
  ['a recovery from copies', { replicas: 3 }, startOnCopies],
  ['the start of a single broker on a copy', {}, startOnCopies],
] as const)(
  'after %s, an old offset or position names no new message',
  async (_, options, loss) => {
    const cluster = await startCluster(options);
    await cluster.createTopic(TOPIC, 'MIXED');
    await send(await cluster.leader(), 'kept');
    await cluster.converged();
    const node = await loss(cluster, async (leader) => void (await send(leader, 'lost')));
    await node.ready();
    for (const body of ['x', 'y']) expect(await send(node, body, { UNIQ_KEY: body })).toBe(0);

    expect((await pull(node, { queueOffset: 2 })).fields['nextBeginOffset']).toBe('1');
    const remoting = cluster.remoting(node);
    const offset = (await remoting.pull(TOPIC))[1]!.physicalOffset;
    const sendBack = (originMsgId: string) =>
      remoting.ok('CONSUMER_SEND_MSG_BACK', { group: TOPIC, offset, originMsgId });
    await expect(sendBack('lost')).rejects.toThrow('is not stored');
    await sendBack('x');

    const consumer = await cluster.pullConsumer({ endpoints: node.grpc, group: 'audit' });
    const [queue] = await consumer.queues(TOPIC);
    consumer.assign([queue!]);
    consumer.seek(queue!, 2);
    await expect(consumer.commit()).rejects.toMatchObject({ code: 'ILLEGAL_OFFSET' });
    expect(await consumer.position(queue!)).toBe(0);
    consumer.seek(queue!, 2);
    expect((await consumer.poll(30_000)).map(({ body }) => body.toString())).toEqual(['x', 'y']);
    await consumer.commit();

    // A lite pull consumer queries the end before it seeks to an offset from its own storage.
    const late = cluster.remoting(node);
    await late.ok('GET_MAX_OFFSET', { topic: TOPIC, queueId: 0 });
    const atEnd = await late.call('PULL_MESSAGE', { ...pullFields(TOPIC), queueOffset: 3 });
    expect(atEnd.fields['nextBeginOffset']).toBe('1');
  },
);

test.each(['reset', 'recreation'])(
  'a gRPC pull or commit skips nothing after a %s',
  async (change) => {
    const cluster = await startCluster();
    await cluster.createTopic(TOPIC);
    const consumer = await cluster.pullConsumer({ group: 'audit' });
    const [queue] = await consumer.queues(TOPIC);
    const poll = async () => (await consumer.poll(30_000)).map(({ body }) => body.toString());
    await send(cluster.node(), 'x');
    consumer.assign([queue!]);
    consumer.seek(queue!, 0);
    expect(await poll()).toEqual(['x']);
    consumer.assign([]);
    if (change === 'reset') {
      const target = { kind: 'beginning' } as const;
      await cluster.admin.consumerGroups.resetOffsets({
        consumerGroup: 'audit',
        topic: TOPIC,
        target,
      });
    } else {
      await cluster.admin.topics.delete(TOPIC);
      await cluster.createTopic(TOPIC);
      await send(cluster.node(), 'x');
    }
    await send(cluster.node(), 'y');
    consumer.assign([queue!]);
    consumer.seek(queue!, 1);
    await expect(consumer.commit()).rejects.toMatchObject({ code: 'ILLEGAL_OFFSET' });
    consumer.seek(queue!, 1);
    expect(await poll()).toEqual(['x', 'y']);
    await consumer.commit();
    expect(await consumer.committed(queue!)).toBe(2);
  },
);

test('a synchronous master confirms a decision or a recall only when its slave has it', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER' });
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  const producer = await cluster.producer({
    endpoints: cluster.node(0).grpc,
    attemptsMax: 1,
    checker: { check: () => 'unknown' },
  });
  const message = { topic: TOPIC, body: 'paid' };
  const { recallHandle } = await cluster.eventually('a send is confirmed', () =>
    producer.send({ ...message, deliverAt: new Date(Date.now() + 3_600_000) }),
  );
  const first = producer.beginTransaction();
  const second = producer.beginTransaction();
  for (const transaction of [first, second]) await producer.send(message, transaction);
  const requests = [
    () => first.commit(),
    () => second.rollback(),
    () => producer.recall(TOPIC, recallHandle),
  ];
  await cluster.node(1).stop();
  for (const request of [...requests, ...requests])
    await expect(request()).rejects.toThrow('it can still be lost');
  await cluster.node(1).start();
  for (const request of requests)
    await cluster.eventually('it is confirmed', () => request().then(() => true));
});

test('a synchronous master confirms a copy only when its slave has it', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER' });
  await cluster.createTopic(TOPIC);
  await cluster.converged();
  const { copies } = cluster.admin;
  const { topics } = (await copies.describe({ topic: TOPIC }))[0]!;
  const target = {
    brokerGroup: 'broker-a',
    topic: TOPIC,
    generation: topics[0]!.generation,
    queues: 1,
  };
  const progress = { name: 'mirror', key: 'source', version: 0, nextOffset: 1, note: '' };
  await cluster.node(1).stop();
  await expect(
    copies.append({ ...target, ...progress, copies: [], messageGroups: [] }),
  ).rejects.toThrow('it can still be lost');
  // A tool must not continue from that progress, but the master can still be the source of a copy.
  const open = () => TopicCopy.open(cluster.admin, { name: 'mirror', topic: TOPIC });
  await expect(open()).rejects.toThrow('it can still be lost');
  expect((await copies.describe())[0]!.isDown).toBe(false);
  await cluster.node(1).start();
  await cluster.eventually('it is confirmed', open);
});
