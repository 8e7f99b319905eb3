/* The changes of docs/operate/witness.md: the third member, and `minInSyncReplicas`. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { FORMAT_VERSION_MIN } from '@raftmq/base';
import { CHECKOUT } from '../../checkout.js';
import {
  createCluster,
  raftmqInProcess,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
import { doctorAt, inSync, sendThrough, TOPIC } from './witness.js';

/** Replaces the third member as the guide says, and checks that the removal asks first. */
async function exchange(cluster: Cluster, old: ClusterNode, next: ClusterNode): Promise<void> {
  const remove = `raft remove broker-a ${old.id}`;
  expect(await cluster.transcript(remove)).toMatch(
    /^2 .*stops if any one of the members 0, 1 fails.*nothing was changed: confirm with --yes/s,
  );
  const { replicas, witness } = await cluster.raftStatus(undefined, false);
  expect([...replicas, witness].map((member) => member?.id)).toContain(old.id);
  await cluster.run(...remove.split(' '), '--yes');
  await cluster.run('raft', 'add', 'broker-a', next.peer);
  await old.stop();
  cluster.nodes.splice(cluster.nodes.indexOf(old), 1);
}

test('each change of the third member asks first, and ends with a group that fails over', async () => {
  const cluster = await startCluster({ witness: true });
  await cluster.createTopic(TOPIC);
  const failOver = async (body: string): Promise<void> => {
    const leader = await cluster.eventually('the leader may stop', async () => {
      const node = await cluster.leader();
      return (await node.get('/stopz')).status === 200 && node;
    });
    const follower = await cluster.follower();
    await leader.stop();
    await sendThrough(cluster, follower, [body]);
    await (await leader.start({ join: true })).ready();
    await cluster.converged();
  };
  await inSync(cluster);
  const first = cluster.witness();
  expect(cluster.brokers().map(({ output }) => output)).not.toContainEqual(
    expect.stringContaining('finalize'),
  );

  const moved = await (await cluster.createWitness(3)).start();
  await exchange(cluster, first, moved);
  await failOver('moved');
  await inSync(cluster);

  const third = await (await cluster.createBroker(4)).start({ join: true });
  await exchange(cluster, moved, third);
  await failOver('three');

  const last = await cluster.createWitness(5);
  expect(await (await last.start({ dataDir: first.dataDir })).exited()).toBe(1);
  expect(last.output).toContain('give the new witness an empty data directory');
  await exchange(cluster, third, await last.start());
  await failOver('witness');
  expect(await messagingClient(cluster, 'gRPC').consume(TOPIC, 3)).toEqual([
    'moved',
    'three',
    'witness',
  ]);
});

test('a lost witness is removed without a question', async () => {
  const cluster = await startCluster({ witness: true });
  await inSync(cluster);
  await cluster.witness().stop();
  await cluster.eventually('it is shown as down', async () =>
    (await cluster.run('raft', 'status')).includes('down (witness)'),
  );
  expect(await cluster.run('raft', 'remove', 'broker-a', '2')).toContain('removed 2');
});

test('a broker that runs, but not at the given gRPC port, is not said to need a start', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER' });
  const added = await cluster.createBroker(2);
  const add = `raft add broker-a 2@${added.raft}@127.0.0.1:1`;
  expect(await cluster.transcript(add)).toContain('start it with an empty data directory');
  await added.start({ join: true });
  const printed = await cluster.transcript(add);
  expect(printed).toContain('mqbroker serves gRPC on listenPort');
  expect(printed).not.toContain('start it');
});

test('minInSyncReplicas changes without a restart, also while sends are refused', async () => {
  const cluster = await startCluster({ witness: true });
  await cluster.createTopic(TOPIC);
  await inSync(cluster);
  await cluster.run('config', 'set', 'minInSyncReplicas', '2');
  const [stopped, leader] = await inSync(cluster);
  await stopped.stop();
  await cluster.eventually('the next leader refuses sends', async () =>
    (await doctorAt(cluster, leader)).includes('[too-few-in-sync]'),
  );
  const producer = await cluster.producer({ endpoints: leader.grpc });
  await expect(producer.send({ topic: TOPIC, body: 'one' })).rejects.toThrow('minInSyncReplicas');
  await cluster.run('config', 'set', 'minInSyncReplicas', '1');
  await producer.send({ topic: TOPIC, body: 'one' });
});

test.each([
  [{ initialFormatVersion: FORMAT_VERSION_MIN }, 'before the upgrade is finalized'],
  [{ brokerRole: 'ASYNC' }, 'acknowledges one copy'],
])('with %j, minInSyncReplicas cannot be raised at run time', async (settings, reason) => {
  const cluster = await startCluster({ settings });
  expect(await cluster.transcript('config set minInSyncReplicas 2')).toContain(reason);
  await cluster.run('config', 'set', 'minInSyncReplicas', '1');
});

test('a converted pair without a leader shows its witness, and advises no promotion', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER', processes: true });
  await cluster.createTopic(TOPIC);
  await cluster.run(
    'raft',
    'add',
    'broker-a',
    (await (await cluster.createWitness()).start()).peer,
  );
  await inSync(cluster);
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await master.stop();
  await sendThrough(cluster, slave, ['alone']);
  await slave.stop();
  await master.start();
  await cluster.eventually('the witness is shown', async () =>
    /2 +witness/.test(await cluster.run('raft', 'status', '--endpoints', master.grpc)),
  );
  rmSync(slave.dataDir, { recursive: true });
  await slave.start();
  const advice = await cluster.eventually('doctor has a plan', async () => {
    const printed = await doctorAt(cluster, master);
    return printed.includes('raft recover') && master.output.includes('verdict=recover') && printed;
  });
  expect(advice + slave.output).not.toContain('raft promote');
});

test('the unit in the guide is a part of the one that the install job runs', () => {
  const read = (path: string): string => readFileSync(join(CHECKOUT, path), 'utf8');
  const lines = /```ini\n(.*?)```/s.exec(read('docs/operate/witness.md'))![1]!.split('\n');
  expect(read('packages/cli/templates/raftmq-witness.service').split('\n')).toEqual(
    expect.arrayContaining(lines.filter((line) => !/^(ExecStart|WorkingDirectory)=/.test(line))),
  );
});

test.each(['docs', 'docs/zh'])('the unit in %s finds the printed key file', async (docs) => {
  const guide = readFileSync(join(CHECKOUT, docs, 'operate/witness.md'), 'utf8');
  const cluster = await createCluster({ groups: 0, clusterSecret: true });
  const below = (path: RegExp): string => join(cluster.directory, path.exec(guide)?.[1] ?? '');
  const init = `init witness --broker-group broker-a --cluster-secret-file ${cluster.secretFile}`;
  const out = below(/^mv witness (.*)/m);
  const { stdout } = await raftmqInProcess([...init.split(' '), '--out', out]);
  const printed = /--witness-key-file (\S+)/.exec(stdout)![1]!;
  const witness = await cluster.createWitness();
  await witness.start({ witnessKeyFile: join(below(/^WorkingDirectory=(.*)/m), printed) });
  await cluster.eventually('it listens', async () => (await witness.get('/livez')).status === 200);
});
