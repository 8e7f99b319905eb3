import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { ALL_MESSAGES, storedMessageId, storedReconsumeTimes, tagFilter } from '@raftmq/protocol';
import { codeOf, ServiceFixture, testMessage, testReceive } from '../../testing/service-fixture.js';

const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
const HOUR_MS = 3_600_000;
let fixture: ServiceFixture;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  for (const name of ['T', '%RETRY%g', '%RETRY%other'])
    await fixture.service.metadata.putTopic({ name, type: 'NORMAL', queues: 1, permission: 6 });
});
afterEach(() => fixture.service.stop());

const bodies = async (): Promise<string[]> => (await fixture.receive()).map(({ body }) => body);

describe('a skip', () => {
  beforeEach(() => fixture.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 9 }));
  const letters = async (): Promise<unknown> =>
    (await fixture.service.deadLetterResend.page('g', 0, 9)).letters;

  test('makes one dead letter, however often it is repeated', async () => {
    await fixture.send('a', 'b');
    await fixture.receive();
    const skip = (): Promise<readonly unknown[]> => fixture.service.skips.skip(QUEUE, 0, 'id-a');
    const results = [...(await Promise.all([skip(), skip()])), await skip()];
    expect(results.map(({ length }) => length)).toEqual([1, 0, 0]);
    expect(await letters()).toMatchObject([
      { messageId: 'id-a', reason: 'skipped by an operator', attempts: 1 },
    ]);
    expect(await bodies()).toEqual(['b']);
  });

  test.each([
    [1, 'id-b'],
    [0, 'id-b'],
    [2, 'id-a'],
  ])('refuses offset %d with %s, which is not the first message', async (offset, id) => {
    await fixture.send('a', 'b');
    expect(await codeOf(fixture.service.skips.skip(QUEUE, offset, id))).toBe('PRECONDITION_FAILED');
    expect([await letters(), await bodies()]).toEqual([[], ['a', 'b']]);
  });

  describe('of a later message in a pulled batch', () => {
    const pull = async (offset: number): Promise<unknown> => {
      const { signal } = new AbortController();
      const request = {
        ...QUEUE,
        offset,
        batchSize: 8,
        pollingMs: 0,
        signal,
        isOrdered: true,
      } as const;
      const { records } = await fixture.service.consumers.pull({
        ...request,
        filter: ALL_MESSAGES,
      });
      return records.map(storedMessageId);
    };
    const skip = (id = 'id-c'): Promise<unknown> => fixture.service.skips.skip(QUEUE, 2, id);

    beforeEach(async () => {
      await fixture.send('a', 'b', 'c', 'd');
      fixture.service.consumerTable.lock(QUEUE, 'member');
    });

    test('first delivers the messages before it alone', async () => {
      expect(await codeOf(skip('id-d'))).toBe('PRECONDITION_FAILED');
      expect([await skip(), await skip()]).toEqual([[{ queueId: 0, before: 0, after: 0 }], []]);
      expect([await pull(0), await pull(2), await letters()]).toEqual([['id-a', 'id-b'], [], []]);
      await fixture.service.consumers.updateOffset(QUEUE, 2);
      await skip();
      expect([await letters(), await pull(3)]).toMatchObject([[{ messageId: 'id-c' }], ['id-d']]);
    });

    test('holds nothing back once the operator has given up', async () => {
      await skip();
      await fixture.clock.advance(60_000);
      expect([await pull(2), await letters()]).toEqual([['id-c', 'id-d'], []]);
    });
  });

  test('knows that the first message fails only if it is delivered alone', async () => {
    const { skips } = fixture.service;
    await fixture.send('a', 'b');
    const head = (await skips.head(QUEUE))!;
    expect(skips.mayBeInBatch(QUEUE, head)).toBe(true);
    await fixture.receive({ batchSize: 1 });
    expect(skips.mayBeInBatch(QUEUE, head)).toBe(false);
  });

  test('finds the first message that the filter of the group selects', async () => {
    await fixture.receive({ filter: tagFilter(['wanted']) });
    await fixture.sendTagged(['a', 'other'], ['b', 'wanted']);
    expect(storedMessageId((await fixture.service.skips.head(QUEUE))!)).toBe('id-b');
  });
});

describe('an early retry', () => {
  beforeEach(() => fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 2 }));

  async function releaseAll(countMax: number, between = async () => {}): Promise<number[]> {
    const counts = [];
    for (let cursor = ''; cursor !== '' || counts.length === 0; await between()) {
      const released = await fixture.service.earlyRetries.release('g', cursor, countMax);
      counts.push(released.count);
      cursor = released.cursor;
    }
    return counts.filter((count) => count > 0);
  }

  const sendBack = (body: string, group = 'g'): Promise<unknown> =>
    fixture.service.sends.send(`%RETRY%${group}`, [
      { ...testMessage(body), retries: 3, delayMs: HOUR_MS },
    ]);

  test('repeats the attempt of a rejected message, and leaves one that is being processed', async () => {
    await fixture.send('rejected', 'held');
    const [{ handle } = { handle: '' }] = await fixture.receive();
    const target = { messageId: 'id-rejected', receiptHandle: handle };
    await fixture.service.receipts.changeInvisible('g', 'T', target, HOUR_MS, false);
    expect(await releaseAll(10)).toEqual([1]);
    expect(await fixture.receive()).toMatchObject([{ body: 'rejected', attempt: 1 }]);
  });

  test('moves the timers of the group once, in batches, and across a failover', async () => {
    for (const body of ['a', 'b', 'c']) await sendBack(body);
    await sendBack('x', 'other');
    const failOver = async (): Promise<void> => void (fixture = await fixture.successor());
    expect(await releaseAll(2, failOver)).toEqual([2, 1]);
    expect(fixture.service.timers.pending).toBe(1);
    await fixture.clock.advance(2 * HOUR_MS);
    const messages = await fixture.service.consumers.receive(testReceive({ topic: '%RETRY%g' }));
    expect(messages.map(({ record }) => storedReconsumeTimes(record))).toEqual([2, 2, 2]);
  });

  test('leaves a message that fails after it began', async () => {
    await sendBack('a');
    let late = 0;
    const failAgain = async (): Promise<void> => {
      await fixture.clock.advance(1);
      if (late++ === 0) await sendBack('late');
    };
    expect(await releaseAll(1, failAgain)).toEqual([1]);
  });

  test('refuses a full disk and a foreign cursor, and keeps the timers', async () => {
    await sendBack('a');
    fixture.isDiskFull = true;
    const { earlyRetries, timers } = fixture.service;
    const codes = ['', '1 half/0'].map((cursor) => codeOf(earlyRetries.release('g', cursor)));
    expect([...(await Promise.all(codes)), timers.pending]).toEqual([
      'DISK_FULL',
      'BAD_REQUEST',
      1,
    ]);
  });
});
