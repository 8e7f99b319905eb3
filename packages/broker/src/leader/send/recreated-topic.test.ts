import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fifoQueueId } from '@raftmq/protocol';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

let fixture: ServiceFixture;

const topic = (queues: number, type: 'NORMAL' | 'LITE' = 'NORMAL') =>
  ({ name: 'T', type, queues, permission: 6 }) as const;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic(topic(4));
});

afterEach(() => fixture.service.stop());

/** Recreates the topic with another number of queues while `work`, which saw the old ones, is in flight. */
async function recreate(queues: number, work: () => void, type?: 'LITE'): Promise<void> {
  const { node, service } = fixture;
  node.hold = true;
  const recreated = [
    service.metadata.deleteTopic('T'),
    service.metadata.putTopic(topic(queues, type)),
  ];
  await settle();
  work();
  await settle();
  node.hold = false;
  node.commit();
  await Promise.all(recreated);
}

const received = async (): Promise<readonly string[]> =>
  (await fixture.receive()).map(({ body }) => body).sort();

test('an acknowledged message is stored in a queue that consumers read', async () => {
  const bodies = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const sent: Promise<string>[] = [];
  await recreate(2, () => {
    for (const body of bodies) sent.push(codeOf(fixture.send(body)));
  });
  expect(new Set(await Promise.all(sent))).toEqual(new Set(['OK']));
  expect(await received()).toEqual(bodies);
});

test('queues that are added again start at their first message', async () => {
  const sent: Promise<string>[] = [];
  await recreate(1, () => {
    for (const body of ['a', 'b', 'c', 'd']) sent.push(codeOf(fixture.send(body)));
  });
  await Promise.all(sent);
  await received();
  await fixture.service.metadata.putTopic(topic(4));
  const later = ['e', 'f', 'g', 'h'];
  await fixture.send(...later);
  expect(await received()).toEqual(later);
});

test.each([
  [true, false],
  [false, true],
])('each lite topic gets its own outcome (keeps its queue: %s, %s)', async (...keepsQueue) => {
  const { service, state } = fixture;
  await service.metadata.deleteTopic('T');
  await service.metadata.putTopic(topic(4, 'LITE'));
  const candidates = Array.from({ length: 100 }, (_, i) => `lite-${i}`);
  const names = keepsQueue.map((keeps) =>
    candidates.find((one) => fifoQueueId(one, 4) === 0 && (fifoQueueId(one, 8) === 0) === keeps)!,
  );
  const sent: Promise<string>[] = [];
  const send = (): void => {
    for (const liteTopic of names)
      sent.push(codeOf(fixture.publish(testMessage(liteTopic, { liteTopic }))));
  };
  await recreate(8, send, 'LITE');
  expect(state.probe.messagesDropped).toBe(1);
  expect(await Promise.all(sent)).toEqual(
    keepsQueue.map((keeps) => (keeps ? 'OK' : 'TOPIC_NOT_FOUND')),
  );
});
