/*
 * Stages each incident for each kind of consumer, and checks the one thing that `raftmq doctor` says
 * about the group. All incidents run at once, with the default limits of the diagnosis.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import {
  type ConsumerGroupSummary,
  type Finding,
  type GroupDiagnosisCode,
  type Producer,
} from '@raftmq/client';
import { onCleanup, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { CONSUMER_KINDS, type ConsumerKind, type Member } from './incident-consumers.js';

const COUNT = 8;
const OUTCOME_METRIC = /^raftmq_consumer_(delivered|succeeded|failed|retrying)_messages/;
const TAG = 'paid';
const DETECTION_MS = 120_000;
const OBSERVE_INTERVAL_MS = 500;

/** Holds back its waiters while it is closed. */
class Gate {
  #opened: Promise<void> = Promise.resolve();
  open = (): void => undefined;

  close(): void {
    this.#opened = new Promise((resolve) => (this.open = resolve));
  }

  readonly pass = (): Promise<void> => this.#opened;
}

/** What an operator sees at one time. */
interface Observation {
  readonly summaries: readonly ConsumerGroupSummary[];
  /** With the notices. */
  readonly findings: readonly Finding[];
}

/** A cluster, and the follower to which its clients connect. */
interface Site {
  readonly cluster: Cluster;
  readonly node: ClusterNode;
  readonly producer: Producer;
  /** The first observation that passes the test, or the last one at the timeout. */
  observe(passes: (observation: Observation) => boolean): Promise<Observation>;
}

async function startSite(): Promise<Site> {
  const cluster = await startCluster({ replicas: 3 });
  const node = await cluster.follower();
  const read = async (): Promise<Observation> => {
    await sleep(OBSERVE_INTERVAL_MS);
    const { findings, notices } = await cluster.admin.cluster.diagnose({ consumers: true });
    const { items } = await cluster.admin.consumerGroups.summarize();
    return { summaries: items, findings: [...findings, ...notices] };
  };
  // All waiting groups share one observation.
  let last: Observation | undefined;
  let next: Promise<Observation> | undefined;
  const observe: Site['observe'] = async (passes) => {
    const endMs = Date.now() + DETECTION_MS;
    while (last === undefined || (!passes(last) && Date.now() < endMs))
      last = await (next ??= read().finally(() => (next = undefined)));
    return last;
  };
  return { cluster, node, observe, producer: await cluster.producer({ endpoints: node.grpc }) };
}

/** A consumer group of one kind, with its own topic. */
class Group {
  readonly site: Site;
  readonly name: string;
  readonly kind: ConsumerKind;
  readonly gate = new Gate();
  isFailing = false;
  #members = 0;

  constructor(site: Site, name: string, kind: ConsumerKind) {
    this.site = site;
    this.name = name;
    this.kind = kind;
  }

  async create(): Promise<void> {
    const { name, kind } = this;
    const { cluster } = this.site;
    const fifo = kind.retry === 'in order' && name.includes('grpc');
    await cluster.createTopic(name, kind.isLite ? 'LITE' : 'NORMAL');
    await cluster.admin.consumerGroups.create({ name, fifo, maxAttempts: 1_000 });
  }

  join(changes: Partial<Member> = {}): Promise<() => unknown> {
    const { name, gate } = this;
    const { cluster, node } = this.site;
    return this.kind.start({
      ...{ cluster, node, name, clientId: `${name}@${this.#members++}`, filter: TAG },
      listener: () => gate.pass().then(() => !this.isFailing),
      ...changes,
    });
  }

  async send(): Promise<void> {
    const message = {
      topic: this.name,
      body: 'body',
      ...(this.kind.isLite ? { liteTopic: TAG } : { tag: TAG }),
    };
    await Promise.all(Array.from({ length: COUNT }, () => this.site.producer.send(message)));
  }

  /** Sends messages, and waits until the broker has counted their outcome. */
  async consumeSome(): Promise<void> {
    await this.send();
    const outcome = this.kind.retry === 'never' ? 'delivered' : 'succeeded';
    const hasConsumed = ({ summaries }: Observation): boolean =>
      summaries.some(({ name, lastMinute }) => name === this.name && lastMinute[outcome] >= COUNT);
    expect(hasConsumed(await this.site.observe(hasConsumed))).toBe(true);
  }
}

interface Incident {
  readonly stage: (group: Group) => Promise<unknown>;
  readonly isRemotingOnly?: true;
  /** The state of a group whose broker sees its progress. */
  readonly state: (kind: ConsumerKind) => GroupDiagnosisCode;
}

async function block(group: Group): Promise<void> {
  await group.join();
  await group.consumeSome();
  group.gate.close();
  await group.send();
}

async function leave(group: Group): Promise<void> {
  const close = await group.join();
  await group.consumeSome();
  await close();
  await group.send();
}

const INCIDENTS: Readonly<Record<string, Incident>> = {
  healthy: {
    stage: (group) => group.join().then(() => group.consumeSome()),
    state: () => 'healthy',
  },
  'failing-listener': {
    async stage(group) {
      group.isFailing = true;
      await group.join();
      await group.send();
    },
    state: ({ retry }) =>
      retry === 'by the broker'
        ? 'failing-consumer'
        : retry === 'in order'
          ? 'blocked-queue'
          : 'stuck-consumer',
  },
  'blocked-listener': {
    stage: block,
    state: ({ retry }) => (retry === 'in order' ? 'blocked-queue' : 'stuck-consumer'),
  },
  'no-member': { stage: leave, state: () => 'no-members' },
  'shared-client-id': {
    // gRPC SDKs generate a unique ID, which the application cannot set.
    isRemotingOnly: true,
    async stage(group) {
      const member = { clientId: 'shared', node: await group.site.cluster.leader() };
      await group.join(member);
      await group.join(member);
      await group.consumeSome();
    },
    state: () => 'shared-client-id',
  },
  'differing-filters': {
    async stage(group) {
      await group.join();
      await group.consumeSome();
      await group.join({ filter: 'shipped' });
    },
    state: () => 'inconsistent-subscriptions',
  },
  // The leader stops after these are staged. Its clients hold messages, or have no connection.
  'failover-holding': { stage: block, state: () => 'reconnecting' },
  'failover-disconnected': { stage: leave, state: () => 'reconnecting' },
};

/** What `doctor` says about a group in each state. */
const FINDINGS: Partial<Record<GroupDiagnosisCode, string>> = {
  'failing-consumer': 'consumer-failing',
  'blocked-queue': 'consumer-stuck',
  'stuck-consumer': 'consumer-stuck',
  'inconsistent-subscriptions': 'subscriptions-differ',
  'shared-client-id': 'shared-client-id',
  'no-members': 'no-members',
  reconnecting: 'consumers-reconnecting',
};

interface Report {
  readonly state: GroupDiagnosisCode;
  readonly findings: readonly string[];
}

function expected(incident: string, kind: ConsumerKind): Report {
  const { stage, state: stateOf } = INCIDENTS[incident]!;
  const state = stateOf(kind);
  // A broadcasting member tells the broker nothing, and its filter affects no other member.
  if (kind.retry === 'never')
    return { state: stage === leave ? 'no-members' : 'no-offsets', findings: [] };
  // The subscriptions of a lite consumer are its own, and end when it closes.
  if (kind.isLite && stage === leave) return { state: 'no-members', findings: [] };
  if (kind.isLite && state === 'inconsistent-subscriptions')
    return { state: 'healthy', findings: [] };
  return { state, findings: state in FINDINGS ? [FINDINGS[state]!] : [] };
}

function kindsOf(incident: string): [string, ConsumerKind][] {
  const { isRemotingOnly = false } = INCIDENTS[incident]!;
  return Object.entries(CONSUMER_KINDS).filter(
    ([name]) => !isRemotingOnly || name.startsWith('remoting'),
  );
}

const groups = new Map<string, Group>();

beforeAll(async () => {
  const [steady, changing] = await Promise.all([startSite(), startSite()]);
  const staged = Object.entries(INCIDENTS).flatMap(([incident, { stage }]) =>
    kindsOf(incident).map(async ([kindName, kind]) => {
      const site = incident.startsWith('failover') ? changing : steady;
      const group = new Group(site, `${incident}_${kindName}`, kind);
      groups.set(group.name, group);
      await group.create();
      await stage(group);
    }),
  );
  onCleanup(() => {
    for (const group of groups.values()) {
      group.isFailing = false;
      group.gate.open();
    }
  });
  await Promise.all(staged);
  await (await changing.cluster.leader()).stop();
  await changing.cluster.leader();
});

/** Waits until the group is reported as expected, and checks the advice. */
async function expectReport({ site, name }: Group, report: Report): Promise<void> {
  const reportOf = ({ summaries, findings }: Observation) => {
    const { diagnosis } = summaries.find((one) => one.name === name)!;
    const own = findings.filter(({ parameters }) =>
      (parameters['group'] ?? parameters['groups'] ?? '').split(', ').includes(name),
    );
    const remedies = [diagnosis, ...own].map(({ remedy }) => remedy).join();
    return { state: diagnosis.code, findings: own.map(({ code }) => code), remedies };
  };
  const matches = (observation: Observation): boolean => {
    const { state, findings } = reportOf(observation);
    return isDeepStrictEqual({ state, findings }, report);
  };
  const { remedies, ...actual } = reportOf(await site.observe(matches));
  expect(actual).toEqual(report);
  expect(remedies).not.toMatch(/skip|reset|delete|purge/i);
}

// The failover comes first, because its state ends after three minutes.
describe.each(Object.keys(INCIDENTS).reverse())('%s', (incident) => {
  test.each(kindsOf(incident))('%s', async (kindName, kind) => {
    await expectReport(groups.get(`${incident}_${kindName}`)!, expected(incident, kind));
  });
});

test('after the failover, every group recovers without an operator', async () => {
  const all = [...groups.values()].filter(({ name }) => name.startsWith('failover'));
  const resumed = all.map(async (group) => {
    group.gate.open();
    if (group.name.includes('disconnected')) await group.join();
    await group.send();
  });
  await Promise.all(resumed);
  for (const group of all) await expectReport(group, expected('healthy', group.kind));
});

test.each(Object.entries(CONSUMER_KINDS))('the outcomes of %s are counted', async (name, kind) => {
  const leader = await groups.get(`healthy_${name}`)!.site.cluster.leader();
  /** Delivered, succeeded, failed and retrying. */
  const countsOf = async (incident: string): Promise<number[]> =>
    (await leader.get('/metrics')).body
      .split('\n')
      .filter((line) => OUTCOME_METRIC.test(line) && line.includes(`"${incident}_${name}"`))
      .map((line) => Number(line.split(' ').at(-1)));
  expect(await countsOf('healthy')).toEqual([COUNT, kind.retry === 'never' ? 0 : COUNT, 0, 0]);
  if (kind.retry !== 'by the broker') return;
  await waitFor(async () => {
    const [, succeeded, failed, retrying] = await countsOf('failing-listener');
    expect(succeeded).toBe(0);
    return failed! >= COUNT && retrying === COUNT;
  }, 'every message has failed, and waits for a retry');
});

test.each(Object.entries(CONSUMER_KINDS))(
  'an alert can tell that %s is blocked',
  async (name, kind) => {
    const leader = await groups.get(`healthy_${name}`)!.site.cluster.leader();
    const lines = (await leader.get('/metrics')).body
      .split('\n')
      .filter((line) => line.startsWith('raftmq_consumer_blocked_seconds'));
    const isBlocked = (incident: string): boolean =>
      lines.some((line) => line.includes(`consumer_group="${incident}_${name}"`));
    expect(isBlocked('healthy')).toBe(false);
    expect(isBlocked('blocked-listener')).toBe(kind.retry !== 'never');
    // Otherwise, its failures are counted, or the broker cannot know of them.
    if (kind.retry !== 'by the broker')
      expect(isBlocked('failing-listener')).toBe(kind.retry !== 'never');
  },
);
