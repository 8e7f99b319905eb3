import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { median } from '../../percentile.js';
import { CHECKOUT } from '../../checkout.js';
import { medianRatio } from '../turns.js';
import { type Turn } from './row-turns.js';
import { type Row } from './rows.js';
import { SYSTEMS, type SystemName } from './systems.js';

export interface RowResult {
  readonly row: Row;
  /** The measured turns of each system, by round. */
  readonly turns: ReadonlyMap<SystemName, readonly Turn[]>;
}

/** A system whose later rounds are this much faster than its earlier rounds was not warm. */
const MAX_SPEEDUP = 1.15;

export const rounded = (value: number): string =>
  value.toLocaleString('en-US', { maximumSignificantDigits: 3 });

/** Replaces what stands between `<!-- mark -->` and `<!-- /mark -->` on a page of the checkout. */
export function putInto(page: string, mark: string, text: string): void {
  const path = join(CHECKOUT, page);
  const between = new RegExp(`(?<=<!-- ${mark} -->).*(?=<!-- /${mark} -->)`, 's');
  writeFileSync(path, readFileSync(path, 'utf8').replace(between, `\n\n${text}\n\n`));
}

/** A Markdown table whose columns are right-aligned, except for the first. */
export function markdownTable(head: readonly string[], rows: readonly string[][]): string {
  return [head, head.map((_, i) => (i === 0 ? '---' : '--:')), ...rows]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

const ratesOf = (turns: readonly Turn[]): number[] => turns.map((turn) => turn.messagesPerSecond);

function cell({ row, turns: bySystem }: RowResult, system: SystemName): string {
  const turns = bySystem.get(system);
  if (turns === undefined) return '';
  const of = (value: (turn: Turn) => number): string => rounded(median(turns.map(value)));
  const isPaced = (row.sends?.rate ?? 0) > 0;
  const hasRate = !isPaced || row.reads !== undefined;
  const ratio = medianRatio(ratesOf(bySystem.get('raftmq')!), ratesOf(turns));
  const failed = turns.reduce((total, turn) => total + turn.failed, 0);
  return [
    hasRate && `${of((turn) => turn.messagesPerSecond)}/s`,
    isPaced && `p50 ${of((turn) => turn.latencyMs.p50)} ms`,
    isPaced && `p99 ${of((turn) => turn.latencyMs.p99)} ms`,
    `${of((turn) => turn.cpuUs)} µs, ${of((turn) => turn.memoryMb)} MB`,
    hasRate && system !== 'raftmq' && `RaftMQ: ${ratio.toFixed(2)} ×`,
    failed > 0 && `${failed} failed`,
  ]
    .filter((line) => line !== false)
    .join('<br>');
}

/** The medians of the rounds, with one column per system. */
export function table(results: readonly RowResult[]): string {
  const systems = (Object.keys(SYSTEMS) as SystemName[]).filter((system) =>
    results.some(({ turns }) => turns.has(system)),
  );
  return markdownTable(
    ['Load', ...systems.map((system) => SYSTEMS[system].title)],
    results.map((result) => [result.row.title, ...systems.map((system) => cell(result, system))]),
  );
}

/** One sentence for each system that was still getting faster while it was measured. */
export function warnings({ row, turns }: RowResult): string[] {
  return [...turns].flatMap(([system, all]) => {
    const half = all.length >> 1;
    const speedup = median(ratesOf(all.slice(-half))) / median(ratesOf(all.slice(0, half)));
    if (half === 0 || speedup <= MAX_SPEEDUP) return [];
    return (
      `In "${row.title}", ${SYSTEMS[system].title} was ${speedup.toFixed(2)} times as fast in ` +
      'its later rounds as in its earlier rounds, so it may need a longer warm-up.'
    );
  });
}
