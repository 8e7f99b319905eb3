/*
 * Every kind of stored state, declared once: its key, codec and owners, and what each kind of copy
 * does with it. The broker and the backup reader share these declarations (ADR 0107).
 */

export { BinaryReader, BinaryWriter } from './binary.js';
export {
  writeStaleConsumer,
  writeSubscription,
  writeVerifiedConsumer,
  type StaleConsumer,
  type StoredSubscription,
  type StoredSubscriptions,
  type VerifiedConsumer,
} from './consumer-codecs.js';
export {
  isSameGroup,
  isSameTopic,
  readGroup,
  readLaneRule,
  readTopic,
  writeGroup,
  writeLaneRule,
  writeTopic,
  type ClusterTopic,
  type ConsumeFrom,
  type GroupConfig,
  type LaneDefinition,
  type LaneRule,
  type TopicConfig,
} from './definition-codecs.js';
export { type Kind } from './kinds.js';
export {
  endingDeletion,
  isDecodable,
  METADATA,
  metadataEntry,
  ownerKey,
  type MetadataEntry,
  type MetadataKind,
  type MetadataPath,
  type MetadataValue,
} from './metadata-kinds.js';
export {
  deletionVersion,
  isNewer,
  isSameVersion,
  lastDeletionOf,
  pendingWork,
  readRecord,
  retainsOffsets,
  VALUE_BYTES_MAX,
  writeRecord,
  type MetadataRecord,
  type MetadataVersion,
  type PendingWork,
} from './metadata-record.js';
export { OffsetRanges } from './offset-ranges.js';
export {
  DISK_RETENTIONS,
  LITE_MARK_BYTES,
  type Fence,
  type Fences,
  type Finished,
  type PlacementLists,
  type ReplicaAddress,
  type RetentionLimits,
} from './placement-codecs.js';
export { QueueChanges } from './queue-changes.js';
export {
  readDeliveryHead,
  readFileInfo,
  writeFileInfo,
  type DeliveryHead,
  type Divergence,
  type SharedValues,
  type StoredQueue,
  type StoredTopic,
} from './row-codecs.js';
export { openRow, rowVersion, type DroppedRows } from './row-format.js';
export {
  COLD_ROWS,
  queueIdOf,
  ROWS,
  timerKey,
  timerKeyFrom,
  timerOfKey,
  type RowKind,
} from './row-kinds.js';
export { type Account, type QuotaLimits, type StoredPassword } from './user-codecs.js';
