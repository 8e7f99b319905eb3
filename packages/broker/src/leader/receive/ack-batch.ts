/*
 * Group commit for acknowledgments. The official SDKs acknowledge one message in each call; all
 * calls that arrive before the next entry is sealed share one proposal, with one command per queue.
 *
 * Invariants: a call is in exactly one proposal, so it takes effect entirely or not at all. Within
 * a queue, acknowledgments apply in the order of their calls. A proposal never changes after it was
 * sealed or rejected.
 */

import { assert, type MqError, varintSizeBytes } from '@raftmq/base';
import { type Proposal, type RejectReason, type SealContext } from '@raftmq/raft';
import { encodeCommand, type LeasedOffset } from '../../state/commands/index.js';
import { type DeliveryOutcome } from '../../state/deliveries/delivery.js';
import { type Proposer, rejectionError } from '../common/proposals.js';

/** A verified receipt handle. The batch sets `command` and `index`. */
export interface Ack extends LeasedOffset {
  /** The topic of the lease: the consumer's topic, or the retry topic of its group. */
  readonly topic: string;
  readonly queueId: number;
  /** The position of this acknowledgment's outcome in {@link AckOutcomes}. */
  command: number;
  index: number;
}

/** The outcomes of one proposal, by command and target. */
export type AckOutcomes = readonly (readonly DeliveryOutcome[])[];

interface AckCommand {
  readonly kind: 'ack';
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly targets: Ack[];
}

/** Proposes acknowledgments, and merges those that wait for the same log entry. */
export class AckBatcher {
  readonly #proposer: Proposer;
  #open: AckBatch | null = null;

  constructor(proposer: Proposer) {
    this.#proposer = proposer;
  }

  /**
   * @param acks the acknowledgments of one call; at least one
   * @throws MqError see {@link rejectionError}
   */
  propose(group: string, acks: readonly Ack[]): Promise<AckOutcomes> {
    const open = this.#open;
    if (open?.join(group, acks, this.#proposer) === true) return open.outcomes;
    const batch = (this.#open = new AckBatch(group, acks));
    this.#proposer.propose(batch);
    return batch.outcomes;
  }
}

class AckBatch implements Proposal {
  sizeBytes = 0;
  recordCount = 0;
  readonly outcomes: Promise<AckOutcomes>;
  readonly #commands: AckCommand[] = [];
  /** The index of each command, by group, topic and queue. */
  readonly #indexes = new Map<string, number>();
  /** The index of the command that was used last, which the next call usually needs too. */
  #last = 0;
  #isOpen = true;
  #sealedIndex = 0;
  #resolve!: (outcomes: AckOutcomes) => void;
  #reject!: (error: MqError) => void;

  constructor(group: string, acks: readonly Ack[]) {
    this.outcomes = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.sizeBytes = this.#add(group, acks);
    this.recordCount = this.#commands.length;
  }

  /** Adds a call to the queued proposal. @returns false if the call needs another proposal */
  join(group: string, acks: readonly Ack[], proposer: Proposer): boolean {
    if (!this.#isOpen) return false;
    const commands = this.#commands;
    const moreBytes = this.#add(group, acks);
    if (proposer.extend?.(this, moreBytes, commands.length - this.recordCount) === true) {
      this.sizeBytes += moreBytes;
      this.recordCount = commands.length;
      return true;
    }
    this.#isOpen = false;
    for (const { command } of acks) commands[command]!.targets.pop();
    commands.length = this.recordCount;
    return false;
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    this.#isOpen = false;
    this.#sealedIndex = context.index;
    for (const command of this.#commands) at += encodeCommand(command).copy(frame, at);
    return at;
  }

  committed(results: readonly unknown[], from: number): void {
    this.#resolve(results.slice(from, from + this.recordCount) as AckOutcomes);
  }

  rejected(reason: RejectReason): void {
    this.#isOpen = false;
    this.#reject(rejectionError(reason, this.#sealedIndex));
  }

  /** @returns by how many bytes the encoded commands grow; see `ackKind` for their layout */
  #add(group: string, acks: readonly Ack[]): number {
    assert(this.#isOpen, 'a proposal does not change after it was sealed or rejected');
    const commands = this.#commands;
    let sizeBytes = 0;
    for (const ack of acks) {
      const { topic, queueId } = ack;
      const last = commands[this.#last];
      if (last?.queueId !== queueId || last.topic !== topic || last.group !== group) {
        const key = `${group}\0${topic}\0${queueId}`;
        this.#last = this.#indexes.get(key) ?? commands.length;
        if (this.#last === commands.length) {
          const command: AckCommand = { kind: 'ack', group, topic, queueId, targets: [] };
          this.#indexes.set(key, this.#last);
          commands.push(command);
          sizeBytes += encodeCommand(command).length;
        }
      }
      ack.command = this.#last;
      ack.index = commands[this.#last]!.targets.push(ack) - 1;
      sizeBytes += varintSizeBytes(ack.index + 1) - varintSizeBytes(ack.index);
      sizeBytes += varintSizeBytes(ack.offset) + varintSizeBytes(ack.leaseId);
    }
    return sizeBytes;
  }
}
