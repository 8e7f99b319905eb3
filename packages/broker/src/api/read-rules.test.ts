/*
 * All pairs of the rules that hold back or hide messages, through the handlers of both protocols.
 * Each row says how to bring its rule about, and what that rule alone does to a reader. The expected
 * result of a pair is derived from the two rows, never from the broker's code.
 */

import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { atOnce } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import {
  decodePullMessageResponse,
  decodeReceiveMessageResponse,
  encodePullMessageRequest,
  encodeReceiveMessageRequest,
  filterType,
  messagesIn,
  requestCode,
  responseCode,
  statusCode,
  storedBody,
  tagFilter,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type Frame, type RemotingConnection } from '@raftmq/rpc';
import { MessageQueries } from '../leader/query/message-queries.js';
import { type ReadRule } from '../leader/receive/read-rules.js';
import { type GroupQueue, type PullRequest } from '../messaging.js';
import { ApiFixture, callContext, callStream } from '../testing/api-fixture.js';
import { codeOf, testMessage } from '../testing/service-fixture.js';
import { settle } from '../testing/single-node.js';
import { ConsumerProgress, groupProgress } from './common/consumer-progress.js';
import { pullMessage } from './grpc/pull-message.js';
import { receiveMessage } from './grpc/receive-message.js';
import { type RemotingServices } from './remoting/call.js';
import { RemotingApi } from './remoting/remoting-api.js';

/** The messages of the queue that is read. Each body is its offset, and each rule has its own. */
const OFFSETS = [0, 1, 2, 3, 4, 5, 6, 7, 8];
const AT = { committed: 0, leased: 1, otherShare: 3, otherTag: 4, skipped: 6, fence: 7 };
const MINE = tagFilter(['mine']);
const LANE_RULES: readonly ReadRule[] = ['lane-wait', 'lane-share', 'lane-floor'];

type Path = keyof typeof PATHS;

/** A reader, and the group that its rules need. */
interface Case {
  readonly path: Path;
  readonly takesLeases: boolean;
  /** The reader belongs to a lane. Otherwise a lane, if there is one, is that of its group. */
  readonly isLane: boolean;
  readonly hasLane: boolean;
  /** A group with a lane cannot be FIFO, so only a lock can make it consume in order. */
  readonly isFifo: boolean;
  readonly isLocked: boolean;
  readonly isOrdered: boolean;
  readonly queue: GroupQueue;
}

/** What a rule does to a reader that starts at offset 0 with the filter {@link MINE}. */
interface Effect {
  readonly waits?: boolean;
  readonly hides?: number;
  readonly endsAt?: number;
  /** The message goes to the retry topic when the reader passes it. */
  readonly defers?: number;
  /** The reader is told that it cannot read from its offset. */
  readonly isMisplaced?: boolean;
  /** What the rule adds to the lag of the queue. */
  readonly lag?: number;
  /** The reason that the diagnosis gives for the last message. */
  readonly shown?: ReadRule;
}

interface Row {
  readonly beforeFence?: (one: Case) => Promise<unknown>;
  readonly afterSends?: (one: Case) => Promise<unknown>;
  readonly effect: (one: Case, rules: readonly ReadRule[]) => Effect;
}

/** The rules are brought about from first to last, and the diagnosis names the last that applies. */
const ROWS: Record<ReadRule, Row> = {
  skip: {
    async afterSends({ queue, hasLane }) {
      const skipped = api.messaging.skips.skip(queue, AT.skipped, `id-${AT.skipped}`);
      expect(await codeOf(skipped)).toBe(hasLane ? 'PRECONDITION_FAILED' : 'OK');
    },
    effect: ({ takesLeases, hasLane }) =>
      hasLane ? {} : { shown: 'skip', ...(!takesLeases && { endsAt: AT.skipped }) },
  },
  fence: {
    async beforeFence() {
      await send(1, 'older');
      await putTopic(1);
    },
    effect: ({ isOrdered }) => ({ shown: 'fence', ...(isOrdered && { endsAt: AT.fence }) }),
  },
  division: {
    async afterSends(one) {
      const { queue, takesLeases } = one;
      if (!takesLeases) {
        const asked = { ...queue, filter: MINE, batchSize: 2, invisibleMs: 1_000 };
        const leased = await api.store.receive(asked);
        expect(await api.store.ack(queue.group, leased[ackedOffset(one)]!.handle)).toEqual([null]);
        await api.clock.advance(1_001);
      }
      await heartbeat('holder', queue.group);
      // Each side must have read the topic since the other has joined.
      if (takesLeases) await remotingPull('holder', queue, OFFSETS.length);
      else await api.store.receive({ ...queue, queueId: 1, filter: MINE });
    },
    effect: (one) => (one.takesLeases ? { waits: true } : { hides: ackedOffset(one), lag: -1 }),
  },
  'lane-floor': {
    afterSends: ({ queue }) => api.messaging.consumers.updateOffset(queue, AT.committed + 1),
    effect: ({ path }, rules) => ({
      hides: AT.committed,
      lag: -1,
      // In a mixed group, every pull continues after the consumed messages.
      isMisplaced: path === 'gRPC pull' && !rules.includes('division'),
    }),
  },
  'lane-share': { effect: () => ({ hides: AT.otherShare, lag: -1 }) },
  subscriptions: {
    async afterSends({ queue }) {
      subscribe('other', queue.group, tagFilter(['theirs']).key);
      await settle();
    },
    effect({ path, isLane, isOrdered }) {
      // A lane has only what its group selects. The other member would lose that, so it waits.
      if (isLane) return { shown: 'lane-wait' };
      // A gRPC application chooses its queues and offsets itself.
      if (path === 'gRPC pull') return { lag: 1 };
      return isOrdered ? { endsAt: AT.otherTag, lag: 1 } : { defers: AT.otherTag, lag: 1 };
    },
  },
  'lane-wait': {
    afterSends: () => pause('g'),
    effect: () => ({ waits: true, shown: 'lane-wait' }),
  },
  migration: {
    async afterSends({ queue }) {
      const { cluster } = api.messaging;
      const json = (value: object): Buffer => Buffer.from(JSON.stringify(value));
      await cluster.put(METADATA.key('migration/cluster'), json({ oldBrokers: [], except: [] }));
      await cluster.put(
        METADATA.key('migration/topic', 'T'),
        json({ name: 'T', heldGroups: [queue.group] }),
      );
    },
    effect: () => ({ waits: true, shown: 'migration' }),
  },
  paused: {
    afterSends: ({ queue }) => pause(queue.group),
    effect: () => ({ waits: true, shown: 'paused' }),
  },
};

type Result = readonly number[] | 'misplaced' | 'read by the follower';

const PATHS = {
  async 'gRPC receive'({ group }: GroupQueue): Promise<Result> {
    const method = receiveMessage(api.services);
    const leases = { invisibleMs: 60_000, autoRenew: false, attemptId: null };
    const request = encodeReceiveMessageRequest({ ...grpcFields(group), ...leases });
    const parts = await callStream(method, request, callContext(method.path, GRPC_HEADERS));
    return grpcResult(parts.map((part) => decodeReceiveMessageResponse(part)));
  },
  async 'gRPC pull'({ group }: GroupQueue): Promise<Result> {
    const method = pullMessage(api.services);
    const request = encodePullMessageRequest({ ...grpcFields(group), offset: 0 });
    const parts = await callStream(method, request, callContext(method.path, GRPC_HEADERS));
    return grpcResult(parts.map((part) => decodePullMessageResponse(part)));
  },
  async 'remoting POP'({ group }: GroupQueue): Promise<Result> {
    const fields = { consumerGroup: group, topic: 'T', queueId: 0, maxMsgNums: 32, exp: 'mine' };
    const times = { invisibleTime: 60_000, pollTime: 0 };
    return remotingResult(await remoting('reader', 'POP_MESSAGE', { ...fields, ...times }));
  },
  async 'remoting pull'(queue: GroupQueue): Promise<Result> {
    await heartbeat('reader', queue.group);
    return remotingResult(await remotingPull('reader', queue, 0));
  },
  /** The leader's part of a remoting pull that a follower has read. */
  async 'follower read'(queue: GroupQueue): Promise<Result> {
    await heartbeat('reader', queue.group);
    const topicEpoch = api.store.state.tables.topics.get('T')!.epoch;
    const followerRead = { topicEpoch, nextOffset: OFFSETS.length, count: 8, sizeBytes: 8 };
    const member = { clientId: 'reader', isPush: true, isFilterAssumed: false, isOrderly: null };
    const client = { clientId: 'reader', connectionId: 'c', kind: 'clustering-push' } as const;
    const request = { ...pullRequest(queue), member, followerRead };
    const { records, isFollowerRead } = await api.messaging.pulls.pull(request, client, null);
    return isFollowerRead ? 'read by the follower' : offsetsOf(records.map(storedBody));
  },
};

let api: ApiFixture;
let remotingApi: RemotingApi;
let connections: Map<string, RemotingConnection>;

beforeEach(async () => {
  api = await ApiFixture.start();
  const { messaging, services, store, clock } = api;
  const { tables } = store.state;
  const source = { tables, consumeQueues: messaging.queues, log: messaging.log, clock };
  const stored = new MessageQueries(
    source as unknown as ConstructorParameters<typeof MessageQueries>[0],
  );
  remotingApi = new RemotingApi({ ...services, stored, tables } as unknown as RemotingServices);
  connections = new Map();
  await messaging.cluster.open('broker-a', true);
  // A new leader takes every push consumer for an orderly one, until all locks have expired.
  await clock.advance(120_000);
});

afterEach(() => api.messaging.stop());

const RULES = Object.keys(ROWS) as ReadRule[];
const COMBINATIONS = [
  [],
  ...RULES.flatMap((rule, i) => [[rule], ...RULES.slice(i + 1).map((other) => [rule, other])]),
].map((rules) => [rules.join(' and ') || 'no rule', rules] as const);

describe.each(Object.keys(PATHS) as Path[])('%s', (path) => {
  test.each(COMBINATIONS)('%s', async (_, rules) => {
    const one = await arrange(path, rules);
    const lag = lagOf(one.queue);
    const shown = api.messaging.readRules.waitAt(one.queue, OFFSETS.at(-1)!);
    const result = await PATHS[path](one.queue);
    const deferred = api.messaging.queues.maxOffset(`%RETRY%${one.queue.group}`, 0);
    expect({ result, deferred, lag, shown }).toEqual(expected(one, rules));
  });
});

describe('a broadcasting consumer has its own offsets', () => {
  const ALL_MINE = OFFSETS.filter((offset) => offset !== AT.otherTag);

  test('so leases hide nothing from it, and it holds no queue', async () => {
    const { queue } = await arrange('remoting pull', ['division']);
    await heartbeat('reader', 'g', 'BROADCASTING');
    expect(remotingResult(await remotingPull('reader', queue, 0))).toEqual(ALL_MINE);
    expect(await PATHS['gRPC receive'](queue)).toEqual(ALL_MINE.filter((at) => at !== AT.leased));
  });

  test('so a fence stops it neither at the leader nor at a slave without a master', async () => {
    const { queue } = await arrange('remoting pull', ['fence']);
    await heartbeat('reader', 'g', 'BROADCASTING');
    expect(remotingResult(await remotingPull('reader', queue, 0))).toEqual(ALL_MINE);
    api.follow(null);
    const request = { ...pullRequest(queue), isBroadcasting: true };
    const { records } = await api.messaging.replicaReads.pull(request);
    expect(offsetsOf(records.map(storedBody))).toEqual(ALL_MINE);
  });
});

test("the message that blocks a group's queue is never one of its lane", async () => {
  const { queue } = await arrange('remoting pull', ['lane-share']);
  await api.messaging.consumers.updateOffset(queue, AT.otherShare);
  expect(offsetsOf([storedBody((await api.messaging.skips.head(queue))!)])).toEqual([5]);
});

test('a lane is not the reason for the lag in a topic that no member asks for', async () => {
  const { metadata, groupOffsets, readRules, lanes } = api.messaging;
  await arrange('gRPC receive', ['lane-share']);
  await metadata.putTopic({ name: 'U', type: 'NORMAL', queues: 1, permission: 6 });
  await groupOffsets.open('g', 'U');
  await api.messaging.sends.send('U', [testMessage('unread')]);
  await api.clock.advance(60_000);
  const queue = { group: 'g', topic: 'U', queueId: 0 };
  expect(lagOf(queue)).toBe(1);
  expect(lanes.statusOf('g')).toMatchObject({ state: 'open', problem: '' });
  expect(readRules.waitAt(queue, 0)).toBeNull();
  subscribe('reader', 'g', MINE.key, 'U');
  expect(readRules.waitAt(queue, 0)).toBe('lane-wait');
});

test('a follower reads for an orderly consumer that no rule restricts', async () => {
  const { queue } = await arrange('follower read', []);
  api.messaging.consumerTable.lock(queue, 'reader');
  expect(await PATHS['follower read'](queue)).toBe('read by the follower');
});

test('a follower that would hide messages leaves the read to the leader, which may not', async () => {
  const { queue } = await arrange('follower read', ['lane-share']);
  api.follow(1);
  const { replicaReads } = api.messaging;
  expect(await replicaReads.readForLeader(pullRequest(queue))).toBeNull();
  const other = await replicaReads.readForLeader(pullRequest({ ...queue, group: 'other' }));
  expect(other?.records).toHaveLength(OFFSETS.length - 1);
});

function expected(one: Case, rules: readonly ReadRule[]): Record<string, unknown> {
  const effects = rules.map((rule) => ROWS[rule].effect(one, rules));
  const waits = effects.some((effect) => effect.waits);
  const endOffset = waits ? 0 : Math.min(...effects.map(({ endsAt }) => endsAt ?? Infinity));
  const hidden = [AT.otherTag, ...effects.map(({ hides }) => hides)];
  let result: Result = OFFSETS.filter((offset) => offset < endOffset && !hidden.includes(offset));
  if (effects.some(({ isMisplaced }) => isMisplaced)) result = 'misplaced';
  if (one.path === 'follower read' && rules.length === 0) result = 'read by the follower';
  return {
    result,
    deferred: effects.filter(({ defers }) => (defers ?? Infinity) < endOffset).length,
    lag: effects.reduce((total, { lag }) => total + (lag ?? 0), OFFSETS.length - 1),
    shown: effects.findLast(({ shown }) => shown)?.shown ?? null,
  };
}

/** A FIFO group cannot consume a message before an earlier one. */
function ackedOffset({ isFifo }: Case): number {
  return isFifo ? 0 : AT.leased;
}

function caseOf(path: Path, rules: readonly ReadRule[]): Case {
  const takesLeases = path === 'gRPC receive' || path === 'remoting POP';
  const isLane = rules.includes('lane-wait') || rules.includes('lane-floor');
  const hasLane = rules.some((rule) => LANE_RULES.includes(rule));
  const isFifo = rules.includes('fence') && !hasLane;
  const isLocked = rules.includes('skip') || (rules.includes('fence') && hasLane);
  // Leases ignore the locks of remoting consumers, and gRPC pulls ignore that a group is FIFO.
  const isOrdered = (isFifo && path !== 'gRPC pull') || (isLocked && !takesLeases);
  const queue = { group: isLane ? 'lane' : 'g', topic: 'T', queueId: 0 };
  return { path, takesLeases, isLane, hasLane, isFifo, isLocked, isOrdered, queue };
}

async function arrange(path: Path, rules: readonly ReadRule[]): Promise<Case> {
  const one = caseOf(path, rules);
  const { metadata, groupOffsets, consumerTable } = api.messaging;
  await putTopic(2);
  await metadata.putGroup({ name: 'g', fifo: one.isFifo, maxAttempts: 16 });
  await groupOffsets.open('g', 'T');
  subscribe('reader', 'g', MINE.key);
  if (one.hasLane) await openLane(one, rules.includes('lane-share'));
  for (const offset of OFFSETS) {
    if (offset === AT.fence) for (const rule of rules) await ROWS[rule].beforeFence?.(one);
    const tag = offset === AT.otherTag ? 'theirs' : 'mine';
    await send(0, `${offset}`, tag, offset === AT.otherShare ? 'other' : 'own');
  }
  if (one.isLocked) consumerTable.lock(one.queue, 'reader');
  for (const rule of rules) await ROWS[rule].afterSends?.(one);
  return one;
}

async function openLane({ isLane }: Case, isDivided: boolean): Promise<void> {
  const where = `share = '${isLane ? 'own' : 'other'}'`;
  const rule = isDivided ? { where, percent: 0 } : { where: '', percent: 100 };
  await api.messaging.lanes.define('lane', { group: 'g', rule, isOpen: true });
  for (let step = 0; step < 4; step++) {
    await api.clock.advance(1);
    await settle();
  }
  subscribe('reader', 'lane', MINE.key);
}

function send(chosenQueueId: number, body: string, tag = 'mine', share = 'own'): Promise<unknown> {
  const fields = { messageGroup: 'order', tag, userProperties: ['share', share] };
  return api.messaging.sends.send('T', [{ ...testMessage(body, fields), chosenQueueId }]);
}

function putTopic(queues: number): Promise<void> {
  return api.messaging.metadata.putTopic({ name: 'T', type: 'FIFO', queues, permission: 6 });
}

function pause(group: string): Promise<unknown> {
  const { metadata } = api.messaging;
  return metadata.putGroup({ ...metadata.group(group)!, consumeEnabled: false });
}

function subscribe(clientId: string, group: string, filterKey: string, topic = 'T'): void {
  api.messaging.subscriptions.declared(clientId, group, new Map([[topic, filterKey]]));
}

function lagOf({ group, topic, queueId }: GroupQueue): number | undefined {
  const { source } = new ConsumerProgress({ ...api.store, log: api.store.node.log }, api.messaging);
  const queues = atOnce(groupProgress(source, group));
  return queues.find((one) => one.topic === topic && one.queueId === queueId)?.lag;
}

function pullRequest(queue: GroupQueue): PullRequest {
  const { signal } = new AbortController();
  return { ...queue, offset: 0, batchSize: 32, pollingMs: 0, filter: MINE, signal };
}

/** A gRPC receive call also reads the other queue. */
function offsetsOf(bodies: readonly Buffer[]): number[] {
  return bodies.map(String).flatMap((body) => (body === 'older' ? [] : Number(body)));
}

const GRPC_HEADERS = { 'x-mq-client-id': 'reader', 'x-mq-language': 'JAVA' };

function grpcFields(group: string) {
  return {
    group: { namespace: '', name: group },
    topic: { namespace: '', name: 'T' },
    brokerName: 'broker-a',
    queueId: 0,
    filterType: filterType.TAG,
    filterExpression: 'mine',
    batchSize: 32,
    longPollingMs: 0,
  };
}

function grpcResult(
  parts: readonly { status: { code: number } | null; message: { body: Buffer } | null }[],
): Result {
  const { code } = parts.find(({ status }) => status !== null)!.status!;
  if (code === statusCode.ILLEGAL_OFFSET) return 'misplaced';
  expect([statusCode.OK, statusCode.MESSAGE_NOT_FOUND]).toContain(code);
  return offsetsOf(parts.flatMap(({ message }) => message?.body ?? []));
}

async function remoting(
  clientId: string,
  name: keyof typeof requestCode,
  values: Readonly<Record<string, string | number>>,
  body = Buffer.alloc(0),
): Promise<Frame> {
  const { signal } = new AbortController();
  const peer = `${clientId}:1`;
  const connection =
    connections.get(clientId) ??
    ({ id: peer, peer, signal, invokeOneway: () => undefined } as unknown as RemotingConnection);
  connections.set(clientId, connection);
  const fields = Object.fromEntries(Object.entries(values).map(([key, one]) => [key, `${one}`]));
  const request = decodeFrame(encodeFrame({ code: requestCode[name], fields, body }))!;
  const response = await remotingApi.handler(request, connection, INTERNAL_CALLER, signal);
  return decodeFrame(encodeFrame(response))!;
}

async function heartbeat(clientID: string, groupName: string, messageModel = 'CLUSTERING') {
  const subscription = { topic: 'T', subString: 'mine', expressionType: 'TAG', subVersion: 1 };
  const consumer = { groupName, messageModel, consumeType: 'CONSUME_PASSIVELY' };
  const consumerDataSet = [{ ...consumer, subscriptionDataSet: [subscription] }];
  const body = Buffer.from(JSON.stringify({ clientID, consumerDataSet }));
  expect(await remoting(clientID, 'HEART_BEAT', {}, body)).toMatchObject({ code: 0 });
}

function remotingPull(clientId: string, queue: GroupQueue, queueOffset: number): Promise<Frame> {
  const { group: consumerGroup, topic, queueId } = queue;
  const fields = { consumerGroup, topic, queueId, queueOffset };
  return remoting(clientId, 'PULL_MESSAGE', { ...fields, maxMsgNums: 32, sysFlag: 0 });
}

function remotingResult(response: Frame): Result {
  if (response.code === responseCode.PULL_OFFSET_MOVED) return 'misplaced';
  if (response.code === responseCode.SUCCESS)
    return offsetsOf(messagesIn(response).map(({ body }) => body));
  expect([responseCode.PULL_NOT_FOUND, responseCode.POLLING_TIMEOUT]).toContain(response.code);
  return [];
}
