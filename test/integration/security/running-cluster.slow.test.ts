/*
 * Follows "Secure a running cluster" in docs/operate/security.md while the official Node.js SDK
 * sends. Then scans the secured cluster, and searches everything that it produced for passwords.
 * The tests build on each other.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, expect, test } from '@jest/globals';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { CHECKOUT } from '../../checkout.js';
import {
  createCluster,
  onCleanup,
  raftmqInProcess,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
  type Settings,
} from '../../harness/index.js';
import { PUBLIC_REQUESTS, scan } from './port-scan.js';

const TOPIC = 'payments';
const PASSWORDS = { admin: 'dummy-admin-password-4711', shop: 'dummy-shop-password-0815' };

const directory = temporaryDirectory();
const ca = new TestCa(directory);
const tls = { rootCertificatesFile: ca.file };
let cluster: Cluster;
/** The output of all commands. */
const printed: string[] = [];

function secretFile(name: string, secret: string): string {
  writeFileSync(join(directory, name), secret, { mode: 0o600 });
  return join(directory, name);
}

const clusterSecret = randomBytes(32).toString('hex');
const all = { clusterSecretFile: secretFile('secret', clusterSecret), ...ca.nodeSettings() };
const adminPasswordFile = secretFile('admin', PASSWORDS.admin);

/** The official SDK. It sends at a steady rate, and retries only as the SDK does by default. */
class Sender {
  readonly failures: string[] = [];
  acknowledged = 0;
  readonly #child;
  readonly #ended: Promise<unknown>;

  constructor(variables: Readonly<Record<string, string>>, ...flags: string[]) {
    const program = join(CHECKOUT, 'test', 'conformance', 'node-sdk', 'steady.cjs');
    const args = ['--endpoints', cluster.node().grpc, '--topic', TOPIC, '--rate', '50', ...flags];
    this.#child = spawn(process.execPath, [program, ...args], {
      env: { ...process.env, GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: ca.file, ...variables },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#ended = once(this.#child, 'close');
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      if (line.startsWith('ok ')) this.acknowledged++;
      if (line.startsWith('failed ')) this.failures.push(line);
    });
    onCleanup(() => this.#child.kill('SIGKILL'));
  }

  async sendsMore(): Promise<void> {
    const goal = this.acknowledged + 20;
    await waitFor(() => this.acknowledged >= goal, 'more sends are acknowledged');
  }

  async stop(): Promise<void> {
    this.#child.stdin.end();
    await this.#ended;
  }
}

async function run(line: string, isSecured = true): Promise<string> {
  const flags = ['--endpoints', cluster.endpoints];
  const { code, stdout, stderr } = await raftmqInProcess(
    [...line.split(' '), ...flags, ...(isSecured ? ['--tls-ca', ca.file] : [])],
    isSecured ? { RAFTMQ_USER: 'admin', RAFTMQ_PASSWORD: PASSWORDS.admin } : {},
  );
  printed.push(stdout, stderr);
  if (code !== 0) throw new Error(`raftmq ${line}: ${stderr}${stdout}`);
  return stdout;
}

async function withAdmin<T>(work: (admin: AdminClient) => Promise<T>): Promise<T> {
  const credentials = { accessKey: 'admin', secretKey: PASSWORDS.admin };
  const admin = new AdminClient({ endpoints: cluster.endpoints, credentials, tls });
  return work(admin).finally(() => admin.close());
}

/** Restarts one node at a time, and waits until it is ready. */
async function rollingRestart(settings: { all: Settings; brokers?: Settings }): Promise<void> {
  await cluster.nameserver.restart(settings.all);
  for (const node of cluster.brokers())
    await node.restart({ ...settings.all, ...settings.brokers });
}

/** Every port of a node, except the metrics port. */
function portsOf({
  kind,
  ports,
}: ClusterNode): (readonly [role: typeof kind | 'raft', port: number])[] {
  if (kind === 'namesrv') return [[kind, ports.grpc]];
  const clientPorts = [ports.grpc, ports.remoting, ports.remoting - 2];
  return [...clientPorts.map((port) => [kind, port] as const), ['raft', ports.raft]];
}

beforeAll(async () => {
  const settings = { logLevel: 'debug' };
  cluster = await createCluster({
    replicas: 3,
    processes: true,
    recordTraffic: true,
    nameserver: settings,
    settings,
  });
  for (const node of cluster.brokers())
    node.settings = { ...node.settings, remotingPort: node.ports.remoting };
  await cluster.start();
  await run(`topic create ${TOPIC}`, false);
  await run(`topic create ${TOPIC}-ordered --type FIFO`, false);
  await run(`group create ${TOPIC}`, false);
});

test('an open cluster becomes a secured one with TLS, and no send with credentials fails', async () => {
  const credentials = { ACCESS_KEY: 'shop', SECRET_KEY: PASSWORDS.shop };
  const plaintext = new Sender(credentials);
  await plaintext.sendsMore();
  await rollingRestart({ all: { ...all, trustUnsignedBrokers: true } });
  await rollingRestart({ all, brokers: { tlsOutgoing: true } });
  const brokers = { tlsOutgoing: true, adminPasswordFile };
  await rollingRestart({ all, brokers: { ...brokers, accessControl: 'audit' } });

  await expect(run('audit refusals')).rejects.toThrow(/shop .*would-refuse/);
  await run(`user create shop --new-password-file ${secretFile('shop', PASSWORDS.shop)}`);
  await run(`acl grant shop --role producer --topic ${TOPIC}*`);
  const encrypted = new Sender(credentials, '--tls');
  await encrypted.sendsMore();
  await plaintext.stop();

  await rollingRestart({
    all: { ...all, tlsMode: 'enforcing' },
    brokers: { ...brokers, accessControl: 'enforce' },
  });
  await encrypted.sendsMore();
  await encrypted.stop();

  expect([...plaintext.failures, ...encrypted.failures]).toEqual([]);
  const sizes = await withAdmin((admin) => admin.copies.describe({ withOffsets: false }));
  const stored = sizes
    .flatMap(({ topics }) => topics.filter(({ topic }) => topic.name.startsWith(TOPIC)))
    .flatMap(({ queues }) => queues)
    .reduce((sum, { maxOffset }) => sum + maxOffset, 0);
  expect(stored).toBe(plaintext.acknowledged + encrypted.acknowledged);
});

test('without credentials, only what the guide lists is served, and nothing changes', async () => {
  const state = (): Promise<unknown> =>
    withAdmin(async (admin) => ({
      digest: await waitFor(async () => {
        const [group] = await admin.cluster.raftStatus();
        const digests = new Set(group!.replicas.map(({ digest }) => digest));
        return digests.size === 1 && [...digests][0];
      }, 'the replicas agree'),
      topics: await admin.topics.list(),
      users: await admin.access.listUsers(),
    }));
  const before = await state();
  const expected = PUBLIC_REQUESTS;
  const guide = readFileSync(join(CHECKOUT, 'docs/operate/security.md'), 'utf8');
  for (const name of Object.values(expected).flat()) expect(guide).toContain(`\`${name}\``);
  for (const [role, port] of cluster.nodes.flatMap(portsOf)) {
    const address = `127.0.0.1:${port}`;
    const { served, refusals } = await scan(address, tls, TOPIC);
    expect({ role, served: served.sort() }).toEqual({
      role,
      served: expected[role as keyof typeof expected],
    });
    expect(refusals.filter((text) => /shop|payments-ordered|node \d/.test(text))).toEqual([]);
    expect((await scan(address, null, TOPIC)).served).toEqual([]);
  }
  for (const { metrics: address } of cluster.nodes) {
    const statusOf = async (path: string): Promise<boolean> =>
      (await fetch(`http://${address}${path}`)).ok;
    const paths = ['/livez', '/readyz', '/metrics', '/'];
    expect(await Promise.all(paths.map(statusOf))).toEqual([true, true, false, false]);
  }
  expect(await state()).toEqual(before);
});

test('no password is in data directories, backups, logs, command output or captured traffic', async () => {
  await run(`backup --to ${join(cluster.directory, 'backup')}`);
  for (const line of ['config list --advanced', 'user list --json', 'audit --json'])
    await run(line);
  const files = readdirSync(cluster.directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(cluster.directory, name))
    .filter((path) => statSync(path).isFile());
  const places = new Map<string, Buffer>([
    ...files.map((path) => [path, readFileSync(path)] as const),
    ...cluster.traffic.streams.map(
      ({ chunks }, i) => [`connection ${i}`, Buffer.concat(chunks)] as const,
    ),
    [
      'commands',
      Buffer.from(
        [...printed, JSON.stringify([all, cluster.nodes.map(({ settings }) => settings)])].join(
          '\n',
        ),
      ),
    ],
  ]);
  const holding = (text: string): string[] => {
    const bytes = Buffer.from(text);
    const forms = [text, bytes.toString('hex'), bytes.toString('base64').slice(0, -4)];
    return [...places]
      .filter(([, content]) => forms.some((form) => content.includes(form)))
      .map(([place]) => place);
  };
  // The search works: it finds a message body in the traffic before TLS, in a log and in a backup.
  const bodies = holding('node 1'.padEnd(32)).join('\n');
  for (const place of ['connection', 'broker-a-0', 'backup']) expect(bodies).toContain(place);
  for (const secret of [...Object.values(PASSWORDS), clusterSecret])
    expect(holding(secret)).toEqual([]);
});
