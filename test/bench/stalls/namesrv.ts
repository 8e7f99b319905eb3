/* The requests of a NameServer in both protocols, and gRPC's health checks. */
import { ClusterSecret } from '@raftmq/auth';
import {
  DEFAULT_MAX_TOPICS,
  NAMESRV_SERVICE,
  type RegistrationAck,
  type RequestName,
} from '@raftmq/protocol';
import { HEALTH_SERVICE, loadService, RpcChannel, type RpcStream } from '@raftmq/rpc';
import { type Cluster } from '../../harness/index.js';
import { type Fields } from '../../harness/remoting-client.js';
import { inParallel } from '../../large-cluster.js';
import { grpcCall, type Row, type RowContext, type Rows } from './row.js';

/** Brokers ignore the broker groups of another cluster. */
const CLUSTER = 'other-cluster';
/** With the real broker group, the default of `maxGroups`. */
const GROUPS = 1_023;
const REPLICAS = 5;
const KV_ENTRIES = 16;
/** The entries fill the table, and a request has almost the 256 KiB that it may have. */
const KV_VALUE = 'v'.repeat(255 * 1024);
/** The share of one address, on as few connections as a NameServer allows. */
const WATCHES = { connections: 8, each: 937 };

const longName = (i: number): string => String(i).padStart(127, 't');
const topicOf = (i: number) => ({
  name: longName(i),
  type: 'NORMAL',
  readQueues: 8,
  writeQueues: 8,
  permission: 6,
});
const method = () => loadService(NAMESRV_SERVICE).get('Register')!;

function registration(group: number, nodeId: number, more: object): Buffer {
  const address = `replica-${nodeId}.group-${group}.raftmq.invalid:8081`;
  return method().request.encode({
    cluster: CLUSTER,
    brokerGroup: `group-${group}`,
    nodeId,
    startedAtMs: 1,
    grpcAddress: address,
    remotingAddress: address,
    metricsAddress: address,
    raftAddress: address,
    ...more,
  });
}

const mostTopics = (group = 0): Buffer =>
  registration(group, 0, {
    topics: Array.from({ length: DEFAULT_MAX_TOPICS }, (_, i) => topicOf(i)),
  });
const mostGroups = (): Buffer[] =>
  Array.from({ length: GROUPS * REPLICAS }, (_, i) =>
    registration(Math.floor(i / REPLICAS), i % REPLICAS, { topics: [topicOf(0)] }),
  );

/** Those of the current row. Ending a stream removes its registrations. */
const streams: RpcStream<Buffer, Buffer>[] = [];
const channels: RpcChannel[] = [];

function brokerChannel({ nameserver, secretFile }: Cluster): RpcChannel {
  const sign = new ClusterSecret(secretFile).signCall;
  channels.push(new RpcChannel({ address: nameserver.grpc, tls: null, sign }));
  return channels.at(-1)!;
}

/** Opens a Register stream. The returned function resolves when a registration is accepted. */
function openRegister(cluster: Cluster): (bytes: Buffer) => Promise<void> {
  const stream = brokerChannel(cluster).bidi(method().path, { deadlineMs: null });
  streams.push(stream);
  const waiting: ((refusal: string) => void)[] = [];
  stream.listen({
    message: (bytes) =>
      waiting.shift()!((method().response.decode(bytes) as RegistrationAck).refused),
    closed: (failure) =>
      waiting.forEach((settle) => settle(`the stream closed: ${failure?.message}`)),
  });
  return async (bytes) => {
    stream.write(bytes);
    const refusal = await new Promise<string>((settle) => waiting.push(settle));
    if (refusal !== '') throw new Error(refusal);
  };
}

function groupsGone(cluster: Cluster): Promise<unknown> {
  const count = () => cluster.metricSum(/^raftmq_namesrv_groups/, [cluster.nameserver]);
  return cluster.eventually('the registrations are removed', async () => (await count()) <= 1);
}

function closeChannels({ cluster }: RowContext): Promise<unknown> {
  for (const stream of streams.splice(0)) stream.fail(new Error('the row has ended'));
  for (const channel of channels.splice(0)) channel.close();
  return groupsGone(cluster);
}

/** A row that runs while these registrations are in the route table. */
function withRoutes(registrations: () => Buffer[], prepare: Row['prepare']): Row {
  return {
    async prepare(context) {
      const all = registrations();
      const register = openRegister(context.cluster);
      await inParallel(all.length, 256, (i) => register(all[i]!));
      return prepare(context);
    },
    cleanUp: closeChannels,
  };
}

function remoting(name: RequestName, fields: Fields = {}, body = ''): Row['prepare'] {
  return ({ cluster }) =>
    async () => {
      const client = cluster.remoting(cluster.nameserver);
      await client.ok(name, fields, Buffer.from(body)).finally(() => client.close());
    };
}

function grpc(name: string, request: object = {}): Row['prepare'] {
  return ({ cluster }) =>
    grpcCall({ channel: brokerChannel(cluster), headers: {} }, name, request, NAMESRV_SERVICE);
}

function withFullKv(name: RequestName, more: Fields = {}): Row {
  const each = (context: RowContext, request: RequestName, value: string) =>
    inParallel(KV_ENTRIES, 1, async (key) =>
      (await remoting(request, { namespace: 'n', key, value })(context))(),
    );
  return {
    async prepare(context) {
      await each(context, 'PUT_KV_CONFIG', KV_VALUE);
      return remoting(name, { namespace: 'n', key: 0, ...more })(context);
    },
    cleanUp: (context) => each(context, 'DELETE_KV_CONFIG', ''),
  };
}

/** Calls the leader and the NameServer. */
function health(name: string): Row {
  return {
    prepare({ cluster, leader }) {
      const calls = [leader, cluster.nameserver].map((node) =>
        grpcCall(cluster.grpc(node), name, {}, HEALTH_SERVICE),
      );
      return () => Promise.all(calls.map((call) => call()));
    },
  };
}

async function mostWatches(context: RowContext): Promise<void> {
  for (let i = 0; i < WATCHES.connections; i++) {
    const channel = brokerChannel(context.cluster);
    await inParallel(WATCHES.each, 128, () => {
      const stream = channel.bidi(`/${HEALTH_SERVICE}/Watch`, { deadlineMs: null });
      streams.push(stream);
      stream.write(Buffer.alloc(0));
      return new Promise((message, closed) => stream.listen({ message, closed }));
    });
  }
}

const none = (): Buffer[] => [];
const threeFullGroups = (): Buffer[] => [0, 1, 2].map(mostTopics);

const REMOTING: readonly (readonly [
  RequestName,
  routes: () => Buffer[],
  Fields?,
  body?: string,
])[] = [
  ['GET_ROUTEINFO_BY_TOPIC', mostGroups, { topic: longName(0) }],
  ['GET_BROKER_CLUSTER_INFO', mostGroups],
  ['GET_SYSTEM_TOPIC_LIST_FROM_NS', mostGroups],
  ['GET_ALL_TOPIC_LIST_FROM_NAMESERVER', threeFullGroups],
  ['GET_TOPICS_BY_CLUSTER', threeFullGroups, { cluster: CLUSTER }],
  ['WIPE_WRITE_PERM_OF_BROKER', mostGroups, { brokerName: 'group-0' }],
  ['ADD_WRITE_PERM_OF_BROKER', mostGroups, { brokerName: 'group-0' }],
  ['DELETE_TOPIC_IN_NAMESRV', none, { topic: longName(0) }],
  ['GET_NAMESRV_CONFIG', none],
  ['UPDATE_NAMESRV_CONFIG', none, {}, 'orderMessageEnable=false'],
];

export const NAMESRV_ROWS: Rows = {
  'namesrv/Register': withRoutes(none, ({ cluster }) => {
    const all = threeFullGroups();
    return () => Promise.all(all.map((bytes) => openRegister(cluster)(bytes)));
  }),
  'namesrv/Register:changes': withRoutes(none, async ({ cluster }) => {
    const register = openRegister(cluster);
    await register(mostTopics());
    const change = (i: number) => ({
      topicsUnchanged: true,
      topicsVersion: i + 1,
      changedTopics: [longName(i)],
    });
    return () => inParallel(20, 20, (i) => register(registration(0, 0, change(i))));
  }),
  'namesrv/Register:close': withRoutes(mostGroups, (context) => () => closeChannels(context)),
  'background/namesrv-expiry': {
    ...withRoutes(
      mostGroups,
      ({ cluster }) =>
        () =>
          groupsGone(cluster),
    ),
    cluster: { replicas: 1, nameserver: { brokerExpiryMs: 3_000, scanIntervalMs: 1_000 } },
  },
  'namesrv/GetTopicRoute': withRoutes(mostGroups, grpc('GetTopicRoute', { topic: longName(0) })),
  'namesrv/GetCluster': withRoutes(mostGroups, grpc('GetCluster', { withAbsentPairs: true })),
  'namesrv/GetClientNetwork': withRoutes(mostGroups, grpc('GetClientNetwork')),
  'namesrv/ReserveTerm': withRoutes(mostGroups, grpc('ReserveTerm')),
  'namesrv/GetDebugInfo': withRoutes(mostGroups, grpc('GetDebugInfo')),
  ...Object.fromEntries(
    REMOTING.map(([name, routes, ...request]) => [
      `namesrv/${name}`,
      withRoutes(routes, remoting(name, ...request)),
    ]),
  ),
  'namesrv/PUT_KV_CONFIG': withFullKv('PUT_KV_CONFIG', { value: KV_VALUE }),
  'namesrv/GET_KV_CONFIG': withFullKv('GET_KV_CONFIG'),
  'namesrv/GET_KVLIST_BY_NAMESPACE': withFullKv('GET_KVLIST_BY_NAMESPACE'),
  'namesrv/DELETE_KV_CONFIG': withFullKv('DELETE_KV_CONFIG'),
  'health/Check': health('Check'),
  'health/List': health('List'),
  'health/Watch': withRoutes(none, (context) => () => mostWatches(context)),
};
