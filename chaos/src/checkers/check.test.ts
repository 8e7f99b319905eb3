import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import {
  type Delivery,
  type Event,
  type Fault,
  type OffsetCall,
  type Send,
  type Stored,
} from '../history/events.js';
import { leaderChanges } from './failovers.js';
import { gapsMs } from './gaps.js';
import { check } from './check.js';
import { type Guarantees, type Rule } from './rules.js';

const STRICT: Guarantees = { blackoutLossMs: 0, failoverLossMs: 0, notPromised: [] };
const at = (fromMs: number) => ({ client: 'c', outcome: 'ok', fromMs, toMs: fromMs + 10 }) as const;
const message = (n: number) => ({ workload: 'queue', id: `m${n}`, offset: n }) as const;

/* Message n is sent at n seconds, delivered 100 ms later, and stored at offset n. */
const send = (n: number, other: Partial<Send> = {}): Send => ({
  op: 'send',
  ...message(n),
  ...at(n * 1000),
  ...other,
});
const delivery = (n: number, other: Partial<Delivery> = {}): Delivery => ({
  op: 'delivery',
  ...message(n),
  ...at(n * 1000 + 100),
  attempt: 1,
  invisibleMs: 10_000,
  ...other,
});
const stored = (n: number, offset = n): Stored => ({
  op: 'stored',
  ...message(n),
  queue: 'q',
  offset,
});
const messageHistory = (n: number, other: Partial<Send> = {}): Event[] => [
  send(n, other),
  delivery(n),
  stored(n),
];
const offset = (op: OffsetCall['op'], value: number, fromMs: number): Event => ({
  op,
  offset: value,
  ...at(fromMs),
});
const grouped = { messageGroup: 'g' };

function broken(events: readonly Event[], guarantees = STRICT): Rule[] {
  const { findings } = check([...messageHistory(0), ...events], guarantees);
  return findings.filter(({ allowed }) => !allowed).map(({ rule }) => rule);
}

test.each<[Rule, string, Event[]]>([
  ['lost', 'an acknowledged message', [send(1)]],
  ['lost', 'a message that only a consumer saw', [send(1, { outcome: 'unknown' }), delivery(1)]],
  ['undelivered', 'a stored message', [send(1), stored(1)]],
  ['invented', 'a message that was never sent', [stored(1)]],
  ['invented', 'a rejected message', messageHistory(1, { outcome: 'refused' })],
  ['invented', 'a rolled-back message', messageHistory(1, { decision: 'rollback' })],
  ['duplicated', 'a message at two offsets', [...messageHistory(1), stored(1, 2)]],
  [
    'repeated',
    'after its acknowledgment',
    [{ op: 'ack', id: 'm0', ...at(200) }, delivery(0, at(20_000))],
  ],
  ['repeated', 'while it is invisible', [delivery(0, at(5_000))]],
  ['reordered', 'in a queue', [...messageHistory(1), ...messageHistory(2, at(500))]],
  [
    'reordered',
    'in a message group',
    [send(1, grouped), stored(1), delivery(1, at(3_000)), ...messageHistory(2, grouped)],
  ],
  ['moved', 'at another offset than the receipt says', messageHistory(1, { offset: 7 })],
  ['moved', 'after a gap in the queue', messageHistory(2)],
  ['early', 'a delayed message', messageHistory(1, { dueMs: 2_000 })],
  ['early', 'before its commit', messageHistory(1, { dueMs: 1_111, decision: 'commit' })],
  [
    'rewound',
    'to before a committed offset',
    [offset('commit-offset', 5, 0), offset('read-offset', 0, 20)],
  ],
  ['rewound', 'to an offset that was never committed', [offset('read-offset', 5, 0)]],
  [
    'stuck',
    'a workload whose sends are all rejected',
    [send(1, { workload: 'order', outcome: 'refused' })],
  ],
])('%s: %s', (rule, _, events) => {
  expect(broken(events)).toEqual([rule]);
});

test.each<[string, Event[]]>([
  ['a send without a response is not stored', [send(1, { outcome: 'unknown' })]],
  [
    'a send without a response takes effect late',
    [...messageHistory(1), ...messageHistory(2, { ...at(500), outcome: 'unknown' })],
  ],
  [
    'concurrent sends are stored in any order',
    [...messageHistory(1), ...messageHistory(2, at(995))],
  ],
  [
    'a message is redelivered after its invisible time',
    [delivery(0, { ...at(10_100), attempt: 2 })],
  ],
  [
    'a read concurrent with a commit returns the old offset',
    [offset('commit-offset', 5, 0), offset('read-offset', 0, 5)],
  ],
])('no violation when %s', (_, events) => {
  expect(broken(events)).toEqual([]);
});

describe('a power loss on a majority of machines', () => {
  const cut: Event = { op: 'blackout', fromMs: 2_100, toMs: 2_150 };
  const lax = { ...STRICT, blackoutLossMs: 200 };

  test('allows the loss of sends acknowledged just before it, if the guarantees do', () => {
    expect(broken([send(2), cut], lax)).toEqual([]);
    expect(check([send(2), cut], lax).oldestLossMs).toBe(90);
    expect(broken([send(2), cut])).toEqual(['lost']);
  });

  test('allows the loss of neither older nor later sends', () => {
    expect(broken([send(1), send(3), cut], lax)).toEqual(['lost', 'lost']);
  });
});

const fault: Fault = {
  op: 'fault',
  kind: 'k',
  detail: '',
  struck: true,
  fromMs: 1_500,
  toMs: 2_000,
  wholeMs: 4_500,
  isOrderly: false,
};

describe('with asynchronous replication', () => {
  const lax = { ...STRICT, failoverLossMs: 1_000 };
  const status = (term: number, fromMs: number, lastIndex = 7, commitIndex = lastIndex): Event => ({
    op: 'leader-status',
    term,
    fromMs,
    toMs: fromMs + 10,
    lastIndex,
    commitIndex,
  });
  const election = (term: number, cause = 'silent'): Event => ({
    op: 'election',
    term,
    cause,
    atMs: 60_000,
  });
  /** The leader of term 1 had committed all at 0.5 s, and that of term 3 was seen at 4 s. */
  const seen = [election(1, 'start'), status(1, 0), status(1, 500), status(3, 4_000)];
  const orderly = { ...fault, isOrderly: true };

  test.each<[string, Event[]]>([
    ['during a fault', [send(1), send(2), election(3), fault]],
    ['without an injected fault', [send(1), send(2), election(3, 'no-majority')]],
    ['of a leader that was never seen', [send(1), send(3), election(2), election(3)]],
    ['of a leader that stalls during a clean restart', [send(2), election(3, 'stalled'), orderly]],
    ['whose cause is reported late', [send(2), election(3), election(3, 'stalled'), orderly]],
    ['just after a transfer', [send(2), election(3), { ...orderly, wholeMs: 2_500 }]],
    ['long after the last commit', [send(1), status(1, 3_000, 9, 7), election(3)]],
  ])('a leader failure %s allows the loss of one window of sends', (_, events) => {
    expect(broken([...seen, ...events], lax)).toEqual([]);
    expect(broken([...seen, ...events])).toContain('lost');
  });

  test('the verdict has the size of the allowed loss', () => {
    expect(check([...seen, send(1), send(2), election(3)], lax).failoverLoss).toEqual({
      count: 2,
      longestMs: 990,
    });
  });

  test.each<[string, Event[]]>([
    ['a send during a fault without an election', [send(2), fault]],
    ['a send before the first leader was seen', [send(1, at(5))]],
    ['a longer window, although a term was skipped', [send(1), send(3), election(3)]],
    [
      'a second window, if one election is reported twice',
      [send(1), send(3), election(3), election(3, 'stalled')],
    ],
    ['a send that the old leader had committed', [send(1, at(400)), election(3), fault]],
    [
      'a send that it committed later',
      [send(1), status(1, 1_500, 9, 7), status(1, 2_000, 12, 9), election(3)],
    ],
    ['a send to the new leader', [send(4, at(4_100)), election(3), fault]],
    ['a message that a consumer saw', [send(2), delivery(2), election(3)]],
    ['a transaction', [send(2, { dueMs: 2_000, decision: 'commit' }), election(3)]],
    ['a send before a leadership transfer', [send(2), election(3, 'handed-over'), fault]],
    [
      'a send before a clean stop without a transfer',
      [send(2), election(3, 'connection-lost'), orderly],
    ],
  ])('the loss of %s is a violation', (_, events) => {
    expect(broken([...seen, ...events], lax)).toEqual(['lost']);
  });

  test('each leader change has the fault during which it was first seen', () => {
    const changes = leaderChanges([...seen, election(4), status(4, 9_000), election(3), fault]);
    expect(changes).toMatchObject([
      { term: 3, fromMs: 500, toMs: 4_010, fault },
      { term: 4, fromMs: 4_000, toMs: 9_010, fault: undefined },
    ]);
  });
});

describe('remoting consumers', () => {
  const failed = { failed: true, invisibleMs: 0 } as const;

  test('a failed message must be consumed later, and before the next one of its key', () => {
    const first = [send(1, grouped), stored(1), delivery(1, failed)];
    expect(broken(first)).toEqual(['undelivered']);
    const next = messageHistory(2, grouped);
    expect(broken([...first, delivery(1, at(1_500)), ...next])).toEqual([]);
    expect(broken([...first, delivery(1, at(3_000)), ...next])).toEqual(['reordered']);
  });

  test('only the stated duplicates of the stated workload are allowed', () => {
    const repeated: Event[] = [{ op: 'ack', id: 'm0', ...at(200) }, delivery(0, at(20_000))];
    const allowing = (duplicates: NonNullable<Guarantees['duplicates']>) => ({
      ...STRICT,
      duplicates,
    });
    expect(broken(repeated, allowing({ queue: ['repeated'] }))).toEqual([]);
    expect(broken(repeated, allowing({ retry: ['repeated'] }))).toEqual(['repeated']);
    expect(broken([stored(0, 1)], allowing({ queue: ['duplicated'] }))).toEqual([]);
    expect(broken([stored(0, 1)], allowing({ queue: ['repeated'] }))).toEqual(['duplicated']);
  });
});

describe('after a switchover', () => {
  const standby = (...events: Event[]): Event[] =>
    events.map((one) => ({ ...one, site: 'standby' }));
  const counts = { backlog: 1, retries: 0, compared: 2, removed: 1 };
  // Message 0 was consumed before the switchover, and message 1 was not.
  const before: Event[] = [
    send(1, grouped),
    stored(1),
    { op: 'switchover', ...at(1_500), ...counts },
  ];
  const copies = standby(stored(0), stored(1));
  const finished = standby(delivery(1, at(1_600)));

  test('the backlog may be consumed at the standby, with other offsets and with repeats', () => {
    const moved = standby(stored(0), { ...stored(1, 0), queue: 'r' });
    const again = standby(delivery(0, at(1_600)), delivery(1, { ...at(1_600), offset: 0 }));
    expect(broken([...before, { op: 'ack', id: 'm0', ...at(200) }, ...moved, ...again])).toEqual(
      [],
    );
  });

  test.each<[Rule, string, Event[]]>([
    ['lost', 'a message that was not copied', [...standby(stored(0)), ...finished]],
    ['undelivered', 'a skipped backlog', copies],
    ['duplicated', 'a second copy', [...copies, ...finished, ...standby(stored(1, 2))]],
    [
      'reordered',
      'a new message before the backlog',
      [...copies, ...standby(...messageHistory(2, grouped), delivery(1, at(3_000)))],
    ],
  ])('%s: %s', (rule, _, events) => {
    expect(broken([...before, ...events])).toEqual([rule]);
  });
});

test('a gap lasts from one acknowledged send to the next', () => {
  const sends = [send(0), send(1), send(2, { outcome: 'unknown' }), send(4), send(5), send(20)];
  expect([...gapsMs([...sends, fault], 'c').values()]).toEqual([3_000]);
});

test('checkers import only each other and the event types', () => {
  const files = [
    ...readdirSync(__dirname).filter((name) => !name.includes('.test.')),
    '../history/events.ts',
  ];
  const imports = files.flatMap(
    (name) => readFileSync(join(__dirname, name), 'utf8').match(/from '.*'/g) ?? [],
  );
  expect(imports.filter((one) => !/'(\.\/\w+|\.\.\/history\/events)\.js'/.test(one))).toEqual([]);
});

describe('around a promotion', () => {
  const PAIR = { ...STRICT, promotionLossMs: 1_000 };
  const times = { fromMs: 1_500, toMs: 2_000, wholeMs: 2_500 };
  const promotion: Fault = {
    op: 'fault',
    kind: 'promote',
    detail: '',
    struck: true,
    isOrderly: false,
    ...times,
  };
  const unconfirmed = [send(1, { outcome: 'unknown' }), delivery(1)];

  test('an acknowledged send must survive', () => {
    expect(broken([promotion, send(1), delivery(1)], PAIR)).toEqual(['lost']);
  });

  test('a confirmed transaction decision must survive', () => {
    const decided = { op: 'decided', id: 'm0', atMs: 1_600 } as const;
    const checked = { op: 'checked', id: 'm0', atMs: 5_000 } as const;
    expect(broken([promotion, decided, checked], PAIR)).toEqual(['undone']);
    expect(broken([promotion, checked], PAIR)).toEqual([]);
    expect(broken([promotion, decided, { ...checked, atMs: 1_700 }], PAIR)).toEqual([]);
  });

  test('a message that was only delivered may be lost, but not without the promotion', () => {
    expect(broken([promotion, ...unconfirmed], PAIR)).toEqual([]);
    expect(broken([{ ...promotion, kind: 'kill-master' }, ...unconfirmed], PAIR)).toEqual(['lost']);
  });

  test('a later delivery of its retry copy does not make it guaranteed', () => {
    const later = { ...delivery(1), fromMs: 9_000, toMs: 9_000, attempt: 2 };
    const copied = [promotion, { ...delivery(1), failed: true }, later] as const;
    expect(broken([...copied, send(1, { outcome: 'unknown' })], PAIR)).toEqual([]);
    expect(broken([...copied, send(1)], PAIR)).toEqual(['lost']);
    expect(broken([promotion, ...unconfirmed, later], PAIR)).toEqual(['lost']);
  });
});

describe('raftmq doctor', () => {
  const faultAt = (fromMs: number): Fault => ({
    op: 'fault',
    kind: 'pause-leader',
    detail: '',
    struck: true,
    isOrderly: false,
    fromMs,
    toMs: fromMs + 5_000,
    wholeMs: fromMs + 6_000,
  });
  const lasting: Event = {
    op: 'lasting',
    kind: 'pause-leader',
    namedBy: ['replica-down'],
    fromMs: 1_000,
    toMs: 6_000,
  };
  const doctor = (fromMs: number, ...codes: string[]): Event => ({
    op: 'doctor',
    fromMs,
    toMs: fromMs + 100,
    codes,
  });
  const named = doctor(4_000, 'replica-down');

  test.each<[string, Event[]]>([
    ['names the fault after a while', [doctor(3_000), named, doctor(7_000)]],
    ['clears after a while', [named, doctor(7_000, 'catching-up'), doctor(8_000)]],
    ['keeps a finding about the past', [named, doctor(7_000, 'leader-unsteady')]],
    ['names the next fault', [named, doctor(7_000), faultAt(9_000), doctor(9_500, 'no-leader')]],
  ])('is right if it %s', (_, events) => {
    expect(broken([faultAt(1_000), lasting, ...events])).toEqual([]);
  });

  test.each<[string, Event[]]>([
    ['finds nothing', [doctor(4_000), doctor(7_000)]],
    ['has only other findings', [doctor(4_000, 'leader-unsteady', 'unreachable')]],
    ['forgets the fault while it lasts', [named, doctor(5_000)]],
    [
      'has findings only outside the fault',
      [doctor(500, 'replica-down'), doctor(6_100, 'replica-down')],
    ],
    ['keeps its finding', [named, doctor(7_000, 'replica-down')]],
    [
      'keeps its finding until the next fault',
      [named, doctor(7_000, 'replica-down'), faultAt(9_000), doctor(16_000)],
    ],
  ])('is wrong if it %s', (_, events) => {
    expect(broken([faultAt(1_000), lasting, ...events])).toEqual(['misreported']);
  });
});

describe('on small disks', () => {
  const totals = { op: 'storage', diskBytes: 1024, uploads: 1, reads: 1, failures: 1 } as const;
  const bulk = [send(9, { workload: 'bulk' }), delivery(9, { workload: 'bulk' })];
  const dead = [
    send(1, { workload: 'dead', offset: 0 }),
    { ...stored(1, 0), workload: 'dead' },
  ] as const;
  const refusal = send(1, { outcome: 'refused', code: 'TOO_MANY_REQUESTS' });
  const outage = { op: 'outage', kind: 'hang', ...at(0) } as const;
  const fault = (kind: string): Event => ({
    op: 'fault',
    kind,
    detail: '',
    struck: true,
    ...at(900),
    wholeMs: 2_000,
    isOrderly: false,
  });
  const hour = (growing = ''): Event[] =>
    Array.from({ length: 60 }, (_, minute) => ({
      op: 'usage',
      atMs: minute * 60_000,
      node: 'n',
      residentMiB: 50,
      openFiles: 50,
      diskPercent: 50,
      [growing]: 50 + minute,
    }));

  test.each<[string, Rule[], readonly Event[]]>([
    ['a consumed bulk message may be deleted', [], []],
    ['a bulk message that was not consumed', ['lost'], [send(1, { workload: 'bulk' })]],
    ['a dead letter', [], [...dead, { op: 'dead-letter', id: 'm1' }]],
    ['a missing dead letter', ['lost'], dead],
    ['a refusal', ['refused'], [refusal, fault('kill-leader')]],
    ['a refusal while a fault fills the disk', [], [refusal, fault('disk-nearly-full')]],
    ['growing memory', ['grown'], hour('residentMiB')],
    ['a growing number of open files', ['grown'], hour('openFiles')],
    ['too few bytes', ['stuck'], [{ ...totals, diskBytes: 64 * 1024 }]],
    ['an unused bucket', ['stuck'], [{ ...totals, uploads: 0 }, outage, outage]],
  ])('%s', (_, rules, events) => {
    expect(broken([...events, ...bulk, ...hour(), totals])).toEqual(rules);
  });
});

describe('with MinIO', () => {
  const fault = {
    op: 'fault',
    kind: 'flip-object',
    detail: '',
    ...at(900),
    wholeMs: 2_000,
    isOrderly: false,
  } as const;
  const run = { op: 'minio', objects: 1, faults: ['flip-object'] } as const;
  /** Message 0 has left the logs before its delivery. */
  const archived = { op: 'archived', atMs: 50, throughMs: 20 } as const;
  const hit = { ...fault, struck: true };

  test.each<[string, Rule[], Event[]]>([
    ['a fault with an effect', [], [hit, archived, run]],
    ['a fault without an effect', ['untested'], [{ ...fault, struck: false }, archived, run]],
    [
      'a fault that was never tried',
      ['untested'],
      [hit, archived, { ...run, faults: ['wipe-disk'] }],
    ],
    ['deliveries from the log only', ['untested'], [hit, { ...archived, atMs: 200 }, run]],
    ['an empty bucket', ['untested'], [hit, archived, { ...run, objects: 0 }]],
  ])('%s', (_, rules, events) => {
    expect(broken(events)).toEqual(rules);
  });
});
