import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import {
  codeOf,
  ServiceFixture,
  testMessage,
  type SeenMessage,
} from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

const UNSEEN_MS = 300_000;
const NEVER = new AbortController().signal;

let fixture: ServiceFixture;
let term = 1;

beforeEach(async () => {
  term = 1;
  fixture = await ServiceFixture.start({ renewUnseenMs: UNSEEN_MS });
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
});

afterEach(() => fixture.service.stop());

/** The leader is another one from here on: what was in its memory is gone. */
function failover(): void {
  const state: BrokerStateMachine = fixture.state;
  state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
  state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
}

/** A push consumer's poll. */
function poll(clientId: string, attemptId: string | null): Promise<readonly SeenMessage[]> {
  return fixture.receive({ clientId, attemptId, autoRenew: true, invisibleMs: 60_000 });
}

/** The client lives on, and someone else asks for messages now and then: when did it get some? */
async function waitedMs(limitMs: number): Promise<number> {
  for (let ms = 0; ms < limitMs; ms += 10_000) {
    fixture.service.subscriptions.seen('client', 'g');
    if ((await fixture.receive({ clientId: 'other' })).length > 0) return ms;
    await fixture.clock.advance(10_000);
  }
  return Infinity;
}

describe('a lease that an earlier leader granted', () => {
  test('stops being renewed after a while if its delivery is unconfirmed', async () => {
    await fixture.send('a');
    await poll('client', null);
    failover();
    const ms = await waitedMs(4 * 3_600_000);
    expect(ms).toBeGreaterThanOrEqual(UNSEEN_MS - 10_000);
    expect(ms).toBeLessThanOrEqual(UNSEEN_MS + 20_000);
  });

  test('is still renewed if the earlier leader confirmed its delivery', async () => {
    await fixture.send('a');
    const [received] = await poll('client', null);
    await fixture.clock.advance(10_100);
    failover();
    expect(await waitedMs(2 * 3_600_000)).toBe(Infinity);
    expect(await fixture.ack('g', received!.handle)).toEqual([null]);
  });

  test('is still renewed if the client acknowledges another of its messages, before or after', async () => {
    await fixture.send('a', 'b', 'c');
    const [a, b, c] = await poll('client', null);
    failover();
    await fixture.ack('g', a!.handle);
    expect(await waitedMs(3_600_000)).toBe(Infinity);
    failover();
    expect(await waitedMs(3_600_000)).toBe(Infinity);
    expect(await fixture.ack('g', b!.handle, c!.handle)).toEqual([null, null]);
  });

  test('of an ordered group does not block its queue for hours', async () => {
    await fixture.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 17 });
    await fixture.send('a');
    await poll('client', null);
    failover();
    expect(await waitedMs(4 * 3_600_000)).toBeLessThanOrEqual(UNSEEN_MS + 20_000);
  });

  test('is restored from its row after a restart', async () => {
    await fixture.send('a', 'b');
    await poll('client', 'attempt-1');
    await fixture.clock.advance(10_100);
    const { state } = fixture.state.tables.delivery('g', 'T', 0)!;
    expect([...state.renewable()]).toMatchObject([{ known: true, attemptId: 'attempt-1' }]);
  });
});

test('a silent client keeps its leases for the configured time', async () => {
  fixture.service.stop();
  fixture = await ServiceFixture.start({ clientExpiryMs: 600_000 });
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.send('a');
  await poll('client', null);
  await fixture.clock.advance(590_000);
  expect(await fixture.receive({ clientId: 'other' })).toEqual([]);
  await fixture.clock.advance(20_000);
  expect(await fixture.receive({ clientId: 'other' })).toHaveLength(1);
});

test('a disconnected client keeps its leases only while it is active at another replica', async () => {
  await fixture.send('a');
  await poll('client', null);
  fixture.service.consumerTable.disconnected('client', 'g', 15_000);
  await fixture.clock.advance(14_000);
  fixture.service.subscriptions.seen('client', 'g');
  await fixture.clock.advance(30_000);
  expect(await fixture.receive({ clientId: 'other' })).toEqual([]);
  fixture.service.consumerTable.disconnected('client', 'g', 15_000);
  await fixture.clock.advance(14_000);
  expect(await fixture.receive({ clientId: 'other' })).toEqual([]);
  for (let i = 0; i < 3; i++) await fixture.clock.advance(3_000);
  expect(await fixture.receive({ clientId: 'other' })).toHaveLength(1);
});

test('thousands of leases are all renewed, over several event loop iterations', async () => {
  fixture.service.stop();
  fixture = await ServiceFixture.start({ maxOpenMessages: 20_000 });
  const { clock, service } = fixture;
  await service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  const bodies = Array.from({ length: 3_000 }, (_, i) => String(i));
  await fixture.send(...bodies);
  for (let i = 0; i < bodies.length; i++)
    await fixture.receive({ autoRenew: true, invisibleMs: 60_000, batchSize: 1 });
  let pauses = 0;
  const setTimer = clock.setTimer.bind(clock);
  clock.setTimer = (delayMs, fire) => {
    if (delayMs === 0) pauses++;
    return setTimer(delayMs, fire);
  };
  for (let ms = 0; ms < 120_000; ms += 10_000) {
    service.subscriptions.seen('client', 'g');
    await clock.advance(10_000);
  }
  expect(pauses).toBeGreaterThan(0);
  expect(await fixture.receive({ clientId: 'other' })).toEqual([]);
  expect(service.probe.leasesRenewed).toBeGreaterThanOrEqual(bodies.length);
});

describe('a call that is retried before the original gets its response', () => {
  /** The same attempt, which waits for messages. */
  const waits = (): Promise<readonly SeenMessage[]> =>
    fixture.receive({
      clientId: 'client',
      attemptId: 'attempt-1',
      autoRenew: true,
      pollingMs: 20_000,
    });

  // The group and the secret of handles are there: what is held back is the lease.
  beforeEach(async () => {
    await poll('client', null);
  });

  /** The first call, which found a message and waits for its lease; what came of it. */
  async function inFlight(): Promise<{ readonly code: Promise<string> }> {
    await fixture.send('a');
    fixture.node.hold = true;
    const code = codeOf(waits());
    await settle();
    return { code };
  }

  test('replaces the original, which the client has abandoned', async () => {
    const first = codeOf(waits());
    await settle();
    const second = waits();
    expect(await first).toBe('REQUEST_TIMEOUT');
    await fixture.send('a');
    expect(await second).toMatchObject([{ body: 'a', attempt: 1 }]);
  });

  test('waits for the messages that are being leased to the original', async () => {
    const first = await inFlight();
    const again = codeOf(poll('client', 'attempt-1'));
    const andAgain = waits();
    await settle();
    // "Nothing" would be the end of the name.
    let early = false;
    void Promise.race([again, andAgain]).then(() => (early = true));
    await fixture.clock.advance(30_000);
    expect(early).toBe(false);
    fixture.node.hold = false;
    fixture.node.commit();
    expect(await first.code).toBe('REQUEST_TIMEOUT');
    // The last one to ask is the one that listens.
    expect(await again).toBe('REQUEST_TIMEOUT');
    expect(await andAgain).toMatchObject([{ body: 'a', attempt: 1 }]);
  });

  test('is refused if the leader cannot release the messages, and gets them from the next leader', async () => {
    const first = await inFlight();
    const again = codeOf(poll('client', 'attempt-1'));
    await settle();
    fixture.node.refuse = 'stopped';
    fixture.node.commit();
    expect(await first.code).toBe('REQUEST_TIMEOUT');
    expect(await again).toBe('HA_NOT_AVAILABLE');
    fixture.node.refuse = null;
    fixture.node.hold = false;
    failover();
    expect(await poll('client', 'attempt-1')).toMatchObject([{ body: 'a', attempt: 1 }]);
  });

  test('waits for a lease with an unknown outcome, until the leader steps down', async () => {
    const first = await inFlight();
    fixture.node.expire();
    expect(await first.code).toBe('REQUEST_TIMEOUT');
    const again = codeOf(poll('client', 'attempt-1'));
    let responded = false;
    void again.then(() => (responded = true));
    await fixture.clock.advance(10_000);
    expect(responded).toBe(false);
    fixture.state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
    expect(await again).toBe('HA_NOT_AVAILABLE');
  });

  test('gets the messages of a lease that commits late', async () => {
    await inFlight();
    fixture.node.expire();
    const again = poll('client', 'attempt-1');
    await settle();
    fixture.node.hold = false;
    fixture.node.commit();
    expect(await again).toMatchObject([{ body: 'a', attempt: 1 }]);
  });
});

describe('a call that comes late', () => {
  const cancelled = { signal: AbortSignal.abort(), clientId: 'client', attemptId: 'attempt-1' };

  beforeEach(async () => {
    await poll('client', null);
  });

  test('and is already canceled does not affect the newer call', async () => {
    const live = fixture.receive({
      ...cancelled,
      signal: NEVER,
      autoRenew: true,
      pollingMs: 20_000,
    });
    await settle();
    expect(await fixture.receive(cancelled)).toEqual([]);
    await fixture.send('a');
    expect(await live).toMatchObject([{ body: 'a', attempt: 1 }]);
    expect(await fixture.receive(cancelled)).toEqual([]);
    expect(await poll('other', 'attempt-2')).toEqual([]);
  });

  describe('because a replica delayed it, and its cancellation was not noticed,', () => {
    const heldBack = { attemptId: 'attempt-1', autoRenew: true, pollingMs: 20_000, ageMs: 5_000 };

    test('does not replace the newer call', async () => {
      const live = fixture.receive({ ...heldBack, ageMs: 0 });
      await settle();
      expect(await codeOf(fixture.receive(heldBack))).toBe('REQUEST_TIMEOUT');
      await fixture.send('a');
      expect(await live).toMatchObject([{ body: 'a', attempt: 1 }]);
    });

    test('does not take the messages of the newer call', async () => {
      await fixture.send('a');
      const [received] = await fixture.receive({ ...heldBack, ageMs: 0 });
      expect(await codeOf(fixture.receive(heldBack))).toBe('REQUEST_TIMEOUT');
      await fixture.clock.advance(60_000);
      expect(await poll('other', 'attempt-2')).toEqual([]);
      expect(await fixture.ack('g', received!.handle)).toEqual([null]);
    });

    test('is replaced by the newer call if it arrives first', async () => {
      const first = codeOf(fixture.receive(heldBack));
      await settle();
      const live = fixture.receive({ ...heldBack, ageMs: 4_000 });
      expect(await first).toBe('REQUEST_TIMEOUT');
      await fixture.send('a');
      expect(await live).toMatchObject([{ body: 'a', attempt: 1 }]);
    });
  });

  test('does not affect a call of another client with the same attempt id', async () => {
    await fixture.send('a');
    fixture.node.hold = true;
    const first = codeOf(poll('client', 'attempt-1'));
    await settle();
    const again = poll('client', 'attempt-1');
    const other = poll('other', 'attempt-1');
    await settle();
    fixture.node.hold = false;
    fixture.node.commit();
    expect(await first).toBe('REQUEST_TIMEOUT');
    await fixture.clock.advance(60_000);
    const bodies = (await Promise.all([again, other])).flat().map(({ body }) => body);
    expect(bodies).toEqual(['a']);
  });

  test('ends at its own deadline, however long it waited for the first call', async () => {
    const first = codeOf(fixture.receive({ ...cancelled, signal: NEVER, pollingMs: 20_000 }));
    await fixture.send('a');
    expect(await first).toBe('OK');
    await fixture.service.metadata.putGroup({
      name: 'g',
      fifo: false,
      maxAttempts: 17,
      consumeEnabled: false,
    });
    fixture.node.hold = true;
    // What the first one got is given back first, which takes a while.
    const again = fixture.receive({ ...cancelled, signal: NEVER, pollingMs: 1_000 });
    await fixture.clock.advance(900);
    fixture.node.hold = false;
    fixture.node.commit();
    await settle();
    let ended = false;
    void again.then(() => (ended = true));
    await fixture.clock.advance(200);
    expect(ended).toBe(true);
  });
});

describe('a lost response', () => {
  test('the retried call gets the messages at once, without using an attempt', async () => {
    await fixture.send('a', 'b');
    await poll('client', 'attempt-1');
    failover();
    const again = await poll('client', 'attempt-1');
    expect(again.map(({ body, attempt }) => [body, attempt])).toEqual([
      ['a', 1],
      ['b', 1],
    ]);
    expect(fixture.service.probe.deliveriesAborted).toBe(1);
  });

  test('is recovered within one term too, and repeatedly', async () => {
    await fixture.send('a');
    for (let round = 0; round < 3; round++) {
      expect(await poll('client', 'attempt-1')).toMatchObject([{ body: 'a', attempt: 1 }]);
    }
  });

  test('messages delivered to another consumer in the meantime stay there', async () => {
    await fixture.send('a');
    await poll('client', 'attempt-1');
    fixture.service.consumers.clientGone('client', 'g');
    await settle();
    await fixture.clock.advance(1_100);
    const [theirs] = await fixture.receive({ clientId: 'other' });
    expect(await poll('client', 'attempt-1')).toEqual([]);
    expect(await fixture.ack('g', theirs!.handle)).toEqual([null]);
  });

  test('a call of another client or group, or with a new attempt id, releases nothing', async () => {
    await fixture.send('a');
    await poll('client', 'attempt-1');
    failover();
    expect(await poll('other', 'attempt-1')).toEqual([]);
    expect(await poll('client', 'attempt-2')).toEqual([]);
    const elsewhere = { attemptId: 'attempt-1', group: 'g2', autoRenew: true, invisibleMs: 60_000 };
    expect(await fixture.receive(elsewhere)).toHaveLength(1);
    expect(await poll('client', 'attempt-2')).toEqual([]);
  });

  test('a retried call checks the ordered queue of its attempt first', async () => {
    await fixture.service.metadata.putTopic({
      name: 'T',
      type: 'NORMAL',
      queues: 4,
      permission: 6,
    });
    await fixture.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 17 });
    await fixture.send('a', 'b', 'c', 'd');
    const ordered = { attemptId: 'attempt-1', autoRenew: true, invisibleMs: 60_000, batchSize: 1 };
    const [first] = await fixture.receive(ordered);
    expect(await fixture.receive(ordered)).toMatchObject([{ body: first!.body, attempt: 1 }]);
  });

  test('a FIFO batch that the retry cannot take goes to the next consumer', async () => {
    const group = { name: 'g', fifo: true, maxAttempts: 17 };
    await fixture.service.metadata.putGroup(group);
    await fixture.send('a');
    expect(await poll('client', 'attempt-1')).toMatchObject([{ body: 'a' }]);
    await fixture.service.metadata.putGroup({ ...group, consumeEnabled: false });
    expect(await poll('client', 'attempt-1')).toEqual([]);
    await fixture.service.metadata.putGroup(group);
    expect(await poll('other', 'attempt-2')).toMatchObject([{ body: 'a', attempt: 1 }]);
  });

  test('an ordered batch is released when the retry gets a message of higher priority', async () => {
    await fixture.service.metadata.putTopic({
      name: 'P',
      type: 'PRIORITY',
      queues: 2,
      permission: 6,
    });
    await fixture.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 17 });
    const take = (attemptId: string): Promise<readonly SeenMessage[]> =>
      fixture.receive({
        topic: 'P',
        attemptId,
        autoRenew: true,
        invisibleMs: 60_000,
        batchSize: 1,
      });
    await fixture.publish(testMessage('low', { priority: 0 }), 'P');
    expect(await take('attempt-1')).toMatchObject([{ body: 'low' }]);
    await fixture.publish(testMessage('high', { priority: 1 }), 'P');
    expect(await take('attempt-1')).toMatchObject([{ body: 'high' }]);
    expect(await take('attempt-2')).toMatchObject([{ body: 'low', attempt: 1 }]);
  });
});

describe.each([false, true])('a receive that has failed with its leader (FIFO: %s)', (fifo) => {
  const failed = { group: 'g', topic: 'T', clientId: 'client', attemptId: 'a1', pollingMs: 20_000 };
  const giveBack = (ageMs: number, more = {}): Promise<void> =>
    fixture.service.consumers.returnAttempt({ ...failed, ageMs, ...more });

  beforeEach(async () => {
    await fixture.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 17 });
    await fixture.send('a', 'b');
    await poll('client', 'a1');
    failover();
  });

  test("returns its messages in order when the client's replica reports it", async () => {
    await fixture.clock.advance(30_000);
    await giveBack(30_000);
    expect(await poll('other', 'b1')).toMatchObject([
      { body: 'a', attempt: 1 },
      { body: 'b', attempt: 1 },
    ]);
    await giveBack(30_000);
    expect(await poll('third', 'c1')).toEqual([]);
  });

  test('leaves a slow listener its messages, although its client polls again', async () => {
    expect(await poll('client', 'a2')).toEqual([]);
    await giveBack(0, { attemptId: 'a2' });
    await giveBack(0, { clientId: 'other' });
    expect(await waitedMs(UNSEEN_MS - 10_000)).toBe(Infinity);
  });

  test.each([0, 1])(
    'keeps the messages of a repeated call, %i failovers before the report',
    async (failovers) => {
      await fixture.clock.advance(24_000);
      expect(await poll('client', 'a1')).toHaveLength(2);
      if (failovers > 0) failover();
      await giveBack(24_000);
      expect(await poll('other', 'b1')).toEqual([]);
    },
  );
});
