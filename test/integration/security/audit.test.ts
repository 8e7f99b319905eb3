import { beforeAll, describe, expect, test } from '@jest/globals';
import { flushOutputs } from '@raftmq/base';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClusterSecret } from '@raftmq/auth';
import { waitFor } from '@raftmq/base/testing';
import { type AuditEvent, Producer } from '@raftmq/client';
import { encodeFrame, loadService, RpcChannel } from '@raftmq/rpc';
import { requestCode } from '@raftmq/protocol';
import { REMOTING_AUDIT } from '../../../packages/auth/src/remoting-audit.js';
import { adminApi } from '../../../packages/broker/src/api/admin/admin-service.js';
import {
  autoClose,
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { ADMIN } from '../../harness/grpc-caller.js';
import { heartbeatOf, sendFields, type TestRemotingClient } from '../../harness/remoting-client.js';

const orders = { name: 'orders', type: 'NORMAL', queues: 1, permission: 6 } as const;

describe('a request that is not audited', () => {
  test('of the admin API only reads', () => {
    const reads = /^(Get|List|Query|Search|Count|Summarize|Inspect|Describe|Read|Check|Trace)/;
    const methods = [...loadService('raftmq.admin.v1.Admin').keys()];
    const unaudited = methods.filter((name) => !adminApi.auditOf!(name)?.recordsClients);
    expect(unaudited.filter((name) => !reads.test(name)).sort()).toEqual([
      'MeasureProcess',
      'PrintStack',
      'WhoAmI',
    ]);
  });

  test('with the cluster secret is only the status that replicas poll', () => {
    const methods = [...loadService('raftmq.admin.v1.Admin').keys()];
    expect(methods.filter((name) => !adminApi.auditOf!(name))).toEqual(['GetRaftStatus']);
  });

  test('of remoting only reads, or belongs to producers and consumers', () => {
    const reads = /^(AUTH_)?(GET|LIST|QUERY|VIEW|SEARCH|CHECK)_/;
    const messaging = /^(SEND|PULL|LITE_PULL|POP|ACK|LOCK|UNLOCK|NOTIFY|PUSH)_/;
    const names = Object.keys(requestCode) as (keyof typeof requestCode)[];
    const others = names.filter((name) => !reads.test(name) && !messaging.test(name));
    expect(others.filter((name) => !REMOTING_AUDIT[name]).sort()).toEqual([
      'BATCH_ACK_MESSAGE',
      'CHANGE_MESSAGE_INVISIBLETIME',
      'CONSUMER_SEND_MSG_BACK',
      'END_TRANSACTION',
      'HEART_BEAT',
      'RECALL_MESSAGE',
      'RESET_CONSUMER_CLIENT_OFFSET',
      'UNREGISTER_CLIENT',
      'UPDATE_CONSUMER_OFFSET',
    ]);
  });
});

describe('three replicas in audit mode', () => {
  let cluster: Cluster;
  let follower: ClusterNode;
  const remotingAs = (name?: string): TestRemotingClient =>
    cluster.remoting(follower, name === undefined ? null : credentialsOf(name));
  const changes = async (resource: string): Promise<readonly AuditEvent[]> =>
    (await cluster.admin.audit.list({ kind: 'change', resource })).events.toReversed();

  beforeAll(async () => {
    const settings = { accessControl: 'audit' };
    cluster = await startCluster({ secure: true, replicas: 3, settings, users: [{ name: 'app' }] });
    follower = await cluster.follower();
  });

  test('a change is recorded once, with its user, its address and its real result', async () => {
    const { topics } = cluster.admin;
    await topics.create(orders);
    await expect(topics.create({ ...orders, queues: 2 })).rejects.toThrow('other settings');
    await topics.purge('orders', { dryRun: true });
    const tool = remotingAs('admin');
    await tool.ok('UPDATE_AND_CREATE_TOPIC', { topic: 'orders', writeQueueNums: 3, perm: 6 });
    await tool.call('UPDATE_AND_CREATE_TOPIC', { topic: 'orders', writeQueueNums: -1, perm: 6 });
    const events = await changes('Topic:orders');
    const byTool = { api: 'remoting', action: 'UPDATE_AND_CREATE_TOPIC', nodeId: follower.id };
    expect(events).toMatchObject([
      { action: 'PutTopic', result: 'success', error: '', details: { queues: '1' } },
      { action: 'PutTopic', result: 'failure', error: expect.stringContaining('other settings') },
      { ...byTool, result: 'success', address: `127.0.0.1:${tool.socket.localPort}` },
      { ...byTool, result: 'failure', error: expect.stringContaining('writeQueueNums=-1') },
    ]);
    expect(events.map(({ user }) => user)).toEqual(['admin', 'admin', 'admin', 'admin']);
  });

  test('changes of users and settings are recorded without secrets', async () => {
    const { access, settings } = cluster.admin;
    const password = 'dummy-audited-password';
    const tool = remotingAs('admin');
    await access.createUser({ name: 'eve', password });
    await tool.ok('AUTH_UPDATE_USER', { username: 'eve' }, { password: `${password}-2` });
    await access.grant('eve', [{ resource: 'Topic:a*', actions: ['Pub'] }]);
    const entries = [{ resource: 'Group:g', actions: ['Sub'], decision: 'Allow', password }];
    await tool.ok('AUTH_CREATE_ACL', {}, { subject: 'User:eve', policies: [{ entries }] });
    await expect(settings.set('secretKey', password)).rejects.toThrow('no such setting');
    await settings.set('logLevel', 'silent');
    expect((await changes('User:eve')).map(({ details }) => details)).toMatchObject([
      { setsPassword: 'true' },
      { setsPassword: 'true' },
      { grant: expect.stringContaining('Pub Topic:a*') },
      { policies: expect.stringContaining('Group:g') },
    ]);
    expect(await changes('Setting:')).toMatchObject([
      { result: 'failure' },
      { resource: 'Setting:logLevel', details: { value: 'silent' } },
    ]);
    expect(JSON.stringify(await cluster.admin.audit.list())).not.toContain(password);
    const journal = join(follower.dataDir, 'audit', 'changes.jsonl');
    expect(readFileSync(journal, 'utf8')).toMatch(/AUTH_UPDATE_USER/);
    expect(readFileSync(journal, 'utf8')).not.toContain(password);
  });

  test('an event names the user and the password that a remoting request really changed', async () => {
    const tool = remotingAs('admin');
    await tool.ok('AUTH_CREATE_USER', { username: 'mal' }, { password: '***' });
    const policies = [{ entries: [{ resource: '*', actions: ['All'], decision: 'Allow' }] }];
    for (const subject of ['', null])
      await tool.ok('AUTH_CREATE_ACL', { subject: 'User:mal' }, { subject, policies });
    await tool.ok('AUTH_DELETE_ACL', { subject: 'User:mal' });
    expect(await changes('User:mal')).toMatchObject([
      { details: { setsPassword: 'true' } },
      { action: 'AUTH_CREATE_ACL' },
      { action: 'AUTH_CREATE_ACL' },
      { action: 'AUTH_DELETE_ACL' },
    ]);
  });

  test('a backup is recorded', async () => {
    const to = join(cluster.directory, 'backup');
    expect(await cluster.cli(`backup --to ${to}`)).toMatchObject({ code: 0 });
    expect(await changes('Backup')).toContainEqual(
      expect.objectContaining({ action: 'CopyState', user: 'admin', result: 'success' }),
    );
  });

  test('the refusals are incomplete for a period that begins before a broker started', async () => {
    const { audit } = cluster.admin;
    const { observedSinceMs, incomplete } = await audit.refusals();
    expect(incomplete).toBe(false);
    expect((await audit.refusals({ sinceMs: observedSinceMs })).incomplete).toBe(false);
    expect(await cluster.cli(`audit refusals --since @${observedSinceMs - 1}`)).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/replica \d of \S+ started at .*earlier refusals/),
    });
  });

  test('the refusals list who would be refused, with a command that grants it', async () => {
    const sinceMs = Date.now() + 1;
    const list = `audit refusals --since @${sinceMs}`;
    expect(await cluster.cli(list)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^no clients would be refused/),
    });
    const app = remotingAs('app');
    await app.ok('HEART_BEAT', {}, heartbeatOf('app-1', 'orders'));
    for (let i = 0; i < 5; i++) await remotingAs().send('orders', 'served anyway');
    const producer = new Producer({
      endpoints: cluster.node((follower.id + 1) % 3).grpc,
      requestTimeoutMs: 30_000,
    });
    await autoClose(producer).start();
    await producer.send({ topic: 'orders', body: 'served' }).finally(() => producer.close());

    const { refusals } = await cluster.admin.audit.refusals({ sinceMs });
    const anonymous = refusals.find(({ user, action }) => user === '' && action === 'Pub');
    expect(anonymous).toMatchObject({ reason: 'no_credentials', host: '127.0.0.1' });
    expect(anonymous).toMatchObject({ resource: 'Topic:orders', enforced: false });
    expect(anonymous!.count).toBeGreaterThan(5);
    expect(anonymous!.replicas.length).toBeGreaterThan(1);
    const ofApp = refusals.filter(({ user }) => user === 'app');
    expect(ofApp.map(({ resource }) => resource).sort()).toEqual(['Group:orders', 'Topic:orders']);
    expect(ofApp[0]).toMatchObject({ clientId: 'app-1', action: 'Sub', count: 1 });
    expect(await cluster.cli(list)).toMatchObject({
      code: 3,
      stdout: expect.stringMatching(/^app +127.0.0.1 +app-1 +Group:orders +Sub +no_permission/m),
    });
    const { findings } = await cluster.admin.cluster.diagnose();
    expect(findings.find(({ code }) => code === 'client-would-be-refused')?.what).toMatch(
      /^an anonymous client at 127.0.0.1 would be refused .*no_credentials/,
    );

    for (const { remedy } of ofApp)
      expect(await cluster.cli(remedy.replace('raftmq ', ''))).toMatchObject({
        code: 0,
      });
    await app.ok('HEART_BEAT', {}, heartbeatOf('app-1', 'orders'));
    const after = await cluster.admin.audit.refusals({ sinceMs });
    expect(after.refusals.filter(({ user }) => user === 'app')).toEqual(ofApp);
  });

  test('pages contain every event of all replicas once', async () => {
    const { audit } = cluster.admin;
    const { events } = await audit.list({ kind: 'change' });
    const paged: AuditEvent[] = [];
    for (let cursor: string | null = ''; cursor !== null;) {
      const page = await audit.list({ kind: 'change', limit: 3, cursor });
      paged.push(...page.events);
      cursor = page.nextCursor;
    }
    expect(new Set(events.map(({ nodeId }) => nodeId)).size).toBeGreaterThan(1);
    expect(paged).toEqual(events);
    const { stdout } = await cluster.cli('audit --action puttopic --result failure');
    expect(stdout.trimEnd().split('\n')).toEqual([
      expect.stringMatching(/^TIME/),
      expect.stringMatching(/ admin +127.0.0.1:\d+ +PutTopic +Topic:orders +failure .*other sett/),
    ]);
  });

  test('a stopped replica is reported, and has its changes again after a restart', async () => {
    const before = await changes('Topic:orders');
    await follower.stop();
    const partial = await cluster.admin.audit.list({ kind: 'change', resource: 'Topic:orders' });
    expect(partial.events).toHaveLength(2);
    expect(partial.warnings).toEqual([
      expect.stringContaining(`replica ${follower.id} of broker-a`),
    ]);
    expect((await cluster.admin.audit.refusals()).incomplete).toBe(true);

    const auditLogFile = join(cluster.directory, 'audit.log');
    await follower.start({ accessControl: 'enforce', auditLogFile });
    await cluster.waitForLogin('admin', [follower]);
    await waitFor(async () => (await changes('Topic:orders')).length === 4, 'the replica responds');
    expect(await changes('Topic:orders')).toEqual(before);

    const app = remotingAs('app');
    for (let i = 0; i < 5; i++)
      await app.call('SEND_MESSAGE_V2', sendFields('orders'), Buffer.from('refused'));
    await flushOutputs();
    const lines = readFileSync(auditLogFile, 'utf8').trim().split('\n');
    expect(lines.map((line) => JSON.parse(line) as unknown)).toContainEqual(
      expect.objectContaining({ user: 'app', result: 'refused', nodeId: follower.id }),
    );
    expect((await cluster.cli('doctor')).stdout).toContain(
      'user app at 127.0.0.1 keeps being refused (no_permission, Pub on Topic:orders)',
    );
    // The two replicas in audit mode serve everyone.
    const { events, warnings } = await cluster.as('app', follower.grpc).audit.list();
    expect(warnings).toEqual([expect.stringMatching(`replica ${follower.id} .*no permission`)]);
    expect(events.filter(({ nodeId }) => nodeId === follower.id)).toEqual([]);
  });
});

test('a call with the cluster secret is recorded, however it is sent', async () => {
  const settings = { autoCreateTopic: true };
  const cluster = await startCluster({ secure: true, groups: 2, settings });
  const { signCall: sign } = new ClusterSecret(cluster.secretFile);
  const channel = autoClose(new RpcChannel({ address: cluster.node().grpc, tls: null, sign }));
  const call = (method: string, request: object, headers = {}, service = ADMIN) =>
    channel.service(service).unary(method, request, { deadlineMs: null, headers });
  const recorded = async (): Promise<string[]> =>
    (await cluster.admin.audit.list({ kind: 'change', user: '(cluster secret)' })).events
      // The broker group that starts later may read the users of the other one.
      .filter(({ action }) => action !== 'ReadUserRecords')
      .map(({ action, resource }) => `${action} ${resource}`)
      .toReversed();
  await cluster.run('doctor');
  expect(await recorded()).toEqual([]);

  const forwarded = { 'x-raftmq-forwarded': '1', 'x-raftmq-group': 'broker-a' };
  const asBroker = { ...forwarded, 'x-raftmq-user': '/' };
  await call('PutTopic', { topic: orders });
  for (let i = 0; i < 3; i++) await call('ListMessages', { topic: 'orders', start: 'OFFSET' });
  await expect(call('DeleteTopic', { name: 'orders' }, forwarded)).rejects.toThrow('credentials');
  const deletion = { code: requestCode.DELETE_TOPIC_IN_BROKER, fields: { topic: 'orders' } };
  const frame = encodeFrame(deletion, { opaque: 1, flag: 0, compact: false });
  await expect(call('ForwardRemoting', { frame }, asBroker, 'raftmq.peer.v1.Peer')).rejects.toThrow(
    'only for a client',
  );
  await call('DeleteTopic', { name: 'orders' }, asBroker);
  const calls = ['PutTopic', 'ListMessages', 'DeleteTopic'].map((name) => `${name} Topic:orders`);
  expect(await recorded()).toEqual(calls);

  // The brokers spread these topics, and their number must not matter.
  for (const name of ['one', 'two', 'three'])
    await call('PutTopic', { topic: { ...orders, name }, createOnly: true, onDemand: true });
  expect(await recorded()).toEqual([...calls, 'PutTopic Topic:*']);
});

test('a peer call that returns users is recorded, and its repetitions are counted', async () => {
  const cluster = await startCluster({ secure: true });
  const { signCall: sign } = new ClusterSecret(cluster.secretFile);
  const channel = autoClose(new RpcChannel({ address: cluster.node().grpc, tls: null, sign }));
  const peer = channel.service('raftmq.peer.v1.Peer');
  const read = (fromBucket: number) => {
    const request = { cluster: 'DefaultCluster', checksums: Buffer.alloc(65_536), fromBucket };
    return peer.unary('ReadUserRecords', request, { deadlineMs: null });
  };
  const recorded = async () =>
    (await cluster.admin.audit.list({ action: 'ReadUserRecords' })).events;
  expect(await read(65_536)).toMatchObject({ records: [] });
  expect(await recorded()).toEqual([]);
  for (let i = 0; i < 3; i++) expect(await read(0)).not.toMatchObject({ records: [] });
  expect(await recorded()).toMatchObject([{ user: '(cluster secret)', resource: 'User:*' }]);
});
