/*
 * What must hold although a recovery can lose committed entries (R42, R43). The checks use the logs
 * and the acknowledgments that the simulator has seen. Of a plan, they use only what the operator
 * was told.
 *
 * - most-complete-log: a recovery keeps every acknowledged entry that a running replica has.
 * - loss-announced: a leader lacks an acknowledged entry only after a recovery that announced the loss,
 *   or after an election that recorded it.
 * - needless-recovery: a group whose voters all run and vote is not changed, and no running member
 *   is excluded.
 * - stayers-do-not-count: a replica that stays has stopped voting, and helps no earlier leader to
 *   acknowledge an entry.
 * - current-addresses: a recovery stores the addresses that the replicas have now.
 * - discarded-is-kept: a replica does not truncate acknowledged entries that a recovery has lost.
 * - one-history: replicas that apply the same entries reach the same state.
 * - election-safety: a term has one leader.
 */
import { type Recovery } from '@raftmq/protocol';
import {
  entryType,
  isPromotedSince,
  membershipAfter,
  namedMembers,
  type Entry,
  type Member,
  type Membership,
  type NodeId,
  type PeerMessage,
  type RoleStatus,
} from '@raftmq/raft';
import { type Invariant, type WatchedNode } from '../cluster/invariants.js';
import { type SimNode } from '../cluster/node.js';
import { type World } from '../world.js';
import { Histories, type Stored } from './histories.js';
import { type Machine } from './machine.js';

/** A recovery that an operator has asked a replica to apply. */
interface Attempt {
  readonly recovery: Recovery;
  readonly atMs: number;
  /** The reachable members at that time, with their drivers. */
  readonly running: ReadonlyMap<Machine, unknown>;
  /** Whether they included all voters, and none of those had lost its vote. */
  readonly couldElect: boolean;
}

/** A stored recovery whose replica has not led yet. */
interface Unfinished {
  readonly node: WatchedNode;
  readonly entry: Stored;
  /** When it was first attempted. */
  readonly sinceMs: number;
  /** The one that it resumes, which remains if a power loss removes `entry`. */
  readonly resumed: Unfinished | null;
}

export class RecoveryInvariants implements Invariant {
  readonly name = 'recovery';
  readonly histories = new Histories();
  /** The recoveries that were stored, and how often acknowledged entries were lost. */
  readonly counts = { recoveries: 0, losses: 0 };
  readonly #world: World;
  readonly #machines: readonly Machine[];
  readonly #replicas: ReadonlyMap<NodeId, SimNode>;
  /** The acknowledged entries whose loss has not been announced. */
  readonly #owed = new Set<Stored>();
  readonly #attempts: Attempt[] = [];
  /** By the entry that it has stored. */
  readonly #recoveries = new Map<Stored, Recovery>();
  /** The replicas that stay in a recovery and wait for their admission, with its entry. */
  readonly #stayers = new Map<NodeId, Stored>();
  readonly #admittedMs = new Map<NodeId, number>();
  readonly #leaders = new Map<number, NodeId>();
  #unfinished: Unfinished | null = null;

  constructor(world: World, machines: readonly Machine[], replicas: ReadonlyMap<NodeId, SimNode>) {
    this.#world = world;
    this.#machines = machines;
    this.#replicas = replicas;
  }

  /** Whether a replica may have stored a recovery that no other member knows of. */
  get isRecoveryUnseen(): boolean {
    return this.#unfinished !== null;
  }

  /**
   * Call right before a replica is asked to apply a recovery.
   * @returns the check for the end of that call
   */
  applying(leader: SimNode, recovery: Recovery): () => void {
    const { membership, nodeConfig } = leader;
    const members = namedMembers(membership) ?? nodeConfig.voters.map(voterOf);
    const all = members.concat(membership?.witness ?? []);
    const running = this.#machines.filter(
      ({ id, isKnownToRun }) => isKnownToRun && all.some((member) => member.id === id),
    );
    const votes = (id: NodeId): boolean => this.#replicas.get(id)?.takesPart ?? true;
    const attempt: Attempt = {
      recovery,
      atMs: this.#world.nowMs,
      running: new Map(running.map((machine) => [machine, machine.process.driver])),
      couldElect: all.every(
        ({ id, voter }) => !voter || (running.some((one) => one.id === id) && votes(id)),
      ),
    };
    this.#attempts.push(attempt);
    const voting = running.filter(({ id }) => votes(id));
    return () => {
      const stopped = voting.find(({ id }) => !votes(id));
      if (stopped !== undefined && isNeedless(attempt))
        this.#world.report('needless-recovery', `n${stopped.id} of a healthy group stops voting`);
    };
  }

  sent(message: PeerMessage): void {
    if (message.kind !== 'admission') return;
    this.#admittedMs.set(message.to, this.#world.nowMs);
    this.#stayers.delete(message.to);
  }

  appending(node: WatchedNode, [first]: readonly Entry[]): void {
    let entry = this.histories.at(node);
    if (!isPromotedSince(entry.term, node.role.term) && !isPromotedSince(entry.term, first!.term))
      return;
    for (; entry.index >= first!.index; entry = entry.previous!)
      if (entry.ack !== undefined)
        this.#world.report(
          'discarded-is-kept',
          `n${node.id} truncates the acknowledged entry ${entry.index} of term ${entry.term}`,
        );
  }

  appended(node: WatchedNode, entry: Entry, checksum: number): void {
    this.histories.add(node, entry, checksum, this.#world.nowMs);
    const isForced =
      entry.type === entryType.membership &&
      !this.#replicas.get(node.id)!.driver!.status().hasLeader;
    if (isForced) this.#recovered(node, entry);
  }

  booted(node: WatchedNode): void {
    while (this.#unfinished?.node === node && !this.histories.of(node).has(this.#unfinished.entry))
      this.#unfinished = this.#unfinished.resumed;
  }

  applied(node: WatchedNode, { index }: Entry, digest: string): void {
    const state = digest.split('/')[1]!;
    if ((this.histories.at(node, index).digest ??= state) !== state)
      this.#world.report('one-history', `the state of n${node.id} at ${index} is of another log`);
  }

  /** A client got the acknowledgment of this entry. */
  acknowledged(node: WatchedNode, entry: Stored): void {
    entry.ack ??= { atMs: this.#world.nowMs, term: node.role.term };
    this.#owed.add(entry);
    // A deposed leader also acknowledges the entries that its successor commits.
    if (node.role.role !== 'leader' || this.#stayers.size === 0) return;
    const counts = ({ id }: Member): boolean => {
      const since = this.#stayers.get(id);
      if (since !== undefined && since.term > entry.term && since.bornMs < entry.bornMs)
        return false;
      const replica = this.#replicas.get(id);
      return replica === undefined || replica.mayHaveLost(entry.index) || this.#has(replica, entry);
    };
    const { membership, nodeConfig } = node;
    const hasMajority = (one: Pick<Membership, 'members' | 'witness'> | null): boolean => {
      const members = one?.members.concat(one.witness ?? []) ?? nodeConfig.voters.map(voterOf);
      const voters = members.filter(({ voter }) => voter);
      return 2 * voters.filter(counts).length > voters.length;
    };
    if (hasMajority(membership)) return;
    if (membership !== null && hasMajority(membership.before)) return;
    this.#world.report(
      'stayers-do-not-count',
      `n${node.id} acknowledges entry ${entry.index} of term ${entry.term} with the help of a replica that stays in a recovery`,
    );
  }

  roleChanged(node: WatchedNode, { role, term, writable }: RoleStatus): void {
    if (role !== 'leader' || !writable) return;
    const first = this.#leaders.get(term) ?? node.id;
    if (first !== node.id)
      this.#world.report('election-safety', `n${first} and n${node.id} lead term ${term}`);
    this.#leaders.set(term, first);
    if (this.#unfinished !== null && term > this.#unfinished.entry.term) this.#unfinished = null;
    this.checkHolds(node, term);
  }

  /** Checks that a leader has what was acknowledged through that term, unless the loss is known. */
  checkHolds(node: WatchedNode, throughTerm: number): void {
    const log = this.histories.of(node);
    const losses = [...log].filter(({ followsLoss }) => followsLoss);
    const before = this.#owed.size;
    for (const entry of this.#owed) {
      if (log.has(entry)) continue;
      if (losses.some((loss) => this.#announces(loss, entry))) this.#owed.delete(entry);
      else if (entry.ack!.term <= throughTerm)
        this.#world.report(
          'loss-announced',
          `n${node.id} leads term ${node.role.term} without the acknowledged entry ${entry.index} of term ${entry.term}, and no loss was announced`,
        );
    }
    if (this.#owed.size < before) this.counts.losses++;
  }

  /** A recovery announces the loss of what was acknowledged after a time on the clock of its log. */
  #announces(loss: Stored, { ack }: Stored): boolean {
    const recovery = this.#recoveries.get(loss);
    if (recovery === undefined) return ack!.atMs <= loss.bornMs;
    const announcedMs = loss.stamp.atMs + recovery.lastStoredAtMs - loss.stamp.wallMs;
    return ack!.term < loss.term && !recovery.isLossless && ack!.atMs >= announcedMs;
  }

  #recovered(node: WatchedNode, entry: Entry): void {
    const world = this.#world;
    const stored = this.histories.at(node);
    const attempt = this.#attempts.findLast(
      ({ recovery }) => recovery.leaderId === node.id && recovery.lastIndex === entry.index - 1,
    );
    if (attempt === undefined)
      return world.report('needless-recovery', `n${node.id} applies a plan that is outdated`);
    world.note(node.id, `stores a recovery at ${entry.index} in term ${entry.term}`);
    this.counts.recoveries++;
    this.#recoveries.set(stored, attempt.recovery);
    const resumed = this.#unfinished?.node === node ? this.#unfinished : null;
    const sinceMs = resumed?.sinceMs ?? attempt.atMs;
    this.#unfinished = { node, entry: stored, sinceMs, resumed };
    if (isNeedless(attempt))
      world.report('needless-recovery', `n${node.id} recovers a group that can elect a leader`);
    const { members } = membershipAfter(null, entry)!;
    for (const { id, address } of members) {
      const { nodeConfig, takesPart } = this.#replicas.get(id)!;
      if (address !== nodeConfig.address)
        world.report('current-addresses', `the recovery stores an old address of n${id}`);
      if (id === node.id || (this.#admittedMs.get(id) ?? -1) >= sinceMs) continue;
      this.#stayers.set(id, stored);
      if (takesPart)
        world.report('stayers-do-not-count', `n${id} stays in a recovery, and can still vote`);
    }
    const log = this.histories.of(node);
    // An interrupted recovery has announced the loss of what its excluded members acknowledge.
    const isOwed = (one: Stored): boolean =>
      this.#owed.has(one) && (resumed === null || !this.#announces(resumed.entry, one));
    for (const { id } of stillRunning(attempt)) {
      const replica = this.#replicas.get(id);
      if (replica === undefined) continue;
      if (!members.some((member) => member.id === id))
        world.report('needless-recovery', `the recovery excludes n${id}, which runs`);
      // A log that does not reach its state cannot be served. The operator must have been told.
      if (!replica.canServe && attempt.recovery.discardedIds.includes(id)) continue;
      const { term: lastTerm } = this.histories.at(replica);
      // No log shows that an entry was committed in a later term (figure 8 of the Raft paper).
      const lost = [...this.histories.of(replica)].find(
        (one) => isOwed(one) && !log.has(one) && one.ack!.term <= lastTerm,
      );
      if (lost !== undefined)
        world.report(
          'most-complete-log',
          `n${node.id} continues without the acknowledged entry ${lost.index} of term ${lost.term}, which n${id} has`,
        );
    }
  }

  #has(node: SimNode, entry: Stored): boolean {
    return node.isPast(entry.index) || this.histories.at(node, entry.index) === entry;
  }
}

const voterOf = (id: NodeId): Member => ({ id, voter: true, address: '' });

/** The members that have been reachable, without a restart, since the attempt began. */
function stillRunning({ running }: Attempt): Machine[] {
  return [...running.keys()].filter(
    (machine) => machine.isReachable && machine.process.driver === running.get(machine),
  );
}

function isNeedless(attempt: Attempt): boolean {
  return attempt.couldElect && stillRunning(attempt).length === attempt.running.size;
}
