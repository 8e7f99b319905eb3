import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { createPrng, type Prng } from '@raftmq/base';
import { type MetadataRecord } from '@raftmq/broker-store/schema';
import { type TopicConfig } from '../../messaging.js';
import { METADATA_BUCKETS } from '../../state/tables/metadata-table.js';
import { Tables } from '../../state/tables/tables.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { MemoryStateStore, settle } from '../../testing/single-node.js';

const orders: TopicConfig = { name: 'orders', type: 'FIFO', queues: 2, permission: 6 };
const effects: TopicConfig = { name: 'news', type: 'NORMAL', queues: 2, permission: 6 };

const message = testMessage('body');

let a: ServiceFixture;
let b: ServiceFixture;

async function brokerGroup(name: string): Promise<ServiceFixture> {
  const fixture = await ServiceFixture.start();
  await fixture.service.cluster.open(name, true);
  return fixture;
}

function recordsOf({ service }: ServiceFixture): MetadataRecord[] {
  const { table } = service.cluster;
  return Array.from({ length: METADATA_BUCKETS }, (_, at) => [...table.inBucket(at)]).flat();
}

/** What a broker group serves, as one text. */
function served({ service }: ServiceFixture): string {
  const sorted = (items: Iterable<object>): string[] =>
    [...items].map((item) => JSON.stringify(item)).sort();
  return [...sorted(service.metadata.topics()), ...sorted(service.metadata.groups())].join('\n');
}

/** `to` decides how to follow the other broker group, which has another `change` for it before that takes effect. */
async function follows(to: ServiceFixture, change: () => Promise<unknown>): Promise<void> {
  const { node } = to;
  node.hold = true;
  const first = sendRecords(a, to);
  node.commit();
  await settle();
  const decided = node.take();
  expect(decided).not.toEqual([]);
  await change();
  const second = sendRecords(a, to);
  for (const proposal of decided) node.propose(proposal);
  node.commit();
  node.hold = false;
  await settle();
  node.commit();
  await Promise.all([first, second]);
}

async function sendRecords(from: ServiceFixture, to: ServiceFixture): Promise<void> {
  await to.service.cluster.merge(recordsOf(from), from.service.cluster.table.forgotten);
}

async function agree(...all: readonly ServiceFixture[]): Promise<void> {
  for (let round = 0; round < 3; round++)
    for (const from of all) for (const to of all) if (from !== to) await sendRecords(from, to);
}

beforeEach(async () => {
  a = await brokerGroup('broker-a');
  b = await brokerGroup('broker-b');
});

describe("what RocketMQ's tools set", () => {
  const billing = { name: 'billing', fifo: false, maxAttempts: 5 };
  const queue = { group: 'billing', topic: 'news', queueId: 0 };
  const offsetAtB = (): Promise<number | null> => b.service.consumers.committedOffset(queue);

  beforeEach(async () => {
    await a.service.metadata.putTopic(effects);
    await a.service.metadata.putGroup(billing);
    await agree(a, b);
    await b.service.sends.send('news', [{ ...message, chosenQueueId: 0 }], 'producer');
    await b.service.consumers.updateOffset(queue, 1);
  });

  test('other broker groups retain the offsets too, until a deletion with offsets', async () => {
    await a.service.metadata.deleteGroupConfig('billing');
    await agree(a, b);
    expect([b.service.metadata.group('billing'), await offsetAtB()]).toEqual([null, 1]);
    const { tables } = b.state;
    const restarted = new Tables(new MemoryStateStore());
    restarted.load(new Map([...tables.rows()].map((row) => [row.key, row.encode()])));
    expect([...restarted.retainedOffsets.get('billing')!.offsets()]).toEqual([['news', 0, 1]]);
    await a.service.metadata.deleteGroup('billing');
    await agree(a, b);
    expect(await offsetAtB()).toBeNull();
  });

  test('a broker group that missed the deletion and the creation retains the offsets', async () => {
    await a.service.metadata.deleteGroupConfig('billing');
    await a.service.metadata.putGroup({ ...billing, fifo: true });
    await agree(a, b);
    expect([served(b), await offsetAtB()]).toEqual([served(a), 1]);
    expect(b.state.tables.retainedOffsets.size).toBe(0);
  });

  test('the read queue count reaches other broker groups', async () => {
    for (const topic of [{ ...effects, minReadQueues: 4 }, effects]) {
      await a.service.metadata.putTopic(topic);
      await agree(a, b);
      expect(b.service.metadata.topic('news')).toEqual(topic);
      expect(b.service.cluster.table.pending.size).toBe(0);
    }
  });
});

describe('topics and consumer groups of several broker groups', () => {
  test('a broker group that was down catches up with the others', async () => {
    await a.service.metadata.putTopic(effects);
    await a.service.metadata.putGroup({ name: 'billing', fifo: true, maxAttempts: 5 });
    await sendRecords(a, b);
    expect(served(b)).toBe(served(a));
    await a.service.metadata.putTopic({ ...effects, queues: 4, permission: 4 });
    await a.service.metadata.deleteGroup('billing');
    await sendRecords(a, b);
    expect(served(b)).toBe(served(a));
    expect([...b.service.metadata.groups()]).toEqual([]);
  });

  test('a lower queue count applies to all broker groups', async () => {
    await a.service.metadata.putTopic({ ...effects, queues: 4 });
    await sendRecords(a, b);
    await a.service.metadata.putTopic(effects);
    await agree(a, b);
    expect([a, b].map(({ service }) => service.metadata.topic('news')?.queues)).toEqual([2, 2]);
  });

  test('a local topic change survives the concurrent reconciliation of an older remote change', async () => {
    await a.service.metadata.putTopic({ ...effects, queues: 4 });
    await sendRecords(a, b);
    const { cluster, metadata } = b.service;
    const follow = jest.spyOn(cluster, 'follow').mockResolvedValue();
    await a.service.metadata.putTopic(effects);
    await sendRecords(a, b);
    follow.mockRestore();
    b.node.hold = true;
    const changes = [metadata.putTopic({ ...effects, queues: 5 }), cluster.follow()];
    await settle();
    b.node.hold = false;
    b.node.commit();
    await Promise.all(changes);
    await cluster.follow();
    expect(metadata.topic('news')?.queues).toBe(5);
    await agree(a, b);
    expect(served(a)).toBe(served(b));
  });

  test('a change succeeds while the previous one arrives from a broker group with a higher clock', async () => {
    const put = (at: ServiceFixture, value: string): Promise<void> =>
      at.service.cluster.put('setting/limit', Buffer.from(value));
    for (const value of ['1', '2', '3']) await put(b, value);
    a.node.hold = true;
    const done = Promise.all([sendRecords(b, a), put(a, '4')]);
    a.node.hold = false;
    a.node.commit();
    await done;
    await agree(a, b);
    for (const { service } of [a, b])
      expect(service.cluster.table.value('setting/limit')?.toString()).toBe('4');
  });

  test('of two concurrent changes at one broker group, the one without effect fails', async () => {
    a.node.hold = true;
    const puts = ['1', '2'].map((value) => a.service.cluster.put('setting/a', Buffer.from(value)));
    a.node.hold = false;
    a.node.commit();
    const outcomes = await Promise.allSettled(puts);
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
  });

  test('a restarted replica assigns the same versions as one that created the topics', async () => {
    const versions = async (names: readonly string[]): Promise<unknown[]> => {
      const { service } = await ServiceFixture.start();
      for (const name of names) await service.metadata.putTopic({ ...orders, name });
      for (const name of names)
        await service.metadata.putGroup({ name, fifo: true, maxAttempts: 2 });
      await service.cluster.open('broker-a', true);
      const { table } = service.cluster;
      return ['topic/x', 'topic/y', 'group/x', 'group/y'].map(
        (key) => table.row(key)?.record.version,
      );
    };
    expect(await versions(['y', 'x'])).toEqual(await versions(['x', 'y']));
  });

  test('a topic recreated while a broker group was away starts empty there', async () => {
    await a.service.metadata.putTopic(effects);
    await sendRecords(a, b);
    await b.publish({ ...message, body: Buffer.from('old') }, 'news');
    await a.service.metadata.deleteTopic('news');
    await a.service.metadata.putTopic(effects);
    await sendRecords(a, b);
    expect(await b.receive({ topic: 'news' })).toEqual([]);
    await b.publish({ ...message, messageId: '2', body: Buffer.from('new') }, 'news');
    await agree(a, b);
    expect((await b.receive({ topic: 'news' })).map(({ body }) => body)).toEqual(['new']);
  });

  test('a topic created at two broker groups at once keeps the messages of both', async () => {
    await a.service.metadata.putTopic(effects);
    await b.service.metadata.putTopic({ ...effects, queues: 3 });
    await a.publish(message, 'news');
    await b.publish(message, 'news');
    await agree(a, b);
    expect(served(a)).toBe(served(b));
    expect(a.service.metadata.topic('news')?.queues).toBe(3);
    expect(await a.receive({ topic: 'news' })).toHaveLength(1);
    expect(await b.receive({ topic: 'news' })).toHaveLength(1);
  });

  test('queues of one broker group stay there, and no second topic of the name appears', async () => {
    await a.service.metadata.putTopic(orders, { here: true });
    await sendRecords(a, b);
    expect(b.service.metadata.topic('orders')).toBeNull();
    expect(b.service.metadata.clusterTopic('orders')).toEqual({
      topic: orders,
      brokerGroups: ['broker-a'],
    });
    await b.service.metadata.putTopic({ ...effects, name: 'orders' }, { onDemand: true });
    expect(b.service.metadata.topic('orders')).toEqual(orders);
    await agree(a, b);
    expect(a.service.metadata.clusterTopic('orders')?.brokerGroups).toEqual([
      'broker-a',
      'broker-b',
    ]);
  });

  test('a group that starts at "last" gets all messages of queues added later at another broker group', async () => {
    await a.service.metadata.putTopic(effects, { here: true });
    await a.service.metadata.putGroup({
      name: 'g',
      fifo: false,
      maxAttempts: 3,
      consumeFrom: { kind: 'last' },
    });
    await a.publish(message, 'news');
    expect(await a.receive({ topic: 'news' })).toEqual([]);
    await sendRecords(a, b);
    await b.service.metadata.putTopic(effects);
    await b.publish(message, 'news');
    expect(await b.receive({ topic: 'news' })).toHaveLength(1);
  });

  test.each([1, 2, 3, 4])('seed %i: converge, whichever records each one missed', async (seed) => {
    const prng = createPrng(seed);
    const all = [a, b, await brokerGroup('broker-c')];
    for (let i = 0; i < 150; i++) {
      const at = prng.pick(all);
      await change(at, prng);
      if (prng.withProbability(0.3)) await sendRecords(at, prng.pick(all));
    }
    await agree(...all);
    for (const { service } of all) expect(service.cluster.table.pending.size).toBe(0);
    expect(served(a)).not.toBe('');
    for (const other of all.slice(1)) expect(served(other)).toBe(served(a));
  });

  test.each([
    [
      'changed again',
      () => a.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 6 }),
    ],
    ['deleted', () => a.service.metadata.deleteGroup('g')],
  ])(
    'a group that is %s while its previous change is reconciled is reconciled again',
    async (_how, change) => {
      await a.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 4 });
      await follows(b, change);
      expect(b.service.metadata.group('g')).toEqual(a.service.metadata.group('g'));
    },
  );

  test('a topic deleted while another broker group announces its queues stays deleted', async () => {
    await b.service.metadata.putTopic(orders, { here: true });
    await a.service.metadata.putTopic(orders, { here: true });
    await a.service.metadata.putTopic({ ...orders, queues: 3 }, { here: true });
    await follows(b, () => a.service.metadata.deleteTopic('orders'));
    await agree(a, b);
    expect([a, b].map(({ service }) => service.metadata.topic('orders'))).toEqual([null, null]);
  });

  test('a dead-letter topic that is created while the record of another one arrives stays', async () => {
    const letters: TopicConfig = { ...effects, name: '%DLQ%billing', queues: 1 };
    await a.service.metadata.putTopic(letters, { onDemand: true });
    b.node.hold = true;
    const merged = sendRecords(a, b);
    b.node.commit();
    const created = b.service.metadata.putTopic(letters, { onDemand: true });
    await settle();
    b.node.hold = false;
    b.node.commit();
    await Promise.all([merged, created]);
    expect(b.service.metadata.topic(letters.name)).toEqual(letters);
    await agree(a, b);
    expect([served(b), b.service.cluster.table.pending.size]).toEqual([served(a), 0]);
  });

  test('a resource recreated while a broker group reconciles its deletion still exists', async () => {
    await a.service.metadata.putTopic(effects);
    await sendRecords(a, b);
    await a.service.metadata.deleteTopic('news');
    await follows(b, () => a.service.metadata.putTopic(effects));
    expect(b.service.metadata.topic('news')).toEqual(effects);
  });
});

async function change({ service }: ServiceFixture, prng: Prng): Promise<void> {
  const { metadata } = service;
  const name = prng.pick(['x', 'y', 'z']);
  const queues = prng.integer(1, 4);
  const topic = { name, type: 'NORMAL', queues, permission: prng.pick([4, 6]) } as const;
  const group = { name, fifo: prng.withProbability(0.5), maxAttempts: prng.integer(1, 9) };
  const draw = prng.next();
  if (draw < 0.4) await metadata.putTopic(topic, { onDemand: prng.withProbability(0.3) });
  else if (draw < 0.8) await metadata.putGroup(group);
  else if (draw < 0.9 && metadata.topic(name) !== null) await metadata.deleteTopic(name);
  else if (metadata.group(name) !== null) await metadata.deleteGroup(name);
}
