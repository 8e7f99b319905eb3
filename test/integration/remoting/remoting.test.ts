import { waitFor } from '@raftmq/base/testing';
import { once } from 'node:events';
import { connect } from 'node:net';
import { deflateSync } from 'node:zlib';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { createPrng, parseHostPort } from '@raftmq/base';
import { type AdminClient, type Producer, type MessageView } from '@raftmq/client';
import {
  decodeOffsetMessageId,
  messagesIn,
  remotingRequest,
  responseCode,
  type StoredMessage,
} from '@raftmq/protocol';
import { encodeFrame, type Frame } from '@raftmq/rpc';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  type TestRemotingClient,
  batchOf,
  heartbeatOf,
  pullFields,
  sendFields,
  type Fields,
} from '../../harness/remoting-client.js';
import { sendMutatedFrames } from '../bad-input/mutated-frames.js';

/* The remoting protocol frame by frame, at a follower unless a test says otherwise. The real clients: test/conformance/remoting. */

let cluster: Cluster;
let admin: AdminClient;
let producer: Producer;
let client: TestRemotingClient;

const atLeader = async (): Promise<TestRemotingClient> => cluster.remoting(await cluster.leader());
const bodies = (messages: readonly { body: Buffer }[]): string[] =>
  messages.map(({ body }) => body.toString());
const makeTopic = (name: string): Promise<void> => cluster.createTopic(name, 'MIXED');
const committed = async (name: string): Promise<unknown> =>
  (await client.ok('QUERY_CONSUMER_OFFSET', pullFields(name))).fields['offset'];
const commit = (name: string, commitOffset: number): Promise<Frame> =>
  client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), commitOffset });

/** Receives and acknowledges over gRPC. */
async function receive(name: string, count: number): Promise<MessageView[]> {
  const consumer = await cluster.simpleConsumer({
    group: name,
    subscriptions: { [name]: '*' },
    awaitMs: 200,
  });
  const got: MessageView[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(32, 60_000)) {
      got.push(message);
      await consumer.ack(message);
    }
    return got.length >= count;
  }, `${count} messages arrive`);
  return got;
}

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    nameserver: true,
    settings: {
      autoCreateTopic: 'true',
      transactionCheckFirstMs: '500',
      transactionCheckIntervalMs: '500',
      messageDelayLevel: '1s',
    },
  });
  client = cluster.remoting(await cluster.follower());
  admin = cluster.admin;
  producer = await cluster.producer({ checker: { check: () => 'unknown' } });
});

describe('producers', () => {
  test('the first send creates a topic, whose route names the leader as master', async () => {
    const routes = cluster.remoting(cluster.nameserver);
    const hasRoute = async (topic: string): Promise<boolean> =>
      (await routes.call('GET_ROUTEINFO_BY_TOPIC', { topic })).code !== 17;
    await waitFor(() => hasRoute('TBW102'), 'the template has a route');
    expect(await hasRoute('first')).toBe(false);
    await client.send('first', 'a');
    await waitFor(() => hasRoute('first'), 'the topic has a route');
    expect(await routes.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'first' })).toMatchObject({
      brokerDatas: [{ brokerAddrs: { 0: (await cluster.leader()).grpc } }],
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
    const leader = [await cluster.leader()];
    await waitFor(
      async () => (await cluster.metricSum(/poll_waiting/, leader)) > 0,
      'the pull waits',
    );
    for (const n of [1, 2]) await client.send('held', `m${n}`, { n });
    expect(bodies(await pulled)).toEqual(['m2']);
    expect(await cluster.metricSum(/poll_waiting/, leader)).toBe(0);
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

  test('100 members are known at every replica, and are notified when one leaves', async () => {
    const members = await Promise.all(Array.from({ length: 100 }, atLeader));
    for (const [i, member] of members.entries())
      await member.ok('HEART_BEAT', {}, heartbeatOf(`m${i}`, 'many'));
    await expect(admin.consumerGroups.delete('many')).rejects.toThrow('connected members');
    members[0]!.socket.destroy();
    await waitFor(
      () => members[99]!.asked.length === 2,
      'the member is notified of its own join and of the leave',
    );
    expect(
      await client.json('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: 'many' }),
    ).toHaveProperty('consumerIdList.length', 99);
  });

  test('the broker assigns queues as clients do', async () => {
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
    const stale = { ...pullFields('back'), bname: 'broker-a', commitOffset: 3 };
    expect(await client.call('UPDATE_CONSUMER_OFFSET', stale)).toMatchObject({
      code: 1,
      remark: expect.stringContaining('the commit is ignored'),
    });
    expect(await committed('back')).toBe('0');
    expect(
      await client.call('PULL_MESSAGE', { ...pullFields('back'), queueOffset: 3 }),
    ).toMatchObject({ code: 21, fields: { nextBeginOffset: '0' } });
    expect((await client.call('UPDATE_CONSUMER_OFFSET', { ...stale, commitOffset: 1 })).code).toBe(
      1,
    );
    await client.pull('back');
    await commit('back', 1);
    expect(await committed('back')).toBe('1');
  });

  describe('a commit on a new connection, just after a reset', () => {
    const target = { kind: 'beginning' } as const;

    async function afterReset(name: string): Promise<TestRemotingClient> {
      await client.ok('SEND_BATCH_MESSAGE', sendFields(name), batchOf(['a', 'b', 'c']));
      await commit(name, 1);
      await admin.consumerGroups.resetOffsets({ consumerGroup: name, topic: name, target });
      return cluster.remoting(await cluster.follower());
    }

    test('is refused without a question to the client, and names a command that works', async () => {
      const sender = await afterReset('unknown');
      const fields = { ...pullFields('unknown'), bname: 'broker-a', commitOffset: 2 };
      const { code, remark } = await sender.call('UPDATE_CONSUMER_OFFSET', fields);
      expect([code, await committed('unknown'), sender.asked]).toEqual([1, '0', []]);
      await cluster.run(.../"raftmq (.*)"/.exec(remark)![1]!.split(' '), '--yes');
      expect(await committed('unknown')).toBe('2');
    });

    test('of another language is refused too, although forwarding makes it look like Java', async () => {
      await afterReset('go');
      const fields = { topic: 'go', queueId: 0, consumerGroup: 'go', commitOffset: 2 };
      const frame = encodeFrame(remotingRequest('UPDATE_CONSUMER_OFFSET', fields));
      frame.write('"GO"  ', frame.indexOf('"JAVA"'));
      const raw = connect(parseHostPort((await cluster.follower()).remoting));
      raw.write(frame);
      const [response] = await once(raw, 'data').finally(() => raw.destroy());
      expect(String(response)).toContain('the commit is ignored');
    });

    test('applies once the client has pulled, and not when it has only read the offset', async () => {
      const sender = await afterReset('informed');
      const fields = { ...pullFields('informed'), bname: 'broker-a', commitOffset: 2 };
      await sender.ok('QUERY_CONSUMER_OFFSET', pullFields('informed'));
      expect((await sender.call('UPDATE_CONSUMER_OFFSET', fields)).code).toBe(1);
      await sender.pull('informed');
      await sender.ok('UPDATE_CONSUMER_OFFSET', fields);
      expect(await committed('informed')).toBe('2');
    });

    test('of "mqadmin resetOffsetByTime -q" has no effect, and lets its reset follow', async () => {
      const sender = await afterReset('queue');
      const queue = { topic: 'queue', queueId: 0 };
      const fields = { ...queue, consumerGroup: 'queue', commitOffset: 2 };
      await sender.ok('UPDATE_CONSUMER_OFFSET', fields);
      expect(await committed('queue')).toBe('0');
      const reset = { ...queue, group: 'queue', timestamp: 0, offset: 2 };
      await sender.ok('INVOKE_BROKER_TO_RESET_OFFSET', reset);
      expect(await committed('queue')).toBe('2');
    });
  });

  test('POP leases, releases and acknowledges a message', async () => {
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

  describe("the POP_CK that Java clients and Apache's proxy build", () => {
    async function popped(topic: string) {
      await client.send(topic, 'a');
      const fields = { ...pullFields(topic), queueId: -1, invisibleTime: 60_000, pollTime: 20_000 };
      const pop = async (): Promise<string> =>
        messagesIn(await client.ok('POP_MESSAGE', fields))[0]!.properties.get('POP_CK')!;
      /** @returns eight fields, and the CommitLog position that the proxy appends */
      const change = async (extraInfo: string, invisibleTime: number): Promise<string> => {
        const request = { ...fields, extraInfo, invisibleTime };
        const { popTime, reviveQid } = (await client.ok('CHANGE_MESSAGE_INVISIBLETIME', request))
          .fields;
        const queueId = extraInfo.split(' ')[6];
        return `0 ${popTime} ${invisibleTime} ${reviveQid} 0 broker-a ${queueId} 0 4711`;
      };
      const ack = async (extraInfo: string): Promise<number> =>
        (await client.call('ACK_MESSAGE', { ...fields, extraInfo })).code;
      return { pop, change, ack };
    }

    test('has numbers in its first nine fields, and may be extended', async () => {
      const { pop, ack } = await popped('pop-proxy');
      const extraInfo = await pop();
      expect(extraInfo).toMatch(/^(\d+ ){5}broker-a( \d+){3} /);
      expect(await ack(`${extraInfo} 4711`)).toBe(responseCode.SUCCESS);
      expect(await committed('pop-proxy')).toBe('1');
    });

    test('acknowledges after changes of the invisible duration', async () => {
      const { pop, change, ack } = await popped('pop-renewed');
      const renewed = await change(await change(await pop(), 60_000), 60_000);
      expect(await ack(renewed)).toBe(responseCode.SUCCESS);
      expect(await committed('pop-renewed')).toBe('1');
      expect(await ack(renewed)).toBe(responseCode.SUCCESS);
    });

    test('does not acknowledge a later delivery', async () => {
      const { pop, change, ack } = await popped('pop-expired');
      const expired = await change(await pop(), 1);
      await pop();
      expect(await ack(expired)).toBe(responseCode.NO_MESSAGE);
      expect(await ack(expired.replace(/^(\S+ \S+ \S+) \S+/, '$1 0'))).toBe(
        responseCode.NO_MESSAGE,
      );
      expect(await committed('pop-expired')).toBe('0');
    });
  });
});

describe('messages across the two protocols', () => {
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
      MSG_REGION: 'DefaultRegion',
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

  test('all four message types from a gRPC producer to a remoting consumer', async () => {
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

  test('retries: a remoting consumer dead-letters a gRPC message, which is then resent', async () => {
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

test('tools create a topic and a group, find a message, reset the offsets, and delete both', async () => {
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

test('mutated frames cause no unexpected error, and leave no buffered bytes', async () => {
  await sendMutatedFrames(
    cluster.nodes.map(({ grpc }) => grpc),
    2_000,
    createPrng(1),
  );
  expect(await cluster.metricSum(/unexpected_errors|reason="failed"/)).toBe(0);
  expect(await cluster.metricSum(/remoting_connections_closed.*malformed/)).toBeGreaterThan(0);
  await waitFor(
    async () => (await cluster.metricSum(/remoting_buffered_bytes/)) === 0,
    'nothing is held',
  );
});

test('when the leader stops, sends are stored once, a pull keeps waiting, and a queue stays locked', async () => {
  client = cluster.remoting(await cluster.follower());
  await client.send('moves', 'first');
  const mqSet = [{ topic: 'moves', brokerName: 'broker-a', queueId: 0 }];
  const claim = (clientId: string): object => ({ consumerGroup: 'moves', clientId, mqSet });
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('owner'))).toEqual({ lockOKMQSet: mqSet });
  const pulled = client.pull('moves', { queueId: 1 });
  let isGone = false;
  void (await cluster.leader()).stop().then(() => (isGone = true));
  for (let offset = 1; !isGone; offset++)
    expect((await client.send('moves', 'more')).fields['queueOffset']).toBe(String(offset));
  await client.send('moves', 'after', {}, { e: 1 });
  expect(bodies(await pulled)).toEqual(['after']);
  await client.ok('UNLOCK_BATCH_MQ', {}, claim('other'));
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('other'))).toEqual({ lockOKMQSet: [] });
  await client.ok('UNLOCK_BATCH_MQ', {}, claim('owner'));
  expect(await client.json('LOCK_BATCH_MQ', {}, claim('other'))).toEqual({ lockOKMQSet: mqSet });
});
