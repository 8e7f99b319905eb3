/* The largest registrations of clients, and queue locks. */
import { clientLimits, clientType, filterType } from '@raftmq/protocol';
import { heartbeatOf } from '../../harness/remoting-client.js';
import { inParallel } from '../../large-cluster.js';
import {
  consumerRow,
  LARGEST_FILTER,
  QUEUES_MAX,
  times,
  type ConsumerContext,
} from './consumer-fixture.js';
import { grpcCall, type Row, type Rows } from './row.js';

const { heartbeatGroupsMax, heartbeatSubscriptionsMax, lockedQueuesMax, settingsEntriesMax } =
  clientLimits;
const MEMBERS = 1_000;

/** Subscriptions that fill almost 1 MiB. */
const largest = (type: 'TAG' | 'SQL') =>
  times(60, (i) => ({ topic: `t-${i}`, type, expression: LARGEST_FILTER[type](i) }));
const most = (count: number): ReturnType<typeof largest> =>
  times(count, (i) => ({ topic: `t-${i}`, type: 'SQL', expression: `a > ${i} AND b IN ('x')` }));
type Subscriptions = () => ReturnType<typeof largest>;

function heartbeatBody(clientID: string, groups: string[], subscriptions: Subscriptions): object {
  const subscriptionDataSet = subscriptions().map(({ topic, type, expression }) => ({
    topic,
    expressionType: type === 'SQL' ? 'SQL92' : type,
    subString: expression,
  }));
  return {
    clientID,
    consumerDataSet: groups.map((groupName) => ({ groupName, subscriptionDataSet })),
  };
}

const heartbeat = (subscriptions: Subscriptions): Row =>
  consumerRow(({ remoting, name }) => async () => {
    await remoting.ok('HEART_BEAT', {}, heartbeatBody(name, [name], subscriptions));
    await remoting.ok('UNREGISTER_CLIENT', { clientID: name, consumerGroup: name });
  });

/** Registers eight clients in the most groups, and disconnects them. */
async function manyGroups({ connect, name }: ConsumerContext) {
  const groups = times(heartbeatGroupsMax, (i) => `${name}-${i}`);
  await inParallel(groups.length / 16, 128, async (i) => {
    const client = connect();
    const some = groups.slice(i * 16, (i + 1) * 16);
    await client.ok(
      'HEART_BEAT',
      {},
      heartbeatBody(name, some, () => []),
    );
    client.close();
  });
  const subscriptions = () => most(heartbeatSubscriptionsMax / groups.length);
  return async () => {
    const clients = times(8, () => connect());
    for (const [i, client] of clients.entries())
      await client.ok('HEART_BEAT', {}, heartbeatBody(`c-${i}`, groups, subscriptions));
    for (const client of clients) client.close();
  };
}

/** A request in a large group. */
const inLargeGroup = (request: (context: ConsumerContext) => Promise<unknown>): Row =>
  consumerRow(
    async (context) => {
      const { remoting, connect, name } = context;
      await inParallel(MEMBERS, 128, (i) =>
        connect().ok('HEART_BEAT', {}, heartbeatOf(`${name}-${i}`, name)),
      );
      await remoting.ok('HEART_BEAT', {}, heartbeatOf(name, name));
      return () => request(context);
    },
    { queues: QUEUES_MAX },
  );

function lockBody(consumerGroup: string): object {
  const mqSet = times(lockedQueuesMax, (i) => ({
    topic: `t-${Math.floor(i / QUEUES_MAX)}`,
    brokerName: 'broker-a',
    queueId: i % QUEUES_MAX,
  }));
  return { consumerGroup, clientId: 'c', mqSet };
}

/** Takes, renews and releases the most locks in each group. Twenty groups almost fill the table. */
const locks = (groups: number): Row =>
  consumerRow(({ remoting, name }) => async () => {
    const bodies = times(groups, (i) => lockBody(`${name}-${i}`));
    for (const body of [...bodies, bodies[0]]) await remoting.ok('LOCK_BATCH_MQ', {}, body);
    for (const body of bodies) await remoting.ok('UNLOCK_BATCH_MQ', {}, body);
  });

async function sendSettings({ grpc }: ConsumerContext, settings: object): Promise<void> {
  const outcome = await grpc.outcome('Telemetry', { settings });
  if (!outcome.startsWith('20000')) throw new Error(outcome);
}

function subscribe(context: ConsumerContext, all: Subscriptions): Promise<void> {
  const subscriptions = all().map(({ topic, type, expression }) => ({
    topic: { name: topic },
    expression: { type: filterType[type], expression },
  }));
  const subscription = { group: { name: context.name }, subscriptions };
  return sendSettings(context, { clientType: clientType.SIMPLE_CONSUMER, subscription });
}

const telemetry = (subscriptions: Subscriptions): Row =>
  consumerRow(async (context) => {
    await grpcCall(context.grpc, 'UpdateOffset', context.names())();
    return () => subscribe(context, subscriptions);
  });

const afterSettings = (method: string): Row =>
  consumerRow(async (context) => {
    await subscribe(context, () => most(settingsEntriesMax));
    return grpcCall(context.grpc, method, context.names());
  });

export const CLIENT_ROWS: Rows = {
  'remoting/HEART_BEAT:subscriptions': heartbeat(() => most(heartbeatSubscriptionsMax)),
  'remoting/HEART_BEAT:tags': heartbeat(() => largest('TAG')),
  'remoting/HEART_BEAT:sql': heartbeat(() => largest('SQL')),
  'remoting/HEART_BEAT:groups': consumerRow(manyGroups, { cluster: {} }),
  'remoting/UNREGISTER_CLIENT': inLargeGroup(({ remoting, name }) =>
    remoting.ok('UNREGISTER_CLIENT', { clientID: name, consumerGroup: name }),
  ),
  'remoting/GET_CONSUMER_LIST_BY_GROUP': inLargeGroup(({ remoting, name }) =>
    remoting.ok('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: name }),
  ),
  'remoting/QUERY_ASSIGNMENT': inLargeGroup(({ remoting, name }) =>
    remoting.ok('QUERY_ASSIGNMENT', {}, { topic: name, consumerGroup: name, clientId: name }),
  ),
  'remoting/CHECK_CLIENT_CONFIG': consumerRow(({ remoting }) => {
    const subscriptionData = { expressionType: 'SQL92', subString: LARGEST_FILTER.SQL(-1) };
    return () => remoting.ok('CHECK_CLIENT_CONFIG', {}, { subscriptionData });
  }),
  'remoting/LOCK_BATCH_MQ': locks(20),
  'remoting/UNLOCK_BATCH_MQ': locks(1),
  'grpc/Telemetry:subscriptions': telemetry(() => most(settingsEntriesMax)),
  'grpc/Telemetry:tags': telemetry(() => largest('TAG')),
  'grpc/Telemetry:sql': telemetry(() => largest('SQL')),
  'grpc/Telemetry:producer': consumerRow((context) => {
    const topics = times(settingsEntriesMax, (i) => ({ name: `t-${i}`.padEnd(127, 'x') }));
    return () => sendSettings(context, { clientType: clientType.PRODUCER, publishing: { topics } });
  }),
  'grpc/Heartbeat': afterSettings('Heartbeat'),
  'grpc/NotifyClientTermination': afterSettings('NotifyClientTermination'),
};
