/* GET_BROKER_CONFIG and UPDATE_BROKER_CONFIG, with RocketMQ's keys. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type Cluster } from '../../harness/index.js';
import { type TestRemotingClient } from '../../harness/remoting-client.js';

let cluster: Cluster;
let client: TestRemotingClient;

beforeAll(async () => {
  const settings = { autoCreateTopic: true, advertisedHost: '127.0.0.1' };
  cluster = await startCluster({ groups: 2, settings });
  client = cluster.remoting();
  await waitFor(async () => (await update('logLevel=info')) === '', 'the cluster is formed');
});

/** @returns the remark of the response, which is empty after a success */
const update = async (...lines: string[]): Promise<string> =>
  (await client.call('UPDATE_BROKER_CONFIG', {}, Buffer.from(`${lines.join('\n')}\n`))).remark;
const shown = async (at = client): Promise<string[]> =>
  String((await at.ok('GET_BROKER_CONFIG')).body).split('\n');

test('a change applies in every broker group before it is acknowledged', async () => {
  const other = cluster.remoting(await cluster.leader('broker-b'));
  for (const hours of [81, 82, 83, 84]) {
    expect(await update(`fileReservedTime=${hours}`)).toBe('');
    expect(await shown(other)).toContain(`fileReservedTime=${hours}`);
  }
});

test('one request changes several settings, and may repeat values that already apply', async () => {
  const lines = [
    'deleteWhen=02;14',
    'diskMaxUsedSpaceRatio=88',
    'fileReservedTime=85',
    'defaultTopicQueueNums=3',
    'enablePropertyFilter=true',
    'traceTopicEnable=true',
    'brokerPermission=6',
    'brokerIP1=127.0.0.1',
    'brokerIP2=127.0.0.1',
  ];
  expect(await update(...lines)).toBe('');
  expect(await shown()).toEqual(expect.arrayContaining(lines));
});

test.each([
  ['brokerPermission=2', 'must be 4 (read) or 6'],
  ['enablePropertyFilter=false', 'always on'],
  ['brokerIP2=10.0.0.2', 'only at startup'],
  ['brokerIP1=0.0.0.0', 'that clients can reach'],
  ['listenPort=0', 'from 1 to 65535'],
  ['namesrvAddr=nameserver', 'host:port'],
  ['sendMessageThreadPoolNums=4', 'no thread pools'],
  ['deleteWhen=25', 'must match'],
  ['retentionMz=1h', 'did you mean "retentionMs"'],
])('%s is refused, and the rest of its request too', async (line, reason) => {
  expect(await update('transactionCheckMax=7', line)).toContain(reason);
  expect(await shown()).toContain('transactionCheckMax=15');
});

test('maxMessageSize limits the sends of both protocols', async () => {
  const producer = await cluster.producer();
  await producer.send({ topic: 'sized', body: Buffer.alloc(2_049) });
  expect(await update('maxMessageSize=2048')).toBe('');
  await producer.send({ topic: 'sized', body: Buffer.alloc(2_048) });
  await client.send('sized', Buffer.alloc(2_048));
  await expect(producer.send({ topic: 'sized', body: Buffer.alloc(2_049) })).rejects.toThrow(
    'max 2048',
  );
  await expect(client.send('sized', Buffer.alloc(2_049))).rejects.toThrow('max 2048');
});

test('the response names a broker group that gets the change later', async () => {
  await (await cluster.leader('broker-b')).stop();
  expect(await update('fileReservedTime=86')).toContain('broker group broker-b did not respond');
  expect(await shown()).toContain('fileReservedTime=86');
});
