/*
 * Runs the pods of the Kubernetes manifests as processes, each in its own network namespace, and
 * replaces them as a rolling update does, while the official Go, Java and Node.js SDKs send. Every
 * tenth message is a FIFO message.
 *
 *   npm run soak -- rolling-update [--rate 5000] [--manifests FILE] [--min-ready-seconds 30]
 *
 * Needs Linux, root, `ip`, `iptables`, Go, Java and Maven. For other manifests, use `helm template
 * raftmq deploy/helm/raftmq -n raftmq`. Exits with code 0 only if no send failed, the rate was
 * kept, and no message is missing. It leaves nothing behind except the logs of a failure.
 */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { BUDGETS } from '../budgets.js';
import { CHECKOUT } from '../checkout.js';
import { goSdk } from '../conformance/harness/go.js';
import { javaSdk } from '../conformance/harness/java.js';
import { nodeSdk } from '../conformance/harness/node.js';
import { type Sdk } from '../conformance/harness/sdk.js';
import { consumeAll } from './consume-all.js';
import { LocalPods } from './kubernetes/local-pods.js';
import { parseManifests } from './kubernetes/manifests.js';
import { output, secondsSince, verdict } from './programs.js';
import { say } from '../say.js';

const ENDPOINTS = 'raftmq.raftmq.svc.cluster.local:8081';
/** Each SDK's share of the rate. Go needs the least CPU, which clients and nine nodes share. */
const SHARES = new Map([
  [goSdk, 0.99],
  [javaSdk, 0.006],
  [nodeSdk, 0.004],
]);
/** The senders have no credentials. In audit mode, the brokers still check each request. */
const ANONYMOUS = ['--access-control=audit', '--allow-anonymous=true'];
const WARM_UP_MS = 10_000;

const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '5000' },
    manifests: { type: 'string', default: join(CHECKOUT, 'deploy', 'kubernetes', 'raftmq.yaml') },
    'min-ready-seconds': { type: 'string', default: '30' },
    // Internal: set when the program restarts itself in new namespaces.
    'isolated-in': { type: 'string' },
  },
});
const rate = Number(values.rate);

/** The program `steady` of an SDK, which prints a line for each send: `ok NUMBER MS`, or `failed NUMBER WHY`. */
class Sender {
  readonly sdk: Sdk;
  readonly acknowledged: string[] = [];
  readonly failures: string[] = [];
  longestMs = 0;
  readonly #child;
  readonly #ended: Promise<number | null>;

  constructor(sdk: Sdk, share: number) {
    this.sdk = sdk;
    const { command, args, env } = sdk.program('steady');
    const flags = [
      '--endpoints',
      ENDPOINTS,
      '--topic',
      'steady',
      '--rate',
      String(Math.ceil(rate * share)),
    ];
    this.#child = spawn(command, [...args, ...flags], {
      env: { ...process.env, ...env },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#ended = new Promise((resolve) => this.#child.on('close', resolve));
    createInterface(this.#child.stdout).on('line', (line) => {
      const [outcome, number, ms] = line.split(' ');
      if (outcome === 'failed') this.failures.push(`${new Date().toISOString()} ${line}`);
      if (outcome !== 'ok') return;
      this.acknowledged.push(`${sdk.id} ${number!}`);
      this.longestMs = Math.max(this.longestMs, Number(ms));
    });
  }

  async finish(): Promise<void> {
    this.#child.stdin.end();
    const code = await this.#ended;
    const { sdk, acknowledged, failures, longestMs } = this;
    verdict(
      code === 0 && failures.length === 0,
      `${sdk.column}: ${acknowledged.length} sent, ${failures.length} failed, the longest took ${longestMs} ms`,
    );
    for (const failure of [...failures.slice(0, 3), ...failures.slice(3).slice(-3)])
      say(`  ${failure}`);
  }
}

async function update(folder: string): Promise<void> {
  await output('hostname', 'clients');
  const pods = new LocalPods(
    parseManifests(readFileSync(values.manifests, 'utf8')),
    folder,
    ANONYMOUS,
  );
  await pods.start();
  say(`all pods are ready after ${secondsSince(0).toFixed(1)} s`);
  await pods.raftmq('topic', 'create', 'steady');
  await pods.raftmq('topic', 'create', 'steady-ordered', '--type', 'FIFO');
  const senders = [...SHARES].map(([sdk, share]) => new Sender(sdk, share));
  await waitFor(
    () => senders.every(({ acknowledged }) => acknowledged.length > 0),
    'all SDKs send',
  );
  await pause(WARM_UP_MS);

  const sent = (): number =>
    senders.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
  const [startMs, sentBefore] = [performance.now(), sent()];
  await pods.roll(Number(values['min-ready-seconds']));
  const seconds = secondsSince(startMs);
  const reached = Math.round((sent() - sentBefore) / seconds);
  verdict(
    (100 * reached) / rate >= BUDGETS.rollingUpdateSendsPercentMin,
    `all pods replaced in ${seconds.toFixed(0)} s, at ${reached} messages/s of ${rate}`,
  );
  await Promise.all(senders.map((sender) => sender.finish()));

  const missing = new Set(senders.flatMap(({ acknowledged }) => acknowledged));
  for (const topic of ['steady', 'steady-ordered'])
    await consumeAll(ENDPOINTS, 'readers', topic, ({ body }) =>
      missing.delete(body.toString().trimEnd()),
    );
  verdict(missing.size === 0, `${missing.size} of ${sent()} acknowledged messages are missing`);
  say(await pods.raftmq('raft', 'status'));
}

/** Builds the senders, and restarts this program in namespaces that isolate it from the host. */
function isolate(): number {
  if (process.getuid?.() !== 0) throw new Error('network namespaces need root: run it with sudo');
  for (const sdk of SHARES.keys()) sdk.prepare();
  const folder = mkdtempSync(join(tmpdir(), 'raftmq-pods-'));
  const namespaces = ['--net', '--mount', '--uts', '--pid', '--mount-proc', '--kill-child'];
  const { status } = spawnSync(
    'unshare',
    [...namespaces, ...process.argv, '--isolated-in', folder],
    { stdio: 'inherit' },
  );
  if (status === 0) rmSync(folder, { recursive: true });
  else say(`logs and volumes are in ${folder}`);
  return status ?? 1;
}

if (values['isolated-in'] === undefined) process.exit(isolate());
// The first process of a PID namespace ignores signals for which it has no handler.
process.on('SIGINT', () => process.exit(1));
void update(values['isolated-in']).then(() => process.exit());
