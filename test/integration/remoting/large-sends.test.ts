import { beforeAll, expect, test } from '@jest/globals';
import { areSealedMessages, decodeOffsetMessageId, encodeSendPart } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { batchOf, pullFields, sendFields } from '../../harness/remoting-client.js';

const COUNT = 3_000;
const bodies = Array.from({ length: COUNT }, (_, i) => `m${i}`);
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

const partWith = (name: string, value: string): Buffer =>
  encodeSendPart({ flag: 0, body: Buffer.from('x'), properties: new Map([[name, value]]) });

test.each(['leader', 'follower'] as const)(
  'no send overtakes a large batch at a %s',
  async (role) => {
    await cluster.createTopic(role);
    const client = cluster.remoting(await cluster[role]());
    // A pull returns a message that has an ID as it is stored, with its record checksum.
    const parts = bodies.map((body) =>
      encodeSendPart({
        flag: 0,
        body: Buffer.from(body),
        properties: new Map([['UNIQ_KEY', body]]),
      }),
    );
    const batch = () => client.ok('SEND_BATCH_MESSAGE', sendFields(role), Buffer.concat(parts));
    const sent = await Promise.all([
      batch(),
      client.send(role, 'a'),
      batch(),
      client.send(role, 'b'),
    ]);
    const offsets = sent.map(({ fields }) => Number(fields['queueOffset']));
    expect(offsets).toEqual([0, COUNT, COUNT + 1, 2 * COUNT + 1]);

    const ids = sent[0].fields['msgId']!.split(',');
    expect(new Set(ids).size).toBe(COUNT);
    for (const queueOffset of [0, 255, 256, COUNT - 1]) {
      const { body } = await client.ok('PULL_MESSAGE', {
        ...pullFields(role),
        queueOffset,
        maxMsgNums: 1,
      });
      expect(body.includes(bodies[queueOffset]!)).toBe(true);
      expect(areSealedMessages(body, decodeOffsetMessageId(ids[queueOffset]!)!.position)).toBe(
        true,
      );
    }
    await cluster.converged();
  },
);

test.each(['DELAY', 'TIMER_DEL_UNIQKEY'])(
  'a large batch whose last message has %s stores nothing',
  async (name) => {
    await cluster.createTopic(name);
    const client = cluster.remoting(await cluster.leader());
    const body = Buffer.concat([batchOf(bodies), partWith(name, '1')]);
    const [refused, next] = await Promise.all([
      client.call('SEND_BATCH_MESSAGE', sendFields(name), body),
      client.send(name, 'next'),
    ]);
    expect(refused.remark).toContain('a batch');
    expect(next.fields['queueOffset']).toBe('0');
  },
);

test('a large batch can have small and large parts for lite topics', async () => {
  await cluster.createTopic('lite', 'LITE');
  const body = Buffer.concat(
    bodies.map((_, i) => partWith('__LITE_TOPIC', `l${i < 50 ? i : i % 2}`)),
  );
  const client = cluster.remoting(await cluster.leader());
  const { fields } = await client.ok('SEND_BATCH_MESSAGE', sendFields('lite'), body);
  expect(new Set(fields['msgId']!.split(',')).size).toBe(COUNT);
});

test('concurrent and later retries of a large gRPC send are stored once', async () => {
  await cluster.createTopic('retried');
  const leader = await cluster.leader();
  const offsetsOf = async (ids: readonly string[]): Promise<number[]> => {
    const messages = ids.map((messageId) => {
      return {
        topic: { name: 'retried' },
        systemProperties: { messageId },
        body: Buffer.from('x'),
      };
    });
    const call = cluster.grpc(leader).open('SendMessage', { messages });
    await call.first;
    return (call.responses[0]!['entries'] as { offset: unknown }[]).map(({ offset }) =>
      Number(offset),
    );
  };
  const offsets = bodies.map((_, i) => i);
  expect(await Promise.all([offsetsOf(bodies), offsetsOf(bodies)])).toEqual([offsets, offsets]);
  expect(await offsetsOf(['new', ...bodies])).toEqual([COUNT, ...offsets]);
});
