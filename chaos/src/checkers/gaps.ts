import { only, type Event, type Fault } from '../history/events.js';

/**
 * Measures unavailability. For each fault, returns the longest time between two acknowledged sends
 * of `client`, from the last send before the fault to the first send after recovery. Clients send
 * at a steady rate and do not wait for responses.
 */
export function gapsMs(events: readonly Event[], client: string): Map<Fault, number> {
  const timesMs = only(events, 'send')
    .filter((send) => send.client === client && send.outcome === 'ok')
    .map(({ toMs }) => toMs)
    .sort((a, b) => a - b);
  const gaps = new Map<Fault, number>();
  let first = 0;
  for (const fault of only(events, 'fault')) {
    while (first < timesMs.length && timesMs[first]! < fault.fromMs) first++;
    let longestMs = 0;
    let lastMs = timesMs[first - 1] ?? fault.fromMs;
    for (let i = first; lastMs < fault.wholeMs; i++) {
      const atMs = timesMs[i] ?? fault.wholeMs;
      longestMs = Math.max(longestMs, atMs - lastMs);
      lastMs = atMs;
    }
    gaps.set(fault, longestMs);
  }
  return gaps;
}

export interface Percentiles {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Nearest-rank percentiles; zeros when there are no values. */
export function percentilesOf(values: readonly number[]): Percentiles {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (fraction: number): number =>
    Math.round(sorted[Math.ceil(fraction * sorted.length) - 1] ?? 0);
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}
