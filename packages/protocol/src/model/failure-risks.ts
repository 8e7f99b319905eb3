/*
 * Decides which single failure would stop a broker group, or lose acknowledged messages (ADR 0111).
 * `doctor`, the console, the alert and the stop checks of replicas and witnesses call this one pure
 * function, and `failure-advice.ts` puts its result into words.
 *
 * Invariants, which the simulator's `failover` workload checks:
 * - If a member has no risk, the others elect a leader without it, and keep every acknowledged message.
 * - A member without a report, one that is stopping, and a connection that no member has exercised,
 *   count as failed.
 */
import { type MemberReport } from './member-report.js';
import { electorsOf, membersOf, vouchesFor } from './recovery-plan.js';

/** Something that keeps the other members from replacing a failed one. */
export interface Defect {
  readonly kind:
    | 'silent'
    | 'stopping'
    | 'recovering'
    | 'installing'
    | 'damaged'
    | 'disk-hanging'
    | 'behind'
    | 'disk-full'
    | 'outdated'
    | 'cut-off'
    | 'archive-missing'
    | 'link';
  /** The member that has it; for a `link`, both ends. */
  readonly nodeIds: readonly number[];
}

/** What the failure of one member would do. */
export interface FailureRisk {
  /** The member. */
  readonly nodeId: number;
  /** What clients would see until it returns; null if they could go on. */
  readonly outage: 'no-leader' | 'sends-refused' | null;
  /** Whether acknowledged messages may be lost with its disk. */
  readonly losesMessages: boolean;
  /** The causes. Empty if the risk follows from the number of members and their settings. */
  readonly defects: readonly Defect[];
}

/**
 * Examines the failure of each member. That of a member without a report has an effect only if the
 * others already lack a quorum.
 * @param reports at most one per member, taken at about the same time. The leader's report, or else
 *   the first one of a replica, says who the members are.
 * @param lagEntriesMax a replica that is further behind would delay the first commit for too long
 * @returns the members whose failure has any effect, ordered by node ID
 */
export function failureRisks(
  reports: readonly MemberReport[],
  lagEntriesMax: number,
): FailureRisk[] {
  const logs = reports.filter(({ isWitness }) => !isWitness);
  const view = logs.find(({ nodeId, leaderId }) => nodeId === leaderId) ?? logs[0];
  if (view === undefined) return [];
  const group = new Group(view, reports, lagEntriesMax);
  return [...membersOf(view)]
    .sort((a, b) => a - b)
    .map((nodeId) => group.riskOf(nodeId))
    .filter(({ outage, losesMessages }) => outage !== null || losesMessages);
}

class Group {
  /** The members that have reported, ordered by node ID. */
  readonly #running: readonly MemberReport[];
  readonly #view: MemberReport;
  readonly #electorIds: readonly number[];
  readonly #lagEntriesMax: number;
  /** The replica without which the witness elects no leader; -1 = none. */
  readonly #soleId: number;

  constructor(view: MemberReport, reports: readonly MemberReport[], lagEntriesMax: number) {
    this.#running = reports
      .filter(({ nodeId }) => membersOf(view).includes(nodeId))
      .sort((a, b) => a.nodeId - b.nodeId);
    this.#view = view;
    this.#electorIds = electorsOf(view);
    this.#lagEntriesMax = lagEntriesMax;
    this.#soleId = view.isWitnessVoter
      ? Math.max(...this.#running.map(({ soleId }) => soleId))
      : -1;
  }

  riskOf(nodeId: number): FailureRisk {
    const failed = this.#running.find((one) => one.nodeId === nodeId);
    const rest = this.#running.filter((one) => one !== failed);
    const outage = this.#outageOf(nodeId, rest);
    const copies = rest.filter(({ isWitness }) => !isWitness);
    const isIntact = failed?.isWitness === false && !isIncomplete(failed);
    const hasOnlyIntactCopy = isIntact && copies.length > 0 && copies.every(isIncomplete);
    const losesMessages =
      hasOnlyIntactCopy || (failed !== undefined && this.#acknowledgesAlone(failed));
    // Another member cannot repair what the number of members or a setting causes.
    const isInherent = this.#majority > this.#electorIds.filter((id) => id !== nodeId).length;
    const hasCause = (outage !== null && !isInherent) || hasOnlyIntactCopy;
    const defects = hasCause ? this.#defectsWithout(nodeId) : [];
    return { nodeId, outage, losesMessages, defects };
  }

  #outageOf(failedId: number, rest: readonly MemberReport[]): FailureRisk['outage'] {
    if (!this.#hasQuorum(rest, false)) return 'no-leader';
    // A replica that is stopping still holds its copy.
    const copies = this.#running.filter(
      (one) => !one.isWitness && this.#faultOf({ ...one, isStopping: false }) === null,
    );
    const refusesNow = this.#view.isDiskFull || this.#view.copiesMin > copies.length;
    if (refusesNow) return null;
    // An election does not consider disk space.
    const mayElectFull =
      failedId === this.#view.nodeId &&
      rest.some(({ nodeId, isDiskFull }) => isDiskFull && this.#electorIds.includes(nodeId));
    return mayElectFull || !this.#hasQuorum(rest, true) ? 'sends-refused' : null;
  }

  get #majority(): number {
    return Math.floor(this.#electorIds.length / 2) + 1;
  }

  #acknowledgesAlone({ nodeId, leaderId, acknowledgesEarly, copiesMin }: MemberReport): boolean {
    const isAlone = nodeId === this.#soleId || this.#electorIds.length === 1;
    return nodeId === leaderId && (acknowledgesEarly || (isAlone && copiesMin === 1));
  }

  /**
   * Whether a majority of sound members is fully connected. The most up-to-date of them then gets the
   * votes of all, whereas a partly connected majority can keep refusing each other.
   * @param acceptsSends whether that leader must also accept messages
   */
  #hasQuorum(members: readonly MemberReport[], acceptsSends: boolean): boolean {
    const sound = members.filter(
      (one) => this.#faultOf(one) === null && !(acceptsSends && one.isDiskFull),
    );
    const copies = sound.filter(({ isWitness }) => !isWitness).length;
    const electors = sound.filter(
      (one) => this.#electorIds.includes(one.nodeId) && !(acceptsSends && one.copiesMin > copies),
    );
    const extend = (chosen: readonly MemberReport[], from: number): boolean =>
      chosen.length === this.#majority ||
      electors.some(
        (next, at) =>
          at >= from &&
          chosen.every((one) => areLinked(one, next) && !isBelowMark(one, next)) &&
          extend([...chosen, next], at + 1),
      );
    return extend([], 0);
  }

  /** Why a member cannot be relied on for an election or a commit; null if it can. */
  #faultOf(one: MemberReport): Defect['kind'] | null {
    if (one.isStopping) return 'stopping';
    if (one.recovery !== 'none') return 'recovering';
    if (one.isDiskHanging) return 'disk-hanging';
    if (one.isWitness) return null;
    if (one.isInstalling || one.stateIndex < 0) return 'installing';
    if (one.isDamaged) return 'damaged';
    if (this.#soleId >= 0 && this.#soleId !== one.nodeId) return 'outdated';
    // Its leader can make itself the sole copy at any moment.
    const view = this.#view;
    const follows =
      view.isWitnessVoter && view.nodeId === view.leaderId && one.nodeId !== view.nodeId;
    if (follows && !areLinked(view, one)) return 'cut-off';
    return view.stateIndex - one.stateIndex > this.#lagEntriesMax ? 'behind' : null;
  }

  #defectsWithout(failedId: number): Defect[] {
    const { slaveId, witnessId } = this.#view;
    const ids = [...new Set([...this.#electorIds, slaveId])].filter(
      (id) => id >= 0 && id !== failedId,
    );
    const rest = this.#running.filter(({ nodeId }) => ids.includes(nodeId));
    const witness = rest.find(({ nodeId }) => nodeId === witnessId);
    const kindOf = (one: MemberReport | undefined): Defect['kind'] | null => {
      if (one === undefined) return 'silent';
      const isOutdated =
        !one.isWitness && witness?.recovery === 'none' && isBelowMark(witness, one);
      const lesser = one.isDiskFull ? 'disk-full' : isIncomplete(one) ? 'archive-missing' : null;
      return this.#faultOf(one) ?? (isOutdated ? 'outdated' : lesser);
    };
    const own = ids.flatMap((id): Defect[] => {
      const kind = kindOf(rest.find(({ nodeId }) => nodeId === id));
      return kind === null ? [] : [{ kind, nodeIds: [id] }];
    });
    const links = rest.flatMap((a, at) =>
      rest
        .slice(at + 1)
        .filter((b) => !areLinked(a, b))
        .map((b): Defect => ({ kind: 'link', nodeIds: [a.nodeId, b.nodeId] })),
    );
    return [...own, ...links];
  }
}

function areLinked(a: MemberReport, b: MemberReport): boolean {
  return a.reachedIds.includes(b.nodeId) && b.reachedIds.includes(a.nodeId);
}

/** Whether one of the two is the witness, and would not elect the other. */
function isBelowMark(a: MemberReport, b: MemberReport): boolean {
  if (!a.isWitness && !b.isWitness) return false;
  const [witness, replica] = a.isWitness ? [a, b] : [b, a];
  // The mark may be newer than the leader's report.
  return replica.nodeId !== replica.leaderId && !vouchesFor(witness, replica);
}

function isIncomplete({ isDamaged, missingArchiveFiles }: MemberReport): boolean {
  return isDamaged || missingArchiveFiles > 0;
}
