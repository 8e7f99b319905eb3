import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('brokers that advertise a name, and no address, store messages', async () => {
  const cluster = await startCluster({
    replicas: 3,
    settings: { advertisedHost: 'localhost', autoCreateTopic: true },
  });
  const producer = await cluster.producer();
  expect(await producer.send({ topic: 'named', body: 'one' })).toMatchObject({ queueOffset: 0 });
});
