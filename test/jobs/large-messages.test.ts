/*
 * The largest message, on three replicas with segments that are smaller than the message.
 *
 * A broker spends up to 200 ms of CPU time on this message in one turn of its event loop. With a third
 * of a core for the whole test, such a turn outlasts the leader's lease, and sends time out.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { crc32, gzipSync, inflateSync } from 'node:zlib';
import { beforeAll, expect, jest, test } from '@jest/globals';
import { largeMessageLimits, messagesIn } from '@raftmq/protocol';
import { javaSdk } from '../conformance/harness/java.js';
import { expectLine, launch, remotingJava } from '../conformance/remoting/java.js';
import { archiveLog } from '../harness/archive.js';
import { raftmqInProcess, startCluster, type Cluster } from '../harness/index.js';
import { messagingClient, PROTOCOLS } from '../harness/messaging.js';
import { pullFields } from '../harness/remoting-client.js';
import { hasTools } from '../tools.js';
import { testWith } from '../with-tools.js';

jest.setTimeout(300_000);

const { bodyBytesMax } = largeMessageLimits;
const body = randomBytes((bodyBytesMax / 4) * 3).toString('base64');
const checksum = crc32(body);
let cluster: Cluster;

beforeAll(async () => {
  // Compiling blocks this process, so it must not have open connections.
  if (hasTools(['jdk', 'maven'])) {
    javaSdk.program('large');
    remotingJava('5.5.0');
  }
  cluster = await startCluster({
    replicas: 3,
    nameserver: true,
    processes: true,
    settings: {
      maxMessageBytes: 2 ** 24,
      segmentSizeBytes: 2 ** 23,
      memoryLimitBytes: 2 ** 30,
      messageDelayLevel: '1s',
      transactionCheckFirstMs: 3_000,
    },
  });
});

async function expectBodies(from: Cluster, topic: string, bodies: string[]): Promise<void> {
  for (const protocol of PROTOCOLS) {
    const group = `readers-${randomBytes(4).toString('hex')}`;
    const read = await messagingClient(from, protocol).consume(topic, bodies.length, { group });
    expect(read.map((one) => crc32(one))).toEqual(bodies.map((one) => crc32(one)));
  }
}

/** Runs the program of a gRPC SDK against a follower, and returns its result. */
async function resultOf(topic: string, command: string, args: readonly string[]): Promise<unknown> {
  await cluster.createTopic(topic, 'MIXED');
  const { grpc } = await cluster.follower();
  const program = launch(command, [
    ...args,
    '--endpoints',
    grpc,
    '--topic',
    topic,
    '--group',
    topic,
  ]);
  if ((await program.ended) !== 0) throw new Error(program.lines.join('\n'));
  return JSON.parse(program.lines.findLast((line) => line.startsWith('{'))!);
}

test('it survives a failover, a lower limit, the archive, a backup and a mirror', async () => {
  await cluster.createTopic('kept', 'MIXED');
  const client = messagingClient(cluster, 'remoting');
  await client.send('kept', { body: 'small' });
  await client.send('kept', { body, deliveryTimestampMs: Date.now() + 3_000 });
  const leader = await cluster.leader();
  await leader.kill();
  await cluster.leader();
  await leader.start();
  await cluster.admin.settings.set('maxMessageBytes', '1MiB');
  await expectBodies(cluster, 'kept', ['small', body]);
  await cluster.admin.settings.unset('maxMessageBytes');
  await archiveLog(cluster);

  const backup = join(cluster.directory, 'backup');
  await cluster.run('backup', '--to', backup);
  const target = await startCluster({ nameserver: true });
  const sides = ['--from', cluster.endpoints, '--to', target.endpoints];
  expect(
    await raftmqInProcess(['mirror', ...sides, '--interval=1s', '--until-caught-up']),
  ).toMatchObject({ code: 0 });
  await target.run('restore', 'topic', 'kept', '--from', backup, '--as', 'restored');
  for (const topic of ['kept', 'restored']) await expectBodies(target, topic, ['small', body]);
});

test.each(PROTOCOLS)('%s sends it as an ordered and as a transactional message', async (topic) => {
  await cluster.createTopic(topic, 'MIXED');
  const client = messagingClient(cluster, topic);
  await client.send(topic, { body, messageGroup: 'a' });
  await (await client.prepare(topic, { body })).commit();
  await expectBodies(cluster, topic, [body, body]);
});

test('a follower forwards its send, POP, query and dead letter', async () => {
  const topic = 'forwarded';
  await cluster.createTopic(topic);
  const client = cluster.remoting(await cluster.follower());
  await client.send(topic, body, { UNIQ_KEY: 'one', KEYS: 'k', padding: 'x'.repeat(32_000) });
  const pop = { ...pullFields(topic), queueId: -1, invisibleTime: 600_000, pollTime: 5_000 };
  const query = { topic, key: 'k', maxNum: 32, beginTimestamp: 0, endTimestamp: 2 ** 50 };
  const found = [
    ...messagesIn(await client.ok('POP_MESSAGE', pop)),
    ...messagesIn(await client.ok('QUERY_MESSAGE', query)),
  ];
  const offset = found[0]!.physicalOffset;
  await client.ok('CONSUMER_SEND_MSG_BACK', { group: topic, offset, delayLevel: -1 });
  await cluster.run('dlq', 'resend', topic, '--all');
  found.push(...(await client.pull(`%RETRY%${topic}`, { consumerGroup: topic })));
  expect(found.map((one) => crc32(one.body))).toEqual([checksum, checksum, checksum]);
});

test('a body above 4 MiB is recompressed for a client that reads another format', async () => {
  await cluster.createTopic('gzip');
  const plain = randomBytes(5 * 1024 * 1024);
  const original = { messageId: 'gzip', bornTimestampMs: 1, bornHost: 'a', gzip: true };
  await (await cluster.producer()).send({ topic: 'gzip', body: gzipSync(plain), original });
  const [message] = await cluster.remoting().pull('gzip');
  expect(inflateSync(message!.body).equals(plain)).toBe(true);
});

test('the HTTP API sends and returns it', async () => {
  await cluster.createTopic('http');
  const api = new URL('/api/v1', (await cluster.spawnConsole()).url).href;
  const response = await fetch(`${api}/topics/http/messages`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ bodyBase64: Buffer.from(body).toString('base64') }),
  });
  const receipt = (await response.json()) as { messageId: string };
  expect(receipt).toHaveProperty('messageId');
  const found = await fetch(`${api}/messages/${receipt.messageId}?topic=http`);
  expect((await found.text()).includes(body)).toBe(true);
});

testWith('jdk', 'maven')('the official Java remoting client sends and retries it', async () => {
  await cluster.createTopic('java');
  const program = remotingJava('5.5.0')(
    cluster.nameserver.grpc,
    'Large',
    'java',
    `${bodyBytesMax}`,
  );
  await program.ended;
  expectLine(program.lines, 'retried true');
});

testWith('jdk', 'maven')('the official Java SDK sends, checks and receives it', async () => {
  const { command, args } = javaSdk.program('large');
  const withHeap = args.map((arg) => arg.replace(/^-Xmx.*/, '-Xmx512m'));
  expect(await resultOf('sdk', command, [...withHeap, '--size', `${bodyBytesMax}`])).toEqual({
    equal: [true],
  });
});

test('the official Node.js SDK gets a body that compresses, and the other is a dead letter', async () => {
  expect(await resultOf('node', process.execPath, ['test/conformance/node-sdk/large.cjs'])).toEqual(
    {
      equal: [true],
      transaction: expect.stringContaining('cannot receive a transaction check'),
    },
  );
  expect(await cluster.run('dlq', 'list', 'node', '--json')).toContain('the client accepts');
});
