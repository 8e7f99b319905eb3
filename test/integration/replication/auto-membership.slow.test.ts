/* Brokers as the Helm chart starts them: the same ports on different hosts, and the same `peers`. */
import { randomInt } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { fetchMembership } from '@raftmq/protocol';
import {
  autoClose,
  createCluster,
  raftmqInProcess,
  reservePorts,
  type Cluster,
  type ClusterNode,
  type Settings,
} from '../../harness/index.js';
import { recoverAsAdvised } from './recovery.js';

let cluster: Cluster;
let pods: ClusterNode[];
beforeEach(async () => {
  const network = `127.${randomInt(1, 255)}.${randomInt(255)}`;
  const settings = { autoMembership: true, maxStopWaitMs: '1h' };
  cluster = await createCluster({ groups: 0, processes: true, settings });
  const ports = autoClose(await reservePorts());
  for (const position of [0, 1, 2]) {
    const address = { host: `${network}.${position + 1}`, ports };
    await cluster.createBroker(position, 'broker-a', { address });
  }
  pods = cluster.brokers();
});

async function start(
  replicas: number,
  positions: number[],
  settings: Settings = {},
): Promise<void> {
  const peers = pods.slice(0, replicas).map(({ peer }) => peer);
  await Promise.all(positions.map((i) => pods[i]!.start({ peers: peers.join(';'), ...settings })));
}

const membershipAt = (position: number) =>
  fetchMembership(pods[position]!.host, pods[position]!.ports.metrics);
/** Stops a pod gracefully, and returns its exit code. */
const stop = (position: number) => pods[position]!.stop().then(() => pods[position]!.exited());
const idOf = (position: number): Promise<number> =>
  waitFor(async () => (await membershipAt(position))?.nodeId);
const raft = (...words: string[]) =>
  raftmqInProcess(['raft', ...words, '--endpoints', pods[0]!.grpc]);

async function ready(...positions: number[]): Promise<void> {
  for (const position of positions) await pods[position]!.ready();
}

async function add(position: number, at = 0): Promise<void> {
  const line = pods[position]!.peer.replace(/^\d+/, String(await idOf(position)));
  const words = ['raft', 'add', 'broker-a', line, '--endpoints', pods[at]!.grpc];
  expect(await raftmqInProcess(words)).toMatchObject({ code: 0 });
}

function empty(position: number): void {
  rmSync(pods[position]!.dataDir, { recursive: true });
}

test('a stop waits for the quorum, unless the whole broker group stops', async () => {
  await start(3, [0, 1, 2]);
  await ready(0, 1, 2);
  expect(await raft('may-stop', 'broker-a', '2', '--wait=30s')).toMatchObject({ code: 0 });
  expect(await stop(1)).toBe(0);
  await waitFor(async () => (await pods[2]!.get('/stopz')).status === 503);
  expect(await raft('may-stop', 'broker-a', '2')).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('member 1 does not respond'),
  });
  const stopped = stop(2);
  await waitFor(() => pods[2]!.output.includes('stop delayed'));
  const created = await raftmqInProcess([
    'topic',
    'create',
    'orders',
    '--endpoints',
    pods[2]!.grpc,
  ]);
  expect(created).toMatchObject({ code: 0 });
  await start(3, [1]);
  expect(await stopped).toBe(0);
  expect(await Promise.all([0, 1].map((i) => stop(i)))).toEqual([0, 0]);
});

test('positions keep working through growth, removal, a lost disk and a lost majority', async () => {
  await start(1, [0]);
  await ready(0);
  // The replica restarts with the new peers before they are members.
  await stop(0);
  await start(3, [0]);
  await ready(0);
  await start(3, [1, 2]);
  await add(1);
  await add(2);
  expect(await raft('remove', 'broker-a', '2', '--yes')).toMatchObject({ code: 0 });
  expect(await pods[2]!.exited()).toBe(0);
  await start(3, [2]);
  expect(await idOf(2)).toBe(7);
  await add(2);
  await pods[2]!.kill();
  empty(2);
  await start(3, [2]);
  await ready(2);
  expect(await idOf(2)).toBe(7);

  await Promise.all([0, 1, 2].map((i) => pods[i]!.kill()));
  empty(0);
  await start(3, [2]);
  await recoverAsAdvised(cluster, 'wait');
  await start(3, [0, 1]);
  // The pod that still has data learns of its exclusion, and is restarted.
  await pods[1]!.exited();
  await start(3, [1]);
  expect([await idOf(0), await idOf(1)]).toEqual([5, 6]);
  expect(existsSync(`${pods[1]!.dataDir}.1/commitlog`)).toBe(true);
  await add(0, 2);
  await add(1, 2);
  await stop(2);
  await start(3, [2]);
  await ready(2);
  expect((await membershipAt(2))!.members).toHaveLength(3);
});

test('two positions keep a witness through a lost disk, and get a new one after a lost majority', async () => {
  const startWitness = async (id: number): Promise<{ witness: ClusterNode; peers: string }> => {
    const witness = await (await cluster.createWitness(id)).start();
    return { witness, peers: [pods[0]!, pods[1]!, witness].map(({ peer }) => peer).join(';') };
  };
  const first = await startWitness(2);
  await start(2, [0, 1], { peers: first.peers });
  await first.witness.ready();
  await waitFor(async () => (await pods[1]!.get('/stopz')).status === 200);
  await pods[1]!.kill();
  empty(1);
  await start(2, [1], { peers: first.peers });
  await ready(0, 1);
  expect(await membershipAt(1)).toMatchObject({ nodeId: 1, witness: { id: 2, voter: true } });

  await Promise.all([pods[0]!, pods[1]!, first.witness].map((node) => node.kill()));
  empty(0);
  const next = await startWitness(7);
  await start(2, [1], { peers: next.peers });
  await recoverAsAdvised(cluster, 'wait');
  await start(2, [0], { peers: next.peers });
  await add(0, 1);
  await next.witness.ready();
  await waitFor(async () => (await pods[1]!.get('/stopz')).status === 200);
  await pods[1]!.kill();
  await waitFor(async () => (await membershipAt(0))?.leaderId === 5);
});
