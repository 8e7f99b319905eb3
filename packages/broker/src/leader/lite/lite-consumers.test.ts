import { beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { type GroupOptions, liteAction, type LiteStart, type TopicOptions } from '@raftmq/protocol';
import { findRetained } from '../retention/retained-messages.js';
import { bodies, Leader, settings } from '../../testing/lite-fixture.js';
import { settle } from '../../testing/single-node.js';
import { putOptions, optionsOf } from '../metadata/options.js';

const { PARTIAL_ADD, PARTIAL_REMOVE, COMPLETE_ADD } = liteAction;

let leader: Leader;
beforeEach(async () => {
  leader = new Leader();
  await leader.start();
  await leader.service.cluster.open('broker-a', true);
  await leader.service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
});

function configure(
  owner: 'topic' | 'group',
  name: string,
  options: Partial<TopicOptions & GroupOptions>,
): Promise<void> {
  const { cluster } = leader.service;
  const kind = `options/${owner}` as const;
  return putOptions(cluster, kind, [name], { ...optionsOf(cluster.table, kind, name), ...options });
}

/** The first letter of a body is its lite topic. */
async function send(...texts: string[]): Promise<void> {
  for (const text of texts) await leader.send(text[0]!, text);
}

async function consume(...[clientId, fields]: Parameters<Leader['receive']>): Promise<string[]> {
  const messages = await leader.receive(clientId, fields);
  if (messages.length > 0) await leader.ack(messages, fields?.group);
  return bodies(messages);
}

describe('as in RocketMQ 5.5.1, a group that is not FIFO', () => {
  test.each([
    ['failed', false],
    ['suspended', true],
  ])('gets nothing after a %s message until it is acknowledged', async (_, suspend) => {
    await leader.subscribe('one', ['a', 'b']);
    await send('a0');
    const { receiptHandle } = (await leader.receive('one'))[0]!;
    await leader.service.receipts.changeInvisible(
      'g',
      'L',
      { messageId: '', receiptHandle },
      3_000,
      suspend,
    );
    await send('a1', 'b0');
    await leader.failOver();
    expect(await consume('one')).toEqual(['b0']);
    await leader.clock.advance(3_000);
    const again = await leader.receive('one');
    const waiting = leader.receive('one', { pollingMs: 5_000 });
    await settle();
    await leader.ack(again);
    expect([bodies(again), bodies(await waiting)]).toEqual([['a0'], ['a1']]);
  });

  test('gets the retries of a batch in order, and continues after dead letters', async () => {
    await leader.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 4 });
    await leader.subscribe('one', ['a']);
    await send('a0', 'a1', 'a2');
    const seen: string[] = [];
    for (const batchSize of [2, 1, 2, 2, 2, 2, 2, 2]) {
      seen.push(bodies(await leader.receive('one', { batchSize })).join('+'));
      await leader.clock.advance(10_000);
    }
    expect(seen.join(' ')).toBe('a0+a1 a0 a0 a0 a1 a1 a1 a2');
  });
});

test('as in RocketMQ 5.5.1, an ordinary consumer gets the messages of the parent topic', async () => {
  const unconsumed = (): unknown[] =>
    atOnce(findRetained(leader.state.tables, leader.consumeQueues)).flatMap(({ lags }) => [
      ...lags.keys(),
    ]);
  await send('a0', 'b0');
  expect(await consume('unknown type')).toEqual([]);
  expect(await consume('one', { isOrdinary: true })).toEqual(['a0', 'b0']);
  expect(unconsumed()).toEqual([]);
  await send('a1');
  await leader.subscribe('two', ['a'], COMPLETE_ADD, null, 'h');
  expect(await consume('two', { group: 'h' })).toEqual(['a0', 'a1']);
  await leader.checkpoint();
  await leader.failOver();
  expect(unconsumed()).toEqual(['g']);
  await leader.service.consumers.resetOffset('g', 'L', null, { kind: 'beginning' }, false);
  expect(await consume('one', { isRemoting: true })).toEqual(['a0', 'b0', 'a1']);
});

describe('as in RocketMQ 5.5.1, an offset option', () => {
  async function subscribeAgain(option: LiteStart): Promise<string> {
    await send('a0', 'b0', 'a1', 'a2', 'b1', 'a3', 'a4');
    await leader.subscribe('one', ['a']);
    await consume('one');
    await leader.subscribe('one', ['a'], PARTIAL_REMOVE);
    await send('a5');
    await leader.subscribe('one', ['a'], PARTIAL_ADD, option);
    await leader.failOver();
    return (await consume('one')).join(' ');
  }

  test.each<[LiteStart, string]>([
    [{ kind: 'min' }, 'a0 a1 a2 a3 a4 a5'],
    [{ kind: 'max' }, ''],
    [{ kind: 'last' }, 'a5'],
    [{ kind: 'offset', offset: 3 }, 'a3 a4 a5'],
    [{ kind: 'tail', count: 4 }, 'a1 a2 a3 a4 a5'],
  ])('%j sets the offset of a group that subscribes again', async (option, expected) => {
    expect(await subscribeAgain(option)).toBe(expected);
    await leader.subscribe('one', ['a', 'c'], PARTIAL_ADD, option);
    expect(await consume('one')).toEqual([]);
  });

  test('replays for the other subscribers too', async () => {
    await send('a0');
    await leader.subscribe('one', ['a']);
    await consume('one');
    const waiting = leader.receive('one', { pollingMs: 5_000 });
    await leader.subscribe('two', ['a'], PARTIAL_ADD, { kind: 'min' });
    await leader.clock.advance(5_000);
    expect(bodies(await waiting)).toEqual(['a0']);
  });

  test.each([0, 1, 2, 5, 7, 99])('counts offset %i within the lite topic', async (offset) => {
    const sent = ['0', '1', '2', '3', '4', '5', '6'];
    for (const body of sent) {
      // The two names have the same hash.
      await leader.send('BB', `other ${body}`);
      await leader.send('Aa', body);
    }
    await leader.subscribe('one', ['Aa'], PARTIAL_ADD, { kind: 'offset', offset });
    expect(await consume('one')).toEqual(sent.slice(offset));
  });
});

test('as in RocketMQ 5.5.1, the newest exclusive subscriber evicts the previous one', async () => {
  await configure('group', 'g', { liteExclusive: true });
  await leader.subscribe('other', ['a'], PARTIAL_ADD, null, 'h');
  await leader.subscribe('old', ['a', 'b'], PARTIAL_ADD);
  await leader.checkpoint();
  await leader.subscribe('new', ['a'], PARTIAL_ADD);
  await leader.checkpoint();
  await leader.failOver();
  await send('a0', 'b0');
  expect(await consume('old')).toEqual(['b0']);
  // Some SDKs ignore the notification, and keep renewing the subscription.
  await leader.subscribe('old', ['a', 'b']);
  expect(await consume('old')).toEqual([]);
  expect(await consume('new')).toEqual(['a0']);
  expect(await consume('other', { group: 'h' })).toEqual(['a0']);
});

describe('the start position of the group', () => {
  const group = { name: 'g', fifo: false, maxAttempts: 5 };
  const fromLast = { ...group, consumeFrom: { kind: 'last' } } as const;
  beforeEach(async () => {
    await send('a0', 'b0', 'c0');
    await leader.clock.advance(1_000);
  });

  test.each(['last', 'timestamp'] as const)('%s applies without an offset option', async (kind) => {
    const consumeFrom = { kind, timestampMs: leader.clock.wallMs() };
    await leader.service.metadata.putGroup({ ...group, consumeFrom });
    await leader.subscribe('one', ['a']);
    await send('a1', 'b1');
    await leader.clock.advance(1_000);
    await leader.failOver();
    await leader.subscribe('one', ['b'], PARTIAL_ADD, { kind: 'last' });
    await leader.subscribe('one', ['c'], PARTIAL_ADD, { kind: 'min' });
    expect((await consume('one')).sort()).toEqual(['a1', 'b1', 'c0']);
  });

  test('last skips nothing for a group that has subscribed before', async () => {
    await leader.subscribe('one', ['a']);
    await leader.service.metadata.putGroup(fromLast);
    await leader.subscribe('two', ['a', 'b']);
    expect(await consume('two')).toEqual(['a0', 'b0']);
  });

  test('is refused for a wildcard group', async () => {
    await leader.service.metadata.putGroup({ ...fromLast, liteWildcard: true });
    await expect(consume('one')).rejects.toThrow('--consume-from first');
  });
});

describe('expiration', () => {
  const names = (): string[] => [...leader.state.tables.lite.topics()].map(({ name }) => name);
  async function finish(name: string, group = 'g'): Promise<string[]> {
    await leader.subscribe('one', [name], COMPLETE_ADD, null, group);
    const consumed = await consume('one', { group });
    await leader.subscribe('one', [], COMPLETE_ADD, null, group);
    return consumed;
  }

  test('as in RocketMQ 5.5.1, lite.topic.expiration counts minutes', async () => {
    await configure('topic', 'L', { liteExpirationMinutes: 2 });
    await send('a0');
    await finish('a');
    await leader.clock.advance(100_000);
    expect(names()).toEqual(['a']);
    await leader.clock.advance(60_000);
    expect(names()).toEqual([]);
  });

  test('waits for a former subscriber, but not for groups that read other lite topics', async () => {
    await leader.subscribe('offline', ['c'], COMPLETE_ADD, null, 'h');
    await configure('group', 'h', { liteBindTopic: 'L' });
    await send('a0', 'b0', 'c0');
    await finish('a');
    await finish('b', 'h');
    await finish('c');
    await leader.checkpoint();
    await leader.failOver();
    await leader.clock.advance(2 * settings.liteTopicIdleMs);
    for (const group of 'gh') await leader.subscribe('one', [], COMPLETE_ADD, null, group);
    await leader.clock.advance(60_000);
    expect(names()).toEqual(['c']);
    expect(await finish('c', 'h')).toEqual(['c0']);
  });

  test('waits for an offline group whose offset an earlier expiry has removed', async () => {
    await send('a0', 'b0');
    await leader.subscribe('offline', ['b'], COMPLETE_ADD, null, 'h');
    for (const group of 'gh') await finish('a', group);
    await leader.clock.advance(2 * settings.liteTopicIdleMs);
    expect(names()).toEqual(['b']);
    await send('a1');
    await finish('a');
    await leader.clock.advance(2 * settings.liteTopicIdleMs);
    expect(await finish('a', 'h')).toEqual(['a1']);
  });

  test('waits for unread messages, also those of a bound group that has not subscribed', async () => {
    await send('a0', 'b0');
    await leader.clock.advance(2 * settings.liteTopicIdleMs);
    await leader.service.metadata.createGroup('late');
    await configure('group', 'late', { liteBindTopic: 'L' });
    expect(await finish('a')).toEqual(['a0']);
    await leader.clock.advance(60_000);
    expect(await finish('a', 'late')).toEqual(['a0']);
    await leader.clock.advance(60_000);
    expect(names()).toEqual(['b']);
    await leader.service.retention.purge('L', Infinity, false);
    await leader.clock.advance(60_000);
    expect(names()).toEqual([]);
  });
});
