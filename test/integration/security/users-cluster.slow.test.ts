/* Users in a cluster whose brokers come and go: several broker groups, backups and lost secrets. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { ADMIN } from '../../harness/grpc-caller.js';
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
  const a = cluster.node();
  const b = cluster.node(0, 'broker-b');
  const { access } = clientOf(a.grpc);
  expect(await access.createUser(app)).toEqual({ warnings: [] });
  expect(await canLogIn(b)).toBe('yes');
  await access.createUser({ name: 'kept', password: credentialsOf('kept').secretKey });

  const backup = join(directory, 'backup');
  const dataDir = join(directory, 'restored');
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

test('a slave without its master learns revocations from another broker group', async () => {
  const names = ['early', 'late', 'changed', 'kept'];
  const cluster = await startCluster({
    secure: true,
    groups: 2,
    pair: 'ASYNC_MASTER',
    users: names.map((name) => ({ name, type: 'Super' })),
    settings: { electionTimeoutMs: '1s', forwardHoldMs: 200 },
  });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  const others = cluster.brokers('broker-b');
  const { access } = clientOf(others[0]!.grpc);
  const logins = (): Promise<string[]> =>
    Promise.all(names.map((name) => canLogIn(slave, credentialsOf(name))));
  await cluster.converged([master, slave]);
  await slave.stop();
  for (const { warnings } of [
    await clientOf(master.grpc).access.deleteUser('early'),
    await access.createUser({ ...app, type: 'Super' }),
  ])
    expect(warnings.join()).toMatch(/(replica 1 of|broker group) broker-a did not/);
  await cluster.waitForLogin('app', [master]);
  await waitFor(async () => (await canLogIn(others[0]!, credentialsOf('early'))) === 'no');

  await master.stop();
  await slave.start();
  expect(await logins()).toEqual(['no', 'yes', 'yes', 'yes']);
  expect(await canLogIn(slave)).toBe('yes');
  await access.deleteUser('late');
  await access.updateUser('changed', { password: 'dummy-other' });
  await waitFor(async () => (await logins()).join() === 'no,no,no,yes');

  // It decides about reads, but about no change, neither its own nor that of a NameServer.
  await Promise.all(others.map((node) => node.stop()));
  const own = cluster.remoting(slave);
  const relayed = cluster.remoting(cluster.nameserver);
  await own.ok('GET_BROKER_CONFIG');
  expect((await own.call('DELETE_EXPIRED_COMMITLOG')).remark).toContain('cannot check credentials');
  await cluster.eventually('a read at the NameServer', () => relayed.ok('GET_NAMESRV_CONFIG'));
  const wiped = await relayed.call('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
  expect(wiped.remark).toContain('needs a broker to check');

  // A promotion first reads the users of the brokers that have become reachable.
  const promotion = { brokerGroup: 'broker-a' };
  await Promise.all(others.map((node) => node.start()));
  await cluster.eventually('the deletion', () => access.deleteUser('app'));
  expect(
    await cluster.grpc(slave, credentialsOf('app')).outcome('PromoteSlave', promotion, ADMIN),
  ).toMatch(/^UNAUTHENTICATED: check signature/);
  await Promise.all(others.map((node) => node.stop()));

  // The new master writes what it has learned to its log.
  const admin = clientOf(slave.grpc);
  await admin.replicas.promote(promotion);
  await cluster.eventually('the deletions are in the log', async () => {
    const users = await admin.access.listUsers();
    return users.map(({ name }) => name).join() === 'admin,changed,kept';
  });
  await slave.restart();
  expect(await logins()).toEqual(['no', 'no', 'no', 'yes']);
});
