import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { roleEntries } from '@raftmq/client';
import { TypedRemotingClient, type RequestFields, type RequestName } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { Forwarder } from '../../../packages/broker/src/cluster/forwarding/forwarder.js';
import { credentialsOf, raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({
    secure: true,
    replicas: 3,
    settings: { revealPasswords: true },
    users: [{ name: 'manager', acl: [{ resource: '*', actions: ['All'] }] }],
  });
});

const failure = (code: string, text = ''): object => ({
  code,
  message: expect.stringContaining(text),
});

describe('the admin API for users', () => {
  test('a change is in effect on every replica when it is acknowledged', async () => {
    const { access } = cluster.as('admin', (await cluster.follower()).grpc);
    const logins = (): Promise<unknown[]> =>
      Promise.all(
        cluster.brokers().map(({ grpc: address }) =>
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
    const { access } = cluster.as('manager', (await cluster.follower()).grpc);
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

  test('a follower forwards no password in plain text', async () => {
    const address = (await cluster.follower()).grpc;
    const forwarded = jest.spyOn(Forwarder.prototype, 'unary');
    const { secretKey: password } = credentialsOf('hidden');
    await cluster.as('admin', address).access.createUser({ name: 'hidden', password });
    const transport = new RemotingClient({ credentials: credentialsOf('admin') });
    const client = new TypedRemotingClient({ transport, address, timeoutMs: 30_000 });
    await client.call('AUTH_UPDATE_USER', { username: 'hidden' }, { body: { password } });
    transport.close();
    const requests = forwarded.mock.calls.map(([, bytes]) => bytes.toString('latin1'));
    forwarded.mockRestore();
    expect(requests.filter((text) => text.includes('hidden')).length).toBeGreaterThan(2);
    expect(requests.filter((text) => text.includes(password))).toEqual([]);
  });
});

describe('the remoting requests for users', () => {
  /** Sends a request to every replica, as `mqadmin -c` does. All must respond alike. */
  async function everywhere(
    name: RequestName,
    fields: RequestFields,
    body?: object,
    user = 'admin',
  ): Promise<unknown> {
    const transport = new RemotingClient({ credentials: credentialsOf(user) });
    const results: unknown[] = [];
    for (const { grpc: address } of cluster.brokers()) {
      const client = new TypedRemotingClient({ transport, address, timeoutMs: 30_000 });
      const { code, remark, body: json } = await client.invoke(name, fields, body);
      if (code !== 0) results.push(`${code} ${remark}`);
      else results.push(json.length === 0 ? 'ok' : JSON.parse(json.toString()));
    }
    transport.close();
    expect(results).toEqual(results.map(() => results[0]));
    return results[0];
  }

  const demo = { username: 'demo' };
  const subject = 'User:demo';
  const aclOf = (...entries: object[]): object => ({ subject, policies: [{ entries }] });
  const pub = { resource: 'Topic:t*', actions: ['Pub'], decision: 'Allow' };

  test('a user is created, read, changed and deleted', async () => {
    const user = { ...demo, password: 'dummy-password', userType: 'Normal', userStatus: 'enable' };
    expect(await everywhere('AUTH_CREATE_USER', demo, { password: user.password })).toBe('ok');
    expect(await everywhere('AUTH_GET_USER', demo)).toEqual(user);
    const masked = { ...user, password: '******' };
    expect(await everywhere('AUTH_LIST_USER', { filter: 'dem' }, undefined, 'manager')).toEqual([
      masked,
    ]);
    expect(await everywhere('AUTH_UPDATE_USER', demo, { ...masked, userStatus: 'DISABLE' })).toBe(
      'ok',
    );
    expect(await everywhere('AUTH_GET_USER', demo)).toEqual({ ...user, userStatus: 'disable' });
    expect(await everywhere('AUTH_DELETE_USER', demo)).toBe('ok');
    expect(await everywhere('AUTH_GET_USER', demo)).toBe('ok');
    expect(await everywhere('AUTH_LIST_USER', { filter: 'dem' })).toBe('ok');
  });

  test('the last entry for a resource stands', async () => {
    await cluster.addUser({ name: 'demo' });
    const sub = { ...pub, actions: ['Sub'], sourceIps: ['10.0.0.0/8'] };
    const group = { ...pub, resource: 'Group:g' };
    expect(await everywhere('AUTH_CREATE_ACL', { subject }, aclOf(pub, group))).toBe('ok');
    expect(await everywhere('AUTH_UPDATE_ACL', { subject }, aclOf(sub))).toBe('ok');
    const stored = (...entries: object[]): object => ({
      subject,
      policies: [{ policyType: 'Custom', entries }],
    });
    expect(await everywhere('AUTH_GET_ACL', { subject })).toEqual(stored(group, sub));
    expect(
      await everywhere('AUTH_LIST_ACL', { subjectFilter: 'User:de', resourceFilter: 'Group' }),
    ).toEqual([stored(group)]);
    const asDashboard = { subjectFilter: subject, resourceFilter: '' };
    expect(await everywhere('AUTH_LIST_ACL', asDashboard)).toEqual([
      stored({ ...group, sourceIps: [] }, sub),
    ]);
    expect(await everywhere('AUTH_DELETE_ACL', { subject, resource: 'Group:g' })).toBe('ok');
    expect(await everywhere('AUTH_GET_ACL', { subject })).toEqual(stored(sub));
    expect(await everywhere('AUTH_DELETE_ACL', { subject })).toBe('ok');
    expect(await everywhere('AUTH_GET_ACL', { subject })).toBe('ok');
  });

  test.each<[string, RequestName, RequestFields, object]>([
    ['16 The user is existed', 'AUTH_CREATE_USER', demo, { password: 'other' }],
    ['16 password can not be blank', 'AUTH_CREATE_USER', { username: 'x' }, { password: '******' }],
    ['29 The username is blank', 'AUTH_CREATE_USER', {}, { password: 'other' }],
    ['16 The username is invalid', 'AUTH_CREATE_USER', { username: 'a,b' }, { password: 'other' }],
    ['16 The user is not exist', 'AUTH_UPDATE_USER', { username: 'x' }, { password: 'other' }],
    ['16 admin is the last enabled', 'AUTH_DELETE_USER', { username: 'admin' }, {}],
    ['16 The subject is not exist.', 'AUTH_GET_ACL', { subject: 'User:x' }, {}],
    [
      '16 The subject of User:x is not exist.',
      'AUTH_CREATE_ACL',
      {},
      { ...aclOf(pub), subject: 'User:x' },
    ],
    [
      '16 The resource is null.',
      'AUTH_CREATE_ACL',
      { subject },
      aclOf({ ...pub, resource: 'Q:x' }),
    ],
    [
      '16 The source ip is invalid.',
      'AUTH_CREATE_ACL',
      { subject },
      aclOf({ ...pub, sourceIps: ['10.0.*'] }),
    ],
  ])('%s', async (text, name, fields, body) => {
    expect(await everywhere(name, fields, body)).toContain(text);
  });

  test('only a Super user changes a Super user', async () => {
    const request = ['AUTH_UPDATE_USER', { username: 'admin' }, { password: 'other' }] as const;
    expect(await everywhere(...request, 'manager')).toMatch(/^16 .*Super user/);
  });
});

describe('raftmq user and raftmq acl', () => {
  async function run(line: string, user = credentialsOf('admin')): Promise<[number, string]> {
    const variables = {
      RAFTMQ_ENDPOINTS: cluster.endpoints,
      RAFTMQ_USER: user.accessKey,
      RAFTMQ_PASSWORD: user.secretKey,
    };
    const { code, stdout, stderr } = await raftmqInProcess(line.split(' '), variables);
    return [code, (stdout + stderr).trimEnd()];
  }
  const printed = (code: number, pattern: RegExp): unknown[] => [
    code,
    expect.stringMatching(pattern),
  ];

  test('a user gets a generated password and roles', async () => {
    const [, created] = await run('user create billing --generate-password --json');
    const billing = {
      accessKey: 'billing',
      secretKey: (JSON.parse(created) as { password: string }).password,
    };
    expect(await run('user whoami', billing)).toEqual([
      0,
      'billing (Normal); access control: enforce',
    ]);
    const role = 'billing --role consumer --topic orders --group billing';
    expect(await run(`acl check ${role}`)).toEqual(printed(1, /^refused: Sub on Topic:orders/));
    await run(`acl grant ${role}`);
    await run('acl grant billing --topic orders,ord* --actions pub');
    expect(await run(`acl check ${role}`)).toEqual(printed(0, /^allowed: Sub on Topic:orders/));
    expect(await run('user describe billing')).toEqual(
      printed(0, /Topic:orders +Allow +Sub,Pub +any/),
    );
    expect(await run('acl revoke billing --role producer --topic orders')).toEqual(
      printed(0, /warning: Pub is still allowed: .*Topic:ord\*/),
    );
    await run('acl deny billing --topic orders');
    expect(await run(`acl check ${role}`)).toEqual(printed(1, /the decision is deny/));
    expect(await run('user list', billing)).toEqual(printed(1, /UNAUTHORIZED/));
    await run('acl grant billing --role read-only');
    await run('acl revoke billing --group billing --topic ord*');
    expect(await run('user whoami --json', billing)).toEqual(printed(0, /"readOnly":true/));
    expect(await run('user whoami --json')).toEqual(printed(0, /"readOnly":false/));
    expect(await run('user list --filter bill', billing)).toEqual(
      printed(0, /\nbilling +Normal +enabled/),
    );
    expect(await run('user delete billing --yes', billing)).toEqual(printed(1, /UNAUTHORIZED/));
    expect(await run('user disable admin')).toEqual(printed(1, /--force/));
    expect(await run('user keys')).toEqual(printed(0, /No password needs a second secret/));
  });

  test('revoke warns of each resource on which it revoked nothing', async () => {
    await cluster.addUser({
      name: 'partial',
      acl: roleEntries('producer', { topics: ['a', 'b'] }),
    });
    expect(await run('acl revoke partial --topic a,typo')).toEqual(
      printed(0, /^.*\nwarning: nothing was revoked on Topic:typo.*$/),
    );
  });

  test('revoking a prefix warns only if a broader entry still allows it', async () => {
    await cluster.addUser({
      name: 'broad',
      acl: roleEntries('producer', { topics: ['a*', 'ab*'] }),
    });
    expect(await run('acl revoke broad --role producer --topic ab*')).toEqual(
      printed(0, /warning: Pub is still allowed: .*Topic:a\*/),
    );
    expect(await run('acl revoke broad --role producer --topic a*')).toEqual([
      0,
      'revoked from broad: Pub on Topic:a*',
    ]);
  });

  test('a denial that cannot take effect has a warning', async () => {
    expect(await run('acl deny admin --topic orders')).toEqual(
      printed(0, /warning: admin is a Super user/),
    );
    await run('acl revoke admin --topic orders');
    const { warnings } = await cluster.admin.access.createUser({
      name: 'retrying',
      password: credentialsOf('retrying').secretKey,
      acl: [{ resource: 'Topic:%RETRY%g', actions: ['All'], decision: 'Deny' }],
    });
    expect(warnings).toEqual([expect.stringMatching(/Topic:%RETRY%g has no effect.*Group:g/)]);
    expect(await run('acl deny retrying --topic %DLQ%g')).toEqual([
      0,
      'retrying is denied All on Topic:%DLQ%g',
    ]);
  });

  test.each(['--password dummy-text', '--new-password=dummy-text', 'dummy-text'])(
    'a password on the command line is refused and not repeated: %s',
    async (words) => {
      const [code, text] = await run(`user create someone ${words}`);
      expect([code, text]).toEqual(printed(2, /process lists.*--new-password-file/));
      expect(text).not.toContain('dummy-text');
    },
  );

  test('an import leaves existing users alone, and a dry run changes nothing', async () => {
    const file = join(cluster.directory, 'plain_acl.yml');
    const { secretKey } = credentialsOf('legacy');
    const legacy = {
      accessKey: 'legacy',
      secretKey,
      defaultTopicPerm: 'SUB',
      topicPerms: ['c=PUB'],
    };
    const accounts = [legacy, { accessKey: 'manager', secretKey, admin: true }];
    writeFileSync(file, JSON.stringify({ globalWhiteRemoteAddresses: ['10.1.*'], accounts }));
    expect(await run(`acl import ${file} --dry-run`)).toEqual(
      printed(0, /would create 1 user; 1 left/),
    );
    expect(await run('user describe legacy')).toEqual(printed(1, /NOT_FOUND/));
    expect(await run(`acl import ${file}`)).toEqual(
      printed(0, /not imported: 10\.1\.\*.*\ncreated 1/),
    );
    expect(await run('user whoami', credentialsOf('legacy'))).toEqual(printed(0, /^legacy/));
    expect(await run('user whoami', credentialsOf('manager'))).toEqual(printed(0, /Normal/));
    expect(await run('acl check legacy --topic RMQ_SYS_TRACE_TOPIC --actions Pub,Sub')).toEqual(
      printed(0, /^allowed: Pub.*allowed: Sub/s),
    );
    expect(await run('acl check legacy --topic c,other --actions Pub,Sub')).toEqual(
      printed(
        1,
        /^allowed: Pub.*refused: Sub on Topic:c.*refused: Pub.*allowed: Sub on Topic:other/s,
      ),
    );
  });
});

describe('stored users', () => {
  test('survive a failover and a restart, and no file has a password', async () => {
    const before = await cluster.admin.access.listUsers();
    const leader = await cluster.leader();
    await leader.stop();
    await cluster.addUser({ name: 'zoe' });
    await Promise.all(cluster.brokers().map((node) => node.stop()));
    const files = readdirSync(join(cluster.node(0).dataDir, '..'), {
      recursive: true,
      encoding: 'utf8',
    })
      .map((name) => join(cluster.node(0).dataDir, '..', name))
      .filter((path) => statSync(path).isFile());
    const having = (text: string): string[] =>
      files.filter((path) => readFileSync(path).includes(text));
    expect(having('password/zoe/')).not.toEqual([]);
    expect(having('dummy-password')).toEqual([]);
    await Promise.all(cluster.brokers().map((node) => node.start()));
    await cluster.waitForLogin('zoe');
    expect(await cluster.admin.access.listUsers()).toMatchObject([...before, { name: 'zoe' }]);
  });
});
