import { type Entry } from './entry.js';

/** Position of a replica in its group: 0, 1, 2 … Never reused. */
export type NodeId = number;

/**
 * What a replica recovers from, until a leader has brought it up to date:
 *
 *   none       it takes part
 *   log-unverified  the end of its log may be missing, also what it acknowledged: it is counted, but its vote alone is worth
 *              nothing (R23)
 *   lost-disk  its votes may be missing as well: it neither votes nor counts (R22)
 */
export type RecoveryKind = 'none' | 'log-unverified' | 'lost-disk';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** What a replica must have on disk before it answers (R01): one record, written and synced as a whole. */
export interface HardState {
  readonly term: number;
  readonly votedFor: NodeId | null;
}

interface Routed {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

/** Asks for a vote. With `pre`, `term` is the term the sender would campaign in; nothing is remembered (R07). */
export interface VoteRequest extends Routed {
  readonly kind: 'vote-request';
  readonly pre: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The leader itself asked the sender to take over: answer although a leader is alive (R09, R11). */
  readonly transfer: boolean;
}

export interface VoteResponse extends Routed {
  readonly kind: 'vote-response';
  readonly pre: boolean;
  readonly granted: boolean;
  /** The sender may have forgotten the end of its log: its vote counts only where all replicas voted (R23). */
  readonly logUnverified: boolean;
  /** The group's time at the voter. 0 = it has heard no leader since it started, and knows nothing better than its clock. */
  readonly wallMs: number;
}

/** What a leader says with everything that it sends to a follower. */
interface FromLeader extends Routed {
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly commitIndex: number;
  /** Entry bytes that the leader has sent to this follower so far, these included; echoed (R17). */
  readonly sentBytes: number;
  /** The group's time when the leader sent this: a follower may have to go on from there. 0 = it does not say. */
  readonly wallMs: number;
  /** The leader's monotonic clock when it sent this; the answer echoes it, which dates the lease (R08). */
  readonly sentAtMs: number;
  /** Number of the read round this request belongs to, echoed (R10). */
  readonly readRound: number;
  /** The leader's log no longer has what comes next for the receiver: it needs an installation (R14). */
  readonly needsInstall: boolean;
}

/** Replicates entries; without entries it is a heartbeat. */
export interface AppendRequest extends FromLeader {
  readonly kind: 'append-request';
  readonly entries: readonly Entry[];
}

/**
 * A piece of the entry behind `prevIndex`, which is too large to travel at once over the link as it is (R17). Pieces come in
 * order; the last one makes it an {@link AppendRequest} with that entry, the others are heartbeats.
 */
export interface AppendPart extends FromLeader {
  readonly kind: 'append-part';
  readonly entries: readonly [EntryPart];
}

export interface EntryPart {
  /** Where it begins in the entry's frame. */
  readonly offset: number;
  /** Size of the whole frame. */
  readonly entrySizeBytes: number;
  readonly frame: Buffer;
}

export interface AppendResponse extends Routed {
  readonly kind: 'append-response';
  readonly success: boolean;
  /**
   * On success: everything through here matches the leader's log *and* is durable here (R02).
   * On refusal: the prevIndex that was refused, so that the leader knows a late refusal.
   */
  readonly matchIndex: number;
  /**
   * On refusal: the follower's term at min(prevIndex, lastIndex), and the first index of that term above its commit
   * index, so that one round skips one term (R16).
   */
  readonly conflictTerm: number;
  readonly conflictFirstIndex: number;
  readonly lastIndex: number;
  /** Null: of a version that neither says it nor takes entries in parts. */
  readonly sentBytes: number | null;
  readonly sentAtMs: number;
  readonly readRound: number;
  /** 0 = this replica takes part. Else the number of its recovery (R22, R23). */
  readonly recovery: number;
  /** It recovers, but remembers its votes: what it acknowledges counts (R23). After a lost disk it does not (R22). */
  readonly logUnverified: boolean;
}

/** A recovering replica takes part again: it holds a committed entry that was proposed after it was seen so (R22, R23). */
export interface Admission extends Routed {
  readonly kind: 'admission';
  /** Echoed from the replica's answers: an admission is of no use to a later recovery. */
  readonly recovery: number;
  readonly index: number;
}

/** "Campaign now": the leader hands over (R11). */
export interface TimeoutNow extends Routed {
  readonly kind: 'timeout-now';
}

export type Message =
  VoteRequest | VoteResponse | AppendRequest | AppendPart | AppendResponse | Admission | TimeoutNow;

/**
 * Asks for one block of the receiver's state (R14), or for a piece of it. The first block, 0, begins the transfer.
 */
export interface StateRequest extends Routed {
  readonly kind: 'state-request';
  /** Chosen by who asks; another one begins anew. */
  readonly transfer: number;
  readonly block: number;
  /** Bytes of the block that came already. */
  readonly offset: number;
  /** As many more at most, as heartbeats wait behind them (R17). */
  readonly sizeBytesMax: number;
}

/** The answer to a {@link StateRequest}. */
export interface StateBlock extends Routed {
  readonly kind: 'state-block';
  readonly transfer: number;
  readonly block: number;
  /** `more`: a block; `end`: there was none left; `unknown`: the sender does not know this transfer any more. */
  readonly outcome: 'more' | 'end' | 'unknown';
  /** Of the whole block. */
  readonly blockSizeBytes: number;
  /** Where in the block `body` begins. */
  readonly offset: number;
  /** Empty unless the outcome is `more`. */
  readonly body: Buffer;
}

/** What drivers say to each other past their cores: it is bytes of state, and decides nothing. */
export type StateMessage = StateRequest | StateBlock;

/** Everything that travels between replicas. */
export type PeerMessage = Message | StateMessage;

/** What a leader can be asked to do with the members of its group; one at a time. */
export type MemberChange =
  /** A new replica: a learner until it has caught up. */
  | { readonly kind: 'add'; readonly id: NodeId; readonly address: string }
  | { readonly kind: 'remove'; readonly id: NodeId }
  /** The successor of a lost machine goes on as the same replica, at another address. */
  | { readonly kind: 'replace'; readonly id: NodeId; readonly address: string };

/** Everything that can happen to a replica. */
export type Input =
  | { readonly kind: 'tick' }
  | { readonly kind: 'message'; readonly message: Message }
  /** The leader's next entry: sealed by the driver with index = lastIndex + 1 and the current term (asserted). */
  | { readonly kind: 'propose'; readonly entry: Entry }
  /**
   * The appends of an earlier step, and all disk work of the steps before it, are durable. `throughIndex` is the index
   * of the last of these appends, `term` the core's term right after that step: together they tell a late sync from
   * one of a tail rewritten in the meantime (R02).
   */
  | { readonly kind: 'synced'; readonly throughIndex: number; readonly term: number }
  /** The connection to a peer broke. From the leader it is a hint to ask for a pre-vote at once. */
  | { readonly kind: 'peer-lost'; readonly peer: NodeId }
  /** A fresh connection to a peer, which may be a new process: nothing of before is under way or certain. */
  | { readonly kind: 'peer-connected'; readonly peer: NodeId }
  /** Whether this replica may vote and be counted (R22), as its peers know it. False begins a recovery. */
  | { readonly kind: 'standing'; readonly takesPart: boolean }
  /** A linearizable read; answered in `Effects.reads` with the same `id` (R10). */
  | { readonly kind: 'read'; readonly id: number }
  /** Change the members of the group; nothing happens when `RaftCore.refusalOf` has something against it (R13). */
  | {
      readonly kind: 'change-members';
      readonly change: MemberChange;
      /** Of the members that the group began with. */
      readonly addresses: ReadonlyMap<NodeId, string>;
    }
  /** Hand leadership to `target`, or to the best follower when null (R11). */
  | { readonly kind: 'transfer'; readonly target: NodeId | null };

/** The answer to a read: serve it once `index` is applied; null = not leader or lease lost, ask elsewhere. */
export interface ReadResult {
  readonly id: number;
  readonly index: number | null;
}

/**
 * What the driver must do after one step, in this order: persist `hardState` and `appends`; send `sendNow` at once;
 * send `sendAfterSync` only when that disk work is durable; apply through `committedThrough`.
 * The object is reused by the next step. The arrays are not: they may be kept, but not written to.
 */
export interface Effects {
  /** Persist before (or together with) `appends`; null = unchanged. */
  hardState: HardState | null;
  /** May replace a conflicting tail, from `appends[0].index` on. */
  appends: Entry[];
  sendNow: Message[];
  /** Votes and acknowledgements: only once everything of this step is durable. */
  sendAfterSync: Message[];
  /** Index up to which the state machine may apply; never goes back. */
  committedThrough: number;
  reads: ReadResult[];
  /** A leader admitted this replica, which had lost its disk, with the entry at this index. Else null (R22). */
  admittedAt: number | null;
  /** This replica has again whatever it may have forgotten: note it, or it recovers once more after a restart (R23). */
  remembers: boolean;
  /** The leader said that its log cannot bring this replica up to date: take over its state (R14). */
  needsInstall: boolean;
  /** Role, term or leader changed in this step. */
  roleChanged: boolean;
}
