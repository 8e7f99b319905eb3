/*
 * Stages each incident for each kind of consumer, and checks the one thing that `raftmq doctor` says
 * about the group. All incidents run at once, with the default limits of the diagnosis.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { isDeepStrictEqual } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { type GroupDiagnosisCode } from '@raftmq/client';
import { onCleanup } from '../../harness/index.js';
import { CONSUMER_KINDS, type ConsumerKind } from './incident-consumers.js';
import { COUNT, findingsAbout, Group, startSite, type Observation } from './incident-site.js';

const OUTCOME_METRIC = /^raftmq_consumer_(delivered|succeeded|failed|retrying)_messages/;

interface Incident {
  readonly stage: (group: Group) => Promise<unknown>;
  readonly isRemotingOnly?: true;
  /** The state of a group whose broker sees its progress. */
  readonly state: (kind: ConsumerKind) => GroupDiagnosisCode;
}

async function block(group: Group): Promise<void> {
  await group.join({ invisibleMs: 10_000 });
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
      await group.join();
      // Otherwise, the broker would not know how long this group usually takes.
      if (group.kind.retry !== 'by the broker') await group.consumeSome();
      group.isFailing = true;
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
  const reportOf = (observation: Observation) => {
    const { diagnosis } = observation.summaries.find((one) => one.name === name)!;
    const own = findingsAbout(observation, name);
    const remedies = [diagnosis, ...own].map(({ remedy }) => remedy).join();
    return { state: diagnosis.code, findings: own.map(({ code }) => code), remedies };
  };
  const matches = (observation: Observation): boolean => {
    const { state, findings } = reportOf(observation);
    return isDeepStrictEqual({ state, findings }, report);
  };
  const { remedies, ...actual } = reportOf(await site.observe(matches));
  expect(actual).toEqual(report);
  // A blocked queue has one last resort, which keeps the message. No other advice may pass a message.
  const lastResort = `If the message can never succeed, make it a dead letter with "raftmq consumer skip ${name}`;
  expect(remedies.includes(lastResort)).toBe(report.state === 'blocked-queue');
  expect(remedies.replaceAll(lastResort, '')).not.toMatch(/skip|reset|delete|purge/i);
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
