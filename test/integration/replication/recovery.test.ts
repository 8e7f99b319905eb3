/* `raftmq raft recover`: a broker group without a leader comes back, and a healthy one is left alone. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { NameserverClient } from '@raftmq/protocol';
import {
  startCluster,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
} from '../../harness/index.js';
import { bodiesOf, moveToCopy, recoverAsAdvised, snapshotOf, untilVerdict } from './recovery.js';
import { inSync, sendThrough, TOPIC } from './witness.js';

const RECOVER = 'raft recover broker-a';

/** A broker group whose replicas all have the message `first`. */
async function started(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await startCluster({ replicas: 3, nameserver: true, ...options });
  await cluster.createTopic(TOPIC);
  await sendThrough(cluster, await cluster.leader(), ['first']);
  await cluster.converged();
  return cluster;
}

/** Stops the replicas at the same moment, so that none of them becomes the leader meanwhile. */
async function stopAll(nodes: readonly ClusterNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.stop()));
}

/** Leaves only a replica that lacks the message `later`. @returns it, and the others */
async function loseMajority(cluster: Cluster): Promise<[ClusterNode, ...ClusterNode[]]> {
  const survivor = await cluster.follower();
  const others = cluster.brokers().filter((node) => node !== survivor);
  await survivor.stop();
  await sendThrough(cluster, await cluster.leader(), ['later']);
  await cluster.eventually('both have it', async () => {
    const { replicas } = await cluster.raftStatus(others, false);
    return new Set(replicas.filter(({ up }) => up).map((one) => one.lastIndex)).size === 1;
  });
  await stopAll(others);
  return [await survivor.start(), ...others];
}

/** Calls a replica without the checks of the tool, and returns its message. */
async function callRecover(cluster: Cluster, node: ClusterNode, planId: string): Promise<string> {
  const request = { brokerGroup: 'broker-a', planId };
  const call = cluster.grpc(node).open('RecoverGroup', request, 'raftmq.admin.v1.Admin');
  await call.first;
  return JSON.stringify(call.responses);
}

const termOf = async (cluster: Cluster): Promise<number> => (await cluster.raftStatus()).term;

test('copies of all data directories continue with the most complete one', async () => {
  const cluster = await started();
  const newest = await cluster.leader();
  const [oldest, other] = cluster.brokers().filter((node) => node !== newest) as [
    ClusterNode,
    ClusterNode,
  ];
  await oldest.stop();
  await sendThrough(cluster, newest, ['second']);
  await stopAll([newest, other]);
  cluster.brokers().forEach(moveToCopy);
  for (const node of cluster.brokers()) await node.start();

  await cluster.eventually('/readyz has the advice', async () =>
    (await oldest.get('/readyz')).body.includes(`raftmq ${RECOVER}`),
  );
  await untilVerdict(cluster, 'recover');
  const doctor = await cluster.transcript('doctor');
  expect(doctor.match(/To do/g)).toHaveLength(1);
  expect(await cluster.transcript(`${RECOVER} --dry-run`)).toMatch(
    /^0 .*on a copy.*Plan:.*is lost/s,
  );
  expect(await cluster.transcript(RECOVER)).toMatch(/^2 .*nothing was changed.*--yes/s);
  await recoverAsAdvised(cluster, 'recover');

  expect(await bodiesOf(cluster, await cluster.converged(), TOPIC)).toEqual(['first', 'second']);
  await (await cluster.leader()).stop();
  await sendThrough(cluster, await cluster.leader(), ['after a failover']);
});

test('two lost disks of three need no new node IDs, and no change of settings', async () => {
  const cluster = await started();
  await stopAll(cluster.brokers());
  const [a, survivor, b] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  for (const { dataDir } of [a, b]) rmSync(dataDir, { recursive: true });
  await survivor.start();
  expect((await untilVerdict(cluster, 'wait')).remedy).toMatch(
    /^start members 0, 2, with an empty/,
  );
  for (const node of [a, b]) await node.start();
  expect(await recoverAsAdvised(cluster, 'recover')).not.toContain('It removes');
  await cluster.converged();
  await survivor.stop();
  expect(await bodiesOf(cluster, await cluster.leader(), TOPIC)).toEqual(['first']);
});

test('the member that doctor names ends the wait, and nothing is lost', async () => {
  const cluster = await started();
  const [, ...others] = await loseMajority(cluster);
  const { parameters } = await untilVerdict(cluster, 'wait');
  expect(parameters['members']).toBe(others.map(({ id }) => id).join(', '));
  for (const node of others) await node.start();
  expect(await bodiesOf(cluster, await cluster.converged(), TOPIC)).toEqual(['first', 'later']);
});

describe('after the loss of a majority', () => {
  test('the survivor announces the loss, and new replicas restore the redundancy', async () => {
    const cluster = await started();
    const [survivor] = await loseMajority(cluster);
    const output = await recoverAsAdvised(cluster, 'wait');
    expect(output).toMatch(
      /Better: start.*It removes members \d, \d.*acknowledged after.*raft add/s,
    );
    expect(await bodiesOf(cluster, survivor, TOPIC)).toEqual(['first']);
    expect(await cluster.run('audit')).toMatch(/RecoverGroup.*excluded=\d,\d/);
    expect(await cluster.transcript('doctor')).toContain('[loss-possible]');
    expect(await cluster.transcript(`${RECOVER} --yes`)).toMatch(/^0 .*nothing to recover/s);

    const added = [await cluster.createBroker(3), await cluster.createBroker(4)];
    for (const node of added) {
      await node.start({ join: true });
      await cluster.run('raft', 'add', 'broker-a', node.peer);
    }
    await cluster.converged([survivor, ...added]);
    await survivor.stop();
    expect(await bodiesOf(cluster, await cluster.leader(), TOPIC)).toEqual(['first']);
  });

  test('an excluded replica does not start, also after the survivor has stopped', async () => {
    const cluster = await started();
    const [survivor, lost] = (await loseMajority(cluster)) as [ClusterNode, ClusterNode];
    await recoverAsAdvised(cluster, 'wait');
    await cluster.eventually('the survivor is registered', () => survivor.broker.isRegistered);
    await expect(lost.start()).rejects.toThrow('was recovered without this replica');
    await survivor.stop();
    const { message } = (await lost.start().catch((error: unknown) => error)) as Error;

    // The other remedy of that message: the survivor is lost too.
    await cluster.nameserver.restart();
    rmSync(/restart the NameServers and delete (\S+) instead/.exec(message)![1]!);
    await lost.start();
    await recoverAsAdvised(cluster, 'wait');
    expect(await bodiesOf(cluster, lost, TOPIC)).toEqual(['first', 'later']);
  });

  test('the excluded majority stops although it returns while the survivor is down', async () => {
    const cluster = await started();
    const [survivor, ...lost] = await loseMajority(cluster);
    await recoverAsAdvised(cluster, 'wait');
    await cluster.eventually('the survivor is registered', () => survivor.broker.isRegistered);
    await survivor.stop();
    await Promise.allSettled(lost.map((node) => node.start()));
    await cluster.eventually('they are excluded', () =>
      lost.every(({ dataDir }) => existsSync(join(dataDir, 'excluded'))),
    );
    await survivor.start();
    expect(await bodiesOf(cluster, survivor, TOPIC)).toEqual(['first']);
  });

  test('a recovery gets a later epoch than one that another replica may have stored', async () => {
    const cluster = await started();
    const [survivor] = await loseMajority(cluster);
    const nameservers = new NameserverClient({ addresses: [cluster.nameserver.grpc] });
    const name = 'DefaultCluster/broker-a';
    await nameservers.reserveTerm(name, 1_000_000).finally(() => nameservers.close());
    await recoverAsAdvised(cluster, 'wait');
    expect(survivor.broker.role.term).toBeGreaterThan(2_000_000);
  });

  test('a replica that returns without a NameServer is stopped by the survivor', async () => {
    const cluster = await started({ nameserver: false });
    const [survivor, lost] = (await loseMajority(cluster)) as [ClusterNode, ClusterNode];
    await recoverAsAdvised(cluster, 'wait');
    await survivor.restart();
    await lost.start();
    await cluster.eventually('it is excluded', () => existsSync(join(lost.dataDir, 'excluded')));
    expect(await bodiesOf(cluster, survivor, TOPIC)).toEqual(['first']);
  });

  test('a plan is refused after a member has returned, or without a NameServer', async () => {
    const cluster = await started({ replicas: 5 });
    await stopAll(cluster.brokers());
    await cluster.node(0).start();
    await untilVerdict(cluster, 'wait');
    const { replicas } = cluster.admin;
    const request = { brokerGroup: 'broker-a' };
    const recovery = (await replicas.assess(request)).recovery!;
    await cluster.node(1).start();
    await untilVerdict(cluster, 'wait', '2, 3, 4');
    await expect(replicas.recover({ ...request, recovery })).rejects.toThrow('plan is outdated');
    expect(await callRecover(cluster, cluster.node(0), recovery.id)).toContain('outdated');
    await cluster.nameserver.stop();
    expect(await cluster.transcript(`${RECOVER} --yes`)).toMatch(/^1 .*start a NameServer/s);
    const { reports } = await replicas.assess(request);
    expect(reports.map((one) => one.recovery)).toEqual(['none', 'none']);

    await cluster.nameserver.start();
    await recoverAsAdvised(cluster, 'wait');
    await cluster.converged([cluster.node(0), cluster.node(1)]);
  });
});

test('a replica whose entries the others have lost keeps them on disk, and joins again', async () => {
  const cluster = await started({ settings: { stableInodes: false } });
  const newest = await cluster.leader();
  const older = cluster.brokers().filter((node) => node !== newest);
  const restores = older.map(snapshotOf);
  await sendThrough(cluster, newest, ['later']);
  await cluster.converged();
  await stopAll(older);
  await newest.stop();
  for (const restore of restores) restore();
  for (const node of older) await node.start();
  await sendThrough(cluster, await cluster.leader(), ['new']);
  await newest.start();
  await cluster.eventually('doctor names the directory', async () =>
    (await cluster.transcript('doctor')).includes(join(newest.dataDir, 'superseded')),
  );
  const leader = await cluster.converged();
  const from = ['--from-archive', join(newest.dataDir, 'superseded')];
  await cluster.run('restore', 'topic', TOPIC, '--as', 'rescued', ...from);
  expect(await bodiesOf(cluster, leader, 'rescued')).toEqual(['first', 'later']);
});

describe('the command changes nothing', () => {
  test('in a healthy broker group, also if it reaches only a follower', async () => {
    const cluster = await started();
    const term = await termOf(cluster);
    const follower = await cluster.follower();
    const args = [...RECOVER.split(' '), '--yes', '--endpoints', follower.grpc];
    expect(await cluster.transcript(args)).toMatch(/^0 .*nothing to recover/s);
    expect(await callRecover(cluster, follower, '')).toContain('outdated');
    expect(await cluster.transcript('raft recover broker-x')).toMatch(/^\d .*known are broker-a/s);
    expect(await termOf(cluster)).toBe(term);
  });

  test('at a replica that is cut off from a leader which a NameServer lists', async () => {
    const cluster = await started();
    const follower = await cluster.follower();
    await follower.stop();
    const peers = cluster
      .brokers()
      .map((node) =>
        node === follower ? node.peer : `${node.id}@127.0.0.1:1${node.id}@127.0.0.1:2${node.id}`,
      );
    await follower.start({ peers: peers.join(';'), raftPort: 0 });
    const args = [...RECOVER.split(' '), '--yes', '--endpoints', follower.grpc];
    expect(await cluster.transcript(args)).toMatch(
      /^(1 .*may run.*Nothing|0 .*nothing) to recover/s,
    );
    expect((await cluster.leader()).broker.role.term).toBeLessThan(1_000);
  });

  test('without the cluster secret, even for a Super user', async () => {
    const cluster = await started({ secure: true, users: [{ name: 'app', type: 'Normal' }] });
    await loseMajority(cluster);
    await untilVerdict(cluster, 'wait');
    expect(await cluster.transcript(`${RECOVER} --yes`)).toMatch(/^1 .*needs the cluster secret/s);
    expect((await cluster.cli(RECOVER, 'app')).stderr).toContain('needs the cluster secret');
    await recoverAsAdvised(cluster, 'wait');
    expect(await cluster.run('audit')).toMatch(/cluster secret.*RecoverGroup/);
  });
});

test('a pair whose data directories are both copies continues as a pair', async () => {
  const cluster = await started({ pair: 'SYNC_MASTER' });
  await stopAll(cluster.brokers());
  cluster.brokers().forEach(moveToCopy);
  for (const node of cluster.brokers()) await node.start();
  expect(await recoverAsAdvised(cluster, 'recover')).toContain('Replica 1 becomes its slave');
  await sendThrough(cluster, await cluster.converged(), ['second']);
  expect(await bodiesOf(cluster, cluster.node(0), TOPIC)).toEqual(['first', 'second']);
});

test('the only copy moves to another disk, in a pair that got a witness', async () => {
  const cluster = await started({ pair: 'SYNC_MASTER' });
  const witness = await (await cluster.createWitness()).start();
  await cluster.run('raft', 'add', 'broker-a', witness.peer);
  const [leader, follower] = await inSync(cluster);
  await follower.stop();
  await sendThrough(cluster, leader, ['alone']);
  await leader.stop();
  moveToCopy(leader);
  for (const node of [leader, follower]) await node.start({ join: true });
  await untilVerdict(cluster, 'recover');
  expect((await cluster.transcript('doctor')).match(/To do|promote/g)).toEqual(['To do']);
  await recoverAsAdvised(cluster, 'recover');
  await inSync(cluster);
  await leader.stop();
  expect(await bodiesOf(cluster, await cluster.leader(), TOPIC)).toEqual(['first', 'alone']);
});

test('a master that has lost power continues without its lost slave', async () => {
  const cluster = await started({
    pair: 'ASYNC_MASTER',
    settings: { flushDiskType: 'ASYNC_FLUSH' },
  });
  await stopAll(cluster.brokers());
  const master = cluster.node(0);
  // Without its boot manifest, a replica with ASYNC_FLUSH assumes a power loss.
  for (const name of ['boot-a', 'boot-b']) rmSync(join(master.dataDir, 'raft', name));
  await master.start();
  await recoverAsAdvised(cluster, 'wait', '1');
  await sendThrough(cluster, master, ['second']);
  rmSync(cluster.node(1).dataDir, { recursive: true });
  await cluster.node(1).start();
  await cluster.converged();
});

test('a promoted slave that returns after a recovery of the old master becomes its slave', async () => {
  const cluster = await started({ pair: 'ASYNC_MASTER' });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await master.stop();
  await cluster.run('raft', 'promote', 'broker-a', '--yes');
  // Each restart starts a term, so the slave gets ahead of the first terms of its epoch.
  for (const body of ['a', 'b']) {
    await slave.restart();
    await sendThrough(cluster, await cluster.leader(), [body]);
  }
  await slave.stop();
  // Nothing that runs knows of the promotion.
  await cluster.nameserver.restart();
  moveToCopy(master);
  await master.start();
  await recoverAsAdvised(cluster, 'wait', '1');
  await sendThrough(cluster, master, ['second']);
  await slave.start();
  await cluster.eventually('it has set its data aside', () =>
    existsSync(join(slave.dataDir, 'superseded')),
  );
  expect(await bodiesOf(cluster, await cluster.converged(), TOPIC)).toEqual(['first', 'second']);
});
