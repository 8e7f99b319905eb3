/* What a replica without a leader tells an operator, and what it keeps from a user that it should not have. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { TestCa } from '@raftmq/base/testing';
import { AdminClient, type Diagnosis } from '@raftmq/client';
import { adminApi } from '../../../packages/broker/src/api/admin/admin-service.js';
import { call, startTestConsole } from '../../harness/console-client.js';
import { ADMIN, sendRequest } from '../../harness/grpc-caller.js';
import {
  autoClose,
  createCluster,
  credentialsOf,
  raftmqInProcess,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterOptions,
} from '../../harness/index.js';
import { reservePorts } from '../../harness/ports.js';

const CANNOT_CHECK = /^UNAVAILABLE: this broker cannot check credentials now/;

function start(options: ClusterOptions = {}): Promise<Cluster> {
  const settings = { forwardHoldMs: 200, electionTimeoutMs: '1s', ...options.settings };
  return startCluster({ secure: true, replicas: 3, ...options, settings });
}

/** The codes of the findings that say whether one replica runs. */
function presenceOf({ findings }: Diagnosis, nodeId: number): string[] {
  const codes = ['replica-down', 'replica-refuses', 'address-unreachable', 'not-examined'];
  return findings.flatMap(({ code, nodeIds }) =>
    codes.includes(code) && nodeIds.includes(nodeId) ? code : [],
  );
}

/** Runs a command again with the flag that its output advises. */
function followAdvice(cluster: Cluster, command: string, output: string): Promise<string> {
  expect(output).toContain('--cluster-secret-file FILE');
  return cluster.transcript(`${command} --cluster-secret-file ${cluster.secretFile}`);
}

async function overviewOf(cluster: Cluster, user: string): Promise<Diagnosis> {
  const api = `${await startTestConsole(cluster)}/api/v1`;
  const body = { user, password: credentialsOf(user).secretKey };
  const login = await call(api, 'POST /session', { body });
  expect(login.outcome).toBe('200');
  const headers = { cookie: login.headers['set-cookie']![0]!.split(';')[0]! };
  return (await call(api, 'GET /overview', { headers })).json.health as Diagnosis;
}

test('only the report of a replica accepts outdated users without a stated reason', () => {
  const reads = adminApi.acceptOutdatedUsers!.filter(
    (name) => !adminApi.auditOf!(name)?.recordsClients,
  );
  expect(reads.sort()).toEqual([
    'GetHealth',
    'GetLastKnownIdentity',
    'GetRaftStatus',
    'GetScrubStatus',
    'ListBrokerGroups',
  ]);
});

test('a replica that starts alone after a crash reports to its newest user', async () => {
  const settings = { checkpointIntervalMs: '10m', stateFlushIntervalMs: '1h' };
  const cluster = await start({ processes: true, nameserver: true, settings });
  const node = cluster.node(0);
  const checkpoints = () => node.metric('raftmq_state_checkpoints_total');
  await cluster.converged();
  const before = await checkpoints();
  await cluster.addUser({ name: 'newest', type: 'Super' });
  await cluster.eventually('a checkpoint follows', async () => (await checkpoints()) > before);
  await Promise.all(cluster.brokers().map((broker) => broker.kill()));
  await node.start();

  const status = await cluster.eventually('the replica responds', async () => {
    const { code, stdout } = await cluster.cli('raft status', 'newest');
    return code === 0 && stdout;
  });
  expect(status).toMatch(/^broker-a +\d+ +0 +[a-z-]+( \(.*\))? +\d+/m);
  for (const diagnosis of [
    JSON.parse((await cluster.cli('doctor --json', 'newest')).stdout) as Diagnosis,
    await overviewOf(cluster, 'newest'),
  ]) {
    expect([0, 1].map((id) => presenceOf(diagnosis, id))).toEqual([[], ['replica-down']]);
    expect(diagnosis.nodes[0]).toMatchObject({ up: true, facts: { version: expect.any(String) } });
  }

  // A wrong password looks like an unknown user, and either may be newer than the replica's users.
  const wrong = { accessKey: 'newest', secretKey: 'dummy-wrong' };
  for (const credentials of [wrong, credentialsOf('ghost')])
    expect(await cluster.grpc(node, credentials).outcome('GetHealth', {}, ADMIN)).toMatch(
      CANNOT_CHECK,
    );
});

test('a replica without users is shown as running, and learns them from a peer', async () => {
  const cluster = await start({ nameserver: true });
  const empty = cluster.node(0);
  const intact = cluster.node(1);
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  rmSync(empty.dataDir, { recursive: true });
  await empty.start();

  const admin = cluster.adminAt(cluster.nameserver);
  const diagnosis = await cluster.eventually('the replica is registered', async () => {
    const found = await admin.cluster.diagnose();
    return found.nodes.some(({ up }) => up) && found;
  });
  expect(presenceOf(diagnosis, 0)).toEqual(['replica-refuses']);
  expect(diagnosis.nodes[0]).toMatchObject({
    up: true,
    refusal: expect.stringContaining('cannot check'),
  });

  const namesrv = `--namesrv ${cluster.nameserver.grpc}`;
  const status = await cluster.transcript(`raft status ${namesrv}`);
  expect(status).toMatch(/^broker-a +\d+ +0 +running \(refuses this client\) +- /m);
  expect(await followAdvice(cluster, `raft status ${namesrv}`, status)).toMatch(/lost its disk/);
  for (const command of [`doctor ${namesrv}`, 'doctor']) {
    const output = await cluster.transcript(command);
    expect(output).toMatch(/runs.* but refuses this client/);
    expect(await followAdvice(cluster, command, output)).toMatch(
      /\[recovering\] broker-a replica 0/,
    );
  }

  await intact.start();
  await cluster.eventually('the replica has learned the users', async () => {
    expect(presenceOf(await admin.cluster.diagnose(), 0)).toEqual([]);
    return true;
  });
});

test('a deleted user gets only the report from a replica that missed the deletion', async () => {
  const cluster = await start({ users: [{ name: 'leaver', type: 'Super' }] });
  await cluster.createTopic('salaries');
  const node = await cluster.follower();
  const others = cluster.brokers().filter((other) => other !== node);
  await cluster.converged();
  await node.stop();
  await cluster.eventually('the deletion', () => cluster.admin.access.deleteUser('leaver'));
  await Promise.all(others.map((other) => other.stop()));
  await node.start({ resetAdmin: 'true' });
  for (let i = 0; i < 5; i++)
    await cluster.grpc(node, null).outcome('SendMessage', sendRequest('salaries'));

  const leaver = cluster.grpc(node, credentialsOf('leaver'));
  const report = await cluster.as('leaver').cluster.diagnose();
  expect(report.findings.map(({ code }) => code)).toContain('users-unknown');
  expect(JSON.stringify(report)).not.toMatch(/salaries|anonymous|resetAdmin/);
  for (const method of [
    'GetHistory',
    'ListSettings',
    'GetDebugInfo',
    'ListRefusals',
    'ListClients',
    'ListTopics',
    'ListUsers',
    'StartScrub',
    'PromoteSlave',
    'AcceptLoss',
  ])
    expect(await leaver.outcome(method, {}, ADMIN)).toMatch(CANNOT_CHECK);
  expect(await leaver.outcome('SendMessage', sendRequest('salaries'))).toMatch(/^50002/);

  // The operator pays for that, and is told how to get the rest.
  const findings = await cluster.transcript('doctor');
  expect(findings).toContain('[findings-withheld]');
  expect(await followAdvice(cluster, 'doctor', findings)).toMatch(/client at [^]*resetAdmin/);
  const bundle = (name: string) => `debug bundle --output ${join(cluster.directory, name)}`;
  const refused = await cluster.transcript(bundle('refused.tar.gz'));
  expect(refused).toContain(': 0 nodes');
  expect(await followAdvice(cluster, bundle('signed.tar.gz'), refused)).toContain(': 1 node,');

  // A peer that runs passes the deletion on, even if the two cannot reach their Raft ports.
  await node.stop();
  for (const one of [others[0]!, node])
    await one.start({ raftPort: autoClose(await reservePorts()).raft });
  await cluster.eventually('the replica has learned the deletion', async () => {
    const caller = cluster.grpc(node, credentialsOf('leaver'));
    return CANNOT_CHECK.test(await caller.outcome('GetHealth', {}, ADMIN));
  });
});

test('a replica whose users are outdated withholds names, but a slave without its master does not', async () => {
  for (const [options, isWithheld] of [
    [{}, true],
    [{ pair: 'ASYNC_MASTER' }, false],
  ] as const) {
    const cluster = await start(options);
    const node = cluster.node(1);
    await cluster.converged();
    await cluster.waitForLogin('admin');
    for (let i = 0; i < 5; i++)
      await cluster.grpc(node, credentialsOf('payroll')).outcome('SendMessage', sendRequest('t'));
    const diagnose = () => cluster.adminAt(node).cluster.diagnose();
    expect(JSON.stringify(await diagnose())).toContain('payroll');
    await Promise.all(cluster.brokers().flatMap((other) => (other === node ? [] : other.stop())));
    // Only a slave refuses changes while it still serves reads.
    await cluster.eventually('the users are no longer current', async () =>
      CANNOT_CHECK.test(await cluster.grpc(node).outcome('StartScrub', {}, ADMIN)),
    );
    expect(JSON.stringify(await diagnose()).includes('payroll')).toBe(!isWithheld);
    await cluster.stop();
  }
});

test('a replica that refuses a connection because of TLS is shown as running', async () => {
  const directory = temporaryDirectory();
  const ca = new TestCa(directory);
  const cluster = await createCluster({ replicas: 3, settings: ca.nodeSettings() });
  const stranger = new TestCa(directory, { name: 'stranger' });
  await cluster.start();
  const tls = { rootCertificatesFile: ca.file };
  const node = cluster.node(2);
  for (const [settings, options, reason] of [
    [{ tlsMode: 'enforcing', tlsMetricsMode: 'disabled' }, {}, /requires TLS/],
    [stranger.nodeSettings('other'), { tls }, /--tls-ca/],
  ] as const) {
    await node.stop();
    await node.start(settings);
    const admin = autoClose(new AdminClient({ ...cluster.clientOptions, ...options }));
    expect(presenceOf(await admin.cluster.diagnose(), 2)).toEqual(['replica-refuses']);
    const [status] = await admin.cluster.raftStatus();
    expect(status!.replicas[2]).toMatchObject({ up: true, refusal: expect.stringMatching(reason) });
    await node.stop();
    expect(presenceOf(await admin.cluster.diagnose(), 2)).toEqual(['replica-down']);
  }
});

test('a change that is signed with the cluster secret is audited once, and only the flag signs', async () => {
  const cluster = await start();
  const { grpc } = await cluster.follower();
  const create = (file: string) =>
    cluster.transcript(`topic create orders --endpoints ${grpc} --cluster-secret-file ${file}`);
  expect(await create(cluster.secretFile)).toMatch(/^0 /);
  const variables = { RAFTMQ_ENDPOINTS: grpc, RAFTMQ_CLUSTER_SECRET_FILE: cluster.secretFile };
  expect((await raftmqInProcess(['topic', 'list'], variables)).stderr).toContain('credentials');
  const otherFile = join(cluster.directory, 'other-secret');
  writeFileSync(otherFile, 'another-dummy-secret-0123456789abcdef');
  expect(await create(otherFile)).toMatch(/^1 .*does not accept the secret.*\n$/);
  expect(
    await cluster.transcript(`topic list --user admin --cluster-secret-file ${otherFile}`),
  ).toMatch(/^2 .*cannot be used together/);
  const { events } = await cluster.admin.audit.list({ action: 'PutTopic', kind: 'change' });
  const { id: nodeId } = await cluster.leader();
  expect(events).toMatchObject([{ user: '(cluster secret)', resource: 'Topic:orders', nodeId }]);
});
