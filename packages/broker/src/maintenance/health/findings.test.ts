import { expect, test } from '@jest/globals';
import { type PeerStatus, type SlowFollower } from '@raftmq/raft';
import { findings, type Vitals } from './findings.js';

const leading = (peer: object = {}): Vitals['raft'] => ({
  writable: true,
  commitIndex: 500,
  peers: [{ id: 1, matchIndex: 400, contactMs: 9_000, ...peer } as PeerStatus],
});
const withSlowFollower = (cause: SlowFollower['cause']): Vitals['raft'] => ({
  ...leading({ matchIndex: 0 }),
  slowFollower: { id: 1, cause },
});
const healthy: Vitals = {
  unready: [],
  raft: leading(),
  monotonicMs: 10_000,
  settings: { brokerGroup: 'broker-a', diskWarnPercent: 75, maxReadyLagEntries: 100 },
  diskUsedPercent: 74,
  diskLatency: { syncMs: 199, waitMs: 4_999 },
  refusedForMemory: false,
  isOverloaded: false,
  lacksCpu: false,
  certificateLeftMs: 1e10,
  caLeftMs: Infinity,
  tlsReloadFailure: null,
  clockDifferenceMs: 0,
  unregistered: [],
  omittedTopics: 0,
  topicLimit: null,
  overdueScrubAgeMs: null,
  parkedTransactions: 0,
};
const unready = [{ reason: 'disk-full', detail: '' }] as const;
const repairing = (silentPeers: number[] | null, isBlocking = false): Vitals['raft'] => {
  const damage = [{ fromIndex: 3, throughIndex: 4, fromPosition: 100, endPosition: 300 }];
  return { ...leading(), repair: { damage, isBlocking, silentPeers } };
};

test.each<[string, Partial<Vitals>]>([
  ['', {}],
  ['disk-full!', { unready }],
  ['disk-full', { unready, parkedTransactions: 1, raft: { ...leading(), writable: false } }],
  ['disk-filling', { diskUsedPercent: 75 }],
  ['disk-slow', { diskLatency: { syncMs: 200, waitMs: 0 } }],
  ['disk-hanging!', { diskLatency: { syncMs: 200, waitMs: 5_000 } }],
  [
    'disk-hanging',
    { diskLatency: { syncMs: 0, waitMs: 5_000 }, raft: { ...leading(), writable: false } },
  ],
  ['overload!', { isOverloaded: true }],
  ['memory!', { refusedForMemory: true }],
  ['certificate', { certificateLeftMs: 1 }],
  ['certificate!', { certificateLeftMs: -1 }],
  ['certificate-authority', { caLeftMs: 29 * 86_400_000 }],
  ['certificate-authority!', { caLeftMs: -1 }],
  ['tls-files', { tlsReloadFailure: 'the key is missing' }],
  ['clock', { clockDifferenceMs: -61_000 }],
  ['nameserver', { unregistered: ['a:1'] }],
  ['follower-silent', { raft: leading({ contactMs: 0 }) }],
  ['follower-behind', { raft: leading({ matchIndex: 399 }) }],
  ['follower-disk-slow', { raft: withSlowFollower('disk') }],
  ['follower-network-slow', { raft: withSlowFollower('network') }],
  ['leader-network-poor', { raft: withSlowFollower('leader-network') }],
  ['routes-omitted!', { omittedTopics: 1 }],
  ['topic-limit', { topicLimit: 'reached' }],
  ['log-damaged', { raft: repairing(null) }],
  ['log-damaged', { raft: repairing([2], true), unready: [{ reason: 'no-leader', detail: '' }] }],
  ['log-lost!', { raft: repairing([]) }],
  ['log-damaged', { raft: repairing([]), replacesDamagedLog: true }],
  ['scrub-overdue', { overdueScrubAgeMs: 4 * 86_400_000 }],
  ['transactions-parked', { parkedTransactions: 1 }],
])('finds "%s" (! = failing)', (expected, vitals) => {
  const found = [...findings({ ...healthy, ...vitals })];
  expect(found.map(({ code, failing }) => code + (failing ? '!' : '')).join()).toBe(expected);
});

test('a replica that is silent to a repair is named', () => {
  const [found] = findings({ ...healthy, raft: repairing([1, 2]) });
  expect(found!.remedy).toMatch(/reconnect replica 1, 2,/);
});

test('a finding has the values of its sentence as parameters', () => {
  const vitals = { ...healthy, diskUsedPercent: 80.9, raft: leading({ matchIndex: 1 }) };
  expect([...findings(vitals)].map(({ parameters }) => parameters)).toEqual([
    { usedPercent: '80' },
    { nodeId: '1', lagEntries: '499' },
  ]);
});

test('parked transactions at the limit are named as the cause of refusals', () => {
  const [found] = findings({ ...healthy, parkedTransactions: 9, refusesTransactions: true });
  expect(JSON.stringify(found)).toContain('9; new transactions are refused');
});

test('an overload behind a slow follower is not blamed on the leader', () => {
  const [overload] = findings({ ...healthy, isOverloaded: true, raft: withSlowFollower('disk') });
  expect(overload!.remedy).toContain('the disk of replica 1');
});

test.each(['disk', 'network'] as const)(
  'a slow %s does not imply that sends stop waiting',
  (cause) => {
    const [found] = findings({ ...healthy, raft: withSlowFollower(cause) });
    expect(found!.what).toContain('replica 1 does not keep up');
    expect(found!.what + found!.remedy).not.toMatch(/wait|counts again/);
  },
);
