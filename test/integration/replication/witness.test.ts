/* Two replicas and a witness (W1 to W6). `witness.slow.test.ts` kills processes. */
import { cpSync, rmSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX, FORMAT_VERSION_MIN, FORMAT_VERSION_UNSET } from '@raftmq/base';
import { launcherWithFormat } from '../../baseline.js';
import { ADMIN } from '../../harness/grpc-caller.js';
import { createCluster, RAFTMQ, startCluster } from '../../harness/index.js';
import { messagingClient, PROTOCOLS } from '../../harness/messaging.js';
import { writeIdentityVersion } from '../storage/identity-version.js';
import { doctorAt, inSync, sendThrough, TOPIC } from './witness.js';

const SAVES = 'raftmq_witness_saves_total';

test('one copy is reported and protected, and an outdated replica does not lead', async () => {
  const cluster = await startCluster({ witness: true, clusterSecret: true });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  const witness = cluster.witness();
  const saves = await witness.metric(SAVES);
  await sendThrough(cluster, leader, ['both']);
  expect(await witness.metric(SAVES)).toBe(saves);
  expect(await cluster.run('raft', 'status')).toMatch(/broker-a +\d+ +2 +witness +-/);
  expect(await doctorAt(cluster, leader)).not.toMatch(/witness|only replica/);

  await follower.stop();
  await sendThrough(cluster, leader, ['alone']);
  expect(await cluster.run('raft', 'status')).toContain(
    'leader (only copy of the newest messages)',
  );
  expect(await doctorAt(cluster, leader)).toContain(`only replica ${leader.id} has the newest`);
  expect(await leader.metric('raftmq_raft_sole_copy')).toBe(1);
  for (const node of [leader, witness]) expect((await node.get('/stopz')).status).toBe(503);
  expect(await cluster.transcript('raft may-stop broker-a 2')).toMatch(/^[12] .*a witness.*stopz/s);
  expect(await cluster.transcript('raft remove broker-a 2')).toContain('start the other replica');

  await leader.stop();
  await follower.start();
  await cluster.eventually('doctor names the replica to start', async () => {
    expect(await doctorAt(cluster, follower)).toContain(`To do: start member ${leader.id},`);
    return true;
  });
  expect(follower.broker.role.role).not.toBe('leader');
  await leader.start();
  await inSync(cluster);
  expect(await witness.metric('raftmq_witness_sole_replica')).toBe(-1);
  expect(await messagingClient(cluster, 'gRPC').consume(TOPIC, 2)).toEqual(['both', 'alone']);
});

test('minInSyncReplicas 2 refuses sends with one copy, while consumers go on', async () => {
  const cluster = await startCluster({
    witness: true,
    nameserver: true,
    settings: { minInSyncReplicas: 2 },
  });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  await sendThrough(cluster, leader, ['both']);
  await follower.stop();
  await cluster.eventually('the mark', () => leader.metric('raftmq_raft_sole_copy').then(Boolean));
  const producer = await cluster.producer({ endpoints: leader.grpc });
  await expect(producer.send({ topic: TOPIC, body: 'one' })).rejects.toThrow('minInSyncReplicas');
  await expect(cluster.remoting(leader).send(TOPIC, 'one')).rejects.toThrow('minInSyncReplicas');
  expect(await doctorAt(cluster, leader)).toContain('FAILING: [too-few-in-sync]');
  const consumer = await cluster.simpleConsumer({
    endpoints: leader.grpc,
    group: 'readers',
    subscriptions: { [TOPIC]: '*' },
  });
  const [message] = await cluster.eventually('a message', async () => {
    const messages = await consumer.receive(1, 30_000);
    return messages.length > 0 && messages;
  });
  await consumer.ack(message!);
  await follower.start();
  await inSync(cluster);
  for (const protocol of PROTOCOLS)
    await messagingClient(cluster, protocol).send(TOPIC, { body: protocol });
});

test('a pair converts with one command, and its witness can be replaced', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', secure: true });
  await cluster.createTopic(TOPIC);
  await sendThrough(cluster, cluster.node(0), ['pair']);
  const witness = await cluster.createWitness();
  const add = `raft add broker-a ${witness.peer}`;
  expect(await cluster.transcript(add)).toMatch(/^1 .*run "raftmq witness --cluster/s);
  await witness.start();
  expect(await cluster.transcript(add)).toMatch(/^0 .*becomes synchronous.*fails over by itself/s);
  await inSync(cluster);
  expect(await cluster.transcript('raft remove broker-a 1')).toContain('has witness 2: remove it');

  await witness.stop();
  const [leader] = cluster.brokers();
  rmSync(witness.dataDir, { recursive: true });
  await sendThrough(cluster, leader!, ['no witness']);
  await (await witness.start()).ready();

  await cluster.run('raft', 'remove', 'broker-a', '2', '--yes');
  expect(await witness.exited()).toBe(0);
  const next = await (await cluster.createWitness(3)).start({ machineName: undefined });
  await cluster.run('raft', 'add', 'broker-a', next.peer);
  await inSync(cluster);
  expect(await doctorAt(cluster, leader!)).toContain('with its witness');

  await cluster.node(0).stop();
  await sendThrough(cluster, cluster.node(1), ['the old slave leads']);
  await cluster.node(0).start();
  await inSync(cluster);
  expect(await messagingClient(cluster, 'remoting').consume(TOPIC, 3)).toHaveLength(3);
});

test('an upgrade is finalized only with a witness that runs and is upgraded', async () => {
  const settings = { initialFormatVersion: FORMAT_VERSION_MIN };
  const cluster = await createCluster({ witness: true, settings });
  const witness = cluster.witness();
  witness.launcher = launcherWithFormat(FORMAT_VERSION_MIN);
  const [leader] = await inSync(await cluster.start());
  const expectRefusal = async (reason: string, remedy: string): Promise<void> => {
    const refusal = new RegExp(`witness 2 of broker-a ${reason}.* ${remedy}`);
    await cluster.eventually('the status names the witness', async () =>
      refusal.test(await cluster.run('cluster', 'upgrade', 'status')),
    );
    await expect(cluster.admin.cluster.finalizeUpgrade()).rejects.toThrow(refusal);
    // The leader checks for itself, because an older command does not.
    const request = { formatVersion: FORMAT_VERSION_MAX };
    const call = cluster.grpc(leader).open('FinalizeUpgrade', request, ADMIN);
    await call.first;
    expect(call.responses).toMatchObject([{ message: expect.stringMatching(refusal) }]);
    expect(await leader.metric('raftmq_format_version')).toBe(FORMAT_VERSION_MIN);
  };
  await expectRefusal(`reads format versions up to ${FORMAT_VERSION_MIN}`, 'upgrade it');
  expect(await doctorAt(cluster, leader)).toContain(`witness (format ${FORMAT_VERSION_MIN})`);
  await witness.stop();
  await expectRefusal('does not respond', 'start it, or remove it');

  witness.launcher = RAFTMQ;
  await (await witness.start()).ready();
  await inSync(cluster);
  expect(await cluster.run('cluster', 'upgrade', 'status')).toMatch(
    new RegExp(`broker-a +2 +witness +- +${FORMAT_VERSION_MAX}\n.*: run "raftmq cluster upgrade`),
  );
  expect(await cluster.run('cluster', 'upgrade', 'finalize')).toContain('is finalized');
  await witness.restart();
  await inSync(cluster);
});

test('a witness is refused for three replicas', async () => {
  const cluster = await startCluster({ replicas: 3 });
  const { peer } = await (await cluster.createWitness(3)).start();
  expect(await cluster.transcript(`raft add broker-a ${peer}`)).toContain('exactly two replicas');
});

test('a witness serves with an identity that has no format version, as its first builds wrote it', async () => {
  const cluster = await startCluster({ witness: true });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  const witness = cluster.witness();
  await witness.stop();
  writeIdentityVersion(witness.dataDir, FORMAT_VERSION_UNSET);
  await witness.start();
  await inSync(cluster);
  await follower.stop();
  await sendThrough(cluster, leader, ['alone']);
});

test('the witness does not elect the outdated replica, also on an old record', async () => {
  const cluster = await startCluster({ witness: true });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  const witness = cluster.witness();
  const backup = `${cluster.directory}/backup`;
  cpSync(`${witness.dataDir}/raft`, backup, { recursive: true });
  await follower.stop();
  await sendThrough(cluster, leader, ['alone']);
  await leader.stop();
  await follower.start();
  await cluster.eventually('the witness has responded', async () => {
    expect(follower.broker.role.leaderId).toBeNull();
    return (await cluster.raftStatus([follower], false)).witness?.soleId === leader.id;
  });
  await Promise.all([follower.stop(), witness.stop()]);
  cpSync(backup, `${witness.dataDir}/raft`, { recursive: true });
  await witness.start();
  expect(witness.output).toContain('data directory is a copy');
  await cluster.start();
  expect(await messagingClient(cluster, 'gRPC').consume(TOPIC, 1)).toEqual(['alone']);
});

test('a witness that outlives its broker group does not stop the next one', async () => {
  const cluster = await startCluster({ witness: true });
  const witness = cluster.witness();
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  for (const { dataDir } of cluster.brokers()) rmSync(dataDir, { recursive: true });
  await Promise.all(cluster.brokers().map((node) => node.start()));
  await cluster.eventually('both replicas have called the witness', () =>
    cluster
      .brokers()
      .every(({ id }) => new RegExp(`outdated data .* peer=${id}`).test(witness.output)),
  );
  await cluster.createTopic(TOPIC);
  expect(await doctorAt(cluster, cluster.node())).toContain('[witness-inactive]');
  await witness.stop();
  rmSync(witness.dataDir, { recursive: true });
  await witness.start();
  await inSync(cluster);
});

test('a witness that was added at a wrong address keeps its node ID', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER' });
  const [wrong, right] = await Promise.all([cluster.createWitness(5), cluster.createWitness(2)]);
  await wrong.start({ brokerGroup: 'broker-b' });
  const attempt = `raft add broker-a 2@${wrong.raft}@witness --timeout 1s`;
  expect(await cluster.transcript(attempt)).toMatch(/^1 .*differ in cluster, broker group/s);
  await right.start();
  expect(await cluster.run('raft', 'add', 'broker-a', right.peer)).toContain('added witness 2');
  await inSync(cluster);
});

test('doctor names a witness that is down beside a replica, and a broker leaves its directory alone', async () => {
  const cluster = await startCluster({ witness: true });
  const [leader, follower] = await inSync(cluster);
  const witness = cluster.witness();
  await Promise.all([follower.stop(), witness.stop()]);
  await cluster.eventually('doctor names both', async () =>
    (await doctorAt(cluster, leader)).includes(`To do: start members ${follower.id}, 2,`),
  );
  const broker = await cluster.createBroker(2, 'broker-a');
  await expect(broker.start({ dataDir: witness.dataDir, join: true })).rejects.toThrow(
    'is the data directory of a witness',
  );
  await witness.start();
  await leader.ready();
});
