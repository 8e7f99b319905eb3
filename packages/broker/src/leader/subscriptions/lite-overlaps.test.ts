import { describe, expect, test } from '@jest/globals';
import { storedBody, tagFilter } from '@raftmq/protocol';
import { type GroupConfig, type ReceiveRequest } from '../../messaging.js';
import { bodies, Leader } from '../../testing/lite-fixture.js';
import { settle } from '../../testing/single-node.js';
import { WAIT_MS_MAX } from '../consumers/timings.js';

let leader: Leader;

/** The letters of a member's id are the tags that it selects. */
const filterOf = (id: string) => tagFilter(id.split(''));

/** @param members the lite topics of each member */
async function start(config: Partial<GroupConfig>, members: Record<string, string[]>) {
  leader = new Leader();
  await leader.start();
  const { cluster, metadata, subscriptions } = leader.service;
  await cluster.open('broker-a', true);
  await metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
  await metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 5, ...config });
  for (const [id, names] of Object.entries(members)) {
    subscriptions.declared(id, 'g', new Map([['L', filterOf(id).key]]));
    if (names.length > 0 && config.liteWildcard !== true) await leader.subscribe(id, names);
  }
  await settle();
}

/** A body starts with its lite topic and its tag. */
async function send(texts: string): Promise<void> {
  for (const text of texts.split(' ')) await leader.send(text[0]!, text, text[1]);
}

async function consume(id: string, more: Partial<ReceiveRequest> = {}): Promise<string> {
  const receiving = leader.receive(id, { filter: filterOf(id), ...more });
  await settle();
  await leader.clock.advance(more.pollingMs ?? 1);
  const messages = await receiving;
  if (messages.length > 0) await leader.ack(messages);
  return bodies(messages).join(' ');
}

describe.each([{}, { fifo: true }, { liteWildcard: true }])('lite consumers with %j', (config) => {
  test('take turns in a lite topic, also after a failover, while others continue', async () => {
    await start(config, { a: ['x', 'y'], b: ['x'] });
    await send('xa1 xc1 xb1 xa2');
    await leader.failOver();
    expect([await consume('a'), await consume('a')]).toEqual(['xa1', '']);
    expect(leader.service.overlaps.waitingTopic('g')).toBe('L');
    await send('ya1');
    expect(await consume('a')).toBe('ya1');
    expect([await consume('b'), await consume('a')]).toEqual(['xb1', 'xa2']);
  });

  test('leave a redelivery in its lite topic', async () => {
    await start(config, { a: ['x'], ab: ['x'] });
    await send('xa1 xb1 xa2');
    await leader.receive('ab', { filter: filterOf('ab') });
    await leader.clock.advance(10_000);
    expect([await consume('a'), await consume('a', { pollingMs: 2_000 })]).toEqual(['xa1', '']);
    expect(await consume('ab')).toBe('xb1 xa2');
  });

  test.each(['leaves', 'does not receive'])('get a dead letter if its member %s', async (cause) => {
    await start(config, { a: ['x'], b: ['x'] });
    await send('xb1 xa1');
    expect(await consume('a')).toBe('');
    if (cause === 'leaves') leader.service.subscriptions.gone('b', 'g');
    leader.clock.nowMs += cause === 'leaves' ? 1_000 : WAIT_MS_MAX;
    expect(await consume('a')).toBe('xa1');
    const { letters } = await leader.service.deadLetterResend.page('g', 0, 10);
    expect(letters).toMatchObject([{ reason: 'subscriptions differ' }]);
  });
});

test('a lite topic does not wait for a member that does not subscribe to it', async () => {
  await start({}, { a: ['x'], b: ['y'] });
  await send('xb1 xa1');
  expect(await consume('a')).toBe('xa1');
});

describe('an ordinary consumer of a LITE topic', () => {
  const ordinary = { isOrdinary: true };

  test('defers a message, which the subscriber of another lite topic does not get', async () => {
    await start({}, { a: [], b: [], ab: ['y'] });
    await send('xb1 xa1');
    expect([await consume('a', ordinary), await consume('ab')]).toEqual(['xa1', '']);
    expect(await consume('b', ordinary)).toBe('xb1');
  });

  test('defers a message when it pulls', async () => {
    await start({}, { a: [], b: [] });
    await send('xb1 xa1');
    const queue = { group: 'g', topic: 'L', queueId: 0 };
    const { records, nextOffset } = await leader.service.consumers.pull({
      ...queue,
      offset: 0,
      batchSize: 16,
      pollingMs: 0,
      filter: filterOf('a'),
      signal: new AbortController().signal,
      member: { clientId: 'a', isPush: true, isFilterAssumed: false, isOrderly: false },
    });
    await leader.service.consumers.updateOffset(queue, nextOffset);
    expect(records.map((one) => storedBody(one)).join()).toBe('xa1');
    expect(await consume('b', ordinary)).toBe('xb1');
  });
});
