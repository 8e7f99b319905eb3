/*
 * Measures the console's lists on a large cluster: the time of the consumer group list sorted by
 * lag, compared with one call per group, and the p99 of sends with and without five open consoles.
 *
 *   npm run bench -- console [--topics 10000] [--groups 2000] [--rounds 4] [--seconds 30]
 *     [--rate 1000]
 *   npm run bench -- console --memory-minutes 60
 *
 * The second form only keeps five consoles open, and exits with code 1 if the memory of the
 * console's process exceeds its budget.
 */
import { once } from 'node:events';
import { get as httpGet, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { BUDGETS } from '../budgets.js';
import { raftmq, startCluster, type Cluster } from '../harness/index.js';
import { median } from '../percentile.js';
import { fillCluster } from '../large-cluster.js';
import { say } from '../say.js';

const { values } = parseArgs({
  options: {
    topics: { type: 'string', default: '10000' },
    groups: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '4' },
    // A turn must include a refresh of the longest list.
    seconds: { type: 'string', default: '30' },
    rate: { type: 'string', default: '1000' },
    'memory-minutes': { type: 'string' },
  },
});
const groups = Number(values.groups);
const rounds = Number(values.rounds);

const REFRESH_MS = 2_000;
/** Longer than the console and the brokers reuse a list. */
const CACHE_MS = 13_000;
/** A console that was paused reloads all its lists at once, which an open one does not do. */
const SETTLE_MS = 3_000;
/** The requests of five different pages, so that the console cannot share their responses. */
const PAGES = [
  ['overview', 'history'],
  ['groups?sort=lag&limit=50'],
  ['groups?sort=state&limit=50'],
  ['topics?sort=rate&limit=50'],
  ['groups/g-1', 'history?group=g-1'],
];

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

/** Browsers run on other machines, so this avoids `fetch`, which takes several times the CPU. */
async function get(consoleUrl: string, path: string): Promise<void> {
  const url = `${consoleUrl}/api/v1/${path}`;
  const [response] = (await once(httpGet(url), 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(await text(response));
  await once(response.resume(), 'end');
}

/** Polls like open pages until `work` has finished. */
async function whileOpen<T>(
  consoleUrl: string,
  pages: readonly string[][],
  work: Promise<T>,
): Promise<T> {
  let isOpen = true;
  const polls = pages.map(async (paths, i) => {
    await sleep((REFRESH_MS * i) / pages.length);
    for (; isOpen; await sleep(REFRESH_MS)) for (const path of paths) await get(consoleUrl, path);
  });
  const [result] = await Promise.all([work.finally(() => (isOpen = false)), ...polls]);
  return result;
}

async function sendP99Ms(cluster: Cluster, seconds = values.seconds): Promise<number> {
  const { code, stdout, stderr } = await raftmq([
    ...['bench', 'produce', '--json', '--duration', `${seconds}s`, '--rate', values.rate],
    ...['--fields', 'none', '--headers', 'raftmq', '--endpoints', cluster.endpoints],
  ]);
  if (code !== 0) throw new Error(stderr);
  const result = JSON.parse(stdout.trim().split('\n').at(-1)!) as { latencyMs: { p99: number } };
  return result.latencyMs.p99;
}

/** The console is paused, so that its sampler is not part of the baseline. */
function sendP99MsAlone(cluster: Cluster, consolePid: number): Promise<number> {
  process.kill(consolePid, 'SIGSTOP');
  return sendP99Ms(cluster).finally(() => process.kill(consolePid, 'SIGCONT'));
}

/** One more page moves to another topic and group every minute, so that the history fills. */
async function peakMemoryMb(consoleUrl: string, minutes: number): Promise<number> {
  let peakMb = 0;
  for (let minute = 1; minute <= minutes; minute++) {
    const i = minute % groups;
    const moving = [`topics/t-${i}`, `history?topic=t-${i}`, `history?group=g-${i}`];
    await whileOpen(consoleUrl, [...PAGES, moving], sleep(60_000 - REFRESH_MS));
    const metrics = await (await fetch(`${consoleUrl}/metrics`)).text();
    const mb = Number(/^process_resident_memory_bytes (\d+)/m.exec(metrics)![1]) / 1e6;
    peakMb = Math.max(peakMb, mb);
    say(
      `minute ${minute}: the console has ${mb.toFixed(0)} MB resident, at most ${peakMb.toFixed(0)} MB`,
    );
  }
  return peakMb;
}

async function main(): Promise<void> {
  const cluster = await startCluster({ dev: true });
  const { url: consoleUrl, pid: consolePid } = await cluster.spawnConsole();
  const admin = new AdminClient({ endpoints: cluster.endpoints });
  try {
    await fillCluster(cluster, Number(values.topics), groups);
    say(`${values.topics} topics, ${groups} consumer groups`);
    if (values['memory-minutes'] !== undefined) {
      const peakMb = await peakMemoryMb(consoleUrl, Number(values['memory-minutes']));
      process.exitCode = peakMb < BUDGETS.consoleMemoryMbMax ? 0 : 1;
      return;
    }
    const times = { groups: [] as number[], topics: [] as number[], http: [] as number[] };
    for (let round = 0; round < 2; round++) {
      await sleep(CACHE_MS);
      times.http.push(await timeMs(() => get(consoleUrl, 'groups?sort=lag&limit=50')));
    }
    for (let round = 0; round < rounds; round++) {
      const page = { sort: 'lag', limit: 50 } as const;
      times.groups.push(await timeMs(() => admin.consumerGroups.summarize(page)));
      times.topics.push(await timeMs(() => admin.topics.summarize(page)));
    }
    const singlyMs = await timeMs(async () => {
      for (let i = 0; i < groups; i++) await admin.consumerGroups.describe(`g-${i}`);
    });
    const listMs = Math.max(median(times.groups), median(times.http));
    say(`groups by lag, through the console: ${median(times.http).toFixed(0)} ms`);
    say(
      `groups by lag, not cached: ${median(times.groups).toFixed(0)} ms (first ${times.groups[0]!.toFixed(0)} ms)`,
    );
    say(`one call per group: ${singlyMs.toFixed(0)} ms`);
    say(`topics by lag, not cached: ${median(times.topics).toFixed(0)} ms`);

    const p99s = { closed: [] as number[], open: [] as number[] };
    // The first run warms up.
    await whileOpen(consoleUrl, PAGES, sendP99Ms(cluster, '10'));
    for (let round = 0; round < rounds; round++) {
      if (round % 2 === 0) p99s.closed.push(await sendP99MsAlone(cluster, consolePid));
      const settled = sleep(SETTLE_MS).then(() => sendP99Ms(cluster));
      p99s.open.push(await whileOpen(consoleUrl, PAGES, settled));
      if (round % 2 === 1) p99s.closed.push(await sendP99MsAlone(cluster, consolePid));
      say(
        `p99 of sends: ${p99s.closed[round]} ms without consoles, ${p99s.open[round]} ms with five`,
      );
    }
    const rise = median(p99s.open) / median(p99s.closed) - 1;
    const least = Math.min(...p99s.closed);
    const most = Math.max(...p99s.closed);
    say(`noise: without consoles, the p99 of a round is ${least} to ${most} ms`);
    say(`the list takes ${((100 * listMs) / singlyMs).toFixed(1)} % of the time of single calls`);
    say(`five consoles change the median p99 of sends by ${(100 * rise).toFixed(1)} %`);
  } finally {
    admin.close();
    await cluster.stop();
  }
}

void main();
