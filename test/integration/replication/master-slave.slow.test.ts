/* Master-slave pairs and follower reads, with real processes. test/nightly has rarer failures. */

import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { AdminClient, Producer } from '@raftmq/client';
import { responseCode } from '@raftmq/protocol';
import { type Machine } from '../machines.js';
import {
  ASYNC,
  bodiesIn,
  connect,
  createTopic,
  expectRoute,
  machines,
  nameserver,
  offsetAt,
  pull,
  QUEUE,
  run,
  send,
  SLAVE,
  startPair,
  SYNC,
  TOPIC,
  until,
} from '../pairs.js';
import { batchOf, heartbeatOf, sendFields } from '../../harness/remoting-client.js';
import { awaitLogin, credentialsOf, securedFlags } from '../secured.js';

const { SUCCESS, SLAVE_NOT_AVAILABLE, FLUSH_SLAVE_TIMEOUT } = responseCode;

test('a synchronous master confirms a send only when its slave has it', async () => {
  const master = await (await machines.broker(0)).start(SYNC, '--slave-timeout-ms=1s');
  await createTopic(master);
  expect(await send(master, 'alone')).toBe(SLAVE_NOT_AVAILABLE);
  expect(await send(master, 'later', { DELAY: 10 })).toBe(SLAVE_NOT_AVAILABLE);
  const half = { ...sendFields(TOPIC, { TRAN_MSG: 'true' }), f: 4 };
  const batch = { ...sendFields(TOPIC), m: 'true' };
  const client = connect(master);
  const stored = [
    await client.call('SEND_MESSAGE_V2', half, Buffer.from('half')),
    await client.call('SEND_BATCH_MESSAGE', batch, batchOf(['b1', 'b2'])),
  ];
  expect(stored.map(({ code }) => code)).toEqual([SLAVE_NOT_AVAILABLE, SLAVE_NOT_AVAILABLE]);
  expect(stored[1]!.fields['queueOffset']).toBe('1');
  // The client retries, and its duplicates are not confirmed either.
  const producer = new Producer({ endpoints: master.endpoint, topics: [TOPIC], attemptsMax: 2 });
  await producer.start();
  const sending = producer.send({ topic: TOPIC, body: 'grpc' }).finally(() => producer.close());
  await expect(sending).rejects.toThrow('SLAVE_NOT_AVAILABLE');
  expect(bodiesIn(await pull(master))).toEqual(['alone', 'b1', 'b2', 'grpc']);
  expect(await run('doctor')).toContain('sends get SLAVE_NOT_AVAILABLE');

  const slave = await (await machines.broker(1)).start(...SLAVE);
  await machines.agree(master, slave);
  await expectRoute({ 0: master, 1: slave });
  await until('a send is confirmed', async () => (await send(master, 'both')) === SUCCESS);
  expect(await run('raft status')).toMatch(/master \(sync\)[^]* slave /);
  expect(await run('cluster list')).toMatch(/ master [^]* slave /);
  expect(await run('doctor')).not.toMatch(/slave|learner|leader/);
  expect(await run('raft promote broker-a')).toMatch(/^1 .*master of broker-a is alive/);

  slave.signal('SIGSTOP');
  expect(await send(master, 'paused')).toBe(FLUSH_SLAVE_TIMEOUT);
  await slave.end('SIGKILL');
  await until('the slave is missed', async () => (await send(master, 'x')) === SLAVE_NOT_AVAILABLE);

  // A master restarts without its slave, and the slave returns without its disk, elsewhere.
  await master.end('SIGKILL');
  await master.start(SYNC);
  await expectRoute({ 0: master });
  const successor = await (await machines.broker(1)).start(...SLAVE);
  await machines.agree(master, successor);
  await until('a send is confirmed', async () => (await send(master, 'again')) === SUCCESS);
});

test('a slave serves consumers, is promoted, and its old master rejoins as the slave', async () => {
  const [a, b] = await startPair(SYNC);
  for (const body of ['one', 'two']) await until(body, async () => (await send(a, body)) === 0);
  await b.end('SIGKILL');
  expect(await send(a, 'only at the master')).not.toBe(SUCCESS);
  await Promise.all([a.end('SIGKILL'), nameserver.end('SIGKILL')]);

  // Both the slave and the NameServer start without the master.
  await Promise.all([b.start(...SLAVE), nameserver.start()]);
  await expectRoute({ 1: b });
  await until('the slave serves', async () => (await pull(b)).code === SUCCESS);
  const consumer = connect(b);
  await consumer.ok('HEART_BEAT', {}, heartbeatOf('c1', TOPIC));
  expect(await consumer.json('GET_CONSUMER_LIST_BY_GROUP', QUEUE)).toEqual({
    consumerIdList: ['c1'],
  });
  expect(bodiesIn(await pull(b))).toEqual(['one', 'two']);
  await consumer.ok('UPDATE_CONSUMER_OFFSET', { ...QUEUE, commitOffset: 2 });
  expect(await offsetAt(b)).toBe('2');
  expect(await run('doctor')).toContain('raftmq raft promote broker-a');
  expect(await run('raft status')).toContain('down (master)');

  expect(await run('raft promote broker-a --dry-run')).toMatch(/^0 [^]*can be promoted/);
  expect(await run('raft promote broker-a')).toMatch(/^0 [^]*no message that got SEND_OK[^]*now/);
  await expectRoute({ 0: b });
  await until('the offset is in the log', async () => (await offsetAt(b)) === '2');
  expect(await send(b, 'three')).toBe(SLAVE_NOT_AVAILABLE);
  expect(await send(b, 'four')).toBe(SLAVE_NOT_AVAILABLE);
  // This consumer has read the lost message at offset 2, and must not skip the new one.
  const moved = await pull(b, { queueOffset: 3, sysFlag: 5, commitOffset: 3 });
  expect([moved.code, moved.fields['nextBeginOffset']]).toEqual([
    responseCode.PULL_OFFSET_MOVED,
    '2',
  ]);

  // The old master starts with its old configuration, while the new master is down.
  await b.end('SIGKILL');
  await a.start(SYNC, '--forward-hold-ms=0');
  await until('it learns of the promotion', () => a.output.includes('can only be its slave'));
  expect(await send(a, 'refused')).toBe(responseCode.SERVICE_NOT_AVAILABLE);
  expect((await pull(a)).code).toBe(responseCode.SERVICE_NOT_AVAILABLE);

  await b.start(...SLAVE);
  expect(await machines.agree(b, a)).toBe(b);
  await expectRoute({ 0: b, 1: a });
  expect(existsSync(join(a.directory, 'superseded', 'commitlog'))).toBe(true);
  await until('a send is confirmed', async () => (await send(b, 'five')) === SUCCESS);

  // And back, with exchanged configurations.
  await b.end('SIGKILL');
  await until('promoted', async () => (await run('raft promote broker-a')).startsWith('0'));
  expect(bodiesIn(await pull(a)).slice(0, 5)).toEqual(['one', 'two', 'three', 'four', 'five']);
  await b.start(SYNC);
  expect(await machines.agree(a, b)).toBe(a);
});

test('a slave without a master still checks credentials', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-secrets-'));
  const { clusterSecretFile, adminPasswordFile } = securedFlags(directory);
  const flags = [
    '--access-control=enforce',
    `--cluster-secret-file=${clusterSecretFile}`,
    `--admin-password-file=${adminPasswordFile}`,
  ];
  const [a, b] = [await machines.broker(0), await machines.broker(1)];
  const admin = new AdminClient({ endpoints: b.endpoint, credentials: credentialsOf('admin') });
  try {
    await Promise.all([a.start(SYNC, ...flags), b.start(...SLAVE, ...flags)]);
    await awaitLogin(b.endpoint);
    await admin.topics.create({ name: TOPIC, type: 'NORMAL', queues: 1, permission: 6 });
    await until('a send is confirmed', () => connect(a, 'admin').send(TOPIC, 'one'));
    await Promise.all([a.end('SIGKILL'), b.end('SIGKILL')]);
    await b.start(...SLAVE, ...flags);
    await until('a pull', async () => (await connect(b, 'admin').pull(TOPIC)).length > 0);
    expect((await pull(b)).code).toBe(responseCode.NO_PERMISSION);
    expect(await admin.replicas.promote({ brokerGroup: 'broker-a' })).toMatchObject({ nodeId: 1 });
  } finally {
    admin.close();
    rmSync(directory, { recursive: true });
  }
});

test('a consumer that is far behind reads from a follower, and returns to the leader', async () => {
  const [a, b] = await startPair(ASYNC, '--slave-read-enable=true', '--slave-read-lag-bytes=25000');
  for (const digit of '01234') await send(a, digit.repeat(10_000));
  await machines.agree(a, b);
  const next = async (at: Machine, queueOffset: number): Promise<string> => {
    const response = await pull(at, { queueOffset, maxMsgNums: 1 });
    return `${bodiesIn(response)[0]![0]} then ${response.fields['suggestWhichBrokerId']}`;
  };
  const readAtSlave = async (): Promise<string | undefined> => {
    const { metricsPort } = JSON.parse(/\{"ready.*/.exec(b.output)![0]) as { metricsPort: number };
    const metrics = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
    return /^raftmq_follower_read_messages_total.* (\d+)$/m.exec(metrics)?.[1];
  };
  expect(await next(a, 0)).toBe('0 then 1');
  expect(await next(b, 1)).toBe('1 then 1');
  expect(await next(b, 2)).toBe('2 then 0');
  expect(await next(b, 3)).toBe('3 then 0');
  expect(await readAtSlave()).toBe('2');
  for (const brokerId of [0, 1]) {
    const group = { groupName: TOPIC, whichBrokerWhenConsumeSlowly: brokerId };
    await connect(a).ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, group);
    expect(await next(a, 0)).toBe(`0 then ${brokerId}`);
  }

  // The leader still checks each pull.
  expect(await run(`group update ${TOPIC} --consume-enable false`)).toMatch(/^0 /);
  expect((await pull(b)).code).toBe(responseCode.PULL_NOT_FOUND);
  expect(await run(`group update ${TOPIC} --consume-enable true`)).toMatch(/^0 /);
  await b.end('SIGKILL');
  await until('no follower is suggested', async () => (await next(a, 0)) === '0 then 0');
});
