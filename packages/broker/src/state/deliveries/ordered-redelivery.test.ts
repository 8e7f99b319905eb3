import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { ServiceFixture, type SeenMessage } from '../../testing/service-fixture.js';

/*
 * The rules of a FIFO group (ordered-delivery.ts), through the whole service:
 *
 * - A queue has one batch in flight, until all of it is acknowledged or its invisible duration ends.
 * - A call that repeats the attempt id gets that batch again, which counts as no further attempt.
 * - Redelivery starts at the first unacknowledged message, and includes the later acknowledged ones.
 *
 * Here, a batch has three messages, and is invisible for ten seconds.
 */

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'FIFO', queues: 1, permission: 6 });
  await fixture.service.metadata.putGroup({ name: 'o', fifo: true, maxAttempts: 5 });
  await fixture.send('1', '2', '3', '4', '5');
});
afterEach(() => fixture.service.stop());

const receive = (attemptId: string | null, batchSize = 3): Promise<readonly SeenMessage[]> =>
  fixture.receive({ group: 'o', attemptId, batchSize });
const shown = (messages: readonly SeenMessage[]): string =>
  messages.map(({ body, attempt }) => `${body}#${attempt}`).join(' ');
const ack = (...messages: readonly (SeenMessage | undefined)[]) =>
  fixture.ack('o', ...messages.map((message) => message!.handle));

describe('an ordered group', () => {
  test('the same attempt within the invisible time gets the same batch, with the same attempt numbers', async () => {
    expect(shown(await receive('x'))).toBe('1#1 2#1 3#1');
    await fixture.clock.advance(5_000);
    expect(shown(await receive('x'))).toBe('1#1 2#1 3#1');
    // The repeated delivery has an invisible time of its own.
    await fixture.clock.advance(9_000);
    expect(await receive('y')).toEqual([]);
  });

  test('another attempt gets nothing until the time is over', async () => {
    await receive('x');
    expect(await receive('y')).toEqual([]);
    expect(await receive(null)).toEqual([]);
    await fixture.clock.advance(9_999);
    expect(await receive('y')).toEqual([]);
    await fixture.clock.advance(1);
    expect(shown(await receive('y'))).toBe('1#2 2#2 3#2');
  });

  test('all acknowledged: the next messages come at once', async () => {
    const batch = await receive('x');
    const waiting = fixture.receive({ group: 'o', attemptId: 'y', batchSize: 3, pollingMs: 9_000 });
    expect(await ack(...batch)).toEqual([null, null, null]);
    expect(shown(await waiting)).toBe('4#1 5#1');
  });

  test('only the second is acknowledged: all three come again, as their second delivery', async () => {
    const batch = await receive('x');
    await ack(batch[1]);
    await fixture.clock.advance(10_001);
    expect(shown(await receive('y'))).toBe('1#2 2#2 3#2');
  });

  test('the first is acknowledged: redelivery starts after it', async () => {
    const batch = await receive('x');
    await ack(batch[0]);
    await fixture.clock.advance(10_001);
    expect(shown(await receive('y', 2))).toBe('2#2 3#2');
  });

  test('a message acknowledged in the middle is redelivered after a smaller batch', async () => {
    const batch = await receive('x');
    await ack(batch[1]);
    await fixture.clock.advance(10_001);
    // Everything after the first unacknowledged message is delivered again.
    const first = await receive('y', 1);
    expect(shown(first)).toBe('1#2');
    await ack(...first);
    expect(shown(await receive('z', 3))).toBe('2#2 3#2 4#1');
  });

  test('old handles: ignored when the response was repeated, refused when the batch was delivered again', async () => {
    const lost = await receive('x');
    const repeated = await receive('x');
    expect(await ack(lost[0])).toEqual([null]);
    expect(await receive('y')).toEqual([]);
    await ack(...repeated);
    const next = await receive('y');
    expect(shown(next)).toBe('4#1 5#1');
    await fixture.clock.advance(10_001);
    await receive('z');
    expect(await ack(next[0])).toEqual(['INVALID_RECEIPT_HANDLE']);
  });

  test('attempts used up: it goes to the dead-letter queue and the queue moves on', async () => {
    await fixture.service.metadata.putGroup({ name: 'o', fifo: true, maxAttempts: 2 });
    // The last attempt is made alone: what cannot be read takes no others along.
    for (const wanted of ['1#1 2#1', '1#2']) {
      expect(shown(await receive(wanted, 2))).toBe(wanted);
      await fixture.clock.advance(10_001);
    }
    const next = await receive('a', 2);
    expect(shown(next)).toBe('2#2');
    await ack(...next);
    expect(shown(await receive('b', 2))).toBe('3#1 4#1');
    const { letters } = await fixture.service.deadLetterResend.page('o', 0, 9);
    expect(letters.map(({ messageId, attempts }) => [messageId, attempts])).toEqual([['id-1', 2]]);
  });
});
