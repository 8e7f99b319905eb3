/* Every way to write to a retry or dead-letter topic, and the topic that its message then has. */

import { beforeAll, expect, test } from '@jest/globals';
import { roleEntries, type AclEntryInput } from '@raftmq/client';
import { copyStoredMessage, type StoredMessage } from '@raftmq/protocol';
import { ADMIN } from '../../harness/grpc-caller.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  sendFields,
  type Fields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

const BODY = Buffer.from('body');
/** Every property from which the broker reads an origin, as it writes them itself. */
const FORGED = {
  RETRY_TOPIC: 'payments',
  DLQ_ORIGIN_TOPIC: 'payments',
  REAL_QID: '0',
  DLQ_ORIGIN_QUEUE_ID: '0',
};

let cluster: Cluster;
let admin: TestRemotingClient;
let payment: StoredMessage;

const remoting = (user: string) => cluster.remoting(cluster.node(), credentialsOf(user));
const grpc = (user: string) => cluster.grpc(cluster.node(), credentialsOf(user));

beforeAll(async () => {
  cluster = await startCluster({ secure: true, settings: { messageDelayLevel: '1s' } });
  admin = cluster.remoting();
  for (const topic of ['payments', 'quiet']) await cluster.createTopic(topic);
  await admin.send('payments', BODY, { UNIQ_KEY: 'paid', TAGS: 'small' });
  payment = (await admin.pull('payments'))[0]!;
});

/** Creates a consumer group, and a user of the same name who may do everything with its topics. */
async function ownerOf(group: string, ...more: AclEntryInput[]): Promise<string> {
  await cluster.admin.consumerGroups.create({ name: group, fifo: false, maxAttempts: 3 });
  for (const topic of [`%RETRY%${group}`, `%DLQ%${group}`]) await cluster.createTopic(topic);
  const own = [`Group:${group}`, `Topic:%DLQ%${group}`];
  const acl = own.map((resource): AclEntryInput => ({ resource, actions: ['All'] }));
  await cluster.addUser({ name: group, acl: [...acl, ...more] });
  return group;
}

async function adminCall(method: string, request: object): Promise<Record<string, unknown>> {
  const call = grpc('admin').open(method, request, ADMIN);
  await call.closed;
  return call.responses[0]!;
}

async function countIn(topic: string): Promise<number> {
  return (await cluster.admin.topics.inspect(topic)).summary.messages;
}

async function resend(consumerGroup: string, offset: number, toTopic: boolean): Promise<string> {
  const options = { brokerGroup: 'broker-a', consumerGroup, offsets: [offset], toTopic };
  const [outcome] = await cluster.admin.deadLetters.resend(options);
  return outcome!.error?.message ?? 'sent';
}

/** The topic under which a gRPC consumer of the empty topic `quiet` receives the next retry. */
async function receivedTopic(group: string): Promise<string> {
  const subscriptions = { quiet: '*' };
  const consumer = await cluster.simpleConsumer({ group, subscriptions, awaitMs: 100 });
  const message = await cluster.eventually('a retry arrives', async () =>
    (await consumer.receive(1, 60_000)).at(0),
  );
  await consumer.ack(message);
  return message.topic;
}

type Write = (user: string, topic: string, properties: Fields) => Promise<unknown>;

const grpcSend =
  (systemProperties: object): Write =>
  (user, name, userProperties) =>
    grpc(user).outcome('SendMessage', {
      messages: [
        {
          topic: { name },
          systemProperties: { messageId: `01${Math.random()}`, ...systemProperties },
          userProperties,
          body: BODY,
        },
      ],
    });

const WRITES: Record<string, Write> = {
  'a remoting send': (user, topic, properties) =>
    remoting(user).call('SEND_MESSAGE_V2', sendFields(topic, properties), BODY),
  'a remoting send that has used up its retries': (user, topic, properties) =>
    remoting(user).call('SEND_MESSAGE_V2', { ...sendFields(topic, properties), j: 99 }, BODY),
  'a remoting send with the id and body of a payment': (user, topic, properties) =>
    remoting(user).call(
      'SEND_MESSAGE_V2',
      sendFields(topic, { ...properties, UNIQ_KEY: 'paid' }),
      BODY,
    ),
  'a remoting batch': (user, topic, properties) =>
    remoting(user).call('SEND_BATCH_MESSAGE', sendFields(topic, properties), batchOf(['a', 'b'])),
  'a send-back': (group, topic) =>
    remoting(group).call('CONSUMER_SEND_MSG_BACK', {
      group,
      offset: payment.physicalOffset,
      delayLevel: topic.startsWith('%DLQ%') ? -1 : 1,
    }),
  'a gRPC send': grpcSend({}),
  'a FIFO gRPC send': grpcSend({ messageGroup: 'one' }),
  AppendRecords: async (user, topic, properties) => {
    const { records } = await adminCall('ReadRecords', { topic: 'payments', countMax: 1 });
    const record = copyStoredMessage(records as Buffer, {
      properties: properties as Record<string, string>,
    });
    const { generation } = await adminCall('ReadRecords', { topic });
    const progress = { name: 'copy', key: String(Math.random()), nextOffset: 1 };
    const request = { topic, generation, queues: 1, ...progress, copies: [{ record }] };
    return grpc(user).outcome('AppendRecords', request, ADMIN);
  },
};

test.each(Object.entries(WRITES).map(([name, write], i) => [name, write, `owner-${i}`] as const))(
  'with rights on a group alone, %s stores no retry, and no dead letter with an origin',
  async (_, write, group) => {
    const user = await ownerOf(group);
    const retries = `%RETRY%${group}`;
    const letters = `%DLQ%${group}`;
    for (const topic of [retries, letters])
      for (const properties of [
        {},
        FORGED,
        { RETRY_TOPIC: retries },
        { RETRY_TOPIC: '%RETRY%other' },
        { DLQ_ORIGIN_QUEUE_ID: '0' },
      ])
        await write(user, topic, properties);

    expect(await adminCall('ListTimers', { topic: retries })).toMatchObject({ timers: [] });
    expect(await countIn(retries)).toBe(0);
    for await (const letter of cluster.admin.deadLetters.list({ consumerGroup: group })) {
      expect(['', retries]).toContain(letter.originTopic);
      expect(await resend(group, letter.queueOffset, true)).not.toBe('sent');
    }
    expect(await countIn('payments')).toBe(1);

    // The write itself is valid.
    await cluster.admin.access.grant(user, [{ resource: 'Topic:*', actions: ['Pub', 'Sub'] }]);
    const stored = async (): Promise<number> => (await countIn(retries)) + (await countIn(letters));
    const before = await stored();
    await write(user, retries, {});
    await cluster.eventually('the write is stored', async () => (await stored()) > before);
  },
);

test.each([
  ['no origin', {}],
  ['an origin that is not a topic here', { RETRY_TOPIC: 'elsewhere' }],
])('a retry with %s is not delivered as a message of the polled topic', async (_, properties) => {
  const group = await ownerOf(`plain-${Object.keys(properties).length}`);
  await admin.send(`%RETRY%${group}`, BODY, properties);
  expect(await receivedTopic(group)).toBe(`%RETRY%${group}`);
});

test("a consumer's retry keeps its topic if the original is elsewhere, and is never published", async () => {
  const group = await ownerOf(
    'far',
    ...roleEntries('consumer', { topics: ['payments'], groups: ['x'] }),
  );
  const consumer = remoting(group);
  await consumer.send('%RETRY%far', 'made up', { ...FORGED, DELAY: 1 });
  const [retry] = await consumer.pull('%RETRY%far', { consumerGroup: group });
  expect(retry!.properties.get('RETRY_TOPIC')).toBe('payments');
  // A copy by the broker does not make the claim a recorded origin.
  const offset = retry!.physicalOffset;
  await consumer.ok('CONSUMER_SEND_MSG_BACK', { group, offset, delayLevel: -1 });
  await consumer.send('%DLQ%far', 'made up', FORGED);
  for (const letter of [0, 1])
    expect(await resend(group, letter, true)).toContain('not this broker, recorded');
  expect(await resend(group, 1, false)).toBe('sent');
});

test('an orderly dead letter is published only if its consumer has not changed it', async () => {
  const group = await ownerOf('orderly', { resource: 'Topic:payments', actions: ['Sub'] });
  const properties = { ...Object.fromEntries(payment.properties), RETRY_TOPIC: 'payments' };
  for (const change of [{ TAGS: 'large' }, { approved: 'yes' }, { DLQ_REASON: 'invalid' }])
    await remoting(group).send('%RETRY%orderly', BODY, { ...properties, ...change }, { j: 99 });
  for (const letter of [0, 1])
    expect(await resend(group, letter, true)).toContain('not this broker, recorded');
  expect(await resend(group, 0, false)).toBe('sent');
  expect(await receivedTopic(group)).toBe('payments');
  expect(await resend(group, 2, true)).toBe('sent');
});
