/*
 * @raftmq/raft: Raft consensus for one broker group. It knows nothing about topics or messages.
 *
 *   core/     the algorithm: leader election, log replication, ReadIndex, membership change
 *   driver/   runs the core: group commit, applying entries, InstallSnapshot
 *   log/      durable term, vote and crash detection
 *   tcp/      the transport between replicas
 *   ports.ts  the interfaces that the broker implements: log, state machine, snapshots
 *
 * Invariant: every replica applies the same committed entries in the same order. The broker and the
 * simulator create one RaftDriver per replica.
 */

export { type ChangeRefusal } from './core/changes.js';
export { raftCoreSettings, type RaftCoreConfig } from './core/config.js';
export {
  ENTRY_HEADER_SIZE_BYTES,
  ENTRY_SIZE_BYTES_MAX,
  entryEnd,
  entryType,
  isAfterLoss,
  readEntry,
  readEntryHeader,
  sealEntry,
  type Entry,
  type EntryHeader,
  type EntryId,
} from './core/entry.js';
export {
  decodeMembership,
  encodeMembership,
  membershipAfter,
  MEMBERSHIP_SIZE_BYTES_MAX,
  membershipThrough,
  canRecoverLog,
  namedMembers,
  raftAddressOf,
  slaveOf,
  type Member,
  type Membership,
} from './core/membership.js';
export { isPromotedSince, nextEpochTerm } from './core/epoch.js';
export { type PromotionRefusal } from './core/pair.js';
export { type PeerStatus, type SlowFollower } from './core/raft-core.js';
export {
  type HardState,
  type MemberChange,
  type Message,
  type NodeId,
  type PeerMessage,
  type RecoveryKind,
} from './core/types.js';
export {
  type DamagedRange,
  type HardStateStore,
  type LogStorage,
  type Proposal,
  type RejectReason,
  type RepairableLog,
  type RoleStatus,
  type SealContext,
  type StateInbox,
  type ReplicaStateStore,
  type StateMachine,
  type StateReader,
  type StateSource,
  type Transport,
  type TransportReceiver,
} from './ports.js';
export { GroupClock } from './driver/group-clock.js';
export { type LeaderChange, type LeaderChangeStore } from './driver/leader-history.js';
export { isTombstone, recordsTermOf, sealTombstone, type LossFacts } from './core/tombstone.js';
export { type LogCopy, type RepairStatus } from './driver/log-repair.js';
export { RaftDriver } from './driver/raft-driver.js';
export { type RaftStatus } from './driver/raft-driver-options.js';
export {
  isPairRole,
  raftDriverConfig,
  raftDriverSettings,
  type RaftDriverConfig,
} from './driver/settings.js';
export { type SlaveOutcome } from './driver/slave-acks.js';
export { WitnessDriver } from './driver/witness-driver.js';
export { FileWitnessStore } from './log/file-witness-store.js';
export { BootManifest } from './log/boot-manifest.js';
export { forceMembership } from './log/force-membership.js';
export { isDismissed, PeerRegistry, type PeerRegistryOptions } from './log/peer-registry.js';
export { FileHardStateStore } from './log/file-hard-state-store.js';
export { messageSizeBytes } from './tcp/codec.js';
export { type HelloGuard } from './tcp/hello.js';
export { TcpTransport } from './tcp/tcp-transport.js';
export { raftMetrics } from './driver/metrics.js';
export { REBUILD_ADVICE } from './log/rebuild-advice.js';
export { REPORTS_VERSION } from './tcp/reports.js';
