import { expect } from '@jest/globals';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type RaftGroupStatus } from '@raftmq/client';
import { CHECKOUT } from '../../checkout.js';
import { onCleanup, runNode, type Cluster, type ClusterNode } from '../../harness/index.js';

const program = (name: string): string => join(CHECKOUT, 'test', 'conformance', 'node-sdk', name);

/** The official Node.js SDK, sending without pause until `stop`. */
export class Load {
  /** Numbers of the messages that were acknowledged. */
  readonly acknowledged = new Set<number>();
  readonly #child;
  readonly #ended: Promise<void>;

  constructor(endpoint: string, topic: string) {
    const args = [program('send.cjs'), '--endpoints', endpoint, '--topic', topic];
    this.#child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#ended = new Promise((resolve) => this.#child.on('close', () => resolve()));
    onCleanup(() => this.#child.kill('SIGKILL'));
    let rest = '';
    this.#child.stdout.on('data', (data: Buffer) => {
      const lines = (rest + data.toString()).split('\n');
      rest = lines.pop()!;
      for (const line of lines) this.acknowledged.add(Number(line));
    });
  }

  async reaches(count: number): Promise<void> {
    await waitFor(() => this.acknowledged.size >= count, `${count} messages acknowledged`);
  }

  async stop(): Promise<void> {
    this.#child.stdin.end();
    await this.#ended;
  }
}

/** Sends through one broker until `enough` messages are acknowledged; returns their numbers. */
export async function send(
  cluster: Cluster,
  topic: string,
  enough: number,
  endpoint = cluster.node(0).grpc,
): Promise<ReadonlySet<number>> {
  const load = new Load(endpoint, topic);
  try {
    await load.reaches(enough);
  } finally {
    await load.stop();
  }
  return load.acknowledged;
}

/** The replicas as this broker sees them; empty if it does not respond. */
export async function replicas(
  cluster: Cluster,
  at: ClusterNode,
): Promise<RaftGroupStatus['replicas']> {
  return (await cluster.raftStatus([at], false).catch(() => undefined))?.replicas ?? [];
}

/** All of these messages are in the topic. */
export async function expectStored(
  cluster: Cluster,
  topic: string,
  acknowledged: ReadonlySet<number>,
): Promise<void> {
  const { grpc } = await cluster.leader();
  const result = await runNode([program('drain.cjs'), '--endpoints', grpc, '--topic', topic]);
  if (result.code !== 0) throw new Error(`drain.cjs failed: ${result.stderr}`);
  const found = new Set(result.stdout.split('\n').filter(Boolean).map(Number));
  expect([...acknowledged].filter((n) => !found.has(n))).toEqual([]);
}
