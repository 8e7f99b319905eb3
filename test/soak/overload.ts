/*
 * Checks backpressure: three replicas with little memory and CPU get twice the load that they can
 * handle, from clients that do not slow down.
 *
 *   npm run soak -- overload [--seconds 600] [--memory-mib 512] [--size 65536] [--client node]
 *
 * The clients are node, follower, java-grpc and java-remoting; see floods.ts. Needs Linux and root.
 * Exits with code 0 only if no broker exited, rejections were counted, sends continued, and
 * afterwards the group rejects nothing and has about its former throughput.
 */
import { parseArgs } from 'node:util';
import { BUDGETS } from '../budgets.js';
import { type Cluster } from '../harness/index.js';
import { median } from '../percentile.js';
import { say } from '../say.js';
import { usedMib, withLimitedCluster } from './cgroups.js';
import { FLOODS } from './floods.js';
import { bench, BODIES_ONLY, compareReplicas, secondsSince, verdict } from './programs.js';

/** The clients, on the same machine, need the cores to send twice what the brokers can take. */
const CORES = 0.3;
/** The log is kept short, as it would fill any disk. In audit mode, each request is checked. */
const SETTINGS = { retentionBytes: '1GiB', segmentSizeBytes: '128MiB', accessControl: 'audit' };
const TOPIC = 'bench';
/** The throughput without overload is the median of this many runs. */
const CALM_RUNS = 3;
const CALM_SECONDS = 10;
/**
 * The first GiB is stored at another cost than the rest: the leader does not archive or delete yet,
 * and the page cache still grows. The rates before and after the overload must both come later.
 */
const WARM_UP_BYTES = 2 * 2 ** 30;
/** The variation between two runs on one machine. */
const AFTERWARDS_FRACTION_MIN = BUDGETS.afterOverloadRatePercentMin / 100;
/** A higher ratio means that the baseline was slowed down, so the overload was too small. */
const AFTERWARDS_FRACTION_MAX = 1.5;
/** A broker also has to read the requests that it rejects. */
const MEANWHILE_FRACTION_MIN = BUDGETS.overloadRatePercentMin / 100;
const REPORT_INTERVAL_MS = 30_000;

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '600' },
    'memory-mib': { type: 'string', default: '512' },
    size: { type: 'string', default: '65536' },
    client: { type: 'string', default: 'node' },
  },
});
const flood = FLOODS[values.client]?.();
if (flood === undefined)
  throw new Error(`--client must be one of ${Object.keys(FLOODS).join(', ')}`);

/** Sends that the brokers have refused, by their metrics. */
async function refusals(cluster: Cluster): Promise<number> {
  const names = ['raftmq_overload_refused_total', 'raftmq_memory_refused_total'];
  const counts = cluster.brokers().flatMap((node) => names.map((name) => node.metric(name)));
  return (await Promise.all(counts)).reduce((total, count) => total + count);
}

async function run(cluster: Cluster): Promise<void> {
  const { endpoints } = cluster;
  const load = { endpoints, topic: TOPIC, size: values.size, ...BODIES_ONLY };
  const produce = () => bench('produce', { ...load, duration: `${CALM_SECONDS}s` });
  const calm = async () => {
    const runs = [];
    for (let i = 0; i < CALM_RUNS; i++) runs.push(await produce());
    say(`without overload: ${runs.map((one) => one.messagesPerSecond).join(', ')} messages/s`);
    return {
      failed: runs.reduce((total, one) => total + one.failed, 0),
      messagesPerSecond: median(runs.map((one) => one.messagesPerSecond)),
    };
  };
  for (let sentBytes = 0; sentBytes < WARM_UP_BYTES;) {
    const { messagesPerSecond } = await produce();
    if (messagesPerSecond === 0) throw new Error('the brokers stored no message in the warm-up');
    say(`warming up at ${messagesPerSecond} messages/s`);
    sentBytes += messagesPerSecond * CALM_SECONDS * Number(values.size);
  }
  const before = (await calm()).messagesPerSecond;
  const rate = Math.ceil(2 * before);
  const seconds = Number(values.seconds);
  say(`it carries ${before} messages/s of ${values.size} bytes; now ${rate}/s for ${seconds} s`);

  const startMs = performance.now();
  const report = setInterval(
    () => say(`${secondsSince(startMs).toFixed(0)} s: ${usedMib(cluster).join(', ')} MiB`),
    REPORT_INTERVAL_MS,
  );
  const overload = {
    topic: TOPIC,
    sizeBytes: Number(values.size),
    messagesPerSecond: rate,
    seconds,
  };
  const outcomes = await flood!(cluster, overload).finally(() => clearInterval(report));
  for (const [outcome, count] of outcomes) say(`${String(count).padStart(9)} ${outcome}`);
  const taken = (outcomes.get('taken') ?? 0) / seconds;
  verdict(
    taken >= MEANWHILE_FRACTION_MIN * before,
    `meanwhile ${taken.toFixed(0)} messages/s, ${Math.round((100 * taken) / before)} % of before`,
  );
  const refused = await refusals(cluster);
  verdict(refused > 0, `the brokers counted ${refused} refusals`);

  await compareReplicas(endpoints);
  const { failed, messagesPerSecond } = await calm();
  verdict(
    failed === 0 &&
      messagesPerSecond >= AFTERWARDS_FRACTION_MIN * before &&
      messagesPerSecond <= AFTERWARDS_FRACTION_MAX * before,
    `afterwards ${messagesPerSecond} messages/s, ${Math.round((100 * messagesPerSecond) / before)} % of before; ${failed} failed`,
  );
}

// Node.js exits with code 0 when it waits for a promise that can never settle.
process.once('beforeExit', () => verdict(false, 'the program did not come to its end'));
const limits = { memoryMib: Number(values['memory-mib']), cores: CORES };
void withLimitedCluster(limits, SETTINGS, run).then(() => process.exit());
