import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

let fixture: ServiceFixture;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
});

afterEach(() => fixture.service.stop());

test('a recreated group gets every message, even if a delivery to the old group was in flight', async () => {
  const { node, service } = fixture;
  await fixture.send('a', 'b');
  await fixture.ack('g', ...(await fixture.receive()).map(({ handle }) => handle));
  await fixture.send('c');
  node.hold = true;
  const recreated = [
    service.metadata.deleteGroup('g'),
    service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 17 }),
  ];
  const receiving = fixture.receive({ pollingMs: 1_000 });
  await settle();
  node.hold = false;
  node.commit();
  await Promise.all(recreated);
  const first = await receiving;
  const rest = await fixture.receive();
  expect([...first, ...rest].map(({ body }) => body)).toEqual(['a', 'b', 'c']);
});

test('an offset that was committed for the old group does not affect the recreated group', async () => {
  const { node, service } = fixture;
  await fixture.send('a', 'b');
  const group = { name: 'g', fifo: false, maxAttempts: 17 };
  await service.metadata.putGroup(group);
  const queue = { group: 'g', topic: 'T', queueId: 0 };
  node.hold = true;
  const recreated = [service.metadata.deleteGroup('g'), service.metadata.putGroup(group)];
  const updated = service.consumers.updateOffset(queue, 2);
  await settle();
  node.hold = false;
  node.commit();
  await Promise.all(recreated);
  await expect(updated).rejects.toMatchObject({ code: 'CONSUMER_GROUP_NOT_FOUND' });
  expect(await service.consumers.committedOffset(queue)).toBeNull();
  expect((await fixture.receive()).map(({ body }) => body)).toEqual(['a', 'b']);
});
