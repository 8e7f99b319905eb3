import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import {
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { recoverAsAdvised } from './recovery.js';

const TOPIC = 'orders';
let cluster: Cluster;
let sent: string[];
beforeEach(() => {
  sent = [];
});

const raft = (at: ClusterNode, kind: string, ...replicas: string[]): Promise<string> =>
  cluster.run('raft', kind, 'broker-a', ...replicas, '--endpoints', at.grpc);

function change(
  at: ClusterNode,
  kind: 'add' | 'remove' | 'replace',
  replica: string,
  timeoutMs = 60_000,
): Promise<readonly number[]> {
  const admin = new AdminClient({ endpoints: at.grpc });
  return admin.replicas[kind]({ brokerGroup: 'broker-a', replicas: [replica], timeoutMs }).finally(
    () => admin.close(),
  );
}

/** Waits until these are the group, and sends one more message. @returns the leader */
async function sendToGroup(...group: ClusterNode[]): Promise<ClusterNode> {
  const leader = await cluster.converged(group);
  if (sent.length === 0) await cluster.run('topic', 'create', TOPIC, '--endpoints', leader.grpc);
  const producer = await cluster.producer({ endpoints: group.at(-1)!.grpc, topics: [TOPIC] });
  sent.push(`order ${sent.length}`);
  await producer.send({ topic: TOPIC, body: sent.at(-1)! }).finally(() => producer.close());
  await cluster.converged(group);
  return leader;
}

async function expectAllSent({ grpc }: ClusterNode): Promise<void> {
  const subscriptions = { [TOPIC]: '*' };
  const consumer = await cluster.simpleConsumer({
    endpoints: grpc,
    group: 'g',
    subscriptions,
    awaitMs: 500,
  });
  const bodies: string[] = [];
  await waitFor(async () => {
    for (const { body } of await consumer.receive(32, 600_000)) bodies.push(body.toString());
    return bodies.length >= sent.length;
  }, 'all messages arrive').finally(() => consumer.close());
  expect(bodies.sort()).toEqual(sent);
}

/** Starts a broker that waits to be added, or to replace another one. */
const newcomer = async (id: number): Promise<ClusterNode> =>
  (await cluster.createBroker(id)).start({ join: true });

test('a group grows from one replica to five, shrinks to another one, and is restored into three', async () => {
  cluster = await startCluster({ groups: 0, nameserver: true, processes: true });
  const a = await (await cluster.createBroker(0)).start();
  await sendToGroup(a);
  const [b, c] = await Promise.all([newcomer(1), newcomer(2)]);
  await expect(change(a, 'remove', '0')).rejects.toThrow('the last one');
  await expect(change(a, 'add', c.peer.replace('2@', '1@'))).rejects.toThrow('is replica 2');
  await expect(change(a, 'add', '1@nowhere')).rejects.toThrow('must read');
  // With a wrong raft port it stays a learner, which holds up other changes, until it is added with the right one.
  await expect(change(a, 'add', b.peer.replace(/:\d+/, ':1'), 200)).rejects.toThrow('Raft ports');
  await expect(change(a, 'add', c.peer)).rejects.toThrow('1 is still being added');
  expect(await raft(a, 'add', b.peer, c.peer)).toContain('are 0, 1, 2');
  await sendToGroup(a, b, c);

  // One is away while the others are exchanged: it has to follow a leader that it has never heard of.
  const [d, e] = await Promise.all([newcomer(3), newcomer(4)]);
  await c.kill();
  expect(await raft(b, 'add', d.peer, e.peer)).toContain('are 0, 1, 2, 3, 4');
  expect(await raft(a, 'remove', '0', '1', '--yes')).toContain('are 2, 3, 4');
  expect([await a.exited(), await b.exited()]).toEqual([0, 0]);
  await expect(change(d, 'remove', '4')).rejects.toThrow('not be a majority');
  await sendToGroup(await c.start({ join: true }), d, e);
  expect(await (await a.start()).exited()).toBe(1);
  expect(a.output).toContain('was removed from its group');
  await expect(change(d, 'add', a.peer)).rejects.toThrow('cannot be reused');

  await raft(e, 'remove', '2', '3', '--yes');
  await e.kill();
  await sendToGroup(await e.start({ join: true }));
  const backup = temporaryDirectory();
  await cluster.run('backup', '--to', backup, '--endpoints', e.grpc);
  await e.stop();

  // The log of the backup says that just these ids were removed.
  const recreated = await cluster.createGroup('broker-a', { replicas: 3 });
  await cluster.run(
    'restore',
    '--from',
    backup,
    ...recreated.flatMap((one) => ['--data-dir', one.dataDir]),
  );
  await Promise.all(recreated.map((one) => one.start()));
  await sendToGroup(...recreated);
  const f = await newcomer(3);
  await change(recreated[0]!, 'add', f.peer);
  await sendToGroup(...recreated, f);
  await expectAllSent(f);
});

test('a lost machine gets a successor, and the survivor of a majority becomes a full group', async () => {
  cluster = await startCluster({ replicas: 3, processes: true });
  const first = cluster.brokers();
  const lost = await sendToGroup(...first);
  const [a, b] = first.filter((one) => one !== lost) as [ClusterNode, ClusterNode];
  const successor = await newcomer(lost.id);
  await expect(change(a, 'replace', successor.peer)).rejects.toThrow('is still running');
  await lost.kill();
  await raft(a, 'replace', successor.peer);
  await sendToGroup(a, b, successor);
  expect(await (await lost.start()).exited()).toBe(0);
  expect(lost.output).toContain('was replaced');

  await Promise.all([a, b, successor].map((one) => one.kill()));
  await a.start();
  await recoverAsAdvised(cluster, 'wait');
  await sendToGroup(a);
  const [c, d] = await Promise.all([newcomer(3), newcomer(4)]);
  await raft(a, 'add', c.peer, d.peer);
  expect(await (await b.start()).exited()).toBe(0);
  expect(b.output).toContain('was recovered without this replica');
  await sendToGroup(a, c, d);
  await a.kill();
  expect(await change(c, 'remove', String(a.id))).toEqual([3, 4]);
  await expectAllSent(await sendToGroup(c, d));
});

test('replicas are added after retention has deleted the membership entries from the log', async () => {
  cluster = await startCluster({
    processes: true,
    settings: {
      segmentSizeBytes: '64KiB',
      retentionBytes: '256KiB',
      archiveAfterMs: 1_000,
      checkpointIntervalMs: 200,
      stateFlushIntervalMs: 200,
    },
  });
  const a = cluster.node();
  await sendToGroup(a);
  const starts = (): number[] =>
    readdirSync(join(a.dataDir, 'commitlog')).map(Number).filter(Number.isInteger);
  const group = [a];
  for (const id of [1, 2]) {
    const newest = Math.max(...starts());
    const producer = await cluster.producer({ endpoints: a.grpc, topics: [TOPIC] });
    await waitFor(async () => {
      await producer.send({ topic: TOPIC, body: randomBytes(16_384) });
      return Math.min(...starts()) > newest;
    }, 'retention has deleted the old segments').finally(() => producer.close());
    group.push(await newcomer(id));
    await change(a, 'add', group[id]!.peer);
  }
  await sendToGroup(...group);
});
