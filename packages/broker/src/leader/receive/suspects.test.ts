import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { ServiceFixture, testMessage, type SeenMessage } from '../../testing/service-fixture.js';

/* A consumer's outage makes every message fail. The consumer discards a response that contains `bad`. */

const COUNT = 1_000;
const BATCH_SIZE = 32;
const INVISIBLE_MS = 10_000;

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start({ maxOpenMessages: 2 * COUNT });
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
});
afterEach(() => fixture.service.stop());

/** Creates the group, and sends its backlog. @returns the readable bodies */
async function backlog(maxAttempts: number, badAt = -1, count = COUNT): Promise<string[]> {
  const retryPolicy = { kind: 'list', waitsMs: [INVISIBLE_MS] } as const;
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts, retryPolicy });
  const bodies = Array.from({ length: count }, (_, i) => (i === badAt ? 'bad' : `m${i}`));
  const messages = bodies.map((body) => testMessage(body));
  for (let i = 0; i < count; i += 100)
    await fixture.service.sends.send('T', messages.slice(i, i + 100));
  return bodies.filter((body) => body !== 'bad');
}

const report = ({ handle }: SeenMessage): Promise<unknown> =>
  fixture.service.receipts.changeInvisible(
    'g',
    'T',
    { messageId: '', receiptHandle: handle },
    INVISIBLE_MS,
    false,
  );

type Failure = 'reported' | 'silent';

class Consumer {
  readonly read: string[] = [];
  /** The bodies of every response. */
  responses: string[][] = [];
  readonly #failure: Failure;
  #attemptId = 0;

  /** A consumer that reports failures is a push consumer, which repeats a failed call. */
  constructor(failure: Failure) {
    this.#failure = failure;
  }

  /** @returns false if no message was visible */
  async receive(isDown = false): Promise<boolean> {
    const autoRenew = this.#failure === 'reported';
    const attemptId = String(this.#attemptId);
    const messages = await fixture.receive({ batchSize: BATCH_SIZE, autoRenew, attemptId });
    const bodies = messages.map(({ body }) => body);
    const isReadable = !bodies.includes('bad');
    if (isReadable || !autoRenew) this.#attemptId++;
    if (messages.length === 0) return false;
    this.responses.push(bodies);
    if (isReadable && !isDown) {
      this.read.push(...bodies);
      await fixture.ack('g', ...messages.map(({ handle }) => handle));
    } else if (isReadable && autoRenew) await Promise.all(messages.map(report));
    // An SDK waits before it repeats a call.
    else if (autoRenew) await fixture.clock.advance(1);
    return true;
  }

  /** Each round handles all visible messages, and then waits until the failed ones return. */
  async rounds(count: number, isDown = false): Promise<void> {
    this.responses = [];
    for (let round = 0; round < count; round++) {
      while (await this.receive(isDown));
      await fixture.clock.advance(INVISIBLE_MS + 1);
    }
  }
}

async function deadLetters(): Promise<string[]> {
  const { letters } = await fixture.service.deadLetterResend.page('g', 0, 10);
  return letters.map(({ messageId }) => messageId);
}

describe.each<Failure>(['reported', 'silent'])('after %s failures', (failure) => {
  test.each([2, 4])('a backlog that failed %i times is delivered in batches', async (failures) => {
    const bodies = await backlog(17, -1, 400);
    const consumer = new Consumer(failure);
    await consumer.rounds(failures, true);
    const proposed = fixture.node.proposed;
    await consumer.rounds(1);
    expect(consumer.read.sort()).toEqual(bodies.sort());
    const sizes = consumer.responses.slice(0, 6).map(({ length }) => length);
    expect(sizes).toEqual(failure === 'silent' ? [1, 3, 7, 15, 31, 32] : Array(6).fill(32));
    // Sends and other groups wait for the same log.
    expect(fixture.node.proposed - proposed).toBeLessThan(bodies.length / 8);
  });

  test('new messages and other groups are served while the backlog drains', async () => {
    await backlog(17);
    const consumer = new Consumer(failure);
    await consumer.rounds(2, true);
    for (let i = 0; i < 8; i++) await consumer.receive();
    await fixture.send('new');
    for (let i = 0; i < 4; i++) await consumer.receive();
    expect(consumer.read).toContain('new');
    expect(consumer.read.length).toBeLessThan(COUNT / 2);
    expect(await fixture.receive({ group: 'other', batchSize: 32 })).toHaveLength(32);
  });

  test.each([
    { badAt: 0, failures: 0, isFailover: false },
    { badAt: 500, failures: 2, isFailover: false },
    { badAt: 5, failures: 2, isFailover: true },
  ])(
    'only message $badAt becomes a dead letter (failures: $failures, failover: $isFailover)',
    async ({ badAt, failures, isFailover }) => {
      const bodies = await backlog(6, badAt);
      const consumer = new Consumer(failure);
      await consumer.rounds(failures, true);
      if (isFailover) {
        for (let i = 0; i < 5; i++) await consumer.receive();
        fixture = await fixture.successor();
      }
      await consumer.rounds(7);
      expect(consumer.read.sort()).toEqual(bodies.sort());
      expect(await deadLetters()).toEqual(['id-bad']);
      expect(consumer.responses.length).toBeLessThan(COUNT / 5);
    },
  );

  test('a last attempt is not lost to an unreadable message that arrives later', async () => {
    const bodies = await backlog(3, -1, 10);
    await new Consumer(failure).rounds(2, true);
    await fixture.send('bad');
    const consumer = new Consumer('silent');
    await consumer.rounds(4);
    expect(consumer.read.sort()).toEqual(bodies.sort());
    expect(await deadLetters()).toEqual(['id-bad']);
  });

  test('from its third attempt on, an unreadable message delays no new message', async () => {
    await backlog(17, 0, 1);
    const consumer = new Consumer(failure);
    await consumer.rounds(2);
    await fixture.send('a', 'b');
    await consumer.rounds(1);
    expect(consumer.read).toEqual(['a', 'b']);
    expect(consumer.responses.filter((bodies) => bodies.includes('a'))).toEqual([['a', 'b']]);
  });
});

test('an unreadable message takes at most every second attempt of another', async () => {
  await backlog(17, 50, 100);
  const consumer = new Consumer('silent');
  await consumer.rounds(2, true);
  await consumer.rounds(1);
  expect(consumer.read.length).toBeLessThan(99);
  await consumer.rounds(1);
  expect(consumer.read).toHaveLength(99);
});

test('suspects that nobody acknowledges stay alone', async () => {
  await backlog(17, -1, 10);
  const consumer = new Consumer('silent');
  await consumer.rounds(2, true);
  await consumer.rounds(2, true);
  expect(consumer.responses.map(({ length }) => length)).toEqual(Array(20).fill(1));
});
