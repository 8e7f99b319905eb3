import { beforeAll, expect, test } from '@jest/globals';
import { VERSION } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type LeaderChange } from '@raftmq/client';
import { startCluster, type Cluster } from '../../harness/index.js';

/* The replicas of a broker group report their facts, and remember elections across restarts. */

let cluster: Cluster;
let admin: AdminClient;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  admin = cluster.admin;
});

const run = async (words: string): Promise<string> => (await cluster.cli(words)).stdout;

test('an election is known after the loss of the old leader and a restart of the others', async () => {
  const old = await cluster.leader();
  const others = cluster.brokers().filter((node) => node !== old);
  await waitFor(() => others.every((node) => node.broker.isReady), 'the followers are ready');
  await old.stop();
  await cluster.leader();
  const elections = async (): Promise<readonly LeaderChange[]> =>
    (await admin.cluster.diagnose()).leaderChanges;
  const { term, cause, downtimeMs } = (await elections()).findLast(
    (one) => one.previousId === old.id,
  )!;
  expect(downtimeMs).not.toBeNull();

  await Promise.all(others.map((node) => node.stop()));
  await Promise.all(others.map((node) => node.start()));
  await cluster.leader();
  const after = await elections();
  expect(after.find((one) => one.term === term)).toMatchObject({ previousId: old.id, cause });
  expect(after).toContainEqual(expect.objectContaining({ cause: 'start', downtimeMs: null }));
  expect(await run('raft elections')).toMatch(new RegExp(`broker-a +${term} .*s +${cause}\\n`));

  const { nodes } = await admin.cluster.diagnose();
  expect(nodes[old.id]).toMatchObject({ up: false, facts: null });
  const { version, diskUsedBytes, diskTotalBytes, memoryUsedBytes } = nodes[others[0]!.id]!.facts!;
  expect(version).toBe(VERSION);
  expect(diskUsedBytes).toBeLessThan(diskTotalBytes);
  expect(memoryUsedBytes).toBeGreaterThan(10_000_000);
  expect(await run('cluster nodes')).toMatch(new RegExp(`leader +\\d+ +${VERSION} .* GiB .* MiB`));
});
