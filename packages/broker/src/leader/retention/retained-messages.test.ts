import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import { ALL_MESSAGES, liteAction, mirrorGroup } from '@raftmq/protocol';
import { countRemainingData } from '../reassignment/remaining-data.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { findRetained } from './retained-messages.js';

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
});
afterEach(() => fixture.service.stop());

/** For each topic with a backlog: the offset of its oldest unconsumed message, and the groups. */
function holders(): string[] {
  const { state, consumeQueues, service } = fixture;
  const pulling = service.cursors.uncommitted();
  return atOnce(findRetained(state.tables, consumeQueues, pulling))
    .filter(({ hasBacklog }) => hasBacklog)
    .map(({ topic, consumedEnds, lags }) =>
      [`${topic.config.name}@${consumedEnds[0]}`, ...[...lags.keys()].sort()].join(' '),
    )
    .sort();
}

async function consume(group: string, topic: string, batchSize: number): Promise<void> {
  const messages = await fixture.receive({ group, topic, batchSize });
  expect(messages).toHaveLength(batchSize);
  const targets = messages.map(({ handle }) => ({ messageId: '', receiptHandle: handle }));
  await fixture.service.receipts.ack(group, topic, targets);
}

test('retention and decommissioning wait for a subscriber that has no offset yet', async () => {
  const { cluster, metadata, subscriptions, cursors } = fixture.service;
  await cluster.open('broker-a', true);
  await cluster.put('broker/broker-a', METADATA.encode('broker', []));
  await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await metadata.createGroup('late');
  subscriptions.declared('c', 'late', new Map([['T', '*']]));
  await fixture.send('a');
  await consume('g', 'T', 1);
  expect(holders()).toEqual(['T@0 late']);
  const store = { tables: fixture.state.tables, consumeQueues: fixture.consumeQueues, cursors };
  expect(atOnce(countRemainingData(store, []))).toMatchObject([{ group: 'late', count: 1 }]);
  const { signal } = new AbortController();
  const queue = { group: 'late', topic: 'T', queueId: 0, offset: 0, batchSize: 1, pollingMs: 0 };
  await fixture.service.pulls.pullAs({ ...queue, filter: ALL_MESSAGES, signal }, 'c');
  expect([holders(), atOnce(countRemainingData(store, []))]).toEqual([[], []]);
});

test('a copy by a mirror is awaited, but does not make a message consumed', async () => {
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.send('a', 'b');
  await consume(mirrorGroup('m'), 'T', 1);
  expect(holders()).toEqual([`T@0 ${mirrorGroup('m')}`]);
  await consume('g', 'T', 2);
  expect(holders()).toEqual([`T@1 ${mirrorGroup('m')}`]);
});

test.each(['broadcasting-push', 'clustering-push'] as const)(
  'a running %s consumer without offsets holds what it has not pulled',
  async (kind) => {
    const { metadata, pulls } = fixture.service;
    await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
    await fixture.send('a', 'b');
    await consume('g', 'T', 2);
    const { signal } = new AbortController();
    const queue = { group: 'slow', topic: 'T', queueId: 0 };
    await pulls.pull(
      { ...queue, offset: 0, batchSize: 1, pollingMs: 0, filter: ALL_MESSAGES, signal },
      { clientId: 'c', connectionId: '1', kind },
      null,
    );
    expect(holders()).toEqual(['T@1 slow']);
    await fixture.clock.advance(11 * 60_000);
    expect(holders()).toEqual([]);
  },
);

describe('dead letters', () => {
  beforeEach(async () => {
    const { metadata } = fixture.service;
    await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
    await metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 1 });
    for (const body of ['a', 'b']) {
      await fixture.send(body);
      await fixture.receive();
      await fixture.clock.advance(10_001);
      await fixture.receive();
    }
  });

  test('are unconsumed until they are resent, and their copies until they are consumed', async () => {
    const { deadLetterResend } = fixture.service;
    expect(holders()).toEqual(['%DLQ%g@0']);
    await deadLetterResend.resend('g', [1], 'topic');
    expect(holders()).toEqual(['%DLQ%g@0', 'T@2 g']);
    await consume('g', 'T', 1);
    await deadLetterResend.resend('g', [0]);
    expect(holders()).toEqual([expect.stringMatching(/^%RETRY%g@0/)]);
    await fixture.ack('g', (await fixture.receive())[0]!.handle);
    expect(holders()).toEqual([]);
  });

  test('are unconsumed until their reader has acknowledged them, or they are purged', async () => {
    await consume('reader', '%DLQ%g', 1);
    await fixture.receive({ group: 'reader', topic: '%DLQ%g' });
    expect(holders()).toEqual(['%DLQ%g@1 reader']);
    await fixture.service.retention.purge('%DLQ%g', Infinity, false);
    expect(holders()).toEqual([]);
  });
});

describe('the messages of a lite topic', () => {
  let sent = 0;
  const send = async (...names: string[]): Promise<void> => {
    for (const liteTopic of names) await fixture.publish(testMessage(`${sent++}`, { liteTopic }));
  };
  const subscribe = (group: string, ...names: string[]): Promise<void> =>
    fixture.service.consumers.syncLiteSubscription({
      topic: 'T',
      group,
      clientId: 'client',
      names,
      action: liteAction.COMPLETE_ADD,
      start: null,
    });

  beforeEach(async () => {
    await fixture.service.metadata.putTopic({ name: 'T', type: 'LITE', queues: 1, permission: 6 });
  });

  test('are unconsumed without a subscriber, even if later ones in the queue are consumed', async () => {
    await send('a', 'b', 'a', 'a');
    expect(holders()).toEqual(['T@0']);
    await subscribe('g', 'a');
    await consume('g', 'T', 3);
    expect(holders()).toEqual(['T@1']);
  });

  test('wait for a mirror, whose copy does not make them consumed', async () => {
    const queue = { group: mirrorGroup('m'), topic: 'T', queueId: 0 };
    await send('a', 'a');
    await fixture.service.consumers.updateOffset(queue, 1);
    expect(holders()).toEqual([`T@0 ${queue.group}`]);
    await subscribe('g', 'a');
    await consume('g', 'T', 2);
    expect(holders()).toEqual([`T@1 ${queue.group}`]);
  });

  test('are unconsumed until every subscribed group has acknowledged them', async () => {
    await subscribe('fast', 'a');
    await subscribe('slow', 'a');
    await send('a', 'a');
    await consume('fast', 'T', 2);
    expect(holders()).toEqual(['T@0 slow']);
    await consume('slow', 'T', 1);
    await fixture.receive({ group: 'slow' });
    expect(holders()).toEqual(['T@1 slow']);
  });

  test.each([
    ['purged', () => fixture.service.retention.purge('T', Infinity, false)],
    ['expired', async () => fixture.consumeQueues.forgetBelow('T', 0, 1)],
  ])('hold nothing once they are %s', async (_, remove) => {
    await subscribe('absent', 'old');
    await send('old');
    await remove();
    await subscribe('g', 'new');
    await send('new', 'new');
    await consume('g', 'T', 2);
    expect(holders()).toEqual([]);
    await send('old');
    expect(holders()).toEqual(['T@3 absent']);
  });
});
