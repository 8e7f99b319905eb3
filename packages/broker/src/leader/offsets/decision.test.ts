import { describe, expect, test } from '@jest/globals';
import { classify, type ClientKind } from '../consumers/client-kind.js';
import { Cursor } from '../consumers/cursor.js';
import { decide, invalidates, type Change, type OffsetRequest } from './decision.js';

/* In every row, the queue has the offsets 0 to 99, and the group has committed 20. */

const CHANGES = {
  none: [],
  'reset to 10': [{ kind: 'reset', safeOffset: 10, isRecent: true }],
  'reset to 20': [{ kind: 'reset', safeOffset: 20, isRecent: true }],
  recreation: [{ kind: 'recreation', safeOffset: 0, isRecent: true }],
  'old recreation': [{ kind: 'recreation', safeOffset: 0, isRecent: false }],
  'divergence at 40': [{ kind: 'divergence', safeOffset: 40, isRecent: true }],
} satisfies Record<string, Change[]>;

const CURSORS = {
  new: {},
  started: { phase: 'current', hasStartedHere: true, queriedOffset: 20 },
  'at 50': { phase: 'current', nextOffset: 50, reachedOffset: 50, servedOffset: 50 },
  stale: { phase: 'stale', nextOffset: 50, commitOffset: 45 },
  notified: { phase: 'stale', nextOffset: 50, commitOffset: 45, notifiedAtMs: 0 },
  refused: { phase: 'stale', commitOffset: 45 },
  queried: { phase: 'stale', commitOffset: 45, queriedOffset: 20 },
  'adopted, 20 to 30': { phase: 'adopted', fromOffset: 20, nextOffset: 30, servedOffset: 30 },
} satisfies Record<string, Partial<Cursor>>;

type Row = [ClientKind, keyof typeof CHANGES, keyof typeof CURSORS, offset: number, string];

function outcome(type: OffsetRequest['type'], row: Row, queue = {}): string {
  const [kind, change, cursor, offset] = row;
  const { missed, ...decision } = decide(
    { type, kind, offset },
    Object.assign(new Cursor(kind), CURSORS[cursor]),
    {
      minOffset: 0,
      maxOffset: 100,
      committedOffset: 20,
      omittedOffset: Infinity,
      changes: CHANGES[change],
      ...queue,
    },
  );
  const text =
    decision.action === 'move'
      ? `${decision.keepsCache ? 'continue at' : 'move to'} ${decision.offset}`
      : decision.action;
  return missed === undefined ? text : `${text}, missed the ${missed}`;
}

describe('a pull', () => {
  // prettier-ignore
  test.each<Row>([
    // client             change              cursor       offset  decision
    ['clustering-push',   'none',             'new',       50,  'serve'],
    ['clustering-push',   'reset to 10',      'stale',     50,  'move to 20'],
    ['clustering-push',   'reset to 10',      'stale',     20,  'move to 20'],
    ['clustering-push',   'reset to 10',      'notified',  20,  'serve'],
    ['clustering-push',   'reset to 10',      'notified',  30,  'move to 20'],
    ['clustering-push',   'reset to 10',      'queried',   20,  'serve'],
    ['clustering-push',   'reset to 10',      'new',       20,  'serve'],
    ['clustering-push',   'reset to 10',      'new',       50,  'move to 20, missed the reset'],
    ['clustering-push',   'reset to 20',      'new',       5,   'move to 20, missed the reset'],
    ['clustering-push',   'recreation',       'new',       50,  'move to 20, missed the recreation'],
    ['clustering-push',   'old recreation',   'new',       50,  'serve'],
    ['clustering-push',   'divergence at 40', 'new',       20,  'serve'],
    ['clustering-push',   'divergence at 40', 'new',       30,  'move to 20, missed the divergence'],
    ['clustering-push',   'divergence at 40', 'at 50',     50,  'serve'],
    ['clustering-push',   'divergence at 40', 'at 50',     60,  'move to 20, missed the divergence'],
    ['broadcasting-push', 'reset to 10',      'stale',     50,  'move to 10'],
    ['broadcasting-push', 'reset to 10',      'notified',  50,  'continue at 10'],
    ['broadcasting-push', 'reset to 10',      'notified',  10,  'serve'],
    ['broadcasting-push', 'reset to 10',      'new',       50,  'serve'],
    ['broadcasting-push', 'recreation',       'stale',     50,  'move to 0'],
    ['broadcasting-push', 'old recreation',   'new',       101, 'move to 0, missed the recreation'],
    ['broadcasting-push', 'divergence at 40', 'new',       40,  'serve'],
    ['broadcasting-push', 'divergence at 40', 'new',       50,  'continue at 40'],
    ['broadcasting-pull', 'reset to 10',      'stale',     10,  'serve'],
    ['clustering-pull',   'reset to 10',      'stale',     30,  'move to 20'],
    ['clustering-pull',   'reset to 10',      'stale',     20,  'serve'],
    ['clustering-pull',   'reset to 10',      'notified',  50,  'move to 20'],
    ['clustering-pull',   'reset to 10',      'notified',  30,  'serve'],
    ['clustering-pull',   'recreation',       'new',       50,  'serve'],
    ['clustering-pull',   'divergence at 40', 'new',       50,  'move to 40'],
    ['clustering-pull',   'divergence at 40', 'at 50',     90,  'serve'],
    ['grpc-pull',         'reset to 10',      'stale',     50,  'move to 20'],
    ['grpc-pull',         'divergence at 40', 'new',       50,  'move to 40'],
    ['tool',              'reset to 10',      'new',       50,  'serve'],
    ['unknown',           'reset to 10',      'new',       50,  'refuse'],
    ['unknown',           'old recreation',   'new',       50,  'serve'],
    ['unknown',           'divergence at 40', 'new',       30,  'move to 20, missed the divergence'],
  ])('by %s, with change %s and cursor %s, at %d: %s', (...row) => {
    expect(outcome('pull', row)).toBe(row[4]);
  });

  // prettier-ignore
  test.each<Row>([
    ['clustering-push', 'reset to 10',      'stale',   50, 'move to 10'],
    ['clustering-push', 'old recreation',   'new',     50, 'move to 0, missed the recreation'],
    ['clustering-push', 'divergence at 40', 'new',     30, 'move to 0, missed the divergence'],
    ['clustering-push', 'divergence at 40', 'started', 50, 'continue at 40'],
    ['unknown',         'divergence at 40', 'new',     50, 'refuse'],
  ])('without a group offset, by %s, with change %s and cursor %s, at %d: %s', (...row) => {
    expect(outcome('pull', row, { committedOffset: null })).toBe(row[4]);
  });

  test('that may be from an omitted consumer is moved', () => {
    const row: Row = ['broadcasting-push', 'reset to 10', 'new', 50, ''];
    expect(outcome('pull', row, { omittedOffset: 10 })).toBe('move to 10, missed the reset');
  });

  test('is never moved to a purged message', () => {
    const row: Row = ['clustering-push', 'none', 'stale', 50, ''];
    expect(outcome('pull', row, { minOffset: 70 })).toBe('move to 70');
  });
});

// prettier-ignore
test.each<Row>([
  // client           change              cursor               offset  decision
  ['clustering-push', 'none',             'new',               50, 'serve'],
  ['clustering-push', 'reset to 10',      'notified',          47, 'refuse'],
  ['clustering-push', 'reset to 10',      'adopted, 20 to 30', 25, 'serve'],
  ['clustering-push', 'reset to 10',      'adopted, 20 to 30', 45, 'refuse'],
  ['clustering-push', 'reset to 10',      'adopted, 20 to 30', 15, 'refuse'],
  ['clustering-push', 'reset to 10',      'new',               15, 'refuse'],
  ['clustering-push', 'recreation',       'new',               50, 'refuse, missed the recreation'],
  ['clustering-push', 'divergence at 40', 'new',               30, 'refuse, missed the divergence'],
  ['clustering-push', 'divergence at 40', 'at 50',             50, 'serve'],
  ['clustering-push', 'divergence at 40', 'at 50',             60, 'refuse'],
  ['clustering-pull', 'reset to 10',      'stale',             47, 'refuse'],
  ['clustering-pull', 'reset to 10',      'notified',          47, 'refuse'],
  ['clustering-pull', 'none',             'notified',          47, 'refuse'],
  ['clustering-pull', 'none',             'refused',           47, 'serve'],
  ['clustering-push', 'none',             'refused',           47, 'refuse'],
  ['clustering-push', 'reset to 10',      'started',           47, 'refuse'],
  ['clustering-pull', 'none',             'at 50',             60, 'serve'],
  ['clustering-pull', 'reset to 10',      'at 50',             60, 'refuse'],
  ['clustering-pull', 'recreation',       'at 50',             60, 'refuse'],
  ['clustering-pull', 'reset to 10',      'notified',          45, 'refuse'],
  ['clustering-pull', 'reset to 10',      'notified',          50, 'refuse'],
  ['clustering-pull', 'divergence at 40', 'queried',           60, 'refuse'],
  ['grpc-pull',       'reset to 10',      'new',               50, 'refuse'],
  ['grpc-pull',       'reset to 10',      'at 50',             50, 'serve'],
  ['grpc-pull',       'reset to 10',      'notified',          47, 'refuse'],
  ['grpc-pull',       'divergence at 40', 'new',               40, 'refuse'],
  ['grpc-pull',       'divergence at 40', 'at 50',             50, 'serve'],
  ['unknown',         'reset to 10',      'new',               50, 'refuse, missed the reset'],
  ['tool',            'none',             'new',               90, 'serve'],
  ['tool',            'old recreation',   'new',               90, 'serve'],
  ['tool',            'reset to 10',      'new',               90, 'refuse'],
  ['tool',            'reset to 10',      'new',               5,  'refuse'],
  ['tool',            'recreation',       'new',               90, 'refuse'],
  ['tool',            'divergence at 40', 'new',               90, 'refuse'],
  ['tool',            'reset to 10',      'started',           90, 'refuse'],
  ['tool',            'recreation',       'started',           90, 'refuse'],
  ['tool',            'divergence at 40', 'started',           90, 'refuse'],
  ['tool',            'reset to 10',      'queried',           46, 'refuse'],
  ['tool',            'reset to 10',      'queried',           45, 'refuse'],
  ['tool',            'reset to 10',      'stale',             45, 'refuse'],
  ['tool',            'recreation',       'refused',           45, 'refuse'],
  ['tool',            'recreation',       'refused',           46, 'refuse'],
])('a commit by %s, with change %s and cursor %s, of %d: %s', (...row) => {
  expect(outcome('commit', row)).toBe(row[4]);
});

test.each<[Change['kind'], number, ClientKind, boolean]>([
  ['reset', 45, 'clustering-push', true],
  ['recreation', 0, 'broadcasting-push', true],
  ['purge', 45, 'clustering-push', false],
  ['purge', 46, 'clustering-push', true],
  ['purge', 50, 'broadcasting-push', false],
  ['purge', 51, 'broadcasting-push', true],
])(
  'a %s to %d invalidates %s that has committed 45 and pulls at 50: %s',
  (change, to, kind, is) => {
    const cursor = Object.assign(new Cursor(kind), { commitOffset: 45, nextOffset: 50 });
    expect(invalidates(change, to, cursor)).toBe(is);
  },
);

test.each<[string, boolean, boolean, ClientKind]>([
  ['CLUSTERING', true, false, 'clustering-push'],
  ['CLUSTERING', false, false, 'clustering-pull'],
  ['BROADCASTING', true, true, 'broadcasting-push'],
  ['BROADCASTING', false, false, 'broadcasting-pull'],
  ['', true, true, 'clustering-push'],
  ['', true, false, 'unknown'],
  ['', false, false, 'tool'],
])('model "%s", automatic %s, commits %s: %s', (model, isAutomatic, commits, kind) => {
  expect(classify(model, isAutomatic, commits)).toBe(kind);
});
