import { expect, test } from '@jest/globals';
import { readPage } from '../../architecture/pages.js';
import { chart } from '../../bench/peers/chart.js';
import { report, runs } from '../../bench/peers/report.js';
import { readResults, withRow, type Cells, type RowResult } from '../../bench/peers/results.js';
import { BUDGETS } from '../../budgets.js';

const row = (date: string, cells: Cells): RowResult => ({
  date,
  commit: 'abc',
  conditions: '9 rounds',
  cells,
});
const won = row('2026-01-01', { raftmq: {}, rocketmq: { version: '5.5.0', ratio: 2 } });
const lost = row('2026-02-02', { raftmq: {}, rocketmq: { version: '5.5.1', ratio: 0.5 } });

test('a new row replaces only itself, and each row keeps its date and versions', () => {
  const results = withRow({ send: won, pull: won }, 'pull', lost);
  expect(runs(results)).toMatch(
    /^- `send`: 2026-01-01.* 5\.5\.0\.\n- `pull`: 2026-02-02.* 5\.5\.1\.$/m,
  );
  expect(chart(results, 'zh')).toMatch(
    /5\.5\.0 – 5\.5\.1.*2026-01-01 – 2026-02-02.*2\.00 ×.*0\.50 ×/s,
  );
});

test('a row that lacks RaftMQ or a saved system is not saved', () => {
  expect(() => withRow({ send: won }, 'send', row('', { raftmq: {} }))).toThrow('for rocketmq');
  expect(() => withRow({}, 'send', row('', { kafka: {} }))).toThrow('for raftmq');
});

test('the losses are the lower rates and the higher costs', () => {
  const disk = row('', {
    raftmq: { diskBytes: 2 },
    kafka: { diskBytes: 1 },
    nats: { diskBytes: 3 },
  });
  expect(report({ send: won, pull: lost, disk }).match(/(?<=:\*\* ).*/g)).toEqual([
    'throughput (Apache RocketMQ).',
    'disk space (Kafka).',
  ]);
});

test.each([
  ['README.md', 'ms'],
  ['README.zh-CN.md', '毫秒'],
])('%s has the saved figures of one push consumer group', (page, ms) => {
  const { raftmq, rocketmq } = readResults()['push-1']!.cells;
  const [ours, theirs] = [raftmq!, rocketmq!].map(({ p50Ms, memoryMb }) => ({
    latency: `${p50Ms!.toFixed(1)} ${ms}`,
    memory: `${memoryMb!.toLocaleString('en-US')} MB`,
  }));
  expect(readPage(page)).toContain(`| **${ours!.latency}** | ${theirs!.latency} |`);
  expect(readPage(page)).toContain(`| **${ours!.memory}** | ${theirs!.memory} |`);
});

test.each([
  ['README.md', 'docs/concepts/comparison.md', 's'],
  ['README.zh-CN.md', 'docs/zh/concepts/comparison.md', '秒'],
])('%s and %s have the saved pauses after a lost host', (readme, comparison, unit) => {
  const { raftmq, rocketmq } = readResults()['lost-host']!.cells;
  const secondsIn = (page: string, rows: RegExp): number[] => {
    const text = readPage(page).match(rows)!.join();
    return text.match(new RegExp(`[\\d.]+(?= ${unit})`, 'g'))!.map(Number);
  };
  expect(secondsIn(readme, /^\|.*comparison\.md#.*/gm)).toEqual([
    // The table of clients checks this limit with a floating address.
    BUDGETS.faultPauseMsMax / 1_000,
    raftmq!.longestPauseSeconds,
    rocketmq!.longestPauseSeconds,
  ]);
  expect(secondsIn(comparison, /^\| (RaftMQ|.*RocketMQ 5).*/gm)).toEqual(
    [raftmq!, rocketmq!].flatMap((cell) => [cell.medianPauseSeconds, cell.longestPauseSeconds]),
  );
});
