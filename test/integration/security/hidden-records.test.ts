/*
 * No response depends on a record that its user may not read. A question about the content of such a
 * record gets the same response as one about content that no record has.
 */

import { beforeAll, expect, test } from '@jest/globals';
import { messagesIn, type RequestName } from '@raftmq/protocol';
import { ADMIN, MESSAGING } from '../../harness/grpc-caller.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, type Fields } from '../../harness/remoting-client.js';

const group = 'shared';
const topic = '%RETRY%shared';
const ANY_TIME = { beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER };

let cluster: Cluster;
/** Of a message in the topic `closed`, and of its retry. */
let hiddenPositions: number[];

type Question = (user: string, word: string) => Promise<unknown>;

beforeAll(async () => {
  const settings = { autoCreateTopic: true, messageDelayLevel: '1s 1h' };
  cluster = await startCluster({ secure: true, settings });
  await cluster.addUser({
    name: 'member',
    acl: [
      { resource: '*', actions: ['Sub', 'Get', 'List'] },
      { resource: 'Topic:closed', actions: ['All'], decision: 'Deny' },
    ],
  });
  const admin = cluster.remoting();
  // The retry that the member may read is between two that it may not.
  for (const [origin, word] of [
    ['closed', 'secret'],
    ['open', 'public'],
    ['closed', 'secret'],
  ] as const) {
    const properties = { UNIQ_KEY: word, KEYS: `${word} common`, TAGS: word, word };
    await admin.send(origin, JSON.stringify({ word }), properties);
    await admin.send(topic, JSON.stringify({ word }), { ...properties, RETRY_TOPIC: origin });
  }
  const [original] = await admin.pull('closed');
  const [retry] = await admin.pull(topic, { consumerGroup: 'TOOLS_CONSUMER' });
  hiddenPositions = [original!.physicalOffset, retry!.physicalOffset];
  await admin.ok('CONSUMER_SEND_MSG_BACK', { group, offset: hiddenPositions[0]!, delayLevel: 2 });
});

async function grpc(user: string, method: string, request: object, service = ADMIN) {
  const call = cluster.grpc(cluster.node(), credentialsOf(user)).open(method, request, service);
  await call.closed;
  // The time of a delivery differs between any two responses.
  return call.responses.filter((one) => !one['deliveryTimestamp']);
}

async function remoting(user: string, name: RequestName, fields: Fields) {
  const frame = await cluster.remoting(cluster.node(), credentialsOf(user)).call(name, fields);
  return { code: frame.code, remark: frame.remark, body: frame.body.toString('latin1') };
}

const list =
  (filter: (word: string) => object): Question =>
  (user, word) =>
    grpc(user, 'ListMessages', { topic, start: 'OFFSET', countMax: 1, ...filter(word) });

const consume =
  (method: string): Question =>
  (user, word) => {
    const request = {
      group: { name: `${method}-${word}-${user}` },
      messageQueue: { topic: { name: topic } },
      filterExpression: { type: 2, expression: `word = '${word}'` },
      batchSize: 8,
      invisibleDuration: { seconds: 600 },
      longPollingTimeout: { seconds: 0 },
    };
    return grpc(user, method, request, MESSAGING);
  };

const QUESTIONS: Record<string, Question> = {
  'GetMessage of any topic': (user, messageId) => grpc(user, 'GetMessage', { messageId }),
  GetMessage: (user, messageId) => grpc(user, 'GetMessage', { topic, messageId }),
  QueryMessages: (user, key) => grpc(user, 'QueryMessages', { topic, key, countMax: 1 }),
  SearchMessages: (user, text) => grpc(user, 'SearchMessages', { text, countMax: 1 }),
  'ListMessages by tag': list((tag) => ({ tag })),
  'ListMessages by SQL': list((word) => ({ sql: `word = '${word}'` })),
  'ListMessages by body': list((word) => ({ body: `word = '${word}'` })),
  ListDelayedMessages: (user, text) => grpc(user, 'ListDelayedMessages', { topic, text }),
  'QUERY_MESSAGE by key': (user, key) =>
    remoting(user, 'QUERY_MESSAGE', { topic, key, maxNum: 8, ...ANY_TIME }),
  'QUERY_MESSAGE by id': (user, key) =>
    remoting(user, 'QUERY_MESSAGE', { topic, key, _UNIQUE_KEY_QUERY: true }),
  PULL_MESSAGE: (user, subscription) =>
    remoting(user, 'PULL_MESSAGE', {
      ...pullFields(topic),
      consumerGroup: 'TOOLS_CONSUMER',
      subscription,
    }),
  POP_MESSAGE: (user, exp) =>
    remoting(user, 'POP_MESSAGE', {
      consumerGroup: `pop-${exp}-${user}`,
      topic,
      queueId: -1,
      expType: 'TAG',
      exp,
      maxMsgNums: 8,
      invisibleTime: 600_000,
      pollTime: 0,
    }),
  PullMessage: consume('PullMessage'),
  ReceiveMessage: consume('ReceiveMessage'),
};

test.each(Object.entries(QUESTIONS))('%s does not reveal a match', async (_, ask) => {
  await cluster.eventually('an administrator sees a difference', async () => {
    const hit = await ask('admin', 'secret');
    const miss = await ask('admin', 'absent');
    return JSON.stringify(hit) !== JSON.stringify(miss);
  });
  const asked = async (word: string): Promise<string> =>
    JSON.stringify(await ask('member', word)).replace(/127\.0\.0\.1:\d+/g, '');
  expect(await asked('secret')).toBe(await asked('absent'));
});

test('a hidden record takes no place in a page', async () => {
  const only = [{ messages: [{ messageId: 'public' }] }];
  const query = { topic, countMax: 1 };
  expect(await grpc('member', 'ListMessages', { ...query, start: 'OFFSET' })).toMatchObject(only);
  expect(await grpc('member', 'QueryMessages', { ...query, key: 'common' })).toMatchObject([
    { ...only[0], nextPosition: 0 },
  ]);
  const client = cluster.remoting(cluster.node(), credentialsOf('member'));
  const found = await client.ok('QUERY_MESSAGE', { topic, key: 'common', maxNum: 1, ...ANY_TIME });
  expect(messagesIn(found)).toMatchObject([{ messageId: 'public' }]);
});

test.each<[string, (user: string, offset: number) => Promise<unknown>]>([
  ['VIEW_MESSAGE_BY_ID', (user, offset) => remoting(user, 'VIEW_MESSAGE_BY_ID', { offset })],
  [
    'CONSUMER_SEND_MSG_BACK',
    (user, offset) => remoting(user, 'CONSUMER_SEND_MSG_BACK', { group: 'other', offset }),
  ],
  ['TraceMessage', (user, position) => grpc(user, 'TraceMessage', { position })],
])('%s treats the position of a hidden record as empty', async (_, ask) => {
  const asked = async (user: string, position: number): Promise<string> =>
    JSON.stringify(await ask(user, position)).replace(`position ${position}`, 'position');
  for (const position of hiddenPositions) {
    const empty = await asked('member', position + 1);
    expect(await asked('member', position)).toBe(empty);
    expect(await asked('admin', position)).not.toBe(empty);
  }
});

test('descriptions of the retry topic show nothing of a hidden record', async () => {
  const entries = { topic, queueId: 0, index: 0, count: 8 };
  expect((await remoting('admin', 'QUERY_CONSUME_QUEUE', entries)).body).toContain('tagsCode');
  expect(await remoting('member', 'QUERY_CONSUME_QUEUE', entries)).toMatchObject({ code: 16 });
  expect(await grpc('admin', 'ListTimers', { topic })).toMatchObject([{ timers: [{ topic }] }]);
  expect(await grpc('member', 'ListTimers', { topic })).toMatchObject([{ timers: [] }]);

  const pop = { consumerGroup: group, topic, queueId: -1, invisibleTime: 600_000, pollTime: 0 };
  await remoting('admin', 'POP_MESSAGE', { ...pop, maxMsgNums: 8 });
  const shownTo = async (user: string): Promise<string[]> => {
    const details = await grpc(user, 'InspectGroup', { group, countMax: 8 });
    return [...new Set(JSON.stringify(details).match(/secret|public/g))].sort();
  };
  expect(await shownTo('admin')).toEqual(['public', 'secret']);
  expect(await shownTo('member')).toEqual(['public']);
});
