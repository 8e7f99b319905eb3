import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { ALL_MESSAGES, storedBody } from '@raftmq/protocol';
import { type GroupQueue } from '../../messaging.js';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

/* What depends on time. Frame by frame: test/integration/messaging/both-protocols.test.ts. */

const HOLD_MS = 10_000;
const QUEUE: GroupQueue = { group: 'g', topic: 'T', queueId: 0 };

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start({ pulledQueueHoldMs: HOLD_MS });
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  fixture.service.division.setRemoting('g', true);
});
afterEach(() => fixture.service.stop());

async function pull(offset: number, pollingMs = 0): Promise<{ bodies: string[]; next: number }> {
  const { signal } = new AbortController();
  const request = { ...QUEUE, offset, batchSize: 4, pollingMs, filter: ALL_MESSAGES, signal };
  const response = fixture.service.consumers.pull(request);
  await settle();
  await fixture.clock.advance(pollingMs === 0 ? 1 : HOLD_MS / 2);
  const { records, nextOffset } = await response;
  return { bodies: records.map((record) => storedBody(record).toString()), next: nextOffset };
}

test('a poll that waits gets a queue when remoting consumers have not used it for the hold time', async () => {
  await fixture.send('a', 'b');
  await pull(0);
  await fixture.service.clientManagedOffsets.commit(QUEUE, 1);
  let received: unknown = null;
  void fixture.receive({ pollingMs: 3 * HOLD_MS }).then((messages) => (received = messages));
  await fixture.clock.advance(HOLD_MS - 100);
  fixture.service.division.used(QUEUE);
  await fixture.clock.advance(HOLD_MS - 100);
  expect(received).toBeNull();
  await fixture.clock.advance(200);
  expect(received).toMatchObject([{ body: 'b', attempt: 1 }]);
});

test('a lock keeps a queue for as long as its owner may consume, and no longer', async () => {
  await fixture.send('a');
  fixture.service.consumerTable.lock(QUEUE, 'a');
  await fixture.clock.advance(59_000);
  expect(await fixture.receive()).toEqual([]);
  await fixture.clock.advance(1_001);
  expect(await fixture.receive()).toMatchObject([{ body: 'a' }]);
});

test('a lock holds although it arrives before this replica has applied the creation of its topic', async () => {
  const { metadata } = fixture.service;
  await metadata.deleteTopic('T');
  fixture.service.consumerTable.lock(QUEUE, 'a');
  await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.send('a');
  expect(await fixture.receive()).toEqual([]);
  fixture.service.consumerTable.unlock(QUEUE);
  await fixture.clock.advance(HOLD_MS + 1);
  expect(await fixture.receive()).toMatchObject([{ body: 'a' }]);
});

test('a recreated topic inherits no lock', async () => {
  const { metadata } = fixture.service;
  const topic = { name: 'T', type: 'NORMAL', queues: 1, permission: 6 } as const;
  await metadata.deleteTopic('T');
  fixture.service.consumerTable.lock(QUEUE, 'a');
  await metadata.putTopic(topic);
  await metadata.deleteTopic('T');
  await metadata.putTopic(topic);
  await fixture.send('a');
  expect(await fixture.receive()).toMatchObject([{ body: 'a' }]);
});

test('in a shared topic a pull returns within the hold time, so that the consumer stays active', async () => {
  await fixture.receive();
  expect(await pull(0, 20_000)).toEqual({ bodies: [], next: 0 });
});

test('a lease that does not end blocks a remoting consumer for the hold time only', async () => {
  await fixture.send('a', 'b', 'c');
  const [, b] = await fixture.receive({ invisibleMs: 3_600_000 });
  await fixture.ack('g', b!.handle);
  for (let i = 0; i < 2; i++) {
    expect(await pull(0)).toEqual({ bodies: [], next: 0 });
    await fixture.clock.advance(HOLD_MS / 2);
  }
  expect(await pull(0)).toEqual({ bodies: ['a', 'c'], next: 3 });
});

test('a consumer that stops polling has no share; a remoting consumer never has one', async () => {
  await fixture.receive({ clientId: 'silent' });
  await fixture.receive({ clientId: 'pop', isRemoting: true });
  expect(fixture.service.division.receivers('g', ['T', 'elsewhere'])).toBe(1);
  await fixture.clock.advance(3 * HOLD_MS + 1);
  expect(fixture.service.division.receivers('g', ['T'])).toBe(0);
});

test.each([false, true])(
  'with random changes of the queue owner, all is consumed and the offset skips nothing (in order: %s)',
  async (fifo) => {
    const { service, clock, state } = fixture;
    const COUNT = 300;
    const random = createPrng(16);
    await service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 1_000 });
    await fixture.send(...Array.from({ length: COUNT }, (_, n) => String(n)));
    const consumed = new Map<number, string>();
    const consume = (body: string, by: string): void => {
      if (fifo && body !== '0') expect(consumed.has(Number(body) - 1)).toBe(true);
      consumed.set(Number(body), by);
    };
    let offset = 0;
    let committed = 0;
    let term = 1;
    const pullOn = async (): Promise<void> => {
      const { bodies, next } = await pull(offset);
      for (const body of bodies) consume(body, 'remoting');
      offset = next;
    };
    const receiveSome = async (): Promise<void> => {
      const messages = await fixture.receive({ batchSize: 4 });
      for (const { body, handle } of messages.slice(0, random.pick([1, 4, 4]))) {
        consume(body, 'v5');
        await fixture.ack('g', handle);
      }
    };
    const steps = [
      pullOn,
      receiveSome,
      receiveSome,
      () => service.clientManagedOffsets.commit(QUEUE, offset),
      () => clock.advance(random.pick([HOLD_MS / 3, HOLD_MS])),
      async () => {
        service.division.setRemoting('g', false);
        service.division.setRemoting('g', true);
        state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
        state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
        await settle();
      },
    ];
    for (let step = 0; step < 5_000 && committed < COUNT; step++) {
      await random.pick(steps)();
      const now = (await service.consumers.committedOffset(QUEUE)) ?? 0;
      expect(now).toBeGreaterThanOrEqual(committed);
      for (; committed < now; committed++) expect(consumed.has(committed)).toBe(true);
    }
    expect(committed).toBe(COUNT);
    expect(new Set(consumed.values())).toEqual(new Set(['remoting', 'v5']));
  },
);

test('the FIFO batch of a lost response returns if its queue is held during the retry', async () => {
  const { division, metadata } = fixture.service;
  await fixture.send('a');
  await metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 3 });
  const call = { autoRenew: true, attemptId: 'lost', invisibleMs: 60_000 };
  expect(await fixture.receive(call)).toMatchObject([{ body: 'a' }]);
  await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 2, permission: 6 });
  for (const body of 'bc') await fixture.send(body);
  division.used(QUEUE);
  expect(await fixture.receive(call)).toHaveLength(1);
  await fixture.clock.advance(HOLD_MS + 1);
  expect((await fixture.receive())[0]).toMatchObject({ body: 'a', attempt: 1 });
});

test.each(['lost', 'canceled'])(
  'a refused return of a %s response costs no attempt',
  async (kind) => {
    const { node, clock } = fixture;
    const { division, metadata } = fixture.service;
    await fixture.send('a');
    await metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 1 });
    const call = { autoRenew: true, attemptId: 'lost', invisibleMs: 60_000 };
    if (kind === 'lost') {
      await fixture.receive(call);
      await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 2, permission: 6 });
      for (const body of 'bc') await fixture.send(body);
      division.used(QUEUE);
    }
    node.hold = true;
    const cancel = new AbortController();
    const ended = Promise.allSettled([fixture.receive({ ...call, signal: cancel.signal })]);
    await clock.advance(1);
    if (kind === 'canceled') cancel.abort();
    node.hold = false;
    node.refuse = 'overloaded';
    node.commit();
    await ended;
    await clock.advance(2_500);
    node.refuse = null;
    await clock.advance(HOLD_MS + 1);
    expect((await fixture.receive())[0]).toMatchObject({ body: 'a', attempt: 1 });
  },
);
