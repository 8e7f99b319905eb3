import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ALL_MESSAGES, javaStringHashCode } from '@raftmq/protocol';
import { type GroupConfig } from '../../messaging.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

/* A topic of ordered messages gets more or fewer queues while there is a backlog. */

const MESSAGE_GROUPS = 24;
const group: GroupConfig = { name: 'g', fifo: true, maxAttempts: 3 };
let fixture: ServiceFixture;

const resize = (queues: number): Promise<void> =>
  fixture.service.metadata.putTopic({ name: 'T', type: 'FIFO', queues, permission: 6 });

/** One message of each message group, as `group:n`. */
async function sendRound(n: number, tag: string | null = null): Promise<void> {
  const sent = Array.from({ length: MESSAGE_GROUPS }, (_, of) =>
    fixture.publish(testMessage(`${of}:${n}`, { messageGroup: `order-${of}`, tag })),
  );
  await Promise.all(sent);
}

/** Receives and acknowledges, queue by queue in the order of `queueIds`, until nothing comes. */
async function consume(queueIds: readonly number[], by = 'g'): Promise<readonly string[]> {
  const bodies: string[] = [];
  for (let idle = 0; idle < 3;) {
    let found = 0;
    for (const queueId of queueIds) {
      const batch = await fixture.receive({ group: by, queueId, batchSize: 5 });
      await fixture.ack(by, ...batch.map(({ handle }) => handle));
      bodies.push(...batch.map(({ body }) => body));
      found += batch.length;
    }
    idle = found === 0 ? idle + 1 : 0;
  }
  return bodies;
}

/** Two groups consume all that there is, one from the first queue on and one from the last, each in order. */
async function expectInOrder(queues: number, rounds: number): Promise<void> {
  const queueIds = Array.from({ length: queues }, (_, id) => id);
  await fixture.service.metadata.putGroup({ ...group, name: 'h' });
  for (const bodies of [await consume(queueIds), await consume(queueIds.toReversed(), 'h')]) {
    expect(bodies).toHaveLength(rounds * MESSAGE_GROUPS);
    expect(early(bodies)).toEqual([]);
  }
}

/** Messages that came before an earlier one of their message group. */
function early(bodies: readonly string[]): readonly string[] {
  const next = new Map<string, number>();
  return bodies.filter((body) => {
    const [of, n] = body.split(':') as [string, string];
    const expected = next.get(of) ?? 0;
    next.set(of, Math.max(expected, Number(n) + 1));
    return Number(n) > expected;
  });
}

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await resize(4);
  await fixture.service.metadata.putGroup(group);
});

afterEach(() => fixture.service.stop());

test.each([
  [[4, 5, 9, 9]],
  [[8, 3]],
  [[8, 8, 3, 3, 8]],
  [[8, 2, 4, 6, 1, 7, 3]],
  [[1, 9, 2, 9, 1, 9, 2]],
])('messages stay in order while the topic has %j queues', async (sizes) => {
  for (const [n, queues] of sizes.entries()) {
    await resize(queues);
    await sendRound(n);
  }
  await expectInOrder(Math.max(...sizes), sizes.length);
});

test('removed queues get no new messages, and their backlog is consumed', async () => {
  await resize(8);
  await sendRound(0);
  await resize(3);
  const { consumeQueues, service } = fixture;
  const ends = () => Array.from({ length: 8 }, (_, id) => consumeQueues.maxOffset('T', id));
  const before = ends();
  await sendRound(1);
  expect(ends().slice(3)).toEqual(before.slice(3));
  expect(service.metadata.readQueues('T')).toBe(8);
  await expectInOrder(8, 2);
  expect(service.metadata.readQueues('T')).toBe(3);
});

test.each([12, 2])(
  'an in-flight message to a topic that changes to %d queues goes to the same queue as later ones',
  async (queues) => {
    await sendRound(0);
    fixture.node.hold = true;
    const under = [sendRound(1), resize(queues), sendRound(2)];
    await settle();
    fixture.node.hold = false;
    fixture.node.commit();
    await Promise.all(under);
    await sendRound(3);
    await expectInOrder(Math.max(4, queues), 4);
  },
);

test('a poll on a new queue waits until earlier messages are acknowledged', async () => {
  await sendRound(0);
  await resize(8);
  await sendRound(1);
  const first = await fixture.receive({ batchSize: 100 });
  expect(early(first.map(({ body }) => body))).toEqual([]);
  expect(await fixture.receive({ queueId: 7 })).toEqual([]);
  const later = fixture.receive({ queueId: 7, pollingMs: 5_000 });
  await fixture.clock.advance(2_000);
  await fixture.ack('g', ...first.map(({ handle }) => handle));
  for (let queueId = 0; queueId < 4; queueId++) {
    const rest = await fixture.receive({ queueId, batchSize: 100 });
    await fixture.ack('g', ...rest.map(({ handle }) => handle));
  }
  expect((await later).length).toBeGreaterThan(0);
});

test('nothing waits for messages that the filter refuses, or that the log no longer holds', async () => {
  await sendRound(0, 'old');
  await resize(8);
  await sendRound(1, 'new');
  const filter = { ...ALL_MESSAGES, tagHashes: new Set([javaStringHashCode('new')]) };
  expect(await fixture.receive({ queueId: 7, filter })).not.toEqual([]);
  for (let queueId = 0; queueId < 4; queueId++) {
    const end = fixture.consumeQueues.maxOffset('T', queueId);
    fixture.consumeQueues.forgetBelow('T', queueId, end);
  }
  expect(await fixture.receive({ queueId: 6 })).not.toEqual([]);
});

test('nothing waits for an expired batch that the filter now refuses', async () => {
  await sendRound(0, 'old');
  expect(await fixture.receive({ queueId: 0, invisibleMs: 1_000 })).not.toEqual([]);
  await resize(8);
  await sendRound(1, 'new');
  await fixture.clock.advance(2_000);
  const filter = { ...ALL_MESSAGES, tagHashes: new Set([javaStringHashCode('other')]) };
  expect(await fixture.receive({ queueId: 0, filter })).toEqual([]);
  expect(fixture.state.tables.delivery('g', 'T', 0)!.state.quiet).toBe(true);
});

test('a concurrent group does not wait for older queues', async () => {
  await fixture.service.metadata.putGroup({ ...group, name: 'any', fifo: false });
  await sendRound(0);
  await resize(8);
  await sendRound(1);
  expect(await fixture.receive({ group: 'any', queueId: 7 })).not.toEqual([]);
});

test('a queue that holds only filtered messages is removed too', async () => {
  await fixture.service.metadata.putGroup({ ...group, name: 'any', fifo: false });
  await sendRound(0, 'old');
  const filter = { ...ALL_MESSAGES, tagHashes: new Set([javaStringHashCode('new')]) };
  const receiveAll = () =>
    Promise.all(['g', 'any'].map((by) => fixture.receive({ group: by, filter })));
  await receiveAll();
  await resize(1);
  expect(fixture.service.metadata.readQueues('T')).toBe(4);
  for (let i = 0; i < 5; i++) expect(await receiveAll()).toEqual([[], []]);
  expect(fixture.service.metadata.readQueues('T')).toBe(1);
});
