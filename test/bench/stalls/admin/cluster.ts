/* The state of brokers, backups, and changes of the topology. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { FORMAT_VERSION_MAX, FORMAT_VERSION_MIN } from '@raftmq/base';
import { statusCode } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { ADMIN } from '../../../harness/grpc-caller.js';
import { inParallel } from '../../../large-cluster.js';
import { type RowContext, type Rows } from '../row.js';
import { append, call, callRows, COPIES_MAX, prepared, seed, times } from './calls.js';

const brokerGroup = 'broker-a';
const SETTING = { name: 'maxQueries' };

/** Topics whose message groups move when a broker group joins or leaves. */
const orderedTopics = (context: RowContext) =>
  inParallel(1_000, 128, (i) =>
    call(context, 'PutTopic', { topic: { name: `fifo-${i}`, type: 'FIFO' } }),
  );

/** Starts a second broker group, and returns the context for calls to it. */
async function secondGroup(context: RowContext, options = {}): Promise<RowContext> {
  const nodes = await context.cluster.addGroup('broker-b', options);
  await context.cluster.waitForLogin('admin', nodes);
  return { ...context, leader: await context.cluster.converged(nodes) };
}

/** Damages a large entry of a single broker, and returns the request that accepts its loss. */
async function lostEntry(context: RowContext) {
  const { cluster, leader } = context;
  await append(context, await seed(context, 8, 1, { marker: 'to-be-lost' }), COPIES_MAX);
  await call(context, 'PutGroup', { group: { name: 'after-the-loss' } });
  await leader.stop();
  const directory = join(leader.dataDir, 'commitlog');
  for (const name of readdirSync(directory).filter((one) => /^\d+$/.test(one))) {
    const bytes = readFileSync(join(directory, name));
    const at = bytes.lastIndexOf('to-be-lost');
    if (at >= 0) writeFileSync(join(directory, name), bytes.fill(0, at, at + 1), { flag: 'r+' });
  }
  await leader.start();
  return cluster.eventually('the broker reports the loss', async () => {
    const request = { brokerGroup: leader.group };
    const { entries } = await call(context, 'AcceptLoss', { ...request, dryRun: true });
    return entries !== '' && { ...request, entries };
  });
}

export const CLUSTER_ROWS: Rows = {
  ...callRows(
    { tables: ['wide', 'lite'] },
    {
      GetRaftStatus: () => ({ checkStop: true }),
      GetHealth: () => ({}),
      GetDebugInfo: () => ({}),
      ListClients: () => ({ countMax: 20_000 }),
      ListBrokerGroups: () => ({}),
      ListSettings: () => ({}),
      MeasureProcess: () => ({ durationMs: 10 }),
      GetScrubStatus: () => ({}),
      CopyArchive: () => ({ name: 'replaced' }),
      CopyLog: () => ({ throughIndex: Number.MAX_SAFE_INTEGER }),
    },
  ),
  ...callRows(
    { cleanUp: (context) => call(context, 'PutSetting', SETTING) },
    { PutSetting: () => ({ ...SETTING, value: '17' }) },
  ),
  StartScrub: {
    tables: ['backlog'],
    prepare: (context) => async () => {
      await call(context, 'StartScrub', { bytesPerSecond: 2 ** 40 });
      await context.cluster.eventually(
        'the scrub has ended',
        async () => (await call(context, 'GetScrubStatus')).current?.requested !== true,
      );
    },
  },
  CopyState: {
    tables: ['wide', 'lite', 'delayed'],
    prepare:
      ({ cluster, leader }) =>
      async () => {
        const stream = cluster.grpc(leader).open('CopyState', {}, ADMIN);
        await stream.closed;
        if (stream.failure) throw stream.failure;
        const { code, message } = stream.responses.at(-1)!['result'] as adminProto.AdminResult;
        if (code !== statusCode.OK) throw new Error(message);
      },
  },
  ...callRows({ tables: ['wide'], elections: 1 }, { TransferLeadership: () => ({ target: -1 }) }),
  ...callRows(
    { cluster: { replicas: 1, settings: { initialFormatVersion: FORMAT_VERSION_MIN } } },
    {
      FinalizeUpgrade: () => ({ formatVersion: FORMAT_VERSION_MAX }),
    },
  ),
  ChangeReplicas: {
    cluster: {},
    tables: ['backlog'],
    async prepare({ cluster }) {
      const old = await cluster.follower();
      await old.kill();
      const node = await cluster.createBroker(old.id);
      const peers = cluster.brokers().flatMap((one) => (one === old ? [] : one.peer));
      await node.start({ peers: peers.join(';'), join: true });
      return () => cluster.admin.replicas.replace({ brokerGroup, replicas: [node.peer] });
    },
  },
  // These two broker groups cannot store the other client's sends, so they are second ones.
  PromoteSlave: {
    cluster: { replicas: 1 },
    async prepare(context) {
      await orderedTopics(context);
      await (await secondGroup(context, { pair: 'SYNC_MASTER' })).leader.kill();
      const slave = { ...context, leader: context.cluster.node(1, 'broker-b') };
      const request = { brokerGroup: 'broker-b' };
      await context.cluster.eventually('the slave can be promoted', () =>
        call(slave, 'PromoteSlave', { ...request, dryRun: true }),
      );
      return prepared(slave, 'PromoteSlave', request);
    },
  },
  RecoverGroup: {
    cluster: { replicas: 1 },
    async prepare(context) {
      const { cluster } = context;
      await orderedTopics(context);
      const second = await secondGroup(context, { replicas: 3 });
      for (const node of cluster.brokers('broker-b')) if (node !== second.leader) await node.kill();
      const request = { brokerGroup: 'broker-b' };
      const recovery = await cluster.eventually(
        'a recovery is possible',
        async () => (await cluster.admin.replicas.assess(request)).recovery ?? false,
      );
      return prepared(second, 'RecoverGroup', { ...request, planId: recovery.id });
    },
  },
  AcceptLoss: {
    cluster: { replicas: 1, groups: 2 },
    async prepare(context) {
      const second = { ...context, leader: context.cluster.node(0, 'broker-b') };
      const accept = prepared(second, 'AcceptLoss', await lostEntry(second));
      return () => context.cluster.eventually('the loss is accepted', accept);
    },
  },
  JoinCluster: {
    cluster: { replicas: 1 },
    async prepare(context) {
      await orderedTopics(context);
      const step = prepared(await secondGroup(context), 'JoinCluster', {});
      return () =>
        context.cluster.eventually(
          'all topics have moved',
          async () => (await step()).topicsMoving === 0,
        );
    },
  },
  DecommissionBrokerGroup: {
    cluster: { replicas: 1, groups: 2 },
    async prepare(context) {
      await orderedTopics(context);
      const second = { ...context, leader: context.cluster.node(0, 'broker-b') };
      await context.cluster.eventually(
        'both broker groups have the topics',
        async () => (await call(second, 'ListTopics')).topics.length > 1_000,
      );
      const readers = times(500_000, (i) => ({
        topic: `fifo-${i % 1_000}`,
        group: `g-${Math.floor(i / 1_000)}`,
      }));
      return prepared(second, 'DecommissionBrokerGroup', { readers });
    },
  },
  ...callRows(
    { cluster: { replicas: 1, groups: 2 }, before: orderedTopics },
    {
      CorrectClock: () => ({ nowMs: Date.now() }),
      DrainBrokerGroup: () => ({ drained: true }),
      ForgetBrokerGroup: async ({ cluster }) => {
        await cluster.node(0, 'broker-b').kill();
        return { name: 'broker-b' };
      },
    },
  ),
};
