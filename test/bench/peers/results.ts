/* The saved results, from which `report.ts` and `chart.ts` generate what is published. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { median } from '../../percentile.js';
import { medianRatio } from '../turns.js';
import { type Turn } from './row-turns.js';
import { type Row, type RowName } from './rows.js';
import { type SystemName } from './systems.js';

export const RESULTS_FILE = 'test/bench/peers/results.json';
/** A system whose later rounds are this much faster than its earlier rounds was not warm. */
const MAX_SPEEDUP = 1.15;

/** The figures of one system in one row. Those that do not apply are absent. */
export interface Cell {
  /** Of a peer. */
  readonly version?: string;
  readonly messagesPerSecond?: number;
  /** RaftMQ's rate as a multiple of this peer's rate. */
  readonly ratio?: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  readonly cpuUs?: number;
  readonly memoryMb?: number;
  /** Per message and replica. */
  readonly diskBytes?: number;
  readonly medianPauseSeconds?: number;
  readonly longestPauseSeconds?: number;
  readonly failedMessages?: number;
  /** Present if it exceeds {@link MAX_SPEEDUP}. */
  readonly speedup?: number;
}

/** The result of one system in a row that has no turns. */
export interface Sample {
  readonly cell: Cell;
  /** See {@link RowResult.conditions}. */
  readonly conditions: string;
}

export type Cells = Partial<Record<SystemName, Cell>>;

export interface RowResult {
  /** `YYYY-MM-DD` */
  readonly date: string;
  readonly commit: string;
  /** The length of the measurement and the size of the machine, as text. */
  readonly conditions: string;
  readonly cells: Cells;
}

export type Results = Partial<Record<RowName, RowResult>>;

export const readResults = (): Results =>
  JSON.parse(readFileSync(join(CHECKOUT, RESULTS_FILE), 'utf8')) as Results;

export const writeResults = (results: Results): void =>
  writeFileSync(join(CHECKOUT, RESULTS_FILE), `${JSON.stringify(results, null, 2)}\n`);

/**
 * Replaces a whole row, because figures from different runs are not comparable.
 *
 * @throws if the new row lacks RaftMQ, or a system that the saved row has
 */
export function withRow(saved: Results, name: RowName, result: RowResult): Results {
  const needed = new Set(['raftmq', ...Object.keys(saved[name]?.cells ?? {})]);
  const missing = [...needed].filter((system) => !(system in result.cells));
  if (missing.length === 0) return { ...saved, [name]: result };
  throw new Error(
    `the row is not saved, because it has no result for ${missing.join(', ')}; ` +
      `measure it again, or remove the system from the row in ${RESULTS_FILE}`,
  );
}

const threeDigits = (value: number): number => Number(value.toPrecision(3));
const ratesOf = (turns: readonly Turn[]): number[] => turns.map((turn) => turn.messagesPerSecond);

/**
 * The medians of the measured turns of one system.
 *
 * @param ours RaftMQ's turns in the same rounds
 */
export function cellOf(row: Row, turns: readonly Turn[], ours: readonly Turn[]): Cell {
  const of = (value: (turn: Turn) => number): number => threeDigits(median(turns.map(value)));
  const isPaced = (row.sends?.rate ?? 0) > 0;
  const hasRate = !isPaced || row.reads !== undefined;
  const rates = ratesOf(turns);
  const half = rates.length >> 1;
  const speedup = half === 0 ? 1 : median(rates.slice(-half)) / median(rates.slice(0, half));
  const failedMessages = turns.reduce((total, turn) => total + turn.failed, 0);
  return {
    ...(hasRate && { messagesPerSecond: threeDigits(median(rates)) }),
    ...(hasRate && turns !== ours && { ratio: threeDigits(medianRatio(ratesOf(ours), rates)) }),
    ...(isPaced && { p50Ms: of((turn) => turn.latencyMs.p50) }),
    ...(isPaced && { p99Ms: of((turn) => turn.latencyMs.p99) }),
    cpuUs: of((turn) => turn.cpuUs),
    memoryMb: of((turn) => turn.memoryMb),
    ...(failedMessages > 0 && { failedMessages }),
    ...(speedup > MAX_SPEEDUP && { speedup: threeDigits(speedup) }),
  };
}
