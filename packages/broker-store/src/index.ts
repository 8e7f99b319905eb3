/*
 * @raftmq/broker-store: the storage engine for the data directory of one broker.
 *
 *   commitlog/         the CommitLog, which is also the Raft log; crash recovery
 *   archive/           compressed, immutable files with the older messages
 *   consumequeue/      the ConsumeQueue, which maps queue offsets to log positions
 *   messageindex/      lookup by message ID and key (RocketMQ's IndexFile)
 *   state-store/, kv/  checkpoints of the state machine, in RocksDB
 *   install/           the files of a snapshot install (InstallSnapshot)
 *   backup/            backup and restore
 *   s3/                the S3 client of backups and of the archive, loaded on demand
 *
 * Invariant: the CommitLog is the source of truth. The indexes and the checkpoint are derived from
 * it, and a snapshot replaces the part that retention has deleted.
 *
 * The broker opens these stores at startup; the CLI uses backup and restore.
 */

export {
  type ArchiveBucket,
  type ArchiveCatalog,
  type ArchivedQueue,
  type ArchivedRecord,
  type ArchiveExtent,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchiveJob,
  type ArchivePart,
  type ArchiveReader,
  type ArchiveSink,
  type LiveTopic,
  type PositionRange,
  type RunArchiveJob,
  type SuspectMarks,
} from './archive/ports.js';
export { PartialRunError } from './archive/archive-reads.js';
export { SupersededFiles } from './archive/superseded-files.js';
export { ARCHIVE_STORE_LIMITS, ArchiveStore } from './archive/archive-store.js';
export { JOB_TABLE_BYTES_MAX, WRITE_LIMITS } from './archive/data-builder.js';
export { ArchiveInputError } from './archive/input-error.js';
export { mayBePending } from './archive/live-commands.js';
export { writeArchiveFile } from './archive/write-archive-file.js';
export { isInBucket } from './archive/ports.js';
export { CacheBudget } from './archive/cache.js';
export { isLocation } from './archive/file-info.js';
export { FileIndex } from './archive/file-index.js';
export { hasRecords } from './archive/data-format.js';
export { readDataPart, type DataDamage, type ReadCopy } from './archive/data-reader.js';
export { chunksOf, matchesPart } from './archive/part.js';
export { MissingBlock, type PeerSource } from './archive/part-repair.js';
export { diskBackupStore, type BackupStore } from './backup/backup-store.js';
export { ArchivedTopic } from './backup/archived-topic.js';
export { type TopicSource } from './backup/topic-source.js';
export { BackupTopic } from './backup/backup-topic.js';
export { checkBackup } from './backup/check-backup.js';
export { ElectionFile } from './election-file.js';
export { FaultFile, type FaultRecord } from './fault-file.js';
export { ReadFailure, type DerivedStore } from './read-failure.js';
export {
  archiveBytesOf,
  backupBytesOf,
  generationAt,
  listGenerations,
  type BackupManifest,
  type Generation,
} from './backup/manifest.js';
export { dataIn, restoreBackup } from './backup/restore-backup.js';
export { readRestoredBackupId } from './backup/restored.js';
export { expireGenerations } from './backup/retention.js';
export { takeBackup } from './backup/take-backup.js';
export { CommitLog, type CommitLogOptions } from './commitlog/commit-log.js';
export { SEGMENT_HEAD_SIZE_BYTES } from './commitlog/segment-head.js';
export { commitLogSettings } from './commitlog/settings.js';
export {
  FileConsumeQueueStore,
  type FileConsumeQueueStoreOptions,
  type JournalLimits,
} from './consumequeue/consume-queue-store.js';
export { QUEUE_ENTRY_SIZE_BYTES, writeQueueEntry } from './consumequeue/entry-layout.js';
export {
  sharedBackupIndex,
  createIdentity,
  DataFormat,
  readIdentity,
  type Identity,
} from './identity.js';
export { type InstallGuard, InstallInbox } from './install/install-inbox.js';
export { type LocalSnapshot } from './install/local-snapshot.js';
export { SavedStateSource } from './install/saved-state-source.js';
export { MemoryKvEngine } from './kv/memory-engine.js';
export { openRocksDb, WRITE_BUFFER_MAX_BYTES } from './kv/rocksdb-engine.js';
export {
  type Checkpoint,
  type ColdRow,
  type CommitLogReader,
  type InstalledAt,
  type KvBatch,
  type KvEngine,
  type KvPair,
  type LogByPosition,
  type PortableState,
  type ConsumeQueueStore,
  type QueueSlice,
  type RowChanges,
  type StateSnapshot,
  type StateStore,
  type TermSink,
  type Verifiable,
  type VerifiedSlice,
} from './ports.js';
export { isS3Endpoint } from './s3/config.js';
export { S3Bucket } from './s3/s3-bucket.js';
export { S3Store } from './s3/s3-store.js';
export { ScrubFile, type ScrubPass, type ScrubProgress } from './scrub-file.js';
export { KvStateStore } from './state-store/kv-state-store.js';
export { MessageIndex } from './messageindex/message-index.js';
export {
  keyTerm,
  messageIdTerm,
  hashKey,
  hashMessageId,
  queueRangeTerm,
  STRIPE_SIZE_BYTES,
  type Term,
} from './messageindex/term-collector.js';
export {
  markSuperseded,
  setAsideSuperseded,
  storedNodeId,
  supersededDirectories,
} from './superseded.js';
export { checkDetachable, detachCopy } from './backup/detach-copy.js';
export {
  hasMoved,
  HOST_FILE_NAME,
  hostFile,
  hostLocationOf,
  type HostLocation,
  type HostRecord,
} from './host-file.js';
export { markedNameConflict, markNameConflict, NAME_CONFLICT_FILE_NAME } from './name-conflict.js';
export { EXCLUDED_FILE_NAME, isMarkedExcluded, markExcluded } from './excluded.js';
export { type SegmentRange } from './commitlog/segment-list.js';
export { TermHash } from './messageindex/term-hash.js';
export { requireSupportedData } from './install/stored-format.js';
export {
  UNSAVED_SETTINGS_FILE_NAME,
  unsavedSettingsFile,
  type UnsavedSettings,
} from './unsaved-settings-file.js';
