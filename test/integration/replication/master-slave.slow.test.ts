/* Master-slave pairs and follower reads, with real processes. test/jobs has rarer failures. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { startCluster, type ClusterNode } from '../../harness/index.js';
import {
  bodiesIn,
  expectRoute,
  offsetAt,
  pull,
  QUEUE,
  run,
  send,
  SLAVE,
  SYNC,
  TOPIC,
} from './pairs.js';
import { batchOf, heartbeatOf, sendFields } from '../../harness/remoting-client.js';

const { SUCCESS, SLAVE_NOT_AVAILABLE, FLUSH_SLAVE_TIMEOUT } = responseCode;

test('a synchronous master confirms a send only when its slave has it', async () => {
  const cluster = await startCluster({ groups: 0, nameserver: true, processes: true });
  const master = await (
    await cluster.createBroker(0)
  ).start({ ...SYNC, requireSlave: true, slaveTimeoutMs: '1s' });
  await master.ready();
  await cluster.createTopic(TOPIC, 'MIXED');
  expect(await send(master, 'alone')).toBe(SLAVE_NOT_AVAILABLE);
  expect(await send(master, 'later', { DELAY: 10 })).toBe(SLAVE_NOT_AVAILABLE);
  const half = { ...sendFields(TOPIC, { TRAN_MSG: 'true' }), f: 4 };
  const batch = { ...sendFields(TOPIC), m: 'true' };
  const client = cluster.remoting(master);
  const stored = [
    await client.call('SEND_MESSAGE_V2', half, Buffer.from('half')),
    await client.call('SEND_BATCH_MESSAGE', batch, batchOf(['b1', 'b2'])),
  ];
  expect(stored.map(({ code }) => code)).toEqual([SLAVE_NOT_AVAILABLE, SLAVE_NOT_AVAILABLE]);
  expect(stored[1]!.fields['queueOffset']).toBe('1');
  // The client retries, and its duplicates are not confirmed either.
  const producer = await cluster.producer({
    endpoints: master.grpc,
    topics: [TOPIC],
    attemptsMax: 2,
  });
  const sending = producer.send({ topic: TOPIC, body: 'grpc' }).finally(() => producer.close());
  await expect(sending).rejects.toThrow('SLAVE_NOT_AVAILABLE');
  expect(bodiesIn(await pull(master))).toEqual(['alone', 'b1', 'b2', 'grpc']);
  expect(await run(cluster, 'doctor')).toContain('sends get SLAVE_NOT_AVAILABLE');

  const slave = await (await cluster.createBroker(1)).start(SLAVE);
  await cluster.converged([master, slave]);
  await expectRoute(cluster, { 0: master, 1: slave });
  await cluster.eventually(
    'a send is confirmed',
    async () => (await send(master, 'both')) === SUCCESS,
  );
  expect(await run(cluster, 'raft status')).toMatch(/master \(sync\)[^]* slave /);
  expect(await run(cluster, 'cluster list')).toMatch(/ master [^]* slave /);
  expect(await run(cluster, 'doctor')).not.toMatch(/slave|learner|leader/);
  expect(await run(cluster, 'raft promote broker-a --yes')).toMatch(
    /^1 .*master of broker-a is alive/,
  );

  slave.signal('SIGSTOP');
  expect(await send(master, 'paused')).toBe(FLUSH_SLAVE_TIMEOUT);
  await slave.kill();
  await cluster.eventually(
    'the slave is missed',
    async () => (await send(master, 'x')) === SLAVE_NOT_AVAILABLE,
  );

  // A master restarts without its slave, and the slave returns without its disk, elsewhere.
  await master.kill();
  await master.start(SYNC);
  await expectRoute(cluster, { 0: master });
  const successor = await (await cluster.createBroker(1)).start(SLAVE);
  await cluster.converged([master, successor]);
  await cluster.eventually(
    'a send is confirmed',
    async () => (await send(master, 'again')) === SUCCESS,
  );
});

test('a slave serves consumers, is promoted, and its old master rejoins as the slave', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER', processes: true });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  for (const body of ['one', 'two'])
    await cluster.eventually(body, async () => (await send(a, body)) === 0);
  await b.kill();
  expect(await send(a, 'only at the master')).not.toBe(SUCCESS);
  await Promise.all([a.kill(), cluster.nameserver.kill()]);

  // Both the slave and the NameServer start without the master.
  await Promise.all([b.start(SLAVE), cluster.nameserver.start()]);
  await expectRoute(cluster, { 1: b });
  await cluster.eventually('the slave serves', async () => (await pull(b)).code === SUCCESS);
  const consumer = cluster.remoting(b);
  await consumer.ok('HEART_BEAT', {}, heartbeatOf('c1', TOPIC));
  expect(await consumer.json('GET_CONSUMER_LIST_BY_GROUP', QUEUE)).toEqual({
    consumerIdList: ['c1'],
  });
  expect(bodiesIn(await pull(b))).toEqual(['one', 'two']);
  await consumer.ok('UPDATE_CONSUMER_OFFSET', { ...QUEUE, commitOffset: 2 });
  expect(await offsetAt(b)).toBe('2');
  expect(await run(cluster, 'doctor')).toContain('raftmq raft promote broker-a');
  expect(await run(cluster, 'raft status')).toContain('down (master)');

  expect(await run(cluster, 'raft promote broker-a --dry-run')).toMatch(/^0 [^]*can be promoted/);
  expect(await run(cluster, 'raft promote broker-a --yes')).toMatch(
    /^0 [^]*no message that got SEND_OK[^]*now/,
  );
  await expectRoute(cluster, { 0: b });
  await cluster.eventually('the offset is in the log', async () => (await offsetAt(b)) === '2');
  expect(await send(b, 'three')).toBe(SLAVE_NOT_AVAILABLE);
  expect(await send(b, 'four')).toBe(SLAVE_NOT_AVAILABLE);
  // This consumer has read the lost message at offset 2, and must not skip the new one.
  const moved = await pull(b, { queueOffset: 3, sysFlag: 5, commitOffset: 3 });
  expect([moved.code, moved.fields['nextBeginOffset']]).toEqual([
    responseCode.PULL_OFFSET_MOVED,
    '2',
  ]);

  // The old master starts with its old configuration, while the new master is down.
  await b.kill();
  await a.start({ forwardHoldMs: 0 });
  await cluster.eventually('it learns of the promotion', () =>
    a.output.includes('can only be its slave'),
  );
  expect(await send(a, 'refused')).toBe(responseCode.SERVICE_NOT_AVAILABLE);
  expect((await pull(a)).code).toBe(responseCode.SERVICE_NOT_AVAILABLE);

  await b.start(SLAVE);
  expect(await cluster.converged([b, a])).toBe(b);
  await expectRoute(cluster, { 0: b, 1: a });
  expect(existsSync(join(a.dataDir, 'superseded', 'commitlog'))).toBe(true);
  await cluster.eventually('a send is confirmed', async () => (await send(b, 'five')) === SUCCESS);

  // And back, with exchanged configurations.
  await b.kill();
  await cluster.eventually('promoted', async () =>
    (await run(cluster, 'raft promote broker-a --yes')).startsWith('0'),
  );
  expect(bodiesIn(await pull(a)).slice(0, 5)).toEqual(['one', 'two', 'three', 'four', 'five']);
  await b.start(SYNC);
  expect(await cluster.converged([a, b])).toBe(a);
});

test('a slave without a master still checks credentials', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER', processes: true, secure: true });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC);
  await cluster.eventually('a send is confirmed', () => cluster.remoting(a).send(TOPIC, 'one'));
  await Promise.all([a.kill(), b.kill()]);
  await b.start();
  await cluster.eventually(
    'a pull',
    async () => (await cluster.remoting(b).pull(TOPIC)).length > 0,
  );
  expect((await pull(b)).code).toBe(responseCode.NO_PERMISSION);
  expect(await cluster.adminAt(b).replicas.promote({ brokerGroup: 'broker-a' })).toMatchObject({
    nodeId: 1,
  });
});

test('a consumer that is far behind reads from a follower, and returns to the leader', async () => {
  const settings = { slaveReadEnable: true, slaveReadLagBytes: 25_000 };
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', processes: true, settings });
  const a = cluster.node(0);
  const b = cluster.node(1);
  await cluster.createTopic(TOPIC, 'MIXED');
  await cluster.converged();
  for (const digit of '01234') await send(a, digit.repeat(10_000));
  await cluster.converged([a, b]);
  const next = async (at: ClusterNode, queueOffset: number): Promise<string> => {
    const response = await pull(at, { queueOffset, maxMsgNums: 1 });
    return `${bodiesIn(response)[0]![0]} then ${response.fields['suggestWhichBrokerId']}`;
  };
  expect(await next(a, 0)).toBe('0 then 1');
  expect(await next(b, 1)).toBe('1 then 1');
  expect(await next(b, 2)).toBe('2 then 0');
  expect(await next(b, 3)).toBe('3 then 0');
  expect(await b.metric('raftmq_follower_read_messages_total')).toBe(2);
  for (const brokerId of [0, 1]) {
    const group = { groupName: TOPIC, whichBrokerWhenConsumeSlowly: brokerId };
    await cluster.remoting(a).ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, group);
    expect(await next(a, 0)).toBe(`0 then ${brokerId}`);
  }

  // The leader still checks each pull.
  expect(await run(cluster, `group update ${TOPIC} --consume-enable false`)).toMatch(/^0 /);
  expect((await pull(b)).code).toBe(responseCode.PULL_NOT_FOUND);
  expect(await run(cluster, `group update ${TOPIC} --consume-enable true`)).toMatch(/^0 /);
  await b.kill();
  await cluster.eventually(
    'no follower is suggested',
    async () => (await next(a, 0)) === '0 then 0',
  );
});
