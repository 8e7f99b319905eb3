/* The requests of consumers in both protocols. */
import {
  consumeLimits,
  liteAction,
  messagesIn,
  responseCode,
  settingsDefaults,
  type RequestName,
} from '@raftmq/protocol';
import { pullFields, type Fields } from '../../harness/remoting-client.js';
import { CLIENT_ROWS } from './consumer-clients.js';
import {
  consumerRow,
  fill,
  lease,
  QUEUES_MAX,
  RECEIVE,
  sqlExpression,
  streamed,
  times,
  type ConsumerContext,
} from './consumer-fixture.js';
import { POLL_ROWS } from './consumer-polls.js';
import { grpcCall, type Row, type Rows } from './row.js';

const { ackEntriesMax, batchSizeMax, pullBatchSizeMax } = consumeLimits;
const RESPONSE_BYTES = 4_000_000;
const PROPERTY_BYTES = 32_000;
const POP = { queueId: -1, invisibleTime: 60_000, pollTime: 1_000 };
const WIDE = { queues: QUEUES_MAX };
const BACKLOG = { tables: ['backlog'] } as const;
const LITE = { tables: ['lite'] } as const;

/** A request that reads `count` messages, which fill a response, from a topic with the most queues. */
const reading = (count: number, read: (context: ConsumerContext) => Promise<unknown>): Row =>
  consumerRow(async (context) => {
    await fill(context, count, Math.floor(RESPONSE_BYTES / count));
    return () => read(context);
  }, WIDE);

const remotingRead = (request: RequestName, more: Fields = {}): Row =>
  reading(batchSizeMax, ({ remoting, name }) =>
    remoting.ok(request, { ...pullFields(name), ...more }),
  );

/** The heaviest SQL filter, over many messages and over the longest properties. Nothing matches. */
const filtering = (read: (context: ConsumerContext, topic: string) => Promise<unknown>): Row =>
  consumerRow(async (context) => {
    await fill(context, 128, 1, PROPERTY_BYTES);
    return () => Promise.all([read(context, 'backlog'), read(context, context.name)]);
  }, BACKLOG);

const grpcFilter = (method: string): Row =>
  filtering(({ grpc, names }, topic) =>
    streamed(grpc, method, { ...names(topic), ...RECEIVE, filterExpression: sqlExpression }),
  );

const remotingOffset = (request: RequestName): Row =>
  consumerRow(({ remoting, name }) => {
    const queue = { consumerGroup: name, topic: 'backlog', queueId: 0 };
    const commit = { ...queue, commitOffset: 100_000 };
    return async () => {
      await remoting.ok('UPDATE_CONSUMER_OFFSET', commit);
      await remoting.ok(request, { ...commit, timestamp: 1 });
    };
  }, BACKLOG);

const grpcOffset = (method: string, more: object = {}): Row =>
  consumerRow(async ({ grpc, names }) => {
    await grpcCall(grpc, 'UpdateOffset', names('backlog'))();
    return grpcCall(grpc, method, { ...names('backlog'), ...more });
  }, BACKLOG);

/** A request about one delivered message of the largest size. */
const remotingReceipt = (request: RequestName): Row =>
  consumerRow(async (context) => {
    const { remoting, name } = context;
    const sent = await fill(context, 1, RESPONSE_BYTES, PROPERTY_BYTES);
    const fields = { ...pullFields(name), ...POP };
    const [message] = messagesIn(await remoting.ok('POP_MESSAGE', fields));
    const extraInfo = message!.properties.get('POP_CK')!;
    const offset = parseInt(sent.fields['msgId']!.slice(-16), 16);
    return () => remoting.ok(request, { ...fields, extraInfo, offset, group: name });
  });

const batchAck: Row = consumerRow(async (context) => {
  const { remoting, name } = context;
  const fields = { ...pullFields(name), ...POP };
  const acks: object[] = [];
  await fill(context, ackEntriesMax, 1);
  while (acks.length < ackEntriesMax)
    for (const { properties } of messagesIn(await remoting.ok('POP_MESSAGE', fields))) {
      const [so, , , rq, , , q] = properties.get('POP_CK')!.split(' ').map(Number);
      acks.push({ c: name, t: name, so, q, rq, b: [1] });
    }
  return () => remoting.ok('BATCH_ACK_MESSAGE', {}, { acks });
});

const grpcReceipt = (method: string): Row =>
  consumerRow(async (context) => {
    await fill(context, 1, RESPONSE_BYTES, PROPERTY_BYTES);
    const [entry] = await lease(context, 1);
    return grpcCall(context.grpc, method, { ...context.names(), ...entry, ...RECEIVE });
  });

async function createGroup({ cluster, name }: ConsumerContext, options: string): Promise<void> {
  const { code, stderr } = await cluster.cli(`group create ${name} ${options}`);
  if (code !== 0) throw new Error(stderr);
}

/** In the topic `lite`, each acknowledgment has a lease and a queue of its own. */
const acks = (topic: 'backlog' | 'lite'): Row =>
  consumerRow(
    async (context) => {
      if (topic === 'lite') await createGroup(context, '--lite-wildcard true');
      const entries = (await lease(context, ackEntriesMax, topic)).slice(0, ackEntriesMax);
      return grpcCall(context.grpc, 'AckMessage', { ...context.names(topic), entries });
    },
    { tables: [topic] },
  );

/** A poll over 100,000 lite topics that all wait for an acknowledgment. */
async function waitingLiteTopics(context: ConsumerContext) {
  const { grpc, names, name } = context;
  await createGroup(context, '--lite-wildcard true');
  for (let batch = 0; batch < 50; batch++) {
    const messages = times(2_000, (i) => {
      const systemProperties = { messageId: `${batch}-${i}`, liteTopic: `${batch}-${i}` };
      return { topic: { name }, systemProperties, body: Buffer.from('body') };
    });
    await grpcCall(grpc, 'SendMessage', { messages })();
  }
  await lease(context, 100_000);
  return () => streamed(grpc, 'ReceiveMessage', { ...names(), ...RECEIVE });
}

export const CONSUMER_ROWS: Rows = {
  ...CLIENT_ROWS,
  'remoting/PULL_MESSAGE': remotingRead('PULL_MESSAGE'),
  'remoting/PULL_MESSAGE:sql': filtering(async ({ remoting, name }, topic) => {
    const filter = { expressionType: 'SQL92', subscription: sqlExpression.expression };
    const fields = { ...pullFields(name), ...filter, topic };
    const { code, remark } = await remoting.call('PULL_MESSAGE', fields);
    if (code !== responseCode.PULL_RETRY_IMMEDIATELY) throw new Error(`${code}: ${remark}`);
  }),
  'remoting/LITE_PULL_MESSAGE': remotingRead('LITE_PULL_MESSAGE'),
  'remoting/POP_MESSAGE': remotingRead('POP_MESSAGE', POP),
  'remoting/ACK_MESSAGE': remotingReceipt('ACK_MESSAGE'),
  'remoting/BATCH_ACK_MESSAGE': batchAck,
  'remoting/CHANGE_MESSAGE_INVISIBLETIME': remotingReceipt('CHANGE_MESSAGE_INVISIBLETIME'),
  'remoting/CONSUMER_SEND_MSG_BACK': remotingReceipt('CONSUMER_SEND_MSG_BACK'),
  'remoting/QUERY_CONSUMER_OFFSET': remotingOffset('QUERY_CONSUMER_OFFSET'),
  'remoting/UPDATE_CONSUMER_OFFSET': remotingOffset('UPDATE_CONSUMER_OFFSET'),
  'remoting/GET_MIN_OFFSET': remotingOffset('GET_MIN_OFFSET'),
  'remoting/GET_MAX_OFFSET': remotingOffset('GET_MAX_OFFSET'),
  'remoting/SEARCH_OFFSET_BY_TIMESTAMP': remotingOffset('SEARCH_OFFSET_BY_TIMESTAMP'),
  'remoting/GET_EARLIEST_MSG_STORETIME': remotingOffset('GET_EARLIEST_MSG_STORETIME'),
  'grpc/QueryRoute': consumerRow(({ grpc, names }) => grpcCall(grpc, 'QueryRoute', names()), WIDE),
  'grpc/QueryAssignment': consumerRow(async (context) => {
    await createGroup(context, '--fifo');
    return grpcCall(context.grpc, 'QueryAssignment', context.names());
  }, WIDE),
  'grpc/ReceiveMessage': reading(batchSizeMax, (context) => lease(context, batchSizeMax)),
  'grpc/ReceiveMessage:sql': grpcFilter('ReceiveMessage'),
  'grpc/ReceiveMessage:lite': consumerRow(waitingLiteTopics, { type: 'LITE' }),
  'grpc/PullMessage': reading(pullBatchSizeMax, ({ grpc, names }) =>
    streamed(grpc, 'PullMessage', { ...names(), batchSize: pullBatchSizeMax }),
  ),
  'grpc/PullMessage:sql': grpcFilter('PullMessage'),
  'grpc/AckMessage': acks('backlog'),
  'grpc/AckMessage:lite': acks('lite'),
  'grpc/ChangeInvisibleDuration': grpcReceipt('ChangeInvisibleDuration'),
  'grpc/ForwardMessageToDeadLetterQueue': grpcReceipt('ForwardMessageToDeadLetterQueue'),
  'grpc/SyncLiteSubscription': consumerRow(({ grpc, names }) => {
    const liteTopicSet = times(settingsDefaults.liteSubscriptionQuota, (i) => `l-${i}`);
    const offsetOption = { timestamp: Date.now() };
    const change = { action: liteAction.COMPLETE_ADD, liteTopicSet, offsetOption };
    return grpcCall(grpc, 'SyncLiteSubscription', { ...names('lite'), ...change });
  }, LITE),
  'grpc/UpdateOffset': grpcOffset('UpdateOffset', { offset: 100_000 }),
  'grpc/GetOffset': grpcOffset('GetOffset'),
  'grpc/QueryOffset': grpcOffset('QueryOffset', {
    queryOffsetPolicy: 2,
    timestamp: { seconds: 1 },
  }),
  ...POLL_ROWS,
};
