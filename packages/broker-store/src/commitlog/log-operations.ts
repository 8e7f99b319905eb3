import { type MqError } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type SegmentCopy } from './segment-copy.js';
import { type Segment } from './segment.js';

/** Appends entries to one segment, directly after the previously queued entries. */
export interface WriteOperation {
  readonly kind: 'write';
  readonly segment: Segment;
  readonly entries: readonly Entry[];
  readonly from: number;
  readonly end: number;
  readonly position: number;
  readonly sizeBytes: number;
  /** The number of truncations so far, which identifies late writes of a replaced tail. */
  readonly epoch: number;
  readonly resolve: (() => void) | null;
  readonly reject: ((error: MqError) => void) | null;
}

/**
 * Truncates the log to `position` in `keep` and deletes the later segments (`dropped`, in order).
 */
export interface TruncateOperation {
  readonly kind: 'truncate';
  readonly keep: Segment;
  readonly position: number;
  readonly dropped: readonly Segment[];
}

/** Updates the durable mark after the log has been idle. */
interface MarkOperation {
  readonly kind: 'mark';
}

/** Makes all previously queued writes durable. */
export interface SyncOperation {
  readonly kind: 'sync';
  /** An empty segment that then becomes the active segment. */
  readonly next?: Segment;
  readonly resolve: () => void;
  readonly reject: (error: MqError) => void;
}

/** Overwrites a damaged part of a segment file, and syncs it. */
export interface RepairOperation {
  readonly kind: 'repair';
  readonly segment: Segment;
  /** Consecutive entries; none to write the header and the marks instead. */
  readonly entries: readonly Entry[];
  readonly resolve: () => void;
  readonly reject: (error: MqError) => void;
}

/** Completes the copy of a removed segment file, and continues with that copy. */
export interface RestoreOperation {
  readonly kind: 'restore';
  readonly copy: SegmentCopy;
  /** `LogWriter.overwrites` when the copy began. */
  readonly overwrites: number;
  /** @param isRestored false if the segment was deleted from the log */
  readonly resolve: (isRestored: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/** An operation of the writer. Operations run in the order they were queued. */
export type Operation =
  | WriteOperation
  | TruncateOperation
  | MarkOperation
  | SyncOperation
  | RepairOperation
  | RestoreOperation;

/** Appends the frames of an operation to `frames`. */
export function pushFrames(frames: Buffer[], operation: WriteOperation): void {
  const { entries, end } = operation;
  for (let i = operation.from; i < end; i++) frames.push(entries[i]!.frame);
}
