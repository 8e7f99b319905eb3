import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

let fixture: ServiceFixture;

const topic = (queues: number) => ({ name: 'T', type: 'NORMAL', queues, permission: 6 }) as const;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic(topic(4));
});

afterEach(() => fixture.service.stop());

/** Recreates the topic with fewer queues while `work`, which saw the old ones, is in flight. */
async function remake(queues: number, work: () => void): Promise<void> {
  const { node, service } = fixture;
  node.hold = true;
  const remade = [service.metadata.deleteTopic('T'), service.metadata.putTopic(topic(queues))];
  await settle();
  work();
  await settle();
  node.hold = false;
  node.commit();
  await Promise.all(remade);
}

const received = async (): Promise<readonly string[]> =>
  (await fixture.receive()).map(({ body }) => body).sort();

test('what is acknowledged to a sender lies in a queue that consumers look at', async () => {
  const bodies = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const sent: Promise<string>[] = [];
  await remake(2, () => {
    for (const body of bodies) sent.push(codeOf(fixture.send(body)));
  });
  expect(new Set(await Promise.all(sent))).toEqual(new Set(['OK']));
  expect(await received()).toEqual(bodies);
});

test('queues that come back later begin at their first message', async () => {
  const sent: Promise<string>[] = [];
  await remake(1, () => {
    for (const body of ['a', 'b', 'c', 'd']) sent.push(codeOf(fixture.send(body)));
  });
  await Promise.all(sent);
  await received();
  await fixture.service.metadata.putTopic(topic(4));
  const later = ['e', 'f', 'g', 'h'];
  await fixture.send(...later);
  expect(await received()).toEqual(later);
});
