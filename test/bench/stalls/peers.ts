/* The calls between brokers. The two that forward requests are in sends.ts. */
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { ClusterSecret } from '@raftmq/auth';
import { assert } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import { PEER_SERVICE } from '@raftmq/broker/internal';
import {
  clientLimits,
  clientType,
  protocolLimits,
  requestCode,
  statusCode,
} from '@raftmq/protocol';
import { encodeFrame, loadMessage, loadService, RpcChannel, type peerProto } from '@raftmq/rpc';
import { MESSAGING } from '../../harness/grpc-caller.js';
import { inParallel, TIMEOUT_MS } from '../../large-cluster.js';
import { addCursors, changeLeader, joinGroups, listOf, QUEUES_MAX } from './leader-load.js';
import { type Row, type RowContext, type Rows } from './row.js';

type Methods = peerProto.Peer & peerProto.Cluster;

const BODY = Buffer.alloc(protocolLimits.bodySizeBytesMax);
/** The clients of the running row. */
const clients: { close(): void }[] = [];

/** Calls the current leader as a broker. */
async function ask<M extends keyof Methods>({ cluster }: RowContext, method: M, request: object) {
  const { signCall: sign } = new ClusterSecret(cluster.secretFile);
  const channel = new RpcChannel({ address: (await cluster.leader()).grpc, tls: null, sign });
  return channel
    .service(method === 'SyncMetadata' ? 'raftmq.peer.v1.Cluster' : PEER_SERVICE)
    .unary<Methods[M]['response']>(method, request, { deadlineMs: Date.now() + TIMEOUT_MS })
    .finally(() => channel.close());
}

function row<M extends keyof Methods>(
  method: M,
  requestOf: (context: RowContext) => object | Promise<object> = () => ({}),
  isDone: (response: Methods[M]['response']) => boolean = () => true,
  options: Pick<Row, 'cluster' | 'tables'> = {},
): Rows {
  const prepare: Row['prepare'] = async (context) => {
    const request = await requestOf(context);
    return async () => {
      const response = await ask(context, method, request);
      if (!isDone(response)) throw new Error(JSON.stringify(response).slice(0, 300));
    };
  };
  const cleanUp = async () => clients.splice(0).forEach((client) => client.close());
  return { [`peer/${method}`]: { ...options, prepare, cleanUp } };
}

/** Connects a gRPC client with the row's name as its ID, topic and group. It confirms commands. */
async function connect({ cluster, leader, name }: RowContext, type: number) {
  await cluster.createTopic(name);
  const caller = cluster.grpc(leader, cluster.credentials, name);
  clients.push(caller);
  const { path, request } = loadService(MESSAGING).get('Telemetry')!;
  const stream = caller.channel.bidi(path, { deadlineMs: null, headers: caller.headers });
  const role =
    type === clientType.PRODUCER
      ? { publishing: { topics: [{ name }] } }
      : { subscription: { group: { name } } };
  await new Promise((resolve, reject) => {
    const message = (bytes: Buffer) => {
      if (bytes.length < BODY.length) resolve(null);
      else stream.write(request.encode({ verifyMessageResult: { nonce: name } }));
    };
    stream.listen({ message, closed: reject });
    stream.write(request.encode({ settings: { clientType: type, ...role } }));
  });
  return { topic: name, group: name, countMax: 1_000 };
}

async function largeCommand(context: RowContext) {
  const { name } = context;
  await connect(context, clientType.PUSH_CONSUMER);
  const command = loadMessage('apache.rocketmq.v2.TelemetryCommand').encode({
    verifyMessageCommand: { nonce: name, message: { body: BODY } },
  });
  return { clientId: name, nonce: name, command, timeoutMs: 50_000 };
}

/** 100 remoting clients that are members of 1,000 consumer groups each. */
async function manyMembers(context: RowContext) {
  const groups = listOf(1_000, (i) => `g-${i}`);
  await inParallel(100, 1, (i) => joinGroups(context, `client-${i}`, groups));
  return { kind: 'consumer', name: '' };
}

async function largeFrame(context: RowContext) {
  const { name } = context;
  clients.push(await joinGroups(context, name, [name]));
  const [client] = (await ask(context, 'FindRemotingClients', { kind: 'client', name })).clients;
  assert(client !== undefined, 'the client is registered');
  const frame = encodeFrame({ code: requestCode.CONSUME_MESSAGE_DIRECTLY, body: BODY });
  return { connectionId: client.connectionId, frame, timeoutMs: TIMEOUT_MS };
}

async function ownNames({ cluster, leader }: RowContext) {
  const [group] = await cluster.admin.brokerGroups.list();
  return { cluster: group!.cluster, brokerGroup: leader.group };
}

/** Twenty times the offsets that a slave sends in one call. */
async function slaveOffsets(context: RowContext) {
  const { cluster, name: topic } = context;
  await cluster.createTopic(topic, 'NORMAL', QUEUES_MAX);
  const offsets = listOf(20_000, (i) => {
    return { group: `g-${i % 20}`, topic, queueId: Math.floor(i / 20), baseOffset: -1 };
  });
  return { ...(await ownNames(context)), replica: cluster.node(1).peer, hasLog: true, offsets };
}

/** A broker of an earlier version sends all its records to a new broker group in one call. */
async function topicRecords(context: RowContext) {
  const records = listOf(10_000, (i) => {
    const topic = { name: `t-${i}`, type: 'NORMAL', queues: 8, permission: 6 } as const;
    const value = METADATA.encode('topic', { topic, brokerGroups: null });
    return { key: `topic/t-${i}`, version: { counter: i + 1, brokerGroup: 'other' }, value };
  });
  const checksums = Buffer.alloc(256 * 8);
  return { ...(await ownNames(context)), brokerGroup: 'other', checksums, records };
}

const ALONE = { cluster: { replicas: 1 } };

/** Archives one incompressible message, and requests all of its file. */
async function archivedPart({ cluster, leader, name }: RowContext) {
  await cluster.createTopic(name);
  await cluster.remoting(leader).send(name, randomBytes(BODY.length / 2));
  const directory = `${leader.dataDir}/archive`;
  const file = await cluster.eventually(
    'the message is archived',
    async () =>
      (await leader.metric('raftmq_archive_local_bytes')) > BODY.length / 2 &&
      readdirSync(directory).find((one) => statSync(`${directory}/${one}`).size > BODY.length / 2),
  );
  return { name: file.split('.')[0], part: 'data', bytesMax: BODY.length };
}

export const PEER_ROWS: Rows = {
  ...row('GetFeatures'),
  ...row('ReportRetention', () => ({ nodeId: 99 })),
  ...row('GetLogExtent', async (context) => {
    const { firstIndex, lastIndex } = await ask(context, 'GetLogDamage', {});
    return { fromIndex: firstIndex, throughIndex: lastIndex, maxTerm: Number.MAX_SAFE_INTEGER };
  }),
  ...row('RetryRepair'),
  ...row('ListArchiveGaps'),
  ...row('CheckArchiveObject'),
  ...row('ListArchiveFiles'),
  ...row('HoldArchiveFiles', async () => ({ files: Buffer.of(0) })),
  ...row('ListRepairInputs'),
  ...row('ReadLogEntries'),
  ...row('VerifyLog'),
  ...row('KeepPartialCopies'),
  ...row('ReadArchivePart', archivedPart, ({ content }) => content.length >= 512 * 1024, {
    cluster: { settings: { archiveAfterMs: '1s' } },
  }),
  ...row('GetLogDamage', undefined, undefined, { tables: ['wide'] }),
  ...row('ListReaders', undefined, ({ readers }) => readers.length >= 2_000, { tables: ['wide'] }),
  ...row('AwaitApplied', () => ({ index: 1 })),
  ...row(
    'ReadUserRecords',
    async (context) => ({ ...(await ownNames(context)), checksums: Buffer.alloc(256 * 8) }),
    ({ buckets }) => buckets.length > 0,
    { tables: ['wide'] },
  ),
  ...row('CompareClaims', ({ name }) => ({ cluster: name, brokerGroup: name })),
  ...row('ReportDisk', async ({ cluster }) => ({ nodeId: (await cluster.follower()).id })),
  ...row(
    'FindProducers',
    (context) => connect(context, clientType.PRODUCER),
    ({ clientIds }) => clientIds.length > 0,
  ),
  ...row('SendClientCommand', largeCommand, ({ written }) => written),
  ...row('AskClient', largeCommand, ({ error }) => error === ''),
  ...row('AskRemotingClient', largeFrame, ({ frame }) => frame.length > 0),
  ...row('ClientsLost', ({ name }) => ({
    members: listOf(100_000, (i) => ({ clientId: `${name}-${i}`, group: name })),
  })),
  ...row('NoteRemotingGroups', ({ name }) => {
    const groups = listOf(20_000, (i) => `${name}-${i}`);
    return { nodeId: 99, groups, changed: groups };
  }),
  ...row('NoteQueueOwner', ({ name }) => {
    const queues = listOf(clientLimits.lockedQueuesMax, (i) => `t-${i >> 3}/${i % 8}`);
    return { group: name, clientId: name, queues, owns: true };
  }),
  ...row('NoteFilters', async ({ cluster, name }) => {
    await cluster.run('group', 'create', name);
    const filters = listOf(1_024, (i) => ({ topic: `t-${i}`, key: `TAG tag-${i}` }));
    return { clientId: name, group: name, filters };
  }),
  ...row('NoteAdvertised', () => ({ nodeId: 1, address: '127.0.0.1:1' })),
  ...row('NoteHolder', () => ({
    nodeId: 1,
    connections: Array.from({ length: 10_000 }, (_, remotePort) => ({
      localPort: 10_911,
      remoteHost: '192.0.2.1',
      remotePort,
    })),
  })),
  ...row('NoteSample', () => ({
    timeMs: 30_000,
    rows: listOf(501, (i) => ({ subject: `group ${i}`.padEnd(261, 'x'), lag: i })),
  })),
  ...row('ListMembers', manyMembers, ({ members }) => members.length === 100_000, ALONE),
  ...row('FindRemotingClients', manyMembers, (found) => found.clients.length === 100_000, ALONE),
  ...row(
    'ListPullPositions',
    async (context) => {
      // A new leader reports every queue of the broadcasting consumers that it waits for.
      await addCursors(context);
      await changeLeader(context.cluster);
      return {};
    },
    ({ positions }) => positions.length > 190_000,
    { cluster: {} },
  ),
  ...row('AttachSlave', slaveOffsets, ({ refused }) => refused === '', {
    cluster: { pair: 'SYNC_MASTER' },
  }),
  ...row('SyncMetadata', topicRecords, ({ result }) => result?.code === statusCode.OK, {
    cluster: {},
  }),
};
