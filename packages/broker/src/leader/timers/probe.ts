import { DurationHistogram, Meter } from '@raftmq/base';

/** What the rates of timers are told for. */
export const TIMER_RATE_WINDOW = { spanMs: 10_000, stepMs: 1_000 };

/** Counters of the timers of a leader; plain fields, copied when metrics are asked for. */
export interface TimerProbe {
  /** Messages taken in to wait. */
  put: number;
  fired: number;
  /** The same two over time. */
  readonly putRate: Meter;
  readonly firedRate: Meter;
  recalled: number;
  recallsFailed: number;
  /** Due, but their topic was deleted. */
  dropped: number;
  /** Sends refused because too many messages wait. */
  refused: number;
  /** Batches that the clock, jumping back between proposal and entry, made early: they fired again later. */
  early: number;
  /** Reads of waiting messages from disk. */
  loads: number;
  latenessMaxMs: number;
  /** Of fired messages, from due time to commit. */
  readonly lateness: DurationHistogram;
}

export function createTimerProbe(): TimerProbe {
  return {
    put: 0,
    fired: 0,
    putRate: new Meter([TIMER_RATE_WINDOW]),
    firedRate: new Meter([TIMER_RATE_WINDOW]),
    recalled: 0,
    recallsFailed: 0,
    dropped: 0,
    refused: 0,
    early: 0,
    loads: 0,
    latenessMaxMs: 0,
    lateness: new DurationHistogram(),
  };
}

/** Counts a message that was delivered `lateMs` after its time. */
export function countFired(probe: TimerProbe, lateMs: number, nowMs: number): void {
  probe.fired++;
  probe.firedRate.add(nowMs, 1);
  if (lateMs > probe.latenessMaxMs) probe.latenessMaxMs = lateMs;
  probe.lateness.add(lateMs);
}
