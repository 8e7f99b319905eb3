import { assert } from '@raftmq/base';
import { type Entry } from './entry.js';
import { LinkWindow } from './link-window.js';
import { StoreLag, type StoreLagLimits } from './store-lag.js';
import { type NodeId } from './types.js';

/**
 * How the leader replicates to one follower (etcd's StateProbe, StateReplicate, StateSnapshot):
 *
 *   probe          searches for the last matching entry, one request at a time
 *   replicate      pipelines entries without waiting, as far as the window allows
 *   needs-install  needs compacted entries, and so a snapshot; receives only heartbeats
 */
export type ProgressState = 'probe' | 'replicate' | 'needs-install';

/** The limits of one follower's in-flight window. */
export interface WindowLimits extends StoreLagLimits {
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  readonly minInflightBytes: number;
  readonly leaseMs: number;
}

/** An entry that is being sent in parts, and the number of its bytes sent so far. */
export interface SplitEntry {
  readonly entry: Entry;
  offset: number;
}

/**
 * The fraction of the lease that a heartbeat may queue behind entries. With the default heartbeat
 * interval added, the total stays below half of the lease.
 */
const LINK_FRACTION = 1 / 4;

/**
 * The leader's view of one follower's replication progress. Performs no I/O.
 *
 *   1 .. matchIndex          durable on the follower (R02)
 *   matchIndex+1 .. next-1   sent, or known to match but not known to be durable
 *   nextIndex ..             not yet sent
 *
 * The in-flight window (R17) is a ring buffer that holds the last index and the size of each
 * unacknowledged request with entries.
 */
export class Progress {
  readonly id: NodeId;
  /** The ID of the follower's current recovery, or 0 if it participates normally (R22, R23). */
  recovery = 0;
  /**
   * Whether the follower's responses count toward quorums, provided that it is a voter. False while
   * it recovers from a lost disk (R22).
   */
  countsTowardQuorum = true;
  /** Index of the entry that the follower must store before admission; 0 if not yet chosen. */
  admissionIndex = 0;
  /** When that entry was appended. */
  admissionBeganMs = 0;
  /** False for a learner, which never counts toward quorums. */
  isVoter = true;
  /**
   * A learner catches up in rounds. A round ends when the learner has stored the entry that was
   * last when the round began (R13).
   */
  roundEndIndex = 0;
  roundBeganMs = -Infinity;
  /** A throttled follower that has not responded is sent more once the log reaches this index. */
  resumeAtIndex = 0;
  /** Where a read of the leader's log last met damage, so that it is not repeated; 0 if nowhere. */
  unreadableIndex = 0;
  /** Limits the bytes in transit to the follower. */
  readonly link: LinkWindow;
  readonly storeLag: StoreLag;
  /** The entry at `nextIndex` while it is being sent in parts; otherwise null. */
  splitEntry: SplitEntry | null = null;
  /** Whether the last commit did not need this follower; see `deferral.ts`. */
  isSpare = false;
  /** When each deferred entry was appended, from `nextIndex` on, and their total size. */
  readonly deferredAtMs: number[] = [];
  deferredBytes = 0;
  readonly #limits: WindowLimits;
  readonly #throughIndexes: Float64Array;
  readonly #sizes: Float64Array;
  #head = 0;
  #count = 0;
  #bytes = 0;
  #state: ProgressState = 'probe';
  #matchIndex = 0;
  #nextIndex: number;
  #probeSent = false;
  #contactMs: number;
  #readRound = 0;

  /**
   * @param nowMs counts as the first contact, so that a new leader has a full lease to reach its
   *   followers
   */
  constructor(id: NodeId, nextIndex: number, nowMs: number, limits: WindowLimits) {
    assert(nextIndex >= 1, 'the next index is at least 1');
    this.id = id;
    this.#nextIndex = nextIndex;
    this.#contactMs = nowMs;
    this.#limits = limits;
    const { minInflightBytes: minBytes, maxInflightBytes, leaseMs } = limits;
    const maxBytes = Math.max(minBytes, maxInflightBytes);
    this.link = new LinkWindow({ minBytes, maxBytes, targetMs: leaseMs * LINK_FRACTION });
    this.storeLag = new StoreLag(limits);
    this.#throughIndexes = new Float64Array(limits.maxInflightAppends);
    this.#sizes = new Float64Array(limits.maxInflightAppends);
  }

  get state(): ProgressState {
    return this.#state;
  }

  get matchIndex(): number {
    return this.#matchIndex;
  }

  get nextIndex(): number {
    return this.#nextIndex;
  }

  get inflightAppends(): number {
    return this.#count;
  }

  get inflightBytes(): number {
    return this.#bytes;
  }

  /** Send time of the latest request that got a response, on the leader's monotonic clock. */
  get contactMs(): number {
    return this.#contactMs;
  }

  /** The latest ReadIndex round to which the follower responded. */
  get readRound(): number {
    return this.#readRound;
  }

  /** Whether a request with entries may be sent now. */
  get hasCapacity(): boolean {
    return this.#hasInflightCapacity && (this.#state !== 'replicate' || this.link.hasCapacity);
  }

  /** Whether the in-flight window allows another unacknowledged request. */
  get #hasInflightCapacity(): boolean {
    if (this.#state === 'needs-install') return false;
    if (this.#state === 'probe') return !this.#probeSent;
    return (
      this.#count < this.#limits.maxInflightAppends && this.#bytes < this.#limits.maxInflightBytes
    );
  }

  /**
   * Records any response of the current term, which shows that the follower accepts this leader.
   */
  responded(sentAtMs: number, readRound: number): void {
    if (sentAtMs > this.#contactMs) this.#contactMs = sentAtMs;
    if (readRound > this.#readRound) this.#readRound = readRound;
  }

  /** Records the recovery state that a response reports. A new recovery restarts admission. */
  updateRecovery(recovery: number, countsTowardQuorum: boolean): void {
    if (recovery === this.recovery) return;
    this.countsTowardQuorum = countsTowardQuorum;
    this.recovery = recovery;
    this.admissionIndex = 0;
  }

  /** Records a request with entries up to `throughIndex`. A probe may be empty (`sizeBytes` 0). */
  sent(throughIndex: number, sizeBytes: number): void {
    assert(this.#hasInflightCapacity, 'a request is sent only when the window has capacity');
    if (this.#state === 'probe') {
      this.#probeSent = true;
      return;
    }
    assert(throughIndex >= this.#nextIndex, 'a request in the window carries entries');
    const at = (this.#head + this.#count) % this.#throughIndexes.length;
    this.#throughIndexes[at] = throughIndex;
    this.#sizes[at] = sizeBytes;
    this.#count++;
    this.#bytes += sizeBytes;
    this.#nextIndex = throughIndex + 1;
  }

  /**
   * Records a successful response: the follower has durably stored entries up to `matchIndex`.
   * @param firstIndex the leader's first retained index, which decides whether the follower still
   *   needs a snapshot
   * @returns whether `matchIndex` advanced
   */
  accepted(matchIndex: number, firstIndex: number): boolean {
    const moved = matchIndex > this.#matchIndex;
    if (moved) this.#matchIndex = matchIndex;
    if (this.#nextIndex <= this.#matchIndex) {
      this.#nextIndex = this.#matchIndex + 1;
      this.splitEntry = null;
    }
    while (this.#count > 0 && this.#throughIndexes[this.#head]! <= this.#matchIndex) {
      this.#bytes -= this.#sizes[this.#head]!;
      this.#head = (this.#head + 1) % this.#throughIndexes.length;
      this.#count--;
    }
    if (this.#state === 'probe') this.#enter('replicate');
    if (this.#state === 'needs-install' && this.#matchIndex + 1 >= firstIndex) {
      this.#nextIndex = this.#matchIndex + 1;
      this.#enter('replicate');
    }
    return moved;
  }

  /** Whether the rejection of the request with this `prevIndex` is outdated or a duplicate. */
  isStaleRejection(prevIndex: number): boolean {
    if (prevIndex <= this.#matchIndex) return true;
    if (this.#state === 'probe') return prevIndex !== this.#nextIndex - 1;
    return this.#state === 'needs-install' || prevIndex >= this.#nextIndex;
  }

  /** Handles a current rejection by probing backward from `nextIndex` for a matching entry. */
  rejected(prevIndex: number, nextIndex: number): void {
    assert(!this.isStaleRejection(prevIndex), 'a late refusal moves nothing');
    this.#nextIndex = Math.max(this.#matchIndex + 1, Math.min(nextIndex, prevIndex));
    this.#enter('probe');
  }

  /** Returns to probing, because the in-flight requests may be lost. */
  connectionLost(): void {
    this.link.reset();
    if (this.#state === 'needs-install') return;
    if (this.#state === 'replicate') this.#nextIndex = this.#matchIndex + 1;
    this.#enter('probe');
  }

  /**
   * Also resets `matchIndex`, because the follower may have restarted and lost acknowledged
   * entries. The commit index is unaffected.
   * @param lastIndex the leader's last index, where probing starts
   */
  reconnected(lastIndex: number): void {
    this.link.reset();
    this.storeLag.reset();
    this.#matchIndex = 0;
    this.#nextIndex = lastIndex + 1;
    this.#enter('probe');
  }

  /** Records that the entries the follower needs next have been compacted. */
  needsInstall(): void {
    this.#enter('needs-install');
  }

  /** Makes the deferred entries ordinary unsent entries. */
  endDeferral(): void {
    if (this.deferredBytes === 0) return;
    this.deferredAtMs.length = 0;
    this.deferredBytes = 0;
  }

  #enter(state: ProgressState): void {
    this.endDeferral();
    this.#state = state;
    this.#probeSent = false;
    this.splitEntry = null;
    this.#head = 0;
    this.#count = 0;
    this.#bytes = 0;
  }
}
