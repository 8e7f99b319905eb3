/* The remoting requests that `mqadmin` and the Dashboard send to a broker. */
import { protocolLimits, type RequestName } from '@raftmq/protocol';
import { credentialsOf } from '../../harness/index.js';
import {
  heartbeatOf,
  type Fields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';
import { inParallel } from '../../large-cluster.js';
import { grpcCall, type Row, type RowContext, type Rows } from './row.js';

const QUEUES = 1_024;
const JSON_BYTES = 1024 * 1024 - 512;
const ACL_ENTRIES = 4_000;
const LITE_SUBSCRIPTIONS = 2_000;
const CONNECTIONS = 250;

interface Context extends RowContext {
  readonly client: TestRemotingClient;
  /** Opens another connection to the leader, until the row ends. */
  readonly connect: () => TestRemotingClient;
  /** Sends a request when the row has ended. */
  readonly undo: (...request: Parameters<TestRemotingClient['ok']>) => void;
}

type Request = readonly [fields: Fields, body?: object];
type Prepare = (context: Context) => Request | Promise<Request>;
type Entry = readonly [
  `${RequestName}${'' | `:${string}`}`,
  Prepare?,
  Pick<Row, 'tables' | 'cluster'>?,
];

function rowOf([name, prepare = () => [{}], options]: Entry): Row {
  const clients: TestRemotingClient[] = [];
  const undone: Parameters<Context['undo']>[] = [];
  return {
    ...options,
    async prepare(context) {
      const connect = () => clients[clients.push(context.cluster.remoting(context.leader)) - 1]!;
      const undo: Context['undo'] = (...request) => void undone.push(request);
      const client = connect();
      const request = await prepare({ ...context, client, connect, undo });
      return () => client.ok(name.split(':')[0] as RequestName, ...request);
    },
    async cleanUp({ cluster, leader }) {
      for (const client of clients.splice(0)) client.close();
      const client = cluster.remoting(leader);
      // A group cannot be deleted until the broker has seen its members disconnect.
      for (const request of undone.splice(0))
        await cluster.eventually(`${request[0]} succeeds`, () => client.ok(...request));
      client.close();
    },
  };
}

const times = <T>(length: number, item: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => item(i));

/** As many items as fit into a JSON body. */
function fullList(item: (i: number) => object): object[] {
  const items: object[] = [];
  for (let sizeBytes = 0; ;) {
    const next = item(items.length);
    if ((sizeBytes += JSON.stringify(next).length + 1) > JSON_BYTES) return items;
    items.push(next);
  }
}

function topicFields({ name: topic, undo }: Context): Fields {
  undo('DELETE_TOPIC_IN_BROKER', { topic });
  return { topic, writeQueueNums: QUEUES, perm: 6 };
}

function groupBody({ name: groupName, undo }: Context, more: object = {}): object {
  undo('DELETE_SUBSCRIPTIONGROUP', { groupName, cleanOffset: true });
  return { groupName, ...more };
}

const groupRetryPolicy = { customizedRetryPolicy: { next: times(64, () => 1_000) } };

/** A topic with the most queues, and a group that has consumed one message of each. */
async function consumedTopic(context: Context): Promise<Request> {
  const { client, name } = context;
  const fields = { topic: name, group: name, groupName: name, consumerGroup: name };
  await client.ok('UPDATE_AND_CREATE_TOPIC', topicFields(context));
  await client.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, groupBody(context));
  await inParallel(QUEUES, 256, async (queueId) => {
    await client.send(name, 'x', {}, { e: queueId });
    await client.ok('UPDATE_CONSUMER_OFFSET', { ...fields, queueId, commitOffset: 1 });
  });
  return [{ ...fields, timestamp: 0, cleanOffset: true }];
}

/** A group that has read half of the topics `t-N`. The request names them all. */
async function wideGroup(context: Context): Promise<Request> {
  const { client, name: consumerGroup } = context;
  const topics = times(5_000, (i) => `t-${i}`);
  await client.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, groupBody(context));
  await inParallel(topics.length / 2, 256, (i) =>
    client.ok('UPDATE_CONSUMER_OFFSET', {
      consumerGroup,
      topic: topics[i]!,
      queueId: 0,
      commitOffset: 0,
    }),
  );
  return [
    {
      consumerGroup,
      group: consumerGroup,
      groupName: consumerGroup,
      cleanOffset: true,
      topicList: topics.join(';'),
    },
  ];
}

/** Two messages of the largest size, with the key `k`. */
async function largeMessages(context: Context): Promise<Request> {
  const { client, name: topic } = context;
  await client.ok('UPDATE_AND_CREATE_TOPIC', { ...topicFields(context), writeQueueNums: 1 });
  const send = () =>
    client.send(topic, Buffer.alloc(protocolLimits.bodySizeBytesMax), { KEYS: 'k' });
  await send();
  const msgId = (await send()).fields['msgId']!;
  return [{ ...KEY_QUERY, topic, msgId, offset: parseInt(msgId.slice(-16), 16) }];
}

/** A consumer that responds to the broker with a body of 4 MiB. */
async function member(context: Context): Promise<Request> {
  const { connect, name } = context;
  const consumer = connect();
  groupBody(context);
  consumer.respond = () => ({ code: 0, body: Buffer.alloc(protocolLimits.bodySizeBytesMax) });
  await consumer.ok('HEART_BEAT', {}, heartbeatOf(name, name));
  return [{ consumerGroup: name, clientId: name }];
}

/** Many clients of one consumer group and 64 producer groups. The first has the most subscriptions. */
async function manyClients({ connect, name }: Context): Promise<Request> {
  const heartbeat = (i: number, subscriptionDataSet: object[], producers: number) =>
    connect().ok(
      'HEART_BEAT',
      {},
      {
        clientID: `${name}-${i}`,
        consumerDataSet: [{ groupName: name, messageModel: 'BROADCASTING', subscriptionDataSet }],
        producerDataSet: times(producers, (n) => ({ groupName: `${name}-${n}` })),
      },
    );
  const subString = times(24, (i) => `tag${i}`).join('||');
  await heartbeat(
    0,
    fullList((i) => ({
      topic: `t-${i}`,
      subString: subString + i,
      expressionType: 'TAG',
      subVersion: 1,
    })),
    0,
  );
  await inParallel(CONNECTIONS, 16, (i) => heartbeat(i + 1, [], 64));
  return [{ consumerGroup: name, producerGroup: `${name}-0` }];
}

const liteFields = (name: string): Fields => ({
  topic: 'lite',
  parentTopic: 'lite',
  group: name,
  clientId: name,
  topK: 1_000,
});

/** A group that lags in all lite topics. */
async function wildcardGroup(context: Context): Promise<Request> {
  const attributes = { 'lite.bind.topic': 'lite', 'lite.sub.wildcard': 'true' };
  await context.client.ok(
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    {},
    groupBody(context, { attributes }),
  );
  return [liteFields(context.name)];
}

async function liteClient(context: Context): Promise<Request> {
  const { cluster, leader, client, name } = context;
  await client.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, groupBody(context));
  const caller = cluster.grpc(leader, cluster.credentials, name);
  const liteTopicSet = times(LITE_SUBSCRIPTIONS, (i) => `l-${i}`);
  await grpcCall(caller, 'SyncLiteSubscription', {
    topic: { name: 'lite' },
    group: { name },
    liteTopicSet,
  })();
  caller.close();
  return [{ ...liteFields(name), liteTopic: 'l-0' }];
}

function newUser({ name: username, undo }: Context): Request {
  undo('AUTH_DELETE_USER', { username });
  return [
    { username, subject: `User:${username}` },
    { password: credentialsOf(username).secretKey },
  ];
}

/** The most entries and source addresses, in almost 1 MiB. */
function largestAcl(decision: string): object {
  const sourceIps = times(4, (i) => `2001:db8:1111:2222:3333:4444:5555:${i}/128`);
  const entries = times(ACL_ENTRIES, (i) => ({
    resource: `Topic:t-${i}`,
    actions: ['Pub', 'Sub'],
    sourceIps,
    decision,
  }));
  return { policies: [{ entries }] };
}

async function newAcl(context: Context): Promise<Request> {
  const user = newUser(context);
  await context.client.ok('AUTH_CREATE_USER', ...user);
  return [user[0], largestAcl('Allow')];
}

async function userWithAcl(context: Context): Promise<Request> {
  const acl = await newAcl(context);
  await context.client.ok('AUTH_CREATE_ACL', ...acl);
  return [acl[0], { userStatus: 'disable' }];
}

function staticTopic(context: Context): Request {
  const hosted = times(
    QUEUES,
    (queueId) => `${queueId}:${JSON.stringify([{ bname: 'broker-a', queueId }])}`,
  );
  // A long number is the worst case of the search for numeric keys.
  const epoch = '1'.repeat(450 * 1024);
  return [
    topicFields(context),
    Buffer.from(`{"epoch":${epoch},"hostedQueues":{${hosted.join()}},"totalQueues":${QUEUES}}`),
  ];
}

const KEY_QUERY = {
  key: 'k',
  maxNum: 10_000,
  beginTimestamp: 0,
  endTimestamp: Number.MAX_SAFE_INTEGER,
};
const WIDE = { tables: ['wide'] } as const;
const LITE = { tables: ['wide', 'lite'] } as const;
const BACKLOG = { tables: ['backlog'] } as const;
const OWN_CLUSTER = { cluster: {} };

/** The entries of a list have the fields that `mqadmin` always sends. */
const TOPIC_CONFIG = {
  attributes: {},
  order: false,
  perm: 6,
  readQueueNums: 8,
  topicFilterType: 'SINGLE_TAG',
  topicSysFlag: 0,
  writeQueueNums: 8,
};
const GROUP_CONFIG = {
  attributes: {},
  brokerId: 0,
  consumeBroadcastEnable: true,
  consumeEnable: true,
  consumeFromMinEnable: true,
  consumeMessageOrderly: false,
  groupRetryPolicy: { type: 'CUSTOMIZED' },
  retryMaxTimes: 16,
  retryQueueNums: 1,
  whichBrokerWhenConsumeSlowly: 1,
};

const ENTRIES: readonly Entry[] = [
  ['UPDATE_AND_CREATE_TOPIC', (context) => [topicFields(context)]],
  ['UPDATE_AND_CREATE_STATIC_TOPIC', staticTopic],
  [
    'UPDATE_AND_CREATE_TOPIC_LIST',
    () => [{}, { topicConfigList: fullList((i) => ({ ...TOPIC_CONFIG, topicName: `t-${i}` })) }],
    OWN_CLUSTER,
  ],
  ['DELETE_TOPIC_IN_BROKER', consumedTopic, WIDE],
  ['GET_TOPIC_CONFIG', () => [{ topic: 't-0' }], WIDE],
  ['GET_ALL_TOPIC_CONFIG', () => [{}], WIDE],
  ['GET_TOPIC_STATS_INFO', consumedTopic],
  ['GET_SYSTEM_TOPIC_LIST_FROM_BROKER'],
  ['QUERY_TOPIC_CONSUME_BY_WHO', () => [{ topic: 't-0' }], WIDE],

  [
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    (context) => [{}, groupBody(context, { groupRetryPolicy, retryQueueNums: QUEUES })],
  ],
  [
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST',
    () => [{}, { groupConfigList: fullList((i) => ({ ...GROUP_CONFIG, groupName: `g-${i}` })) }],
    OWN_CLUSTER,
  ],
  ['DELETE_SUBSCRIPTIONGROUP', wideGroup, WIDE],
  ['GET_SUBSCRIPTIONGROUP_CONFIG', () => [{ group: 'g-0' }], WIDE],
  ['GET_ALL_SUBSCRIPTIONGROUP_CONFIG', () => [{}], WIDE],
  [
    'SET_MESSAGE_REQUEST_MODE',
    ({ name }) => [{}, { consumerGroup: name, topic: 't-0', mode: 'POP' }],
    WIDE,
  ],
  ['GET_CONSUME_STATS', wideGroup, WIDE],
  ['GET_BROKER_CONSUME_STATS', () => [{}], WIDE],
  ['QUERY_TOPICS_BY_CONSUMER', wideGroup, WIDE],
  ['INVOKE_BROKER_TO_RESET_OFFSET', consumedTopic],

  [
    'QUERY_CONSUME_QUEUE',
    () => [{ topic: 'backlog', queueId: 0, index: 0, count: 10_000 }],
    BACKLOG,
  ],
  ['QUERY_MESSAGE', () => [{ ...KEY_QUERY, topic: 'backlog' }], BACKLOG],
  ['QUERY_MESSAGE:large', largeMessages],
  ['VIEW_MESSAGE_BY_ID', largeMessages],
  [
    'CONSUME_MESSAGE_DIRECTLY',
    async (context) => [{ ...(await largeMessages(context))[0], ...(await member(context))[0] }],
  ],
  ['GET_CONSUMER_RUNNING_INFO', member],
  ['GET_CONSUMER_CONNECTION_LIST', manyClients],
  ['GET_PRODUCER_CONNECTION_LIST', manyClients],
  ['GET_ALL_PRODUCER_INFO', manyClients],

  ['GET_BROKER_LITE_INFO', wildcardGroup, LITE],
  ['GET_PARENT_TOPIC_INFO', wildcardGroup, LITE],
  ['GET_LITE_GROUP_INFO', wildcardGroup, LITE],
  ['TRIGGER_LITE_DISPATCH', wildcardGroup, LITE],
  ['GET_LITE_TOPIC_INFO', liteClient, LITE],
  ['GET_LITE_CLIENT_INFO', liteClient, LITE],

  ['AUTH_CREATE_USER', newUser],
  ['AUTH_UPDATE_USER', userWithAcl],
  ['AUTH_DELETE_USER', userWithAcl],
  ['AUTH_GET_USER', () => [{ username: 'admin' }]],
  ['AUTH_LIST_USER'],
  ['AUTH_CREATE_ACL', newAcl],
  ['AUTH_UPDATE_ACL', async (context) => [(await userWithAcl(context))[0], largestAcl('Deny')]],
  ['AUTH_DELETE_ACL', userWithAcl],
  ['AUTH_GET_ACL', userWithAcl],
  ['AUTH_LIST_ACL', userWithAcl],

  ['GET_BROKER_CONFIG'],
  ['GET_BROKER_RUNTIME_INFO'],
  ['GET_BROKER_HA_STATUS'],
  ['VIEW_BROKER_STATS_DATA', () => [{ statsName: 'BROKER_PUT_NUMS', statsKey: '' }]],
  ['DELETE_EXPIRED_COMMITLOG', () => [{}], WIDE],
  ['CLEAN_EXPIRED_CONSUMEQUEUE', () => [{}], WIDE],
  ['CLEAN_UNUSED_TOPIC', () => [{}], WIDE],
];

export const TOOL_ROWS: Rows = {
  ...Object.fromEntries(ENTRIES.map((entry) => [`remoting/${entry[0]}`, rowOf(entry)])),
  'remoting/UPDATE_BROKER_CONFIG': {
    prepare({ cluster, leader }) {
      const body = Buffer.from('maxQueryMessages=65\n'.repeat(51));
      return () => cluster.remoting(leader).ok('UPDATE_BROKER_CONFIG', {}, body);
    },
    cleanUp: ({ cluster }) => cluster.run('config', 'unset', 'maxQueryMessages'),
  },
};
