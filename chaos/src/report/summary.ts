import { only, type Event, type Fault, type Span, type Switched } from '../history/events.js';
import { leaderChanges } from '../checkers/failovers.js';
import { gapsMs, percentilesOf, type Percentiles } from '../checkers/gaps.js';
import { type Verdict } from '../checkers/check.js';
import { RULES, type Guarantees, type Rule } from '../checkers/rules.js';
import { consumedAtBoth } from '../checkers/switchover.js';
import { type TestPlan } from '../runner/test-run.js';

export const EXAMPLES_MAX = 5;
/** A gap starts before its fault and ends after it. */
const NEAR_MS = 2_000;

interface FaultRow {
  /** `all` in the last row. */
  readonly kind: string;
  /** The injections that had an effect, and all injections. */
  readonly count: number;
  readonly attempts: number;
  /** By client. */
  readonly gapMs: Readonly<Record<string, Percentiles>>;
  /** Sends in flight during these faults that were not acknowledged after all retries. */
  readonly failedSends: number;
}

interface RuleRow {
  readonly rule: Rule;
  readonly broken: number;
  readonly allowed: number;
  /** Times are relative to the first send. */
  readonly examples: readonly { readonly atMs: number | null; readonly text: string }[];
}

interface LeaderChangeRow {
  /** When it was first seen, relative to the first send. */
  readonly atMs: number;
  readonly term: number;
  readonly cause: string;
  /** The kind of the injected fault; null if none was active. */
  readonly fault: string | null;
}

/** The results of one test run. The keys are the format of summary.json. */
export interface Summary extends Omit<Verdict, 'findings'> {
  readonly title: string;
  readonly passed: boolean;
  readonly promises: Guarantees;
  readonly clients: readonly string[];
  readonly workloads: readonly string[];
  readonly durationMs: number;
  readonly rules: readonly RuleRow[];
  readonly faults: readonly FaultRow[];
  /** null if the target does not report its elections. */
  readonly leaderChanges: readonly LeaderChangeRow[] | null;
  /** Requested fault kinds that this target or this machine does not support. */
  readonly impossible: readonly string[];
  /** Fault kinds that were not reached or had no effect. */
  readonly missed: readonly string[];
  /** Faults left out of the table because the test runner was suspended around them. */
  readonly uncounted: number;
  /** The duration of each time that the relay was blocked, and with it all links between servers. */
  readonly relayBlockedMs: readonly number[];
  /** `consumedAgain` counts the messages that were consumed at both clusters. */
  readonly switchover: (Switched & { readonly consumedAgain: number }) | null;
}

/** From the first send to the end of the last. */
export function spanOf(events: readonly Event[]): Span {
  const sends = only(events, 'send');
  return {
    fromMs: sends.reduce((first, { fromMs }) => Math.min(first, fromMs), Infinity),
    toMs: sends.reduce((last, { toMs }) => Math.max(last, toMs), 0),
  };
}

export function summarize(
  plan: TestPlan,
  requested: readonly string[],
  events: readonly Event[],
  { findings, ...figures }: Verdict,
): Summary {
  const { target, clients, workloads } = plan;
  const { fromMs, toMs } = spanOf(events);
  const stalls = only(events, 'suspended');
  const effective = only(events, 'fault').filter((fault) => fault.struck);
  const struck = effective.filter(
    (fault) =>
      !stalls.some(
        (stall) => stall.fromMs < fault.wholeMs + NEAR_MS && stall.toMs > fault.fromMs - NEAR_MS,
      ),
  );
  const failed = only(events, 'send').filter(({ outcome }) => outcome !== 'ok');
  const gaps = clients.map((client) => [client, gapsMs(events, client)] as const);
  const rowOf = (kind: string, faults: readonly Fault[]): FaultRow => ({
    kind,
    count: faults.length,
    attempts: only(events, 'fault').filter((fault) => kind === 'all' || fault.kind === kind).length,
    gapMs: Object.fromEntries(
      gaps.map(([client, of]) => [client, percentilesOf(faults.map((fault) => of.get(fault)!))]),
    ),
    failedSends: failed.filter((send) =>
      faults.some((fault) => send.toMs > fault.fromMs && send.fromMs < fault.wholeMs),
    ).length,
  });
  const rows = plan.faults.map((kind) =>
    rowOf(
      kind,
      struck.filter((fault) => fault.kind === kind),
    ),
  );
  const [switched] = only(events, 'switchover');
  return {
    switchover:
      switched === undefined ? null : { ...switched, consumedAgain: consumedAtBoth(events) },
    title: target.title,
    passed: findings.every(({ allowed }) => allowed),
    promises: target.guarantees,
    clients,
    workloads,
    durationMs: Math.round(toMs - fromMs),
    ...figures,
    rules: (Object.keys(RULES) as Rule[]).map((rule) => {
      const all = findings.filter((finding) => finding.rule === rule);
      const broken = all.filter(({ allowed }) => !allowed);
      const examples = broken.slice(0, EXAMPLES_MAX).map(({ atMs, text }) => ({
        atMs: atMs === null ? null : Math.max(0, Math.round(atMs - fromMs)),
        text,
      }));
      return { rule, broken: broken.length, allowed: all.length - broken.length, examples };
    }),
    faults: [...rows.filter(({ count }) => count > 0), rowOf('all', struck)],
    leaderChanges: events.some(({ op }) => op === 'election')
      ? leaderChanges(events).map(({ toMs, term, cause, fault }) => ({
          atMs: Math.max(0, Math.round(toMs - fromMs)),
          term,
          cause,
          fault: fault?.kind ?? null,
        }))
      : null,
    uncounted: effective.length - struck.length,
    relayBlockedMs: only(events, 'relay-blocked').map((one) => Math.round(one.toMs - one.fromMs)),
    impossible: requested.filter((kind) => !plan.faults.includes(kind)),
    missed: rows.filter(({ count }) => count === 0).map(({ kind }) => kind),
  };
}
