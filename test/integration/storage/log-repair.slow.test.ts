/* Damaged log entries are repaired from other replicas, without an operator (R39, R40). */
import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { messagingClient, PROTOCOLS } from '../../harness/messaging.js';

const settings = { segmentSizeBytes: '64KiB', cacheBytes: '64KiB' };
const label = (i: number): string => `<message ${i}>`;
/** They fill three segments, and begin a fourth. */
const BODIES = Array.from({ length: 42 }, (_, i) => label(i).padEnd(5_000, '.'));

async function fill(cluster: Cluster): Promise<void> {
  await cluster.createTopic('orders');
  const client = messagingClient(cluster, 'gRPC');
  for (const body of BODIES) await client.send('orders', { body });
  await cluster.converged();
}

/** Where the log files of a replica have this message. */
function locate({ dataDir }: ClusterNode, i: number): { path: string; at: number } | undefined {
  const directory = join(dataDir, 'commitlog');
  return readdirSync(directory)
    .filter((name) => /^\d+$/.test(name))
    .map((name) => join(directory, name))
    .map((path) => ({ path, at: readFileSync(path).indexOf(label(i)) }))
    .find(({ at }) => at >= 0);
}

function flipBit(node: ClusterNode, i: number): void {
  const { path, at } = locate(node, i)!;
  const bytes = readFileSync(path);
  bytes[at]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
}

const isIntact = (node: ClusterNode): boolean => BODIES.every((_, i) => locate(node, i));
const stopAll = (cluster: Cluster) => Promise.all(cluster.brokers().map((node) => node.stop()));

async function expectAllMessages(cluster: Cluster): Promise<void> {
  await cluster.eventually('all logs are repaired', () => cluster.brokers().every(isIntact));
  await cluster.converged();
  await cluster.ready();
  expect(await messagingClient(cluster, 'gRPC').consume('orders', BODIES.length)).toEqual(BODIES);
}

const findingsOf = (cluster: Cluster, pattern: RegExp): Promise<string> =>
  cluster.eventually(`doctor reports ${pattern}`, async () => {
    const transcript = await cluster.transcript('doctor');
    return pattern.test(transcript) && transcript;
  });

/** Stops a follower. Each commit then needs the leader's disk, so no stall of it moves leadership. */
async function stopFollower(cluster: Cluster): Promise<ClusterNode> {
  const follower = await cluster.follower();
  await follower.stop();
  // This commit waits for the leader's earlier writes too.
  await cluster.createTopic('later');
  return follower;
}

test.each(PROTOCOLS)('a leader repairs an entry that a %s consumer needs', async (protocol) => {
  const cluster = await startCluster({ replicas: 3, nameserver: true, settings });
  await fill(cluster);
  await stopFollower(cluster);
  const leader = await cluster.leader();
  flipBit(leader, 3);
  // The first read of the entry fails, and the client may retry it.
  const client = messagingClient(cluster, protocol);
  const first = await client.consume('orders', BODIES.length, { group: 'first' }).catch(String);
  if (typeof first === 'string') expect(first).toMatch(/try again/);
  else expect(first).toEqual(BODIES);
  await cluster.eventually('the entry is repaired', () => isIntact(leader));
  expect(await client.consume('orders', BODIES.length)).toEqual(BODIES);
  expect(await cluster.leader()).toBe(leader);
  expect(await leader.metric('raftmq_store_log_repaired_entries_total')).toBe(1);
});

test('a leader repairs an entry that a rebuilt replica needs', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  const rebuilt = await stopFollower(cluster);
  flipBit(await cluster.leader(), 3);
  rmSync(rebuilt.dataDir, { recursive: true });
  await rebuilt.start();
  await expectAllMessages(cluster);
});

test('replicas that all start with other damage repair each other without a leader', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  const [a, b, c] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  flipBit(a, 40);
  flipBit(b, 41);
  rmSync(locate(b, 18)!.path);
  const { path, at } = locate(c, 30)!;
  truncateSync(path, at);
  await Promise.all([a, b, c].map((node) => node.start()));
  await expectAllMessages(cluster);
});

test('a rebuild of the ConsumeQueues waits for a damaged entry, which a restart does not forget', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  const [a, b, c] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  for (const node of [a, b]) {
    flipBit(node, 3);
    rmSync(join(node.dataDir, 'queues'), { recursive: true });
  }
  await a.start();
  await a.stop();
  // This start of the replica reads no old entry.
  cpSync(join(c.dataDir, 'queues'), join(a.dataDir, 'queues'), { recursive: true });
  await Promise.all([a.start(), b.start()]);
  for (const node of [a, b]) expect(await node.metric('raftmq_store_log_damaged_entries')).toBe(1);
  await cluster.eventually('the other replica is needed', async () =>
    (await b.get('/stopz')).body.includes('replica 0 has unrepaired damage'),
  );
  await c.start();
  await expectAllMessages(cluster);
  // Without a third replica, no stall of its disk makes the new leader resign.
  await a.stop();
  await cluster.eventually('the rebuilt ConsumeQueues serve consumers', async () => {
    await cluster.run('raft', 'transfer', b.group, '--to', String(b.id));
    return (await cluster.leader()) === b;
  });
  const client = messagingClient(cluster, 'gRPC');
  expect(await client.consume('orders', BODIES.length, { group: 'later' })).toEqual(BODIES);
  expect(existsSync(join(b.dataDir, 'state.damaged'))).toBe(false);
});

test('a rebuild of the ConsumeQueues starts although the first entry is damaged', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  for (const node of cluster.brokers().slice(1)) {
    truncateSync(locate(node, 0)!.path, 0);
    rmSync(join(node.dataDir, 'queues'), { recursive: true });
  }
  await Promise.all(cluster.brokers().map((node) => node.start()));
  await expectAllMessages(cluster);
});

test('the scrub writes the identity, the vote and the peers again', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  const slots = ['vote', 'peers', 'boot'].flatMap((name) => [`raft/${name}-a`, `raft/${name}-b`]);
  for (const { dataDir } of cluster.brokers()) {
    for (const name of ['identity.json', ...slots])
      writeFileSync(join(dataDir, name), 'damage', { flag: 'r+' });
    rmSync(join(dataDir, 'raft/vote-b'));
  }
  expect((await cluster.run('raft', 'scrub')).match(/raft: \d found, repaired/g)).toHaveLength(3);
  expect((await cluster.run('raft', 'scrub')).match(/intact/g)).toHaveLength(3);
  await stopAll(cluster);
  await Promise.all(cluster.brokers().map((node) => node.start()));
  await expectAllMessages(cluster);
});

test('a replica that lost the end of its log waits for the replica that has it', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  const [a, b, c] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  for (const node of [a, b]) {
    const { path, at } = locate(node, 40)!;
    truncateSync(path, at);
    await node.start();
  }
  await cluster.eventually('the replicas wait', async () =>
    (await a.get('/readyz')).body.includes('To do: start member 2 '),
  );
  await c.start();
  await expectAllMessages(cluster);
});

test('doctor reports that all replicas lost the end of their logs, also after a restart', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  for (const node of cluster.brokers()) {
    const { path, at } = locate(node, 41)!;
    truncateSync(path, at);
    rmSync(join(node.dataDir, 'state'), { recursive: true });
  }
  for (let starts = 0; starts < 2; starts++) {
    await Promise.all(cluster.brokers().map((node) => node.start()));
    await cluster.ready();
    await cluster.converged();
    expect(await cluster.transcript('doctor')).toContain('acknowledged messages may be lost');
    await stopAll(cluster);
  }
});

test('a replica that lost the entries that made others voters does not lead alone', async () => {
  const cluster = await startCluster({ groups: 0 });
  const first = await (await (await cluster.createBroker(0)).start()).ready();
  const second = await (await cluster.createBroker(1)).start({ join: true });
  await cluster.run('raft', 'add', first.group, second.peer, '--endpoints', first.grpc);
  await stopAll(cluster);
  // The last entry with this address is the one that made the learner a voter.
  const path = join(first.dataDir, 'commitlog', '0'.repeat(20));
  truncateSync(path, readFileSync(path).lastIndexOf(second.grpc));
  await expect(first.start()).rejects.toThrow('which was durable');
});

test('a master and its slave repair each other', async () => {
  const cluster = await startCluster({ pair: 'SYNC_MASTER', settings });
  await fill(cluster);
  await stopAll(cluster);
  for (const node of cluster.brokers()) flipBit(node, 40 + node.id);
  await Promise.all(cluster.brokers().map((node) => node.start()));
  await expectAllMessages(cluster);
});

test.each([
  ['a follower', { replicas: 3 }],
  ['a master', { pair: 'SYNC_MASTER' }],
] as const)('a last entry that is damaged on %s after a crash is not lost', async (_, topology) => {
  // No idle period marks the last batch as durable.
  const options = { ...topology, settings: { flushIntervalMs: '10s' } };
  const cluster = await startCluster({ ...options, processes: true });
  await cluster.createTopic('orders');
  const leader = await cluster.leader();
  const [follower, lagging] = cluster.brokers().filter((node) => node !== leader);
  await cluster.converged();
  await lagging?.stop('SIGKILL');
  const producer = await cluster.producer({ endpoints: leader.grpc });
  await producer.send({ topic: 'orders', body: label(0) });
  await Promise.all([leader.stop('SIGKILL'), follower!.stop('SIGKILL')]);

  const [damaged, intact] = lagging === undefined ? [leader, follower!] : [follower!, leader];
  flipBit(damaged, 0);
  await Promise.all([damaged.start(), lagging?.start()]);
  await cluster.eventually('the replica has found the damage', () =>
    /end of the commit log is torn or damaged|damaged log entries found/.test(damaged.output),
  );
  await intact.start();
  await cluster.ready();
  expect(await messagingClient(cluster, 'gRPC').consume('orders', 1)).toEqual([label(0)]);
});

test('doctor names the replica that a repair waits for, and says if no copy is left', async () => {
  const cluster = await startCluster({ replicas: 3, settings });
  await fill(cluster);
  await stopAll(cluster);
  const [a, b, c] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  const { path } = locate(c, 40)!;
  const intact = readFileSync(path);
  for (const node of [a, b, c]) flipBit(node, 40);
  await Promise.all([a.start(), b.start()]);
  await findingsOf(cluster, /^[1-9][^]*is damaged and not repaired yet.*reconnect replica 2/);
  await c.start();
  await findingsOf(cluster, /^1 FAILING.*accept-loss broker-a[^]*no replica has an intact copy/);
  expect(await a.metric('raftmq_store_log_damaged_entries')).toBe(1);

  await c.stop();
  writeFileSync(path, intact);
  await c.start();
  await expectAllMessages(cluster);
  await findingsOf(cluster, /^0 /);
});
