/* The interfaces of the archive (`docs/internals/formats/archive.md`). */

import { type Listeners, type Steps, type GroupMs } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type FindRange, type Found } from '../messageindex/message-index.js';
import { type Term } from '../messageindex/term-collector.js';
import { type QueueSlice, type TermSink, type Verifiable } from '../ports.js';

/** `data` has the records. `index` has the tables, and stays local when the data moves to S3. */
export type ArchivePart = 'data' | 'index';

/** A range of log positions, at entry boundaries. */
export interface PositionRange {
  readonly fromPosition: number;
  readonly endPosition: number;
}

/** An archive file as the catalog lists it. */
export interface ArchiveFileInfo extends PositionRange {
  /** Letters, digits and `-`. A name is never reused. */
  readonly name: string;
  /** The store timestamps of the first and the last entry of the range. */
  readonly fromMs: GroupMs;
  readonly throughMs: GroupMs;
  readonly data: PartInfo;
  readonly index: PartInfo;
  /** Whether messages of the range were lost, so that queue offsets can be missing. */
  readonly hasLoss: boolean;
  /** Where the bucket has both parts; '' while the replicas store the data. */
  readonly location: string;
  /** The parts whose objects at `location` are recorded as missing or damaged; absent if none is. */
  readonly damagedObjects?: readonly ArchivePart[];
}

/** Whether the bucket counts as a copy of a part. */
export function isInBucket(file: ArchiveFileInfo, part: ArchivePart = 'data'): boolean {
  return file.location !== '' && file.damagedObjects?.includes(part) !== true;
}

export interface PartInfo {
  readonly sizeBytes: number;
  /** The CRC-32 of the whole part. */
  readonly checksum: number;
}

/** One version of the replicated list of files. They cover the range in order, without gaps. */
export interface ArchiveCatalog {
  readonly startPosition: number;
  readonly endPosition: number;
  readonly files: readonly ArchiveFileInfo[];
}

/** What is kept of a topic. Nothing is kept of other topics and other epochs. */
export interface LiveTopic {
  readonly epoch: number;
  readonly isLite: boolean;
  /** By queue id; a missing one is 0. */
  readonly startOffsets: readonly number[];
  /** The commands about the topic that precede this position may be dropped. */
  readonly commandsFromPosition: number;
  /** The exceptions: earlier commands whose messages are not delivered or decided yet. */
  readonly pending?: PendingMessages | undefined;
  /** The positions of messages that the state machine dropped although the topic existed. */
  readonly dropped?: ReadonlySet<number>;
}

/** Selects commands by the due times that `ArchiveSink.command` got for them. */
export interface PendingMessages {
  /** Commands before this position may be dropped in any case. */
  readonly fromPosition: number;
  /** Those that are due at or after this time, or at one of `dueTimesMs`, are kept. */
  readonly dueFromMs: GroupMs;
  readonly dueTimesMs: ReadonlySet<number>;
}

/** What another replica has within a file: the data part of an older file, or a range of its log. */
export interface PeerInput extends PositionRange {
  /** Of the file; null for a log. */
  readonly name: string | null;
  readonly hasLoss: boolean;
}

export interface Combination {
  /** The path of a copy of the data part of `files[0]`. */
  readonly remains: string;
  /** The undamaged ranges of the log within the file, in order. */
  readonly logRanges: readonly PositionRange[];
  /** Local copies. That of a log is a segment file whose head is not used. */
  readonly peerInputs?: readonly (PeerInput & { readonly path: string })[];
  /** Omits the live records that no input has, instead of failing. An operator has accepted that. */
  readonly acceptsLoss: boolean;
}

/** The files whose data objects this replica has found damaged, until the catalog records that. */
export interface SuspectMarks {
  /** Their names. They survive a restart. */
  readonly suspects: ReadonlySet<string>;
  /**
   * Writes or deletes the mark in the background. It goes with the file, so a file without a local index
   * part gets none. A disk error is logged, and the next call writes the mark again.
   */
  markSuspect(name: string, isSuspect: boolean): void;
}

/** Describes a file to write. It is plain data, so that it can be sent to a worker thread. */
export interface ArchiveJob extends PositionRange {
  readonly name: string;
  /** `<data>/archive`. */
  readonly directory: string;
  /** Adjacent files from `fromPosition` on. The data of a file without live records is not read. */
  readonly files: readonly ArchiveFileInfo[];
  /** The segment files with the rest of the range, and the position at which each starts. */
  readonly segments: readonly { readonly path: string; readonly start: number }[];
  readonly topics: ReadonlyMap<string, LiveTopic>;
  /**
   * Makes the job replace the damaged or missing file `files[0]`. It takes each record from any input
   * that has it intact. The other `files` are within the range, and may overlap or be damaged.
   */
  readonly combine?: Combination | undefined;
  /** When its tables need this much memory, the file ends early, within the next 4 MiB of the log. */
  readonly maxTableBytes?: number | undefined;
  /** Replaces the default of `ArchiveWriteLimits.bufferBytes`. */
  readonly bufferBytes?: number;
}

/** Receives the records of a log entry that belong in the archive. A command is followed by its terms. */
export interface ArchiveSink extends TermSink {
  /** @param at the start of the record in the frame of the entry */
  queued(at: number, topic: string, queueId: number, queueOffset: number): void;
  /** @param dueMs above 0 if the command has the body of a message; see {@link PendingMessages} */
  command(at: number, topic: string, dueMs: GroupMs): void;
}

/** Selects the live records of an entry. The broker provides it, because it knows the commands. */
export type SelectRecords = (entry: Entry, topics: ArchiveJob['topics'], sink: ArchiveSink) => void;

/** Writes both parts durably. After a failure, it leaves no file. */
export type RunArchiveJob = (job: ArchiveJob) => Promise<ArchiveFileInfo>;

/** Consecutive messages of one queue in one file, or the commands about one topic. */
export interface ArchiveExtent {
  readonly topic: string;
  readonly topicEpoch: number;
  /** -1 for commands. */
  readonly queueId: number;
  readonly fromOffset: number;
  readonly count: number;
  /** The size of the records, and of their compressed blocks. */
  readonly sizeBytes: number;
  readonly storedBytes: number;
}

export interface ArchivedQueue {
  readonly topic: string;
  readonly topicEpoch: number;
  readonly queueId: number;
}

/** A message or a command, with the position and the store timestamp of its entry. */
export interface ArchivedRecord {
  readonly record: Buffer;
  readonly position: number;
  readonly storeTimestampMs: GroupMs;
  /** Equals `position` for a message. */
  readonly entryPosition: number;
}

/**
 * Reads archived records. If a method needs a part that is missing, damaged or unreachable, it throws
 * MqError ARCHIVE_UNAVAILABLE. It returns null only for what was deleted or lost.
 */
export interface ArchiveReader {
  readonly catalog: ArchiveCatalog;
  /** Like `CommitLogReader.cachedRecord`. Never throws. */
  cachedRecord(position: number, sizeBytes: number): Buffer | null;
  /**
   * Like `CommitLogReader.readRecord`: adjacent records can be in different blocks.
   * @throws PartialRunError if only some of them are deleted or lost
   */
  readRecord(position: number, sizeBytes: number): Promise<Buffer | null>;
  /** The record that starts at `position`, which may be any number. */
  recordAt(position: number): Promise<ArchivedRecord | null>;
  /** The commands of the entries that start in the range, in log order; null means all topics. */
  commands(topic: string | null, range: PositionRange): AsyncIterable<ArchivedRecord>;
  /**
   * From 1 to `countMax` entries, starting exactly at `fromOffset`, which must be live and archived.
   * A lost message has an entry whose record is null. Positions never decrease.
   */
  readQueue(queue: ArchivedQueue, fromOffset: number, countMax: number): QueueSlice;
  /**
   * The offset after the archived messages of a queue that were stored before `timeMs`; 0 if there
   * are none. Reads only index parts, so it works during an S3 outage.
   */
  offsetAt(queue: ArchivedQueue, timeMs: GroupMs): number;
  /** Like `MessageIndex.find`. Unavailable ranges count as `missingBytes`. */
  find(term: Term, range: FindRange): Promise<Found>;
  /** null if this replica lacks the index part. */
  extents(name: string): Iterable<ArchiveExtent> | null;
  /**
   * The number of commands about a topic that a job would keep of a file, and the due times of those that
   * it would keep only as pending.
   */
  liveCommands(
    name: string,
    topic: string,
    live: LiveTopic,
  ): Steps<{ count: number; dueTimesMs: number[] }>;
}

/** The archive files of one replica. A damaged part is not held, but its intact blocks are read. */
export interface ArchiveFiles extends ArchiveReader, Verifiable {
  readonly directory: string;
  /** The size of all local parts. */
  readonly sizeBytes: number;
  /** How much of `sizeBytes` the index parts take. */
  readonly indexBytes: number;
  /** Increases when a local part is added, removed, damaged or repaired. */
  readonly version: number;
  /** Every file with a local part, listed or not. A range is unknown without the index part. */
  local(): Iterable<{ readonly name: string; readonly info: ArchiveFileInfo | null }>;
  /** The local files without a usable index part, as their data parts describe them. Their checksums are 0. */
  unindexed(): ArchiveFileInfo[];
  holds(name: string, part: ArchivePart): boolean;
  isDamaged(name: string): boolean;
  /** Records damage that the caller has found. */
  markDamaged(name: string, part: ArchivePart, problem: string): void;
  /**
   * The readable files for a listed one: itself, or else adjacent older files from its start on, which
   * can end before it does.
   */
  sourcesOf(file: ArchiveFileInfo): readonly ArchiveFileInfo[];
  /** Registers the output of a job. */
  add(file: ArchiveFileInfo): Promise<void>;
  /** Verifies a copy and stores it durably, in place of a damaged part. After a failure, it is not held. */
  receive(file: ArchiveFileInfo, part: ArchivePart, chunks: AsyncIterable<Buffer>): Promise<void>;
  /** Raw bytes for a peer, a backup or an upload; null if the part is not local. */
  readPart(name: string, part: ArchivePart, at: number, bytesMax: number): Promise<Buffer | null>;
  /** Deletes one part, or both. Reads in progress complete or use the replacement. */
  remove(name: string, part?: ArchivePart): Promise<void>;
  /** Makes the deletions so far durable. Otherwise, a power loss can undo them. */
  syncRemovals(): Promise<void>;
  /** Reads exactly this range of a file that has a `location`, or rejects; null without a bucket. */
  readRemote:
    | ((file: ArchiveFileInfo, part: ArchivePart, at: number, sizeBytes: number) => Promise<Buffer>)
    | null;
  /** Called when a block from {@link readRemote} has a wrong checksum. */
  readonly onRemoteDamage: Listeners<[file: ArchiveFileInfo]>;
  close(): Promise<void>;
}

/**
 * The object store of the S3 tier. Paths are `s3://BUCKET/KEY`. A call that fails, or that `signal`
 * aborts, may still take effect.
 */
export interface ArchiveBucket {
  /** The object appears only when it is complete. */
  write(path: string, chunks: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void>;
  /** Exactly this range; null if the object does not exist, or is too short. */
  read(path: string, at: number, sizeBytes: number, signal: AbortSignal): Promise<Buffer | null>;
  /** Also frees an interrupted write. The object need not exist. */
  remove(path: string, signal: AbortSignal): Promise<void>;
  /** Rejects unless a temporary object at `path` can be written, read and deleted. */
  checkAccess(path: string, signal: AbortSignal): Promise<void>;
}
