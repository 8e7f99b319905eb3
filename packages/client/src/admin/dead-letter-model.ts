import { type adminProto } from '@raftmq/rpc';
import { type DeadLetterInfo, type MissingBrokerGroup } from './model.js';

/** Selects dead letters. All given conditions must hold. */
export interface DeadLetterSelection {
  /** The exact `reason`. */
  readonly reason?: string | undefined;
  /** The topic from which the message was consumed. */
  readonly topic?: string | undefined;
  /** The earliest time of dead-lettering, inclusive, in Unix milliseconds. */
  readonly fromMs?: number | undefined;
  /** The latest time of dead-lettering, inclusive, in Unix milliseconds. */
  readonly throughMs?: number | undefined;
  /** Leaves out the dead letters that were resent or discarded. Default: false. */
  readonly waitingOnly?: boolean | undefined;
}

/** One page of dead letters. It can be empty although more dead letters follow. */
export interface DeadLetterPage {
  /** The dead letters, oldest first. */
  readonly letters: readonly DeadLetterInfo[];
  /** Continues after this page; null after the last page. */
  readonly cursor: string | null;
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** The dead letters of one consumer group, on all broker groups. */
export interface DeadLetterCount {
  /** The consumer group. */
  readonly consumerGroup: string;
  /** The number of retained dead letters. */
  readonly total: number;
  /** The number of dead letters that were not resent or discarded. */
  readonly waiting: number;
  /** When the oldest of these was stored, in Unix milliseconds; null if there is none. */
  readonly oldestWaitingMs: number | null;
  /** The number of retained dead letters that were discarded. */
  readonly discarded: number;
  /** When the newest dead letter was stored, in Unix milliseconds; null if it is unknown. */
  readonly newestMs: number | null;
}

/** The result of `AdminClient.deadLetters.counts`. */
export interface DeadLetterCounts {
  /** The consumer groups that have dead letters, with the most waiting first. */
  readonly groups: readonly DeadLetterCount[];
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** The dead letters of a consumer group that share a reason and a topic, and were not resent or discarded. */
export interface DeadLetterReason extends adminProto.DeadLetterReasonCount {}

/** The result of `AdminClient.deadLetters.reasons`. */
export interface DeadLetterReasons {
  /** The most frequent first. */
  readonly reasons: readonly DeadLetterReason[];
  /** Dead letters beyond the limits of a broker group: 10,000 letters, 32 MiB or 256 entries. */
  readonly uncounted: number;
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** Identifies a dead letter. Every {@link DeadLetterInfo} has these fields. */
export type DeadLetterRef = Pick<DeadLetterInfo, 'brokerGroup' | 'queueOffset' | 'messageId'>;

/** The result of `AdminClient.deadLetters.discard`. */
export interface DiscardResult {
  /** The number of dead letters that this call discarded. */
  readonly discarded: number;
  /** The number of dead letters that had been discarded before. */
  readonly discardedBefore: number;
  /** The dead letters that were not discarded. */
  readonly failures: readonly {
    /** The ID of the message. */
    readonly messageId: string;
    /** The reason, such as that the dead letter was resent or no longer exists. */
    readonly message: string;
  }[];
}
