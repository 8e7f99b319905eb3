import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { MqError, type ProcessUse, FORMAT_VERSION_MAX } from '@raftmq/base';
import { encodeStoredMessage, prepareStoredMessage } from '@raftmq/protocol';
import { loadService, type RpcError } from '@raftmq/rpc';
import { callContext, callUnary, ApiFixture } from '../../testing/api-fixture.js';
import { settle } from '../../testing/single-node.js';
import { type ReachableMember } from '../../cluster/peers/member-finder.js';
import { type DeadLetter, type DeadLetterResend } from '../../leader/dead-letters/resend.js';
import { adminMethods } from './admin-service.js';
import { type AdminServices } from './operation.js';

const service = loadService('raftmq.admin.v1.Admin');
const noResponse = async () => ({ messages: [], nextPosition: null, missingBytes: 3 });
let api: ApiFixture;
let transfers: (number | null)[];
let services: AdminServices;
let deadLetterCalls: unknown[][];
const letter: DeadLetter = {
  queueOffset: 7,
  messageId: 'm',
  originTopic: 'orders',
  originQueueId: 2,
  originQueueOffset: 40,
  reason: 'attempts used up',
  attempts: 17,
  firstDeliveryMs: 5,
  lastDeliveryMs: 6,
  storedMs: 8,
  tag: null,
  keys: ['k'],
  properties: new Map([['a', 'b']]),
  bodySizeBytes: 3,
  resent: true,
  discarded: false,
};
const progress = {
  topic: 'orders',
  queueId: 0,
  committedOffset: 3,
  maxOffset: 5,
  inFlight: 2,
  lag: 2,
  lagEstimated: true,
  refused: 0,
};
beforeEach(async () => {
  api = await ApiFixture.start();
  transfers = [];
  deadLetterCalls = [];
  const deadLetterResend: Pick<DeadLetterResend, 'page' | 'resend'> = {
    page: (group, fromOffset, countMax) => {
      deadLetterCalls.push(['page', group, fromOffset, countMax]);
      return Promise.resolve({ letters: [letter], nextOffset: 8, endOffset: 9 });
    },
    resend: (group, offsets) => {
      deadLetterCalls.push(['resend', group, offsets]);
      return Promise.resolve([
        { queueOffset: 7, error: null, sent: true },
        { queueOffset: 8, error: new MqError('TOPIC_NOT_FOUND', 'gone'), sent: false },
      ]);
    },
  };
  services = {
    ...api.services,
    settings: Object.assign(api.services.settings, {
      cluster: 'DefaultCluster',
      brokerGroup: 'broker-a',
      nodeId: 0,
    }),
    messaging: Object.assign(api.messaging, { deadLetterResend }),
    addresses: {
      voters: [0, 1, 2],
      forClients: () => [{ nodeId: 0, host: '10.0.0.1', port: 8081 }],
      isInternal: () => false,
      raft: () => '',
    },
    stopCheck: { state: 'running' },
    archiveSync: {
      condition: '',
      missingOrDamaged: () => 3,
      copies: { checkTarget: (target: number | null) => target },
    },
    faults: { condition: '' },
    isDiskHanging: () => false,
    floating: { held: '' },
    trustsAddresses: () => true,
    driver: {
      status: () => ({
        role: 'leader',
        term: 4,
        leaderId: null,
        firstIndex: 1,
        lastIndex: 9,
        commitIndex: 8,
        installedBytes: 0,
        peers: [{ id: 2, recovery: 'none' }],
        slaveId: null,
      }),
      transferLeadership: (target: number | null) => transfers.push(target),
    },
    state: {
      appliedIndex: 7,
      tables: { shared: { formatVersion: FORMAT_VERSION_MAX } },
      sharedDigest: () => Promise.resolve({ appliedIndex: 7, hex: 'abc' }),
    },
    progress: {
      queueStats: () => [{ queueId: 0, minOffset: 1, maxOffset: 5 }],
      of: () => Promise.resolve([progress]),
    },
    stored: { byId: noResponse, byKey: noResponse },
    traces: { trace: () => Promise.reject(new MqError('MESSAGE_NOT_FOUND', 'no message')) },
  } as unknown as AdminServices;
});

async function call<Response = { code: number; message: string }>(
  name: string,
  request: object,
  headers = {},
): Promise<Response> {
  const codec = service.get(name)!;
  const method = adminMethods(services).find((candidate) => candidate.path === codec.path)!;
  const bytes = await callUnary(
    method,
    codec.request.encode(request),
    callContext(method.path, headers),
  );
  return codec.response.decode(bytes) as Response;
}
const put = (topic: object, createOnly = false) => call('PutTopic', { topic, createOnly });

describe('topics', () => {
  it('are created with defaults, changed, and deleted', async () => {
    expect(await put({ name: 'orders' })).toMatchObject({ code: 20000 });
    expect(api.messaging.metadata.topic('orders')).toEqual({
      name: 'orders',
      type: 'NORMAL',
      queues: 8,
      permission: 6,
    });
    expect((await put({ name: 'orders', queues: 16, permission: 4 })).code).toBe(20000);
    expect(api.messaging.metadata.topic('orders')).toMatchObject({ queues: 16, permission: 4 });
    expect((await call('DeleteTopic', { name: 'orders' })).code).toBe(20000);
    expect((await call('DeleteTopic', { name: 'orders' })).code).toBe(40402);
  });

  it.each([
    [{ name: 'a/b' }, 40002],
    [{ name: 't', type: 'ODD' }, 40000],
    [{ name: 't', queues: -1 }, 40000],
    [{ name: 't', queues: 1_025 }, 40000],
    [{ name: 't', permission: 8 }, 40000],
  ])('are refused: %j', async (topic, code) => {
    expect((await put(topic)).code).toBe(code);
    expect(api.store.state.tables.topics.size).toBe(0);
  });

  it('get more or fewer queues, and are not created a second time with other settings', async () => {
    await put({ name: 'orders', queues: 4 });
    expect((await put({ name: 'orders', queues: 2 })).code).toBe(20000);
    expect((await put({ name: 'orders' })).code).toBe(20000);
    expect(api.messaging.metadata.topic('orders')?.queues).toBe(2);
    expect((await put({ name: 'orders', queues: 2 }, true)).code).toBe(20000);
    expect((await put({ name: 'orders', queues: 5 }, true)).code).toBe(42800);
    expect((await call('PutTopic', {})).code).toBe(40000);
  });

  it('are listed with their offsets', async () => {
    await put({ name: 'b' });
    await put({ name: 'a' });
    const all = await call<{ topics: { topic: { name: string }; queues: object[] }[] }>(
      'ListTopics',
      {},
    );
    expect(all.topics.map(({ topic }) => topic.name)).toEqual(['a', 'b']);
    expect(all.topics[0]?.queues).toEqual([{ queueId: 0, minOffset: 1, maxOffset: 5 }]);
    const none = await call<{ result: { code: number } }>('ListTopics', { name: 'c' });
    expect(none.result.code).toBe(40402);
  });
});

describe('groups', () => {
  it('are not deleted while members are connected, which would recreate them', async () => {
    await call('PutGroup', { group: { name: 'workers' } });
    const members = [{ protocol: 'grpc', clientId: 'c1' } as ReachableMember];
    api.services.members.find = () => Promise.resolve(members);
    const refused = { code: 42800, message: expect.stringContaining('such as c1') };
    expect(await call('DeleteGroup', { name: 'workers', dryRun: true })).toMatchObject(refused);
    expect(await call('DeleteGroup', { name: 'workers' })).toMatchObject(refused);
    members.pop();
    expect((await call('DeleteGroup', { name: 'workers', dryRun: true })).code).toBe(20000);
    expect(api.messaging.metadata.group('workers')).not.toBeNull();
    expect((await call('DeleteGroup', { name: 'workers' })).code).toBe(20000);
    expect(api.messaging.metadata.group('workers')).toBeNull();
  });

  it('are created with defaults, listed with progress one by one, and deleted', async () => {
    expect((await call('PutGroup', { group: { name: 'workers', fifo: true } })).code).toBe(20000);
    expect(api.messaging.metadata.group('workers')).toEqual({
      name: 'workers',
      fifo: true,
      maxAttempts: 17,
    });
    const one = await call<{ groups: { progress: object[] }[] }>('ListGroups', { name: 'workers' });
    expect(one.groups[0]?.progress).toEqual([progress]);
    api.services.subscriptions.used('c1', 'workers', 't', '*');
    api.services.subscriptions.used('c2', 'workers', 't', 'TAG a');
    expect(await call('ListGroups', { name: 'workers' })).toMatchObject({
      groups: [
        {
          conflicts: [
            {
              topic: 't',
              choices: [
                { subscribed: true, filter: '*', clientCount: 1, clientIds: ['c1'] },
                { subscribed: true, filter: 'TAG a', clientCount: 1, clientIds: ['c2'] },
              ],
            },
          ],
        },
      ],
    });
    const all = await call<{ groups: { progress: object[] }[] }>('ListGroups', {});
    expect(all.groups[0]?.progress).toEqual([]);
    expect(
      (await call('PutGroup', { group: { name: 'workers', fifo: false }, createOnly: true })).code,
    ).toBe(42800);
    // The same limit as that of the setting groupMaxAttempts.
    for (const [maxAttempts, code] of [
      [10_000, 20000],
      [10_001, 40000],
    ])
      expect((await call('PutGroup', { group: { name: 'workers', maxAttempts } })).code).toBe(code);
    expect((await call('DeleteGroup', { name: 'workers' })).code).toBe(20000);
    expect((await call('DeleteGroup', { name: 'workers' })).code).toBe(40403);
    expect((await call('PutGroup', { group: { name: 'x y' } })).code).toBe(40003);
  });
});

describe('messages', () => {
  it('queries are validated, and report what was not found', async () => {
    expect(await call('GetMessage', { messageId: 'x' })).toMatchObject({
      result: { code: 20000 },
      messages: [],
      missingBytes: 3,
    });
    const results = await Promise.all([
      call<{ result: { code: number } }>('GetMessage', { messageId: '' }),
      call<{ result: { code: number } }>('GetMessage', { messageId: 'x', topic: 'a/b' }),
      call<{ result: { code: number } }>('QueryMessages', { topic: 't' }),
      call<{ result: { code: number } }>('ListMessages', { topic: 't', start: 'SOMEWHERE' }),
      call<{ result: { code: number } }>('ListMessages', {
        topic: 't',
        start: 'TIME',
        startValue: -1,
      }),
      call<{ result: { code: number } }>('TraceMessage', { position: 5 }),
    ]);
    expect(results.map(({ result }) => result.code)).toEqual([
      40009, 40002, 40000, 40000, 40000, 40401,
    ]);
  });
});

describe('transactions', () => {
  const status = {
    transactionId: 't',
    topic: 'orders',
    state: 'pending',
    clientId: 'c',
    bodySizeBytes: 4,
    storedAtMs: 5,
    checks: 2,
    nextCheckAtMs: 9,
    parkedAtMs: null,
    decidedAtMs: null,
    decidedByCheck: false,
  } as const;

  it('are shown by id, open ones with their message', async () => {
    const { transactions } = api.messaging;
    jest.spyOn(transactions, 'find').mockImplementation(async (id) => (id === 't' ? [status] : []));
    const message = {
      messageId: 't',
      body: Buffer.from('body'),
      tag: 'tag',
      keys: ['k'],
      userProperties: ['name', 'value'],
      messageGroup: null,
      traceContext: null,
      bornTimestampMs: 3,
      bornHost: 'h',
      gzip: false,
    };
    const stored = encodeStoredMessage(prepareStoredMessage(message, 'T'));
    jest.spyOn(transactions, 'message').mockResolvedValue(stored);
    expect(await call('GetTransaction', { transactionId: 't' })).toMatchObject({
      result: { code: 20000 },
      transactions: [
        {
          state: 'pending',
          nextCheckAtMs: 9,
          parkedAtMs: 0,
          message: { tag: 'tag', userProperties: { name: 'value' }, body: Buffer.from('body') },
        },
      ],
    });
    for (const transactionId of ['u', ' '])
      expect(await call('GetTransaction', { transactionId })).toMatchObject({
        result: { code: 40008 },
      });
  });

  it('are listed and resumed', async () => {
    const list = jest.spyOn(api.messaging.transactions, 'list').mockReturnValue([status]);
    const resume = jest.spyOn(api.messaging.transactions, 'resume').mockResolvedValue(3);
    expect(await call('ListTransactions', { state: 'parked', topic: 'orders' })).toMatchObject({
      transactions: [{ transactionId: 't', checks: 2 }],
    });
    await call('ListTransactions', { countMax: 7 });
    expect(list.mock.calls.flat()).toEqual([
      { topic: 'orders', state: 'parked', countMax: 100 },
      { topic: null, state: null, countMax: 7 },
    ]);
    for (const bad of [{ state: 'committed' }, { countMax: -1 }, { countMax: 10_001 }])
      expect(await call('ListTransactions', bad)).toMatchObject({ result: { code: 40000 } });
    expect(await call('ResumeTransactions', { topic: 'orders' })).toMatchObject({ count: 3 });
    await call('ResumeTransactions', { transactionId: 't' });
    expect(resume.mock.calls).toEqual([
      ['orders', null],
      [null, 't'],
    ]);
  });
});

describe('Raft', () => {
  it('is described by the replica that was asked', async () => {
    api.follow(1);
    const brief = await call('GetRaftStatus', { withoutDigest: true });
    expect(brief).toMatchObject({ appliedIndex: 7, digest: '' });
    expect(await call('GetRaftStatus', {})).toMatchObject({
      cluster: 'DefaultCluster',
      role: 'leader',
      term: 4,
      leaderId: -1,
      commitIndex: 8,
      appliedIndex: 7,
      digest: 'abc',
      installedBytes: 1,
      missingArchiveFiles: 3,
      voters: [0, 1, 2],
      replicas: [{ nodeId: 0, grpcAddress: '10.0.0.1:8081' }],
    });
  });

  it('MeasureProcess reports the longest event loop pause', async () => {
    const measured = call('MeasureProcess', { durationMs: 300 });
    await new Promise((resolve) => setTimeout(resolve, 50));
    for (const endsAt = performance.now() + 50; performance.now() < endsAt;);
    const use = await measured;
    const { cpuMs, longestPauseMs } = use as object as ProcessUse;
    expect(use).toMatchObject({ brokerGroup: 'broker-a', nodeId: 0, leads: true });
    expect(cpuMs).toBeGreaterThan(0);
    expect(longestPauseMs).toBeGreaterThan(25);
  });

  it('transfers leadership to the named voter, or to the best follower', async () => {
    expect((await call('TransferLeadership', { target: 2 })).code).toBe(20000);
    expect((await call('TransferLeadership', { target: -1 })).code).toBe(20000);
    expect((await call('TransferLeadership', { target: 0 })).code).toBe(20000);
    expect((await call('TransferLeadership', { target: 9 })).code).toBe(40000);
    expect(transfers).toEqual([2, null]);
  });
});

describe('failures', () => {
  it('of a forwarded call make the forwarding replica look for another leader', async () => {
    api.follow(1);
    await expect(call('ListTopics', {}, { 'x-raftmq-forwarded': '1' })).rejects.toMatchObject({
      status: 'UNAVAILABLE',
    } satisfies Partial<RpcError>);
  });

  it('that are unexpected are counted and reveal no internals', async () => {
    const putTopic = jest.spyOn(api.messaging.metadata, 'putTopic');
    putTopic.mockRejectedValue(new TypeError('inside'));
    const response = await put({ name: 'orders' });
    expect(response.code).toBe(50001);
    expect(response.message).not.toContain('inside');
    putTopic.mockRejectedValue(new MqError('TOO_MANY_REQUESTS', 'busy'));
    expect(await put({ name: 'orders' })).toEqual({ code: 42900, message: 'busy' });
    expect(api.services.probe.unexpectedErrors).toBe(1);
  });
});

describe('offsets and dead letters', () => {
  it.each([
    [{ target: 'BEGINNING', queueId: -1 }, null, { kind: 'beginning' }],
    [{ target: 1, queueId: 3 }, 3, { kind: 'end' }],
    [{ target: 2, value: 5, queueId: -1 }, null, { kind: 'timestamp', timestampMs: 5 }],
    [{ target: 3, value: 9, queueId: 0 }, 0, { kind: 'offset', offset: 9 }],
  ])('resets as asked: %j', async (fields, queueId, target) => {
    api.addTopic({ name: 'orders' });
    const reset = jest.spyOn(api.messaging.consumers, 'resetOffset');
    reset.mockResolvedValue([{ queueId: queueId ?? 0, before: 5, after: 2 }]);
    const response = await call<{ result: object; queues: object[] }>('ResetOffset', {
      group: 'g',
      topic: 'orders',
      ...fields,
    });
    expect(response.result).toMatchObject({ code: 20000 });
    expect(response.queues).toEqual([{ queueId: queueId ?? 0, before: 5, after: 2 }]);
    expect(reset.mock.calls).toEqual([['g', 'orders', queueId, target, false]]);
  });

  it('refuses a reset without names, or with an unknown target', async () => {
    const reset = jest.spyOn(api.messaging.consumers, 'resetOffset');
    for (const wrong of [
      { topic: 'orders' },
      { group: 'g' },
      { group: 'g', topic: 'o', target: 9 },
    ]) {
      const response = await call<{ result: { code: number } }>('ResetOffset', wrong);
      expect(response.result.code).toBeGreaterThanOrEqual(40000);
    }
    expect(reset).not.toHaveBeenCalled();
  });

  it('lists dead letters, and resends some', async () => {
    const page = await call<{ letters: object[] }>('ListDeadLetters', {
      group: 'g',
      fromOffset: 4,
    });
    expect(page).toMatchObject({ nextOffset: 8, endOffset: 9 });
    expect(page.letters).toEqual([{ ...letter, tag: '', properties: { a: 'b' } }]);
    const resent = await call<{ outcomes: object[] }>('ResendDeadLetters', {
      group: 'g',
      offsets: [7, 8],
    });
    expect(resent.outcomes).toEqual([
      { queueOffset: 7, code: 20000, message: 'OK', sent: true },
      { queueOffset: 8, code: 40402, message: 'gone', sent: false },
    ]);
    expect(deadLetterCalls).toEqual([
      ['page', 'g', 4, 256],
      ['resend', 'g', [7, 8]],
    ]);
  });

  it('groups keep their policy, start and pause', async () => {
    const group = {
      name: 'g',
      maxAttempts: 4,
      retryPolicy: { initialMs: 1_000, maxMs: 60_000, multiplier: 1.5 },
      consumeFrom: 'timestamp',
      consumeFromTimestampMs: 1_700_000_000_000,
      paused: true,
    };
    expect((await call('PutGroup', { group })).code).toBe(20000);
    expect(api.messaging.metadata.group('g')).toEqual({
      name: 'g',
      fifo: false,
      maxAttempts: 4,
      retryPolicy: { kind: 'exponential', initialMs: 1_000, maxMs: 60_000, multiplier: 1.5 },
      consumeFrom: { kind: 'timestamp', timestampMs: 1_700_000_000_000 },
      consumeEnabled: false,
    });
    const { groups } = await call<{ groups: { group: object }[] }>('ListGroups', { name: 'g' });
    expect(groups[0]!.group).toMatchObject(group);
    expect((await call('PutGroup', { group, createOnly: true })).code).toBe(20000);
    const other = { ...group, retryPolicy: { waitsMs: [1] } };
    expect((await call('PutGroup', { group: other, createOnly: true })).code).toBe(42800);
    for (const wrong of [
      { retryPolicy: { waitsMs: [-1] } },
      { retryPolicy: { initialMs: 5, maxMs: 1, multiplier: 2 } },
      { consumeFrom: 'somewhere' },
      { consumeFrom: 'timestamp', consumeFromTimestampMs: -1 },
    ]) {
      expect((await call('PutGroup', { group: { ...group, ...wrong } })).code).toBe(40000);
    }
  });
});

it('refuses a request with too many values', async () => {
  const response = call('PutQuota', { remove: Array(32_769).fill('') });
  await settle();
  await api.clock.advance(0);
  expect(await response).toMatchObject({
    code: 40000,
    message: expect.stringContaining('more than 32768 values'),
  });
});

it('counts the refusal of a request to a replica', async () => {
  await expect(call('ListClients', { group: 'g'.repeat(300_000) })).rejects.toThrow('send at most');
  expect([...services.probe.method('Admin.ListClients').byCode]).toEqual([[40000, 1]]);
});

it.each([
  ['DeleteTopic', [['a']]],
  ['ListTopics', []],
  ['DeleteQuota', []],
])('charges %s to the write budgets of %j', async (name, charges) => {
  const { writes } = services.quotas;
  const admit = jest.spyOn(writes, 'admit');
  const { path, request } = service.get(name)!;
  const method = adminMethods(services).find((one) => one.path === path);
  if (method?.kind !== 'unary') throw new Error(`${name} is not unary`);
  const context = callContext(path, {});
  context.caller = { ...INTERNAL_CALLER, method: name, userName: 'a', isChecked: true };
  await Promise.allSettled([method.handler(request.encode({}), context)]);
  expect([admit.mock.calls, writes.inFlight.heldBy('a')]).toEqual([charges, 0]);
});
