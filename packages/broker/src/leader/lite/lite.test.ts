import { beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, createPrng, isMqError } from '@raftmq/base';
import {
  fifoQueueId,
  liteAction,
  storedBody,
  storedLiteTopic,
  type LiteStart,
} from '@raftmq/protocol';
import { type DeliveredMessage, type GroupConfig } from '../../messaging.js';
import { findRetained } from '../retention/retained-messages.js';
import { settle } from '../../testing/single-node.js';
import { bodies, Leader, settings } from '../../testing/lite-fixture.js';

let leader: Leader;
beforeEach(async () => {
  leader = new Leader();
  await leader.start();
  await leader.service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 2, permission: 6 });
});

describe('lite topics', () => {
  test('a client gets the messages of its lite topics, and no others', async () => {
    for (const name of ['a', 'b', 'c']) {
      for (let i = 0; i < 3; i++) await leader.send(name, `${name}${i}`);
    }
    expect(await leader.receive('one')).toEqual([]);
    await leader.subscribe('one', ['a']);
    await leader.subscribe('two', ['b', 'c', 'd']);
    const one = await leader.receive('one');
    expect(bodies(one)).toEqual(['a0', 'a1', 'a2']);
    const two = await leader.receive('two');
    expect(bodies(two).sort()).toEqual(['b0', 'b1', 'b2', 'c0', 'c1', 'c2']);
    await leader.ack([...one, ...two]);
    await leader.send('d', 'd0');
    expect(bodies(await leader.receive('two'))).toEqual(['d0']);
    expect(await leader.receive('one')).toEqual([]);
  });

  test('an in-flight message to a topic recreated with other queues is rejected and stops no replica', async () => {
    const { node, service } = leader;
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    const moved = names.filter((name) => fifoQueueId(name, 2) !== fifoQueueId(name, 3));
    expect(new Set(moved.map((name) => fifoQueueId(name, 2))).size).toBe(2);
    node.hold = true;
    const recreated = [
      service.metadata.deleteTopic('L'),
      service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 3, permission: 6 }),
    ];
    const sent = Promise.allSettled(moved.map((name) => leader.send(name, `old ${name}`)));
    await settle();
    node.commit();
    node.hold = false;
    await Promise.all(recreated);
    for (const outcome of await sent)
      expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'TOPIC_NOT_FOUND' } });
    // The queues that took them go on, too.
    await leader.subscribe('one', names);
    for (const name of names) await leader.send(name, `new ${name}`);
    const received = bodies(await leader.receive('one'));
    expect(received.sort()).toEqual(names.map((name) => `new ${name}`));
  });

  test('a waiting poll wakes for its own lite topics, and when it subscribes to one that has messages', async () => {
    await leader.subscribe('one', ['a']);
    await leader.send('b', 'b0');
    let received: readonly DeliveredMessage[] | null = null;
    const polling = leader.receive('one', { pollingMs: 10_000 }).then((messages) => {
      received = messages;
    });
    await settle();
    expect(received).toBeNull();
    await leader.subscribe('one', ['b'], liteAction.PARTIAL_ADD);
    await settle();
    await polling;
    expect(bodies(received!)).toEqual(['b0']);
    const second = leader.receive('one', { pollingMs: 10_000 });
    await settle();
    await leader.send('a', 'a0');
    expect(bodies(await second)).toEqual(['a0']);
  });

  test('a message wakes only its subscribers, however many clients wait', async () => {
    const clients = ['one', 'two', 'three', 'four', 'five'];
    for (const client of clients) await leader.subscribe(client, [client, 'shared']);
    const polls = clients.map((client) => leader.receive(client, { pollingMs: 10_000 }));
    await settle();
    expect(leader.service.polls.size).toBe(clients.length);
    const { lite } = leader.state.tables;
    const lookedFor: string[] = [];
    const client = lite.client.bind(lite);
    lite.client = (topic, group, clientId) => {
      lookedFor.push(clientId);
      return client(topic, group, clientId);
    };
    await leader.send('four', 'x');
    expect(bodies(await polls[3]!)).toEqual(['x']);
    expect(new Set(lookedFor)).toEqual(new Set(['four']));
    await leader.send('shared', 'y');
    const found = await Promise.race([polls[0]!, polls[1]!, polls[2]!, polls[4]!]);
    expect(bodies(found)).toEqual(['y']);
    expect(leader.service.polls.size).toBe(clients.length - 2);
  });

  test('an unacknowledged message is redelivered to any subscriber of the group', async () => {
    await leader.subscribe('one', ['a']);
    await leader.subscribe('two', ['a']);
    await leader.send('a', 'a0');
    expect(bodies(await leader.receive('one'))).toEqual(['a0']);
    expect(await leader.receive('two')).toEqual([]);
    await leader.clock.advance(10_000);
    const again = await leader.receive('two');
    expect(bodies(again)).toEqual(['a0']);
    expect(again[0]!.deliveryAttempt).toBe(2);
    await leader.ack(again);
    await leader.clock.advance(20_000);
    expect(await leader.receive('one')).toEqual([]);
  });

  test('an ordered group gets a lite topic in order, and one lite topic does not block another', async () => {
    await leader.service.metadata.putGroup({ name: 'og', fifo: true, maxAttempts: 3 });
    await leader.subscribe('one', ['a', 'b'], liteAction.COMPLETE_ADD, null, 'og');
    for (const body of ['a0', 'b0', 'a1', 'b1']) await leader.send(body[0]!, body);
    const first = await leader.receive('one', { group: 'og', batchSize: 1 });
    const second = await leader.receive('one', { group: 'og', batchSize: 1 });
    expect([...bodies(first), ...bodies(second)].sort()).toEqual(['a0', 'b0']);
    expect(await leader.receive('one', { group: 'og' })).toEqual([]);
    await leader.ack(first, 'og');
    const third = await leader.receive('one', { group: 'og' });
    expect(bodies(third)).toEqual([`${bodies(first)[0]![0]}1`]);
  });

  test('messages left out of a smaller FIFO batch are delivered after it', async () => {
    await leader.service.metadata.putGroup({ name: 'og', fifo: true, maxAttempts: 3 });
    await leader.subscribe('one', ['a'], liteAction.COMPLETE_ADD, null, 'og');
    for (const body of ['a0', 'a1', 'a2']) await leader.send('a', body);
    expect(bodies(await leader.receive('one', { group: 'og' }))).toEqual(['a0', 'a1', 'a2']);
    await leader.clock.advance(10_000);
    const again = await leader.receive('one', { group: 'og', batchSize: 1 });
    expect(bodies(again)).toEqual(['a0']);
    await leader.ack(again, 'og');
    expect(bodies(await leader.receive('one', { group: 'og' }))).toEqual(['a1', 'a2']);
  });

  test.each<[string, LiteStart | null, string[]]>([
    ['nothing', null, ['a0', 'a1', 'a2', 'a3', 'a4', 'a5']],
    ['the end', { kind: 'max' }, []],
    ['the newest two', { kind: 'tail', count: 2 }, ['a4', 'a5']],
    ['the newest five', { kind: 'tail', count: 5 }, ['a1', 'a2', 'a3', 'a4', 'a5']],
    ['the beginning', { kind: 'min' }, ['a0', 'a1', 'a2', 'a3', 'a4', 'a5']],
    ['a later time', { kind: 'time', timestampMs: 1_700_000_003_500 }, ['a4', 'a5']],
  ])('a new group that asks for %s begins there', async (_what, start, expected) => {
    for (let i = 0; i < 6; i++) {
      await leader.send('other', `o${i}`);
      await leader.send('a', `a${i}`);
      await leader.clock.advance(1_000);
    }
    await leader.subscribe('one', ['a'], liteAction.PARTIAL_ADD, start);
    expect(bodies(await leader.receive('one'))).toEqual(expected);
  });

  test('limits of lite topics and of subscriptions', async () => {
    const many = (count: number): string[] => Array.from({ length: count }, (_, i) => `t${i}`);
    const code = (promise: Promise<unknown>): Promise<string> =>
      promise.then(
        () => 'OK',
        (error: unknown) => (isMqError(error) ? error.code : String(error)),
      );
    expect(await code(leader.subscribe('one', many(21)))).toBe('LITE_SUBSCRIPTION_QUOTA_EXCEEDED');
    expect(await code(leader.subscribe('one', many(20)))).toBe('OK');
    for (let i = 20; i < 40; i++) await leader.send(`t${i}`, `m${i}`);
    expect(await code(leader.send('t40', 'm40'))).toBe('LITE_TOPIC_QUOTA_EXCEEDED');
    expect(await code(leader.send('t3', 'm3'))).toBe('OK');
    expect(await code(leader.subscribe('two', ['new']))).toBe('LITE_TOPIC_QUOTA_EXCEEDED');
    expect(await code(leader.subscribe('two', [], 9))).toBe('BAD_REQUEST');
  });

  test('a repeated subscription writes nothing; a silent client is forgotten', async () => {
    await leader.subscribe('one', ['a', 'b']);
    const before = leader.node.log.lastIndex;
    await leader.subscribe('one', ['b', 'a']);
    await leader.subscribe('one', ['a'], liteAction.PARTIAL_ADD);
    expect(leader.node.log.lastIndex).toBe(before);
    await leader.clock.advance(100_000);
    leader.service.subscriptions.seen('one', 'g');
    await leader.clock.advance(100_000);
    expect([...leader.state.tables.lite.clientIds()].length).toBe(1);
    await leader.clock.advance(60_000);
    expect([...leader.state.tables.lite.clientIds()].length).toBe(0);
  });

  test('a client that leaves one group keeps what it has in another one', async () => {
    await leader.subscribe('one', ['a']);
    await leader.subscribe('one', ['a'], liteAction.COMPLETE_ADD, null, 'h');
    leader.service.consumers.clientGone('one', 'g');
    for (let i = 0; i < 10; i++) {
      await leader.clock.advance(10_000);
      leader.service.subscriptions.seen('one', 'h');
    }
    expect(leader.state.tables.lite.subscriptionsOf('one').map(({ group }) => group)).toEqual([
      'h',
    ]);
  });

  test('clients that come and go leave nothing behind, whatever they subscribed to', async () => {
    const tooMany = Array.from({ length: 30 }, (_, i) => `lite-${i}`);
    await leader.subscribe('one', ['a']);
    await leader.subscribe('none', []);
    await expect(leader.subscribe('greedy', tooMany)).rejects.toThrow();
    expect(leader.service.consumerTable.size).toBe(3);
    await leader.clock.advance(300_000);
    expect(leader.service.consumerTable.size).toBe(0);
  });

  test('the state left by a client without subscriptions is the same after a restart', async () => {
    await leader.subscribe('one', []);
    await leader.clock.advance(1_000_000);
    expect([...leader.state.tables.lite.clientIds()].length).toBe(0);
    await leader.checkpoint();
    const digest = leader.state.digest();
    await leader.failOver();
    expect(leader.state.digest()).toBe(digest);
  });

  test('idle lite topics expire unless a client subscribes to them', async () => {
    await leader.send('a', 'a0');
    await leader.send('b', 'b0');
    await leader.subscribe('one', ['a', 'b']);
    await leader.ack(await leader.receive('one'));
    await leader.subscribe('one', ['b']);
    for (let i = 0; i < 14; i++) {
      await leader.clock.advance(50_000);
      leader.service.subscriptions.seen('one', 'g');
    }
    expect([...leader.state.tables.lite.topics()].map(({ name }) => name)).toEqual(['b']);
    await leader.send('a', 'a1');
    await leader.subscribe('one', ['a']);
    expect(bodies(await leader.receive('one'))).toEqual(['a1']);
  });

  test('idle delivery rows are compacted without changing the saved rows', async () => {
    await leader.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 5 });
    const names = ['a', 'b', 'c'];
    await leader.subscribe('one', names);
    for (const name of names) await leader.send(name, `${name}0`);
    const messages = await leader.receive('one');
    const { tables } = leader.state;
    expect([...tables.deliveries()].length).toBe(3);
    await leader.ack(messages.filter(({ record }) => storedLiteTopic(record) !== 'c'));
    expect([...tables.deliveries()].length).toBe(1);
    const digest = leader.state.digest();
    await leader.checkpoint();
    expect(leader.state.digest()).toBe(digest);
    // Loaded rows are compacted too.
    await leader.failOver();
    expect([...leader.state.tables.deliveries()].length).toBe(1);
    expect(leader.state.digest()).toBe(digest);
    await leader.ack(messages.filter(({ record }) => storedLiteTopic(record) === 'c'));
    expect([...leader.state.tables.deliveries()].length).toBe(0);
    await leader.checkpoint();
    const consumed = leader.state.digest();
    await leader.failOver();
    expect(leader.state.digest()).toBe(consumed);
    // Another kind of delivery reaches those at rest, too: a replica that loads them sees the same.
    await leader.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 5 });
    await leader.checkpoint();
    const after = leader.state.digest();
    await leader.failOver();
    expect(leader.state.digest()).toBe(after);
    await leader.send('a', 'a1');
    expect(bodies(await leader.receive('one'))).toEqual(['a1']);
  });

  test('any history, with failovers: every message to a subscriber, in order, once when acknowledged', async () => {
    const prng = createPrng(20_261_122);
    await leader.service.metadata.putGroup({ name: 'og', fifo: true, maxAttempts: 100 });
    const sent = new Map<string, string[]>();
    const received = new Map<string, string[]>();
    const sets = new Map<string, Set<string>>();
    let held: { group: string; messages: readonly DeliveredMessage[] }[] = [];
    const name = (): string => `t${prng.integer(0, 29)}`;
    for (let step = 0; step < 1_000; step++) {
      const roll = prng.integer(0, 99);
      const client = `c${prng.integer(0, 2)}`;
      if (roll < 40) {
        const lite = name();
        const list = sent.get(lite) ?? [];
        list.push(`${lite}-${list.length}`);
        sent.set(lite, list);
        await leader.send(lite, list.at(-1)!);
      } else if (roll < 50) {
        const set = sets.get(client) ?? new Set<string>();
        sets.set(client, set);
        const lite = name();
        const add = prng.withProbability(0.7) && set.size < 20;
        if (add) set.add(lite);
        else set.delete(lite);
        const action = add ? liteAction.PARTIAL_ADD : liteAction.PARTIAL_REMOVE;
        await leader.subscribe(client, [lite], action, null, 'og');
      } else if (roll < 85) {
        const batchSize = prng.integer(1, 8);
        const messages = await leader.receive(client, { group: 'og', batchSize });
        for (const { record } of messages) {
          expect(sets.get(client)?.has(storedLiteTopic(record)!)).toBe(true);
        }
        if (messages.length > 0) held.push({ group: 'og', messages });
      } else if (roll < 96) {
        for (const { messages } of held.splice(0, 3)) {
          await leader.ack(messages, 'og');
          for (const { record } of messages) {
            const lite = storedLiteTopic(record)!;
            received.set(lite, [...(received.get(lite) ?? []), storedBody(record).toString()]);
          }
        }
      } else if (roll < 98) await leader.checkpoint();
      else await leader.failOver();
    }
    held = [];
    await leader.clock.advance(20_000);
    const all = [...sent.keys()].sort();
    await leader.subscribe('c0', all.slice(0, 20), liteAction.COMPLETE_ADD, null, 'og');
    await leader.subscribe('c1', all.slice(20), liteAction.COMPLETE_ADD, null, 'og');
    for (let empty = 0; empty < 2;) {
      const messages = [
        ...(await leader.receive('c0', { group: 'og' })),
        ...(await leader.receive('c1', { group: 'og' })),
      ];
      empty = messages.length === 0 ? empty + 1 : 0;
      await leader.ack(messages, 'og');
      for (const { record } of messages) {
        const lite = storedLiteTopic(record)!;
        received.set(lite, [...(received.get(lite) ?? []), storedBody(record).toString()]);
      }
    }
    expect(received.size).toBeGreaterThan(25);
    expect([...received].sort()).toEqual([...sent].sort());
    const digest = leader.state.digest();
    await leader.failOver();
    // The new leader wrote nothing of its own, and everything was saved or replayed.
    expect(leader.state.digest()).toBe(digest);
  });
});

describe('a wildcard group', () => {
  const putGroup = (more: Partial<GroupConfig> = {}): Promise<unknown> =>
    leader.service.metadata.putGroup({
      name: 'g',
      fifo: false,
      maxAttempts: 17,
      liteWildcard: true,
      ...more,
    });

  test('its members share all lite topics, also older and later ones, across a failover', async () => {
    await leader.send('old', 'o1');
    await leader.send('other', 'x1');
    await putGroup();
    await leader.subscribe('one', []);
    const first = await leader.receive('one', { batchSize: 1 });
    const second = await leader.receive('two');
    expect([bodies(first), bodies(second)]).toEqual([['o1'], ['x1']]);
    const waiting = leader.receive('two', { pollingMs: 5_000 });
    await settle();
    await leader.send('new', 'n1');
    expect(bodies(await waiting)).toEqual(['n1']);
    await leader.ack([...second, ...(await waiting)]);
    await leader.checkpoint();
    await leader.failOver();
    await leader.clock.advance(11_000);
    expect(bodies(await leader.receive('three'))).toEqual(['o1']);
    expect(await leader.receive('one', { group: 'ordinary' })).toEqual([]);
  });

  test('in order, an acknowledgment wakes another member for the next message', async () => {
    await putGroup({ fifo: true });
    for (const body of ['a1', 'a2']) await leader.send('a', body);
    const first = await leader.receive('one', { batchSize: 1 });
    const waiting = leader.receive('two', { pollingMs: 5_000 });
    await settle();
    await leader.ack(first);
    expect([bodies(first), bodies(await waiting)]).toEqual([['a1'], ['a2']]);
  });

  test('subscribing by name is refused, until the group is an ordinary one again', async () => {
    await putGroup();
    await leader.send('a', 'a1');
    await leader.send('b', 'b1');
    await expect(leader.subscribe('one', ['a'], liteAction.PARTIAL_ADD)).rejects.toThrow(
      '--lite-wildcard false',
    );
    await putGroup({ liteWildcard: false });
    await leader.subscribe('one', ['a'], liteAction.PARTIAL_ADD);
    expect(bodies(await leader.receive('one'))).toEqual(['a1']);
  });

  test('a lite topic does not expire while the group has not finished it', async () => {
    await putGroup();
    await leader.send('first', 'f1');
    await leader.send('done', 'd1');
    await leader.ack(await leader.receive('one'));
    await leader.send('waiting', 'w1');
    await leader.clock.advance(settings.liteTopicIdleMs + 60_000);
    await settle();
    const names = [...leader.state.tables.lite.topics()].map(({ name }) => name);
    expect(names).toEqual(['first', 'waiting']);
    expect(bodies(await leader.receive('one'))).toEqual(['w1']);
  });

  test('retention by disk usage waits for the group, although another group has finished', async () => {
    await putGroup();
    await leader.send('read', 'r1');
    await leader.ack(await leader.receive('one'));
    await leader.send('unread', 'u1');
    await leader.subscribe('two', ['unread'], liteAction.COMPLETE_ADD, null, 'other');
    await leader.ack(await leader.receive('two', { group: 'other' }), 'other');
    const steps = findRetained(leader.state.tables, leader.consumeQueues);
    expect(atOnce(steps).flatMap(({ lags }) => [...lags.keys()])).toEqual(['g']);
  });

  test('hundreds of lite topics in flight do not hide a new message', async () => {
    const limit = settings.maxLiteTopics;
    settings.maxLiteTopics = 1_000;
    try {
      await putGroup({ fifo: true });
      for (let i = 0; i < 600; i++) await leader.send(`busy${i}`, `b${i}`);
      let inFlight = 0;
      // A batch comes from at most 256 lite topics, so it can be short.
      for (let count = 1; count > 0; inFlight += count)
        count = (await leader.receive('one', { batchSize: 20 })).length;
      await leader.send('new', 'n1');
      expect([inFlight, bodies(await leader.receive('two'))]).toEqual([600, ['n1']]);
    } finally {
      settings.maxLiteTopics = limit;
    }
  });
});
