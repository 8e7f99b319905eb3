import { expect, test } from '@jest/globals';
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { startCluster } from '../../harness/index.js';
import { expectStored, replicas, send } from './sdk-load.js';

test('a replica that lost its data directory comes back, catches up, is admitted, and counts', async () => {
  const cluster = await startCluster({ dev: true });
  await cluster.run('topic', 'create', 'LostDisk');
  const before = await send(cluster, 'LostDisk', 300);
  const leader = await cluster.leader();
  const [victim, witness] = cluster.brokers().filter((node) => node.id !== leader.id);
  await victim!.whileDown(() => rmSync(victim!.dataDir, { recursive: true }));
  await cluster.converged();
  expect((await cluster.raftStatus()).replicas[0]!.digest).toMatch(/^[0-9a-f]{16,}$/);
  // Byte 16 is the replica state (1 = takes part), byte 24 the index at which it was admitted.
  const peerRegistry = join(victim!.dataDir, 'raft', 'peers-b');
  await waitFor(() => readFileSync(peerRegistry)[16] === 1, 'the replica is admitted');
  expect(readFileSync(peerRegistry).readBigInt64BE(24)).toBeGreaterThan(1n);

  // Without the other follower, acknowledgements need the one that came back.
  await cluster.run('topic', 'create', 'Afterwards');
  const after = await witness!.whileDown(() => send(cluster, 'Afterwards', 50, victim!.grpc));
  await cluster.ready();
  await expectStored(cluster, 'LostDisk', before);
  await expectStored(cluster, 'Afterwards', after);
  await cluster.converged();
});

test.each(['no data directory', 'an old copy of its data directory'])(
  'with %s, it and one other replica are a majority, but elect no leader while the former leader is down',
  async (left) => {
    const cluster = await startCluster({ dev: true });
    await cluster.run('topic', 'create', 'Forgotten');
    const leader = await cluster.leader();
    const [wiped, lagging] = cluster.brokers().filter((node) => node.id !== leader.id);
    const { dataDir } = wiped!;
    const copy = `${dataDir}.copy`;
    // Skip the lock and the database, whose files are changing: the state is rebuilt from the log.
    const isCopied = (path: string): boolean => !['lock.sock', 'state'].includes(basename(path));
    const hasCopy = left !== 'no data directory';
    if (hasCopy) cpSync(dataDir, copy, { recursive: true, filter: isCopied });
    lagging!.signal('SIGSTOP');
    let acknowledged: ReadonlySet<number>;
    try {
      acknowledged = await send(cluster, 'Forgotten', 100, leader.grpc);
      leader.signal('SIGSTOP');
      await wiped!.whileDown(() => {
        rmSync(dataDir, { recursive: true });
        if (hasCopy) renameSync(copy, dataDir);
      });
    } finally {
      lagging!.signal('SIGCONT');
    }
    try {
      const isUp = async (id: number): Promise<boolean> =>
        (await replicas(cluster, lagging!)).some((replica) => replica.id === id && replica.up);
      await waitFor(() => isUp(wiped!.id), 'the wiped replica runs again');
      // Several election timeouts, in which the two talk to each other all the time.
      const endsAt = Date.now() + 8_000;
      while (Date.now() < endsAt) {
        const roles = (await replicas(cluster, lagging!)).map(({ id, role, up }) => ({
          id,
          role,
          up,
        }));
        const leads = roles.filter(
          ({ id, role, up }) => up && id !== leader.id && role === 'leader',
        );
        expect(leads).toEqual([]);
      }
    } finally {
      leader.signal('SIGCONT');
    }
    await cluster.converged();
    await expectStored(cluster, 'Forgotten', acknowledged);
  },
);
