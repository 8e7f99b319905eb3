/* Keeps exercising what a failover needs, and reports which single failure it would not survive (ADR 0111). */
import { gauge, PeriodicTask, withLabels, type Clock, type ProbedMetric } from '@raftmq/base';
import { failureRisks, riskFindings, type FailureRisk, type MemberReport } from '@raftmq/protocol';
import { type MemberReports } from './member-reports.js';

export interface FailoverCheckOptions {
  readonly reports: MemberReports;
  readonly driver: { probeDisk(): void };
  /** See `failureRisks`. */
  readonly lagEntriesMax: number;
  readonly clock: Clock;
}

/** Between two exchanges with each peer. */
const INTERVAL_MS = 2_000;
const CHECKS_PER_PROBE = 3;

/** Runs on every member, because its connections and its disk can be idle until an election. */
export class FailoverCheck {
  readonly task: PeriodicTask;
  readonly #options: FailoverCheckOptions;
  #collecting: Promise<MemberReport[]> | null = null;
  /** As of the last check of {@link task}. */
  #criticalMembers = 0;
  #checks = 0;

  constructor(options: FailoverCheckOptions) {
    const { clock } = options;
    this.#options = options;
    this.task = new PeriodicTask({ clock, intervalMs: INTERVAL_MS, run: () => this.#check() });
  }

  /** Fresh reports, with this member's first. Concurrent callers share them. Never rejects. */
  collect(): Promise<MemberReport[]> {
    const { reports } = this.#options;
    // Its own report must not be later than the others, which would then seem to lag.
    const own = reports.own();
    return (this.#collecting ??= reports
      .ofPeers()
      .then((others) => [{ ...own, reachedIds: reports.own().reachedIds }, ...others])
      .finally(() => (this.#collecting = null)));
  }

  /**
   * Resolves with null on a follower, and while a member runs a build without reports, for which
   * `doctor` has a finding of its own.
   */
  async risks(): Promise<FailureRisk[] | null> {
    const { nodeId, leaderId } = this.#options.reports.own();
    return nodeId === leaderId ? this.#risksOf(await this.collect()) : null;
  }

  async health(): Promise<ReturnType<typeof riskFindings>> {
    return riskFindings((await this.risks()) ?? []);
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_raft_critical_members',
        'On the leader: the members whose failure would stop the broker group or lose acknowledged messages, because another member or a connection is faulty.',
        () => this.#criticalMembers,
      ),
    ]);
  }

  async #check(): Promise<void> {
    const collected = await this.collect();
    const hasPeers = collected.length > 1;
    if (hasPeers && this.#checks++ % CHECKS_PER_PROBE === 0) this.#options.driver.probeDisk();
    const risks = this.#risksOf(collected) ?? [];
    this.#criticalMembers = risks.filter(({ defects }) => defects.length > 0).length;
  }

  #risksOf(collected: readonly MemberReport[]): FailureRisk[] | null {
    const { reports, lagEntriesMax } = this.#options;
    const { nodeId, leaderId } = collected[0]!;
    const isKnown = nodeId === leaderId && reports.olderIds.length === 0;
    return isKnown ? failureRisks(collected, lagEntriesMax) : null;
  }
}
