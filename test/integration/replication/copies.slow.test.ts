/* A copy of a data directory changes nothing at its original, and healthy moves still work (ADR 0103). */
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import {
  raftmqInProcess,
  startCluster,
  type Cluster,
  type ClusterNode,
  temporaryDirectory,
} from '../../harness/index.js';
import { changeEverything, cloneOf, findingsOf, seed, stateOf } from './copies.js';

const OPTIONS = { nameserver: true, clusterSecret: true };
const RAFT = { ...OPTIONS, replicas: 3 };

async function production(options: object): Promise<Cluster> {
  const cluster = await startCluster({ ...options, groups: 1 });
  await cluster.addGroup('broker-b');
  await seed(cluster);
  return cluster;
}

const untilNamed = (cluster: Cluster, copy: ClusterNode): Promise<unknown> =>
  cluster.eventually('doctor names the copy', async () =>
    (await findingsOf(cluster, 'copy-refused')).includes(copy.grpc),
  );

/** Clients connect to the addresses that they are given, and the original cannot tell them from its own. */
async function expectNoAddressOf(cluster: Cluster, staging: Cluster): Promise<void> {
  const admin = staging.adminAt(staging.brokers()[0]!);
  const listed = JSON.stringify(await admin.brokerGroups.list({ bestEffort: true }));
  for (const { grpc } of cluster.brokers()) expect(listed).not.toContain(grpc);
  const producer = await staging.producer();
  for (let n = 0; n < 20; n++) await producer.send({ topic: 'orders', body: 'test' });
}

const detach = (node: ClusterNode, ...flags: string[]) =>
  raftmqInProcess(['detach', '--data-dir', node.dataDir, '--cluster', 'staging', ...flags]);

function moveStore(node: ClusterNode): void {
  const dataDir = `${String(node.settings['dataDir'])}-moved`;
  renameSync(String(node.settings['dataDir']), dataDir);
  node.settings = { ...node.settings, dataDir };
}

async function expectShared(cluster: Cluster, topic: string): Promise<void> {
  await cluster.run('group', 'create', topic);
  // Every broker group must confirm a deletion.
  await cluster.eventually(
    'the broker groups reach each other',
    async () => (await cluster.cli(['group', 'delete', topic, '--yes'])).code === 0,
  );
}

test('a clone of one replica is refused, also while its original is down', async () => {
  const cluster = await production(RAFT);
  const staging = await startCluster({ ...RAFT, groups: 0 });
  const original = await cluster.follower();
  const copy = await cloneOf(original, staging, { stableInodes: false });
  const before = await stateOf(cluster);
  await original.stop();
  await copy.start();
  await cluster.eventually('doctor names the copy', async () =>
    (await findingsOf(cluster, 'copy-refused')).includes('runs on a copy'),
  );
  expect(copy.broker.role.leaderId).toBeNull();
  const { replicas } = await staging.raftStatus([copy]);
  expect(replicas.map(({ id }) => id)).toEqual([copy.id]);
  await original.start();
  expect(await stateOf(cluster)).toEqual(before);
});

test('a clone of a whole broker group works, and changes nothing at the original', async () => {
  const cluster = await production(RAFT);
  const staging = await startCluster({ ...RAFT, groups: 0 });
  const copies: ClusterNode[] = [];
  for (const node of cluster.brokers('broker-a')) await node.stop();
  for (const node of cluster.brokers('broker-a')) copies.push(await cloneOf(node, staging));
  await cluster.start();
  const before = await stateOf(cluster);
  const peers = copies.map(({ peer }) => peer).join(';');
  for (const copy of copies) copy.settings = { ...copy.settings, peers, stableInodes: false };
  await staging.start();
  await untilNamed(cluster, await staging.leader());
  expect(await findingsOf(staging, 'data-copy')).toContain('raftmq detach');

  await expectNoAddressOf(cluster, staging);
  expect(await changeEverything(staging, cluster)).toEqual(
    expect.arrayContaining(['topic create experiment', 'config set retentionMs 1h --yes']),
  );
  expect(await stateOf(cluster)).toEqual(before);
});

test('detach makes one replica a cluster of its own, also without a record of its host', async () => {
  const cluster = await production(RAFT);
  const staging = await startCluster({ ...OPTIONS, groups: 0 });
  const copy = await cloneOf(await cluster.leader(), staging);
  const before = await stateOf(cluster);
  expect(await detach(cluster.node(), '--yes')).toMatchObject({ code: 1 });
  expect(await detach(copy)).toMatchObject({ code: 2 });
  expect(await detach(copy, '--yes')).toMatchObject({ code: 0 });
  await expect(copy.start()).rejects.toThrow('in cluster "staging"');
  copy.settings = { ...copy.settings, cluster: 'staging' };
  await expect(copy.start({ namesrvAddr: cluster.nameserver.grpc })).rejects.toThrow(
    "still has that cluster's namesrvAddr and peers",
  );

  // An earlier build did not write this file.
  rmSync(join(copy.dataDir, 'host.json'));
  copy.settings = { ...copy.settings, peers: undefined };
  await staging.start();
  await expectNoAddressOf(cluster, staging);
  await staging.run('cluster', 'forget', 'broker-b', '--yes');
  expect(await staging.run('group', 'list')).toContain('billing');
  expect(await changeEverything(staging, cluster)).toContain('topic delete orders --yes');
  expect(await stateOf(cluster)).toEqual(before);
  expect(await findingsOf(cluster, 'copy-refused')).toBe('[]');
  expect(await findingsOf(staging, 'data-copy')).toBe('[]');
});

test('a clone that first boots while its original is down is refused later', async () => {
  const cluster = await production(OPTIONS);
  const staging = await startCluster({ ...OPTIONS, groups: 0 });
  const copy = await cloneOf(cluster.node(), staging);
  await cluster.node().stop();
  await (await copy.start({ namesrvAddr: cluster.nameserver.grpc })).ready();
  await copy.stop();
  await cluster.start();
  await expectShared(cluster, 'returned');
  const before = await stateOf(cluster);
  await staging.start();
  await untilNamed(cluster, copy);
  expect(await changeEverything(staging, cluster)).toContain('topic create experiment');
  expect(await stateOf(cluster)).toEqual(before);
});

test('detach refuses the directory of a stopped original', async () => {
  const node = (await startCluster()).node();
  await node.stop();
  const refused = await detach(node, '--yes');
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('is not a copy') });
  expect(await detach(node, '--yes', '--force')).toMatchObject({ code: 0 });
});

test('a restored cluster works without NameServers once they have listed its brokers', async () => {
  const cluster = await production(OPTIONS);
  const restored = await startCluster({ ...OPTIONS, groups: 0 });
  const backup = temporaryDirectory();
  await cluster.run('backup', '--to', backup);
  for (const group of cluster.groups) {
    const { dataDir } = await restored.createBroker(0, group);
    const args = ['restore', '--from', backup, '--broker-group', group, '--data-dir', dataDir];
    expect(await raftmqInProcess(args)).toMatchObject({ code: 0 });
  }
  const before = await stateOf(cluster);
  const nodes = (await restored.start()).brokers();
  await restored.eventually('the addresses are recorded', () =>
    nodes.every(({ dataDir }) =>
      nodes.every(({ grpc }) => readFileSync(join(dataDir, 'host.json'), 'utf8').includes(grpc)),
    ),
  );
  await restored.nameserver.stop();
  for (const node of nodes) await node.restart();
  await expectShared(restored, 'without-nameservers');
  const listed = JSON.stringify(await restored.adminAt(nodes[0]!).brokerGroups.list());
  expect(listed).toContain(nodes[1]!.grpc);
  expect(await stateOf(cluster)).toEqual(before);
});

test('a clone is told its remedies, and follows its original as a slave', async () => {
  const cluster = await startCluster({ ...OPTIONS, settings: { brokerRole: 'ASYNC_MASTER' } });
  await seed(cluster);
  const copy = await cloneOf(cluster.node(), cluster);
  await cluster.eventually(
    'the original is registered',
    () => cluster.nodes[1]!.broker.isRegistered,
  );
  await expect(copy.start()).rejects.toThrow(/is a copy of its data.*SLAVE.*raftmq detach/);
  await copy.start({ brokerRole: 'SLAVE', brokerId: 1 });
  await cluster.eventually('it is a slave with the same state', async () => {
    const { replicas } = await cluster.raftStatus();
    return replicas.length === 2 && replicas[0]!.digest === replicas[1]!.digest;
  });
});

test('stores move, and NameServers fail or are replaced, one broker at a time', async () => {
  const cluster = await production(RAFT);
  const roll = async (change: (node: ClusterNode) => void): Promise<void> => {
    for (const node of cluster.brokers()) {
      await node.stop();
      change(node);
      await node.start();
      await cluster.converged(cluster.brokers(node.group));
    }
  };
  const useNameservers = (...all: ClusterNode[]): Promise<void> =>
    roll(
      (node) =>
        (node.settings = { ...node.settings, namesrvAddr: all.map(({ grpc }) => grpc).join(';') }),
    );
  await cluster.nameserver.stop();
  const second = await (await cluster.createNameserver()).start();
  await useNameservers(second);
  await expectShared(cluster, 'with-new-nameservers');

  await second.stop();
  await roll(moveStore);
  await expectShared(cluster, 'without-nameservers');

  // Within a day of a move, the lists must overlap.
  const third = await (await cluster.createNameserver()).start();
  await useNameservers(second, third);
  await useNameservers(third);
  await expectShared(cluster, 'moved-with-new-nameservers');
  for (const code of ['data-copy', 'copy-refused'])
    expect(await findingsOf(cluster, code)).toBe('[]');
});

test('a cluster that moves to new hosts and new NameServers at once keeps serving', async () => {
  const cluster = await production(RAFT);
  const next = await (await cluster.createNameserver()).start();
  for (const node of cluster.brokers()) await node.stop();
  for (const node of cluster.brokers()) {
    moveStore(node);
    node.settings = { ...node.settings, namesrvAddr: next.grpc };
  }
  await Promise.all(cluster.brokers().map((node) => node.start()));
  await cluster.converged();
  await expectShared(cluster, 'moved');
  expect(await findingsOf(cluster, 'data-copy')).toContain('host.json');
  expect(await cluster.metricSum(/^raftmq_data_copy_suspected/)).toBe(cluster.brokers().length);

  for (const node of cluster.brokers()) {
    rmSync(join(String(node.settings['dataDir']), 'host.json'));
    await node.restart();
    await cluster.converged(cluster.brokers(node.group));
  }
  expect(await findingsOf(cluster, 'data-copy')).toBe('[]');
});
