import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { DevCluster } from '@raftmq/simulator';
import { Producer } from '@raftmq/client';

/* An auto-created topic gets queues in all broker groups, like one from `topic create`. */

let cluster: DevCluster;
beforeAll(async () => {
  cluster = await DevCluster.start({ groups: 2, replicas: 1 });
});
afterAll(() => cluster.stop(), 30_000);

test('a topic created on demand is spread like any other', async () => {
  const producer = new Producer({ endpoints: cluster.endpoints });
  await producer.start();
  try {
    const used = new Set<string>();
    for (let i = 0; i < 20; i++) {
      const { brokerName } = await producer.send({ topic: 'Fresh', body: `${i}` });
      used.add(brokerName);
    }
    expect([...used].sort()).toEqual(['broker-a', 'broker-b']);
  } finally {
    await producer.close();
  }
  await cluster.admin('topic', 'create', 'Made');
  const queuesOf = async (topic: string): Promise<readonly string[]> => {
    const text = await cluster.admin('topic', 'describe', topic, '--json');
    const { queues } = JSON.parse(text) as { queues: { group: string; queueId: number }[] };
    return queues.map(({ group, queueId }) => `${group}/${queueId}`).sort();
  };
  expect(await queuesOf('Fresh')).toEqual(await queuesOf('Made'));
});
