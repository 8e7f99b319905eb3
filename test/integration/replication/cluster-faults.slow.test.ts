import { afterEach, describe, expect, test } from '@jest/globals';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DevCluster, raftmq, type ClusterNode } from '@raftmq/simulator';
import { expectStored, Load, send, settledDigests } from '../group.js';

let cluster: DevCluster | undefined;
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

describe('a cluster of three real processes', () => {
  test('kill -9 of all three under load: after the restart every acknowledged message is there', async () => {
    cluster = await DevCluster.start();
    await cluster.admin('topic', 'create', 'KillAll');
    const load = new Load(cluster.endpointOf(0), 'KillAll');
    await load.reaches(500);
    const before = load.acknowledged.size;
    await Promise.all(cluster.brokers().map((node) => cluster!.kill(node)));
    await cluster.allUp();
    await load.reaches(before + 200);
    await load.stop();
    await expectStored(cluster, 'KillAll', load.acknowledged);
    expect(new Set(await settledDigests(cluster)).size).toBe(1);
  });

  test('a replica whose RocksDB directory was deleted rebuilds it: same digest as the others', async () => {
    cluster = await DevCluster.start();
    await cluster.admin('topic', 'create', 'Rebuild');
    await cluster.admin('group', 'create', 'rebuild-group', '--fifo');
    // With their acknowledgements, its state is more than the messages.
    await expectStored(cluster, 'Rebuild', await send(cluster, 'Rebuild', 500));
    const leader = await cluster.leader();
    const victim = cluster.brokers().find((node) => node.id !== leader.id) as ClusterNode;
    await cluster.whileDown(victim, () => {
      rmSync(join(victim.dataDir, 'state'), { recursive: true });
    });
    await cluster.allUp();
    const digests = await settledDigests(cluster);
    expect(digests[0]).toMatch(/^[0-9a-f]{16,}$/);
    expect(new Set(digests).size).toBe(1);
  });

  test('a replica with the data directory of another one refuses to start, and says why', async () => {
    cluster = await DevCluster.start({ autoRestart: false });
    const [first, second] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
    await cluster.kill(first);
    await cluster.kill(second);
    const aside = `${first.dataDir}.aside`;
    renameSync(first.dataDir, aside);
    renameSync(second.dataDir, first.dataDir);
    renameSync(aside, second.dataDir);
    const ports = [
      '--host',
      '127.0.0.1',
      '--grpc-port',
      '0',
      '--raft-port',
      '0',
      '--metrics-port',
      '0',
    ];
    const identity = ['--node-id', '0', '--broker-group', first.group];
    const result = await raftmq(['broker', '--data-dir', first.dataDir, ...identity, ...ports]);
    expect(result.code).toBe(1);
    expect(result.stderr).toContain(first.dataDir);
    expect(result.stderr).toMatch(/belongs to/);
  });
});
