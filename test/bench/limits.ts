/*
 * Compares RaftMQ with the limits of the machine. It takes three minutes and needs Linux.
 * Each indented line is what a bare log or the disk achieves under the load of the line above it.
 *
 *   npm run bench -- limits
 */
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type Cluster } from '../harness/index.js';
import { percentile } from '../percentile.js';
import { say } from '../say.js';
import { bench, BODIES_ONLY } from '../soak/programs.js';
import { bareLog } from './bare-log.js';
import { brokerMemory } from './broker-memory.js';
import { useOf } from './peers/processes.js';

const SECONDS = 5;
const LOAD = { ...BODIES_ONLY, topic: 'bench', duration: `${SECONDS}s` };
const BATCHES = { ...LOAD, size: 1024, batch: 100, concurrency: 16 };

/** Describes the result of a load, with the CPU time of these processes. */
async function timed(pids: readonly number[], load: Parameters<typeof bench>[1]): Promise<string> {
  const before = pids.map(cpuUs);
  const { ok, messagesPerSecond, failed, latencyMs } = await bench('produce', load);
  const rate = `${messagesPerSecond.toFixed(0)}/s, ${failed} failed, p50 ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms`;
  const costs = pids.map((pid, i) => ((cpuUs(pid) - before[i]!) / ok).toFixed(1));
  return `${rate}; ${costs.join(', ')} µs of CPU a message`;
}

function cpuUs(pid: number): number {
  return useOf([String(pid)]).cpuUs;
}

async function syncP99Ms(directory: string): Promise<number> {
  const file = await open(join(directory, 'synced'), 'w');
  const timesMs = new Float64Array(1_000);
  for (let i = 0; i < timesMs.length; i++, await pause(2)) {
    await file.write(Buffer.alloc(BATCHES.size));
    const startMs = performance.now();
    await file.datasync();
    timesMs[i] = performance.now() - startMs;
  }
  await file.close();
  return percentile(timesMs, 0.99);
}

async function threeReplicas(cluster: Cluster, directory: string): Promise<void> {
  const { endpoints } = cluster;
  const pids = [...new Set([await cluster.leader(), ...cluster.brokers()].map(({ pid }) => pid))];
  await pause(15_000);
  const before = pids.map(cpuUs);
  await pause(10_000);
  const percents = pids.map((pid, i) => (cpuUs(pid) - before[i]!) / 1e5);
  say(
    `idle, the leader first: ${percents.join(', ')} % of a core; MiB ${await brokerMemory(cluster)}`,
  );
  const beats = await bareLog(directory, 1, { intervalMs: 200 }, 10);
  const beatPercent = (beats.cpuUsPerBatch * beats.batchesPerSecond) / 3e4;
  say(`  a bare log, a byte for each heartbeat: ${beatPercent.toFixed(1)} % a process`);
  await bench('produce', { ...LOAD, endpoints, concurrency: 4, duration: '10s' });
  say(`little load: ${await timed(pids, { ...LOAD, endpoints, rate: 500 })}`);
  const light = await bareLog(directory, BATCHES.size, { intervalMs: 2 }, SECONDS);
  say(`  a bare log: ${light.cpuUsPerBatch.toFixed(0)} µs a message in all three`);
  say(`  fdatasync alone: p99 ${(await syncP99Ms(directory)).toFixed(1)} ms`);
  await bench('produce', { ...BATCHES, endpoints });
  for (const concurrency of [4, 16, 64, 256]) {
    say(
      `${concurrency} batches in flight: ${await timed(pids, { ...BATCHES, endpoints, concurrency })}`,
    );
    const bare = await bareLog(directory, BATCHES.batch * BATCHES.size, { concurrency }, 2);
    say(`  a bare log: ${bare.batchesPerSecond * BATCHES.batch}/s`);
  }
  const small = { ...BATCHES, endpoints, size: 128, batch: 500 };
  say(`batches of 128 B: ${await timed(pids, small)}`);
  const bare = await bareLog(directory, small.batch * small.size, small, 2);
  say(`  a bare log: ${bare.batchesPerSecond * small.batch}/s`);
  say(`afterwards: MiB ${await brokerMemory(cluster)}`);
}

/** Uses single-replica groups, so that no follower competes for the cores. */
async function threads(cluster: Cluster, groups: number): Promise<void> {
  const node = await cluster.createBroker(0);
  await node.start({ groups, segmentSizeBytes: undefined });
  await waitFor(() => node.output.match(/"ready":true/g)?.length === groups, 'all are ready');
  const load = {
    ...BATCHES,
    endpoints: node.grpc,
    concurrency: groups * BATCHES.concurrency,
  };
  await bench('produce', { ...load, duration: `${groups * SECONDS}s` });
  say(`--groups ${groups}: ${await timed([node.pid], load)}`);
}

async function main(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'raftmq-limits-'));
  const cluster = await startCluster({ dev: true });
  await threeReplicas(cluster, directory).finally(() =>
    Promise.all([cluster.stop(), rm(directory, { recursive: true })]),
  );
  for (const groups of [1, 2]) {
    const empty = await startCluster({ groups: 0, nameserver: true, processes: true });
    await threads(empty, groups).finally(() => empty.stop());
  }
}

void main();
