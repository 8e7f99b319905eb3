import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient } from '@raftmq/client';
import { type RequestName } from '@raftmq/protocol';
import { REMOTING_AUDIT } from '../../../packages/auth/src/remoting-audit.js';
import { ADMIN, type GrpcCaller } from '../../harness/grpc-caller.js';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  heartbeatOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
  type Fields,
} from '../../harness/remoting-client.js';
import { CHECKOUT } from '../../checkout.js';

/* Every field of every request that changes something takes effect, or is refused by name. */

const HOUR_MS = 3_600_000;
let cluster: Cluster;
let names: TestRemotingClient;
let broker: TestRemotingClient;
let grpc: GrpcCaller;
let admin: AdminClient;

beforeAll(async () => {
  cluster = await startCluster({
    // Brokers need the secret to store passwords.
    clusterSecret: true,
    nameserver: { allowAnonymous: true },
    settings: { flushDiskType: 'ASYNC_FLUSH' },
  });
  [names, broker] = [cluster.remoting(cluster.nameserver), cluster.remoting()];
  grpc = cluster.grpc();
  admin = cluster.admin;
});

type Json = Record<string, unknown>;
/** One check of a field. Its topic and its group both have the name `name`. */
type Check = (row: {
  readonly name: string;
  readonly field: string;
  /** Sends the request with RocketMQ's defaults and these changes; resolves with its error or ''. */
  readonly send: (changes?: Json) => Promise<string>;
}) => Promise<unknown>;

interface RequestRows {
  /** Every field of the request, with the value that RocketMQ 5.5.0's classes have by default. */
  readonly defaults: (name: string) => Json;
  readonly prepare?: (name: string) => Promise<unknown>;
  readonly send: (values: Json) => Promise<string>;
  readonly fields: Readonly<Record<string, readonly Check[]>>;
}

/** `attributes +a` and `topic.type` are rows for parts of a field. */
function changeOf(field: string, value: unknown): Json {
  const [, attribute] = field.split(' ');
  return attribute === undefined ? { [field]: value } : { attributes: { [attribute]: value } };
}

const refuses =
  (value: unknown, more: Json = {}): Check =>
  async ({ name, field, send }) => {
    const before = await state(name);
    const error = await send({ ...changeOf(field, value), ...more });
    expect(error.replaceAll('_', '').toLowerCase()).toContain(
      field.replace(/^(attributes \+|topic\.|group\.)/, '').toLowerCase(),
    );
    expect(await state(name)).toEqual(before);
  };

/** The error describes the conflict instead of naming the field. */
const fails =
  (changes: Json, reason: string): Check =>
  async ({ send }) =>
    expect(await send(changes)).toContain(reason);

const applies =
  (value: unknown, effect: (name: string) => Promise<unknown>, more: Json = {}): Check =>
  async ({ name, field, send }) => {
    expect(await send({ ...changeOf(field, value), ...more })).toBe('');
    await effect(name);
  };

/** The value is RocketMQ's default, or the field has no effect in RocketMQ either. */
const accepts = (value: unknown): Check => applies(value, () => Promise.resolve());

/** The request works with its defaults, in which the field selects the object. */
const selects =
  (effect: (name: string) => Promise<unknown>): Check =>
  async ({ name, send }) => {
    expect(await send()).toBe('');
    await effect(name);
  };

async function errorOf(call: Promise<{ code: number; remark: string }>): Promise<string> {
  const { code, remark } = await call;
  return code === 0 ? '' : remark;
}

function linesOf(values: Json): Buffer {
  const lines = Object.entries(values).map(([key, value]) => `${key}=${String(value)}\n`);
  return Buffer.from(lines.join(''));
}

const remoting =
  (request: RequestName, where: 'header' | 'body') =>
  (values: Json): Promise<string> => {
    const { attributes, ...header } = values;
    const text = Object.entries((attributes as Json | null) ?? {})
      .map(([key, value]) => (value === '' ? key : `${key}=${String(value)}`))
      .join(',');
    const given = Object.entries({ ...header, attributes: text }).filter(([, v]) => v !== null);
    return errorOf(
      where === 'body'
        ? broker.call(request, {}, values)
        : broker.call(request, Object.fromEntries(given)),
    );
  };

const rpc =
  (method: string) =>
  async (values: Json): Promise<string> => {
    const request: Json = {};
    for (const [path, value] of Object.entries(values)) {
      const [outer = '', inner] = path.split('.');
      request[outer] =
        inner === undefined ? value : { ...(request[outer] as Json), [inner]: value };
    }
    const call = grpc.open(method, request, ADMIN);
    await call.first;
    const [response] = call.responses;
    const { code, message } = (response!['result'] ?? response) as Json;
    return code === 20_000 ? '' : String(message);
  };

const topicOf = (topic: string): Promise<unknown> => broker.json('GET_TOPIC_CONFIG', { topic });
const groupOf = (group: string): Promise<unknown> =>
  broker.json('GET_SUBSCRIPTIONGROUP_CONFIG', { group });
const topicHas = (part: Json) => async (name: string) =>
  expect(await topicOf(name)).toMatchObject(part);
const groupHas = (part: Json) => async (name: string) =>
  expect(await groupOf(name)).toMatchObject(part);
const noTopic = (name: string): Promise<void> => expect(topicOf(name)).rejects.toThrow();
const noGroup = (name: string): Promise<void> => expect(groupOf(name)).rejects.toThrow();
const policyIs = (retryPolicy: Json | undefined) => async (name: string) =>
  expect((await admin.consumerGroups.describe(name))[0]!.group.retryPolicy).toEqual(retryPolicy);
const keeps = (part: Json) => async (name: string) =>
  expect(await admin.topics.getStorage(name)).toMatchObject(part);

async function offsetOf(name: string, queueId = 0): Promise<string | undefined> {
  const query = { ...pullFields(name), queueId, setZeroIfNotFound: false };
  return (await broker.call('QUERY_CONSUMER_OFFSET', query)).fields['offset'];
}
const offsetsAre = (first: string | undefined, second: string | undefined) => async (n: string) =>
  expect([await offsetOf(n, 0), await offsetOf(n, 1)]).toEqual([first, second]);

function state(name: string): Promise<unknown> {
  return Promise.all(
    [topicOf(name), groupOf(name), offsetOf(name)].map((one) => one.catch(String)),
  );
}

async function routeIs(topic: string, queues: Json): Promise<void> {
  const text = JSON.stringify(queues).slice(1, -1).split(',');
  await waitFor(async () => {
    const { body } = await names.call('GET_ROUTEINFO_BY_TOPIC', { topic });
    return text.every((part) => body.includes(part));
  }, 'the route');
}

async function makeTopic(topic: string, more: Fields = {}): Promise<void> {
  await broker.ok('UPDATE_AND_CREATE_TOPIC', { topic, writeQueueNums: 2, perm: 6, ...more });
}

/** A topic with two queues of three messages, of which its group has consumed one each. */
async function makeReader(name: string): Promise<void> {
  await makeTopic(name);
  for (const e of [0, 1, 0, 1, 0, 1]) await broker.send(name, 'body', {}, { e });
  for (const queueId of [0, 1])
    await broker.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), queueId, commitOffset: 1 });
}

async function assignedTo(name: string, clientId: string): Promise<string> {
  const query = { topic: name, consumerGroup: name, clientId };
  const { body } = await broker.ok('QUERY_ASSIGNMENT', {}, query);
  return body
    .toString()
    .match(/(?<="queueId":)-?\d+|POP/g)!
    .join(' ');
}

async function broadcastPull(name: string): Promise<string> {
  await makeTopic(name);
  const member = cluster.remoting();
  const heartbeat = JSON.stringify(heartbeatOf('a', name)).replace('CLUSTERING', 'BROADCASTING');
  await member.ok('HEART_BEAT', {}, Buffer.from(heartbeat));
  const { code, remark } = await member.call('PULL_MESSAGE', { ...pullFields(name), sysFlag: 0 });
  return `${code} ${remark}`;
}

const pops = async (name: string): Promise<void> =>
  expect(await assignedTo(name, 'a')).toBe('-1 POP');

const setting = (key: string, value: string) => async () =>
  expect((await broker.ok('GET_BROKER_CONFIG')).body.toString()).toContain(`${key}=${value}\n`);

const isWildcard = groupHas({ attributes: { 'lite.sub.wildcard': 'true' } });

const PASSWORD = 'dummy-password';
const ENTRY = { resource: 'Topic:a', actions: ['Pub'], sourceIps: [], decision: 'Allow' };

const userHas = (part: Json) => async (username: string) =>
  expect(await broker.json('AUTH_GET_USER', { username })).toMatchObject(part);
const aclIs =
  (...entries: readonly Json[]) =>
  async (name: string) =>
    expect((await admin.access.getUser(name)).acl).toMatchObject(entries);

/** The tools put the name into both the header and the body. */
const sendUser =
  (request: RequestName) =>
  ({ username, 'body.username': inBody, ...user }: Json): Promise<string> =>
    errorOf(broker.call(request, { username } as Fields, { ...user, username: inBody }));

const sendAcl =
  (request: RequestName) =>
  ({ subject, 'body.subject': inBody, policyType, ...entry }: Json): Promise<string> => {
    const acl = { subject: inBody, policies: [{ policyType, entries: [entry] }] };
    return errorOf(broker.call(request, { subject } as Fields, acl));
  };

async function makeUser(username: string): Promise<void> {
  await broker.ok('AUTH_CREATE_USER', { username }, { password: PASSWORD });
}

const userRows = (request: RequestName): RequestRows => ({
  defaults: (username) => ({
    username,
    'body.username': username,
    password: PASSWORD,
    userType: null,
    userStatus: null,
  }),
  send: sendUser(request),
  fields: {
    username: [selects(userHas({ userType: 'Normal', userStatus: 'enable' })), refuses(' ')],
    'body.username': [fails({ 'body.username': 'other' }, 'username')],
    password: [
      applies('dummy-other', async (name) => {
        const user = await admin.access.getUser(name);
        expect(await admin.access.hasPassword(user, 'dummy-other')).toBe(true);
      }),
    ],
    userType: [
      applies('Super', userHas({ userType: 'Super' })),
      fails({ userType: 'Root' }, 'user type'),
    ],
    userStatus: [
      applies('disable', userHas({ userStatus: 'disable' })),
      fails({ userStatus: 'off' }, 'user status'),
    ],
  },
});

const aclRows = (request: RequestName): RequestRows => ({
  defaults: (name) => ({
    subject: `User:${name}`,
    'body.subject': `User:${name}`,
    policyType: null,
    ...ENTRY,
  }),
  prepare: makeUser,
  send: sendAcl(request),
  fields: {
    subject: [selects(aclIs({ ...ENTRY, policy: 'Custom' })), refuses('Role:a')],
    'body.subject': [fails({ 'body.subject': 'User:other' }, 'subject')],
    policyType: [
      applies('Default', aclIs({ policy: 'Default' })),
      fails({ policyType: 'Other' }, 'policy type'),
    ],
    resource: [applies('Group:g*', aclIs({ resource: 'Group:g*' })), refuses('Topic:a*b')],
    actions: [
      applies(['Sub', 'Get'], aclIs({ actions: ['Sub', 'Get'] })),
      refuses([]),
      fails({ actions: ['Read'] }, '"Read"'),
    ],
    sourceIps: [
      applies(['10.0.0.0/8'], aclIs({ sourceIps: ['10.0.0.0/8'] })),
      fails({ sourceIps: ['10.0.0.0/33'] }, 'source ip'),
    ],
    decision: [applies('Deny', aclIs({ decision: 'Deny' })), refuses('Maybe')],
  },
});

const toNamesrv = (request: RequestName) => (values: Json) =>
  errorOf(names.call(request, values as Fields));
const entryOf = (name: string): Fields => ({ namespace: name, key: 'key' });
const valueIs =
  (value: string | undefined, entry: Fields = {}) =>
  async (name: string) =>
    expect(
      (await names.call('GET_KV_CONFIG', { ...entryOf(name), ...entry })).fields['value'],
    ).toBe(value);
const namesrvSetting = (line: string) => async () =>
  expect((await names.ok('GET_NAMESRV_CONFIG')).body.toString()).toContain(`${line}\n`);
const permIs = (perm: number) => (name: string) => routeIs(name, { perm });

const REMOTING: Partial<Record<RequestName, RequestRows>> = {
  UPDATE_AND_CREATE_TOPIC: {
    defaults: (topic) => ({
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: 8,
      writeQueueNums: 8,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      force: false,
      attributes: null,
    }),
    send: remoting('UPDATE_AND_CREATE_TOPIC', 'header'),
    fields: {
      topic: [selects(topicHas({ perm: 6 })), refuses('%LMQ%mqtt')],
      defaultTopic: [accepts('defaultTopic')],
      force: [accepts(true)],
      readQueueNums: [
        applies(
          4,
          async (name) => {
            await routeIs(name, { readQueueNums: 4, writeQueueNums: 2 });
            const pull = { ...pullFields(name), queueId: 3 };
            expect((await broker.call('PULL_MESSAGE', pull)).code).toBe(19);
            await admin.topics.createOrUpdate({ name, type: 'MIXED', queues: 2, permission: 4 });
            await topicHas({ readQueueNums: 4, perm: 4 })(name);
            await makeTopic(name, { readQueueNums: 2 });
            await routeIs(name, { readQueueNums: 2, writeQueueNums: 2 });
            expect((await broker.call('PULL_MESSAGE', pull)).code).toBe(29);
          },
          { writeQueueNums: 2 },
        ),
        refuses(4),
      ],
      writeQueueNums: [
        applies(2, topicHas({ readQueueNums: 8, writeQueueNums: 2 })),
        refuses(0),
        refuses(1_025),
      ],
      perm: [
        applies(0, async (name) => {
          await routeIs(name, { perm: 0 });
          const sent = await broker.call('SEND_MESSAGE_V2', sendFields(name), Buffer.from('a'));
          const pulled = await broker.call('PULL_MESSAGE', pullFields(name));
          expect([sent.code, pulled.code]).toEqual([16, 16]);
        }),
        applies(2, topicHas({ perm: 2 })),
        refuses(7),
        refuses(14),
      ],
      topicFilterType: [refuses('MULTI_TAG')],
      topicSysFlag: [refuses(1)],
      order: [applies(true, topicHas({ order: true })), refuses('yes')],
      attributes: [],
      'attributes +mesage.type': [refuses('FIFO')],
      'attributes +message.type': [
        applies('FIFO', topicHas({ attributes: { 'message.type': 'FIFO' } })),
        refuses('FIFO2'),
        refuses(''),
      ],
      'attributes +reserve.time': [
        applies(5, async (name) => {
          await keeps({ retentionMs: 5 * HOUR_MS })(name);
          await makeTopic(name);
          await topicHas({ attributes: { 'reserve.time': '5' } })(name);
          await makeTopic(name, { attributes: '-reserve.time' });
          await keeps({ retentionMs: 0 })(name);
        }),
        accepts(-1),
        applies(1_000_000, keeps({ retentionMs: 1_000_000 * HOUR_MS })),
        applies('unlimited', keeps({ retentionMs: Number.MAX_SAFE_INTEGER })),
        refuses('3d'),
      ],
      'attributes +cleanup.policy': [accepts('DELETE'), refuses('COMPACTION')],
      'attributes +queue.type': [accepts('SimpleCQ'), refuses('BatchCQ')],
      'attributes +lite.topic.expiration': [
        accepts(-1),
        applies(60, topicHas({ attributes: { 'lite.topic.expiration': '60' } })),
        refuses(43_201),
      ],
    },
  },
  UPDATE_AND_CREATE_STATIC_TOPIC: {
    defaults: (topic) => ({
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: 1,
      writeQueueNums: 1,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      force: false,
    }),
    send(values) {
      const mapping = { totalQueues: 1, hostedQueues: { 0: [{ bname: 'broker-a' }] } };
      return errorOf(broker.call('UPDATE_AND_CREATE_STATIC_TOPIC', values as Fields, mapping));
    },
    fields: {
      topic: [selects(topicHas({ writeQueueNums: 1 }))],
      defaultTopic: [accepts('defaultTopic')],
      force: [accepts(true)],
      readQueueNums: [fails({ readQueueNums: 2 }, 'remapping')],
      writeQueueNums: [refuses(-1)],
      perm: [applies(4, topicHas({ perm: 4 })), refuses(5)],
      topicFilterType: [refuses('MULTI_TAG')],
      topicSysFlag: [refuses(1)],
      order: [refuses(true)],
      attributes: [refuses('+message.type=FIFO')],
    },
  },
  DELETE_TOPIC_IN_BROKER: {
    defaults: (topic) => ({ topic }),
    prepare: makeTopic,
    send: remoting('DELETE_TOPIC_IN_BROKER', 'header'),
    fields: { topic: [selects(noTopic)] },
  },
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: {
    defaults: (groupName) => ({
      groupName,
      consumeEnable: true,
      consumeFromMinEnable: true,
      consumeBroadcastEnable: true,
      consumeMessageOrderly: false,
      retryQueueNums: 1,
      retryMaxTimes: 16,
      groupRetryPolicy: { type: 'CUSTOMIZED' },
      brokerId: 0,
      whichBrokerWhenConsumeSlowly: 1,
      notifyConsumerIdsChangedEnable: true,
      groupSysFlag: 0,
      consumeTimeoutMinute: 15,
      subscriptionDataSet: null,
      attributes: {},
    }),
    send: remoting('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', 'body'),
    fields: {
      groupName: [selects(policyIs(undefined))],
      consumeEnabled: [refuses(false)],
      consumeEnable: [
        applies(false, async (name) => {
          await makeReader(name);
          expect((await broker.call('PULL_MESSAGE', pullFields(name))).body.length).toBe(0);
        }),
        refuses('no'),
      ],
      consumeFromMinEnable: [applies(false, groupHas({ consumeFromMinEnable: false }))],
      consumeBroadcastEnable: [
        applies(true, async (name) => expect(await broadcastPull(name)).toMatch(/^19/)),
        applies(false, async (name) =>
          expect(await broadcastPull(name)).toMatch(/^16 .*consumeBroadcastEnable/),
        ),
      ],
      consumeMessageOrderly: [applies(true, groupHas({ consumeMessageOrderly: true }))],
      retryQueueNums: [
        applies(3, (name) => topicHas({ writeQueueNums: 3 })(`%RETRY%${name}`)),
        refuses(0),
      ],
      retryMaxTimes: [applies(2, groupHas({ retryMaxTimes: 2 })), refuses(-1)],
      groupRetryPolicy: [
        applies({ type: 'CUSTOMIZED', customizedRetryPolicy: { next: [1, 2] } }, async (name) => {
          await policyIs({ kind: 'list', waitsMs: [1, 2] })(name);
          await groupHas({ groupRetryPolicy: { customizedRetryPolicy: { next: [1, 2] } } })(name);
        }),
        applies(
          { type: 'EXPONENTIAL', exponentialRetryPolicy: { initial: 10, max: 90, multiplier: 3 } },
          policyIs({ kind: 'exponential', initialMs: 10, maxMs: 90, multiplier: 3 }),
        ),
        applies(
          { type: 'EXPONENTIAL' },
          policyIs({ kind: 'exponential', initialMs: 5_000, maxMs: 2 * HOUR_MS, multiplier: 2 }),
        ),
        refuses({ type: 'LINEAR' }),
        refuses({ exponentialRetryPolicy: { initial: 10 } }),
        refuses({ customizedRetryPolicy: { nxt: [1] } }),
        refuses({ customizedRetryPolicy: { next: ['1s'] } }),
      ],
      brokerId: [refuses(1)],
      whichBrokerWhenConsumeSlowly: [
        applies(0, groupHas({ whichBrokerWhenConsumeSlowly: 0 })),
        refuses(-1),
      ],
      notifyConsumerIdsChangedEnable: [refuses(false)],
      groupSysFlag: [refuses(1)],
      consumeTimeoutMinute: [refuses(30)],
      subscriptionDataSet: [accepts([]), refuses([{ topic: 'orders', expression: '*' }])],
      attributes: [],
      'attributes +unknown': [refuses('1')],
      'attributes +lite.bind.topic': [
        applies('bound', async (name) => {
          await makeTopic(name, { attributes: '+message.type=LITE' });
          const request = { topic: { name }, group: { name }, liteTopicSet: ['a'] };
          expect(await grpc.outcome('SyncLiteSubscription', request)).toContain('lite.bind.topic');
        }),
      ],
      'attributes +lite.sub.wildcard': [applies('true', isWildcard), refuses('false')],
      'attributes +priority.factor': [
        accepts('100'),
        applies('50', groupHas({ attributes: { 'priority.factor': '50' } })),
        refuses('101'),
      ],
      'attributes +lite.sub.model': [
        accepts('Shared'),
        applies('Exclusive', groupHas({ attributes: { 'lite.sub.model': 'Exclusive' } })),
        refuses('Single'),
      ],
      'attributes +lite.sub.reset.offset.exclusive': [accepts('false'), refuses('true')],
      'attributes +lite.sub.reset.offset.unsubscribe': [accepts('false'), refuses('true')],
      'attributes +lite.sub.client.quota': [accepts('2000'), refuses('10')],
      'attributes +lite.sub.client.max.event.cnt': [accepts('400'), refuses('10')],
    },
  },
  DELETE_SUBSCRIPTIONGROUP: {
    defaults: (groupName) => ({ groupName, cleanOffset: false }),
    prepare: makeReader,
    send: remoting('DELETE_SUBSCRIPTIONGROUP', 'header'),
    fields: {
      groupName: [selects(noGroup)],
      cleanOffset: [
        applies(true, offsetsAre(undefined, undefined)),
        applies(false, async (groupName) => {
          await offsetsAre('1', '1')(groupName);
          await broker.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName });
          await offsetsAre('1', '1')(groupName);
          for (const cleanOffset of [false, true])
            await broker.ok('DELETE_SUBSCRIPTIONGROUP', { groupName, cleanOffset });
          await offsetsAre(undefined, undefined)(groupName);
        }),
      ],
    },
  },
  INVOKE_BROKER_TO_RESET_OFFSET: {
    defaults: (name) => ({
      group: name,
      topic: name,
      queueId: -1,
      offset: null,
      timestamp: 0,
      isForce: false,
    }),
    prepare: makeReader,
    send: remoting('INVOKE_BROKER_TO_RESET_OFFSET', 'header'),
    fields: {
      group: [selects(offsetsAre('0', '0')), refuses('missing')],
      topic: [refuses('missing')],
      queueId: [applies(1, offsetsAre('1', '0'))],
      offset: [applies(2, offsetsAre('2', '1'), { queueId: 0 }), refuses(2)],
      timestamp: [applies(-1, offsetsAre('3', '3'), { isForce: true })],
      isForce: [applies(false, offsetsAre('1', '1'), { timestamp: -1 })],
    },
  },
  SET_MESSAGE_REQUEST_MODE: {
    defaults: (name) => ({ topic: name, consumerGroup: name, mode: 'POP', popShareQueueNum: 0 }),
    prepare: (name) => makeTopic(name, { writeQueueNums: 4 }),
    send: remoting('SET_MESSAGE_REQUEST_MODE', 'body'),
    fields: {
      topic: [selects(pops), refuses('missing')],
      consumerGroup: [selects(pops)],
      mode: [refuses('PUSH')],
      popShareQueueNum: [
        applies(8, pops),
        applies(1, async (name) => {
          for (const id of 'abcd')
            await cluster.remoting().ok('HEART_BEAT', {}, heartbeatOf(id, name));
          expect(await assignedTo(name, 'd')).toBe('3 POP 0 POP');
        }),
        refuses(1, { mode: 'PULL' }),
      ],
    },
  },
  // `BROKER_KEYS` has a rule for each key, so these rows are samples.
  UPDATE_BROKER_CONFIG: {
    defaults: () => ({ enablePropertyFilter: true, brokerPermission: 6, traceTopicEnable: true }),
    send: (values) => errorOf(broker.call('UPDATE_BROKER_CONFIG', {}, linesOf(values))),
    fields: {
      enablePropertyFilter: [refuses(false)],
      brokerPermission: [refuses(2)],
      traceTopicEnable: [refuses(false)],
      enableLmq: [accepts(false), refuses(true)],
      brokerIP1: [refuses('0.0.0.0')],
      diskMaxUsedSpaceRatio: [applies(77, setting('diskMaxUsedSpaceRatio', '77'))],
    },
  },
  AUTH_CREATE_USER: userRows('AUTH_CREATE_USER'),
  AUTH_UPDATE_USER: { ...userRows('AUTH_UPDATE_USER'), prepare: makeUser },
  AUTH_DELETE_USER: {
    defaults: (username) => ({ username }),
    prepare: makeUser,
    send: remoting('AUTH_DELETE_USER', 'header'),
    fields: {
      username: [
        selects((name) => expect(admin.access.getUser(name)).rejects.toThrow()),
        refuses(''),
      ],
    },
  },
  AUTH_CREATE_ACL: aclRows('AUTH_CREATE_ACL'),
  AUTH_UPDATE_ACL: aclRows('AUTH_UPDATE_ACL'),
  AUTH_DELETE_ACL: {
    defaults: (name) => ({ subject: `User:${name}`, policyType: null, resource: null }),
    async prepare(name) {
      await makeUser(name);
      for (const policyType of ['Custom', 'Default'])
        await sendAcl('AUTH_CREATE_ACL')({ subject: `User:${name}`, policyType, ...ENTRY });
    },
    send: remoting('AUTH_DELETE_ACL', 'header'),
    fields: {
      subject: [selects(aclIs()), refuses('Role:a')],
      resource: [applies('Topic:a', aclIs({ policy: 'Default' })), refuses('Queue:a')],
      policyType: [
        applies('Default', aclIs({ policy: 'Custom' }), { resource: 'Topic:a' }),
        applies('Default', aclIs({ policy: 'Custom' })),
        fails({ policyType: 'Other' }, 'policy type'),
      ],
    },
  },
  // `changeSetting` refuses every setting that is not live, so these rows are samples.
  UPDATE_NAMESRV_CONFIG: {
    defaults: () => ({}),
    send: (values) => errorOf(names.call('UPDATE_NAMESRV_CONFIG', {}, linesOf(values))),
    fields: {
      orderMessageEnable: [
        applies(true, namesrvSetting('orderMessageEnable=true')),
        refuses('maybe'),
      ],
      scanNotActiveBrokerInterval: [applies(7_000, namesrvSetting('scanIntervalMs=7000'))],
      listenPort: [refuses(9_877)],
      serverWorkerThreads: [refuses(16)],
    },
  },
  PUT_KV_CONFIG: {
    defaults: (name) => ({ ...entryOf(name), value: 'a' }),
    send: toNamesrv('PUT_KV_CONFIG'),
    fields: {
      namespace: [selects(valueIs('a'))],
      key: [applies('other', valueIs('a', { key: 'other' }))],
      value: [applies('b', valueIs('b'))],
    },
  },
  DELETE_KV_CONFIG: {
    defaults: entryOf,
    prepare: (name) => names.ok('PUT_KV_CONFIG', { ...entryOf(name), value: 'a' }),
    send: toNamesrv('DELETE_KV_CONFIG'),
    fields: {
      namespace: [selects(valueIs(undefined)), applies('other', valueIs('a'))],
      key: [applies('other', valueIs('a'))],
    },
  },
  WIPE_WRITE_PERM_OF_BROKER: {
    defaults: () => ({ brokerName: 'broker-a' }),
    prepare: makeTopic,
    send: toNamesrv('WIPE_WRITE_PERM_OF_BROKER'),
    fields: { brokerName: [applies('other', permIs(6)), selects(permIs(4))] },
  },
  ADD_WRITE_PERM_OF_BROKER: {
    defaults: () => ({ brokerName: 'broker-a' }),
    prepare: (name) =>
      makeTopic(name).then(() => names.ok('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' })),
    send: toNamesrv('ADD_WRITE_PERM_OF_BROKER'),
    fields: { brokerName: [applies('other', permIs(4)), selects(permIs(6))] },
  },
};

const GRPC: Record<string, RequestRows> = {
  PutTopic: {
    defaults: (name) => ({ 'topic.name': name }),
    prepare: (name) => makeTopic(name, { perm: 4 }),
    send: rpc('PutTopic'),
    fields: {
      'topic.name': [selects(topicHas({ writeQueueNums: 2, perm: 4 }))],
      'topic.type': [applies('FIFO', topicHas({ attributes: { 'message.type': 'FIFO' } }))],
      'topic.queues': [applies(3, topicHas({ writeQueueNums: 3 })), refuses(-1)],
      'topic.minReadQueues': [
        applies(5, topicHas({ readQueueNums: 5, writeQueueNums: 2 })),
        refuses(1),
      ],
      'topic.retentionMs': [applies(90_000, keeps({ retentionMs: 90_000 })), refuses(-1)],
      'topic.retentionBytes': [applies(1_000, keeps({ retentionBytes: 1_000 })), refuses(-1)],
      'topic.order': [applies(true, topicHas({ order: true }))],
      'topic.liteExpirationMinutes': [
        applies(5, topicHas({ attributes: { 'lite.topic.expiration': '5' } })),
        refuses(-2),
      ],
      'topic.permission': [applies(2, topicHas({ perm: 2 })), refuses(7)],
      noPermission: [
        applies(true, topicHas({ perm: 0 })),
        refuses(true, { 'topic.permission': 6 }),
      ],
      createOnly: [fails({ createOnly: true }, 'exists with other')],
      // The effect needs a second broker group: topics-on-demand.test.ts.
      here: [accepts(true)],
      onDemand: [applies(true, topicHas({ perm: 4 }), { 'topic.permission': 6 })],
    },
  },
  PutGroup: {
    defaults: (name) => ({ 'group.name': name }),
    prepare: makeReader,
    send: rpc('PutGroup'),
    fields: {
      'group.name': [selects(groupHas({ consumeEnable: true }))],
      'group.fifo': [applies(true, groupHas({ consumeMessageOrderly: true }))],
      'group.maxAttempts': [applies(3, groupHas({ retryMaxTimes: 2 }))],
      'group.liteWildcard': [applies(true, isWildcard)],
      'group.paused': [applies(true, groupHas({ consumeEnable: false }))],
      'group.retryPolicy': [
        applies({ waitsMs: [7] }, policyIs({ kind: 'list', waitsMs: [7] })),
        fails({ 'group.retryPolicy': { waitsMs: [7], maxMs: 9 } }, 'max_ms'),
      ],
      'group.consumeFrom': [
        applies('last', async (name) =>
          expect((await admin.consumerGroups.describe(name))[0]!.group.consumeFrom).toEqual({
            kind: 'last',
          }),
        ),
      ],
      'group.consumeFromTimestampMs': [refuses(5)],
      'group.consumeFromMinEnable': [applies(false, groupHas({ consumeFromMinEnable: false }))],
      'group.consumeBroadcastEnable': [applies(false, groupHas({ consumeBroadcastEnable: false }))],
      'group.retryQueueNums': [
        applies(3, (name) => topicHas({ writeQueueNums: 3 })(`%RETRY%${name}`)),
        refuses(0),
      ],
      'group.whichBrokerWhenConsumeSlowly': [
        applies(0, groupHas({ whichBrokerWhenConsumeSlowly: 0 })),
        refuses(-1),
      ],
      'group.liteBindTopic': [
        applies('bound', groupHas({ attributes: { 'lite.bind.topic': 'bound' } })),
        fails({ 'group.liteBindTopic': 'no name' }, 'topic'),
      ],
      'group.liteExclusive': [
        applies(true, groupHas({ attributes: { 'lite.sub.model': 'Exclusive' } })),
      ],
      'group.priorityFactor': [
        applies(0, groupHas({ attributes: { 'priority.factor': '0' } })),
        refuses(101),
      ],
      createOnly: [fails({ createOnly: true, 'group.fifo': true }, 'exists with')],
    },
  },
  DeleteGroup: {
    defaults: (name) => ({ name }),
    prepare: makeReader,
    send: rpc('DeleteGroup'),
    fields: {
      name: [selects(offsetsAre(undefined, undefined))],
      dryRun: [applies(true, groupHas({ consumeEnable: true }))],
    },
  },
  ResetOffset: {
    defaults: (name) => ({ group: name, topic: name, queueId: -1 }),
    prepare: makeReader,
    send: rpc('ResetOffset'),
    fields: {
      group: [selects(offsetsAre('0', '0')), refuses('missing')],
      topic: [refuses('missing')],
      queueId: [applies(1, offsetsAre('1', '0'))],
      target: [applies(1, offsetsAre('3', '3'))],
      value: [applies(2, offsetsAre('2', '2'), { target: 3 }), refuses(2)],
      dryRun: [applies(true, offsetsAre('1', '1'))],
    },
  },
  PutTopicRetention: {
    defaults: (topic) => ({ topic }),
    prepare: makeTopic,
    send: rpc('PutTopicRetention'),
    fields: {
      topic: [refuses('missing')],
      retentionMs: [applies(90_000, keeps({ retentionMs: 90_000 })), refuses(-1)],
      retentionBytes: [applies(1_000, keeps({ retentionBytes: 1_000 }))],
    },
  },
};

/** Changing requests whose few fields are all required, and the tests that check their effect. */
const TESTED_ELSEWHERE: Readonly<Record<string, string>> = {
  DELETE_TOPIC_IN_NAMESRV: 'a route ends with its topic: conformance/java-remoting/Tools.java',
  TRIGGER_LITE_DISPATCH: 'conformance/java-remoting/OwnTools.java',
  UPDATE_AND_CREATE_TOPIC_LIST: 'remoting-tools.test.ts',
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: 'remoting-tools.test.ts',
  DELETE_EXPIRED_COMMITLOG: 'remoting-tools.test.ts',
  CLEAN_EXPIRED_CONSUMEQUEUE: 'remoting-tools.test.ts',
  CLEAN_UNUSED_TOPIC: 'remoting-tools.test.ts',
  CONSUME_MESSAGE_DIRECTLY: 'relayed to the consumer: conformance/java-remoting/Tools.java',
};

let rowCount = 0;

describe.each(Object.entries({ ...REMOTING, ...GRPC }))('%s', (_, request) => {
  test.each(Object.entries(request.fields).filter(([, checks]) => checks.length > 0))(
    '%s',
    async (field, checks) => {
      for (const check of checks) {
        const name = `row${++rowCount}`;
        await request.prepare?.(name);
        const send = (changes = {}): Promise<string> =>
          request.send({ ...request.defaults(name), ...changes });
        await check({ name, field, send });
      }
    },
  );
});

describe('the table is complete', () => {
  const missing = ({ fields }: RequestRows, wanted: readonly string[]): string[] =>
    wanted.filter((field) => !(field in fields));

  test('every remoting request that changes something has rows', () => {
    const changing = Object.entries(REMOTING_AUDIT).filter(([, change]) => change !== null);
    expect(Object.keys({ ...REMOTING, ...TESTED_ELSEWHERE }).sort()).toEqual(
      changing.map(([request]) => request).sort(),
    );
  });

  test.each(Object.entries(REMOTING))(
    "%s has a row for RocketMQ's fields, and for the fields and attributes that the broker knows",
    async (_, request) => {
      const defaults = request.defaults('complete');
      const known = async (changes: Json): Promise<string[]> =>
        /Use one of (.*)/.exec(await request.send({ ...defaults, ...changes }))?.[1]!.split(', ') ??
        [];
      const attributes = 'attributes' in defaults ? await known({ attributes: { '+x': 1 } }) : [];
      const wanted = [...Object.keys(defaults), ...(await known({ x: 1 }))];
      expect(missing(request, wanted.concat(attributes.map((a) => `attributes +${a}`)))).toEqual(
        [],
      );
    },
  );

  test.each(Object.entries(GRPC))('%s has a row for each field of its message', (name, request) => {
    const path = join(CHECKOUT, 'proto/raftmq/admin/v1/admin.proto');
    const proto = readFileSync(path, 'utf8').replace(/\/\/.*|enum \w+ \{.*?\}/g, '');
    const fieldsOf = (message: string): string[] =>
      [...new RegExp(`message ${message} \\{[^}]*`).exec(proto)![0].matchAll(/(\w+) (\w+) =/g)]
        .map(([, type = '', id = '']) => [type, id.replace(/_./g, (c) => c[1]!.toUpperCase())])
        .flatMap(([type = '', id = '']) =>
          ['Topic', 'Group'].includes(type) ? fieldsOf(type).map((one) => `${id}.${one}`) : [id],
        );
    expect(fieldsOf(`${name}Request`).sort()).toEqual(Object.keys(request.fields).sort());
  });
});

test('a configuration that was read is accepted, and changes nothing', async () => {
  const name = 'written-back';
  await makeTopic(name, { readQueueNums: 3, order: true, attributes: '+message.type=FIFO' });
  await admin.topics.setRetention(name, { retentionMs: 90_000, retentionBytes: 1_000 });
  const retryPolicy = { kind: 'exponential', initialMs: 10, maxMs: 40, multiplier: 1.5 } as const;
  await admin.consumerGroups.create({ name, fifo: true, maxAttempts: 9, retryPolicy });
  const topic = (await topicOf(name)) as Json;
  const group = (await groupOf(name)) as Json;
  expect(await REMOTING.UPDATE_AND_CREATE_TOPIC!.send({ ...topic, topic: name })).toBe('');
  expect(await REMOTING.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP!.send(group)).toBe('');
  expect([await topicOf(name), await groupOf(name)]).toEqual([topic, group]);
  await keeps({ retentionMs: 90_000, retentionBytes: 1_000 })(name);
  await policyIs(retryPolicy)(name);
});

test('a new topic or group does not inherit the options or offsets of a deleted one', async () => {
  const name = 'recreated';
  await makeReader(name);
  await makeTopic(name, { order: true });
  const group = { groupName: name };
  await broker.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { ...group, retryQueueNums: 2 });
  await broker.ok('DELETE_SUBSCRIPTIONGROUP', group);
  await broker.ok('DELETE_TOPIC_IN_BROKER', { topic: name });
  await makeTopic(name);
  await broker.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, group);
  expect(await state(name)).toMatchObject([{ order: false }, { retryQueueNums: 1 }, undefined]);
});

test.each(['NORMAL', 'FIFO', 'DELAY', 'PRIORITY'])(
  'a remoting transaction commits in a topic of type %s',
  async (type) => {
    await makeTopic(type, { attributes: `+message.type=${type}` });
    const half = { TRAN_MSG: 'true', PGROUP: 'senders', UNIQ_KEY: 'AB12' };
    const { fields } = await broker.send(type, 'decided', half, { f: 4 });
    expect((await broker.call('PULL_MESSAGE', pullFields(type))).code).toBe(19);
    await broker.ok('END_TRANSACTION', {
      producerGroup: 'senders',
      msgId: 'AB12',
      commitOrRollback: 8,
      tranStateTableOffset: fields['queueOffset']!,
    });
    expect((await broker.pull(type))[0]!.body.toString()).toBe('decided');
  },
);

test('a group whose name starts with CID_RMQ_SYS_ consumes over remoting', async () => {
  await makeTopic('for-system');
  await broker.send('for-system', 'body');
  expect(await broker.pull('for-system', { consumerGroup: 'CID_RMQ_SYS_mqtt' })).toHaveLength(1);
});

test('a send to light message queues is refused', async () => {
  const fields = sendFields('for-mqtt', { INNER_MULTI_DISPATCH: '%LMQ%a' });
  const { remark } = await broker.call('SEND_MESSAGE_V2', fields, Buffer.from('body'));
  expect(remark).toContain('light message queues');
});
