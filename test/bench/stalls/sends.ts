/* The largest sends of both protocols, and the requests that end or forward them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeSendPart, protocolLimits, responseCode, sysFlag } from '@raftmq/protocol';
import { type Cluster } from '../../harness/index.js';
import { sendFields, type Fields } from '../../harness/remoting-client.js';
import { grpcCall, type Row, type RowContext, type Rows, type Work } from './row.js';

const { bodySizeBytesMax, messagesPerSendMax, sendBodiesSizeBytesMax, keysPerSendMax } =
  protocolLimits;
const { pendingMessagesPerSendMax, pendingSendSizeBytesMax } = protocolLimits;
/** The most that the test's remoting client has in flight. They fill many reads. */
const PIPELINED = 4_096;
const OBSERVED_MS = 3_000;
const TWO_GROUPS = { groups: 2, replicas: 1 };

type TopicType = Parameters<Cluster['createTopic']>[1];
type Prepare = (context: RowContext) => Promise<Work> | Work;

const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));
const largestBody = (): Buffer => Buffer.alloc(bodySizeBytesMax, 'x');
const tomorrow = () => ({
  deliveryTimestamp: { seconds: Math.floor(Date.now() / 1_000) + 86_400 },
});
const half = () => ({ messageType: 'TRANSACTION' });

/** A row with a topic of its own, whose queue must have `count` messages afterward. */
function storing(type: TopicType, count: number, prepare: Prepare): Row {
  return {
    async prepare(context) {
      await context.cluster.createTopic(context.name, type);
      return prepare(context);
    },
    async cleanUp({ cluster, name }) {
      let stored = 0;
      for (const group of cluster.groups) {
        const client = cluster.remoting(await cluster.leader(group));
        const { fields } = await client.ok('GET_MAX_OFFSET', { topic: name, queueId: 0 });
        stored += Number(fields['offset']);
        client.close();
      }
      await cluster.admin.topics.delete(name);
      if (stored !== count) throw new Error(`${stored} of ${count} messages are stored`);
    },
  };
}

/** Sends the row's requests to a follower, which forwards them. */
function forwarded(row: Row): Row {
  return {
    ...row,
    prepare: async (context) =>
      row.prepare({ ...context, leader: await context.cluster.follower() }),
  };
}

/** A batch of almost 4 MiB. */
function batch(
  count: number,
  propertiesOf: (i: number) => Record<string, string>,
  type?: TopicType,
): Row {
  const part = (i: number, bodyBytes: number): Buffer => {
    const properties = new Map(Object.entries(propertiesOf(i)));
    return encodeSendPart({ flag: 0, body: Buffer.alloc(bodyBytes, 'x'), properties });
  };
  return storing(type, count, ({ cluster, leader, name }) => {
    const bodyBytes = Math.floor(bodySizeBytesMax / count) - part(count, 0).length;
    const body = Buffer.concat(times(count, (i) => part(i, bodyBytes)));
    const client = cluster.remoting(leader);
    return () => client.ok('SEND_BATCH_MESSAGE', sendFields(name), body);
  });
}

interface CallShape {
  readonly count?: number;
  readonly bodiesBytes?: number;
  readonly userProperties?: object;
}

/** By default, the most messages and the most bytes of bodies in one call. */
function sendCall(
  { cluster, leader, name }: RowContext,
  fieldsOf: (i: number) => object,
  shape: CallShape,
) {
  const {
    count = messagesPerSendMax,
    bodiesBytes = sendBodiesSizeBytesMax,
    userProperties,
  } = shape;
  const body = Buffer.alloc(bodiesBytes / count, 'x');
  const messages = times(count, (i) => {
    const systemProperties = { messageId: `id-${i}`, ...fieldsOf(i) };
    return { topic: { name }, systemProperties, userProperties, body };
  });
  return grpcCall(cluster.grpc(leader), 'SendMessage', { messages });
}

function grpcSend(
  type: TopicType,
  fieldsOf: (i: number) => object = () => ({}),
  shape: CallShape = {},
): Row {
  const isPending = type === 'DELAY' || type === 'TRANSACTION';
  const count = isPending ? 0 : (shape.count ?? messagesPerSendMax);
  return storing(type, count, (context) => sendCall(context, fieldsOf, shape));
}

function mostKeys(count: number): Row {
  const keys = times(keysPerSendMax / count, () => 'k');
  return grpcSend('NORMAL', () => ({ keys }), { count, bodiesBytes: count });
}

function mostProperties(count: number, valueBytes: number): CallShape {
  const pairs = times(
    protocolLimits.userPropertiesMax,
    (i) => [`p${i}`, 'v'.repeat(valueBytes)] as const,
  );
  return { count, bodiesBytes: count, userProperties: Object.fromEntries(pairs) };
}

/** Sends the largest message, and measures a call about it. */
function grpcAfterSend(method: 'EndTransaction' | 'RecallMessage'): Row {
  const commits = method === 'EndTransaction';
  return storing(commits ? 'TRANSACTION' : 'DELAY', Number(commits), async (context) => {
    const { cluster, leader, name } = context;
    const shape = { count: 1, bodiesBytes: bodySizeBytesMax };
    const { entries } = await sendCall(context, commits ? half : tomorrow, shape)();
    const request = { ...(entries as object[])[0], topic: { name }, resolution: 'COMMIT' };
    return grpcCall(cluster.grpc(leader), method, request);
  });
}

/** The header with the short and the long field names, which suits both versions of a request. */
function bothHeaders(topic: string, properties: Fields): Fields {
  const short = sendFields(topic, properties);
  const fixed = { producerGroup: 'senders', queueId: 0, sysFlag: 0, bornTimestamp: 1, flag: 0 };
  return { ...short, ...fixed, topic, properties: short['i']! };
}

function single(request: 'SEND_MESSAGE' | 'SEND_MESSAGE_V2'): Row {
  return storing('NORMAL', 1, ({ cluster, leader, name }) => {
    const fields = bothHeaders(name, { KEYS: 'k '.repeat(16_000) });
    return () => cluster.remoting(leader).ok(request, fields, largestBody());
  });
}

function reply(request: 'SEND_REPLY_MESSAGE' | 'SEND_REPLY_MESSAGE_V2'): Row {
  return storing('NORMAL', 1, async ({ cluster, leader, name }) => {
    const client = cluster.remoting(leader);
    const properties = { REPLY_TO_CLIENT: name, CORRELATION_ID: name };
    await client.send(name, 'request', properties);
    return () => client.ok(request, bothHeaders(name, properties), largestBody());
  });
}

const remotingPipeline = storing('NORMAL', PIPELINED + 1, async ({ cluster, leader, name }) => {
  const client = cluster.remoting(leader);
  await client.send(name, 'first');
  return () => Promise.all(times(PIPELINED, () => client.send(name, 'x')));
});

function grpcPipeline(count: number, messagesPerCall: number): Row {
  return storing('FIFO', count * messagesPerCall, async ({ cluster, leader, name }) => {
    const caller = cluster.grpc(leader);
    const calls = times(count, (call) => {
      const messages = times(messagesPerCall, (i) => {
        const systemProperties = { messageId: `${call}-${i}`, messageGroup: 'g' };
        return { topic: { name }, systemProperties, body: Buffer.from('x') };
      });
      return grpcCall(caller, 'SendMessage', { messages });
    });
    await calls.pop()!();
    return () => Promise.all(calls.map((call) => call()));
  });
}

const javaBatch = batch(42_000, (i) => ({
  UNIQ_KEY: i.toString(16).padStart(32, 'F'),
  WAIT: 'true',
}));
const liteTopicsBatch = batch(100_000, (i) => ({ __LITE_TOPIC: i.toString(36) }), 'LITE');
const fifoSend = grpcSend('FIFO', (i) => ({ messageGroup: `group-${i}` }));
const pendingBodies = {
  count: pendingMessagesPerSendMax,
  bodiesBytes: pendingSendSizeBytesMax - 256 * pendingMessagesPerSendMax,
};
const pendingProperties = mostProperties(pendingMessagesPerSendMax, 56);

export const SEND_ROWS: Rows = {
  'background/idle': { prepare: () => () => sleep(OBSERVED_MS) },
  'remoting/HEART_BEAT:anonymous': {
    prepare({ cluster, leader }) {
      const consumerDataSet = times(45_000, (i) => ({ groupName: `g${i}` }));
      const body = Buffer.from(JSON.stringify({ clientID: 'anonymous', consumerDataSet }));
      return async () => {
        const client = cluster.remoting(leader, null);
        for (const endMs = performance.now() + OBSERVED_MS; performance.now() < endMs;) {
          const { code } = await client.call('HEART_BEAT', {}, body);
          if (code === responseCode.SUCCESS) throw new Error('the heartbeat was accepted');
        }
        client.close();
      };
    },
  },
  'remoting/SEND_BATCH_MESSAGE:42000': javaBatch,
  'remoting/SEND_BATCH_MESSAGE:180000': batch(180_000, () => ({})),
  'remoting/SEND_BATCH_MESSAGE:keys': batch(keysPerSendMax / 8, () => ({
    KEYS: 'a b c d e f g h',
  })),
  'remoting/SEND_BATCH_MESSAGE:dense-keys': batch(32, () => ({ KEYS: 'k '.repeat(16_000) })),
  'remoting/SEND_BATCH_MESSAGE:one-lite-topic': batch(
    110_000,
    () => ({ __LITE_TOPIC: 'l' }),
    'LITE',
  ),
  'remoting/SEND_BATCH_MESSAGE:lite-topics': liteTopicsBatch,
  'remoting/SEND_BATCH_MESSAGE:split': { ...liteTopicsBatch, cluster: TWO_GROUPS },
  'remoting/SEND_MESSAGE': single('SEND_MESSAGE'),
  'remoting/SEND_MESSAGE_V2': single('SEND_MESSAGE_V2'),
  'remoting/SEND_MESSAGE_V2:pipelined': remotingPipeline,
  'remoting/SEND_REPLY_MESSAGE': reply('SEND_REPLY_MESSAGE'),
  'remoting/SEND_REPLY_MESSAGE_V2': reply('SEND_REPLY_MESSAGE_V2'),
  'remoting/END_TRANSACTION': storing('TRANSACTION', 1, async ({ cluster, leader, name }) => {
    const client = cluster.remoting(leader);
    const properties = { UNIQ_KEY: name, TRAN_MSG: 'true', PGROUP: 'senders' };
    const sent = await client.send(name, largestBody(), properties, {
      f: sysFlag.TRANSACTION_PREPARED,
    });
    return () =>
      client.ok('END_TRANSACTION', {
        producerGroup: 'senders',
        msgId: name,
        tranStateTableOffset: sent.fields['queueOffset']!,
        commitOrRollback: sysFlag.TRANSACTION_COMMIT,
      });
  }),
  'remoting/RECALL_MESSAGE': storing('DELAY', 0, async ({ cluster, leader, name }) => {
    const client = cluster.remoting(leader);
    const { fields } = await client.send(name, largestBody(), { TIMER_DELAY_SEC: 3_600 });
    return () =>
      client.ok('RECALL_MESSAGE', { topic: name, recallHandle: fields['recallHandle']! });
  }),
  'grpc/SendMessage': grpcSend('NORMAL'),
  'grpc/SendMessage:bodies': grpcSend('NORMAL', undefined, { count: 8 }),
  'grpc/SendMessage:keys': mostKeys(messagesPerSendMax),
  'grpc/SendMessage:dense-keys': mostKeys(64),
  'grpc/SendMessage:properties': grpcSend(
    'NORMAL',
    undefined,
    mostProperties(messagesPerSendMax, 40),
  ),
  'grpc/SendMessage:fifo': fifoSend,
  'grpc/SendMessage:split': { ...fifoSend, cluster: TWO_GROUPS },
  'grpc/SendMessage:lite': grpcSend('LITE', (i) => ({ liteTopic: `l-${i}` })),
  'grpc/SendMessage:priority': grpcSend('PRIORITY', (priority) => ({ priority })),
  'grpc/SendMessage:delayed': grpcSend('DELAY', tomorrow, pendingBodies),
  'grpc/SendMessage:delayed-properties': grpcSend('DELAY', tomorrow, pendingProperties),
  'grpc/SendMessage:transaction': grpcSend('TRANSACTION', half, pendingBodies),
  'grpc/SendMessage:transaction-properties': grpcSend('TRANSACTION', half, pendingProperties),
  'grpc/SendMessage:pipelined': grpcPipeline(PIPELINED, 1),
  'grpc/EndTransaction': grpcAfterSend('EndTransaction'),
  'grpc/RecallMessage': grpcAfterSend('RecallMessage'),
  'peer/ForwardRemoting': forwarded(javaBatch),
  'peer/ForwardCalls': forwarded(remotingPipeline),
  'peer/ForwardCalls:batches': forwarded(grpcPipeline(1_024, 16)),
};
