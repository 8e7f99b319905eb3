import { expect } from '@jest/globals';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { raftmq, runNode, type DevCluster, type RaftStatus } from '@raftmq/simulator';

const program = (name: string): string => join(__dirname, '..', 'conformance', 'node-sdk', name);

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
  running: DevCluster,
  topic: string,
  enough: number,
  endpoint = running.endpointOf(0),
): Promise<ReadonlySet<number>> {
  const load = new Load(endpoint, topic);
  try {
    await load.reaches(enough);
  } finally {
    await load.stop();
  }
  return load.acknowledged;
}

/** The replicas as the broker at `endpoint` sees them. */
export async function replicas(
  endpoint: string,
): Promise<RaftStatus['groups'][number]['replicas']> {
  const result = await raftmq(['raft', 'status', '--json', '--endpoints', endpoint]);
  if (result.code !== 0) return [];
  return (JSON.parse(result.stdout) as RaftStatus).groups[0]?.replicas ?? [];
}

/** All of these messages are in the topic. */
export async function expectStored(
  running: DevCluster,
  topic: string,
  acknowledged: ReadonlySet<number>,
): Promise<void> {
  const { grpc } = await running.leader();
  const result = await runNode([program('drain.cjs'), '--endpoints', grpc, '--topic', topic]);
  if (result.code !== 0) throw new Error(`drain.cjs failed: ${result.stderr}`);
  const found = new Set(result.stdout.split('\n').filter(Boolean).map(Number));
  expect([...acknowledged].filter((n) => !found.has(n))).toEqual([]);
}

/** The digests of all replicas, at one applied index and when all of them take part. */
export function settledDigests(running: DevCluster): Promise<readonly string[]> {
  return waitFor(async () => {
    const [group] = (await running.raftStatus().catch(() => undefined))?.groups ?? [];
    const whole = group?.replicas.every(({ up, recovery }) => up && recovery === undefined);
    if (group === undefined || whole !== true) return undefined;
    const applied = new Set(group.replicas.map((replica) => replica.appliedIndex));
    return applied.size === 1 ? group.replicas.map((replica) => replica.digest) : undefined;
  }, 'all replicas take part and applied the same index');
}
