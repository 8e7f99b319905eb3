/* Users in a cluster whose brokers come and go: several broker groups, backups and lost secrets. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadConfig, silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { AdminClient } from '@raftmq/client';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { raftmq } from '@raftmq/simulator';
import { startBroker } from '../local-group.js';
import { awaitLogin, CLUSTER_SECRET, credentialsOf, securedFlags } from '../secured.js';
import { CHECKOUT } from '../../checkout.js';

type Flags = Readonly<Record<string, string>>;

const NEW_SECRET = 'another-dummy-secret-0123456789abcdef';
const LAUNCHER = join(CHECKOUT, 'packages/cli/bin/raftmq.js');
const closers: (() => unknown)[] = [];
let directory: string;
let secured: Flags;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-users-'));
  secured = securedFlags(directory);
});
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
  rmSync(directory, { recursive: true, force: true });
});

async function start(name: string, flags: Flags = {}): Promise<Broker> {
  const dataDir = join(directory, name);
  const broker = await startBroker({ ...secured, brokerGroup: name, dataDir, ...flags });
  closers.push(() => broker.stop());
  return broker;
}

function clientOf(endpoints: string, credentials = credentialsOf('admin')): AdminClient {
  const admin = new AdminClient({ endpoints, credentials });
  closers.push(() => admin.close());
  return admin;
}

/** The first definite result of a login. */
function canLogIn({ grpcAddress }: Broker, credentials = credentialsOf('app')): Promise<string> {
  const { access } = clientOf(grpcAddress, credentials);
  return waitFor(
    () =>
      access.whoAmI().then(
        () => 'yes',
        ({ code }: { code: string }) => (code === 'UNAUTHORIZED' ? 'no' : undefined),
      ),
    'the broker has its users',
  );
}

const app = { name: 'app', password: credentialsOf('app').secretKey };

test('broker groups share users, and a restored backup does not revive a deleted one', async () => {
  const flags = { host: '127.0.0.1', port: '0', metricsPort: '0', stopTimeoutMs: '0' };
  const clusterSecretFile = secured['clusterSecretFile']!;
  const settings = loadConfig(namesrvSettings, { flags: { ...flags, clusterSecretFile } });
  const namesrv = new Namesrv(settings, silentLogger);
  await namesrv.start();
  closers.push(() => namesrv.stop());
  const common = { namesrvAddr: `127.0.0.1:${namesrv.port}` };
  const a = await start('broker-a', common);
  await awaitLogin(a.grpcAddress);
  const b = await start('broker-b', common);
  await awaitLogin(b.grpcAddress);
  const { access } = clientOf(a.grpcAddress);
  expect(await access.createUser(app)).toEqual({ warnings: [] });
  expect(await canLogIn(b)).toBe('yes');
  await access.createUser({ name: 'kept', password: credentialsOf('kept').secretKey });

  const [backup, dataDir] = [join(directory, 'backup'), join(directory, 'restored')];
  const variables = { RAFTMQ_USER: 'admin', RAFTMQ_PASSWORD: credentialsOf('admin').secretKey };
  const args = ['--to', backup, '--endpoints', b.grpcAddress, '--broker-group', 'broker-b'];
  expect(await raftmq(['backup', ...args], variables)).toMatchObject({ code: 0 });
  await b.stop();
  expect(await access.deleteUser('app')).toEqual({
    warnings: [expect.stringContaining('broker group broker-b did not respond')],
  });
  expect(await raftmq(['restore', '--from', backup, '--data-dir', dataDir])).toMatchObject({
    code: 0,
  });
  const restored = await start('broker-b', { ...common, dataDir });
  expect([await canLogIn(restored), await canLogIn(a)]).toEqual(['no', 'no']);
  expect(await canLogIn(restored, credentialsOf('kept'))).toBe('yes');
});

test('passwords follow a rotation of the secret, and resetAdmin recovers from its loss', async () => {
  let broker = await start('broker-a');
  await awaitLogin(broker.grpcAddress);
  await clientOf(broker.grpcAddress).access.createUser(app);
  const restart = async (secrets: readonly string[], flags?: Flags): Promise<AdminClient> => {
    await broker.stop();
    writeFileSync(secured['clusterSecretFile']!, secrets.join('\n'));
    broker = await start('broker-a', flags);
    await canLogIn(broker);
    return clientOf(broker.grpcAddress);
  };
  const { access } = await restart([NEW_SECRET, CLUSTER_SECRET]);
  await waitFor(async () => (await access.passwordKeys()).canRemoveSecondSecret, 're-encryption');
  await restart([NEW_SECRET]);
  expect(await canLogIn(broker)).toBe('yes');

  await restart([CLUSTER_SECRET]);
  expect(await canLogIn(broker, credentialsOf('admin'))).toBe('no');
  const admin = await restart([CLUSTER_SECRET], { resetAdmin: 'true' });
  const { findings } = await admin.cluster.diagnose();
  expect(findings).toMatchObject([
    { code: 'passwords-unreadable', parameters: { users: 'app' } },
    { code: 'admin-reset' },
  ]);
  await admin.access.updateUser('app', app);
  expect(await canLogIn(broker)).toBe('yes');
});

test('1,000 users, one of them with 1,000 entries, are listed in pages after a restart', async () => {
  const broker = await start('broker-a');
  await awaitLogin(broker.grpcAddress);
  const { access } = clientOf(broker.grpcAddress);
  const names = Array.from({ length: 1_000 }, (_, i) => `tenant-${1_000 + i}`);
  const pub = (name: string) => ({ resource: `Topic:${name}`, actions: ['Pub' as const] });
  const acl = ['a', 'b', 'c'].map(pub);
  for (let at = 0; at < names.length; at += 20)
    await Promise.all(
      names.slice(at, at + 20).map((name) => access.createUser({ ...app, name, acl })),
    );
  await access.createUser(app);
  await access.grant(
    'app',
    names.map((name) => pub(name.padEnd(120, 'x'))),
  );
  await broker.stop();
  const restarted = await start('broker-a');
  expect(await canLogIn(restarted)).toBe('yes');
  const again = clientOf(restarted.grpcAddress).access;
  expect((await again.listUsers({ filter: 'tenant-' })).map(({ name }) => name)).toEqual(names);
  expect((await again.listAcls()).map(({ user }) => user)).toEqual([
    ...names.map(() => 'app'),
    ...names.flatMap((name) => acl.map(() => name)),
  ]);
});

test('a generated admin password is printed once, and is in no log event', async () => {
  const flags = ['--access-control', 'enforce', '--host', '127.0.0.1', '--log-format', 'json'];
  const ports = ['--grpc-port', '0', '--metrics-port', '0', '--segment-size-bytes', '16MiB'];
  const files = ['--cluster-secret-file', secured['clusterSecretFile']!, '--data-dir', 'data'];
  const run = async (): Promise<readonly string[]> => {
    const child = spawn(process.execPath, [LAUNCHER, 'broker', ...flags, ...ports, ...files], {
      cwd: directory,
    });
    closers.push(() => child.kill('SIGKILL'));
    let stderr = '';
    child.stderr.on('data', (data: Buffer) => (stderr += data.toString()));
    const [line] = (await once(child.stdout, 'data')) as [Buffer];
    const { grpcPort } = JSON.parse(line.toString()) as { grpcPort: number };
    secretKey ??= await waitFor(() => /first admin, admin: (\w+)/.exec(stderr)?.[1], 'a password');
    const broker = { grpcAddress: `127.0.0.1:${grpcPort}` } as Broker;
    expect(await canLogIn(broker, { accessKey: 'admin', secretKey })).toBe('yes');
    child.kill();
    await once(child, 'close');
    return stderr.split('\n').filter((one) => one.includes(secretKey!));
  };
  let secretKey: string | undefined;
  expect(await run()).toEqual([expect.stringMatching(/^Generated the password/)]);
  expect(await run()).toEqual([]);
});
