import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { only, type Event, type Stored } from '../../chaos/src/history/events.js';
import { HistoryReader } from '../../chaos/src/history/files.js';
import { check } from '../../chaos/src/checkers/check.js';
import { describeWith } from '../with-tools.js';

const LAUNCHER = join(__dirname, '../../packages/cli/bin/raftmq.js');
const ANYWHERE = [
  'kill-leader',
  'kill-all',
  'pause-leader',
  'wipe-disk',
  'flip-bit',
  'rolling-restart',
];
const ON_LINUX = [
  'isolate-leader',
  'cut-one-way',
  'kill-ahead',
  'power',
  'sync-fails',
  'disk-full',
  'clock-jump',
];

const chaos = (...args: string[]) =>
  spawnSync(process.execPath, [LAUNCHER, 'chaos', ...args], { encoding: 'utf8' });

describeWith('cc')('a round of faults under all workloads', () => {
  const out = mkdtempSync(join(tmpdir(), 'raftmq-chaos-'));
  let events: readonly Event[] = [];

  // By rounds, not by time: a slow machine takes longer, and meets the same faults.
  beforeAll(() => {
    const flags = '--rounds 1 --hold 3s --rate 70 --durability SYNC_FLUSH --seed 1'.split(' ');
    const { status, stdout, stderr } = chaos(
      ...flags,
      '--mix',
      [...ANYWHERE, ...ON_LINUX].join(),
      '--out',
      out,
    );
    if (status !== 0)
      throw new Error(`histories, logs and data are kept in ${out}\n${stderr}${stdout}`);
    events = new HistoryReader(join(out, 'SYNC_FLUSH', 'history')).read();
  });
  afterAll(() => {
    if (events.length > 0) rmSync(out, { recursive: true });
  });

  const broken = (history: readonly Event[]) =>
    check(history, { blackoutLossMs: 0, failoverLossMs: 0, notPromised: [] }).findings.map(
      ({ rule }) => rule,
    );

  /** The first and the last acknowledged message of a queue. */
  function ends(): [Stored, Stored] {
    const acknowledged = new Set(
      only(events, 'send').flatMap(({ id, outcome }) => (outcome === 'ok' ? [id] : [])),
    );
    const all = only(events, 'stored').filter(
      ({ id, workload }) => workload === 'queue' && acknowledged.has(id),
    );
    const ofOne = all
      .filter(({ queue }) => queue === all[0]!.queue)
      .sort((a, b) => a.offset - b.offset);
    return [ofOne[0]!, ofOne.at(-1)!];
  }
  const without = (...gone: Stored[]) =>
    events.filter((event) => event.op !== 'stored' || !gone.some(({ id }) => id === event.id));

  test('violates no guarantee, and leaves a report with each fault in its timeline', () => {
    expect(broken(events)).toEqual([]);
    const report = readFileSync(join(out, 'report.html'), 'utf8');
    const kinds = process.platform === 'linux' ? [...ANYWHERE, 'power-loss-all'] : ANYWHERE;
    expect(kinds.filter((kind) => !report.includes(`<title>${kind}: `))).toEqual([]);
  });

  test('a loss injected into its history is found', () => {
    expect(broken(without(ends()[1]))).toContain('lost');
  });

  test('an injected duplicate is found', () => {
    const [, last] = ends();
    expect(broken([...events, { ...last, offset: last.offset + 1 }])).toContain('duplicated');
  });

  test('an injected swap is found', () => {
    const [a, b] = ends();
    expect(broken([...without(a, b), { ...a, id: b.id }, { ...b, id: a.id }])).toContain(
      'reordered',
    );
  });
});

test('a misspelled fault starts nothing', () => {
  expect(chaos('--mix', 'kill-leder')).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('did you mean "kill-leader"'),
  });
});

test('brokers that do not start end the run with their last output', () => {
  const out = mkdtempSync(join(tmpdir(), 'raftmq-chaos-'));
  const { status, stderr } = chaos('--set', 'cacheBytes=1', '--out', out);
  rmSync(out, { recursive: true });
  expect({ status, stderr }).toEqual({
    status: 1,
    stderr: expect.stringMatching(/broker-\d exited with 2: /),
  });
});
