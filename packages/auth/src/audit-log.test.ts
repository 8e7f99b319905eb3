import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { MqError, silentLogger, type Clock } from '@raftmq/base';
import { AuditLog } from './audit-log.js';
import { INTERNAL_CALLER } from './caller.js';

const SUCCESS = { result: 'success', error: '' } as const;
const ERROR = new MqError('UNAUTHORIZED');
const admin = { ...INTERNAL_CALLER, userName: 'admin', address: '10.0.0.1:7' };

let directory: string;
let timers: Set<() => void>;
const clock: Clock = {
  monotonicMs: () => 0,
  wallMs: () => 1_000,
  setTimer: (_, fire) => (timers.add(fire), () => void timers.delete(fire)),
};

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-audit-'));
  timers = new Set();
});
afterEach(() => rmSync(directory, { recursive: true }));

function open(file = ''): AuditLog {
  return new AuditLog({ file, node: { nodeId: 2 }, clock, logger: silentLogger });
}

function endInterval(): void {
  for (const fire of [...timers]) fire();
}

function refuse(log: AuditLog, user: string, host: string, resource = 'Topic:t'): void {
  const isKnownUser = !user.startsWith('made-up');
  const reason = isKnownUser ? 'no_permission' : 'unknown_user';
  log.refused(
    { ...INTERNAL_CALLER, address: `${host}:5` },
    { user, isKnownUser, reason, resource, action: 'Pub', isEnforced: true, error: ERROR, remedy },
  );
}

const remedy = (): string => 'grant it';
const total = (log: AuditLog): number => log.events().reduce((all, { count }) => all + count, 0);

test('a repeated refusal is written at once, and then once per interval with its count', () => {
  const log = open();
  for (let i = 0; i < 100; i++) refuse(log, 'app', '10.0.0.1');
  expect(log.events()).toHaveLength(1);
  endInterval();
  refuse(log, 'app', '10.0.0.1');
  endInterval();
  endInterval();
  expect(log.events().map(({ count }) => count)).toEqual([1, 99, 1]);
  expect(timers.size).toBe(0);
});

test.each([
  ['many resources', (log: AuditLog, i: number) => refuse(log, 'noisy', '10.0.0.1', `Topic:${i}`)],
  ['many user names', (log: AuditLog, i: number) => refuse(log, `made-up-${i}`, '10.0.0.1')],
])('a client that is refused for %s hides no other client', (_, flood) => {
  const log = open();
  refuse(log, 'before', '10.0.0.1');
  for (let i = 0; i < 12_000; i++) flood(log, i);
  refuse(log, 'after', '10.0.0.1');
  refuse(log, 'made-up', '10.0.0.2');
  for (let i = 12_000; i < 24_000; i++) flood(log, i);
  const quiet = expect.arrayContaining(['before', 'after', 'made-up']);
  expect(log.events().map(({ user }) => user)).toEqual(quiet);
  expect([...log.refusals.rows()].map(({ user }) => user)).toEqual(quiet);
  expect([...log.refusals.rows()]).toHaveLength(10_000);
  log.close();
  expect([log.events().length, total(log)]).toEqual([14, 24_003]);
});

test('refusals from many hosts use bounded memory, and displace no change', () => {
  const log = open();
  void log.changed(admin, { resource: 'Topic:kept' }, SUCCESS);
  for (let i = 0; i < 12_000; i++) refuse(log, 'x'.repeat(1_000), `10.0.${i >> 8}.${i & 255}`);
  const events = log.events();
  expect([events.length, events.at(-1)!.resource]).toEqual([5_001, 'Topic:kept']);
  expect(events[0]!.user).toHaveLength(257);
  expect(log.refusals.dropped).toBe(2_000);
});

test('the repeated requests of a tool are counted, but each new result is written at once', () => {
  const log = open();
  const change = { resource: 'Topic:t', repeats: 'stream' } as const;
  for (let i = 0; i < 50; i++) void log.changed(admin, change, SUCCESS);
  void log.changed(admin, change, { result: 'failure', error: 'disk full' });
  expect(log.events().map(({ result }) => result)).toEqual(['failure', 'success']);
  log.close();
  expect(total(log)).toBe(51);
});

test('the last changes survive restarts, a rotation and a line that was cut off', () => {
  const restart = (): AuditLog => {
    const log = open();
    log.keepChangesIn(directory);
    return log;
  };
  const first = restart();
  for (let i = 0; i < 5_002; i++) void first.changed(admin, { resource: `${i}` }, SUCCESS);
  appendFileSync(join(directory, 'changes.jsonl'), '{"format":1,"ti');
  void restart().changed(admin, { resource: 'last' }, SUCCESS);
  const resources = restart()
    .events()
    .map(({ resource }) => resource);
  expect([resources.length, ...resources.slice(0, 2)]).toEqual([5_000, 'last', '5001']);
  expect(readFileSync(join(directory, 'changes.jsonl'), 'utf8').split('\n')).toHaveLength(5);
});

test('the file can be rotated, and a failed write is counted without failing the request', async () => {
  expect(() => open(join(directory, 'missing', 'audit.log'))).toThrow('cannot write auditLogFile');
  const file = join(directory, 'audit.log');
  const log = open(file);
  renameSync(file, `${file}.1`);
  await log.changed(admin, { resource: 'Topic:t', details: { queues: 4, type: '' } }, SUCCESS);
  expect(JSON.parse(readFileSync(file, 'utf8'))).toMatchObject({
    time: '1970-01-01T00:00:01.000Z',
    nodeId: 2,
    user: 'admin',
    details: { queues: '4' },
  });
  rmSync(file);
  mkdirSync(file);
  await log.changed(admin, { resource: 'Topic:t' }, SUCCESS);
  const failures = log.metrics().find(({ name }) => name.includes('write_failures'))!;
  expect([failures.read(), log.events().length]).toEqual([1, 2]);
});

test('a short name does not keep the header that it was cut from in memory', () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const heapBytes = (): number => (collect(), process.memoryUsage().heapUsed);
  const log = open();
  const before = heapBytes();
  for (let i = 0; i < 2_000; i++) {
    const header = Buffer.from(`made-up-name-${i}/`.padEnd(16_000, 'x')).toString();
    refuse(log, header.split('/')[0]!, '10.0.0.1');
  }
  expect(heapBytes() - before).toBeLessThan(8_000_000);
  expect([...log.refusals.rows()]).toHaveLength(2_000);
});

test('a busy user displaces only its own changes, also across restarts', () => {
  const restart = (): AuditLog => {
    const log = open();
    log.keepChangesIn(directory);
    return log;
  };
  const flood = (log: AuditLog, count: number): void => {
    for (let i = 0; i < count; i++)
      void log.changed({ ...admin, userName: 'busy' }, { resource: `Group:${i}` }, SUCCESS);
  };
  const first = restart();
  void first.changed(admin, { resource: 'Topic:orders' }, SUCCESS);
  flood(first, 7_000);
  const second = restart();
  expect(second.events()).toEqual(first.events());
  flood(second, 8_100);
  const events = restart().events();
  expect(events).toEqual(second.events());
  expect(events).toHaveLength(5_000);
  expect([events[0]!.resource, events.at(-1)!.resource]).toEqual(['Group:8099', 'Topic:orders']);
});

test('made-up names from one host displace no refusal of a user', () => {
  const log = open();
  refuse(log, 'shop', '10.0.0.1');
  for (let i = 0; i < 5_100; i++) {
    refuse(log, `made-up-${i}`, '10.0.0.1');
    endInterval();
  }
  expect(log.events()).toHaveLength(5_000);
  expect(log.events().at(-1)!.user).toBe('shop');
});
