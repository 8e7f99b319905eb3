/*
 * Runs operator commands against two broker groups. Leaders are killed and paused, and `raftmq
 * doctor` must report it. A broker group that was down must catch up on settings and retention.
 * Exits with code 0 only if all checks pass. It needs an idle machine: on an overloaded one,
 * leaders change by themselves, and `raftmq doctor` reports that too.
 *
 * With `--crowd`, it instead measures the longest pause of a broker with 20,000 topics and 10,000
 * clients while the broker serves those commands.
 *
 *   npm run soak -- operators [--crowd]
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer } from '@raftmq/client';
import { RpcChannel } from '@raftmq/rpc';
import { raftmq, startCluster, type Cluster } from '../harness/index.js';
import { say } from '../say.js';

const TOPICS = 20_000;
const CLIENTS = 10_000;
const AT_ONCE = 200;
const WINDOWS = 8;
const NORMAL = { type: 'NORMAL', queues: 8, permission: 6 } as const;

async function inBatches(count: number, work: (i: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at += AT_ONCE)
    await Promise.all(Array.from({ length: AT_ONCE }, (_, i) => work(at + i)));
}

async function faults(cluster: Cluster, admin: AdminClient, producer: Producer): Promise<void> {
  const run = async (words: string, exitCode: number, expected: RegExp): Promise<void> => {
    const { code, stdout, stderr } = await raftmq([
      ...words.split(' '),
      '--namesrv',
      cluster.nameserver.grpc,
    ]);
    say(`$ raftmq ${words}\n${stdout}${stderr}(exit code ${code})`);
    assert.equal(code, exitCode);
    assert.match(stdout, expected);
  };
  const well = (): Promise<unknown> =>
    waitFor(async () => (await admin.cluster.diagnose()).verdict === 'well', 'all is well').catch(
      () => run('doctor', 0, /^all is well/),
    );
  const caused = (cause: string): Promise<boolean> =>
    waitFor(
      async () => (await admin.cluster.diagnose()).leaderChanges.some((one) => one.cause === cause),
      cause,
    );
  await waitFor(async () => {
    await inBatches(AT_ONCE, (i) => producer.send({ topic: 'orders', body: `order ${i}` }));
    return (await admin.topics.describe('orders')).every(({ queues }) =>
      queues.some(({ maxOffset }) => maxOffset > 0),
    );
  }, 'both broker groups have messages');
  await well();
  await run('doctor', 0, /^all is well: 2 broker groups, 6 replicas/);
  await run('client list', 0, /PRODUCER/);
  await run('message tail --topic orders --last 2 --count 2', 0, /order \d+\n.*order \d+\n$/);
  await (
    await cluster.leader()
  ).whileDown(async () => {
    await caused('connection-lost');
    await run('doctor', 3, /does not respond.*lost its connections/s);
  });
  await well();
  const { pid } = await cluster.leader();
  process.kill(pid, 'SIGSTOP');
  try {
    await caused('silent');
  } finally {
    process.kill(pid, 'SIGCONT');
  }
  await well();
  await run('doctor', 0, /stalled \(its process/);
  await Promise.all(cluster.brokers('broker-b').map((node) => node.stop('SIGKILL')));
  await waitFor(
    async () => (await admin.brokerGroups.list()).some(({ isDown }) => isDown),
    'broker-b is gone',
  );
  await run('doctor', 1, /^FAILING: \[group-down\] broker-b/);
  await run('config set logLevel debug', 0, /debug/);
  await run(
    'topic retention orders --age 1s --yes',
    1,
    /[KM]iB of messages, and keeps them for 1s/,
  );
  await run('topic purge orders --dry-run', 1, /would be/);
  await cluster.start();
  await well();
  await waitFor(
    async () => (await admin.topics.getStorage('orders')).sizeBytes === 0,
    'both broker groups keep to the retention',
  );
  await waitFor(
    async () =>
      (await admin.settings.list()).settings.some(
        ({ value, replicas }) => value === 'debug' && replicas.length === 6,
      ),
    'all brokers have the setting',
  );
  await waitFor(
    async () =>
      (
        await readFile(join(cluster.node(0, 'broker-b').dataDir, '../logs/broker-b-0.log'), 'utf8')
      ).includes(' DEBUG '),
    'its log has the new level',
  );
  say('broker-b is back, and follows the setting and the retention');
}

async function crowd(cluster: Cluster, admin: AdminClient, producer: Producer): Promise<void> {
  await inBatches(TOPICS, (i) => admin.topics.create({ name: `t-${i}`, ...NORMAL }));
  await inBatches(TOPICS, (i) =>
    admin.topics.setRetention(`t-${i}`, { retentionMs: 3_600_000, retentionBytes: 1e9 }),
  );
  say(`${TOPICS} topics, each with limits`);
  await inBatches(5 * CLIENTS, () => producer.send({ topic: 'orders', body: 'x' }));
  const channel = new RpcChannel({ address: cluster.endpoints, tls: null });
  const service = channel.service('apache.rocketmq.v2.MessagingService');
  await inBatches(CLIENTS, async (i) => {
    const call = { deadlineMs: Date.now() + 60_000, headers: { 'x-mq-client-id': `client-${i}` } };
    const group = { name: `g-${i % 100}` };
    await service.unary('Heartbeat', { group, clientType: 'SIMPLE_CONSUMER' }, call);
    const request = {
      group,
      messageQueue: { topic: { name: 'orders' }, broker: { name: 'broker-a' } },
      filterExpression: { type: 'TAG', expression: '*' },
      batchSize: 1,
      invisibleDuration: { seconds: 3_600 },
      longPollingTimeout: { seconds: 10 },
    };
    for await (const _ of service.serverStream('ReceiveMessage', request, call));
  });
  channel.close();
  assert.equal((await admin.clients.list()).clients.length, CLIENTS + 1);
  say(`${CLIENTS} clients hold a message each`);
  let retentionBytes = (await admin.topics.getStorage('orders')).sizeBytes;
  const works: Record<string, () => Promise<unknown>> = {
    nothing: () => Promise.resolve(),
    doctor: () => admin.cluster.diagnose(),
    'client list': () => admin.clients.list(),
    'config set': () => admin.settings.set('maxQueries', '9'),
    'topic size': () => admin.topics.getStorage('orders'),
    'size limit': () =>
      admin.topics.setRetention('orders', {
        retentionMs: 0,
        retentionBytes: (retentionBytes >>= 1),
      }),
    purge: () => admin.topics.purge('orders'),
  };
  for (const [name, work] of Object.entries(works)) {
    const pauses: string[] = [];
    for (let i = 0; i < WINDOWS; i++) {
      const [[use]] = await Promise.all([
        admin.replicas.measure({ durationMs: 1_000 }),
        setTimeout(50).then(work),
      ]);
      pauses.push(use!.longestPauseMs.toFixed(1));
    }
    say(`${name.padEnd(12)} longest pause in each of ${WINDOWS} seconds: ${pauses.join(' ')} ms`);
  }
}

async function main(): Promise<void> {
  const isCrowd = process.argv.includes('--crowd');
  const settings = { diskWarnPercent: 99, diskRefusePercent: 99 };
  const topology = isCrowd ? { replicas: 1 } : { groups: 2 };
  const cluster = await startCluster({ dev: true, ...topology, settings });
  const admin = new AdminClient({ namesrv: cluster.nameserver.grpc });
  const producer = new Producer({ endpoints: cluster.endpoints, topics: ['orders'] });
  try {
    await admin.topics.create({ name: 'orders', ...NORMAL });
    await producer.start();
    await (isCrowd ? crowd : faults)(cluster, admin, producer);
  } finally {
    await producer.close();
    admin.close();
    await cluster.stop();
  }
}

void main();
