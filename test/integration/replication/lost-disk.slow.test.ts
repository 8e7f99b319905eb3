import { afterEach, expect, test } from '@jest/globals';
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { DevCluster } from '@raftmq/simulator';
import { expectStored, replicas, send, settledDigests } from '../group.js';

let cluster: DevCluster | undefined;
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

test('a replica that lost its data directory comes back, catches up, is admitted, and counts', async () => {
  cluster = await DevCluster.start();
  await cluster.admin('topic', 'create', 'LostDisk');
  const before = await send(cluster, 'LostDisk', 300);
  const leader = await cluster.leader();
  const [victim, witness] = cluster.brokers().filter((node) => node.id !== leader.id);
  await cluster.whileDown(victim!, () => rmSync(victim!.dataDir, { recursive: true }));
  await cluster.allUp();
  const digests = await settledDigests(cluster);
  expect(digests[0]).toMatch(/^[0-9a-f]{16,}$/);
  expect(new Set(digests).size).toBe(1);
  // Byte 16 is the replica state (1 = takes part), byte 24 the index at which it was admitted.
  const peerRegistry = join(victim!.dataDir, 'raft', 'peers-b');
  await waitFor(() => readFileSync(peerRegistry)[16] === 1, 'the replica is admitted');
  expect(readFileSync(peerRegistry).readBigInt64BE(24)).toBeGreaterThan(1n);

  // Without the other follower, acknowledgements need the one that came back.
  await cluster.admin('topic', 'create', 'Afterwards');
  const after = await cluster.whileDown(witness!, () =>
    send(cluster!, 'Afterwards', 50, victim!.grpc),
  );
  await cluster.allUp();
  await expectStored(cluster, 'LostDisk', before);
  await expectStored(cluster, 'Afterwards', after);
  expect(new Set(await settledDigests(cluster)).size).toBe(1);
});

test.each(['no data directory', 'an old copy of its data directory'])(
  'with %s, it and one other replica are a majority, but elect no leader while the former leader is down',
  async (left) => {
    cluster = await DevCluster.start();
    await cluster.admin('topic', 'create', 'Forgotten');
    const leader = await cluster.leader();
    const [wiped, lagging] = cluster.brokers().filter((node) => node.id !== leader.id);
    const { dataDir } = wiped!;
    const copy = `${dataDir}.copy`;
    // Skip the lock and the database, whose files are changing: the state is rebuilt from the log.
    const isCopied = (path: string): boolean => !['lock.sock', 'state'].includes(basename(path));
    const hasCopy = left !== 'no data directory';
    if (hasCopy) cpSync(dataDir, copy, { recursive: true, filter: isCopied });
    process.kill(lagging!.pid, 'SIGSTOP');
    let acknowledged: ReadonlySet<number>;
    try {
      acknowledged = await send(cluster, 'Forgotten', 100, leader.grpc);
      process.kill(leader.pid, 'SIGSTOP');
      await cluster.whileDown(wiped!, () => {
        rmSync(dataDir, { recursive: true });
        if (hasCopy) renameSync(copy, dataDir);
      });
    } finally {
      process.kill(lagging!.pid, 'SIGCONT');
    }
    try {
      const endpoint = lagging!.grpc;
      const isUp = async (id: number): Promise<boolean> =>
        (await replicas(endpoint)).some((replica) => replica.id === id && replica.up);
      await waitFor(() => isUp(wiped!.id), 'the wiped replica runs again');
      // Several election timeouts, in which the two talk to each other all the time.
      const endsAt = Date.now() + 8_000;
      while (Date.now() < endsAt) {
        const roles = (await replicas(endpoint)).map(({ id, role, up }) => ({ id, role, up }));
        const leads = roles.filter(
          ({ id, role, up }) => up && id !== leader.id && role === 'leader',
        );
        expect(leads).toEqual([]);
      }
    } finally {
      process.kill(leader.pid, 'SIGCONT');
    }
    await cluster.allUp();
    expect(new Set(await settledDigests(cluster)).size).toBe(1);
    await expectStored(cluster, 'Forgotten', acknowledged);
  },
);
