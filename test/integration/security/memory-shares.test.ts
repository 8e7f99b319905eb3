/* With 512 MiB of memory, streams and calls have 64 MiB each, of which one Normal user can hold 58. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { responseCode } from '@raftmq/protocol';
import { ADMIN, sendRequest, type OpenCall } from '../../harness/grpc-caller.js';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

const MIB = 1024 * 1024;
const topic = { name: 'orders' };
let cluster: Cluster;
let node: ClusterNode;

const grpc = (user: string) => cluster.grpc(node, credentialsOf(user));
const endpoints = (sizeBytes: number) => ({
  addresses: [{ host: 'x'.repeat(sizeBytes), port: 1 }],
});
const textOf = ({ responses, failure }: OpenCall) =>
  responses[0]?.status?.message ?? failure?.message;

async function limitedTables(): Promise<string[]> {
  const { findings } = await cluster.admin.cluster.diagnose();
  return findings
    .filter(({ code }) => code === 'share-reached')
    .map(({ parameters }) => `${parameters['user']} ${parameters['table']}`);
}

beforeAll(async () => {
  const acl = [{ resource: '*', actions: ['All' as const] }];
  const users = ['a', 'b'].map((name) => ({ name, acl }));
  // In the test's own process, the memory of earlier tests would count against the limit.
  const settings = { memoryLimitBytes: 512 * MIB };
  cluster = await startCluster({ secure: true, processes: true, users, settings });
  node = await cluster.leader();
  await cluster.createTopic(topic.name);
  await cluster.createTopic('sent');
  await cluster.admin.consumerGroups.create({ name: 'g', fifo: false, maxAttempts: 3 });
});

test('the Telemetry streams of one user leave memory for others, and count until they close', async () => {
  const settings = { clientType: 1, publishing: { topics: Array<object>(4_000).fill(topic) } };
  const open = async (caller: ReturnType<typeof grpc>) => {
    const stream = caller.open('Telemetry', { settings });
    await stream.first;
    return stream;
  };
  const caller = grpc('a');
  const streams = [await open(caller)];
  while (streams.length < 100 && textOf(streams.at(-1)!) === 'OK') streams.push(await open(caller));
  expect(streams.length).toBeGreaterThan(40);
  expect(textOf(streams.at(-1)!)).toMatch(/share exceeded: user a has \d+ bytes of Telemetry/);
  expect(textOf(await open(grpc('b')))).toBe('OK');
  for (const stream of streams) stream.cancel();
  await waitFor(async () => textOf(await open(caller)) === 'OK', 'the share is free');
});

test('the waiting calls of one user leave memory for others, and do not stop its sends', async () => {
  const caller = grpc('a');
  const polls: OpenCall[] = [];
  const waiting = () => node.metric('raftmq_poll_waiting');
  // Smaller and smaller requests fill the share, until not even an empty one fits.
  const fillShare = async (user: string, sizesBytes: readonly number[]): Promise<void> => {
    const poller = grpc(user);
    for (const sizeBytes of sizesBytes)
      for (let isRefused = false; !isRefused && polls.length < 100;) {
        const poll = poller.open('ReceiveMessage', {
          group: { name: 'g' },
          messageQueue: { topic, id: -1, broker: { endpoints: endpoints(sizeBytes) } },
          filterExpression: { type: 1, expression: '*' },
          batchSize: 1,
          invisibleDuration: { seconds: 30 },
          longPollingTimeout: { seconds: 50 },
        });
        const hasResponse = () => poll.responses.length > 0;
        const waits = async () => (await waiting()) > polls.length;
        await waitFor(async () => hasResponse() || (await waits()), 'a poll waits');
        isRefused = hasResponse();
        const refusal = new RegExp(`user ${user} has \\d+ bytes of calls in flight`);
        if (isRefused) expect(textOf(poll)).toMatch(refusal);
        else polls.push(poll);
      }
  };
  await fillShare('a', [3 * MIB, 256 * 1024, 16 * 1024, 0]);
  expect(await limitedTables()).toContain('a call_bytes');

  // Its own polls leave space for the calls with which its consumers make progress.
  const route = { topic, endpoints: endpoints(200) };
  const remoting = cluster.remoting(node, credentialsOf('a'));
  const queue = { topic: topic.name, queueId: 0, consumerGroup: 'g' };
  const pull = { ...pullFields('sent'), consumerGroup: 'puller' };
  const entries = [{ messageId: 'x'.repeat(200), receiptHandle: 'unknown' }];
  const ack = { group: { name: 'g' }, topic, entries };
  expect(await caller.outcome('AckMessage', ack)).toMatch(/^40013/);
  await remoting.ok('UPDATE_CONSUMER_OFFSET', { ...pull, commitOffset: 0 });
  expect((await remoting.call('PULL_MESSAGE', pull)).code).toBe(responseCode.SYSTEM_BUSY);

  // The polls of another user reduce the share to less than the first one holds.
  await fillShare('b', [3 * MIB]);
  expect(await caller.outcome('QueryRoute', route)).toMatch(/^42900: share exceeded/);
  expect(await caller.outcome('InspectGroup', { group: 'x'.repeat(120) }, ADMIN)).toContain(
    'share exceeded',
  );
  expect((await remoting.call('GET_MAX_OFFSET', queue)).code).toBe(responseCode.SYSTEM_BUSY);
  expect((await remoting.call('QUERY_CONSUMER_OFFSET', queue)).code).toBe(responseCode.SUCCESS);
  // Acknowledgments and commits have a reserve, which has a limit too.
  expect(await caller.outcome('AckMessage', ack)).toMatch(/^40013/);
  await remoting.ok('UPDATE_CONSUMER_OFFSET', { ...pull, commitOffset: 0 });
  await remoting.ok('UPDATE_CONSUMER_OFFSET', { ...pull, commitOffset: 0 }, Buffer.alloc(MIB));
  const huge = Buffer.alloc(8 * MIB);
  expect(
    (await remoting.call('UPDATE_CONSUMER_OFFSET', { ...pull, commitOffset: 0 }, huge)).remark,
  ).toContain('user a has 0 bytes of acknowledgments');
  expect(await caller.outcome('SendMessage', sendRequest('sent'))).toMatch(/^20000/);
  await remoting.send('sent', 'x');
  expect(await grpc('b').outcome('QueryRoute', route)).toMatch(/^20000/);

  for (const poll of polls) poll.cancel();
  await waitFor(async () => (await waiting()) === 0, 'the polls have ended');
  // Together, these exceed the share, so each must release its part.
  const body = Buffer.alloc(3 * MIB);
  for (let i = 0; i < 22; i++) {
    await remoting.ok('GET_MAX_OFFSET', queue, body);
    expect(
      await caller.outcome('QueryRoute', { topic, endpoints: endpoints(3 * MIB) }),
    ).not.toContain('share');
  }
  expect(await limitedTables()).not.toContain('a call_bytes');
});
