/*
 * Runs brokers in control groups, which is how a container limits memory and CPU. Needs Linux and
 * root; works with both versions of cgroups.
 */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createCluster, type Cluster, type ClusterNode } from '../harness/index.js';
import { verdict } from './programs.js';

const ROOT = '/sys/fs/cgroup';
const PERIOD_US = 100_000;
const IS_V1 = existsSync(join(ROOT, 'memory'));

interface Limits {
  readonly memoryMib: number;
  /** Default: no limit. */
  readonly cores?: number;
}

/** The directory of this process's own group. `controller` is '' in version 2. */
function ownGroup(controller: string): string {
  const rows = readFileSync('/proc/self/cgroup', 'utf8').trim().split('\n');
  const own = rows
    .map((row) => row.split(':'))
    .find(([, names]) => names!.split(',').includes(controller));
  return join(ROOT, controller, own![2]!);
}

/** The files to write, by controller. Swap is off, so that the limit is real. */
function filesOf({ memoryMib, cores }: Limits): Record<string, Record<string, number | string>> {
  const sizeBytes = memoryMib * 2 ** 20;
  const quotaUs = cores === undefined ? null : Math.round(cores * PERIOD_US);
  if (!IS_V1) {
    const cpu = `${quotaUs ?? 'max'} ${PERIOD_US}`;
    return { '': { 'memory.max': sizeBytes, 'memory.swap.max': 0, 'cpu.max': cpu } };
  }
  const memory = { 'memory.limit_in_bytes': sizeBytes, 'memory.swappiness': 0 };
  return quotaUs === null ? { memory } : { memory, cpu: { 'cpu.cfs_quota_us': quotaUs } };
}

/** Node.js sizes its heap by the limit that it finds at startup, so the child must begin in its group. */
function startLimited(node: ClusterNode, limits: Limits, created: string[]): Promise<unknown> {
  const groups = Object.entries(filesOf(limits)).map(([controller, files]) => {
    const own = ownGroup(controller);
    // In version 2, a group with processes can have no limited groups below it.
    const directory = join(IS_V1 ? own : ROOT, `raftmq-${process.pid}-${node.name}`);
    mkdirSync(directory);
    created.push(directory);
    for (const [name, value] of Object.entries(files))
      writeFileSync(join(directory, name), String(value));
    return { own, directory };
  });
  const enter = (directory: string): void =>
    writeFileSync(join(directory, 'cgroup.procs'), String(process.pid));
  try {
    for (const { directory } of groups) enter(directory);
    return node.start();
  } finally {
    for (const { own } of groups) enter(own);
  }
}

/** Calls `run` with three replicas that each have these limits, and then checks that all still run. */
export async function withLimitedCluster(
  limits: Limits,
  settings: Record<string, string>,
  run: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const cluster = await createCluster({ dev: true, autoRestart: false, settings });
  const created: string[] = [];
  try {
    await cluster.nameserver.start();
    await Promise.all(cluster.brokers().map((node) => startLimited(node, limits, created)));
    await cluster.start();
    for (const node of cluster.brokers()) {
      const limitMib = (await node.metric('raftmq_memory_limit_bytes')) / 2 ** 20;
      if (limitMib !== limits.memoryMib) throw new Error(`${node.name} has ${limitMib} MiB`);
    }
    await run(cluster);
  } finally {
    const ended = cluster.brokers().filter(({ isRunning }) => !isRunning);
    verdict(
      ended.length === 0,
      `brokers that have ended: ${ended.map(({ name }) => name).join(', ') || 'none'}`,
    );
    await cluster.stop();
    for (const directory of created) rmdirSync(directory);
  }
}

/** The memory that counts toward each broker's limit, in MiB; 0 for a broker that has ended. */
export function usedMib(cluster: Cluster): number[] {
  return cluster.brokers().map(({ isRunning, pid }) => {
    const status = isRunning ? readFileSync(`/proc/${pid}/status`, 'latin1') : '';
    return Math.round(Number(/RssAnon:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1024);
  });
}
