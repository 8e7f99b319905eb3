import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { VERSION } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, type LeaderChange } from '@raftmq/client';
import { raftmq } from '@raftmq/simulator';
import { LocalGroup } from '../local-group.js';

/* The replicas of a broker group report their facts, and remember elections across restarts. */

let group: LocalGroup;
let admin: AdminClient;

beforeAll(async () => {
  group = await LocalGroup.start();
  admin = new AdminClient({ endpoints: group.endpoints });
});
afterAll(async () => {
  admin?.close();
  await group?.close();
});

const run = async (words: string): Promise<string> =>
  (await raftmq([...words.split(' '), '--endpoints', group.endpoints])).stdout;

test('an election is known after the loss of the old leader and a restart of the others', async () => {
  const old = await group.leader();
  const others = LocalGroup.ids.filter((id) => id !== old);
  await waitFor(() => others.every((id) => group.broker(id).isReady), 'the followers are ready');
  await group.stop(old);
  await group.leader();
  const elections = async (): Promise<readonly LeaderChange[]> =>
    (await admin.cluster.diagnose()).leaderChanges;
  const { term, cause, downtimeMs } = (await elections()).findLast(
    (one) => one.previousId === old,
  )!;
  expect(downtimeMs).not.toBeNull();

  await Promise.all(others.map((id) => group.stop(id)));
  await Promise.all(others.map((id) => group.start(id)));
  await group.leader();
  const after = await elections();
  expect(after.find((one) => one.term === term)).toMatchObject({ previousId: old, cause });
  expect(after).toContainEqual(expect.objectContaining({ cause: 'start', downtimeMs: null }));
  expect(await run('raft elections')).toMatch(new RegExp(`broker-a +${term} .*s +${cause}\\n`));

  const { nodes } = await admin.cluster.diagnose();
  expect(nodes[old]).toMatchObject({ up: false, facts: null });
  const { version, diskUsedBytes, diskTotalBytes, memoryUsedBytes } = nodes[others[0]!]!.facts!;
  expect(version).toBe(VERSION);
  expect(diskUsedBytes).toBeLessThan(diskTotalBytes);
  expect(memoryUsedBytes).toBeGreaterThan(10_000_000);
  expect(await run('cluster nodes')).toMatch(new RegExp(`leader +\\d+ +${VERSION} .* GiB .* MiB`));
});
