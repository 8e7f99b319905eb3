import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { decodeStoredMessage } from '@raftmq/protocol';
import { type TopicConfig } from '../../messaging.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

const topic: TopicConfig = { name: 'T', type: 'NORMAL', queues: 2, permission: 6 };
let fixture: ServiceFixture;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic(topic);
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 2 });
});
afterEach(() => fixture.service.stop());

/** Lets every message of the group fail until it is dead. */
async function makeDeadLetters(...bodies: readonly string[]): Promise<void> {
  for (const body of bodies)
    await fixture.publish(testMessage(body, { userProperties: ['shop', body], tag: 'x' }));
  await fixture.receive({ batchSize: 32 });
  await fixture.clock.advance(10_001);
  // The last attempt is made alone.
  while ((await fixture.receive()).length > 0);
  await fixture.clock.advance(10_001);
  await fixture.receive();
}

describe('dead letters', () => {
  test('carry their origin, the reason, and the times of their attempts', async () => {
    const startedMs = fixture.clock.wallMs();
    await makeDeadLetters('a');
    const page = await fixture.service.deadLetterResend.page('g', 0, 10);
    expect(page).toMatchObject({ nextOffset: 1, endOffset: 1 });
    expect(page.letters[0]).toEqual({
      queueOffset: 0,
      messageId: 'id-a',
      originTopic: 'T',
      originQueueId: 0,
      originQueueOffset: 0,
      reason: 'attempts used up',
      attempts: 2,
      firstDeliveryMs: startedMs,
      lastDeliveryMs: startedMs + 10_001,
      storedMs: startedMs + 20_002,
      tag: 'x',
      keys: [],
      properties: new Map([['shop', 'a']]),
      bodySizeBytes: 1,
      resent: false,
      discarded: false,
    });
    // Readers of the topic see the same.
    const [read] = await fixture.service.consumers.receive({
      group: 'reader',
      topic: '%DLQ%g',
      queueId: null,
      batchSize: 1,
      invisibleMs: 10_000,
      autoRenew: false,
      clientId: 'c',
      pollingMs: 0,
      filter: { key: '*', tags: null, tagHashes: null, sql: null },
      attemptId: null,
      signal: new AbortController().signal,
    });
    expect(decodeStoredMessage(read!.record).userProperties).toEqual([
      'shop',
      'a',
      'DLQ_REASON',
      'attempts used up',
      'DLQ_ATTEMPTS',
      '2',
      'DLQ_FIRST_DELIVERY_MS',
      String(startedMs),
      'DLQ_LAST_DELIVERY_MS',
      String(startedMs + 10_001),
      'DLQ_ORIGIN_QUEUE_ID',
      '0',
      'DLQ_ORIGIN_QUEUE_OFFSET',
      '0',
    ]);
  });

  test('stay as they are when their own group reads them and fails', async () => {
    await makeDeadLetters('a');
    const before = await fixture.service.deadLetterResend.page('g', 0, 10);
    const [letter] = await fixture.receive({ topic: '%DLQ%g' });
    const target = { messageId: 'id-a', receiptHandle: letter!.handle };
    const cause = { reason: 'still no such customer', attempts: 1 };
    await fixture.service.receipts.forwardToDeadLetterQueue('g', '%DLQ%g', target, cause);
    expect(await fixture.receive({ topic: '%DLQ%g' })).toEqual([]);
    expect(await fixture.service.deadLetterResend.page('g', 0, 10)).toEqual(before);
  });

  test('carry the reason that a consumer gave', async () => {
    await fixture.send('a');
    const [a] = await fixture.receive();
    const target = { messageId: 'id-a', receiptHandle: a!.handle };
    const cause = { reason: 'no such customer', attempts: 1 };
    await fixture.service.receipts.forwardToDeadLetterQueue('g', 'T', target, cause);
    const { letters } = await fixture.service.deadLetterResend.page('g', 0, 10);
    expect(letters[0]).toMatchObject({ reason: 'no such customer', attempts: 1 });
  });

  test('of a retry that was migrated from Apache RocketMQ stay in their namespace', async () => {
    const { metadata, deadLetterResend } = fixture.service;
    const group = 'test%g';
    const retries = '%RETRY%test%g';
    await metadata.putGroup({ name: group, fifo: false, maxAttempts: 1 });
    await metadata.putTopic({ ...topic, name: retries });
    const userProperties = ['RETRY_TOPIC', 'T', 'REAL_TOPIC', retries, 'REAL_QID', '0'];
    await fixture.publish(testMessage('a', { userProperties }), retries);
    await fixture.receive({ group, topic: retries });
    await fixture.clock.advance(10_001);
    await fixture.receive({ group, topic: retries });
    const { letters } = await deadLetterResend.page(group, 0, 9);
    expect(letters).toMatchObject([{ originTopic: 'test%T', originQueueId: -1 }]);
  });

  test('are listed in pages', async () => {
    await makeDeadLetters('a', 'b', 'c');
    const { deadLetterResend } = fixture.service;
    const first = await deadLetterResend.page('g', 0, 2);
    expect(first.letters).toHaveLength(2);
    const second = await deadLetterResend.page('g', first.nextOffset, 2);
    expect(second.letters.map((letter) => letter.queueOffset)).toEqual([2]);
    expect(second.nextOffset).toBe(second.endOffset);
    fixture.consumeQueues.forgetBelow('%DLQ%g', 0, 2);
    expect((await deadLetterResend.page('g', 0, 9)).letters).toHaveLength(1);
    await fixture.service.metadata.putGroup({ name: 'quiet', fifo: false, maxAttempts: 2 });
    expect(await deadLetterResend.page('quiet', 0, 9)).toEqual({
      letters: [],
      nextOffset: 0,
      endOffset: 0,
    });
    expect(await codeOf(deadLetterResend.page('unknown', 0, 9))).toBe('CONSUMER_GROUP_NOT_FOUND');
  });
});

describe('sending dead letters again', () => {
  test.each([false, true])('reaches only the group that failed (FIFO: %s)', async (fifo) => {
    await fixture.service.metadata.putGroup({ name: 'failed', fifo, maxAttempts: 2 });
    const receive = () => fixture.receive({ group: 'failed' });
    const attemptsUntilDead = async (): Promise<number[]> => {
      const attempts: number[] = [];
      for (let round = 0; round < 3; round++) {
        attempts.push(...(await receive()).map(({ attempt }) => attempt));
        await fixture.clock.advance(10_001);
      }
      return attempts;
    };
    await fixture.publish(testMessage('a', { messageGroup: 'order-1' }));
    await fixture.ack('g', (await fixture.receive())[0]!.handle);
    expect(await attemptsUntilDead()).toEqual([1, 2]);
    await fixture.service.deadLetterResend.resend('failed', [0]);
    expect(await fixture.receive()).toEqual([]);
    expect(await attemptsUntilDead()).toEqual([1, 2]);
    await fixture.service.deadLetterResend.resend('failed', [1]);
    expect(await fixture.ack('failed', (await receive())[0]!.handle)).toEqual([null]);
    expect(await attemptsUntilDead()).toEqual([]);
  });

  test('does not wait for the end of a long poll, and neither do its retries', async () => {
    await makeDeadLetters('a');
    const waiting = fixture.receive({ pollingMs: 20_000 });
    await settle();
    await fixture.service.deadLetterResend.resend('g', [0]);
    expect(await waiting).toEqual([]);
    expect(await fixture.receive()).toMatchObject([{ body: 'a', attempt: 1 }]);
    const next = fixture.receive({ pollingMs: 20_000 });
    await settle();
    await fixture.clock.advance(1_000);
    expect(await next).toEqual([]);
  });

  test('keeps the fields and properties that only remoting producers set', async () => {
    const userProperties = ['shop', 'a', 'BUYER_ID', '7', 'CORRELATION_ID', 'c'];
    const fields = { gzip: true, compression: 0x100, flag: 9, bornTimestampMs: 5 };
    await fixture.publish(testMessage('a', { userProperties, ...fields }));
    await makeDeadLetters();
    await fixture.service.deadLetterResend.resend('g', [0]);
    const slice = fixture.consumeQueues.read('%RETRY%g', 0, 0, 1);
    const record = fixture.node.log.cachedRecord(slice.positions[0]!, slice.sizesBytes[0]!)!;
    const resent = decodeStoredMessage(record);
    expect(resent).toMatchObject({ ...fields, messageId: 'id-a', userProperties: ['shop', 'a'] });
    expect([...resent.properties].flat().join()).toContain(userProperties.join());
  });

  test('is refused for a group that was deleted', async () => {
    await makeDeadLetters('a');
    await fixture.service.metadata.deleteGroup('g');
    const resent = fixture.service.deadLetterResend.resend('g', [0]).then(([outcome]) => {
      if (outcome!.error !== null) throw outcome!.error;
    });
    expect(await codeOf(resent)).toBe('CONSUMER_GROUP_NOT_FOUND');
  });

  test('to the topic restores them unchanged to their original topic, and only once', async () => {
    await makeDeadLetters('a', 'b');
    const { deadLetterResend } = fixture.service;
    expect(await deadLetterResend.resend('g', [0, 1], 'topic')).toEqual([
      { queueOffset: 0, error: null, sent: true },
      { queueOffset: 1, error: null, sent: true },
    ]);
    expect(await deadLetterResend.resend('g', [1])).toEqual([
      { queueOffset: 1, error: null, sent: false },
    ]);
    const { letters } = await deadLetterResend.page('g', 0, 9);
    expect(letters.map(({ resent }) => resent)).toEqual([true, true]);
    const again = await fixture.receive();
    expect(again.map(({ body, attempt }) => [body, attempt]).sort()).toEqual([
      ['a', 1],
      ['b', 1],
    ]);
    const slice = fixture.consumeQueues.read('T', 1, 1, 1);
    const record = fixture.node.log.cachedRecord(slice.positions[0]!, slice.sizesBytes[0]!)!;
    expect(decodeStoredMessage(record)).toMatchObject({
      messageId: 'id-b',
      queueId: 1,
      userProperties: ['shop', 'b'],
      tag: 'x',
    });
    expect(fixture.service.probe.deadLettersResent).toBe(2);
  });

  test('a resent message that fails again becomes a new dead letter', async () => {
    await makeDeadLetters('a');
    await fixture.service.deadLetterResend.resend('g', [0], 'topic');
    await makeDeadLetters();
    const { letters } = await fixture.service.deadLetterResend.page('g', 0, 9);
    expect(letters).toMatchObject([
      { resent: true, originQueueOffset: 0 },
      { resent: false, originQueueOffset: 1, attempts: 2, properties: new Map([['shop', 'a']]) },
    ]);
  });

  test('reports those that cannot be resent, and resends the rest', async () => {
    await fixture.service.metadata.putTopic({ ...topic, name: 'U' });
    await makeDeadLetters('a');
    await fixture.publish(testMessage('u'), 'U');
    for (let attempt = 0; attempt < 3; attempt++) {
      await fixture.receive({ topic: 'U' });
      await fixture.clock.advance(10_001);
    }
    await fixture.service.metadata.deleteTopic('U');
    const outcomes = await fixture.service.deadLetterResend.resend('g', [1, 0, 7]);
    expect(outcomes.map(({ error, sent }) => [error?.code ?? null, sent])).toEqual([
      ['TOPIC_NOT_FOUND', false],
      [null, true],
      ['MESSAGE_NOT_FOUND', false],
    ]);
    const many = Array.from({ length: 65 }, (_, i) => i);
    expect(await codeOf(fixture.service.deadLetterResend.resend('g', many))).toBe('BAD_REQUEST');
  });

  test('an unknown outcome blocks a second resend', async () => {
    await makeDeadLetters('a');
    const { deadLetterResend } = fixture.service;
    fixture.node.hold = true;
    const first = deadLetterResend.resend('g', [0]);
    await settle();
    fixture.node.expire();
    expect((await first)[0]!.error?.code).toBe('REQUEST_TIMEOUT');
    const [undecided] = await deadLetterResend.resend('g', [0]);
    expect(undecided!.error?.code).toBe('REQUEST_TIMEOUT');
    // A new leader knows: the log does not have it.
    fixture.node.loseAll();
    fixture.node.hold = false;
    fixture.state.roleChanged({ role: 'leader', term: 2, leaderId: 0, writable: true });
    expect(await deadLetterResend.resend('g', [0])).toMatchObject([{ sent: true }]);
  });

  test('two calls at once send a letter once', async () => {
    await makeDeadLetters('a');
    const { deadLetterResend } = fixture.service;
    const both = await Promise.all([
      deadLetterResend.resend('g', [0]),
      deadLetterResend.resend('g', [0]),
    ]);
    expect(both.flat().filter(({ sent }) => sent)).toHaveLength(1);
    expect(await fixture.receive()).toHaveLength(1);
  });
});

describe('auto-renew that gives up', () => {
  test('delays the message according to the retry policy of the group', async () => {
    await fixture.service.metadata.putGroup({
      name: 'g',
      fifo: false,
      maxAttempts: 5,
      retryPolicy: { kind: 'list', waitsMs: [1_800_000] },
    });
    await fixture.send('a');
    await fixture.receive({ autoRenew: true, invisibleMs: 60_000, clientId: 'alive' });
    const startedMs = fixture.clock.wallMs();
    const visibleAfterMs = async (): Promise<number> => {
      for (;;) {
        fixture.service.subscriptions.seen('alive', 'g');
        await fixture.clock.advance(60_000);
        const state = fixture.state.tables.delivery('g', 'T', 0)!.state;
        if ([...state.renewable()].length === 0) return state.earliestVisibleAtMs() - startedMs;
      }
    };
    // Three hours of leases, then the wait of the policy.
    expect(await visibleAfterMs()).toBe(3 * 3_600_000 + 1_800_000);
  });
});

describe('a discard', () => {
  const list = async () => (await fixture.service.deadLetterResend.page('g', 0, 10)).letters;
  const discard = async (...letters: { queueOffset: number; messageId: string }[]) =>
    (await fixture.service.deadLetterResend.discard('g', letters)).map(
      ({ error, discarded }) => error?.code ?? discarded,
    );
  const resend = async (offset: number) =>
    (await fixture.service.deadLetterResend.resend('g', [offset])).map(
      ({ error, sent }) => error?.code ?? sent,
    );

  test('marks only the named dead letters, also for the next leader', async () => {
    await makeDeadLetters('a', 'b', 'c');
    const [a, b, c] = await list();
    await resend(2);
    expect(await discard({ ...a!, queueOffset: 1 }, a!, a!, c!, { ...b!, queueOffset: 3 })).toEqual(
      ['MESSAGE_NOT_FOUND', true, false, 'PRECONDITION_FAILED', 'MESSAGE_NOT_FOUND'],
    );
    fixture = await fixture.successor();
    expect(await discard(a!)).toEqual([false]);
    expect(await resend(0)).toEqual(['PRECONDITION_FAILED']);
    expect(await list()).toMatchObject([
      { discarded: true, resent: false },
      { discarded: false, resent: false },
      { discarded: false, resent: true },
    ]);
  });

  test('and a concurrent resend do not both succeed', async () => {
    await makeDeadLetters('a');
    const outcomes = await Promise.all([discard(...(await list())), resend(0)]);
    expect(outcomes).toEqual([['REQUEST_TIMEOUT'], [true]]);
  });

  test('is refused at the limit on ranges', async () => {
    await makeDeadLetters('a');
    const { discarded } = fixture.state.tables.topics.get('%DLQ%g')!;
    for (let i = 1; i <= 10_000; i++) discarded.add(2 * i);
    expect(await discard(...(await list()))).toEqual(['TOO_MANY_REQUESTS']);
    discarded.dropBelow(4);
    expect([discarded.has(2), discarded.has(4)]).toEqual([false, true]);
    expect(await discard(...(await list()))).toEqual([true]);
  });

  test('frees the ranges of purged dead letters', async () => {
    await makeDeadLetters('a', 'b');
    await discard((await list())[0]!);
    const { resolved } = fixture.state.tables.topics.get('%DLQ%g')!;
    for (let i = 1; i < 10_000; i++) resolved.add(10 * i);
    await fixture.service.retention.purge('%DLQ%g', Infinity, false);
    await makeDeadLetters('c');
    expect(await discard(...(await list()))).toEqual([true]);
  });
});
