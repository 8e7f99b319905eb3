import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type SimpleConsumer, type MessageView } from '@raftmq/client';
import { messagesIn, requestCode } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { type TestRemotingClient, pullFields, type Fields } from '../../harness/remoting-client.js';

/* A group with members of both protocols. No hold ends by time here: that is in queue-division.test.ts. */

let cluster: Cluster;
let admin: AdminClient;
let sender: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    settings: { pulledQueueHoldMs: 600000, messageDelayLevel: '1s' },
  });
  admin = cluster.admin;
  sender = cluster.remoting(await cluster.follower());
});

const bodies = (messages: readonly { body: Buffer }[]): string[] =>
  messages.map(({ body }) => body.toString()).sort();

async function makeTopic(name: string, queues: number, bodiesEach: string[] = []): Promise<void> {
  await cluster.createTopic(name, 'MIXED', queues);
  for (let e = 0; e < queues; e++)
    for (const body of bodiesEach) await sender.send(name, `${body}${e}`, {}, { e });
}

/** A remoting consumer in group `name`, registered at every replica and connected to a follower. */
async function remotingMember(name: string, topics = [name], messageModel = 'CLUSTERING') {
  const all = cluster.brokers().map((node) => cluster.remoting(node));
  const leave = (): void => all.forEach(({ socket }) => socket.destroy());
  const subscriptionDataSet = [...topics, `%RETRY%${name}`].map((topic) => ({ topic }));
  const consumerDataSet = [{ groupName: name, messageModel, subscriptionDataSet }];
  for (const one of all) await one.ok('HEART_BEAT', {}, { clientID: 'old', consumerDataSet });
  const client = all[(await cluster.follower()).id]!;
  const fields = pullFields(name);
  return {
    client,
    leave,
    notices: (): number =>
      all
        .flatMap(({ asked }) => asked)
        .filter(({ code }) => code === requestCode.NOTIFY_CONSUMER_IDS_CHANGED).length,
    members: async (): Promise<string[]> =>
      ((await client.json('GET_CONSUMER_LIST_BY_GROUP', fields)) as { consumerIdList: string[] })
        .consumerIdList,
    pull: async (queueId: number, more: Fields = {}) =>
      messagesIn(await client.call('PULL_MESSAGE', { ...fields, queueId, ...more })),
    commit: (queueId: number, commitOffset: number, more: Fields = {}) =>
      client.ok('UPDATE_CONSUMER_OFFSET', { ...fields, queueId, commitOffset, ...more }),
    committed: async (queueId: number, more: Fields = {}): Promise<number> =>
      Number(
        (await client.ok('QUERY_CONSUMER_OFFSET', { ...fields, queueId, ...more })).fields[
          'offset'
        ],
      ),
  };
}

async function grpcMember(name: string): Promise<SimpleConsumer> {
  return cluster.simpleConsumer({ group: name, subscriptions: { [name]: '*' }, awaitMs: 50 });
}

async function receive(consumer: SimpleConsumer, count: number): Promise<MessageView[]> {
  const got: MessageView[] = [];
  await waitFor(async () => {
    got.push(...(await consumer.receive(32, 600_000)));
    return got.length >= count;
  }, `${count} messages arrive`);
  return got;
}

test('each message goes to one protocol, and the queues of a leaving member go to the other', async () => {
  await makeTopic('both', 4, ['a', 'b']);
  const remoting = await remotingMember('both');
  expect(await remoting.members()).toEqual(['old']);
  expect(bodies([...(await remoting.pull(0)), ...(await remoting.pull(1))])).toEqual([
    'a0',
    'a1',
    'b0',
    'b1',
  ]);
  const notices = remoting.notices();

  const grpc = await grpcMember('both');
  const got = await receive(grpc, 4);
  expect(bodies(got)).toEqual(['a2', 'a3', 'b2', 'b3']);
  await waitFor(() => remoting.notices() > notices, 'the remoting member is notified');
  expect(await remoting.members()).toEqual(['old', '~v5-0']);
  expect(
    await remoting.client.json(
      'QUERY_ASSIGNMENT',
      {},
      { topic: 'both', consumerGroup: 'both', clientId: 'old' },
    ),
  ).toMatchObject({
    messageQueueAssignments: [0, 1].map((queueId) => ({ messageQueue: { queueId } })),
  });

  // A queue moves to a remoting member when its leases end, without redelivering consumed messages.
  await sender.send('both', 'c2', {}, { e: 2 });
  expect(await remoting.pull(2)).toEqual([]);
  for (const message of got) await grpc.ack(message);
  expect(await grpc.receive(32, 600_000)).toEqual([]);
  expect(bodies(await remoting.pull(2))).toEqual(['c2']);
  await grpc.close();
  await waitFor(
    async () => (await remoting.members()).length === 1,
    'the gRPC member is no longer listed',
  );
  await remoting.commit(3, 0);
  expect(await remoting.committed(3)).toBe(2);

  await remoting.commit(0, 2);
  await remoting.commit(1, 1);
  remoting.leave();
  expect(bodies(await receive(await grpcMember('both'), 2))).toEqual(['b1', 'c2']);
});

test('a remoting member starts at the first message of a queue that gRPC members have not read', async () => {
  await makeTopic('begins', 2, ['a']);
  const remoting = await remotingMember('begins');
  await remoting.pull(1);
  await receive(await grpcMember('begins'), 1);
  expect(await remoting.committed(1, { setZeroIfNotFound: false })).toBe(0);
});

test('no queue is left to a member that does not read its topic, and broadcasting takes none', async () => {
  await makeTopic('part', 2, ['a']);
  await makeTopic('rest', 2);
  const remoting = await remotingMember('part', ['part', 'rest']);
  await receive(await grpcMember('part'), 2);
  expect(await remoting.members()).toEqual(['old']);

  await makeTopic('cast', 1, ['a']);
  const listener = await remotingMember('cast', ['cast'], 'BROADCASTING');
  expect(bodies(await listener.pull(0))).toEqual(['a0']);
  expect(bodies(await receive(await grpcMember('cast'), 1))).toEqual(['a0']);
});

test('retries left by the last remoting member are delivered to gRPC members as normal messages', async () => {
  await admin.consumerGroups.create({ name: 'left', fifo: false, maxAttempts: 2 });
  await makeTopic('left', 1, ['a', 'b']);
  await makeTopic('other', 1, ['c']);
  const remoting = await remotingMember('left', ['left', 'other']);
  const retries = { topic: '%RETRY%left' };
  const failed = [...(await remoting.pull(0)), ...(await remoting.pull(0, { topic: 'other' }))];
  for (const { physicalOffset: offset } of failed)
    await remoting.client.ok('CONSUMER_SEND_MSG_BACK', { group: 'left', offset });
  await remoting.commit(0, 2);
  await remoting.commit(0, 1, { topic: 'other' });
  await waitFor(async () => (await remoting.pull(0, retries)).length === 3, 'they are due');
  const grpc = await grpcMember('left');
  expect(await grpc.receive(32, 600_000)).toEqual([]);

  remoting.leave();
  const [a, b] = await receive(grpc, 2);
  // The retry of the other topic waits for a member that subscribes to it.
  const subscriptions = { other: '*' };
  const subscriber = await cluster.simpleConsumer({ group: 'left', subscriptions, awaitMs: 50 });
  const [c] = await receive(subscriber, 1);
  expect([a, b, c]).toMatchObject(
    ['left', 'left', 'other'].map((topic, i) => ({
      topic,
      messageId: failed[i]!.messageId,
      deliveryAttempt: 2,
    })),
  );
  await grpc.ack(a!);
  await subscriber.ack(c!);
  await grpc.changeInvisible(b!, 10);
  const [again] = await receive(grpc, 1);
  expect(again).toMatchObject({ messageId: b!.messageId, deliveryAttempt: 3 });
  await grpc.changeInvisible(again!, 10);
  await waitFor(async () => {
    expect(await grpc.receive(32, 600_000)).toEqual([]);
    const response = await sender.ok('QUERY_CONSUMER_OFFSET', {
      ...pullFields('left'),
      ...retries,
    });
    return response.fields['offset'] === '3';
  }, 'no retry is left');
  const [letter] = await sender.pull('reader', { topic: '%DLQ%left' });
  expect(letter!.properties.get('DLQ_ORIGIN_TOPIC')).toBe('left');
});

test('the next leader leases nothing from a queue that an orderly remoting member has locked', async () => {
  await admin.consumerGroups.create({ name: 'steps', fifo: true, maxAttempts: 3 });
  await makeTopic('steps', 2, ['a']);
  const remoting = await remotingMember('steps');
  const mqSet = [{ topic: 'steps', brokerName: 'broker-a', queueId: 0 }];
  await remoting.client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: 'steps', clientId: 'old', mqSet });
  await (await cluster.leader()).stop();
  const grpc = await grpcMember('steps');
  expect(bodies(await receive(grpc, 1))).toEqual(['a1']);
  expect(await grpc.receive(32, 600_000)).toEqual([]);
  expect(await remoting.members()).toEqual(['old', '~v5-0']);
  remoting.leave();
  expect(bodies(await receive(grpc, 1))).toEqual(['a0']);
});
