/* The work that timers and changes of role start. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientType, messageType } from '@raftmq/protocol';
import { type Cluster, type ClusterNode } from '../../harness/index.js';
import { inParallel } from '../../large-cluster.js';
import { addCursors, changeLeader, listOf, QUEUES_MAX, sendMany } from './leader-load.js';
import { grpcCall, type RowContext, type Rows } from './row.js';

/** The default of `maxOpenMessages`. */
const LEASES = 20_000;
/** Frequent scrapes would compete with the measured task. */
const SCRAPE_PAUSE_MS = 250;

function untilMetric({ cluster, leader }: RowContext, metric: string, value: number) {
  return cluster.eventually(`${metric} reaches ${value}`, async () => {
    await sleep(SCRAPE_PAUSE_MS);
    return (await leader.metric(metric)) >= value;
  });
}

/** Stores as many half messages as a broker group accepts. */
async function addHalves(context: RowContext): Promise<void> {
  await context.cluster.createTopic('halves', 'TRANSACTION');
  await sendMany(context, 'halves', 100, { messageType: messageType.TRANSACTION });
}

/** Delivers {@link LEASES} messages in auto-renewed leases, for their only attempt. */
async function addLeases(context: RowContext, batchSize: number) {
  const { cluster, leader } = context;
  const leased = { name: 'leased' };
  await cluster.createTopic(leased.name);
  await cluster.run('group', 'create', leased.name, '--max-attempts', '1');
  await sendMany(context, leased.name, LEASES / 1_000);
  const caller = cluster.grpc(leader);
  let attempts = 0;
  const receive = () =>
    caller.open('ReceiveMessage', {
      group: leased,
      messageQueue: { topic: leased, id: 0, broker: { name: leader.group } },
      filterExpression: { type: 1, expression: '*' },
      batchSize,
      autoRenew: true,
      longPollingTimeout: { seconds: 5 },
      attemptId: `attempt-${attempts++}`,
    }).closed;
  await inParallel(LEASES / batchSize, 64, receive);
  await untilMetric(context, 'raftmq_delivery_messages_total', LEASES);
  return { receive, leave: grpcCall(caller, 'NotifyClientTermination', { group: leased }) };
}

async function whilePaused(node: ClusterNode, work: () => Promise<unknown>): Promise<void> {
  node.signal('SIGSTOP');
  await work().finally(() => node.signal('SIGCONT'));
}

/**
 * Waits until all replicas have applied what one has applied now. `Cluster.converged` needs equal
 * indexes, which the other client's sends prevent during a measurement.
 */
async function caughtUp(cluster: Cluster): Promise<void> {
  const indexes = async () =>
    (await cluster.raftStatus(undefined, false)).replicas.map((one) => one.appliedIndex ?? 0);
  const target = Math.max(...(await indexes()));
  await cluster.eventually(`all replicas apply entry ${target}`, async () =>
    (await indexes()).every((index) => index >= target),
  );
}

export const BACKGROUND_ROWS: Rows = {
  // 5,000 series by topic, and the 10,000 series of consumer lag.
  'background/metrics': {
    cluster: { replicas: 1 },
    tables: ['wide'],
    async prepare({ cluster, leader }) {
      const client = cluster.remoting(leader);
      await inParallel(5_000, 256, (i) => client.send(`t-${i}`, 'body'));
      await inParallel(10_000, 256, (i) => {
        const queue = { consumerGroup: `g-${i % 2}`, topic: `t-${i >> 1}`, queueId: 0 };
        return client.ok('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 0 });
      });
      // A scrape omits the lag while its computation takes too long, so the scrapes are repeated.
      return () =>
        cluster.eventually('16 concurrent scrapes report the lag', () =>
          Promise.all(listOf(16, () => cluster.metricSum(/^rocketmq_consumer_lag/))),
        );
    },
  },

  'background/timers': {
    cluster: {},
    async prepare(context) {
      const { cluster, name } = context;
      await cluster.createTopic(name, 'DELAY');
      const sendFor = (topic: string, thousands: number, dueMs: number) =>
        sendMany(context, topic, thousands, {
          deliveryTimestamp: { seconds: Math.ceil(dueMs / 1_000) },
        });
      // The due time must follow the last send on any machine, so a tenth of the sends is timed.
      await cluster.createTopic('trial', 'DELAY');
      const startMs = Date.now();
      await sendFor('trial', 10, startMs + 3_600_000);
      const dueMs = Date.now() + 12 * (Date.now() - startMs);
      const client = cluster.remoting(context.leader);
      await sendFor(name, 100, dueMs);
      return async () => {
        await sleep(Math.max(0, dueMs - Date.now()));
        await cluster.eventually('all messages are in the queue', async () => {
          const { fields } = await client.ok('GET_MAX_OFFSET', { topic: name, queueId: 0 });
          return Number(fields['offset']) === 100_000;
        });
      };
    },
  },

  // All checks are due when the first producer connects.
  'background/transaction-checks': {
    cluster: { replicas: 1, settings: { transactionCheckFirstMs: 0 } },
    async prepare(context) {
      await addHalves(context);
      const publishing = { topics: [{ name: 'halves' }] };
      const settings = { clientType: clientType.PRODUCER, publishing };
      return async () => {
        await untilMetric(context, 'raftmq_transaction_checks_without_producer_total', 100_000);
        context.cluster.grpc(context.leader).open('Telemetry', { settings });
        await untilMetric(context, 'raftmq_transaction_checks_total', 5_000);
      };
    },
  },

  'background/dead-letters': {
    cluster: { replicas: 1 },
    async prepare(context) {
      const { receive, leave } = await addLeases(context, 32);
      return async () => {
        await leave();
        await context.cluster.eventually('all messages are dead letters', async () => {
          await receive();
          return (await context.leader.metric('raftmq_delivery_dead_letters_total')) === LEASES;
        });
      };
    },
  },

  'background/leader-change': {
    cluster: {},
    elections: 1,
    async prepare(context) {
      await addCursors(context);
      await addHalves(context);
      await addLeases(context, 1);
      return async () => (await changeLeader(context.cluster)).get('/metrics');
    },
  },

  // A follower applies the creation of 5,000 topics at once, and registers them.
  'background/catch-up': {
    cluster: {},
    async prepare({ cluster, leader }) {
      const follower = await cluster.follower();
      const client = cluster.remoting(leader);
      const queues = { readQueueNums: 8, writeQueueNums: 8, perm: 6 };
      const create = (i: number) =>
        client.ok('UPDATE_AND_CREATE_TOPIC', { topic: `t-${i}`, ...queues });
      return async () => {
        await whilePaused(follower, () => inParallel(5_000, 64, create));
        await caughtUp(cluster);
      };
    },
    cleanUp: ({ cluster }) => cluster.converged(),
  },

  // Also checkpoints and retention, with 20,480 queues and 100,000 lite topics.
  'background/snapshot': {
    cluster: { settings: { retentionBytes: '4MiB', archiveAfterMs: '5s', absentReplicaMs: '10s' } },
    tables: ['lite'],
    async prepare({ cluster, leader }) {
      const follower = await cluster.follower();
      const client = cluster.remoting(leader);
      await inParallel(20, 1, (i) => cluster.createTopic(`q-${i}`, 'NORMAL', QUEUES_MAX));
      const files = () =>
        readdirSync(join(leader.dataDir, 'commitlog')).filter((n) => /^\d/.test(n));
      const fill = () => inParallel(32, 1, () => client.send('q-0', Buffer.alloc(512 * 1024)));
      return async () => {
        await whilePaused(follower, async () => {
          await inParallel(20 * QUEUES_MAX, 64, (i) =>
            client.send(`q-${i % 20}`, 'body', {}, { e: Math.floor(i / 20) }),
          );
          await fill();
          const missed = files();
          await fill();
          await cluster.eventually('retention passes the follower', () =>
            files().every((file) => !missed.includes(file)),
          );
        });
        await cluster.eventually('the follower installs a snapshot', () =>
          follower.output.includes('snapshot installed'),
        );
        await follower.ready();
        await caughtUp(cluster);
      };
    },
    cleanUp: ({ cluster }) => cluster.converged(),
  },

  'background/scrub': {
    tables: ['backlog'],
    prepare:
      ({ cluster }) =>
      () =>
        cluster.admin.replicas.scrub({ bytesPerSecond: 2 ** 30 }),
  },
};
