import { type Clock, type Logger, type Prng, type GroupMs } from '@raftmq/base';
import { type RaftCoreConfig } from '../core/config.js';
import { type Member } from '../core/membership.js';
import { type PeerStatus, type SlowFollower, type WitnessStatus } from '../core/raft-core.js';
import { type NodeId, type RecoveryKind, type SlaveMode } from '../core/types.js';
import {
  type HardStateStore,
  type LogStorage,
  type LogVerificationStore,
  type RoleStatus,
  type ReplicaStateStore,
  type StateMachine,
  type Transport,
} from '../ports.js';
import { type GroupClock } from './group-clock.js';
import { type InstallSnapshotParts } from './install-snapshot.js';
import { type LogRepairParts, type RepairStatus } from './log-repair.js';
import { type RaftDriverConfig } from './settings.js';
import { type LeaderChangeStore } from './leader-history.js';

/** The dependencies of a driver. The driver closes only the transport. */
export interface RaftDriverOptions {
  readonly id: NodeId;
  /**
   * The initial members, used until the log has a membership entry. Empty for a joining replica.
   */
  readonly voters: readonly NodeId[];
  /** Called at startup, and whenever the members or this replica's state may have changed. */
  readonly onMembers?: (members: readonly Member[]) => void;
  /** Whether the replica starts held; see `RaftDriver.hold`. Default: false. */
  readonly isHeld?: boolean;
  /**
   * Called when the log or the state has entries that the group has lost (R35, R43). The callee must
   * set both aside, and join again. Without it, such a conflict is fatal.
   */
  readonly onSuperseded?: () => void;
  /** Called when this replica is elected although its log may lack acknowledged entries (R23). */
  readonly onPossibleLoss?: () => void;
  /** The current value of this setting, which can change at any time. Default: that of `config`. */
  readonly minInSyncReplicas?: () => number;
  /** Whether a lack of CPU time explains why the leader's writes end late (R28). Default: never. */
  readonly lacksCpu?: () => boolean;
  /**
   * Called before a leadership transfer begins, whatever its cause.
   * @returns whether the next leader should have the proposals that are queued now
   */
  readonly beforeTransfer?: () => boolean;
  /** Without it, the history of leader changes begins at startup. */
  readonly leaderChangeStore?: LeaderChangeStore;
  /** Overrides for the driver's settings and, under `core`, for the algorithm's settings. */
  readonly config: Partial<RaftDriverConfig> & { readonly core?: Partial<RaftCoreConfig> };
  /** Must be open and fully durable. */
  readonly log: LogStorage;
  /** Required with ASYNC_FLUSH: resolves when all earlier appends survive a power loss (W4). */
  readonly flush?: (() => Promise<void>) | undefined;
  readonly hardState: HardStateStore;
  /** If omitted, this replica always participates and must never lose its disk (R22). */
  readonly replicaState?: ReplicaStateStore;
  /** If omitted, acknowledged entries are assumed to survive power loss (R23). */
  readonly logVerification?: LogVerificationStore;
  /**
   * If omitted, snapshots are disabled, and a replica that falls behind compaction stays so (R14).
   */
  readonly installSnapshot?: InstallSnapshotParts;
  /** If omitted, damaged entries are neither repaired nor served to other replicas (R39). */
  readonly logRepair?: LogRepairParts;
  readonly transport: Transport;
  readonly stateMachine: StateMachine;
  readonly clock: Clock<GroupMs>;
  /** Receives group time, for a `clock` that follows it. If omitted, the machine's time is used. */
  readonly time?: Pick<GroupClock, 'observe' | 'advanceTo'>;
  readonly random: Prng;
  readonly logger: Logger;
  /**
   * Called once, when a write, an fsync or an assertion fails; the process must exit. The driver
   * then sends nothing more to peers or proposers.
   */
  readonly onFatal: (error: unknown) => void;
  /** Calls `run` once, after the events that are already due. Default: `setImmediate`. */
  readonly atTurnEnd?: (run: () => void) => void;
}

/** The status of one replica, for tools and metrics. */
export interface RaftStatus extends RoleStatus {
  readonly id: NodeId;
  readonly votedFor: NodeId | null;
  /** It leads, or has heard the leader within an election timeout. `leaderId` can be older. */
  readonly hasLeader: boolean;
  /**
   * With an unverified log and no leader, a replica may need all replicas for an election (R23).
   */
  readonly recovery: RecoveryKind;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The last index known to be durable on this replica. */
  readonly durableIndex: number;
  /** May be ahead of `durableIndex`: the others can be a majority. */
  readonly commitIndex: number;
  /** The last known commit index of the leader; 0 until one has sent it. Shows a follower's lag. */
  readonly leaderCommitIndex: number;
  readonly appliedIndex: number;
  /**
   * The last entry that the state reflects. After a snapshot install, the log has yet to receive it.
   * Null if the state is missing, or a snapshot is about to replace it.
   */
  readonly stateIndex: number | null;
  /** Snapshot bytes received so far; null if no snapshot is being installed (R14). */
  readonly installedBytes: number | null;
  /** Why the snapshot install is blocked, and the fix; null if it is not blocked. */
  readonly installObstacle: string | null;
  /** Null if the log has no known damage (R39). */
  readonly repair: RepairStatus | null;
  readonly queuedProposals: number;
  readonly queuedBytes: number;
  /** Sealed entries without an outcome. */
  readonly waitingEntries: number;
  readonly waitingReads: number;
  /** The members according to this replica's log, including learners. */
  readonly members: readonly Member[];
  /** Null if the group has no witness. It is in none of the lists of replicas. */
  readonly witness: (WitnessStatus & { readonly isConnected: boolean }) | null;
  /**
   * Whether a commit can do without the follower: `allowed` on a leader with an active witness and
   * `minInSyncReplicas` 1, and `in-use` while the witness also excludes the follower from elections.
   */
  readonly oneCopy: 'no' | 'allowed' | 'in-use';
  /** Known to a leader with a witness, and to a synchronous master; otherwise null. */
  readonly slowFollower: SlowFollower | null;
  /** The ID of the slave; null if the group is not a master-slave pair. */
  readonly slaveId: NodeId | null;
  /** This replica is a slave that has applied its whole log and has no contact with its master. */
  readonly isWithoutMaster: boolean;
  /** How this replica replicates, or would replicate, as a master; null if the group is not a pair. */
  readonly slaveMode: SlaveMode | null;
  /** This synchronous master has never had a slave, and does not wait for one. */
  readonly confirmsAlone: boolean;
  /** False while the last membership change may still be truncated. */
  readonly membersCommitted: boolean;
  readonly peersConnected: readonly NodeId[];
  /** The followers as the leader sees them; empty elsewhere. */
  readonly peers: readonly PeerStatus[];
}
