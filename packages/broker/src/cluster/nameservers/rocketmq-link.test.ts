import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { silentLogger, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { requestCode } from '@raftmq/protocol';
import { RpcServer, type Frame } from '@raftmq/rpc';
import { RocketMqLink, type RocketMqRegistration } from './rocketmq-link.js';

const OWN = '10.0.0.1:10911';

let server: RpcServer;
let link: RocketMqLink;
let registrations: Frame[];
let reasons: string[];
/** The NameServer's list of brokers. */
let body: string;

const listOf = (brokerAddrs: object): string =>
  JSON.stringify({ brokerAddrTable: { a: { brokerAddrs } } });

beforeEach(async () => {
  [registrations, reasons] = [[], []];
  server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    logger: silentLogger,
    remoting: async (request) => {
      if (request.code === requestCode.GET_BROKER_CLUSTER_INFO)
        return { code: 0, body: Buffer.from(body) };
      registrations.push(request);
      if (body.startsWith('{"brokerAddrTable":{')) body = listOf({ 0: OWN });
      return { code: 0 };
    },
  });
  await server.start();
});
afterEach(async () => {
  link.close();
  await server.close(0);
});

function open(
  restoredAddrs: readonly string[] | null,
  more: Partial<RocketMqRegistration> = {},
): void {
  const warn = ({ reason }: { reason: string }): void => void reasons.push(reason);
  const names = { cluster: 'c', brokerName: 'a', brokerAddr: OWN, topicsVersion: '1' };
  link = new RocketMqLink({
    address: `127.0.0.1:${server.port}`,
    registration: () => ({
      ...names,
      brokerId: 0,
      term: 1,
      repairRevision: 0,
      isJoinedInBackup: false,
      topics: [],
      restoredAddrs,
      ...more,
    }),
    confirmLeading: () => Promise.resolve(),
    onKind: () => undefined,
    isReplaced: () => false,
    logger: Object.assign(Object.create(silentLogger) as typeof silentLogger, { warn }),
    clock: systemClock,
  });
}

test('a registration has no credentials', async () => {
  body = listOf({ 0: '10.0.0.2:10911' });
  open(null);
  await waitFor(() => link.isRegistered, 'the registration');
  expect(Object.keys(registrations[0]!.fields).sort().join()).toBe(
    'bodyCrc32,brokerAddr,brokerId,brokerName,clusterName,compressed,haServerAddr',
  );
});

test('a broker group from a backup registers only after the original has left', async () => {
  body = listOf({ 0: '10.9.9.9:10911' });
  open([OWN]);
  await waitFor(() => reasons.length > 0, 'the warning');
  expect([reasons, registrations]).toEqual([
    [expect.stringContaining('the original is still')],
    [],
  ]);
  body = listOf({});
  link.changed();
  await waitFor(() => link.isRegistered, 'the registration');
});

test('a join from a backup registers only after an operator has repeated it', async () => {
  body = listOf({});
  const restored = { isJoinedInBackup: true };
  open([OWN], restored);
  await waitFor(() => reasons.length > 0, 'the warning');
  expect([reasons, registrations]).toEqual([[expect.stringContaining('raftmq migrate join')], []]);
  restored.isJoinedInBackup = false;
  link.changed();
  await waitFor(() => link.isRegistered, 'the registration');
});

test('read-only queues are registered only once a broker that takes their sends is listed', async () => {
  body = listOf({});
  const queues = { readQueues: 1, writeQueues: 1 };
  const topics = [
    { ...queues, name: 'switched', permission: 6 },
    { ...queues, name: 'rolled-back', permission: 4, writers: ['old'] },
  ];
  open(null, { topics });
  await waitFor(() => link.isRegistered, 'the registration');
  const sent = (): string => registrations.map((one) => String(one.body)).join();
  expect([sent().includes('"switched"'), sent().includes('"rolled-back"')]).toEqual([true, false]);
  const old = { brokerAddrs: { 0: '10.0.1.1:10911' } };
  body = JSON.stringify({ brokerAddrTable: { a: { brokerAddrs: { 0: OWN } }, old } });
  await waitFor(() => sent().includes('"rolled-back"'), 'the read-only queues');
});

test('a new leader of a broker group from a backup replaces the previous one', async () => {
  body = listOf({ 0: '10.0.0.2:10911' });
  open([OWN, '10.0.0.2:10911']);
  await waitFor(() => link.isRegistered, 'the registration');
});

test.each([
  ['it is not JSON', '<html>'],
  ['brokerAddrTable is null', '{"brokerAddrTable":null}'],
  ['the limit is', ' '.repeat(2 ** 20 + 1)],
])('an invalid list of brokers is logged: %s', async (reason, list) => {
  body = list;
  open(null);
  await waitFor(() => reasons.length > 0, 'the warning');
  expect([reasons, link.isRegistered]).toEqual([[expect.stringContaining(reason)], false]);
});
