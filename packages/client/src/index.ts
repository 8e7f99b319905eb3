/*
 * `@raftmq/client`: producers, consumers and the admin client for applications. Producers and
 * consumers speak the RocketMQ 5 gRPC protocol; `AdminClient` speaks RaftMQ's admin API. Delivery
 * is at least once, and operations fail with an `MqError`. Everything exported here is public API
 * and must have TSDoc. Tools in this repository may also import `internal.ts`.
 */
export { type AccessApi } from './admin/access-api.js';
export {
  type AccessCheck,
  type AccessReport,
  type AclAction,
  type AclEntry,
  type AclEntryInput,
  type AclRevocation,
  generatePassword,
  type Identity,
  type NewUser,
  type PasswordKeys,
  type ReplicaKeys,
  type Role,
  roleEntries,
  ROLES,
  type RoleScope,
  type UserInfo,
  type UserType,
  type UserUpdate,
} from './admin/access-model.js';
export { type AdminClientOptions, requireComplete } from './admin/admin-calls.js';
export { AdminClient } from './admin/admin-client.js';
export {
  type BrokerGroupsApi,
  type DecommissionOptions,
  type DrainResult,
  type TransferLeadershipOptions,
} from './admin/broker-groups-api.js';
export {
  type ClientsApi,
  type ListClientsOptions,
  type MemberOptions,
  type MemberStack,
  type VerifiedMessage,
  type VerifyMessageOptions,
} from './admin/clients-api.js';
export {
  type ClusterApi,
  type DiagnoseOptions,
  type FinalizeUpgradeOptions,
  type FormatChange,
  type RaftStatusOptions,
} from './admin/cluster-api.js';
export { type NodeDebugInfo } from './admin/debug-nodes.js';
export { type ReplicaVersions, type UpgradeStatus, type WitnessVersions } from './admin/upgrade.js';
export {
  type DeliveryOutcomes,
  type GroupDiagnosis,
  type GroupDiagnosisCode,
  type OpenMessage,
} from './admin/group-diagnosis.js';
export {
  type ClusterHistory,
  type ClusterStats,
  type HistoryOptions,
  type HistorySample,
  type ConsumerGroupDetail,
  type ConsumerGroupSummary,
  type FreshnessOptions,
  GROUP_SORTS,
  type InspectGroupOptions,
  type PartialResult,
  type QueueProgress,
  type SummarizeGroupsOptions,
  type SummarizeTopicsOptions,
  type SummaryOptions,
  type SummaryPage,
  TOPIC_SORTS,
  type TopicDetail,
  type TopicSummary,
  type TrafficStats,
} from './admin/summary-model.js';
export { type ConnectedClient, type ConnectedClients } from './admin/connected-clients.js';
export {
  type ConsumerGroupsApi,
  type DeletedOffset,
  type DeleteOffsetsOptions,
  type QueueHead,
  type QueueHeads,
  type ResetOffsetsOptions,
  type RetryNowOptions,
  type SkipResult,
} from './admin/consumer-groups-api.js';
export { type Lane } from './admin/lane-model.js';
export {
  type CloseLaneOptions,
  type LaneComparison,
  type LaneList,
  type LaneOptions,
  type LanesApi,
} from './admin/lanes-api.js';
export {
  type DeadLettersApi,
  type ListDeadLettersOptions,
  type PageDeadLettersOptions,
  type ResendDeadLettersOptions,
} from './admin/dead-letters-api.js';
export {
  type DeadLetterCount,
  type DeadLetterCounts,
  type DeadLetterPage,
  type DeadLetterReason,
  type DeadLetterReasons,
  type DeadLetterRef,
  type DeadLetterSelection,
  type DiscardResult,
} from './admin/dead-letter-model.js';
export {
  type DelayedMessage,
  type DelayedMessagePage,
  type DelayedMessageRef,
  type DelayedMessagesApi,
  type ListDelayedMessagesOptions,
} from './admin/delayed-messages-api.js';
export {
  type ListLiteTopicsOptions,
  type LiteTopicInfo,
  type LiteTopicPage,
  type LiteTopicsApi,
} from './admin/lite-topics-api.js';
export { type CopiesApi } from './admin/copies-api.js';
export {
  type AppendRecordsOptions,
  type BrokerGroupQueues,
  type CopyProgress,
  type PendingTimer,
  type QueueOffset,
  type ReadRecordsOptions,
  type RecordPage,
  type TimerName,
  type TopicQueues,
} from './admin/copies-model.js';
export {
  type Diagnosis,
  ELECTION_CAUSES,
  type ElectionCause,
  type Finding,
  type LeaderChange,
} from './admin/diagnosis.js';
export { FINDING_PARAMETERS, type FindingCode, type HealthFinding } from '@raftmq/protocol';
export { type NodeFacts, type NodeInfo } from './admin/nodes.js';
export {
  type ConsumeStatus,
  type FindByIdOptions,
  type FindByKeyOptions,
  type FoundMessage,
  type FoundMessages,
  type FoundState,
  type ListMessagesOptions,
  type MessageTrace,
  type ScanMessagesOptions,
  type ScanResult,
  type SkippedBodies,
  type SearchMessagesOptions,
  type TraceEvent,
  type TraceEventKind,
  type TraceMessageOptions,
} from './admin/message-model.js';
export { type TailOptions } from './admin/message-tail.js';
export { type MessagesApi, messageNotFound } from './admin/messages-api.js';
export {
  type BrokerGroupInfo,
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type DeadLetterInfo,
  type MetadataChange,
  type MissingBrokerGroup,
  type RaftGroupStatus,
  type RaftWitnessStatus,
  type RaftReplicaStatus,
  type ReplicaInfo,
  type ReplicaRole,
  type ReplicaUse,
  type ResendOutcome,
  type ResetQueue,
  type ResetTarget,
  type SubscriptionConflict,
  type TopicInfo,
  type TopicStatus,
  type TransactionInfo,
  type TransactionMessage,
  type TransactionState,
} from './admin/model.js';
export {
  type CheckStopOptions,
  type ReadArchiveOptions,
  type ReadLogOptions,
  type ReadSnapshotOptions,
  type ReplicaChangeOptions,
  type PromoteOptions,
  type Promotion,
  type Loss,
  type FindLossOptions,
  type AcceptLossOptions,
  type ReplicaProgress,
  type ReplicasApi,
} from './admin/replicas-api.js';
export {
  type ReplicaScrub,
  type ScrubDamage,
  type ScrubOptions,
  type ScrubReport,
} from './admin/scrub.js';
export {
  type AuditApi,
  type AuditEvent,
  type AuditPage,
  type AuditQuery,
  type AuditResult,
  type Refusal,
  type RefusalReport,
} from './admin/audit-api.js';
export { type MigrationApi, type MigrationState } from './admin/migration-api.js';
export {
  type ClusterMigration,
  type MigrationLease,
  type MigrationOrder,
  type MigrationPhase,
  type TopicMigration,
} from '@raftmq/protocol';
export { type Quota, type QuotaList, type QuotasApi, type QuotaUsage } from './admin/quotas-api.js';
export { UNLIMITED_RETENTION_MS, type GroupOptions, type TopicAttributes } from '@raftmq/protocol';
export { QUOTA_KINDS, QUOTA_LIMITS, type QuotaKind, type QuotaLimit } from '@raftmq/protocol';
export { type SettingValue, type SettingValues, type SettingsApi } from './admin/settings-api.js';
export {
  type PurgeTopicOptions,
  type PurgeTopicResult,
  type TopicOptions,
  type TopicRetention,
  type TopicStorage,
  type TopicsApi,
} from './admin/topics-api.js';
export {
  type ListTransactionsOptions,
  type ResumeTransactionsOptions,
  type TransactionRef,
  type TransactionsApi,
} from './admin/transactions-api.js';
export { type LiteSubscriptions } from './consumer/lite-subscriptions.js';
export { type Delivery, MessageView } from './consumer/message-view.js';
export { type OffsetPlace, type PullQueue } from './consumer/offset-calls.js';
export { PullConsumer, type PullConsumerOptions } from './consumer/pull-consumer.js';
export {
  PushConsumer,
  RejectedMessage,
  type MessageBatchListener,
  type MessageListener,
  type PushConsumerOptions,
} from './consumer/push-consumer.js';
export { SimpleConsumer, type SimpleConsumerOptions } from './consumer/simple-consumer.js';
export { type FilterInput, type SubscriptionsInput } from './consumer/subscription.js';
export { type ClientCredentials, type ClientOptions } from './options.js';
export { type DeliveryTimeInput } from './producer/delivery-time.js';
export { type MessageInput, type SendReceipt } from './producer/message.js';
export { Producer, type ProducerOptions } from './producer/producer.js';
export {
  type Transaction,
  type TransactionChecker,
  type TransactionOptions,
  type TransactionResolution,
} from './producer/transaction.js';
export { type BrokerTarget, type Route } from './route-cache.js';
export {
  type AssessOptions,
  type RecoverOptions,
  type RecoveryAssessment,
} from './admin/group-recovery.js';
export {
  type MemberReport,
  type Recovery,
  type RecoveryPlan,
  type RecoveryVerdict,
} from '@raftmq/protocol';
