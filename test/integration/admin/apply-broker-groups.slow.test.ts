/* `raftmq apply` and `raftmq export` on two broker groups. */
import { execFile } from 'node:child_process';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { RAFTMQ, startCluster, type Cluster, type CommandResult } from '../../harness/index.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
});

/** Names only the first broker group, so the command has to find the second. */
const run = (line: string) => cluster.cli(`${line} --endpoints ${cluster.node().grpc}`);

function apply(yaml: string): Promise<CommandResult> {
  const file = join(cluster.directory, 'input.yaml');
  writeFileSync(file, yaml);
  return run(`apply -f ${file}`);
}

async function applyFromStdin(yaml: string): Promise<string> {
  const args = [RAFTMQ, 'apply', '-f', '-', '--endpoints', cluster.node().grpc];
  const running = promisify(execFile)(process.execPath, args);
  running.child.stdin!.end(yaml);
  return (await running).stdout;
}

async function layoutOf(name: string): Promise<string[]> {
  const parts = await cluster.admin.topics.describe(name);
  return parts.map(
    ({ brokerGroup, topic }) => `${brokerGroup} ${topic.queues} ${topic.permission}`,
  );
}

test('topics are placed on all broker groups, or on the named ones', async () => {
  const yaml =
    'topics: [{ name: wide, retention: 1h }, { name: narrow, queues: 2, brokerGroups: [broker-b], retention: 2h }]';
  expect(await applyFromStdin(yaml)).toContain('2 created');
  expect(await layoutOf('wide')).toEqual(['broker-a 8 6', 'broker-b 8 6']);
  expect((await apply(yaml)).stdout).toContain('2 unchanged');
  expect((await apply('topics: [{ name: narrow, queues: 3 }]')).code).toBe(0);
  expect(await layoutOf('narrow')).toEqual(['broker-b 3 6']);
  expect((await run('export --only topics')).stdout).toContain('brokerGroups: [broker-b]');

  expect((await apply('topics: [{ name: wide, brokerGroups: [broker-a] }]')).stderr).toContain(
    'cannot be removed from broker group broker-b',
  );
  expect((await apply('topics: [{ name: narrow, brokerGroups: all }]')).code).toBe(0);
  expect(await layoutOf('narrow')).toEqual(['broker-a 3 6', 'broker-b 3 6']);
});

test('nothing is applied or exported while a broker group is down', async () => {
  const second = cluster.node(0, 'broker-b');
  await second.stop();
  for (const { code, stdout, stderr } of [
    await apply('topics: [{ name: late }]'),
    await run('export'),
  ])
    expect([code, stdout, stderr]).toEqual([1, '', expect.stringContaining('broker-b is down')]);
  await second.start();
  await waitFor(async () => (await run('export')).code === 0, 'the broker group is back');
  expect((await run('export')).stdout).not.toContain('late');
});
