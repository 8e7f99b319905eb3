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
  failovers: 1,
};

describe('with asynchronous replication, a leader failure', () => {
  const lax = { ...STRICT, failoverLossMs: 1_000 };

  test('allows the loss of one window of sends', () => {
    expect(broken([send(1), send(2), fault], lax)).toEqual([]);
    expect(check([send(1), send(2), fault], lax).failoverLoss).toEqual({
      count: 2,
      longestMs: 990,
    });
    expect(broken([send(1), send(3), { ...fault, failovers: 2 }], lax)).toEqual([]);
    expect(broken([send(2), fault])).toEqual(['lost']);
  });

  test.each<[string, Event[]]>([
    ['a longer window', [send(1), send(3), fault]],
    ['an older send', [send(1, at(400)), fault]],
    ['a later send', [send(5), fault]],
    ['a message that a consumer saw', [send(2), delivery(2), fault]],
    ['a transaction', [send(2, { dueMs: 2_000, decision: 'commit' }), fault]],
    ['sends during a leadership transfer', [send(2), { ...fault, failovers: 0 }]],
  ])('does not allow the loss of %s', (_, events) => {
    expect(broken(events, lax)).toEqual(['lost']);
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
