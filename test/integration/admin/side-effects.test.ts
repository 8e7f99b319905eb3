/* No command drops unread messages or offsets unless that is its stated purpose. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

let cluster: Cluster;
let a: TestRemotingClient;
let b: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
  [a, b] = [cluster.remoting(), cluster.remoting(cluster.node(0, 'broker-b'))];
});

/** Creates a topic and a group of this name. The group has read one of two messages at broker-b. */
async function createBacklog(name: string): Promise<void> {
  await cluster.createTopic(name);
  await cluster.run('group', 'create', name);
  for (const body of ['read', 'unread']) await b.send(name, body);
  await b.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), commitOffset: 1 });
}

/** The number of stored messages at each broker group that has the topic. */
async function stored(topic: string): Promise<number[]> {
  const parts = await cluster.admin.topics.describe(topic);
  return parts.map(({ queues: [queue] }) => queue!.maxOffset - queue!.minOffset);
}

/** Resolves when broker-b has all metadata changes of broker-a. */
async function synced(marker: string): Promise<void> {
  await a.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: marker });
  const atB = () => b.call('GET_SUBSCRIPTIONGROUP_CONFIG', { group: marker });
  await waitFor(async () => (await atB()).code === 0, 'broker-b has the marker');
}

test('apply --prune keeps a group with a backlog, or with a remoting retry that is not due', async () => {
  const path = join(cluster.directory, 'none.yaml');
  writeFileSync(path, 'consumerGroups: [{ name: other }]');
  const prune = (...flags: string[]) =>
    cluster.cli(['apply', '-f', path, '--prune', '--yes', ...flags]);
  await createBacklog('pruned');
  expect((await prune()).stderr).toMatch(/its backlog of 1 message.*--allow-message-loss/);
  const offset = (await b.pull('pruned', { queueOffset: 1 }))[0]!.physicalOffset;
  await b.ok('CONSUMER_SEND_MSG_BACK', { group: 'pruned', offset, delayLevel: 18 });
  await b.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('pruned'), commitOffset: 2 });
  expect((await prune()).stderr).toMatch(/1 retrying message.*--allow-message-loss/);
  expect(await prune('--allow-message-loss')).toMatchObject({ code: 0 });
});

test('deleting a topic at one broker keeps its messages at the others', async () => {
  await createBacklog('parts');
  await a.send('parts', 'deleted');
  const { remark } = await a.ok('DELETE_TOPIC_IN_BROKER', { topic: 'parts' });
  await synced('after-topic');
  expect(await stored('parts')).toEqual([0, 2]);
  expect(remark).toContain('broker-b');
  await b.ok('DELETE_TOPIC_IN_BROKER', { topic: 'parts' });
  expect(await stored('parts')).toEqual([]);
  // The earlier requests do not count for a new topic, and simultaneous requests do.
  await cluster.createTopic('parts');
  await b.ok('DELETE_TOPIC_IN_BROKER', { topic: 'parts' });
  expect(await stored('parts')).toEqual([0, 0]);
  await cluster.createTopic('both');
  await Promise.all([a, b].map((one) => one.ok('DELETE_TOPIC_IN_BROKER', { topic: 'both' })));
  expect(await stored('both')).toEqual([]);
});

test('deleting a group with its offsets at one broker keeps its offsets at the others', async () => {
  await createBacklog('offsets');
  const request = { groupName: 'offsets', cleanOffset: true };
  const query = { ...pullFields('offsets'), setZeroIfNotFound: false };
  await a.ok('DELETE_SUBSCRIPTIONGROUP', request);
  await synced('after-group');
  expect((await b.call('QUERY_CONSUMER_OFFSET', query)).fields['offset']).toBe('1');
  await b.ok('DELETE_SUBSCRIPTIONGROUP', request);
  expect((await b.call('QUERY_CONSUMER_OFFSET', query)).fields['offset']).toBeUndefined();
});

test('a topic does not become LITE while any broker group may have its messages', async () => {
  await createBacklog('plain');
  const { stderr } = await cluster.cli('topic create plain --type LITE');
  expect(stderr).toContain('cannot change from NORMAL to LITE');
  const change = { topic: 'plain', writeQueueNums: 1, perm: 6, attributes: '+message.type=LITE' };
  expect((await a.call('UPDATE_AND_CREATE_TOPIC', change)).remark).toContain('cannot change');
});

test('updateBrokerConfig shortens the retention of no broker', async () => {
  const update = async (line: string): Promise<string> =>
    (await a.call('UPDATE_BROKER_CONFIG', {}, Buffer.from(line))).remark;
  const hours = async (group: string): Promise<string | undefined> => {
    const { body } = await cluster.remoting(await cluster.leader(group)).ok('GET_BROKER_CONFIG');
    return /fileReservedTime=(\d+)/.exec(String(body))?.[1];
  };
  for (const line of ['fileReservedTime=1', 'retentionBytes=1GiB', 'diskRetention=all'])
    expect(await update(line)).toContain('raftmq config set');
  expect(await update('fileReservedTime=100')).toBe('');
  expect(await hours('broker-b')).toBe('100');
  await cluster.node(0, 'broker-b').restart({ retentionMs: 240 * 3_600_000 });
  expect([await hours('broker-a'), await hours('broker-b')]).toEqual(['100', '240']);
});

test('the demo does not take over a topic of the same name', async () => {
  await cluster.createTopic('shop-orders');
  expect((await cluster.cli('demo')).stderr).toContain('shop-orders exists');
  expect(await cluster.admin.topics.getStorage('shop-orders')).toMatchObject({ retentionMs: 0 });
});
