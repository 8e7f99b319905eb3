import { waitFor } from '@raftmq/base/testing';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { deflateSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { createPrng, loadConfig, silentLogger } from '@raftmq/base';
import { AdminClient, Producer, SimpleConsumer, type MessageView } from '@raftmq/client';
import {
  decodeOffsetMessageId,
  messagesIn,
  remotingRequest,
  type StoredMessage,
} from '@raftmq/protocol';
import { encodeFrame, type Frame } from '@raftmq/rpc';
import {
  TestRemotingClient,
  batchOf,
  heartbeatOf,
  pullFields,
  sendFields,
  type Fields,
} from '../../harness/remoting-client.js';
import { LocalGroup } from '../local-group.js';
import { metricSum, sendMutatedFrames } from '../bad-input/mutated-frames.js';

/* The remoting protocol frame by frame, at a follower unless a test says otherwise. The real clients: test/conformance/remoting. */

let namesrv: Namesrv;
let group: LocalGroup;
let admin: AdminClient;
let producer: Producer;
let client: TestRemotingClient;
const closers: (() => unknown)[] = [];

function clientAt(address: string): TestRemotingClient {
  const created = new TestRemotingClient(address);
  closers.push(() => created.socket.destroy());
  return created;
}

const atLeader = async (): Promise<TestRemotingClient> =>
  clientAt(group.endpointOf(await group.leader()));
const bodies = (messages: readonly { body: Buffer }[]): string[] =>
  messages.map(({ body }) => body.toString());
const makeTopic = (name: string): Promise<void> =>
  admin.topics.create({ name, type: 'MIXED', queues: 1, permission: 6 });
const committed = async (name: string): Promise<unknown> =>
  (await client.ok('QUERY_CONSUMER_OFFSET', pullFields(name))).fields['offset'];
const commit = (name: string, commitOffset: number): Promise<Frame> =>
  client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), commitOffset });

/** Receives and acknowledges by version 5. */
async function receive(name: string, count: number): Promise<MessageView[]> {
  const consumer = new SimpleConsumer({
    endpoints: group.endpoints,
    group: name,
    subscriptions: { [name]: '*' },
    awaitMs: 200,
  });
  closers.push(() => consumer.close());
  await consumer.start();
  const got: MessageView[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(32, 60_000)) {
      got.push(message);
      await consumer.ack(message);
    }
    return got.length >= count;
  }, `${count} messages come`);
  return got;
}

beforeAll(async () => {
  namesrv = new Namesrv(
    loadConfig(namesrvSettings, { flags: { host: '127.0.0.1', port: '0', metricsPort: '0' } }),
    silentLogger,
  );
  await namesrv.start();
  group = await LocalGroup.start({
    namesrvAddr: `127.0.0.1:${namesrv.port}`,
    autoCreateTopic: 'true',
    transactionCheckFirstMs: '500',
    transactionCheckIntervalMs: '500',
    messageDelayLevel: '1s',
  });
  client = clientAt(group.endpointOf(await group.follower()));
  admin = new AdminClient({ endpoints: group.endpoints });
  producer = new Producer({ endpoints: group.endpoints, checker: { check: () => 'unknown' } });
  await producer.start();
});

afterAll(async () => {
  for (const close of closers) await close();
  await producer?.close();
  admin?.close();
  await group?.close();
  await namesrv?.stop();
});

describe('producers', () => {
  test('the first send makes a topic, whose route names the leader as master', async () => {
    const routes = clientAt(`127.0.0.1:${namesrv.port}`);
    const hasRoute = async (topic: string): Promise<boolean> =>
      (await routes.call('GET_ROUTEINFO_BY_TOPIC', { topic })).code !== 17;
    await waitFor(() => hasRoute('TBW102'), 'the template has a route');
    expect(await hasRoute('first')).toBe(false);
    await client.send('first', 'a');
    await waitFor(() => hasRoute('first'), 'the topic has a route');
    expect(await routes.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'first' })).toMatchObject({
      brokerDatas: [{ brokerAddrs: { 0: group.endpointOf(await group.leader()) } }],
      queueDatas: [{ writeQueueNums: 4, perm: 6 }],
    });
  });

  test('a batch is stored in the chosen queue, at the positions that its ids name', async () => {
    const { fields } = await client.ok(
      'SEND_BATCH_MESSAGE',
      { ...sendFields('batch'), e: 2 },
      batchOf(['a', 'b', 'c']),
    );
    const messages = await client.pull('batch', { queueId: 2 });
    expect(bodies(messages)).toEqual(['a', 'b', 'c']);
    expect(fields['msgId']!.split(',').map((id) => decodeOffsetMessageId(id)!.position)).toEqual(
      messages.map((one) => one.physicalOffset),
    );
  });

  test('a message object that is sent twice is two messages; a request that comes twice is one', async () => {
    const frame = encodeFrame(
      remotingRequest(
        'SEND_MESSAGE_V2',
        sendFields('twice', { UNIQ_KEY: 'same' }),
        Buffer.from('a'),
      ),
    );
    await makeTopic('twice');
    client.socket.write(Buffer.concat([frame, frame]));
    await client.send('twice', 'a', { UNIQ_KEY: 'same' });
    expect(bodies(await client.pull('twice'))).toEqual(['a', 'a']);
  });

  test.each<[Fields, number, string]>([
    [sendFields('first', { TIMER_DELAY_SEC: 1e9 }), 13, 'maxTimerDelayMs'],
    [sendFields('first', { a: 'x'.repeat(40_000) }), 13, 'properties'],
    [sendFields('no spaces'), 29, 'not allowed'],
    [{ ...sendFields('first'), m: true }, 13, 'cut off'],
  ])('refusal %# says why', async (fields, code, words) => {
    expect(await client.call('SEND_MESSAGE_V2', fields, Buffer.from('a'))).toMatchObject({
      code,
      remark: expect.stringContaining(words),
    });
  });

  test('a reply reaches its client at another replica', async () => {
    await client.send('first', 'question', { REPLY_TO_CLIENT: 'asker' });
    await (
      await atLeader()
    ).ok(
      'SEND_REPLY_MESSAGE_V2',
      sendFields('c_REPLY_TOPIC', { REPLY_TO_CLIENT: 'asker' }),
      Buffer.from('reply'),
    );
    expect(bodies(client.asked.filter(({ code }) => code === 326))).toEqual(['reply']);
  });
});

describe('consumers', () => {
  test('a pull waits without holding up its connection, and filters as the heartbeat said', async () => {
    await makeTopic('held');
    await client.ok('HEART_BEAT', {}, heartbeatOf('one', 'held', 'n > 1', 'SQL92'));
    const pulled = client.pull('held', { sysFlag: 2 });
    // A pull that arrives after the first message skips it and returns at once.
    const leader = [`127.0.0.1:${group.broker(await group.leader()).metricsPort}`];
    await waitFor(async () => (await metricSum(leader, /poll_waiting/)) > 0, 'the pull waits');
    for (const n of [1, 2]) await client.send('held', `m${n}`, { n });
    expect(bodies(await pulled)).toEqual(['m2']);
    expect(await metricSum(leader, /poll_waiting/)).toBe(0);
    // The leader has had no heartbeat.
    expect(
      bodies(await (await atLeader()).pull('held', { sysFlag: 0, expressionType: 'SQL92' })),
    ).toEqual(['m2']);
    for (const [more, code] of [
      [{ queueOffset: 2 }, 19],
      [{ subscription: 'other' }, 20],
      [{ queueOffset: 9 }, 21],
    ] as const) {
      expect(await client.call('PULL_MESSAGE', { ...pullFields('held'), ...more })).toMatchObject({
        code,
        fields: { nextBeginOffset: '2', minOffset: '0', maxOffset: '2' },
      });
    }
  });

  test('100 members are known at every replica, and hear when one is gone', async () => {
    const members = await Promise.all(Array.from({ length: 100 }, atLeader));
    for (const [i, member] of members.entries())
      await member.ok('HEART_BEAT', {}, heartbeatOf(`m${i}`, 'many'));
    await expect(admin.consumerGroups.delete('many')).rejects.toThrow('connected members');
    members[0]!.socket.destroy();
    await waitFor(
      () => members[99]!.asked.length === 2,
      'it heard of its own coming, and of the leaving',
    );
    expect(
      await client.json('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: 'many' }),
    ).toHaveProperty('consumerIdList.length', 99);
  });

  test('the broker shares queues out as clients do', async () => {
    for (const id of ['a', 'b', 'c'])
      await (await atLeader()).ok('HEART_BEAT', {}, heartbeatOf(id, 'first'));
    for (const [clientId, ids] of Object.entries({ a: [0, 1], b: [2], c: [3] })) {
      expect(
        await client.json(
          'QUERY_ASSIGNMENT',
          {},
          { topic: 'first', consumerGroup: 'first', clientId },
        ),
      ).toMatchObject({
        messageQueueAssignments: ids.map((queueId) => ({
          mode: 'PULL',
          messageQueue: { queueId },
        })),
      });
    }
  });

  test('a commit may go back, and does not undo a reset', async () => {
    await client.ok('SEND_BATCH_MESSAGE', sendFields('back'), batchOf(['a', 'b', 'c']));
    await client.pull('back');
    await commit('back', 3);
    await commit('back', 2);
    expect(await committed('back')).toBe('2');
    await admin.consumerGroups.resetOffsets({
      consumerGroup: 'back',
      topic: 'back',
      target: { kind: 'beginning' },
    });
    expect(
      await client.call('UPDATE_CONSUMER_OFFSET', { ...pullFields('back'), commitOffset: 3 }),
    ).toMatchObject({ code: 1, remark: expect.stringContaining('the commit is ignored') });
    expect(await committed('back')).toBe('0');
    expect(
      await client.call('PULL_MESSAGE', { ...pullFields('back'), queueOffset: 3 }),
    ).toMatchObject({ code: 21, fields: { nextBeginOffset: '0' } });
    await commit('back', 1);
    expect(await committed('back')).toBe('1');
  });

  test('POP leases, gives back and acknowledges', async () => {
    await client.send('pop', 'a');
    const fields = { ...pullFields('pop'), queueId: -1, invisibleTime: 60_000, pollTime: 20_000 };
    const pop = async (): Promise<StoredMessage> =>
      messagesIn(await client.ok('POP_MESSAGE', fields))[0]!;
    await client.ok('CHANGE_MESSAGE_INVISIBLETIME', {
      ...fields,
      invisibleTime: 1,
      extraInfo: (await pop()).properties.get('POP_CK')!,
    });
    const again = await pop();
    expect(again.reconsumeTimes).toBe(1);
    await client.ok('ACK_MESSAGE', { ...fields, extraInfo: again.properties.get('POP_CK')! });
    expect(await committed('pop')).toBe('1');
  });
});

describe('both protocols crossed', () => {
  test('normal: tag, keys, properties and compression, and one offset', async () => {
    await client.send('plain', 'consumed');
    await client.send(
      'plain',
      deflateSync('compressed'),
      { UNIQ_KEY: 'id', TAGS: 't', KEYS: 'k l', own: 'ü' },
      { f: 1 },
    );
    await commit('plain', 1);
    const [got] = await receive('plain', 1);
    expect(got).toMatchObject({
      messageId: 'id',
      tag: 't',
      keys: ['k', 'l'],
      corrupted: false,
      body: Buffer.from('compressed'),
    });
    expect([...got!.properties]).toEqual([['own', 'ü']]);
    await commit('plain', 1);
    expect(await committed('plain')).toBe('2');
  });

  test('ordered: what a remoting producer puts into one queue stays in order', async () => {
    await admin.consumerGroups.create({ name: 'ordered', fifo: true, maxAttempts: 3 });
    for (const body of 'abcde') await client.send('ordered', body, {}, { e: 3 });
    expect(
      (await receive('ordered', 5))
        .map(({ body, queueId }) => `${body.toString()}${queueId}`)
        .join(),
    ).toBe('a3,b3,c3,d3,e3');
  });

  test('delayed: it waits, and comes in the chosen queue; a recalled one does not', async () => {
    const { fields } = await client.send('late', 'never', {
      UNIQ_KEY: 'gone',
      TIMER_DELAY_SEC: 600,
    });
    expect((await client.ok('RECALL_MESSAGE', { ...fields, topic: 'late' })).fields).toEqual({
      msgId: 'gone',
    });
    await client.send('late', 'a', { DELAY: 1 }, { e: 3 });
    const [got] = await receive('late', 1);
    expect(got!.queueId).toBe(3);
    expect(got!.storeTimestampMs! - got!.bornTimestampMs).toBeGreaterThan(900);
  });

  test('transactional: its producer group is asked, and only that one decides', async () => {
    const half = (id: string): Promise<Frame> =>
      client.send('deals', id, { UNIQ_KEY: id, TRAN_MSG: true, PGROUP: 'senders' }, { f: 4, e: 2 });
    const tranStateTableOffset = (await half('no')).fields['queueOffset']!;
    await client.ok('END_TRANSACTION', {
      producerGroup: 'senders',
      msgId: 'no',
      tranStateTableOffset,
      commitOrRollback: 12,
    });
    await half('yes');
    const { fields } = await waitFor(
      () => client.asked.find((one) => one.fields['msgId'] === 'yes'),
      'the producer is asked',
    );
    expect(
      (
        await client.call('END_TRANSACTION', {
          ...fields,
          producerGroup: 'others',
          commitOrRollback: 12,
        })
      ).code,
    ).toBe(1);
    await client.ok('END_TRANSACTION', {
      ...fields,
      producerGroup: 'senders',
      commitOrRollback: 8,
    });
    expect(await receive('deals', 1)).toMatchObject([
      { messageId: 'yes', queueId: 2, queueOffset: 0 },
    ]);
  });

  test('all four kinds from version 5 to a remoting consumer', async () => {
    const topic = 'kinds';
    await makeTopic(topic);
    const { messageId } = await producer.send({
      topic,
      body: 'normal',
      tag: 't',
      keys: ['k'],
      properties: { own: 'ü' },
    });
    const transaction = producer.beginTransaction();
    await producer.send({ topic, body: 'committed' }, transaction);
    for (const body of ['one', 'two']) await producer.send({ topic, body, messageGroup: 'g' });
    await transaction.commit();
    await producer.send({ topic, body: 'delayed', delayMs: 100 });
    await client.pull(topic, { queueOffset: 4 });
    const got = await client.pull(topic);
    expect(bodies(got)).toEqual(['normal', 'one', 'two', 'committed', 'delayed']);
    expect(got[0]).toMatchObject({
      messageId,
      tag: 't',
      keys: ['k'],
      userProperties: ['own', 'ü'],
    });
  });

  test('retries: a remoting consumer gives up what version 5 sent, and the dead letter is sent again', async () => {
    await makeTopic('fails');
    const { messageId } = await producer.send({ topic: 'fails', body: 'a' });
    const sendBack = ([one]: StoredMessage[]): Promise<Frame> =>
      client.ok('CONSUMER_SEND_MSG_BACK', {
        group: 'fails',
        offset: one!.physicalOffset,
        maxReconsumeTimes: 1,
      });
    await sendBack(await client.pull('fails'));
    const again = await client.pull('fails', { topic: '%RETRY%fails' });
    expect(again).toMatchObject([{ messageId, reconsumeTimes: 1 }]);
    await sendBack(again);
    await commit('fails', 1);
    const retries = { ...pullFields('fails'), topic: '%RETRY%fails', commitOffset: 1 };
    await client.ok('UPDATE_CONSUMER_OFFSET', retries);
    expect(
      await admin.deadLetters.resend({
        brokerGroup: 'broker-a',
        consumerGroup: 'fails',
        offsets: [0],
      }),
    ).toMatchObject([{ sent: true }]);
    expect(await receive('fails', 1)).toMatchObject([
      { messageId, topic: 'fails', deliveryAttempt: 1 },
    ]);
  });
});

test('tools make a topic and a group, find a message, move the group, and delete both', async () => {
  const topic = 'tools';
  await client.ok('UPDATE_AND_CREATE_TOPIC', {
    topic,
    writeQueueNums: 1,
    perm: 6,
    attributes: '+message.type=FIFO',
  });
  await client.ok(
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    {},
    { groupName: topic, retryMaxTimes: 2 },
  );
  expect(await client.json('GET_TOPIC_CONFIG', { topic })).toMatchObject({
    readQueueNums: 1,
    attributes: { 'message.type': 'FIFO' },
  });
  expect(await client.json('GET_SUBSCRIPTIONGROUP_CONFIG', { group: topic })).toMatchObject({
    retryMaxTimes: 2,
  });
  for (const key of 'ab') await client.send(topic, key, { KEYS: key });
  expect(
    bodies(
      messagesIn(
        await client.ok('QUERY_MESSAGE', {
          topic,
          key: 'a',
          maxNum: 8,
          beginTimestamp: 0,
          endTimestamp: '9223372036854775807',
        }),
      ),
    ),
  ).toEqual(['a']);
  const { body } = await client.ok('INVOKE_BROKER_TO_RESET_OFFSET', {
    topic,
    group: topic,
    timestamp: -1,
  });
  expect(body.toString()).toBe(
    '{"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"tools"}:2}}',
  );
  expect(
    (await client.ok('GET_CONSUME_STATS', { consumerGroup: topic })).body.toString(),
  ).toContain('"consumerOffset":2');
  await client.ok('DELETE_SUBSCRIPTIONGROUP', { groupName: topic });
  await client.ok('DELETE_TOPIC_IN_BROKER', { topic });
  expect((await client.call('GET_TOPIC_CONFIG', { topic })).code).toBe(17);
});

test('mutated frames meet no failure that was not foreseen, and leave nothing behind', async () => {
  await sendMutatedFrames(
    [...group.endpoints.split(';'), `127.0.0.1:${namesrv.port}`],
    2_000,
    createPrng(1),
  );
  const ports = LocalGroup.ids.map((id) => `127.0.0.1:${group.broker(id).metricsPort}`);
  expect(await metricSum(ports, /unexpected_errors|reason="failed"/)).toBe(0);
  expect(await metricSum(ports, /remoting_connections_closed.*malformed/)).toBeGreaterThan(0);
  await waitFor(
    async () => (await metricSum(ports, /remoting_buffered_bytes/)) === 0,
    'nothing is held',
  );
});

test('the leader goes: sends go on and are stored once, a pull waits on, a queue keeps its owner', async () => {
  client = clientAt(group.endpointOf(await group.follower()));
  await client.send('moves', 'first');
  const mqSet = [{ topic: 'moves', brokerName: 'broker-a', queueId: 0 }];
  const claim = (clientId: string): object => ({ consumerGroup: 'moves', clientId, mqSet });
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('owner'))).toEqual({ lockOKMQSet: mqSet });
  const pulled = client.pull('moves', { queueId: 1 });
  let isGone = false;
  void group.stop(await group.leader()).then(() => (isGone = true));
  for (let offset = 1; !isGone; offset++)
    expect((await client.send('moves', 'more')).fields['queueOffset']).toBe(String(offset));
  await client.send('moves', 'after', {}, { e: 1 });
  expect(bodies(await pulled)).toEqual(['after']);
  await client.ok('UNLOCK_BATCH_MQ', {}, claim('other'));
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('other'))).toEqual({ lockOKMQSet: [] });
  await client.ok('UNLOCK_BATCH_MQ', {}, claim('owner'));
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('other'))).toEqual({ lockOKMQSet: mqSet });
});
