import { expect, jest, test } from '@jest/globals';
import { ApiFixture } from '../testing/api-fixture.js';

test('a client that has moved to another replica keeps its in-flight messages', async () => {
  const { services, messaging, clock } = await ApiFixture.start();
  const release = jest.spyOn(messaging.consumers, 'releaseClient');
  services.registry.grpc.seen('client', { group: 'g' });
  await clock.advance(200_000);
  expect(services.registry.size).toBe(0);
  // The leader hears of every client, and knows better when one is silent.
  expect(release).not.toHaveBeenCalled();
});
