/* Members find each other at new addresses, and only a member can move itself (ADR 0110). */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
import { findingsOf, stateOf } from './copies.js';
import {
  expectConnected,
  peersOf,
  relocate,
  startAll,
  startChangedGroup,
  statusAt,
  watchPorts,
} from './moves.js';
import { recoverAsAdvised } from './recovery.js';
import { inSync, sendThrough, TOPIC } from './witness.js';

const FAST = { settings: { electionTimeoutMs: '2s' }, clusterSecret: true };
const NEW_SITE = { ...FAST, groups: 0, nameserver: true };

/** Sends through each replica, which forwards to the leader, and reads all messages. */
async function expectServing(cluster: Cluster): Promise<void> {
  const bodies = ['before'];
  for (const node of cluster.brokers()) {
    bodies.push(node.name);
    await sendThrough(cluster, node, [node.name]);
  }
  const read = await messagingClient(cluster, 'gRPC').consume(TOPIC, bodies.length);
  expect(read).toEqual(expect.arrayContaining(bodies));
}

/** Restarts the replicas with only their logs to go by. */
async function expectRecorded(cluster: Cluster): Promise<void> {
  const replicas = cluster.brokers();
  await cluster.converged();
  await cluster.nameserver.stop();
  await Promise.all(replicas.map((node) => node.stop()));
  await startAll(replicas, { join: true, peers: undefined });
  await expectConnected(cluster, replicas);
}

async function startPairWithWitness(): Promise<Cluster> {
  const cluster = await startCluster({ ...FAST, pair: 'SYNC_MASTER' });
  await cluster.run(
    'raft',
    'add',
    'broker-a',
    (await (await cluster.createWitness()).start()).peer,
  );
  await cluster.createTopic(TOPIC);
  await sendThrough(cluster, cluster.node(), ['before']);
  await inSync(cluster);
  return cluster;
}

async function expectFailover(cluster: Cluster): Promise<void> {
  const [leader, follower] = await inSync(cluster);
  await leader.stop();
  await sendThrough(cluster, follower, ['alone']);
}

describe('a pair with a witness', () => {
  test('serves after both replicas got new addresses', async () => {
    const cluster = await startPairWithWitness();
    await startAll(await relocate(cluster, cluster.brokers()), {});
    await expectServing(cluster);
    await expectRecorded(cluster);
    await expectFailover(cluster);
  });

  test('serves after the witness got a new address too', async () => {
    const cluster = await startPairWithWitness();
    const moved = await relocate(cluster, [...cluster.brokers(), cluster.witness()]);
    await startAll(moved, { join: true, peers: cluster.witness().peer });
    await expectServing(cluster);
    await inSync(cluster);
    await expectRecorded(cluster);
    await expectFailover(cluster);
  });
});

describe('three replicas whose log has their addresses', () => {
  test.each(['corrected peers', 'only the NameServers'])('all move, with %s', async (source) => {
    const cluster = await startChangedGroup(FAST);
    const moved = await relocate(cluster, cluster.brokers());
    if (source === 'corrected peers') await cluster.nameserver.stop();
    await startAll(
      moved,
      source === 'corrected peers' ? { peers: peersOf(moved) } : { join: true },
    );
    await expectServing(cluster);
    await expectConnected(cluster, moved);
    await expectRecorded(cluster);
  });

  test.each(['corrected peers', 'only the NameServers', 'the same addresses'])(
    'connect without a leader on copied directories, with %s',
    async (source) => {
      const cluster = await startChangedGroup(FAST);
      const originals = cluster.brokers();
      const copies = await relocate(cluster, originals, cluster, 'copy');
      if (source !== 'only the NameServers') await cluster.nameserver.stop();
      const nodes = source === 'the same addresses' ? originals : copies;
      for (const [i, node] of nodes.entries())
        node.settings = { ...node.settings, dataDir: copies[i]!.dataDir, peers: undefined };
      await startAll(
        nodes,
        source === 'corrected peers' ? { peers: peersOf(nodes) } : { join: true },
      );
      await expectConnected(cluster, nodes);
      expect(await statusAt(cluster, nodes[0]!)).toMatchObject({ leaderId: -1 });
    },
  );

  test('keep a logged address that the settings of its replica do not name', async () => {
    const cluster = await startCluster({ ...FAST, replicas: 3 });
    const added = await (await cluster.createBroker(3)).start({ join: true });
    const peer = added.peer.replaceAll(added.host, 'localhost');
    await cluster.run('raft', 'add', 'broker-a', peer);
    await added.restart({ join: true });
    await cluster.converged();
    for (const node of cluster.brokers()) {
      const { raftAddress, grpcAddress } = (await statusAt(cluster, node)).replicas[3]!;
      expect(`3@${raftAddress}@${grpcAddress}`).toBe(peer);
    }
  });
});

describe('a site with other NameServers', () => {
  test.each(['peers', 'join'])(
    'calls and names no address of its original, with %s',
    async (how) => {
      const cluster = await startChangedGroup(FAST);
      const site = await startCluster(NEW_SITE);
      const originals = cluster.brokers();
      const moved = await relocate(cluster, originals, site);
      const called = await watchPorts(originals);
      const settings = how === 'peers' ? { peers: peersOf(moved) } : { join: true };
      const expectOwnAddresses = async (): Promise<void> => {
        const route = site.grpc(moved[0]).open('QueryRoute', { topic: { name: TOPIC } });
        await route.first;
        const shown = [
          await statusAt(site, moved[0]!),
          await site.adminAt(moved[0]!).brokerGroups.list({ bestEffort: true }),
          await site.adminAt(site.nameserver).brokerGroups.list({ bestEffort: true }),
          route.responses,
        ];
        for (const { ports } of originals)
          expect(JSON.stringify(shown)).not.toMatch(
            new RegExp(`:(${ports.grpc}|${ports.raft})\\b`),
          );
      };
      await startAll(moved.slice(0, 1), settings);
      await site.eventually('it is registered', () => moved[0]!.broker.isRegistered);
      await expectOwnAddresses();
      await startAll(moved.slice(1, 2), settings);
      await sendThrough(site, moved[0]!, ['without the third']);
      await expectOwnAddresses();
      await startAll(moved.slice(2), settings);
      await expectConnected(site, moved);
      await expectOwnAddresses();
      expect(await findingsOf(site, 'data-copy')).toContain('host.json');
      expect(called).toEqual([]);
    },
  );

  test('keeps a member that the leader of a recovery has not reached yet', async () => {
    const cluster = await startCluster({ ...FAST, pair: 'SYNC_MASTER' });
    await cluster.createTopic(TOPIC);
    await sendThrough(cluster, cluster.node(), ['before']);
    await cluster.converged();
    const site = await startCluster(NEW_SITE);
    const [master, slave] = await relocate(cluster, cluster.brokers(), site, 'copy');
    await master!.start();
    await recoverAsAdvised(site, 'wait');
    await site.eventually('the master is registered', () => master!.broker.isRegistered);
    await slave!.start();
    await site.converged();
  });

  test('does not disturb its running original, also with the peers of that', async () => {
    const cluster = await startChangedGroup(FAST);
    const site = await startCluster(NEW_SITE);
    const originals = cluster.brokers();
    const copies = await relocate(cluster, originals, site, 'copy');
    await cluster.start();
    await startAll(copies, { peers: peersOf(copies) });
    await expectConnected(site, copies);
    expect(await findingsOf(cluster, 'copy-refused')).toBe('[]');

    // The members miss replica 2, and a copy of it calls them.
    await Promise.all([originals[2]!, ...copies].map((node) => node.stop()));
    await copies[2]!.start({ peers: peersOf([originals[0]!, originals[1]!, copies[2]!]) });
    await cluster.eventually('doctor names the copy', async () =>
      (await findingsOf(cluster, 'copy-refused')).includes(copies[2]!.grpc),
    );
    for (const { grpc } of originals)
      expect(await findingsOf(cluster, 'copy-refused')).not.toContain(`at ${grpc}`);
    expect(JSON.stringify(await statusAt(cluster, originals[0]!))).not.toContain(copies[2]!.grpc);
    await originals[2]!.start();
    await expectConnected(cluster, originals);
  });

  test.each(['rename', 'copy'] as const)('connects with its witness after a %s', async (how) => {
    const cluster = await startCluster({ ...FAST, witness: true, nameserver: true });
    await cluster.createTopic(TOPIC);
    await sendThrough(cluster, cluster.node(), ['before']);
    await inSync(cluster);
    const site = await startCluster(NEW_SITE);
    const originals = [...cluster.brokers(), cluster.witness()];
    const moved = await relocate(cluster, originals, site, how);
    const called = await watchPorts(originals);
    const expectWitness = async (): Promise<void> => {
      await expectConnected(site, site.brokers());
      for (const node of site.brokers())
        await site.eventually(`the witness and ${node.name} are connected`, async () => {
          const { witness } = await statusAt(site, node);
          const isCalledBack = new RegExp(`connected to peer.* peer=${node.id}`);
          return witness?.isConnected === true && isCalledBack.test(site.witness().output);
        });
    };
    await startAll(moved, { peers: peersOf(moved), autoMembership: true });
    await expectWitness();
    if (how === 'rename') await expectServing(site);

    await Promise.all(moved.map((node) => node.stop()));
    for (const { dataDir } of site.brokers()) rmSync(join(dataDir, 'host.json'));
    await startAll(moved, {});
    await expectWitness();
    expect(called).toEqual([]);
  });

  test('is refused by the witness of its original', async () => {
    const cluster = await startPairWithWitness();
    const site = await startCluster(NEW_SITE);
    const copies = await relocate(cluster, cluster.brokers(), site, 'copy');
    await cluster.witness().stop();
    await cluster.witness().start();
    await startAll(copies, { join: true, peers: cluster.witness().peer });
    await cluster.eventually('the witness refuses a copy', () =>
      cluster.witness().output.includes('has served the original'),
    );
    await cluster.start();
    await expectFailover(cluster);
  });
});

describe('the address of a member is not taken', () => {
  const namesOf = async (cluster: Cluster, node: ClusterNode): Promise<string> =>
    JSON.stringify([
      await statusAt(cluster, node),
      await cluster.adminAt(cluster.nameserver).brokerGroups.list(),
    ]);

  test('by a second process with its node ID', async () => {
    const cluster = await startChangedGroup(FAST);
    const originals = cluster.brokers();
    const [second] = (await relocate(cluster, [originals[2]!], cluster, 'copy')) as [ClusterNode];
    cluster.nodes.splice(cluster.nodes.indexOf(second), 1);
    await cluster.start();
    await expectConnected(cluster, originals);
    const before = await stateOf(cluster);
    second.isInProcess = false;
    try {
      await second.start({ join: true });
      await cluster.eventually('both members have refused it', () =>
        [0, 1].every((id) => new RegExp(`peer=${id} .*another process`).test(second.output)),
      );
      for (const node of originals) expect(await namesOf(cluster, node)).not.toContain(second.grpc);
      expect(await stateOf(cluster)).toEqual(before);
    } finally {
      await second.stop('SIGKILL');
    }
  });

  test('back by the machine that was replaced, although peers still lists it', async () => {
    const cluster = await startChangedGroup(FAST);
    const [a, b, lost] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
    await lost.stop();
    const successor = await (await cluster.createBroker(2)).start({ join: true });
    await cluster.run('raft', 'replace', 'broker-a', successor.peer);
    await cluster.converged([a, b, successor]);
    await successor.stop();
    lost.isInProcess = false;
    expect(await (await lost.start()).exited()).toBe(0);
    expect(lost.output).toContain('was replaced');
    await successor.start({ join: true });
    await expectConnected(cluster, [a, b, successor]);
  });
});
