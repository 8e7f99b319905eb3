/*
 * Follows docs/operate/migration.md while applications run: joins, switches, rolls back, switches
 * again, removes the old brokers, replaces the NameServers and secures the cluster. The argument names a scenario, and the
 * result is the `Outcome` of the applications. Tests start it in Linux namespaces.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { say } from '../../say.js';
import { Applications, type Outcome } from './applications.js';
import { workWithHosts } from './namespace.js';
import { cli, NewCluster, ok, spawnCli } from './new-cluster.js';
import { ACL_FILE, APP_USER, OLD_ADMIN, OldCluster } from './old-cluster.js';
import { type Scenario, SCENARIOS } from './scenarios.js';

const scenario: Scenario = SCENARIOS[process.argv[2] as keyof typeof SCENARIOS];
const old = new OldCluster(scenario);
const fresh = new NewCluster(scenario.replicas);
const applications = new Applications();
/** Clients with a short interval get a margin, because the machine may be busy. */
const intervalMs = scenario.routeIntervalMs === undefined ? 30_000 : 3 * scenario.routeIntervalMs;
const INTERVAL =
  scenario.routeIntervalMs === undefined ? [] : ['--route-interval', `${intervalMs}ms`];
/** Every producer here sends several times a second. */
const FINISH = [
  'finish',
  ...INTERVAL,
  '--quiet-period',
  `${Math.ceil((intervalMs * 7) / 6)}ms`,
  '--yes',
];
/** Each address of an application writes 11 lines in 10 minutes. */
const REFUSAL_LINES_MAX = 70;
const TIMEOUT_MS = 300_000;

/** Runs a step that must succeed, and prints its output. */
async function migrate(...words: string[]): Promise<string> {
  say(`> raftmq migrate ${words.join(' ')}`);
  const { code, stdout, stderr } = await cli('migrate', ...words);
  say(stderr + stdout);
  assert.equal(code, 0);
  return stdout;
}

/** In the scenario with faults, starts a step and kills it when it has printed such a line. */
async function interrupt(line: RegExp, words: readonly string[]): Promise<void> {
  if (scenario.hasFaults !== true) return;
  const step = spawnCli('migrate', ...words);
  let hasEnded = false;
  void step.ended.then(() => (hasEnded = true));
  const isDue = (): boolean => hasEnded || step.lines.some((one) => line.test(one));
  await waitFor(isDue, String(line), TIMEOUT_MS);
  step.kill();
  assert.equal(await step.ended, null, `the step had already ended:\n${step.lines.join('\n')}`);
  say(`killed raftmq migrate ${words.join(' ')} at ${String(line)}`);
}

/** Moves all topics. Later steps keep the order that the first switch of a topic has used. */
async function move(step: 'switch' | 'rollback', killAt: readonly RegExp[]): Promise<void> {
  const words = [step, '--all', ...INTERVAL, '--yes'];
  for (const line of killAt) await interrupt(line, words);
  await migrate(...words);
}

/** Kills the leader while a switch waits for the producers, and starts it again later. */
async function killLeaderDuringSwitch(): Promise<void> {
  const leader = await fresh.ready();
  const step = spawnCli(
    'migrate',
    'switch',
    '--topic',
    'plain',
    '--topic',
    'ordered',
    ...INTERVAL,
    '--yes',
  );
  const isSwitching = (): boolean =>
    step.lines.some((line) => /ordered.*previous route/.test(line));
  await waitFor(isSwitching, 'the sends have moved', TIMEOUT_MS);
  await pause(scenario.routeIntervalMs! * 1.5);
  await fresh.signal(leader, 'SIGKILL');
  const code = await step.ended;
  say(`killed the leader during:\n${step.lines.join('\n')}`);
  assert.equal(code, 0);
  await fresh.startBroker(leader);
  await fresh.ready();
}

/** Repeats `finish` until it names the next action, as an operator would. */
async function finishUntil(expected: RegExp): Promise<void> {
  let shown = '';
  const hasReached = async (): Promise<boolean> => {
    const { code, stdout, stderr } = await cli('migrate', ...FINISH);
    if (stdout !== shown) say(`> raftmq migrate finish\n${stderr}${(shown = stdout)}`);
    if (code === 0 && expected.test(stdout)) return true;
    return pause(intervalMs / 6, false);
  };
  await waitFor(hasReached, String(expected), TIMEOUT_MS);
}

async function replaceOldServers(): Promise<void> {
  const names = [...old.masters.keys()];
  if (scenario.hasFaults === true) {
    const isEmpty = async (): Promise<boolean> =>
      /This changes/.test((await cli('migrate', 'finish')).stderr);
    await waitFor(isEmpty, 'a broker is drained', TIMEOUT_MS);
  }
  await interrupt(/checking that nothing is written/, FINISH);
  await finishUntil(new RegExp(`You can stop ${names.join(', ')}:`));
  for (const name of names) await old.stop(name);
  for (const address of old.nameservers) {
    await pause(intervalMs);
    await finishUntil(new RegExp(`Stop the one at ${address},`));
    await old.stop(address);
    await fresh.startNameserver(address);
  }
  await pause(2 * intervalMs);
  await finishUntil(/Add .* to namesrvAddr/);
}

/** A single replica cannot restart without a pause, so its applications stop first. */
async function restartWithAddresses(): Promise<void> {
  const added = old.nameservers.map((address) => `  - ${address}\n`).join('');
  for (const host of fresh.hosts) {
    const file = fresh.settingsFile(host, 'broker');
    writeFileSync(file, readFileSync(file, 'utf8').replace('namesrvAddr:\n', `$&${added}`));
    await fresh.signal(host, 'SIGTERM');
    await fresh.startBroker(host);
    await fresh.ready();
  }
  await finishUntil(/The migration is complete/);
}

/** What the operator has chosen is no problem, and the last step does not lock the applications out. */
async function checkUnsecured(): Promise<void> {
  assert.doesNotMatch((await cli('doctor')).stdout, /would be refused|TLS|anonymous/);
  const refusals = fresh.logs().filter((line) => line.includes('call would be refused'));
  say(`${refusals.length} of ${fresh.logs().length} log lines are about anonymous clients`);
  assert(refusals.length <= REFUSAL_LINES_MAX * scenario.replicas);
  const { code, stderr } = await cli('init', 'secure');
  say(`> raftmq init secure\n${stderr}`);
  assert.equal(code, 1);
  assert.match(stderr, /a client at 10\.0\.\d\.\d is connected without TLS/);
  assert.equal(/an anonymous client at .* would be refused/.test(stderr), scenario.hasAcl !== true);
}

/** The applications have ended, and so need no TLS and no credentials. */
async function secure(): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const { code, stdout } = await cli('init', 'secure', '--quiet-period', '1s');
    if (code === 0) say(`> raftmq init secure\n${stdout}`);
    return code === 0 || pause(1_000, false);
  };
  await applications.kill();
  await old.stop('proxy');
  await waitFor(isDone, 'no client would be refused', TIMEOUT_MS);
  for (const host of fresh.hosts) {
    await fresh.signal(host, 'SIGTERM');
    await fresh.startBroker(host);
    await fresh.ready();
  }
  const settings = await ok('config', 'list', '--all');
  assert.match(settings, /^accessControl +start +all +enforce$/m);
  assert.match(settings, /^tlsMode +start +all +enforcing$/m);
  await assert.rejects(old.at(`${fresh.hosts[0]}:10911`).call('GET_BROKER_RUNTIME_INFO'));
}

async function run(): Promise<Outcome> {
  await old.start();
  await fresh.init(scenario.hasAcl === true ? 'authenticated' : 'anonymous');
  await fresh.start();
  if (scenario.hasAcl === true) {
    await ok('acl', 'import', ACL_FILE);
    Object.assign(process.env, {
      RAFTMQ_FROM_USER: OLD_ADMIN.accessKey,
      RAFTMQ_FROM_PASSWORD: OLD_ADMIN.secretKey,
      APP_USER: APP_USER.accessKey,
      APP_PASSWORD: APP_USER.secretKey,
    });
  }
  await applications.start(old, scenario);

  const from = ['--from', old.namesrvAddr];
  assert.match(await migrate('plan', ...from), /^ordered +UNSPECIFIED +\d+ +keep +ledger$/m);
  await interrupt(/copying the topics/, ['join', ...from, '--yes']);
  await migrate('join', ...from, '--yes');
  if (scenario.hasFaults === true) await killLeaderDuringSwitch();
  // Each key of this topic has two producers.
  await migrate('switch', '--topic', 'shared', '--order', 'strict', ...INTERVAL, '--yes');
  await move('switch', [/finding the new queues/]);
  // The old brokers must not forget the switch with their leader. A follower copies its topics every 10 s.
  if (scenario.hasDLedger === true) await pause(10_000).then(() => old.failOver());
  await move('rollback', [/has a backlog/, /sends are paused/, /shared: producers may/]);
  await move('switch', [/finding the new queues/, /sends are paused/, /shared: producers may/]);
  assert.match(await migrate('status'), /^plain +switched +raftmq-a +[1-9]/m);
  assert.match((await cli('migrate', 'finish')).stdout, /monthly has a backlog/);
  await checkUnsecured();
  await applications.toggleMonthly();
  await replaceOldServers();
  if (scenario.replicas > 1) await restartWithAddresses();
  // Nobody acknowledges a one-way send, so it may be lost with the leader.
  const outcome = await applications.stop((stream) => !scenario.hasFaults || stream !== 'oneway');
  await secure();
  say(JSON.stringify({ ...outcome, lost: outcome.lost.slice(0, 50) }, null, 1));
  return outcome;
}

workWithHosts(() => run().finally(() => say(applications.complaints.slice(-40).join('\n'))));
