export {
  type AckTarget,
  type DeliveredMessage,
  type GroupConfig,
  type OffsetQuery,
  type PublishMessage,
  type ReceiveRequest,
  type ResetTarget,
  type SendResult,
  type TopicConfig,
} from './messaging.js';
export {
  type SyncMetadataResponse,
  type SyncMetadataRequest,
} from './cluster/metadata/metadata-exchange.js';
export { MetadataSync } from './cluster/metadata/metadata-sync.js';
export { ownersOf, type PlacementSources } from './api/common/message-owners.js';
export { ArchiveTier } from './archive/bucket/archive-tier.js';
export { BucketScrub } from './archive/bucket/bucket-scrub.js';
export { ObjectHealth } from './archive/bucket/object-health.js';
export { RemoteArchive } from './archive/bucket/remote-archive.js';
export { NextOffsets, RecordsProposer } from './leader/common/proposals.js';
export { Archiver } from './archive/write/archiver.js';
export { selectRecords } from './archive/write/select-records.js';
export { MessagingService } from './leader/messaging-service.js';
export { messagingServiceSettings, type MessagingServiceSettings } from './leader/settings.js';
export { producerGroupOf, type ProducerLink } from './leader/transactions/producers.js';
export { type DeliveryGrant, type DeliveryOutcome } from './state/deliveries/delivery.js';
export { isExcludedBy } from './cluster/replicas/exclusion.js';
export { FailoverCheck } from './cluster/replicas/failover-check.js';
export { MemberReports, replicaReport } from './cluster/replicas/member-reports.js';
export { GroupRecovery } from './cluster/replicas/group-recovery.js';
export { witnessReports } from './witness/report.js';
export { PairChanges, type PairChangesOptions } from './cluster/replicas/pair-changes.js';
export { ArchiveSync } from './archive/archive-sync.js';
export { archivedAt } from './archive/fetch/inventory.js';
export { type ArchivePeers, type ArchiveSyncOptions } from './archive/fetch/options.js';
export { RetentionGuard } from './leader/retention/retention-guard.js';
export { SnapshotWriter } from './maintenance/damage/snapshot-writer.js';
export { HANGING_MS } from './maintenance/health/disk-findings.js';
export { DiskWatermark } from './maintenance/health/disk-watermark.js';
export { LiveSettings } from './config/live-settings.js';
export {
  openRetention,
  openRetentionInputs,
  type Retention,
  type RetentionInputs,
} from './node/open-retention.js';
export { StorageFaults } from './maintenance/damage/storage-faults.js';
export { Checkpoints } from './state/checkpoints.js';
export {
  decodeCommand,
  encodeCommand,
  isCommandMagic,
  type ChangeInvisibleResult,
  type Command,
  type DeliveryName,
} from './state/commands/index.js';
export { RecentSends } from './state/recent-sends.js';
export { openBrokerState } from './state/recovery.js';
export { stateSettings, type StateSettings } from './state/settings.js';
export { type BrokerStateMachine } from './state/state-machine.js';
export { type MetadataTable } from './state/tables/metadata-table.js';
export { type TimerSettings } from './leader/timers/settings.js';
export { brokerSettings } from './config/settings.js';
export { openApis } from './node/apis.js';
export { RemotingApi } from './api/remoting/remoting-api.js';
export { peerHandlers } from './api/grpc/peer-service.js';
export { type RemotingServices } from './api/remoting/call.js';
export { ORDERLY_LOCK_LIMITS, OrderlyLocks } from './cluster/peers/orderly-locks.js';
export { PEER_SERVICE } from './cluster/peers/peer-calls.js';
export { MessageQueries } from './leader/query/message-queries.js';
export { INTERNAL_CALLER } from '@raftmq/auth';
export { RocketMqLink } from './cluster/nameservers/rocketmq-link.js';
export { startGroupClock } from './state/start-clock.js';
