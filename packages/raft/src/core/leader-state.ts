import { assert, RingQueue } from '@raftmq/base';
import { type RaftCoreConfig } from './config.js';
import { type CopyPolicy } from './in-sync.js';
import { type Member, type WitnessMember } from './membership.js';
import { Progress } from './progress.js';
import { ReadIndex } from './read-index.js';
import { StoreLag } from './store-lag.js';
import { type NodeId } from './types.js';
import { WitnessProgress } from './witness-progress.js';

/** The volatile state of a leader. */
export class LeaderState {
  /** One element per peer, in the order of the replica's `peers`. */
  progress: readonly Progress[] = [];
  /** Null if the group has no witness. */
  witness: WitnessProgress | null = null;
  readonly reads: ReadIndex;
  /** Of the leader's own disk (R28). */
  readonly storeLag: StoreLag;
  /** Index of the first entry of this term. Lower indexes are never committed by counting (R06). */
  readonly noopIndex: number;
  /**
   * Whether the election needed votes from replicas with unverified logs, and so all votes (R23).
   */
  readonly electedByAll: boolean;
  /** Scratch array for quorum arithmetic, with one slot per voter. */
  scratch = new Float64Array(0);
  readonly #config: RaftCoreConfig;
  heartbeatDueMs: number;
  /**
   * The target of a leadership transfer (R11). While set, proposals and the lease are suspended.
   */
  transferTarget: NodeId | null = null;
  transferDeadlineMs = 0;
  transferSent = false;
  /** The entry whose commit is being timed, or Infinity; see `deferral.ts`. */
  timedIndex = Infinity;
  timedSinceMs = 0;
  /** How long the slowest of the recent commits took. */
  commitMs = 0;
  /** End positions of this term's uncommitted entries, oldest first. */
  readonly #uncommittedEnds = new RingQueue<number>();
  #committedIndex: number;
  #committedEnd: number;
  #end: number;

  /** @param noopPosition where the no-op starts in the log */
  constructor(
    members: readonly Member[],
    ownId: NodeId,
    noopIndex: number,
    noopPosition: number,
    nowMs: number,
    config: RaftCoreConfig,
    electedByAll = false,
  ) {
    this.#config = config;
    this.reads = new ReadIndex(config.maxPendingReads);
    this.storeLag = new StoreLag(config);
    this.noopIndex = noopIndex;
    this.electedByAll = electedByAll;
    this.heartbeatDueMs = nowMs + config.heartbeatIntervalMs;
    this.#committedIndex = noopIndex - 1;
    this.#committedEnd = noopPosition;
    this.#end = noopPosition;
    this.trackMembers(members, ownId, noopIndex, nowMs);
  }

  /**
   * Updates the tracked peers. New members start at `nextIndex`; the others keep their progress.
   */
  trackMembers(members: readonly Member[], ownId: NodeId, nextIndex: number, nowMs: number): void {
    const before = this.progress;
    this.progress = members
      .filter(({ id }) => id !== ownId)
      .map(({ id, voter }) => {
        const known = before.find((progress) => progress.id === id);
        const progress = known ?? new Progress(id, nextIndex, nowMs, this.#config);
        progress.isVoter = voter;
        return progress;
      });
    this.scratch = new Float64Array(members.filter(({ voter }) => voter).length);
  }

  /**
   * Updates the tracked witness. Call after {@link trackMembers}.
   * @param followerHeardMs from when the follower has an election timeout to make progress (W2)
   */
  trackWitness(
    member: WitnessMember | null,
    followerHeardMs: number,
    replica: CopyPolicy & { readonly nowMs: number },
  ): void {
    if (member === null) this.witness = null;
    else if (member.id !== this.witness?.id)
      this.witness = new WitnessProgress(member.id, replica.nowMs, this.#config, replica);
    if (member?.voter !== true) return;
    this.witness!.startVoting(followerHeardMs);
    this.scratch = new Float64Array(this.scratch.length + 1);
  }

  /** Bytes of this term's entries that are not committed (R30). */
  get uncommittedBytes(): number {
    return this.#end - this.#committedEnd;
  }

  /** Returns undefined if `peer` is not a member. */
  progressOf(peer: NodeId): Progress | undefined {
    for (const progress of this.progress) if (progress.id === peer) return progress;
    return undefined;
  }

  /** Records that an entry of this term, ending at `endPosition`, was appended. */
  appended(endPosition: number): void {
    this.#uncommittedEnds.push(endPosition);
    this.#end = endPosition;
  }

  /** Starts timing a new entry for each replica that has stored its last timed entry (R28). */
  timeStores(index: number, nowMs: number): void {
    this.storeLag.appended(index, nowMs);
    for (const { storeLag } of this.progress) storeLag.appended(index, nowMs);
  }

  /** Records when the timed entries up to `index` were committed. */
  timeCommits(index: number, nowMs: number): void {
    this.storeLag.committed(index, nowMs);
    for (const { storeLag } of this.progress) storeLag.committed(index, nowMs);
  }

  committed(index: number): void {
    while (this.#committedIndex < index) {
      const end = this.#uncommittedEnds.shift();
      assert(end !== undefined, 'only appended entries are committed');
      this.#committedEnd = end;
      this.#committedIndex++;
    }
  }
}
