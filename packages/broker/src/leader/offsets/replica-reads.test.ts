import { beforeEach, expect, test } from '@jest/globals';
import { ALL_MESSAGES } from '@raftmq/protocol';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';

const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
let f: ServiceFixture;

async function createTopic(): Promise<void> {
  await f.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await f.send('a', 'b', 'c');
}

beforeEach(async () => {
  f = await ServiceFixture.start();
  await createTopic();
});

test('a pull does not skip a deleted message that the ConsumeQueue still lists', async () => {
  const { signal } = new AbortController();
  const request = { ...QUEUE, filter: ALL_MESSAGES, batchSize: 8, pollingMs: 0, signal };
  const pull = (offset: number) => codeOf(f.service.replicaReads.pull({ ...request, offset }));
  const value = f.consumeQueues.read('T', 0, 1, 1).positions[0];
  Object.defineProperty(f.node.log, 'firstPosition', { value });
  expect([await pull(0), await pull(1), await pull(3)]).toEqual(['HA_NOT_AVAILABLE', 'OK', 'OK']);
});

test('an offset that was committed at a slave does not apply to a recreated topic', async () => {
  const { replicaReads, keptOffsets, metadata } = f.service;
  replicaReads.commit(QUEUE, 2);
  await metadata.deleteTopic('T');
  await createTopic();
  expect(replicaReads.committed(QUEUE)).toBeNull();
  await replicaReads.handOver(8, (all) => keptOffsets.commitFromSlave(all).then(() => true));
  expect(replicaReads.committed(QUEUE)).toBeNull();
});
