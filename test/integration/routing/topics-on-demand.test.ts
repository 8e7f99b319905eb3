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

test.each(['on demand', 'by an operator'])(
  'routes have both broker groups of a topic that was queried before it was created %s',
  async (how) => {
    const settings = { autoCreateTopic: how === 'on demand', routeCacheMs: 60_000 };
    const cluster = await startCluster({ groups: 2, replicas: 3, settings });
    const follower = cluster.grpc(await cluster.follower());
    const groupsIn = (route: unknown): string[] =>
      [...new Set(JSON.stringify(route).match(/broker-[ab]/g))].sort();
    const ask = async (method: 'QueryRoute' | 'QueryAssignment'): Promise<string[]> => {
      const call = follower.open(method, { topic: { name: 'Fresh' }, group: { name: 'readers' } });
      await call.first;
      return groupsIn(call.responses[0]);
    };
    expect(await ask('QueryAssignment')).toEqual([]);
    if (!settings.autoCreateTopic) await cluster.run('topic', 'create', 'Fresh');
    for (const method of ['QueryRoute', 'QueryRoute', 'QueryAssignment'] as const)
      expect(await ask(method)).toEqual(['broker-a', 'broker-b']);
    const namesrv = cluster.remoting(cluster.nameserver);
    await cluster.eventually(
      'the remoting route has both',
      async () =>
        groupsIn(await namesrv.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'Fresh' })).length === 2,
    );
  },
);
