/* Brokers as the Helm chart starts them: the same ports on different hosts, and the same `peers`. */
import { randomInt } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { fetchMembership } from '@raftmq/protocol';
import { raftmq } from '@raftmq/simulator';
import { Machine } from '../machines.js';

const PORTS = { grpc: 28_081, raft: 28_912, metrics: 28_557 };
let pods: Machine[];
beforeEach(() => {
  const network = `127.${randomInt(1, 255)}.${randomInt(255)}`;
  pods = [0, 1, 2, 3, 4].map((position) => {
    const words = (directory: string): string[] => [
      ...['broker', '--auto-membership=true', '--max-stop-wait-ms=1h', `--node-id=${position}`],
      ...[`--grpc-port=${PORTS.grpc}`, `--raft-port=${PORTS.raft}`, `--data-dir=${directory}/data`],
    ];
    return new Machine(position, PORTS as never, words, `${network}.${position + 1}`);
  });
});
afterEach(async () => {
  await Promise.all(pods.map((pod) => pod.end('SIGKILL')));
  for (const { directory } of pods) rmSync(directory, { recursive: true });
});

async function start(replicas: number, positions: number[], ...flags: string[]): Promise<void> {
  const peers = pods.slice(0, replicas).map(({ line }) => line);
  await Promise.all(positions.map((i) => pods[i]!.start(`--peers=${peers.join(';')}`, ...flags)));
}

const hostOf = (position: number): string => pods[position]!.endpoint.split(':')[0]!;
const get = (position: number, path: string): Promise<Response | null> =>
  fetch(`http://${hostOf(position)}:${PORTS.metrics}${path}`).catch(() => null);
const idOf = (position: number): Promise<number> =>
  waitFor(async () => (await fetchMembership(hostOf(position), PORTS.metrics))?.nodeId);
const raft = (...words: string[]) => raftmq(['raft', ...words, '--endpoints', pods[0]!.endpoint]);

async function ready(...positions: number[]): Promise<void> {
  for (const position of positions)
    await waitFor(async () => (await get(position, '/readyz'))?.ok).catch((cause: unknown) => {
      throw new Error(pods[position]!.output, { cause });
    });
}

async function add(position: number, at = 0): Promise<void> {
  const line = pods[position]!.line.replace(/^\d+/, String(await idOf(position)));
  const words = ['raft', 'add', 'broker-a', line, '--endpoints', pods[at]!.endpoint];
  expect(await raftmq(words)).toMatchObject({ code: 0 });
}

function empty(position: number): void {
  rmSync(`${pods[position]!.directory}/data`, { recursive: true });
}

test('a stop waits for the quorum, unless the whole broker group stops', async () => {
  await start(3, [0, 1, 2]);
  await ready(0, 1, 2);
  expect(await raft('may-stop', 'broker-a', '2', '--wait=30s')).toMatchObject({ code: 0 });
  expect(await pods[1]!.end('SIGTERM')).toBe(0);
  await waitFor(async () => (await get(2, '/stopz'))?.status === 503);
  expect(await raft('may-stop', 'broker-a', '2')).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('replica 1 does not respond'),
  });
  const stopped = pods[2]!.end('SIGTERM');
  await waitFor(() => pods[2]!.output.includes('stop delayed'));
  const created = await raftmq(['topic', 'create', 'orders', '--endpoints', pods[2]!.endpoint]);
  expect(created).toMatchObject({ code: 0 });
  await start(3, [1]);
  expect(await stopped).toBe(0);
  expect(await Promise.all([0, 1].map((i) => pods[i]!.end('SIGTERM')))).toEqual([0, 0]);
});

test('positions keep working through growth, removal, a lost disk and a lost majority', async () => {
  await start(1, [0]);
  await ready(0);
  // The replica restarts with the new peers before they are members.
  await pods[0]!.end('SIGTERM');
  await start(3, [0]);
  await ready(0);
  await start(3, [1, 2]);
  await add(1);
  await add(2);
  expect(await raft('remove', 'broker-a', '2')).toMatchObject({ code: 0 });
  expect(await pods[2]!.end()).toBe(0);
  await start(3, [2]);
  expect(await idOf(2)).toBe(7);
  await add(2);
  await pods[2]!.end('SIGKILL');
  empty(2);
  await start(3, [2]);
  await ready(2);
  expect(await idOf(2)).toBe(7);

  const { term } = (await fetchMembership(hostOf(2), PORTS.metrics))!;
  await Promise.all([0, 1, 2].map((i) => pods[i]!.end('SIGKILL')));
  empty(0);
  const survivor = `--survivor=2@${term}`;
  await start(3, [0, 1, 2], survivor);
  await ready(2);
  expect([await idOf(0), await idOf(1)]).toEqual([5, 6]);
  expect(existsSync(`${pods[1]!.directory}/data.1/commitlog`)).toBe(true);
  await add(0, 2);
  await add(1, 2);
  // The setting applies only once.
  await pods[2]!.end('SIGTERM');
  await start(3, [2], survivor);
  await ready(2);
  expect((await fetchMembership(hostOf(2), PORTS.metrics))!.members).toHaveLength(3);
});
