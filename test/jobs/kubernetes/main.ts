/*
 * Runs the Helm chart on a real Kubernetes, with security on, while the official Node.js SDK and the
 * Java remoting client send. After each scenario of `scenarios.ts`, every acknowledged message must
 * be delivered, and no broker group may have been without a leader for longer than an election.
 *
 *   npm run soak -- kubernetes [SCENARIO...] [--keep]
 *
 * Docker builds the image from `deploy/Dockerfile`.
 *
 * By default, `cluster.sh` starts a cluster on this machine. To use the cluster in KUBECONFIG
 * instead, set RAFTMQ_TEST_LOAD_IMAGE to the command that imports an image archive on all its nodes,
 * such as `kind load image-archive`. That cluster must be disposable, because the test drains its
 * nodes. It needs exactly three schedulable nodes, and local volumes with allowVolumeExpansion.
 *
 * With `--keep`, the cluster and the main installation remain, and a later run continues with them.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { BUDGETS } from '../../budgets.js';
import { CHECKOUT } from '../../checkout.js';
import { say } from '../../say.js';
import { buildImage, docker } from '../../soak/docker/containers.js';
import { secondsSince, verdict } from '../../soak/programs.js';
import { runTool } from '../../tools.js';
import { clientsImage, pauseImage } from './images.js';
import { Installation, run, until, type Site } from './installation.js';
import { acknowledged, expectReceived, SCENARIOS, type Scenario } from './scenarios.js';

const SCRIPT = join(CHECKOUT, 'test', 'jobs', 'kubernetes', 'cluster.sh');

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { keep: { type: 'boolean' } },
});

async function startMain(main: Installation): Promise<void> {
  // Five replicas have to fit on three nodes.
  if (!(await main.exists())) await main.install('--set=spread=preferred', '--wait');
  else if ((await main.field('pod/node', '.status.phase')) === 'Running') return;
  await Promise.all([main.startNode('billing'), main.startJava(250)]);
  await clientsSend(main);
  const health = `http://raftmq-console.${main.domain}:8080/healthz`;
  const script = `fetch('${health}').then(({ ok }) => process.exit(ok ? 0 : 1))`;
  await main.kubectl('exec', 'node', '--', 'node', '-e', script);
}

async function clientsSend(main: Installation): Promise<void> {
  const nowMs = Date.now();
  for (const client of ['node', 'java'] as const)
    await until(`the ${client} client sends`, async () =>
      (await main.events(client, 'sent')).some(({ atMs }) => atMs > nowMs),
    );
}

/** The longest time without a leader since `startMs`. A removed broker group does not count. */
async function leaderlessMs(main: Installation, startMs: number): Promise<number> {
  const events = (await main.events('node')).filter(({ atMs }) => atMs >= startMs);
  const durations = events.map(({ event, subject, atMs }, i) => {
    if (event !== 'leaderless') return 0;
    const end = events.slice(i).find((one) => one.event === 'led' && one.subject === subject);
    return (end?.atMs ?? (subject === 'broker-c' ? atMs : Date.now())) - atMs;
  });
  return Math.max(0, ...durations);
}

async function check(name: string, scenario: Scenario, main: Installation, startMs: number) {
  await main.settle();
  await clientsSend(main);
  const sent = await acknowledged(main);
  await expectReceived(main, sent);
  say(`  all ${sent.length} acknowledged messages delivered`);
  for (const client of ['node', 'java'] as const) {
    const failed = (await main.events(client, 'failed')).filter(({ atMs }) => atMs >= startMs);
    const first = failed[0] === undefined ? '' : `, first ${failed[0].subject} ${failed[0].detail}`;
    const finding = `${name}: ${failed.length} sends of the ${client} client failed${first}`;
    if (scenario.failsNoSend) verdict(failed.length === 0, finding);
    else say(`  ${finding}`);
  }
  const longestMs = await leaderlessMs(main, startMs);
  // When all pods were deleted, the watcher must notice: that shows that it works.
  verdict(
    longestMs > BUDGETS.kubernetesLeaderlessMsMax === (scenario.stopsGroups === true),
    `${name}: at most ${longestMs} ms without a leader`,
  );
}

async function runAll(site: Site, names: readonly string[]): Promise<void> {
  const main = new Installation(site, 'raftmq-test');
  for (const name of names) {
    const scenario = SCENARIOS[name]!;
    const beganMs = performance.now();
    try {
      if (!scenario.isSeparate) await startMain(main);
      else if (!values.keep) await main.remove();
      const startMs = Date.now();
      await scenario.run(main, site);
      if (!scenario.isSeparate) await check(name, scenario, main, startMs);
      say(`  ${name} took ${secondsSince(beganMs).toFixed(0)} s`);
    } catch (error) {
      verdict(false, `${name}: ${inspect(error)}`);
      return say(await run('kubectl', ['get', 'pods', '--all-namespaces', '-o=wide']));
    }
  }
  if (!values.keep) await main.remove();
}

async function start(): Promise<void> {
  const unknown = positionals.find((name) => !(name in SCENARIOS));
  if (unknown !== undefined)
    throw new Error(`there is no scenario ${unknown}: use ${Object.keys(SCENARIOS).join(', ')}`);
  let load = process.env['RAFTMQ_TEST_LOAD_IMAGE'];
  if ((load === undefined) !== (process.env['KUBECONFIG'] === undefined))
    throw new Error(
      'set both KUBECONFIG and RAFTMQ_TEST_LOAD_IMAGE for an existing cluster, or neither',
    );
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-kubernetes-'));
  const cluster = join(directory, 'cluster');
  process.on('SIGINT', () => process.exit(1)).on('SIGTERM', () => process.exit(1));
  process.on('exit', () => {
    if (values.keep) return;
    runTool('bash', [SCRIPT, 'down', cluster]);
    rmSync(directory, { recursive: true });
  });
  const product = { name: await buildImage(), archive: join(directory, 'raftmq.image') };
  await docker('save', '--output', product.archive, product.name);
  const clients = clientsImage(directory);
  const images = [product, clients];
  if (load === undefined) {
    await run('bash', [SCRIPT, 'up', cluster]);
    load = `bash '${SCRIPT}' load '${cluster}'`;
    images.push(pauseImage(directory));
    process.env['PATH'] = `${cluster}/bin${delimiter}${process.env['PATH']!}`;
    if (values.keep)
      say(
        `To continue: PATH=${cluster}/bin:$PATH KUBECONFIG=${cluster}/kubeconfig RAFTMQ_TEST_LOAD_IMAGE="${load}"`,
      );
  }
  for (const { archive } of images) await run('sh', ['-c', `${load} "$0"`, archive]);
  const site: Site = {
    directory,
    productImage: product.name,
    clientsImage: clients.name,
    setLink: (node, state) => run('bash', [SCRIPT, 'link', cluster, node, state]),
  };
  const checks = Object.keys(SCENARIOS).filter((name) => !SCENARIOS[name]!.isMeasurement);
  await runAll(site, positionals.length > 0 ? positionals : checks);
}

void start();
