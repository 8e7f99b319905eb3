import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { ALL_MESSAGES, liteAction, mirrorGroup, type TopicReader } from '@raftmq/protocol';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { putOptions, optionsOf } from '../metadata/options.js';
import { countRemainingData } from './remaining-data.js';

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
});
afterEach(() => fixture.service.stop());

function remains(readers: TopicReader[] = []): string[] {
  const { state, consumeQueues, service } = fixture;
  const store = { tables: state.tables, consumeQueues, cursors: service.cursors };
  return atOnce(countRemainingData(store, readers)).map(
    (one) => `${one.kind}/${one.group}/${one.count}`,
  );
}

const commit = (group: string, offset: number): Promise<number> =>
  fixture.service.consumers.updateOffset({ group, topic: 'T', queueId: 0 }, offset);

test('a decommission waits for the slowest running member of a broadcasting group', async () => {
  const { metadata, pulls } = fixture.service;
  await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.send('a', 'b', 'c');
  await commit('g', 3);
  const { signal } = new AbortController();
  const queue = { group: 'all', topic: 'T', queueId: 0 };
  const member = { kind: 'broadcasting-push' } as const;
  const pull = (clientId: string, offset: number) =>
    pulls.pull(
      { ...queue, offset, batchSize: 1, pollingMs: 0, filter: ALL_MESSAGES, signal },
      { ...member, clientId, connectionId: clientId },
      null,
    );
  await pull('slow', 0);
  await pull('stopped', 1);
  expect(remains()).toEqual(['backlog/all/2']);
  await pull('slow', 2);
  expect(remains()).toEqual(['backlog/all/1']);
  await fixture.clock.advance(11 * 60_000);
  expect(remains()).toEqual([]);
});

test('a decommission waits for the mirror of a LITE topic, and also for a consumer', async () => {
  await fixture.service.metadata.putTopic({ name: 'T', type: 'LITE', queues: 1, permission: 6 });
  await fixture.publish(testMessage('a', { liteTopic: 'a' }));
  await commit(mirrorGroup('m'), 0);
  expect(remains()).toEqual(['lite-topics//1', `backlog/${mirrorGroup('m')}/1`]);
  await commit(mirrorGroup('m'), 1);
  expect(remains()).toEqual(['lite-topics//1']);
});

test('a group without an offset in a LITE topic is a reader, until its members subscribe otherwise', async () => {
  const { cluster, metadata, consumers, records } = fixture.service;
  await cluster.open('broker-a', true);
  await metadata.putTopic({ name: 'T', type: 'LITE', queues: 1, permission: 6 });
  await metadata.putGroup({ name: 'late', fifo: false, maxAttempts: 1 });
  await fixture.publish(testMessage('a', { liteTopic: 'a' }));
  await commit('g', 1);
  expect(remains()).toEqual([]);
  expect(remains([{ topic: 'T', group: 'late' }])).toEqual(['lite-topics//1']);
  const options = { ...optionsOf(cluster.table, 'options/group', 'late'), liteBindTopic: 'T' };
  await putOptions(cluster, 'options/group', ['late'], options);
  expect(remains()).toEqual(['lite-topics//1']);
  // `apply --prune` reads this list.
  const [snapshot] = await records.snapshots.topics('T', true);
  expect(snapshot!.readers.map(({ group }) => group)).toContain('late');
  const client = { topic: 'T', group: 'late', clientId: 'c', start: null };
  await consumers.syncLiteSubscription({
    ...client,
    names: ['b'],
    action: liteAction.COMPLETE_ADD,
  });
  expect(remains()).toEqual([]);
});
