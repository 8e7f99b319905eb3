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
  /** The duration of an archive job; Infinity if it did not end under load. */
  readonly archiveMs: number;
}

interface Party {
  readonly name: string;
  /** The figure that decides. */
  readonly figure: (figures: Figures) => number;
  /** The worst figure that passes, given that of the base. */
  readonly limit: (base: number) => number;
  readonly unit: '/s' | '%' | ' ms';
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

const wait = (name: string, key: keyof Figures): Party => ({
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
  wait('archiver', 'archiveMs'),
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
 * Compares the median of the candidate's turns with the worse quartile of the base's turns, so that
 * noise widens a relative limit. A party that gets nothing from the candidate fails, whatever it gets
 * from the base.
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
    const isWait = unit === ' ms';
    const worstFirst = base.map(figure).sort((a, b) => (isWait ? b - a : a - b));
    const worst = limit(worstFirst[base.length >> 2]!);
    return {
      party: name,
      holds: isWait ? got < Infinity && got <= worst : got > 0 && got >= worst,
      text: `${describe(base)} in the base, ${describe(candidate)} in the candidate; the limit is ${format(worst)}`,
    };
  });
}
