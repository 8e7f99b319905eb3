import { expect, test } from '@jest/globals';
import { Producer } from '@raftmq/client';
import { LocalGroup } from '../local-group.js';

test('brokers that advertise a name, and no address, store messages', async () => {
  const group = await LocalGroup.start({ advertisedHost: 'localhost', autoCreateTopic: 'true' });
  const producer = new Producer({ endpoints: group.endpoints });
  try {
    await group.leader();
    await producer.start();
    expect(await producer.send({ topic: 'named', body: 'one' })).toMatchObject({ queueOffset: 0 });
  } finally {
    await producer.close();
    await group.close();
  }
});
