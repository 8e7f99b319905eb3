/* Users in a cluster whose brokers come and go: several broker groups, backups and lost secrets. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import {
  autoClose,
  CLUSTER_SECRET,
  createCluster,
  credentialsOf,
  startCluster,
  type ClusterNode,
  type Settings,
} from '../../harness/index.js';

const NEW_SECRET = 'another-dummy-secret-0123456789abcdef';

function clientOf(endpoints: string, credentials = credentialsOf('admin')): AdminClient {
  return autoClose(new AdminClient({ endpoints, credentials, requestTimeoutMs: 30_000 }));
}

/** The first definite result of a login. */
function canLogIn({ grpc }: ClusterNode, credentials = credentialsOf('app')): Promise<string> {
  const { access } = clientOf(grpc, credentials);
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
  const cluster = await startCluster({ secure: true, groups: 2 });
  const { directory } = cluster;
  const [a, b] = [cluster.node(), cluster.node(0, 'broker-b')];
  const { access } = clientOf(a.grpc);
  expect(await access.createUser(app)).toEqual({ warnings: [] });
  expect(await canLogIn(b)).toBe('yes');
  await access.createUser({ name: 'kept', password: credentialsOf('kept').secretKey });

  const [backup, dataDir] = [join(directory, 'backup'), join(directory, 'restored')];
  const args = ['--to', backup, '--endpoints', b.grpc, '--broker-group', 'broker-b'];
  expect(await cluster.cli(['backup', ...args])).toMatchObject({ code: 0 });
  await b.stop();
  expect(await access.deleteUser('app')).toEqual({
    warnings: [expect.stringContaining('broker group broker-b did not respond')],
  });
  expect(await cluster.cli(['restore', '--from', backup, '--data-dir', dataDir])).toMatchObject({
    code: 0,
  });
  const restored = await b.start({ dataDir });
  expect([await canLogIn(restored), await canLogIn(a)]).toEqual(['no', 'no']);
  expect(await canLogIn(restored, credentialsOf('kept'))).toBe('yes');
});

test('passwords follow a rotation of the secret, and resetAdmin recovers from its loss', async () => {
  const cluster = await startCluster({ secure: true });
  const broker = cluster.node();
  await clientOf(broker.grpc).access.createUser(app);
  const restart = async (secrets: readonly string[], settings?: Settings): Promise<AdminClient> => {
    await broker.stop();
    writeFileSync(cluster.secretFile, secrets.join('\n'));
    await broker.start(settings);
    await canLogIn(broker);
    return clientOf(broker.grpc);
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
  const cluster = await startCluster({ secure: true });
  const broker = cluster.node();
  const { access } = clientOf(broker.grpc);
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
  const restarted = await broker.start();
  expect(await canLogIn(restarted)).toBe('yes');
  const again = clientOf(restarted.grpc).access;
  expect((await again.listUsers({ filter: 'tenant-' })).map(({ name }) => name)).toEqual(names);
  expect((await again.listAcls()).map(({ user }) => user)).toEqual([
    ...names.map(() => 'app'),
    ...names.flatMap((name) => acl.map(() => name)),
  ]);
});

test('a generated admin password is printed once, and is in no log event', async () => {
  const settings = { adminPasswordFile: undefined, logFormat: 'json' };
  const broker = (await createCluster({ secure: true, processes: true, settings })).node();
  const run = async (): Promise<readonly string[]> => {
    await broker.start();
    secretKey ??= await waitFor(
      () => /first admin, admin: (\w+)/.exec(broker.output)?.[1],
      'a password',
    );
    expect(await canLogIn(broker, { accessKey: 'admin', secretKey })).toBe('yes');
    await broker.stop();
    return broker.output.split('\n').filter((one) => one.includes(secretKey!));
  };
  let secretKey: string | undefined;
  expect(await run()).toEqual([expect.stringMatching(/^Generated the password/)]);
  expect(await run()).toEqual([]);
});
