/* `raftmq apply` and `raftmq export` on two broker groups, through the real command. */
import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { DevCluster, RAFTMQ } from '@raftmq/simulator';

let cluster: DevCluster;
let admin: AdminClient;

beforeAll(async () => {
  cluster = await DevCluster.start({ groups: 2, replicas: 1 });
  admin = new AdminClient({ endpoints: cluster.endpoints });
});
afterAll(async () => {
  admin.close();
  await cluster.stop();
});

/** Names only the first broker group, so the command has to find the second. */
function run(line: string, input = ''): { status: number | null; stdout: string; stderr: string } {
  const words = [...line.split(' '), '--endpoints', cluster.brokers()[0]!.grpc];
  return spawnSync(process.execPath, [RAFTMQ, ...words], {
    input,
    encoding: 'utf8',
    timeout: 60_000,
  });
}

const apply = (yaml: string): ReturnType<typeof run> => run('apply -f -', yaml);

async function layoutOf(name: string): Promise<string[]> {
  const parts = await admin.topics.describe(name);
  return parts.map(
    ({ brokerGroup, topic }) => `${brokerGroup} ${topic.queues} ${topic.permission}`,
  );
}

test('topics are placed on all broker groups, or on the named ones', async () => {
  const yaml =
    'topics: [{ name: wide, retention: 1h }, { name: narrow, queues: 2, brokerGroups: [broker-b], retention: 2h }]';
  expect(apply(yaml).stdout).toContain('2 created');
  expect(await layoutOf('wide')).toEqual(['broker-a 8 6', 'broker-b 8 6']);
  expect(apply(yaml).stdout).toContain('2 unchanged');
  expect(apply('topics: [{ name: narrow, queues: 3 }]').status).toBe(0);
  expect(await layoutOf('narrow')).toEqual(['broker-b 3 6']);
  expect(run('export --only topics').stdout).toContain('brokerGroups: [broker-b]');

  expect(apply('topics: [{ name: wide, brokerGroups: [broker-a] }]').stderr).toContain(
    'cannot be removed from broker group broker-b',
  );
  expect(apply('topics: [{ name: narrow, brokerGroups: all }]').status).toBe(0);
  expect(await layoutOf('narrow')).toEqual(['broker-a 3 6', 'broker-b 3 6']);
});

test('nothing is applied or exported while a broker group is down', async () => {
  await cluster.whileDown(cluster.brokers()[1]!, () => {
    for (const { status, stdout, stderr } of [apply('topics: [{ name: late }]'), run('export')])
      expect([status, stdout, stderr]).toEqual([
        1,
        '',
        expect.stringContaining('broker-b is down'),
      ]);
  });
  await waitFor(() => run('export').status === 0, 'the broker group is back');
  expect(run('export').stdout).not.toContain('late');
});
