import { beforeEach, expect, test } from '@jest/globals';
import { ServiceFixture } from '../../testing/service-fixture.js';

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

test('an offset that was committed at a slave does not apply to a recreated topic', async () => {
  const { replicaReads, clientManagedOffsets, metadata } = f.service;
  replicaReads.commit(QUEUE, 2);
  await metadata.deleteTopic('T');
  await createTopic();
  expect(replicaReads.committed(QUEUE)).toBeNull();
  await replicaReads.handOver(8, (all) =>
    clientManagedOffsets.commitFromSlave(all).then(() => true),
  );
  expect(replicaReads.committed(QUEUE)).toBeNull();
});
