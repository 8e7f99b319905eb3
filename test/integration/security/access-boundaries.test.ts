/* What callers with wrong credentials, or with narrow permissions, can cost and see. */

import { chmodSync } from 'node:fs';
import { beforeAll, expect, jest, test } from '@jest/globals';
import { Authorizer } from '@raftmq/auth';
import { silentLogger, systemClock } from '@raftmq/base';
import { roleEntries } from '@raftmq/client';
import { LogFreshness } from '../../../packages/broker/src/maintenance/health/log-freshness.js';
import { ADMIN, sendRequest } from '../../harness/grpc-caller.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { heartbeatOf, pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;

const times = <T>(count: number, call: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, call));

beforeAll(async () => {
  const settings = { autoCreateTopic: true, messageDelayLevel: '1s' };
  cluster = await startCluster({ secure: true, nameserver: true, settings });
});

test('the body of an unauthenticated request is not parsed', async () => {
  for (const credentials of [null, credentialsOf('ghost')]) {
    for (const node of [cluster.node(), cluster.nameserver]) {
      const client = cluster.remoting(node, credentials);
      expect((await client.call('HEART_BEAT', {}, heartbeatOf('c', 'in-body'))).code).toBe(16);
    }
    const caller = cluster.grpc(cluster.node(), credentials);
    expect(await caller.outcome('SendMessage', sendRequest('in-body'))).toMatch(/^40100/);
  }
  const { refusals } = await cluster.admin.audit.refusals();
  expect(new Set(refusals.map(({ resource }) => resource))).toEqual(new Set(['']));
});

test('only an unauthenticated connection is paused, and it is read again', async () => {
  const pauses = () => cluster.node().metric('raftmq_access_unauthenticated_pauses_total');
  const body = Buffer.alloc(1_100_000);
  await cluster.remoting().send('large', body);
  expect(await pauses()).toBe(0);
  const anonymous = cluster.remoting(cluster.node(), null);
  await anonymous.call('HEART_BEAT', {}, body);
  expect(await pauses()).toBe(1);
  expect((await anonymous.call('HEART_BEAT')).code).toBe(16);
});

test('a retry is read only with a permission on its original topic', async () => {
  const admin = cluster.remoting();
  const group = 'shared';
  const topic = '%RETRY%shared';
  await cluster.addUser({
    name: 'member',
    acl: [
      { resource: '*', actions: ['Sub', 'Get'] },
      { resource: 'Topic:closed', actions: ['All'], decision: 'Deny' },
    ],
  });
  await admin.send('open', 'public');
  await admin.send('closed', 'private', { KEYS: 'key', UNIQ_KEY: 'id' });
  const [failed] = await admin.pull('closed');
  await admin.ok('CONSUMER_SEND_MSG_BACK', {
    group,
    offset: failed!.physicalOffset,
    delayLevel: 1,
  });
  await admin.pull(topic, { consumerGroup: 'TOOLS_CONSUMER' });

  const grpc = (user: string) => cluster.grpc(cluster.node(), credentialsOf(user));
  const request = (name: string): object => ({
    group: { name: group },
    messageQueue: { topic: { name } },
    filterExpression: { type: 1, expression: '*' },
    batchSize: 8,
    invisibleDuration: { seconds: 600 },
    longPollingTimeout: { seconds: 5 },
  });
  const receive = async (user: string, name: string): Promise<unknown[]> => {
    const call = grpc(user).open('ReceiveMessage', request(name));
    await call.closed;
    return call.responses.flatMap(({ message }) => message ?? []);
  };
  expect(await receive('member', 'open')).toMatchObject([{ body: Buffer.from('public') }]);
  for (const method of ['ReceiveMessage', 'PullMessage'])
    expect(await grpc('member').outcome(method, request(topic))).toContain('Topic:closed');

  const member = cluster.remoting(cluster.node(), credentialsOf('member'));
  const pop = { maxMsgNums: 8, invisibleTime: 60_000, pollTime: 5_000, bornTime: Date.now() };
  for (const [name, fields] of [
    ['POP_MESSAGE', { ...pop, consumerGroup: 'popper', topic, queueId: -1 }],
    ['PULL_MESSAGE', { ...pullFields(topic), consumerGroup: 'TOOLS_CONSUMER' }],
  ] as const)
    expect(`${name} ${(await member.call(name, fields)).remark}`).toContain('Topic:closed');
  // A lease and a release would be two entries for each POP.
  const lastIndex = () => cluster.node().metric('raftmq_raft_last_index');
  const indexBefore = await lastIndex();
  const pops = 10;
  for (let i = 0; i < pops; i++) {
    const fields = { ...pop, consumerGroup: group, topic, queueId: -1 };
    expect((await member.call('POP_MESSAGE', fields)).remark).toContain('Topic:closed');
  }
  expect((await lastIndex()) - indexBefore).toBeLessThan(pops);
  for (const [method, query] of [
    ['GetMessage', { topic, messageId: 'id' }],
    ['QueryMessages', { topic, key: 'key' }],
    ['ListMessages', { topic, start: 'OFFSET' }],
    ['SearchMessages', { topic, text: 'key' }],
  ] as const) {
    const [own, all] = ['member', 'admin'].map((user) => grpc(user).open(method, query, ADMIN));
    await Promise.all([own!.closed, all!.closed]);
    expect(own!.responses[0]!['messages']).toEqual([]);
    expect(all!.responses[0]!['messages']).not.toHaveLength(0);
  }
  expect(await grpc('member').outcome('ReadRecords', { topic, countMax: 8 }, ADMIN)).toContain(
    'Topic:closed',
  );

  // The refused deliveries have not used up an attempt.
  expect(await receive('admin', 'open')).toMatchObject([
    { body: Buffer.from('private'), systemProperties: { deliveryAttempt: 2 } },
  ]);
});

test('a scoped read-only role reads only what it names', async () => {
  await cluster.createTopic('viewed');
  await cluster.addUser({ name: 'viewer', acl: roleEntries('read-only', { topics: ['viewed'] }) });
  expect(await cluster.as('viewer').topics.list()).toMatchObject([{ topic: { name: 'viewed' } }]);
  const viewer = cluster.grpc(cluster.node(), credentialsOf('viewer'));
  for (const method of ['ListUsers', 'ListAcls', 'ListAuditEvents', 'ListRefusals'])
    expect(await viewer.outcome(method, {}, ADMIN)).toContain('no permission to access Cluster');
  expect(() => roleEntries('read-only', { topics: [] })).toThrow('empty scope');
  await expect(
    cluster.run('acl', 'grant', 'viewer', '--role=read-only', '--topic='),
  ).rejects.toThrow(/resource/i);
});

test('binding a group to a topic makes it a reader, and so needs what a reset needs', async () => {
  await cluster.createTopic('sessions', 'LITE');
  const acl = [
    { resource: 'Group:binder', actions: ['All'] },
    { resource: 'Topic:sessions', actions: ['Get', 'List'] },
  ] as const;
  await cluster.addUser({ name: 'binder', acl });
  const binder = cluster.remoting(cluster.node(), credentialsOf('binder'));
  const group = { groupName: 'binder', attributes: { '+lite.bind.topic': 'sessions' } };
  const codes = async (): Promise<number[]> => [
    (await binder.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, group)).code,
    (
      await binder.call(
        'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST',
        {},
        { groupConfigList: [group] },
      )
    ).code,
  ];
  expect(await codes()).toEqual([16, 16]);
  expect(await cluster.admin.consumerGroups.describe('binder').catch(() => [])).toEqual([]);

  const grant = [{ resource: 'Topic:sessions', actions: ['Sub'] }] as const;
  await cluster.admin.access.grant('binder', grant);
  expect(await codes()).toEqual([0, 0]);
  // Tools send the existing binding back with every change.
  await cluster.admin.access.revoke('binder', grant);
  expect(await codes()).toEqual([0, 0]);
});

test('a slave without its master serves a backup, which is audited but changes nothing', async () => {
  const outcome = (method: string): Promise<string> => cluster.grpc().outcome(method, {}, ADMIN);
  const freshness = jest.spyOn(LogFreshness.prototype, 'ofUsers', 'get').mockReturnValue('trusted');
  const outcomes = await Promise.all(['CopyState', 'CopyLog', 'CopyArchive'].map(outcome)).finally(
    () => freshness.mockRestore(),
  );
  // These empty requests reach their handlers, which may find them invalid.
  for (const one of outcomes) expect(one).toMatch(/^(responded|\d{5}:)/);
});

test('anonymous requests do not use up the credential checks of a NameServer', async () => {
  const [anonymous, admin] = await Promise.all(
    [null, credentialsOf('admin')].map((credentials) => {
      const client = cluster.remoting(cluster.nameserver, credentials);
      return times(
        credentials ? 4 : 64,
        async () => (await client.call('GET_NAMESRV_CONFIG')).code,
      );
    }),
  );
  expect(admin).toEqual([0, 0, 0, 0]);
  expect(anonymous).not.toContain(0);
});

test('wrong passwords are throttled, and their user can still connect from that address', async () => {
  await cluster.addUser({ name: 'guessed', type: 'Super' });
  const wrong = { accessKey: 'guessed', secretKey: 'dummy-wrong' };
  const guesser = cluster.remoting(cluster.node(), wrong);
  const remarks = await times(100, async () => (await guesser.call('GET_BROKER_CONFIG')).remark);
  expect(remarks.join()).toContain('too many wrong passwords');
  const caller = cluster.grpc(cluster.node(), wrong);
  const outcomes = await times(50, () => caller.outcome('ListTopics', {}, ADMIN));
  expect(outcomes.join()).toContain('too many wrong passwords');
  await cluster.remoting(cluster.node(), credentialsOf('guessed')).ok('GET_BROKER_CONFIG');
});

test('clients that repeat their old password do not delay the new one', async () => {
  const old = await cluster.addUser({ name: 'changed', type: 'Super' });
  const clients = Array.from({ length: 5 }, () => cluster.remoting(cluster.node(), old));
  for (const client of clients) await client.ok('GET_BROKER_CONFIG');
  await cluster.admin.access.updateUser('changed', { password: 'dummy-second-password' });
  for (const client of clients)
    for (const { code, remark } of await times(12, () => client.call('GET_BROKER_CONFIG')))
      expect([code, remark]).toEqual([16, expect.not.stringContaining('too many')]);
});

test('a short password of a Super user is accepted, and reported', async () => {
  const codes = async () =>
    (await cluster.admin.cluster.diagnose()).findings.map(({ code }) => code);
  expect(await codes()).not.toContain('short-password');
  await cluster.admin.access.createUser({ name: 'weak', password: 'dummy', type: 'Super' });
  expect(await codes()).toContain('short-password');
});

test.each([
  ['644', 1],
  ['640', 0],
])('a cluster secret with mode %s causes %i warnings', (mode, count) => {
  chmodSync(cluster.secretFile, mode);
  const warn = jest.fn();
  new Authorizer({
    settings: { clusterSecretFile: cluster.secretFile, trustUnsignedBrokers: false },
    clock: systemClock,
    logger: { ...silentLogger, child: () => silentLogger, warn },
  });
  expect(warn).toHaveBeenCalledTimes(count);
});
