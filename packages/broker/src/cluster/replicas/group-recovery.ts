/*
 * What a replica does while its broker group has no leader (R42, ADR 0109): it collects the reports of
 * the other members, publishes the plan that follows from them, and applies it for an operator.
 *
 * Invariants: a plan is applied only if fresh reports still give it, and only after every replica
 * that stays has stopped voting. The simulator's `recovery` workload and
 * test/integration/replication/recovery.test.ts check them.
 */
import { MqError, PeriodicTask, type Clock, type Logger } from '@raftmq/base';
import {
  adviceOf,
  planRecovery,
  type MemberReport,
  type Recovery,
  type RecoveryPlan,
} from '@raftmq/protocol';
import { nextEpochTerm, type LogStorage, type Member, type RaftDriver } from '@raftmq/raft';
import { type MemberReports } from './member-reports.js';

/** What the NameServers know about this broker group. */
export interface Listing {
  /** The highest term that has been registered. */
  readonly term: number;
  /** The replicas that are registered. */
  readonly nodeIds: readonly number[];
}

export interface GroupRecoveryOptions {
  readonly brokerGroup: string;
  readonly driver: Pick<RaftDriver, 'status' | 'stopVoting' | 'recover'>;
  readonly log: Pick<LogStorage, 'membership'>;
  readonly reports: MemberReports;
  /** Resolves with null if this broker has NameServers, and none responds. Never rejects. */
  readonly listing: () => Promise<Listing | null>;
  /**
   * Records a term at the NameServers. Resolves with the highest one that was reserved before, or 0;
   * with null if this broker has NameServers, and none has recorded it. Never rejects.
   */
  readonly reserveTerm: (term: number) => Promise<number | null>;
  /** Closes the replica, and opens its data directory again. */
  readonly reopen: () => void;
  /** A write has failed; the process must stop. */
  readonly onFatal: (error: unknown) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The reports that a replica could collect, with its own first. */
export interface GroupSurvey {
  readonly reports: readonly MemberReport[];
  readonly listing: Listing | null;
}

const INTERVAL_MS = 1_000;
/** The members of a healthy group can start this long after each other. */
const START_SPREAD_MS = 30_000;

/** One replica's part in the diagnosis and the recovery of its broker group. */
export class GroupRecovery {
  /** Keeps {@link plan} up to date. */
  readonly task: PeriodicTask;
  readonly #options: GroupRecoveryOptions;
  #plan: RecoveryPlan | null = null;
  #hadLeader = true;
  /** The level and the remedy of the last line. */
  #logged = '';
  /** Until then, an absent member is no reason for a warning. The first leader ends that time. */
  #startEndsAtMs: number;
  #survey: Promise<GroupSurvey> | null = null;
  #isApplying = false;

  constructor(options: GroupRecoveryOptions) {
    const { clock } = options;
    this.#options = options;
    this.#startEndsAtMs = clock.monotonicMs() + START_SPREAD_MS;
    this.task = new PeriodicTask({ clock, intervalMs: INTERVAL_MS, run: () => this.#check() });
  }

  /**
   * The plan according to what this replica reaches. Null while it has a leader, during the first
   * seconds without one, and while it waits to be added.
   */
  get plan(): RecoveryPlan | null {
    return this.#options.driver.status().hasLeader ? null : this.#plan;
  }

  /** For the transport; see `Reporter`. */
  readonly reporter = async (stopsVoting: boolean): Promise<string> => {
    if (stopsVoting) await this.#options.driver.stopVoting();
    return JSON.stringify(this.#options.reports.own());
  };

  /** Collects reports now. A replica with a leader gives only its own. Never rejects. */
  survey(): Promise<GroupSurvey> {
    const own = this.#options.reports.own();
    if (own.leaderId >= 0) return Promise.resolve({ reports: [own], listing: null });
    return (this.#survey ??= this.#collect().finally(() => (this.#survey = null)));
  }

  /**
   * Makes this replica the leader, and reopens it.
   * @param id of the recovery that the operator has confirmed
   * @throws MqError PRECONDITION_FAILED if the group needs no recovery, or another one
   */
  async apply(id: string): Promise<Recovery> {
    if (this.#isApplying) throw refused('a recovery is already in progress');
    this.#isApplying = true;
    try {
      return await this.#apply(id);
    } finally {
      this.#isApplying = false;
    }
  }

  async #apply(id: string): Promise<Recovery> {
    const { brokerGroup, driver, log, logger, reopen, onFatal } = this.#options;
    const { reports, listing } = await this.#collect();
    if (listing === null)
      throw refused(
        `no NameServer responds, so other members of ${brokerGroup} may run unnoticed: start a NameServer`,
      );
    const own = reports[0]!;
    const { recovery } = planRecovery(reports, listing.nodeIds);
    if (recovery?.id !== id || recovery.leaderId !== own.nodeId) throw outdated(brokerGroup);
    const { followerIds, witnessId, excludedIds, isLossless } = recovery;
    const terms = [listing.term, driver.status().term, ...reports.map(({ term }) => term)];
    // A slave that is down may have been promoted into the next epoch, unknown to all who run.
    if (own.slaveId >= 0 && own.slaveId !== own.nodeId) terms.push(nextEpochTerm(own.term));
    const term = await this.#reserveEpochAfter(Math.max(...terms));
    const stopped = await Promise.all(
      followerIds.map((peer) => this.#options.reports.ask(peer, true)),
    );
    const { witness, removed = [] } = log.membership ?? {};
    const isUnchanged = (now: MemberReport | null): boolean => {
      // Only the end of an interrupted recovery stops a leader that it has excluded.
      if (now !== null && removed.includes(now.leaderId)) return true;
      const before = reports.find(({ nodeId }) => nodeId === now?.nodeId);
      return now?.leaderId === -1 && now.lastIndex === before!.lastIndex;
    };
    if (![this.#options.reports.own(), ...stopped].every(isUnchanged)) throw outdated(brokerGroup);

    const forced = {
      term,
      members: this.#membersOf(recovery, reports),
      witness: witnessId < 0 ? undefined : { ...witness!, voter: false },
      removed: [...removed, ...excludedIds],
      followsLoss: !isLossless,
    };
    const isApplied = await driver.recover(forced, own.lastIndex).catch((error: unknown) => {
      onFatal(error);
      throw error;
    });
    reopen();
    if (!isApplied) throw outdated(brokerGroup);
    logger.warn({ ...recovery, term }, 'broker group recovered by an operator');
    return recovery;
  }

  /**
   * A replica may crash after it has stored a recovery, before any other knows of that. The next
   * recovery must get a later epoch, which excludes that replica.
   */
  async #reserveEpochAfter(knownTerm: number): Promise<number> {
    const term = nextEpochTerm(knownTerm);
    const earlierTerm = await this.#options.reserveTerm(term);
    if (earlierTerm === null)
      throw refused('no NameServer has recorded the recovery: start one, with this version');
    return earlierTerm < term ? term : this.#reserveEpochAfter(earlierTerm);
  }

  /** The leader votes alone at first, so that the new membership needs no other replica's write. */
  #membersOf(recovery: Recovery, reports: readonly MemberReport[]): Member[] {
    const { leaderId, followerIds, slaveId } = recovery;
    const { members } = this.#options.driver.status();
    const mode = members.find(({ slave }) => slave !== undefined)?.slave;
    return [leaderId, ...followerIds, ...(slaveId < 0 ? [] : [slaveId])]
      .sort((a, b) => a - b)
      .map((id) => ({
        id,
        voter: id === leaderId,
        address:
          reports.find(({ nodeId }) => nodeId === id)?.address ??
          members.find((member) => member.id === id)!.address,
        ...(id === slaveId && { slave: mode! }),
      }));
  }

  async #check(): Promise<void> {
    const { brokerGroup, driver, clock, logger } = this.#options;
    const { hasLeader, members } = driver.status();
    if (hasLeader) this.#startEndsAtMs = -Infinity;
    // An ordinary election ends before the second check.
    const isLasting = !hasLeader && !this.#hadLeader && members.length > 0;
    this.#hadLeader = hasLeader;
    if (!isLasting) {
      this.#plan = null;
      this.#logged = '';
      return;
    }
    const { reports, listing } = await this.survey();
    this.#plan = planRecovery(reports, listing?.nodeIds);
    const { verdict } = this.#plan;
    const advice = adviceOf(this.#plan, brokerGroup);
    const lacksMember = verdict === 'wait' || verdict === 'disconnected';
    const level = lacksMember && clock.monotonicMs() < this.#startEndsAtMs ? 'info' : 'warn';
    const line = `${level} ${advice.remedy}`;
    if (verdict === 'electing' || line === this.#logged || !this.task.isStarted) return;
    this.#logged = line;
    if (this.plan !== null) logger[level]({ verdict, ...advice }, 'replica has no leader');
  }

  async #collect(): Promise<GroupSurvey> {
    const { reports, listing } = this.#options;
    const [others, listed] = await Promise.all([reports.ofPeers(), listing()]);
    return { reports: [reports.own(), ...others], listing: listed };
  }
}

function refused(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', reason);
}

function outdated(brokerGroup: string): MqError {
  return refused(`the plan is outdated, because ${brokerGroup} has changed: run the command again`);
}
