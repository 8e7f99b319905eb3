import { type SchedulingClock } from '@raftmq/base';
import { type NodeId, type PeerMessage } from '../core/types.js';

/** The options shared by the snapshot sender and receiver. */
export interface StateTransferOptions {
  readonly id: NodeId;
  readonly clock: SchedulingClock;
  /** The core's present term. */
  readonly term: () => number;
  readonly send: (message: PeerMessage) => void;
  /** A request is retried after this time without a response. */
  readonly retryMs: number;
  /** The minimum piece size, however slow the link is. */
  readonly pieceBytesMin: number;
  /** Disk or store failed: the process must stop. */
  readonly failed: (error: unknown) => void;
}
