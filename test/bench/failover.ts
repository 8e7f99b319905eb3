/*
 * Measures the time from a kill of the leader to the next successful send, while every sync is
 * delayed. Exits with code 1 if a failover of this build does not complete.
 *
 *   npm run bench -- failover [--sync-ms 0] [--rounds 15] [--base REVISION|DIR] [--candidate DIR]
 *
 * With `--base`, a cluster of that build runs too, and both lose their leaders in alternating turns.
 * A DIR is a built checkout; a REVISION is built from the Git history.
 */
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Producer } from '@raftmq/client';
import { buildCommit, launcherOf } from '../baseline.js';
import { CHECKOUT } from '../checkout.js';
import { delaySyncs, SLOW_DISK_VARIABLES, startCluster, type Cluster } from '../harness/index.js';
import { median } from '../percentile.js';
import { say } from '../say.js';
import { verdict } from '../soak/programs.js';
import { numberOf, takeTurns } from './turns.js';

const TOPIC = 'failover';
const RETRY_MS = 5;
/** A failover that has not completed by then counts as hanging. */
const TIMEOUT_MS = 60_000;
/** Longer than the time after a start in which a replica uses short election timeouts. */
const SETTLING_MS = 3_000;

const { values } = parseArgs({
  options: {
    base: { type: 'string' },
    candidate: { type: 'string', default: CHECKOUT },
    'sync-ms': { type: 'string', default: '0' },
    rounds: { type: 'string', default: '15' },
  },
});
const syncMs = numberOf('--sync-ms', values['sync-ms'], 0);
const rounds = numberOf('--rounds', values.rounds, 1);

interface Side {
  readonly name: string;
  readonly cluster: Cluster;
}

/** @returns the time from the kill to the next successful send, at most `TIMEOUT_MS` */
async function failOver({ name, cluster }: Side): Promise<number> {
  const leader = await cluster.leader();
  const follower = await cluster.follower();
  const term = () => follower.metric('raftmq_raft_term');
  const producer = new Producer({
    endpoints: cluster.endpoints,
    attemptsMax: 1,
    requestTimeoutMs: 15_000,
  });
  const send = () => producer.send({ topic: TOPIC, body: 'order' });
  try {
    await producer.start();
    delaySyncs(cluster.brokers(), syncMs);
    const termBefore = await term();
    for (let i = 0; i < 3; i++) await send();
    const startedMs = performance.now();
    const elapsedMs = (): number => Math.min(performance.now() - startedMs, TIMEOUT_MS);
    leader.signal('SIGKILL');
    while (elapsedMs() < TIMEOUT_MS && (await send().catch(() => null)) === null)
      await pause(RETRY_MS);
    const tookMs = elapsedMs();
    say(`${name}: ${tookMs.toFixed(0)} ms, ${(await term()) - termBefore} terms`);
    return tookMs;
  } finally {
    delaySyncs(cluster.brokers(), 0);
    await producer.close();
    await leader.stop('SIGKILL');
    await cluster.start();
    await cluster.converged();
    await pause(SETTLING_MS);
  }
}

async function main(): Promise<void> {
  const { base, candidate } = values;
  const checkouts = new Map([['candidate', candidate]]);
  if (base !== undefined)
    checkouts.set('base', existsSync(launcherOf(base)) ? base : buildCommit(base));
  const sides: Side[] = [];
  try {
    for (const [name, checkout] of checkouts) {
      const run = { launcher: launcherOf(checkout), variables: SLOW_DISK_VARIABLES };
      const cluster = await startCluster({ replicas: 3, processes: true, ...run });
      sides.push({ name, cluster });
      await cluster.createTopic(TOPIC);
    }
    const [candidateMs = [], baseMs] = await takeTurns(sides, rounds, failOver);
    const longestMs = Math.max(...candidateMs);
    verdict(
      longestMs < TIMEOUT_MS,
      `syncs of ${syncMs} ms: median ${median(candidateMs).toFixed(0)} ms, at most ${longestMs.toFixed(0)} ms`,
    );
    if (baseMs === undefined) return;
    // The random election timers of the two sides are independent, so rounds are not pairs.
    const ratio = median(candidateMs) / median(baseMs);
    say(`the base has a median of ${median(baseMs).toFixed(0)} ms: ratio ${ratio.toFixed(2)}`);
  } finally {
    await Promise.all(sides.map(({ cluster }) => cluster.stop()));
  }
}

void main();
