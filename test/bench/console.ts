/*
 * Measures the console's lists on a large cluster: the time of the consumer group list sorted by
 * lag, compared with one call per group, and the p99 of sends with and without five open consoles.
 * Exits with code 1 if a budget below is exceeded.
 *
 *   npm run bench -- console [--topics 10000] [--groups 2000] [--rounds 7] [--seconds 10]
 *     [--rate 1000]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { DevCluster, raftmq } from '@raftmq/simulator';
import { fillCluster, giveWayToLeaders } from '../large-cluster.js';
import { say } from '../say.js';

const { values } = parseArgs({
  options: {
    topics: { type: 'string', default: '10000' },
    groups: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '7' },
    seconds: { type: 'string', default: '10' },
    rate: { type: 'string', default: '1000' },
  },
});
const groups = Number(values.groups);
const rounds = Number(values.rounds);

const LIST_SHARE_MAX = 0.1;
const P99_RISE_MAX = 0.2;
const REFRESH_MS = 2_000;
/** The requests of five different pages, so that the console cannot share their responses. */
const PAGES = [
  ['overview', 'history'],
  ['groups?sort=lag&limit=50'],
  ['groups?sort=state&limit=50'],
  ['topics?sort=rate&limit=50'],
  ['groups/g-1', 'history?group=g-1'],
];

const median = (all: readonly number[]): number => [...all].sort((a, b) => a - b)[all.length >> 1]!;

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

async function get(cluster: DevCluster, path: string): Promise<void> {
  const response = await fetch(`${cluster.ready().console.replace(/\/$/, '')}/api/v1/${path}`);
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

async function sendP99Ms(cluster: DevCluster, pages: readonly string[][]): Promise<number> {
  let isOpen = true;
  const polls = pages.map(async (paths, i) => {
    await sleep((REFRESH_MS * i) / pages.length);
    for (; isOpen; await sleep(REFRESH_MS)) for (const path of paths) await get(cluster, path);
  });
  const { code, stdout, stderr } = await raftmq([
    ...['bench', 'produce', '--json', '--duration', `${values.seconds}s`, '--rate', values.rate],
    ...['--endpoints', cluster.endpoints],
  ]);
  isOpen = false;
  await Promise.all(polls);
  if (code !== 0) throw new Error(stderr);
  const result = JSON.parse(stdout.trim().split('\n').at(-1)!) as { latencyMs: { p99: number } };
  return result.latencyMs.p99;
}

async function main(): Promise<void> {
  const cluster = await DevCluster.start({ console: true });
  const admin = new AdminClient({ endpoints: cluster.endpoints });
  try {
    await fillCluster(cluster, Number(values.topics), groups);
    say(`${values.topics} topics, ${groups} consumer groups`);
    const times = { groups: [] as number[], topics: [] as number[] };
    for (let round = 0; round < rounds; round++) {
      const page = { sort: 'lag', limit: 50 } as const;
      times.groups.push(await timeMs(() => admin.consumerGroups.summarize(page)));
      times.topics.push(await timeMs(() => admin.topics.summarize(page)));
    }
    const singlyMs = await timeMs(async () => {
      for (let i = 0; i < groups; i++) await admin.consumerGroups.describe(`g-${i}`);
    });
    const listMs = median(times.groups);
    say(
      `groups by lag, not cached: ${listMs.toFixed(0)} ms (first ${times.groups[0]!.toFixed(0)} ms)`,
    );
    say(`one call per group: ${singlyMs.toFixed(0)} ms`);
    say(`topics by lag, not cached: ${median(times.topics).toFixed(0)} ms`);
    await giveWayToLeaders([cluster]);
    const p99s = { closed: [] as number[], open: [] as number[] };
    // The first run warms up.
    await sendP99Ms(cluster, PAGES);
    for (let round = 0; round < rounds; round++) {
      p99s.closed.push(await sendP99Ms(cluster, []));
      p99s.open.push(await sendP99Ms(cluster, PAGES));
      say(
        `p99 of sends: ${p99s.closed[round]} ms without consoles, ${p99s.open[round]} ms with five`,
      );
    }
    const rise = median(p99s.open) / median(p99s.closed) - 1;
    say(`the list takes ${((100 * listMs) / singlyMs).toFixed(1)} % of the time of single calls`);
    say(`five consoles change the median p99 of sends by ${(100 * rise).toFixed(1)} %`);
    process.exitCode = listMs <= LIST_SHARE_MAX * singlyMs && rise <= P99_RISE_MAX ? 0 : 1;
  } finally {
    admin.close();
    await cluster.stop();
  }
}

void main();
