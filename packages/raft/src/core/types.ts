import { type GroupMs } from '@raftmq/base';
import { type Entry } from './entry.js';

/** The ID of a replica within its group: 0, 1, 2, … Never reused. */
export type NodeId = number;

/**
 * What a replica is recovering from, until a leader has brought it up to date:
 *
 *   none            nothing; it participates normally
 *   log-unverified  acknowledged entries may be missing from the end of its log: it counts toward
 *                   quorums, but its vote counts only in a unanimous election (R23)
 *   lost-disk       its vote may be missing too: it neither votes nor counts toward quorums (R22)
 */
export type RecoveryKind = 'none' | 'log-unverified' | 'lost-disk';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** The state that must be durable before a replica responds (R01). It is written atomically. */
export interface HardState {
  readonly term: number;
  readonly votedFor: NodeId | null;
}

interface Routed {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

/** RequestVote. For a pre-vote, `term` is the proposed term and nothing is persisted (R07). */
export interface VoteRequest extends Routed {
  readonly kind: 'vote-request';
  readonly pre: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Set for a leadership transfer: voters respond even if they have a live leader (R09, R11). */
  readonly transfer: boolean;
  /** The candidate's log is unverified (R23). Only a witness reads this (W5). */
  readonly logUnverified: boolean;
}

export interface VoteResponse extends Routed {
  readonly kind: 'vote-response';
  readonly pre: boolean;
  readonly granted: boolean;
  /** The sender's log is unverified, so its vote counts only in a unanimous election (R23). */
  readonly logUnverified: boolean;
  /** Set by a witness whose mark names the other replica as the sole copy (W5). */
  readonly isOutdated?: true;
  /** Group time at the voter; 0 if the voter has not heard from a leader since it started. */
  readonly wallMs: GroupMs;
}

/** The fields of every append request from a leader. */
interface FromLeader extends Routed {
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly commitIndex: number;
  /** Total entry bytes sent to this follower, including this request. Echoed (R17). */
  readonly sentBytes: number;
  /** Group time when the request was sent, which a follower continues if elected; 0 if absent. */
  readonly wallMs: GroupMs;
  /** The leader's monotonic clock when it sent the request. Echoed, to date the lease (R08). */
  readonly sentAtMs: number;
  /** The ReadIndex round of this request. Echoed (R10). */
  readonly readRound: number;
  /**
   * The entries that the receiver needs have been compacted, so it must install a snapshot (R14).
   */
  readonly needsInstall: boolean;
}

/** AppendEntries. A request without entries is a heartbeat. */
export interface AppendRequest extends FromLeader {
  readonly kind: 'append-request';
  readonly entries: readonly Entry[];
}

/**
 * A part of the entry after `prevIndex`, which is too large for the link window (R17). Parts arrive
 * in order. The last part acts as an {@link AppendRequest} with the entry; the others act as
 * heartbeats.
 */
export interface AppendPart extends FromLeader {
  readonly kind: 'append-part';
  readonly entries: readonly [EntryPart];
}

export interface EntryPart {
  /** Offset of the part in the entry's frame. */
  readonly offset: number;
  /** Size of the whole frame. */
  readonly entrySizeBytes: number;
  readonly frame: Buffer;
}

export interface AppendResponse extends Routed {
  readonly kind: 'append-response';
  readonly success: boolean;
  /**
   * On success: the last index that both matches the leader's log and is durable on the sender
   * (R02). On rejection: the rejected prevIndex, so that the leader can detect a stale rejection.
   */
  readonly matchIndex: number;
  /**
   * On rejection: the follower's term at min(prevIndex, lastIndex), and the first index of that
   * term above its commit index. The leader skips a whole term per round trip (R16).
   */
  readonly conflictTerm: number;
  readonly conflictFirstIndex: number;
  readonly lastIndex: number;
  /** The `sentBytes` of the request. */
  readonly sentBytes: number;
  readonly sentAtMs: number;
  readonly readRound: number;
  /** The ID of the sender's current recovery, or 0 if it participates normally (R22, R23). */
  readonly recovery: number;
  /**
   * The sender is recovering with its vote intact, so its acknowledgments count (R23). After a lost
   * disk they do not (R22).
   */
  readonly logUnverified: boolean;
}

/**
 * Ends a recovery: the replica stores a committed entry that was proposed after the leader learned
 * of the recovery (R22, R23).
 */
export interface Admission extends Routed {
  readonly kind: 'admission';
  /** Echoed from the replica's responses, so that an admission cannot end a later recovery. */
  readonly recovery: number;
  readonly index: number;
}

/** Tells the target of a leadership transfer to start an election immediately (R11). */
export interface TimeoutNow extends Routed {
  readonly kind: 'timeout-now';
}

/** A leader's heartbeat to the witness, with the leader's newest mark (W1 to W3). */
export interface WitnessRequest extends Routed {
  readonly kind: 'witness-request';
  /** As in an append request. Echoed. */
  readonly sentAtMs: number;
  readonly readRound: number;
  /** Counts the marks of this term; 0 if it has none. */
  readonly sequence: number;
  /** The index of the mark; 0 if it names the sender as the sole copy. */
  readonly index: number;
  /** The ID of the recovery that this mark ends; otherwise 0. */
  readonly admits: number;
}

export interface WitnessResponse extends Routed {
  readonly kind: 'witness-response';
  readonly sentAtMs: number;
  readonly readRound: number;
  /** Of the durable mark; 0 if that is from an earlier term. */
  readonly sequence: number;
  /** The replica that the durable mark names as the sole copy, or null. */
  readonly soleId: NodeId | null;
  /** The ID of the witness's current recovery, or 0 if it votes and counts (R22). */
  readonly recovery: number;
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendPart
  | AppendResponse
  | Admission
  | TimeoutNow
  | WitnessRequest
  | WitnessResponse;

/**
 * InstallSnapshot, pull side: requests a snapshot block, or a piece of one (R14). A request for
 * block 0 starts the transfer.
 */
export interface StateRequest extends Routed {
  readonly kind: 'state-request';
  /** Chosen by the requester. A different ID restarts the transfer. */
  readonly transfer: number;
  readonly block: number;
  /** Bytes of the block already received. */
  readonly offset: number;
  /** Maximum bytes to return, because heartbeats queue behind them (R17). */
  readonly sizeBytesMax: number;
}

/** The response to a {@link StateRequest}. */
export interface StateBlock extends Routed {
  readonly kind: 'state-block';
  readonly transfer: number;
  readonly block: number;
  /** `more`: data follows; `end`: no blocks are left; `unknown`: the transfer has been closed. */
  readonly outcome: 'more' | 'end' | 'unknown';
  /** Size of the whole block. */
  readonly blockSizeBytes: number;
  /** Offset of `body` in the block. */
  readonly offset: number;
  /** Empty unless the outcome is `more`. */
  readonly body: Buffer;
}

/** Snapshot transfer messages. Drivers exchange them without involving the core. */
export type StateMessage = StateRequest | StateBlock;

/**
 * Requests copies of damaged entries, from any replica in any role (R39). The anchor is the last of
 * them, or a later entry whose term is known. It identifies the log to which they must belong.
 */
export interface RepairRequest extends Routed {
  readonly kind: 'repair-request';
  /** Chosen by the requester, and echoed. */
  readonly id: number;
  readonly fromIndex: number;
  readonly throughIndex: number;
  readonly anchorIndex: number;
  readonly anchorTerm: number;
  /** Bytes of the first entry already received. */
  readonly offset: number;
  /** Maximum bytes to return, because heartbeats queue behind them (R17). */
  readonly sizeBytesMax: number;
}

/** The response to a {@link RepairRequest}. */
export interface RepairResponse extends Routed {
  readonly kind: 'repair-response';
  readonly id: number;
  /**
   *   entries  `body` has whole entries, or the next part of one that is too large
   *   damaged  this replica's copy is the first damage in a log that is otherwise in order
   *   deleted  retention has deleted the entry
   *   absent   this log has no entry of the anchor's term from `fromIndex` through the anchor
   *   unknown  like one of these three, but this replica may have lost acknowledged entries, or may
   *            discard them
   */
  readonly outcome: 'entries' | 'damaged' | 'deleted' | 'absent' | 'unknown';
  /** Without entries: the first later index that this replica may have; 0 if there is none. */
  readonly nextIndex: number;
  /** The sender leads `term`, so its log has every committed entry. */
  readonly isLeader: boolean;
  readonly body: Buffer;
}

/** Log repair messages. Drivers exchange them without involving the core, and ignore their term. */
export type RepairMessage = RepairRequest | RepairResponse;

/** Any message between replicas. */
export type PeerMessage = Message | StateMessage | RepairMessage;

/** Whether the master of a pair confirms a send only after its slave has stored it. */
export type SlaveMode = 'sync' | 'async';

/** A membership change. A leader runs one change at a time. */
export type MemberChange =
  /** Adds a replica, which is a learner until it has caught up. */
  | { readonly kind: 'add'; readonly id: NodeId; readonly address: string }
  /** Gives two replicas a witness. In a pair, the slave becomes a voter first. */
  | { readonly kind: 'add-witness'; readonly id: NodeId; readonly address: string }
  | { readonly kind: 'remove'; readonly id: NodeId }
  /** Gives a sole voter a slave, or updates the mode and the addresses of their pair. */
  | {
      readonly kind: 'attach';
      readonly id: NodeId;
      readonly address: string;
      readonly mode: SlaveMode;
    }
  /** Records the new address of a running member, which may be the leader or the witness. */
  | { readonly kind: 'move'; readonly id: NodeId; readonly address: string }
  /** Moves the ID of a lost replica to a new machine at another address. */
  | { readonly kind: 'replace'; readonly id: NodeId; readonly address: string };

/** An event that the core processes. */
export type Input =
  | { readonly kind: 'tick' }
  | { readonly kind: 'message'; readonly message: Message }
  /** The leader's next entry, sealed by the driver with lastIndex + 1 and the current term. */
  | { readonly kind: 'propose'; readonly entry: Entry }
  /**
   * The appends of an earlier step, and all writes before them, are durable. `throughIndex` is the
   * last appended index and `term` is the core's term after that step. The term identifies a late
   * fsync of entries that have since been replaced (R02).
   */
  | { readonly kind: 'synced'; readonly throughIndex: number; readonly term: number }
  /** With ASYNC_FLUSH: the entries that were written in `term` survive a power loss (W4). */
  | { readonly kind: 'flushed'; readonly throughIndex: number; readonly term: number }
  /**
   * The oldest step that saved term and vote is durable, and its messages are sent. Passed once for
   * each step with `Effects.hardState` (R38).
   */
  | { readonly kind: 'saved' }
  /**
   * The connection to a peer broke. If the peer is the leader, a pre-vote starts almost at once.
   */
  | { readonly kind: 'peer-lost'; readonly peer: NodeId }
  /** A peer connected. It may have restarted, so its earlier progress is discarded. */
  | { readonly kind: 'peer-connected'; readonly peer: NodeId }
  /** Whether the peers allow this replica to vote and count (R22). False starts a recovery. */
  | { readonly kind: 'replica-state'; readonly participates: boolean }
  /** Damaged entries of the log were repaired, so a leader can send them now (R39). */
  | { readonly kind: 'log-repaired' }
  /** A linearizable read. The result appears in `Effects.reads` with the same `id` (R10). */
  | { readonly kind: 'read'; readonly id: number }
  /** A membership change; ignored if `RaftCore.refusalOf` rejects it (R13). */
  | {
      readonly kind: 'change-members';
      readonly change: MemberChange;
      /** The addresses of the founding members. */
      readonly addresses: ReadonlyMap<NodeId, string>;
    }
  /** Makes this slave the master; ignored if `RaftCore.promotionRefusal` rejects it (R35). */
  | { readonly kind: 'promote' }
  /** While held, a replica does not lead: another one may have been promoted (R35). */
  | { readonly kind: 'hold'; readonly isHeld: boolean }
  /** False if sends need two copies, so that a slow follower is better than none (W2). At first true. */
  | { readonly kind: 'accept-one-copy'; readonly acceptsOneCopy: boolean }
  /** A leadership transfer to `target`, or to the most up-to-date follower if null (R11). */
  | { readonly kind: 'transfer'; readonly target: NodeId | null };

/** Serve the read once `index` is applied. Null: not the leader, or too many reads are pending. */
export interface ReadResult {
  readonly id: number;
  readonly index: number | null;
}

/**
 * What the driver must do after a step (like etcd's Ready), in this order: persist `hardState` and
 * `appends`; send `sendNow` immediately; send `sendAfterSync` once those writes are durable; apply
 * entries up to `committedThrough`.
 *
 * The next step reuses this object but not its arrays, which may be kept but not modified.
 */
export interface Effects {
  /** Persist before (or together with) `appends`; null = unchanged. */
  hardState: HardState | null;
  /** May replace a conflicting tail, from `appends[0].index` on. */
  appends: Entry[];
  sendNow: Message[];
  /** Votes and acknowledgments. Send them only when all writes of this step are durable. */
  sendAfterSync: Message[];
  /** The commit index, up to which the state machine may apply. Never decreases. */
  committedThrough: number;
  reads: ReadResult[];
  /**
   * Index of the entry with which a leader admitted this replica after a lost disk, or null (R22).
   */
  admittedAt: number | null;
  /** Recovery has ended. Persist this, or the replica recovers again after a restart (R23). */
  logVerified: boolean;
  /** The leader reported that this replica must install a snapshot (R14). */
  needsInstall: boolean;
  /** Role, term or leader changed in this step. */
  roleChanged: boolean;
}
