import { type Steps, type GroupMs } from '@raftmq/base';
import { type Entry, type EntryId } from './core/entry.js';
import { type Member, type Membership } from './core/membership.js';
import { type HardState, type NodeId, type PeerMessage, type Role } from './core/types.js';

/**
 * The replicated log on one replica. Reads see every appended entry, durable or not. The broker's
 * CommitLog implements it; the `simulator` package has the contract tests.
 */
export interface LogStorage {
  /** First retained index; 1 on a new log, lastIndex + 1 if the log is empty. */
  readonly firstIndex: number;
  /** 0 on a fresh log. */
  readonly lastIndex: number;
  /** Position immediately after the last entry, where the next entry will start. */
  readonly endPosition: number;
  /** Store timestamp of the last entry, 0 on a fresh log. */
  readonly lastStoreTimestampMs: GroupMs;
  /** From the last membership entry, even if compacted (R13); null if there never was one. */
  readonly membership: Membership | null;
  /** Term of the entry, for firstIndex - 1 <= index <= lastIndex (asserted); 0 for index 0. */
  termAt(index: number): number;
  /** Returns the first retained index that has the same term as the entry at `index`. */
  firstIndexOfTermAt(index: number): number;
  /**
   * Reads at least one entry, and more while they fit in `bytesMax`, and verifies their checksums.
   * Stops before a damaged entry. The caller may keep the array and the Buffers but must not modify
   * them.
   * @throws MqError LOG_CORRUPTED, naming file, position and index, if the first entry is damaged
   */
  read(fromIndex: number, throughIndex: number, bytesMax: number): readonly Entry[];
  /**
   * Truncates any tail from `entries[0].index` on, and appends. Readers see the change immediately.
   * Calls resolve in order, when the entries are durable (SYNC_FLUSH) or written (ASYNC_FLUSH).
   * After a rejection the process must stop (R25).
   */
  append(entries: readonly Entry[]): Promise<void>;
  /** Log compaction: deletes the whole segments that end at or before `index`. */
  compactThrough(index: number): Promise<void>;
  close(): Promise<void>;
}

/** Consecutive entries whose bytes on disk are damaged, missing or unreadable. */
export interface DamagedRange {
  readonly fromIndex: number;
  readonly throughIndex: number;
  readonly fromPosition: number;
  readonly endPosition: number;
}

/** A log whose damaged entries can be replaced by the copies of other replicas (R39). */
export interface RepairableLog {
  /** The known damage, ascending. A read that fails with LOG_CORRUPTED adds to it. */
  readonly damage: readonly DamagedRange[];
  /**
   * The log was opened with damage that may hide terms, positions or a membership. It must not take
   * part in Raft until it is repaired and opened again.
   */
  readonly isIncomplete: boolean;
  /** Sets the only listener for changes of {@link damage}. It may be called during a read. */
  watchDamage(changed: () => void): void;
  /** Returns the first index from `index` on for which `termAt` is certain. */
  nextKnownIndex(index: number): number;
  /**
   * Reads durable entries from the disk and verifies them, starting with the one that contains
   * `fromPosition`, or with the first. Updates {@link damage} in both directions.
   * @param bytesMax exceeded only by a single entry
   * @returns the position at which to continue; the durable end of the log if nothing is left
   */
  verify(fromPosition: number, bytesMax: number): Promise<number>;
  /**
   * Overwrites damaged entries with consecutive intact copies, and syncs them. Ignores copies from
   * the first one that does not fit a damaged range.
   * @returns how many entries were repaired
   * @throws MqError DISK_FAILED; the process must stop (R25)
   */
  repair(entries: readonly Entry[]): Promise<number>;
  /**
   * Durably truncates the log from the first index of a damaged range. Does nothing if retention
   * has deleted that entry meanwhile.
   * @throws MqError DISK_FAILED; the process must stop (R25)
   */
  discardFrom(index: number): Promise<void>;
}

/** Durable storage for term and vote (R01). */
export interface HardStateStore {
  load(): Promise<HardState>;
  /** Resolves when the record is durable. A rejection means the process must stop. */
  save(state: HardState): Promise<void>;
}

/** Delivers messages between replicas at most once, and in order per peer within a connection. */
export interface Transport {
  /** Starts listening and connecting. */
  start(receiver: TransportReceiver): Promise<void>;
  /** Sends a message, or drops it if the peer is not connected or its window is full. */
  send(message: PeerMessage): void;
  isConnected(peer: NodeId): boolean;
  /**
   * Called before `start` and whenever the membership may have changed (R13). A transport that can
   * reach every replica may omit it.
   */
  follow?(group: GroupView): void;
  stop(): Promise<void>;
}

/** A live view of the group according to this replica's log. */
export interface GroupView {
  readonly members: readonly Member[];
  readonly membership: Membership | null;
  readonly lastTerm: number;
  readonly lastIndex: number;
  isRemoved(id: NodeId): boolean;
}

export interface TransportReceiver {
  /** The current term; 0 if this replica has not seen any. */
  term(): number;
  received(message: PeerMessage): void;
  /** A peer connected with a new session. Requests that were in flight to it are lost. */
  peerConnected(peer: NodeId): void;
  peerLost(peer: NodeId): void;
  /** The peers changed their verdict on whether this replica may vote and count (R22). */
  replicaState(participates: boolean): void;
}

/**
 * Provides the last saved state as a snapshot, for a replica that the log cannot catch up (R14).
 * The snapshot is a sequence of blocks that only the receiver's {@link StateInbox} interprets.
 */
export interface StateSource {
  /**
   * Returns null if nothing is saved yet; retry later. Any earlier reader for the same peer has
   * been closed.
   */
  open(): Promise<StateReader | null>;
  /** Whether this failure of `open` or of a reader ends only the transfer, and not the replica. */
  isRecoverable?(error: unknown): boolean;
}

export interface StateReader {
  /**
   * Returns the next block (a few hundred KiB at most, unless one row is larger); null at the end.
   */
  next(): Promise<Buffer | null>;
  close(): Promise<void>;
}

/**
 * Receives a snapshot, and stages it beside this replica's data until the next start.
 *
 * Any call may throw MqError DISK_FULL; the staged data is then deleted and the replica continues
 * without it. After any other disk error the process must stop (R25).
 */
export interface StateInbox {
  /**
   * Called repeatedly while this replica must discard log that `source` has deleted. The inbox gets
   * from there what replaces that log.
   * @returns whether it has that. Default: true
   */
  prepare?(source: NodeId): boolean;
  /**
   * Like {@link prepare}, for a log that is discarded without a snapshot. Call it directly before that.
   * @returns whether each entry has an intact copy outside this log, verified during the call. Default: true
   */
  mayDiscardLog?(source: NodeId): Promise<boolean>;
  /** Discards any staged data. */
  begin(): Promise<void>;
  /** @throws MqError BAD_REQUEST if this is not the expected block; restart the transfer */
  write(block: Buffer): Promise<void>;
  /**
   * Durably completes the snapshot. The next start on this data directory installs it.
   * @throws MqError BAD_REQUEST if blocks are missing
   */
  finish(): Promise<void>;
}

/** The replicated state machine. All calls come from one thread, one at a time, in log order. */
export interface StateMachine {
  /** Index of the last applied entry; the driver continues after it. */
  readonly appliedIndex: number;
  /** The last entry that the state reflects, if a snapshot can put that after `appliedIndex`. */
  readonly tablesIndex?: number;
  /**
   * Does part of the work for a large committed entry, which the next `apply` gets. Anything else
   * may happen between the steps, even a stop, so they must have no visible effect.
   */
  stage?(entry: Entry): Steps<void>;
  /**
   * Applies one committed entry, deterministically.
   * @param results null unless a local proposer is waiting; push one value per record, in order
   */
  apply(entry: Entry, results: unknown[] | null): void;
  /** Called after a step that changed role, term, leader or writability. */
  roleChanged(status: RoleStatus): void;
  /** Called once after each batch of `apply` calls, so that waiting requests can be woken. */
  applied(): void;
}

export interface RoleStatus {
  readonly role: Role;
  readonly term: number;
  readonly leaderId: NodeId | null;
  /** This replica leads and has applied its no-op, so all earlier commits are visible (R06). */
  readonly writable: boolean;
}

/** The entry fields that are known when a batch is written into its frame. */
export interface SealContext {
  readonly index: number;
  readonly term: number;
  /** Position of the frame in the log; a record at `frame[at]` is stored at `position + at`. */
  readonly position: number;
  readonly storeTimestampMs: GroupMs;
}

/** Why a proposal failed. `lost`: it is certainly not committed; `unknown`: it may still commit. */
export type RejectReason =
  'not-leader' | 'overloaded' | 'no-quorum' | 'lost' | 'unknown' | 'stopped';

/**
 * Records to append atomically, in one entry. Exactly one of `committed` and `rejected` is called.
 * After `rejected('unknown')`, `committedLate` is called at most once.
 */
export interface Proposal {
  /** Exact bytes that `write` will fill. */
  readonly sizeBytes: number;
  readonly recordCount: number;
  /**
   * A buffer that ends with the records, and has space for an entry header before them. If the
   * proposal gets an entry of its own, `write` receives a view of it, which saves a copy.
   */
  readonly frame?: Buffer | undefined;
  /**
   * Does part of the work of `write` in steps, for a proposal that fills an entry. The steps may be
   * abandoned, or repeated with another context, so they must reserve nothing.
   */
  stage?(context: SealContext): Steps<void>;
  /** Writes the records to `frame` at `at` and returns the end offset. Called once, on sealing. */
  write(frame: Buffer, at: number, context: SealContext): number;
  /** Committed and applied; its records' results are `results[from .. from + recordCount)`. */
  committed(results: readonly unknown[], from: number): void;
  rejected(reason: RejectReason): void;
  /**
   * Like `committed`, but after `rejected('unknown')`, so that effects that no caller is waiting
   * for can be undone. Best effort: a replica that stops does not call it.
   */
  committedLate?(results: readonly unknown[], from: number): void;
  /**
   * With `brokerRole` ASYNC, called at most once, before the outcome, when the leader's own log has
   * the entry. The caller may acknowledge now if it accepts that a failover can lose the entry.
   */
  storedByLeader?(): void;
  /** How many of the records are messages, if not all are. */
  readonly messageCount?: number;
}

/** Persists whether this replica may have lost the end of its log (R23). */
export interface LogVerificationStore {
  readonly logUnverified: boolean;
  /** With an unverified log: the last entry that can be missing, if that is known (R40). */
  readonly lastLostEntry?: EntryId | null;
  /** The log has no other copy, and is unverified only because its last write looked torn. */
  readonly isOnlyTorn?: boolean;
  /**
   * Records that a leader caught this replica up, or that it was elected. Resolves when durable.
   * Callers need not wait: losing this write only repeats the recovery.
   */
  markLogVerified(): Promise<void>;
  /**
   * With ASYNC_FLUSH, records whether every acknowledged entry is synced, now and from now on (W4).
   * Resolves when durable.
   */
  recordSyncing?(isSyncing: boolean): Promise<void>;
}

/** Persists whether this replica may vote and count toward quorums (R22). */
export interface ReplicaStateStore {
  readonly participates: boolean;
  /**
   * A leader admitted this replica with the entry at `index`. Resolves when that is durable.
   */
  admitted(index: number): Promise<void>;
  /** Makes this replica wait for an admission (R42). Resolves when that is durable. */
  stopVoting(): Promise<void>;
}
