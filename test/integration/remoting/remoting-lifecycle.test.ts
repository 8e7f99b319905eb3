/*
 * Remoting consumers while their topic, group or offsets change. The frames are those that the Java
 * client sends. Unless a test says otherwise, its topic and its consumer group have one name.
 */

import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient } from '@raftmq/client';
import { messagesIn, responseCode } from '@raftmq/protocol';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import {
  batchOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

const { PULL_OFFSET_MOVED } = responseCode;
const RESET_CONSUMER_CLIENT_OFFSET = 220;

let cluster: Cluster;
let admin: AdminClient;
let tool: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, settings: { messageDelayLevel: '1s' } });
  admin = cluster.admin;
});

/** A consumer of one topic. */
class Member {
  client!: TestRemotingClient;
  readonly #topic: string;
  readonly #heartbeat: object;

  constructor(topic: string, clientID: string, more: object) {
    this.#topic = topic;
    const consumer = {
      groupName: topic,
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      subscriptionDataSet: [{ topic, subVersion: 1 }],
      ...more,
    };
    this.#heartbeat = { clientID, consumerDataSet: [consumer] };
  }

  async connect(replica: ClusterNode): Promise<this> {
    this.client?.socket.destroy();
    this.client = cluster.remoting(replica);
    await this.client.ok('HEART_BEAT', {}, this.#heartbeat);
    return this;
  }

  async pull(queueOffset: number, commitOffset = 0, more = {}) {
    const sysFlag = commitOffset > 0 ? 1 : 0;
    const fields = { ...pullFields(this.#topic), queueOffset, commitOffset, sysFlag, ...more };
    const response = await this.client.call('PULL_MESSAGE', fields);
    const found = response.code === responseCode.SUCCESS ? messagesIn(response) : [];
    const bodies = found.map(({ body }) => body.toString());
    return { code: response.code, next: Number(response.fields['nextBeginOffset']), bodies };
  }

  async start(more = {}): Promise<number> {
    const fields = { ...pullFields(this.#topic), ...more };
    return Number((await this.client.ok('QUERY_CONSUMER_OFFSET', fields)).fields['offset']);
  }

  async commit(commitOffset: number, queueId = 0): Promise<void> {
    const fields = { ...pullFields(this.#topic), commitOffset, queueId };
    await this.client.call('UPDATE_CONSUMER_OFFSET', fields);
  }

  /** The bodies of the reset requests that the broker has sent. */
  get resets(): string[] {
    const requests = this.client.asked.filter(({ code }) => code === RESET_CONSUMER_CLIENT_OFFSET);
    return requests.map(({ body }) => body.toString());
  }
}

const BROADCASTING = { messageModel: 'BROADCASTING' };
const member = async (topic: string, id = 'a', more = {}, replica?: ClusterNode): Promise<Member> =>
  new Member(topic, id, more).connect(replica ?? (await cluster.follower()));
const send = (topic: string, bodies: string): Promise<unknown> =>
  tool.ok('SEND_BATCH_MESSAGE', sendFields(topic), batchOf([...bodies]));
const run = (command: string) => cluster.cli(command);
const reset = (name: string, to: string) =>
  run(`consumer reset --group ${name} --topic ${name} --to ${to} --yes`);
const progress = async (consumerGroup: string): Promise<string> =>
  (await tool.ok('GET_CONSUME_STATS', { consumerGroup })).body.toString();
const offsetTable = (topic: string, offset: number): string =>
  `{"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"${topic}"}:${offset}}}`;

/** Creates a topic with one message per character. */
async function create(name: string, bodies: string): Promise<void> {
  await cluster.createTopic(name, 'MIXED');
  tool = cluster.remoting(await cluster.follower());
  await send(name, bodies);
}

async function recreate(name: string, bodies: string): Promise<void> {
  await admin.topics.delete(name);
  await create(name, bodies);
}

/** Restarts the leader, so that no replica remembers its term. @returns the new leader */
async function failOver(): Promise<ClusterNode> {
  const old = await cluster.leader();
  await old.restart();
  const leader = await cluster.leader();
  tool = cluster.remoting(leader);
  return leader;
}

describe('a recreated topic', () => {
  test.each([
    ['shorter', 'x'],
    ['longer', 'vwxyz'],
  ])('is consumed from its start if the new queue is %s', async (name, bodies) => {
    await create(name, 'abc');
    const consumer = await member(name);
    await consumer.pull(0);
    await consumer.commit(3);
    await recreate(name, bodies);
    await consumer.commit(3);
    expect(await consumer.pull(3, 3)).toMatchObject({ code: PULL_OFFSET_MOVED, next: 0 });
    await consumer.commit(3);
    expect(await consumer.start()).toBe(0);
    expect((await consumer.pull(0)).bodies).toEqual([...bodies]);
    await consumer.commit(1);
    expect(await consumer.start()).toBe(1);
  });

  test('is consumed from its start by a group that consumes from the last offset', async () => {
    await create('late', 'abc');
    await run('group create late --consume-from last');
    const consumer = await member('late');
    await consumer.pull(3, 3);
    await recreate('late', 'vwxyz');
    expect(await consumer.pull(3, 3)).toMatchObject({ code: PULL_OFFSET_MOVED, next: 0 });
    expect(await consumer.start()).toBe(0);
  });
});

describe('a consumer group', () => {
  test('starts at its configured position, and at the start of its retry topic', async () => {
    await create('last', 'abc');
    await run('group create last --consume-from last');
    const consumer = await member('last');
    expect(await consumer.start()).toBe(3);
    await send('last', 'd');
    expect(await (await member('last', 'b')).start()).toBe(3);
    await tool.send('%RETRY%last', 'retry');
    expect(await consumer.start({ topic: '%RETRY%last' })).toBe(0);
    await run(`group create timed --consume-from ${new Date(Date.now() + 60_000).toISOString()}`);
    expect(await consumer.start({ consumerGroup: 'timed' })).toBe(4);
  });

  test('inherits no retry, dead letter or lock from a deleted group of its name', async () => {
    await create('heir', 'a');
    const [message] = await tool.pull('heir');
    const sendBack = (delayLevel: number, name = 'heir'): Promise<unknown> =>
      tool.ok('CONSUMER_SEND_MSG_BACK', {
        group: name,
        offset: message!.physicalOffset,
        delayLevel,
      });
    const lock = (clientId: string): Promise<unknown> => {
      const mqSet = [{ brokerName: 'broker-a', topic: 'heir', queueId: 0 }];
      return tool.json('LOCK_BATCH_MQ', {}, { consumerGroup: 'heir', clientId, mqSet });
    };
    await tool.send('%RETRY%heir', 'stored retry');
    await sendBack(-1);
    await lock('old');
    await sendBack(1);
    await admin.consumerGroups.delete('heir');
    await run('group create heir');
    const retries = { ...pullFields('heir'), topic: '%RETRY%heir' };
    await tool.ok('GET_MAX_OFFSET', retries);
    // Timers fire in order, so the deleted group's timer has fired when this retry arrives.
    await sendBack(1, 'witness');
    await tool.pull('%RETRY%witness', { consumerGroup: 'witness' });
    expect((await tool.ok('GET_MAX_OFFSET', retries)).fields['offset']).toBe('0');
    expect((await tool.call('GET_TOPIC_CONFIG', { topic: '%DLQ%heir' })).code).toBe(17);
    expect(await lock('new')).toHaveProperty('lockOKMQSet.length', 1);
  });
});

test.each([
  ['a FIFO group', 'grown', 2, 4],
  ['a group that only locks its queues', 'locked', 2, 4],
  ['a FIFO group', 'shrunk', 4, 2],
])('%s consumes in order when the topic is %s', async (kind, topic, before, after) => {
  const rounds = [before, after];
  for (const [round, queues] of rounds.entries()) {
    await run(`topic create ${topic} --type FIFO --queues ${queues}`);
    const producer = await cluster.producer({ topics: [topic] });
    await Promise.all(
      [...'abcdefghijkl'].map((key) =>
        producer.send({ topic, messageGroup: key, body: `${key}${round}` }),
      ),
    );
    await producer.close();
  }
  const consumer = await member(topic);
  const queueIds = before < after ? [3, 2, 1, 0] : [0, 1, 2, 3];
  const mqSet = queueIds.map((queueId) => ({ brokerName: 'broker-a', topic, queueId }));
  if (kind === 'a FIFO group') await run(`group create ${topic} --fifo`);
  else
    await consumer.client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: topic, clientId: 'a', mqSet });
  const offsets = [0, 0, 0, 0];
  const seen: string[] = [];
  for (const queueId of [...queueIds, ...queueIds]) {
    const { bodies, next } = await consumer.pull(offsets[queueId]!, 0, { queueId });
    if (bodies.length === 0) continue;
    seen.push(...bodies);
    await consumer.commit((offsets[queueId] = next), queueId);
  }
  expect(seen).toHaveLength(24);
  expect(seen.filter((body, i) => seen.indexOf(`${body[0]}0`) > i)).toEqual([]);
});

describe('an offset reset', () => {
  test('is sent to a member that has stopped pulling, whose commits do not undo it', async () => {
    await create('stuck', 'abcde');
    const consumer = await member('stuck');
    await consumer.pull(0, 0, { maxMsgNums: 3 });
    await consumer.commit(1);
    await tool.ok('INVOKE_BROKER_TO_RESET_OFFSET', {
      topic: 'stuck',
      group: 'stuck',
      timestamp: -1,
    });
    await waitFor(() => consumer.resets.length > 0, 'the member gets the reset');
    expect(consumer.resets).toEqual([offsetTable('stuck', 5)]);
    await consumer.commit(1);
    expect(await consumer.start()).toBe(5);
  });

  test('ends a waiting pull', async () => {
    await create('waiting', 'ab');
    const consumer = await member('waiting');
    const pulled = consumer.pull(2, 2, { sysFlag: 3 });
    await waitFor(
      async () => (await progress('waiting')).includes('"consumerOffset":2'),
      'it waits',
    );
    await reset('waiting', 'beginning');
    expect(await pulled).toMatchObject({ code: PULL_OFFSET_MOVED, next: 0 });
  });

  test('reaches the broadcasting members at every replica, and leaves no lag', async () => {
    await create('all', 'abc');
    const members = await Promise.all(
      cluster.brokers().map((node) => member('all', `m${node.id}`, BROADCASTING, node)),
    );
    for (const one of members) await one.pull(0);
    expect((await reset('all', 'beginning')).code).toBe(0);
    for (const one of members) {
      expect(await one.pull(3)).toMatchObject({ next: 0, bodies: [] });
      expect((await one.pull(0)).bodies).toEqual([...'abc']);
      expect((await one.pull(3)).code).toBe(responseCode.PULL_NOT_FOUND);
    }
    expect(await progress('all')).not.toContain('"consumerOffset":0');
  });

  test('names a member that it could not reach', async () => {
    await create('paused', 'abc');
    const consumer = await member('paused', 'poller', { consumeType: 'CONSUME_ACTIVELY' });
    const pull = (offset: number) => consumer.pull(offset, 0, { sysFlag: 4, maxMsgNums: 1 });
    await pull(0);
    await consumer.commit(1);
    const fields = { topic: 'paused', group: 'paused', timestamp: -1 };
    expect((await tool.call('INVOKE_BROKER_TO_RESET_OFFSET', fields)).remark).toContain('poller');
    const { code, stderr } = await reset('paused', 'end');
    expect([code, stderr]).toEqual([1, expect.stringContaining('poller')]);
    expect(await pull(1)).toMatchObject({ code: PULL_OFFSET_MOVED, next: 3 });
    // A lite pull consumer repeats its old commit until the application polls a new message.
    await pull(3);
    await consumer.commit(1);
    expect(await consumer.start()).toBe(3);
  });
});

test('a purge reaches a member that is stuck on a purged message', async () => {
  await create('purged', 'abc');
  const consumer = await member('purged');
  await consumer.pull(0);
  await consumer.commit(1);
  await admin.topics.purge('purged');
  expect(await consumer.pull(3, 1)).toMatchObject({ code: PULL_OFFSET_MOVED, next: 3 });
});

test('resets and topic deletions reach members after a leader change', async () => {
  const names = ['reset-c', 'reset-b', 'deleted-c', 'deleted-b'];
  const members: Member[] = [];
  for (const name of names) {
    await create(name, 'abc');
    const one = await member(name, 'a', name.endsWith('b') ? BROADCASTING : {});
    await one.pull(0);
    if (name.endsWith('c')) await one.commit(3);
    one.client.socket.destroy();
    members.push(one);
    await (name.startsWith('reset') ? reset(name, 'beginning') : recreate(name, 'vwxyz'));
  }
  const leader = await failOver();
  for (const [i, one] of members.entries()) {
    const committed = names[i]!.endsWith('c') ? 3 : 0;
    await one.connect(leader);
    if (committed > 0) await one.commit(committed);
    expect([names[i], await one.pull(3, committed)]).toMatchObject([
      names[i],
      { next: 0, bodies: [] },
    ]);
    expect((await one.pull(0)).bodies[0]).toBe(i < 2 ? 'a' : 'v');
  }
});
