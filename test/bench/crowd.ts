/*
 * Measures what a large state costs a broker. It alternates single sends between an empty cluster
 * and one with many topics, delivery rows and waiting lite consumers, and prints the rates, the CPU
 * time per message and the longest pauses. Exits with code 1 if the full cluster refuses a poll.
 *
 *   npm run bench -- crowd [--topics 20000] [--rows 100000] [--waiting 10000] [--rounds 9]
 *     [--together]
 *
 * The long polls of the consumers expire evenly over time. With `--together`, they all expire
 * within two seconds, as after a leader election.
 */
import { parseArgs } from 'node:util';
import { AdminClient, Producer } from '@raftmq/client';
import { messagingPath } from '@raftmq/client/internal';
import {
  decodeStatusResponse,
  encodeGroupOffsetRequest,
  encodeReceiveMessageRequest,
  encodeSyncLiteSubscriptionRequest,
  filterType,
  liteAction,
} from '@raftmq/protocol';
import { RpcChannel } from '@raftmq/rpc';
import { raftmq, startCluster, type Cluster } from '../harness/index.js';
import { call, giveWayToLeaders, inParallel, named, TIMEOUT_MS } from '../large-cluster.js';
import { say } from '../say.js';

const { values } = parseArgs({
  options: {
    topics: { type: 'string', default: '20000' },
    rows: { type: 'string', default: '100000' },
    waiting: { type: 'string', default: '10000' },
    rounds: { type: 'string', default: '9' },
    together: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '5' },
  },
});
const topics = Number(values.topics);
const rows = Number(values.rows);
const waiting = Number(values.waiting);
const rounds = Number(values.rounds);

const QUEUES = 8;
const GROUPS = 100;
const POLL_MS = 20_000;
const CLIENTS_PER_CONNECTION = 500;

/** Committed offsets of many groups on many queues. */
async function fillRows(address: string, endpoints: string): Promise<void> {
  const perGroup = Math.ceil(rows / GROUPS);
  const used = Math.ceil(perGroup / QUEUES);
  const producer = new Producer({ endpoints });
  await producer.start();
  // An offset can be committed only in a queue with messages. Consecutive sends rotate the
  // queues.
  await inParallel(used, 64, async (i) => {
    for (let n = 0; n < QUEUES; n++) await producer.send({ topic: `t-${i}`, body: 'x' });
  });
  await producer.close();
  const channel = new RpcChannel({ address, tls: null });
  await inParallel(GROUPS * perGroup, 256, (i) => {
    const queue = Math.floor(i / GROUPS);
    const request = encodeGroupOffsetRequest({
      group: named(`g-${i % GROUPS}`),
      topic: named(`t-${Math.floor(queue / QUEUES)}`),
      brokerName: 'broker-a',
      queueId: queue % QUEUES,
      offset: 1,
    });
    return call(channel, messagingPath.updateOffset, request, 'rows');
  });
  channel.close();
}

/** Lite consumers, each with a lite topic of its own, that wait for messages until `signal`. */
async function wait(address: string, signal: AbortSignal): Promise<void> {
  const channels = Array.from(
    { length: Math.ceil(waiting / CLIENTS_PER_CONNECTION) },
    () => new RpcChannel({ address, tls: null }),
  );
  signal.addEventListener('abort', () => channels.forEach((channel) => channel.close()));
  const topic = named('parent');
  const group = named('lite');
  await inParallel(waiting, 256, async (i) => {
    const channel = channels[i % channels.length]!;
    const clientId = `lite-${i}`;
    const subscription = encodeSyncLiteSubscriptionRequest({
      action: liteAction.COMPLETE_ADD,
      topic,
      group,
      liteTopics: [`session-${i}`],
      version: 0,
      start: null,
    });
    await call(channel, messagingPath.syncLiteSubscription, subscription, clientId);
    const poll = (longPollingMs: number): Buffer =>
      encodeReceiveMessageRequest({
        group,
        topic,
        brokerName: 'broker-a',
        queueId: 0,
        filterType: filterType.TAG,
        filterExpression: '*',
        batchSize: 1,
        invisibleMs: 30_000,
        autoRenew: false,
        longPollingMs,
        attemptId: null,
      });
    void (async () => {
      const firstMs = values.together ? POLL_MS : Math.ceil((POLL_MS * (i + 1)) / waiting);
      for (let pollMs = firstMs; !signal.aborted; pollMs = POLL_MS) {
        const stream = channel.serverStream(messagingPath.receiveMessage, poll(pollMs), {
          deadlineMs: Date.now() + POLL_MS + TIMEOUT_MS,
          headers: { 'x-mq-client-id': clientId },
        });
        for await (const frame of stream) {
          const status = decodeStatusResponse(frame);
          if (status.code === 42900) refused.add(status.message);
        }
      }
    })().catch((error: unknown) => {
      if (!signal.aborted) refused.add(String(error));
    });
  });
}

const refused = new Set<string>();

/** Runs single sends, and returns the message rate and the command's report on the brokers. */
async function sends(cluster: Cluster): Promise<{ perSecond: number; brokers: string }> {
  const { code, stdout, stderr } = await raftmq([
    ...['bench', 'produce', '--json', '--duration', `${values.seconds}s`],
    ...['--fields', 'none', '--headers', 'raftmq', '--endpoints', cluster.endpoints],
  ]);
  if (code !== 0) throw new Error(stderr);
  const result = JSON.parse(stdout.trim().split('\n').at(-1)!) as { messagesPerSecond: number };
  const brokers = stderr.split('\n').filter((line) => line.includes('(leader)'));
  return { perSecond: result.messagesPerSecond, brokers: brokers.join() };
}

async function main(): Promise<void> {
  const [empty, full] = await Promise.all([
    startCluster({ dev: true }),
    startCluster({ dev: true }),
  ]);
  const admin = new AdminClient({ endpoints: full.endpoints });
  const over = new AbortController();
  try {
    const leader = await full.leader();
    await admin.topics.create({ name: 'parent', type: 'LITE', queues: QUEUES, permission: 6 });
    await inParallel(topics, 64, (i) =>
      admin.topics.create({ name: `t-${i}`, type: 'NORMAL', queues: QUEUES, permission: 6 }),
    );
    say(`${topics} topics`);
    await fillRows(leader.grpc, full.endpoints);
    say(`${rows} committed offsets`);
    await wait(leader.grpc, over.signal);
    say(`${waiting} lite consumers`);
    await giveWayToLeaders([empty, full]);
    const rates = { empty: 0, full: 0 };
    const pausesMs = { empty: 0, full: 0 };
    // The first round warms both up.
    for (let round = 0; round <= rounds; round++) {
      for (const [name, cluster] of [['empty', empty] as const, ['full', full] as const]) {
        const { perSecond, brokers } = await sends(cluster);
        say(`${name.padEnd(5)} ${perSecond.toFixed(0).padStart(7)}/s  ${brokers}`);
        if (round === 0) continue;
        rates[name] += perSecond;
        pausesMs[name] = Math.max(pausesMs[name], Number(/longest pause (\S+)/.exec(brokers)?.[1]));
      }
    }
    const share = (100 * rates.full) / rates.empty;
    say(`the full cluster takes ${share.toFixed(1)} % of the single sends of the empty one`);
    say(`longest pause of the leader: ${pausesMs.full} ms, of the empty one ${pausesMs.empty} ms`);
    process.exitCode = refused.size === 0 ? 0 : 1;
    for (const text of [...refused].slice(0, 5)) say(`refused: ${text}`);
  } finally {
    over.abort();
    admin.close();
    await Promise.all([empty.stop(), full.stop()]);
  }
}

void main();
