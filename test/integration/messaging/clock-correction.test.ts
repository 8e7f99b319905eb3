/* The times that users see follow a corrected clock, and waits keep their length (ADR 0104). */
import { describe, expect, test } from '@jest/globals';
import { decodeStoredMessage } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { HOUR_MS, TOLERANCE_MS, wrongClock } from './wrong-clock.js';

test.each([8, -8])('a broker that has started with a clock that is %i hours off', async (hours) => {
  const clock = wrongClock(hours);
  const cluster = await startCluster({ inject: { clock } });
  const json = async (line: string): Promise<string> => cluster.run(...line.split(' '), '--json');
  const expectAbout = (text: string, field: string, expectedMs: number): void => {
    const value = new RegExp(`"${field}[a-zA-Z]*": ?(-?\\d+)`).exec(text)?.[1];
    expect(Math.abs(Number(value ?? NaN) - expectedMs)).toBeLessThan(TOLERANCE_MS);
  };
  const refused = await cluster.cli(['cluster', 'correct-clock']);
  expect(refused.stderr).toContain('differs from the clock of this command');

  clock.errorMs = 0;
  await cluster.createTopic('later', 'DELAY', 1);
  const { messageId } = JSON.parse(
    await json('message send --topic later --body x --delay 1h'),
  ) as { messageId: string };
  expect((await cluster.cli(['doctor'])).stdout).toContain('raftmq cluster correct-clock');
  const unconfirmed = await cluster.cli('cluster correct-clock');
  expect(unconfirmed.stderr).toMatch(/would move .* by 28800 s.*nothing was changed/s);
  expect(unconfirmed.stderr.includes('permanently')).toBe(hours > 0);
  expectAbout(await json('cluster correct-clock --yes'), 'step', -hours * HOUR_MS);

  for (const topic of ['corrected', 'restarted']) {
    await cluster.createTopic(topic, 'NORMAL', 1);
    const fromMs = Date.now() - TOLERANCE_MS;
    const throughMs = Date.now() + TOLERANCE_MS;
    await (await cluster.producer()).send({ topic, body: 'paid', keys: ['order-1'] });
    const consumer = await cluster.simpleConsumer({
      group: topic,
      subscriptions: { [topic]: '*' },
    });
    expectAbout(JSON.stringify(await consumer.receive(1, 60_000)), 'store(?:d|Time)', Date.now());
    expectAbout(await json(`message list --topic ${topic}`), 'store(?:d|Time)', Date.now());

    const remoting = cluster.remoting(cluster.node());
    const query = {
      topic,
      key: 'order-1',
      maxNum: 1,
      beginTimestamp: fromMs,
      endTimestamp: throughMs,
    };
    const { storeTimestampMs } = decodeStoredMessage(
      (await remoting.ok('QUERY_MESSAGE', query)).body,
    );
    expect(Math.abs(storeTimestampMs - Date.now())).toBeLessThan(TOLERANCE_MS);
    for (const [timestamp, offset] of [
      [storeTimestampMs, '0'],
      [storeTimestampMs + 1, '1'],
    ] as const) {
      const found = await remoting.ok('SEARCH_OFFSET_BY_TIMESTAMP', {
        topic,
        queueId: 0,
        timestamp,
      });
      expect(found.fields).toMatchObject({ offset });
    }
    expectAbout(await json('delayed list --topic later'), 'due', Date.now() + HOUR_MS);
    expect(await cluster.run('cluster', 'correct-clock')).toContain('is right');
    expect((await cluster.cli('doctor')).stdout).not.toContain('correct-clock');
    await (await cluster.node().restart()).ready();
  }
  expect(await cluster.run('delayed', 'recall', messageId, '--yes')).toContain('recalled 1');
});

describe.each([8, -8])('after the correction of an error of %i hours', (hours) => {
  async function corrected(): Promise<Cluster> {
    const clock = wrongClock(hours);
    const cluster = await startCluster({ inject: { clock } });
    clock.errorMs = 0;
    await cluster.admin.brokerGroups.correctClocks();
    return cluster;
  }

  test('a purge deletes exactly the messages before its time', async () => {
    const cluster = await corrected();
    await cluster.createTopic('orders', 'NORMAL', 1);
    await cluster.remoting().send('orders', 'paid');
    const { storeTimestampMs } = (await cluster.remoting().pull('orders'))[0]!;
    const purge = async (beforeMs: number): Promise<number> =>
      (await cluster.admin.topics.purge('orders', { beforeMs })).messages;
    expect(await purge(storeTimestampMs - HOUR_MS)).toBe(0);
    expect(await purge(storeTimestampMs)).toBe(0);
    expect(await purge(storeTimestampMs + 1)).toBe(1);
  });

  test('the previous subscriber of an exclusive lite topic is told to unsubscribe', async () => {
    const cluster = await corrected();
    await cluster.createTopic('chats', 'LITE');
    const config = { groupName: 'chats', attributes: { '+lite.sub.model': 'Exclusive' } };
    const body = Buffer.from(JSON.stringify(config));
    await cluster.remoting().ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, body);
    const options = { group: 'chats', subscriptions: { chats: '*' }, liteTopics: true };
    const previous = await cluster.simpleConsumer(options);
    await previous.lite.subscribe(['a', 'b']);
    await (await cluster.simpleConsumer(options)).lite.subscribe(['b']);
    await cluster.eventually('it has unsubscribed', () => previous.lite.names.size === 1);
  });

  test('the statistics count a new delayed message', async () => {
    const cluster = await corrected();
    await cluster.createTopic('later', 'DELAY', 1);
    await (await cluster.producer()).send({ topic: 'later', body: 'x', delayMs: HOUR_MS });
    const query = { statsName: 'TOPIC_PUT_NUMS', statsKey: 'SCHEDULE_TOPIC_XXXX' };
    const { body } = await cluster.remoting().ok('VIEW_BROKER_STATS_DATA', query);
    expect(JSON.parse(body.toString())).toMatchObject({ statsHour: { sum: 1 } });
  });
});
