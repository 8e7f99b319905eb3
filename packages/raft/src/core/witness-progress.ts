import { type RaftCoreConfig } from './config.js';
import { InSync, type CopyPolicy } from './in-sync.js';
import { LinkQuality } from './link-quality.js';
import { type NodeId, type WitnessResponse } from './types.js';

/** The leader's view of the witness, and the newest mark of its term. Performs no I/O. */
export class WitnessProgress {
  readonly id: NodeId;
  isVoter = false;
  /** Until then, this leader knows neither that the witness runs, nor its mark. */
  hasResponded = false;
  /** As in `Progress`. */
  contactMs: number;
  readRound = 0;
  recovery = 0;
  /** The entry that both replicas must store before the witness is admitted; 0 if not yet chosen. */
  admissionIndex = 0;
  /** The fields of the newest mark; see `WitnessRequest`. */
  sequence = 0;
  index = 0;
  admits = 0;
  readonly follower: InSync;
  readonly link: LinkQuality;
  /** With ASYNC_FLUSH, the leader's last entry that is known to survive a power loss (W4). */
  flushedIndex = 0;
  /** From the response with the highest sequence number. */
  #storedSequence = 0;
  #storedSoleId: NodeId | null = null;

  /** @param nowMs counts as the first contact, as for a follower */
  constructor(id: NodeId, nowMs: number, config: RaftCoreConfig, policy: CopyPolicy) {
    this.id = id;
    this.follower = new InSync(config, policy);
    this.link = new LinkQuality(config);
    this.contactMs = nowMs;
  }

  /** Whether its responses count for the lease and for reads (W1). */
  get countsTowardQuorum(): boolean {
    return this.isVoter && this.recovery === 0;
  }

  /** Whether the newest mark of this term names the leader as the sole copy. */
  get isMarkSole(): boolean {
    return this.sequence > 0 && this.index === 0;
  }

  /** Whether this leader has sent a `sole` mark, or has yet to replace one of an earlier term. */
  get hasSoleMark(): boolean {
    return this.sequence === 0 ? this.#storedSoleId !== null : this.isMarkSole;
  }

  /** Whether the witness has confirmed the newest mark. */
  get isMarkStored(): boolean {
    return this.#storedSequence === this.sequence;
  }

  /** Whether the witness takes the place of the follower in commits (W2, W3). */
  get countsForCommits(): boolean {
    return this.isMarkSole && this.isMarkStored && this.countsTowardQuorum;
  }

  startVoting(followerHeardMs: number): void {
    if (!this.isVoter) this.follower.restart(followerHeardMs);
    this.isVoter = true;
  }

  /** Replaces the newest mark. Any new mark ends {@link countsForCommits} at once. */
  mark(index: number, admits: number): void {
    this.sequence++;
    this.index = index;
    this.admits = admits;
  }

  responded({ sentAtMs, readRound, sequence, soleId, recovery }: WitnessResponse): void {
    this.hasResponded = true;
    this.contactMs = Math.max(this.contactMs, sentAtMs);
    this.readRound = Math.max(this.readRound, readRound);
    if (recovery !== this.recovery) this.admissionIndex = 0;
    this.recovery = recovery;
    if (sequence < this.#storedSequence) return;
    this.#storedSequence = sequence;
    this.#storedSoleId = soleId;
  }
}
