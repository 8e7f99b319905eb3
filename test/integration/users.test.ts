import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { roleEntries } from '@raftmq/client';
import { LocalGroup } from './local-group.js';
import { awaitLogin, credentialsOf, SecuredCluster } from './secured.js';

let cluster: SecuredCluster;

beforeAll(async () => {
  cluster = await SecuredCluster.start({
    replicas: 3,
    users: [{ name: 'manager', acl: [{ resource: '*', actions: ['All'] }] }],
  });
});
afterAll(() => cluster.close());

const failure = (code: string, text = ''): object => ({
  code,
  message: expect.stringContaining(text),
});

describe('the admin API for users', () => {
  test('a change is in effect on every replica when it is acknowledged', async () => {
    const { access } = cluster.as('admin', cluster.addresses[await cluster.group.follower()]);
    const logins = (): Promise<unknown[]> =>
      Promise.all(
        cluster.addresses.map((address) =>
          cluster
            .as('app', address)
            .access.whoAmI()
            .then(
              ({ user }) => user?.name,
              ({ code }: { code: string }) => code,
            ),
        ),
      );
    const user = { name: 'app', password: credentialsOf('app').secretKey };
    expect(await access.createUser(user)).toEqual({ warnings: [] });
    expect(await logins()).toEqual(['app', 'app', 'app']);
    await access.updateUser('app', { enabled: false });
    expect(new Set(await logins())).toEqual(new Set(['UNAUTHORIZED']));
    await access.updateUser('app', { enabled: true });
    expect(await logins()).toEqual(['app', 'app', 'app']);
    await access.deleteUser('app');
    expect(new Set(await logins())).toEqual(new Set(['UNAUTHORIZED']));
    await expect(access.getUser('app')).rejects.toMatchObject(failure('NOT_FOUND'));
  });

  test('grants add up, and check explains each decision', async () => {
    const { access } = cluster.admin;
    await cluster.addUser({ name: 'shop' });
    await access.grant('shop', roleEntries('producer', { topics: ['orders*'] }));
    await access.grant('shop', roleEntries('consumer', { topics: ['orders*'], groups: ['g'] }));
    await access.grant('shop', [
      { resource: 'topic:orders-eu', actions: ['Pub'], decision: 'Deny' },
    ]);
    const { allowed, checks } = await access.check('shop', [
      { resource: 'Topic:orders-eu', actions: ['Pub', 'Sub'] },
      { resource: 'Topic:%RETRY%g', actions: ['Pub'] },
      { resource: 'Cluster:*', actions: ['Get'] },
    ]);
    expect(allowed).toBe(false);
    expect(checks.map((one) => [one.allowed, one.entry?.resource])).toEqual([
      [false, 'Topic:orders-eu'],
      [true, 'Topic:orders*'],
      [true, 'Group:g'],
      [false, undefined],
    ]);
    const revocation = roleEntries('producer', { topics: ['orders*'] });
    await access.revoke('shop', revocation);
    await expect(access.revoke('shop', revocation)).rejects.toMatchObject(failure('NOT_FOUND'));
    expect(await access.listAcls({ user: 'shop', resourceFilter: '*' })).toMatchObject([
      { user: 'shop', resource: 'Topic:orders*', actions: ['Sub'], decision: 'Allow' },
    ]);
  });

  test('Update on the cluster is no path to Super', async () => {
    const { access } = cluster.as('manager', cluster.addresses[await cluster.group.follower()]);
    await access.createUser({ name: 'normal', password: 'dummy-password' });
    for (const attempt of [
      () => access.createUser({ name: 'mine', password: 'dummy-password', type: 'Super' }),
      () => access.updateUser('manager', { type: 'Super' }),
      () => access.updateUser('admin', { password: 'dummy-password' }),
      () => access.updateUser('admin', { type: 'Normal', force: true }),
      () => access.deleteUser('admin', { force: true }),
      () => access.grant('admin', [{ resource: '*', actions: ['All'], decision: 'Deny' }]),
    ])
      await expect(attempt()).rejects.toMatchObject(failure('UNAUTHORIZED', 'Super user'));
  });

  test('users survive a failover and a restart, and no file has a password', async () => {
    const { group } = cluster;
    const before = await cluster.admin.access.listUsers();
    const leader = await group.leader();
    await group.stop(leader);
    await cluster.addUser({ name: 'zoe' });
    await Promise.all(LocalGroup.ids.map((id) => group.stop(id)));
    const files = readdirSync(join(group.directoryOf(0), '..'), {
      recursive: true,
      encoding: 'utf8',
    })
      .map((name) => join(group.directoryOf(0), '..', name))
      .filter((path) => statSync(path).isFile());
    const having = (text: string): string[] =>
      files.filter((path) => readFileSync(path).includes(text));
    expect(having('password/zoe/')).not.toEqual([]);
    expect(having('dummy-password')).toEqual([]);
    await Promise.all(LocalGroup.ids.map((id) => group.start(id)));
    for (const address of cluster.addresses) await awaitLogin(address, 'zoe');
    expect(await cluster.admin.access.listUsers()).toMatchObject([...before, { name: 'zoe' }]);
  });
});
