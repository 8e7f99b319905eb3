import { describe, expect, test } from '@jest/globals';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster, type ClusterNode } from '../../harness/index.js';
import { expectStored, Load, send } from './sdk-load.js';

describe('a cluster of three real processes', () => {
  test('kill -9 of all three under load: after the restart every acknowledged message is there', async () => {
    const cluster = await startCluster({ dev: true });
    await cluster.run('topic', 'create', 'KillAll');
    const load = new Load(cluster.node(0).grpc, 'KillAll');
    await load.reaches(500);
    const before = load.acknowledged.size;
    await Promise.all(cluster.brokers().map((node) => node.kill()));
    await cluster.ready();
    await load.reaches(before + 200);
    await load.stop();
    await expectStored(cluster, 'KillAll', load.acknowledged);
    await cluster.converged();
  });

  test('a replica whose RocksDB directory was deleted rebuilds it: same digest as the others', async () => {
    const cluster = await startCluster({ dev: true });
    await cluster.run('topic', 'create', 'Rebuild');
    await cluster.run('group', 'create', 'rebuild-group', '--fifo');
    // With their acknowledgements, its state is more than the messages.
    await expectStored(cluster, 'Rebuild', await send(cluster, 'Rebuild', 500));
    const victim = await cluster.follower();
    await victim.whileDown(() => {
      rmSync(join(victim.dataDir, 'state'), { recursive: true });
    });
    await cluster.converged();
    expect((await cluster.raftStatus()).replicas[0]!.digest).toMatch(/^[0-9a-f]{16,}$/);
  });

  test('a replica with the data directory of another one refuses to start, and says why', async () => {
    const cluster = await startCluster({ replicas: 3 });
    const [first, second] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
    await Promise.all([first.stop(), second.stop()]);
    const aside = `${first.dataDir}.aside`;
    renameSync(first.dataDir, aside);
    renameSync(second.dataDir, first.dataDir);
    renameSync(aside, second.dataDir);
    first.isInProcess = false;
    expect(await (await first.start()).exited()).toBe(1);
    expect(first.output).toContain(first.dataDir);
    expect(first.output).toMatch(/belongs to/);
  });
});
