/* Decides whether each party of the mixed load gets enough. */
import { BUDGETS } from '../../budgets.js';

/** Median waits. Infinity if the party got nothing. */
export interface Waits {
  readonly delayedMs: number;
  readonly transactionMs: number;
  readonly slowSendMs: number;
  readonly newClientMs: number;
  readonly adminMs: number;
}

/** What the parties got in one turn. */
export interface Figures extends Waits {
  readonly sentPerSecond: number;
  readonly remotingReadPerSecond: number;
  readonly grpcReadPerSecond: number;
  /** The speed of the archive jobs that ended under load; 0 if none did. */
  readonly archivedKibPerSecond: number;
}

interface Party {
  readonly name: string;
  /** The figure that decides. */
  readonly figure: (figures: Figures) => number;
  /** The worst figure that passes, given that of the base. */
  readonly limit: (base: number) => number;
  readonly unit: '/s' | ' KiB/s' | '%' | ' ms';
  /** Reported next to a share. */
  readonly rate?: keyof Figures;
}

/** The result for one party. */
interface Finding {
  readonly party: string;
  readonly holds: boolean;
  readonly text: string;
}

const { mixedReadPercentMin, mixedGrpcReadRatioMin, mixedRateRatioMin, mixedWaitRatioMax } =
  BUDGETS;

const share = (name: string, rate: keyof Figures, limit: Party['limit']): Party => ({
  name,
  figure: (figures) =>
    figures.sentPerSecond === 0 ? 0 : (100 * figures[rate]) / figures.sentPerSecond,
  limit,
  unit: '%',
  rate,
});

const wait = (name: string, key: keyof Waits): Party => ({
  name,
  figure: (figures) => figures[key],
  limit: (baseMs) => mixedWaitRatioMax * baseMs,
  unit: ' ms',
});

const PARTIES: readonly Party[] = [
  {
    name: 'saturating producers',
    figure: ({ sentPerSecond }) => sentPerSecond,
    limit: (base) => mixedRateRatioMin * base,
    unit: '/s',
  },
  share('remoting consumers', 'remotingReadPerSecond', () => mixedReadPercentMin),
  share('gRPC consumers', 'grpcReadPerSecond', (base) =>
    Math.min(mixedReadPercentMin, mixedGrpcReadRatioMin * base),
  ),
  {
    name: 'archiver',
    figure: ({ archivedKibPerSecond }) => archivedKibPerSecond,
    limit: (base) => mixedRateRatioMin * base,
    unit: ' KiB/s',
  },
  wait('delayed messages', 'delayedMs'),
  wait('transactions', 'transactionMs'),
  wait('slow producer', 'slowSendMs'),
  wait('new clients', 'newClientMs'),
  wait('admin call', 'adminMs'),
];

/** The median, except that it is one of the values: Infinity cannot be interpolated. */
export function middleOf(values: readonly number[]): number {
  return Float64Array.from(values).sort()[values.length >> 1] ?? NaN;
}

/**
 * Compares the medians over the turns of both builds. A party that gets nothing from the candidate
 * fails, whatever it gets from the base.
 */
export function findingsOf(base: readonly Figures[], candidate: readonly Figures[]): Finding[] {
  return PARTIES.map(({ name, figure, limit, unit, rate }) => {
    const figureOf = (turns: readonly Figures[]): number => middleOf(turns.map(figure));
    const format = (value: number): string => `${value.toFixed(0)}${unit}`;
    const describe = (turns: readonly Figures[]): string => {
      if (rate === undefined) return format(figureOf(turns));
      const perSecond = middleOf(turns.map((turn) => turn[rate]));
      return `${format(figureOf(turns))} of the sends (${perSecond.toFixed(0)}/s)`;
    };
    const got = figureOf(candidate);
    const worst = limit(figureOf(base));
    return {
      party: name,
      holds: unit === ' ms' ? got < Infinity && got <= worst : got > 0 && got >= worst,
      text: `${describe(base)} in the base, ${describe(candidate)} in the candidate; the limit is ${format(worst)}`,
    };
  });
}
