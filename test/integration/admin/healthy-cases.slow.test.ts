/*
 * For each thing that `raftmq doctor` says about consumers, and each refusal under load, a case that
 * is unusual but healthy. `incidents.slow.test.ts` has the cases that must be reported.
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, expect, test } from '@jest/globals';
import { parseHostPort } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type GroupDiagnosisCode } from '@raftmq/client';
import { requestCode } from '@raftmq/protocol';
import { encodeFrame, frameFlag } from '@raftmq/rpc';
import { onCleanup, startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, sendFields } from '../../harness/remoting-client.js';
import { CONSUMER_KINDS, type Member } from './incident-consumers.js';
import { COUNT, findingsAbout, Group, startSite, TAG, type Site } from './incident-site.js';

/** Longer than the 15 s after which a fast group counts as stuck. */
const WATCH_MS = 20_000;

/** The states that `doctor` does not report. A new state needs a case, or a place here. */
type Unreported =
  | 'paused'
  | 'mismatched-filter'
  | 'failing-messages'
  | 'rate-limited'
  | 'slow-consumer'
  | 'unknown'
  | 'retrying'
  | 'no-offsets'
  | 'healthy';
type Refusal = 'overload' | 'memory' | 'outage';

/** Stages a consumer group of the kind that the title starts with. */
type ConsumerCase = (group: Group) => Promise<unknown>;
/** Puts load on a topic of the first broker group. */
type LoadCase = (cluster: Cluster, topic: string) => Promise<unknown>;

const holdsFirstMessage: ConsumerCase = async (group) => {
  group.gate.close();
  await group.join();
  await group.send();
};

const holdsLaterMessage: ConsumerCase = async (group) => {
  await group.join();
  await group.consumeSome();
  group.gate.close();
  await group.send();
};

const consumes =
  (...members: Partial<Member>[]): ConsumerCase =>
  async (group) => {
    for (const member of members) await group.join(member);
    await group.consumeSome();
  };

const NO_MESSAGE = "env = 'canary'";

/** The group is or has a lane that selects none of the messages. */
const besideLane =
  (role: 'lane' | 'group'): ConsumerCase =>
  async (group) => {
    const { consumerGroups, lanes } = group.site.cluster.admin;
    const names = { name: group.name, group: `${group.name}_of` };
    if (role === 'lane') {
      await consumerGroups.create({ name: names.group, fifo: false, maxAttempts: 3 });
      const topic = group.name;
      await consumerGroups.resetOffsets({
        consumerGroup: names.group,
        topic,
        target: { kind: 'end' },
      });
      // A lane takes its filter from a member of its group.
      await group.site.cluster.pushConsumer({
        group: names.group,
        subscriptions: { [topic]: 'paid' },
        listener: () => undefined,
      });
    }
    const own = role === 'lane' ? names : { name: 'canary', group: group.name };
    await lanes.open({ ...own, where: NO_MESSAGE, unordered: true });
    await group.join();
    await (role === 'lane' ? group.send() : group.consumeSome());
  };

/** The listener fails on these calls, counted from 1. */
const failsOn =
  (...failures: number[]): ConsumerCase =>
  async (group) => {
    let calls = 0;
    await group.join({ listener: () => Promise.resolve(!failures.includes(++calls)) });
    await group.send();
    await group.send();
  };

/** One connection writes all its sends at once. Resolves when they are stored. */
const burst =
  (count: number, sizeBytes: number, flag = 0): LoadCase =>
  async (cluster, topic) => {
    const { host, port } = parseHostPort(cluster.node().grpc);
    const socket = connect(port, host).resume();
    onCleanup(() => void socket.destroy());
    const pairs = Object.entries(sendFields(topic)).map(
      ([name, value]) => [name, String(value)] as const,
    );
    const request = {
      code: requestCode.SEND_MESSAGE_V2,
      fields: Object.fromEntries(pairs),
      body: Buffer.alloc(sizeBytes),
    };
    for (let opaque = 0; opaque < count; opaque++)
      socket.write(encodeFrame(request, { opaque, flag, compact: false }));
    await waitFor(async () => {
      const { queues } = await cluster.admin.topics.inspect(topic);
      return queues[0]!.maxOffset + (await refusalsOf(cluster)) === count;
    }, 'each send is stored or refused');
  };

const refusalsOf = (cluster: Cluster): Promise<number> =>
  cluster.metricSum(/^raftmq_(overload|outage|memory)_refused_total/, [cluster.node()]);

const CASES: Record<Exclude<GroupDiagnosisCode, Unreported>, Record<string, ConsumerCase>> &
  Record<Refusal, Record<string, LoadCase>> = {
  'stuck-consumer': {
    'grpc-simple works within its invisible duration': holdsLaterMessage,
    'remoting-pop works within its invisible duration': holdsLaterMessage,
    'remoting-push takes long for its first message': holdsFirstMessage,
    'remoting-pull commits rarely': holdsFirstMessage,
  },
  'blocked-queue': {
    'remoting-orderly takes long for its first message': holdsFirstMessage,
    'grpc-fifo fails a message once': failsOn(3),
  },
  'held-back': {
    async 'grpc-fifo reads a topic that gets more queues'(group) {
      const { topics } = group.site.cluster.admin;
      const topic = { name: group.name, type: 'MIXED', permission: 6 } as const;
      await topics.createOrUpdate({ ...topic, queues: 1 });
      await consumes({})(group);
      await topics.createOrUpdate({ ...topic, queues: 4 });
      await group.send();
    },
  },
  'idle-members': {
    async 'remoting-push has left a topic'(group) {
      const { name, site } = group;
      const topic = `${name}_left`;
      await site.cluster.createTopic(topic);
      const client = site.cluster.remoting();
      await client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), topic, commitOffset: 0 });
      await consumes({})(group);
      await client.send(topic, 'unread');
    },
  },
  'lane-without-members': { 'remoting-push is a lane that gets no message': besideLane('lane') },
  'lane-waiting': { 'grpc-simple is a lane that gets no message': besideLane('lane') },
  'ordered-lane': { 'remoting-push has a lane': besideLane('group') },
  'closed-lane': {
    async 'remoting-push is a lane that was closed and opened again'(group) {
      await besideLane('lane')(group);
      const { lanes } = group.site.cluster.admin;
      await lanes.close(group.name);
      await lanes.open({
        name: group.name,
        group: `${group.name}_of`,
        where: NO_MESSAGE,
        unordered: true,
      });
    },
  },
  'unsubscribed-topic': { 'grpc-pull assigns its queues without a subscription': consumes({}) },
  'unreadable-topic': {
    async 'remoting-push has read all of a topic that is now write-only'(group) {
      await consumes({})(group);
      const topic = { name: group.name, type: 'NORMAL', queues: 1, permission: 2 } as const;
      await group.site.cluster.admin.topics.createOrUpdate(topic);
    },
  },
  'invalid-filter': {
    'remoting-push has spaces in its filter': consumes({ filter: ` ${TAG} ||  other ` }),
  },
  'inconsistent-subscriptions': {
    'remoting-pop lists the same tags in another order': consumes(
      { filter: `${TAG}||other` },
      { filter: `other || ${TAG}` },
    ),
  },
  'failing-consumer': { 'remoting-push fails a third of its messages': failsOn(1, 4, 7, 10, 13) },
  'dead-lettering': {
    async 'grpc-push has one dead letter'(group) {
      await group.site.cluster.admin.consumerGroups.createOrUpdate({
        name: group.name,
        fifo: false,
        maxAttempts: 1,
      });
      await failsOn(COUNT)(group);
    },
  },
  'shared-client-id': {
    async 'remoting-push restarts with its client ID'(group) {
      await (
        await group.join({ clientId: 'fixed' })
      )();
      await consumes({ clientId: 'fixed' })(group);
    },
  },
  'no-members': {
    async 'remoting-push has consumed everything and stopped'(group) {
      const close = await group.join();
      await group.consumeSome();
      await close();
    },
  },
  reconnecting: { 'remoting-push has had no message since the election': (group) => group.join() },
  overload: {
    'one client sends 20,000 messages at once': burst(20_000, 1_024),
    'one client sends 50,000 one-way messages at once': burst(50_000, 256, frameFlag.ONE_WAY),
  },
  memory: { 'one client sends more than the memory for sends': burst(100, 2 << 20) },
  outage: {
    async 'another broker group is down, and sends wait for it'(cluster, topic) {
      await cluster.createTopic('ordered', 'FIFO');
      const producer = await cluster.producer();
      const send = (n: number): Promise<unknown> =>
        producer.send({ topic: 'ordered', body: Buffer.alloc(16_384), messageGroup: `${n}` });
      await send(0);
      const client = cluster.remoting();
      await cluster.node(0, 'broker-b').stop();
      for (let n = 0; n < 60; n++, await sleep(100)) {
        for (let i = 0; i < 10; i++) send(10 * n + i).catch(() => undefined);
        await client.send(topic, Buffer.alloc(16_384));
      }
    },
  },
};

const { overload, memory, outage, ...consumerCases } = CASES;
const rowsOf = <T>(cases: Record<string, Record<string, T>>): (readonly [string, string, T])[] =>
  Object.entries(cases).flatMap(([alarm, own]) =>
    Object.entries(own).map(([title, one]) => [alarm, title, one] as const),
  );
const CONSUMER_ROWS = rowsOf(consumerCases);

/** By title: what `doctor` has said at any time after the case was staged. */
const reported = new Map<string, Set<string>>();

async function watch(site: Site, title: string, group: Group): Promise<void> {
  const codes = new Set<string>();
  const endMs = Date.now() + WATCH_MS;
  await site.observe((observation) => {
    for (const { code } of findingsAbout(observation, group.name)) codes.add(code);
    const state = observation.summaries.find(({ name }) => name === group.name)?.diagnosis.code;
    // `doctor` reports this state only after a minute.
    if (state === 'unsubscribed-topic' && !title.includes('has left')) codes.add(state);
    return Date.now() > endMs;
  });
  reported.set(title, codes);
}

beforeAll(async () => {
  const site = await startSite();
  const staged = CONSUMER_ROWS.map(async ([, title, stage], i) => {
    const kindName = title.split(' ')[0]!;
    const group = new Group(site, `${kindName}_${i}`, CONSUMER_KINDS[kindName]!);
    onCleanup(() => group.gate.open());
    await group.create();
    await stage(group);
    // The last observation, and the one that is in flight, began before the case was staged.
    let observations = 0;
    await site.observe(() => ++observations > 2);
    await watch(site, title, group);
    group.gate.open();
  });
  await Promise.all(staged);
});

test.each(CONSUMER_ROWS)('no finding %s: %s', (_, title) => {
  expect(reported.get(title)).toEqual(new Set());
});

test.each(rowsOf({ overload, memory, outage }))(
  'no refusal for %s: %s',
  async (refusal, _, load) => {
    const cluster = await startCluster({ processes: true, groups: refusal === 'outage' ? 2 : 1 });
    await cluster.createTopic('orders');
    await load(cluster, 'orders');
    expect(await refusalsOf(cluster)).toBe(0);
  },
);
