import { assert, RingQueue, type Steps, type SchedulingClock } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  ENTRY_SIZE_BYTES_MAX,
  entryType,
  sealEntry,
  type Entry,
} from '../core/entry.js';
import { type Proposal, type RejectReason, type SealContext } from '../ports.js';

/** Largest `sizeBytes` of one proposal. */
export const PROPOSAL_SIZE_BYTES_MAX = ENTRY_SIZE_BYTES_MAX - ENTRY_HEADER_SIZE_BYTES;

/** Limits of the queue and of one batch; a part of the driver's settings. */
export interface ProposalQueueLimits {
  readonly maxBatchBytes: number;
  readonly maxBatchRecords: number;
  readonly maxQueuedProposalBytes: number;
  readonly maxQueuedProposals: number;
  readonly proposalTimeoutMs: number;
}

/** A sealed entry and the proposals in it. */
export interface SealedBatch {
  readonly entry: Entry;
  readonly proposals: readonly Proposal[];
}

interface Mark {
  readonly atMs: number;
  /** How many proposals had ever been queued at that time. */
  readonly queuedEver: number;
}

/**
 * Group commit: queues proposals, and `seal` combines the oldest into one log entry.
 *
 *   p p p p p p p          proposals, oldest first
 *   [header|p p p p] p p p the next entry: as many as fit the batch limits, at least one
 *
 * Backpressure: a full queue rejects new proposals.
 * The queue allocates nothing per proposal. Ages are tracked by marks, a few per timeout.
 */
export class ProposalQueue {
  readonly #limits: ProposalQueueLimits;
  readonly #proposals = new RingQueue<Proposal>();
  readonly #marks = new RingQueue<Mark>();
  /** The work of {@link stage} on the oldest proposal. */
  #staging: { readonly context: SealContext; readonly steps: Steps<void> } | null = null;
  #bytes = 0;
  #queuedEver = 0;
  #takenEver = 0;
  #lastMarkAtMs = -Infinity;

  constructor(limits: ProposalQueueLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#proposals.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether enough bytes are queued to fill an entry. */
  get fillsEntry(): boolean {
    return this.#bytes >= this.#limits.maxBatchBytes;
  }

  /**
   * Appends a proposal to the queue.
   * @returns false if the queue is full; the proposal is then not queued
   */
  push(proposal: Proposal): boolean {
    if (this.#proposals.size >= this.#limits.maxQueuedProposals) return false;
    // An empty queue accepts a proposal of any size; otherwise a large one could never be queued.
    if (
      this.#proposals.size > 0 &&
      this.#bytes + proposal.sizeBytes > this.#limits.maxQueuedProposalBytes
    )
      return false;
    this.#proposals.push(proposal);
    this.#bytes += proposal.sizeBytes;
    this.#queuedEver++;
    return true;
  }

  /**
   * Reserves space for more records in a proposal that is in the queue.
   * @returns false if the queue is full, or the proposal would exceed the limits of an entry
   */
  extend({ sizeBytes, recordCount }: Proposal, moreBytes: number, moreRecords: number): boolean {
    const { maxBatchBytes, maxBatchRecords, maxQueuedProposalBytes } = this.#limits;
    const fits =
      ENTRY_HEADER_SIZE_BYTES + sizeBytes + moreBytes <= maxBatchBytes &&
      recordCount + moreRecords <= maxBatchRecords &&
      this.#bytes + moreBytes <= maxQueuedProposalBytes;
    if (fits) this.#bytes += moreBytes;
    return fits;
  }

  /**
   * Runs one slice of `Proposal.stage`, if the oldest proposal needs an entry of its own. Starts
   * again if the log has changed since the last slice.
   * @param next the context that the next entry would get now
   * @returns the context to seal with; null if another slice is needed
   */
  stage(next: SealContext, clock: SchedulingClock, sliceMs: number): SealContext | null {
    const first = this.#proposals.peek()!;
    if (first.sizeBytes <= this.#limits.maxBatchBytes || first.stage === undefined) return next;
    if (this.#staging?.context.index !== next.index || this.#staging.context.term !== next.term)
      this.#staging = { context: next, steps: first.stage(next) };
    const endsAtMs = clock.monotonicMs() + sliceMs;
    while (this.#staging.steps.next().done !== true)
      if (clock.monotonicMs() >= endsAtMs) return null;
    return this.#staging.context;
  }

  /**
   * Writes the oldest proposals into one entry. The queue must not be empty.
   * @throws AssertionFailure when a proposal wrote another size than it announced
   */
  seal(context: SealContext): SealedBatch {
    const first = this.#proposals.peek();
    assert(first !== undefined, 'there is something to seal');
    let sizeBytes = ENTRY_HEADER_SIZE_BYTES;
    let recordCount = 0;
    let taken = 0;
    for (
      let next: Proposal | undefined = first;
      next !== undefined;
      next = this.#proposals.at(taken)
    ) {
      if (taken > 0 && sizeBytes + next.sizeBytes > this.#limits.maxBatchBytes) break;
      if (taken > 0 && recordCount + next.recordCount > this.#limits.maxBatchRecords) break;
      sizeBytes += next.sizeBytes;
      recordCount += next.recordCount;
      taken++;
    }
    const own = taken === 1 ? first.frame : undefined;
    const frame = own?.subarray(-sizeBytes) ?? Buffer.allocUnsafeSlow(sizeBytes);
    const proposals = new Array<Proposal>(taken);
    let at = ENTRY_HEADER_SIZE_BYTES;
    for (let i = 0; i < taken; i++) {
      const proposal = this.#take()!;
      const end = proposal.write(frame, at, context);
      assert(end === at + proposal.sizeBytes, 'a proposal writes exactly the bytes it announced');
      proposals[i] = proposal;
      at = end;
    }
    const { index, term, position, storeTimestampMs } = context;
    const entry = sealEntry(frame, {
      index,
      term,
      position,
      type: entryType.records,
      storeTimestampMs,
      recordCount,
    });
    return { entry, proposals };
  }

  /** Rejects all queued proposals and returns their number. */
  rejectAll(reason: RejectReason): number {
    return this.#reject(this.#proposals.size, reason);
  }

  /** Call periodically. Rejects proposals older than the timeout, up to one mark interval late. */
  expire(nowMs: number): number {
    if (nowMs - this.#lastMarkAtMs >= this.#limits.proposalTimeoutMs / 8) {
      this.#lastMarkAtMs = nowMs;
      if (this.#queuedEver > this.#takenEver)
        this.#marks.push({ atMs: nowMs, queuedEver: this.#queuedEver });
    }
    let old = 0;
    for (let mark = this.#marks.peek(); mark !== undefined; mark = this.#marks.peek()) {
      const done = mark.queuedEver <= this.#takenEver;
      if (!done && nowMs - mark.atMs < this.#limits.proposalTimeoutMs) break;
      this.#marks.shift();
      if (!done) old = mark.queuedEver - this.#takenEver;
    }
    return this.#reject(old, 'overloaded');
  }

  #reject(count: number, reason: RejectReason): number {
    for (let i = 0; i < count; i++) this.#take()!.rejected(reason);
    return count;
  }

  #take(): Proposal | undefined {
    const proposal = this.#proposals.shift();
    if (proposal === undefined) return undefined;
    this.#bytes -= proposal.sizeBytes;
    this.#takenEver++;
    this.#staging = null;
    return proposal;
  }
}
