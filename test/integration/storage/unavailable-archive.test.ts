import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { messagesIn, responseCode } from '@raftmq/protocol';
import { archiveLog } from '../../harness/archive.js';
import { startCluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

test('a broker without its archive files fails only the requests that need them', async () => {
  const cluster = await startCluster({ processes: true, settings: { slaveReadEnable: true } });
  const node = cluster.node();
  const topic = 'orders';
  const queue = { topic, consumerGroup: 'billing', queueId: 0 };
  const pop = { ...queue, maxMsgNums: 9, invisibleTime: 60_000, pollTime: 0, exp: 'paid' };
  const query = { topic, key: 'k', maxNum: 9, beginTimestamp: 0, endTimestamp: 2 ** 50 };
  const send = (body: string) =>
    cluster.remoting().send(topic, Buffer.from(body), { TAGS: 'paid', KEYS: 'k' });
  await cluster.createTopic(topic);
  await cluster.remoting().call('POP_MESSAGE', pop);
  await send('old');
  const { physicalOffset: offset } = (await cluster.remoting().pull(topic))[0]!;
  const tiers = async () => (await cluster.admin.topics.inspect(topic)).tiers;
  expect(await tiers()).toMatchObject({ archiveBytes: 0, s3Bytes: 0 });
  expect((await tiers()).logBytes).toBeGreaterThan(0);
  await cluster.eventually('the metric has the topic', async () =>
    /^raftmq_topic_stored_bytes.*"orders",tier="log".* [1-9]/m.test(
      (await node.get('/metrics')).body,
    ),
  );
  await archiveLog(cluster);
  expect(await tiers()).toMatchObject({ logBytes: 0, s3Bytes: 0 });
  expect((await tiers()).archiveBytes).toBeGreaterThan(0);
  const archive = join(node.dataDir, 'archive');
  const aside = join(cluster.directory, 'aside');
  await node.whileDown(() => {
    renameSync(archive, aside);
    rmSync(join(node.dataDir, 'queues'), { recursive: true });
  });
  await cluster.ready();
  await send('new');

  const requests = [
    ['PULL_MESSAGE', pullFields(topic)],
    ['VIEW_MESSAGE_BY_ID', { offset }],
    ['QUERY_MESSAGE', query],
    ['CONSUMER_SEND_MSG_BACK', { group: 'other', offset }],
    ['POP_MESSAGE', pop],
  ] as const;
  const client = cluster.remoting();
  for (const [name, fields] of requests) {
    const { code, remark } = await client.call(name, fields);
    expect([name, code, remark]).toEqual([
      name,
      responseCode.SYSTEM_ERROR,
      expect.stringContaining('archive'),
    ]);
  }
  const start = await client.ok('QUERY_CONSUMER_OFFSET', { ...queue, consumerGroup: 'new' });
  expect(start.fields['offset']).toBe('0');
  expect(await client.pull(topic, { queueOffset: 1 })).toHaveLength(1);
  await client.ok('GET_TOPIC_STATS_INFO', queue);
  await client.ok('GET_CONSUME_STATS', queue);
  expect(await cluster.metricSum(/^rocketmq_consumer_lag_messages.*"billing"/)).toBe(2);
  for (const command of ['topic list', `topic describe ${topic}`, 'group describe billing'])
    expect(await cluster.run(...command.split(' '))).toContain(topic);
  const report = await cluster.transcript('doctor');
  expect(report).toContain('archive');
  expect(report).not.toContain('ARCHIVE_UNAVAILABLE:');

  await node.whileDown(() => cpSync(aside, archive, { recursive: true }));
  await cluster.ready();
  for (const [name, fields] of requests.slice(0, -1)) await cluster.remoting().ok(name, fields);
  const popped = messagesIn(await cluster.remoting().ok('POP_MESSAGE', pop));
  expect(popped.map(({ body, reconsumeTimes }) => [String(body), reconsumeTimes])).toEqual([
    ['old', 0],
    ['new', 0],
  ]);
});
