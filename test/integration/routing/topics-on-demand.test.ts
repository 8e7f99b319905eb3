import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

/* An auto-created topic gets queues in all broker groups, like one from `topic create`. */

test('a topic created on demand is spread like any other', async () => {
  const cluster = await startCluster({ groups: 2, settings: { autoCreateTopic: true } });
  const producer = await cluster.producer();
  const used = new Set<string>();
  for (let i = 0; i < 20; i++) {
    const { brokerName } = await producer.send({ topic: 'Fresh', body: `${i}` });
    used.add(brokerName);
  }
  expect([...used].sort()).toEqual(['broker-a', 'broker-b']);
  await cluster.run('topic', 'create', 'Made');
  const queuesOf = async (topic: string): Promise<readonly string[]> => {
    const text = await cluster.run('topic', 'describe', topic, '--json');
    const { queues } = JSON.parse(text) as { queues: { group: string; queueId: number }[] };
    return queues.map(({ group, queueId }) => `${group}/${queueId}`).sort();
  };
  expect(await queuesOf('Fresh')).toEqual(await queuesOf('Made'));
});
