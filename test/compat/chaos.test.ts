import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import {
  only,
  type Event,
  type Stored,
  type Switched,
  type Workload,
} from '../../chaos/src/history/events.js';
import { HistoryReader } from '../../chaos/src/history/files.js';
import { check } from '../../chaos/src/checkers/check.js';
import { REMOTING_DUPLICATES } from '../../chaos/src/checkers/rules.js';
import { type Summary } from '../../chaos/src/report/summary.js';
import { remotingJars } from '../conformance/remoting/java.js';
import { describeWith } from '../with-tools.js';

const LAUNCHER = join(__dirname, '../../packages/cli/bin/raftmq.js');
const ANYWHERE = [
  'kill-leader',
  'kill-all',
  'kill-mirror',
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

describeWith(
  'cc',
  'jdk',
  'maven',
)('a round of faults under all workloads with security on, and a switchover', () => {
  const out = mkdtempSync(join(tmpdir(), 'raftmq-chaos-'));
  let events: readonly Event[] = [];

  // By rounds, not by time: a slow machine takes longer, and meets the same faults.
  beforeAll(() => {
    const flags = '--rounds 1 --hold 3s --rate 90 --switchover --secure --seed 1'.split(' ');
    const { status, stdout, stderr } = chaos(
      ...flags,
      '--remoting-jars',
      remotingJars('5.5.0'),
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
    check(history, {
      blackoutLossMs: 0,
      failoverLossMs: 0,
      notPromised: [],
      duplicates: REMOTING_DUPLICATES,
    }).findings.flatMap(({ rule, allowed }) => (allowed ? [] : rule));

  /** The first and the last acknowledged message of a queue. */
  function ends(name: Workload, at?: 'standby'): [Stored, Stored] {
    const acknowledged = new Set(
      only(events, 'send').flatMap(({ id, outcome }) => (outcome === 'ok' ? [id] : [])),
    );
    const all = only(events, 'stored').filter(
      ({ id, workload, site }) => workload === name && site === at && acknowledged.has(id),
    );
    const ofOne = all
      .filter(({ queue }) => queue === all[0]!.queue)
      .sort((a, b) => a.offset - b.offset);
    return [ofOne[0]!, ofOne.at(-1)!];
  }
  const without = (...gone: Stored[]) =>
    events.filter(
      (event) => event.op !== 'stored' || !gone.some((one) => isDeepStrictEqual(one, event)),
    );

  test('violates no guarantee, and leaves a report with each fault in its timeline', () => {
    expect(broken(events)).toEqual([]);
    const report = readFileSync(join(out, 'report.html'), 'utf8');
    const kinds = process.platform === 'linux' ? [...ANYWHERE, 'power-loss-all'] : ANYWHERE;
    expect(kinds.filter((kind) => !report.includes(`<title>${kind}: `))).toEqual([]);
  });

  test('records the election that follows each killed leader', () => {
    const { trials } = JSON.parse(readFileSync(join(out, 'summary.json'), 'utf8')) as {
      trials: [Summary];
    };
    expect(trials[0].leaderChanges?.map(({ fault }) => fault)).toEqual(
      expect.arrayContaining(['kill-leader', 'kill-all', 'rolling-restart']),
    );
  });

  test('switches over with a backlog and retries, and mirror verify detects one removed message', () => {
    const [{ backlog, retries, compared, removed }] = only(events, 'switchover') as [Switched];
    expect(Math.min(backlog, retries, compared ?? 0)).toBeGreaterThan(0);
    expect(removed).toBe(1);
    const sends = only(events, 'send').filter(({ site, outcome }) => site && outcome === 'ok');
    expect(sends.map(({ workload }) => workload)).toEqual(
      expect.arrayContaining(['order', 'orderly']),
    );
  });

  describe.each([
    ['queue', undefined],
    ['orderly', undefined],
    ['orderly', 'standby'],
  ] as const)('in the history of workload %s (site: %s)', (workload, site) => {
    test('an injected loss is found', () => {
      expect(broken(without(ends(workload, site)[1]))).toContain('lost');
    });

    test('an injected duplicate is found', () => {
      const [, last] = ends(workload, site);
      expect(broken([...events, { ...last, offset: last.offset + 1 }])).toContain('duplicated');
    });

    test('an injected swap is found', () => {
      const [a, b] = ends(workload, site);
      expect(broken([...without(a, b), { ...a, id: b.id }, { ...b, id: a.id }])).toContain(
        'reordered',
      );
    });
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
