/* Brokers with different data that use the name of one broker group. */

import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';
import { expectRoute, run, TOPIC } from '../replication/pairs.js';

const CONFLICT = /broker-a is already used by/;

test('a new broker does not start under the name of a running one, nor while that one restarts', async () => {
  const cluster = await startCluster({ nameserver: true });
  const owner = cluster.node();
  // The first NameServer of the second broker knows only another broker group.
  const other = await startCluster({ groups: 0, nameserver: true });
  await other.addGroup('broker-c');
  const second = await cluster.createBroker(0);
  const namesrvAddr = `${other.nameserver.grpc};${cluster.nameserver.grpc}`;
  await expect(second.start({ namesrvAddr })).rejects.toThrow(CONFLICT);
  expect(await run(cluster, 'doctor')).toContain(`the broker at ${second.grpc} has other data`);

  await owner.stop();
  await expect(second.start()).rejects.toThrow(CONFLICT);
  await owner.restart();
  await second.restart({ brokerGroup: 'broker-b' });
});

test.each([
  ['three replicas', { replicas: 3 }],
  ['a pair', { pair: 'SYNC_MASTER' }],
] as const)('a broker with other data does not displace %s', async (_, topology) => {
  const cluster = await startCluster({ ...topology, nameserver: true });
  await cluster.createTopic(TOPIC);
  const owners = cluster.brokers();
  const errors: unknown[] = [];
  const inject = { onFatal: (error: unknown) => void errors.push(error) };
  const second = await cluster.createBroker(5, 'broker-a', { inject });
  // Each start raises its term.
  for (let n = 0; n < 3; n++) await second.restart({ namesrvAddr: undefined });
  await expect(second.restart()).rejects.toThrow(CONFLICT);

  // Without a NameServer, it starts.
  rmSync(join(second.dataDir, 'name-conflict'));
  await cluster.nameserver.stop();
  await second.start();
  await cluster.nameserver.start();
  await cluster.eventually('it stops', () => errors.length > 0);
  expect(String(errors)).toMatch(CONFLICT);
  const leader = await cluster.converged(owners);
  await cluster.eventually('the route has the leader', async () => {
    const route = await cluster
      .remoting(cluster.nameserver)
      .json('GET_ROUTEINFO_BY_TOPIC', { topic: TOPIC });
    return JSON.stringify(route).includes(`"0":"${leader.grpc}"`);
  });
});

test('a copy of a single broker takes its name only when the original has stopped', async () => {
  const cluster = await startCluster({ nameserver: true });
  await cluster.createTopic(TOPIC);
  const original = cluster.node();
  const errors: unknown[] = [];
  const inject = { onFatal: (error: unknown) => void errors.push(error) };
  const copy = await cluster.createBroker(0, 'broker-a', { inject });
  await original.stop();
  await cluster.nameserver.stop();
  cpSync(original.dataDir, copy.dataDir, { recursive: true });
  for (const node of [original, copy, cluster.nameserver]) await node.start();
  await cluster.eventually('the copy stops', () => errors.length > 0);
  await expectRoute(cluster, { 0: original });

  await original.stop();
  rmSync(join(copy.dataDir, 'name-conflict'));
  await copy.restart();
  await expectRoute(cluster, { 0: copy });
});

test('a new broker does not take the name of a running one that it cannot reach', async () => {
  const cluster = await startCluster({ nameserver: true });
  await cluster.node().restart({ internalHost: '127.0.0.9' });
  const owner = cluster.remoting(cluster.node());
  const nameserver = cluster.remoting(cluster.nameserver);
  await cluster.eventually('the owner is registered', async () =>
    (await nameserver.ok('GET_BROKER_CLUSTER_INFO')).body.includes('broker-a'),
  );
  const second = await cluster.createBroker(0);
  let outcome = '';
  void second
    .start()
    .then(() => 'started', String)
    .then((text) => (outcome = text));
  // Each new topic makes the owner renew its registration.
  for (let n = 0; outcome === ''; n++)
    await owner.ok('UPDATE_AND_CREATE_TOPIC', { topic: `t${n}`, writeQueueNums: 1, perm: 6 });
  expect(outcome).toMatch(CONFLICT);
});
