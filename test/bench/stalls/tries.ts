/* The rule that decides whether a row of `npm run bench -- stalls` fails. This file is pure. */
import { BUDGETS } from '../../budgets.js';

/** One sample also measures the machine: a garbage collection, or a slow moment of a shared core. */
export const TRIES = 3;

export interface Result {
  /** The longest turn of each node in CPU time: the leader, the other brokers, the NameServer. */
  readonly turnsMs: readonly number[];
  /** The times that the other client's sends took. */
  readonly waitsMs: readonly number[];
  readonly elections: number;
  readonly failure: string | null;
}

/** `error` is a failed request, an unexpected election, or a turn that was not measured. */
export type Outcome = 'ok' | 'long turn' | 'error';

/**
 * Classifies one try.
 * @param results one for each round of the try
 * @param electionsMax the elections that the row's request asks for
 */
export function outcomeOf(results: readonly Result[], electionsMax = 0): Outcome {
  if (results.some(({ failure, elections }) => failure !== null || elections > electionsMax))
    return 'error';
  const longestMs = Math.max(...results.flatMap(({ turnsMs }) => turnsMs));
  if (!Number.isFinite(longestMs)) return 'error';
  return longestMs > BUDGETS.turnCpuMsMax ? 'long turn' : 'ok';
}

/** A row fails after an error, or if all {@link TRIES} tries have a long turn. */
export function decide(tries: readonly Outcome[]): 'pass' | 'fail' | 'try' {
  if (tries.includes('error')) return 'fail';
  if (tries.includes('ok')) return 'pass';
  return tries.length < TRIES ? 'try' : 'fail';
}
