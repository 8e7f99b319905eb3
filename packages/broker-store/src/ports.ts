import { type Allocator, type Steps, type GroupMs } from '@raftmq/base';
import { type StoredView } from '@raftmq/protocol';
import { type Entry, type LogStorage, type Membership } from '@raftmq/raft';

/**
 * An ordered key-value engine with atomic batches: RocksDB, or memory in the simulator. Keys that
 * start with 0xff 0xff belong to the engine.
 */
export interface KvEngine {
  get(key: Buffer): Promise<Buffer | null>;
  /** Visits all pairs whose key starts with `prefix`, ascending. `visit` must not throw. */
  scan(prefix: Buffer, visit: (pair: KvPair) => void): Promise<void>;
  /**
   * Returns the pairs with from <= key < before, ascending. Returns at most `countMax` pairs, and
   * stops before exceeding `bytesMax` unless the result would be empty.
   */
  range(
    from: Buffer,
    before: Buffer,
    countMax: number,
    bytesMax?: number,
  ): Promise<readonly KvPair[]>;
  /**
   * Writes atomically, even across a crash. The batch is durable after the next `flush` at latest.
   */
  write(batch: KvBatch): Promise<void>;
  /** Returns a point-in-time view. Close it before closing the engine. */
  snapshot(): KvSnapshot;
  /** Resolves when all earlier writes are durable. */
  flush(): Promise<void>;
  close(): Promise<void>;
}

export type KvSnapshot = Pick<KvEngine, 'get' | 'range' | 'close'>;

export interface KvPair {
  readonly key: Buffer;
  readonly value: Buffer;
}

export interface KvBatch {
  readonly puts: readonly KvPair[];
  readonly deletes: readonly Buffer[];
}

/** The CommitLog: the Raft log of a group, and the store of its messages. */
export interface CommitLogReader extends LogStorage {
  /** @param scratch may hold the frames of the entries, so that a long scan allocates no memory */
  read(
    fromIndex: number,
    throughIndex: number,
    bytesMax: number,
    scratch?: Buffer,
  ): readonly Entry[];
  /** Position of the first retained byte. */
  readonly firstPosition: number;
  /** Describes the entry before the first retained entry. */
  readonly base: LogBase;
  /**
   * Returns the record at `position` if it is cached, otherwise null. Do not modify the view.
   * @param memory may hold the result. With it, the page cache counts too: the segment file is read
   *   synchronously for as long as such reads are fast.
   */
  cachedRecord(position: number, sizeBytes: number, memory?: Allocator): Buffer | null;
  /**
   * Reads one record, or several contiguous records, from cache or disk; null if deleted or lost.
   * @param memory may hold the result, and is written to until the promise settles
   */
  readRecord(position: number, sizeBytes: number, memory?: Allocator): Promise<Buffer | null>;
  /**
   * Resolves when all earlier appends are fsynced, even with ASYNC_FLUSH.
   * @throws MqError DISK_FAILED, like `append`
   */
  makeDurable(): Promise<void>;
}

/** Stored data that the scrub can read from the disk and verify, a slice at a time. */
export interface Verifiable {
  /**
   * Verifies about `bytesMax` or less. Damage has the same effect as for any other reader.
   * @param cursor '' for the first slice, then `next` of the previous one. It stays valid while the
   *   data changes, and across restarts.
   * @throws if the slice cannot be read and the store cannot continue after it
   */
  verify(cursor: string, bytesMax: number): Promise<VerifiedSlice>;
}

export interface VerifiedSlice {
  /** The cursor of the next slice; null after the last one. */
  readonly next: string | null;
  readonly sizeBytes: number;
  /** The number of damaged places in the slice. */
  readonly damaged: number;
}

/** Access to the log by position, for readers that start from an index. */
export interface LogByPosition {
  readonly firstPosition: number;
  readonly endPosition: number;
  /** Index of the entry that holds the byte at `position`, which must be in the log. */
  indexAt(position: number): number;
  /** The position of an entry that is in the log. It does not read the entry, which may be damaged. */
  positionOf(index: number): number;
  /** Reads the entry that contains `position`, from cache or disk; null if it is not in the log. */
  entryAt(position: number): Promise<Entry | null>;
}

/** Receives the search terms of messages and commands. Positions never decrease. */
export interface TermSink {
  /** Adds the ID and keys of the message at `position`. The caller reuses the view. */
  message(message: StoredView, position: number): void;
  /** Adds one term of the message at `position`, from its hash. Both halves are unsigned. */
  hashed(high: number, low: number, position: number): void;
  /** Records that a command in the entry at `position` refers to this message ID. */
  messageId(messageId: string, position: number): void;
  /** Records that a command in the entry at `position` refers to these queue offsets. */
  queueRange(
    topic: string,
    queueId: number,
    fromOffset: number,
    count: number,
    position: number,
  ): void;
}

/** Some entries of one queue, as parallel arrays; entry i has offset fromOffset + i. */
export interface QueueSlice {
  readonly fromOffset: number;
  readonly count: number;
  readonly positions: readonly number[];
  readonly sizesBytes: readonly number[];
  /** Java's String.hashCode of the tag, 0 without one. */
  readonly tagHashes: readonly number[];
}

/**
 * The ConsumeQueue: per queue, a dense array of (position, size, tag hash) indexed by queue offset.
 * The tail is in memory and the rest in files of fixed-size entries. It is derived from the log:
 * crash recovery truncates it to the checkpoint and replays the log.
 */
export interface ConsumeQueueStore {
  /** Smallest offset whose message the log still holds; 0 for an unknown queue. */
  minOffset(topic: string, queueId: number): number;
  /** Offset that the next message will get; 0 for an unknown queue. */
  maxOffset(topic: string, queueId: number): number;
  /**
   * Appends an entry. `queueOffset` must equal maxOffset (asserted); lower offsets, from a replay
   * after a restart, are ignored. An empty queue may start at any offset, because the log may have
   * lost the earlier messages to retention.
   */
  append(
    topic: string,
    queueId: number,
    queueOffset: number,
    position: number,
    sizeBytes: number,
    tagHash: number,
  ): void;
  /** Like {@link append}, for consecutive entries that `writeQueueEntry` has encoded. */
  appendEncoded(topic: string, queueId: number, fromOffset: number, entries: Buffer): void;
  /** Starts an unknown queue at `offset`, also across restarts. The log has no earlier messages. */
  startAt(topic: string, queueId: number, offset: number): void;
  /** At most `countMax` entries from `fromOffset` on; fewer at the end of the queue. */
  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice;
  /** Counts the retained messages in [fromOffset, endOffset) whose tag has one of the hashes. */
  countTags(
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    tagHashes: ReadonlySet<number>,
  ): number;
  /** Everything appended before this call is durable when it resolves. */
  flush(): Promise<void>;
  /** Discards offsets from `endOffset` on. Crash recovery truncates to the checkpoint. */
  truncate(topic: string, queueId: number, endOffset: number): Promise<void>;
  /** Retention: moves minOffset past the messages below `firstPosition`, one queue per step. */
  dropBelow(firstPosition: number): Steps<void>;
  deleteTopic(topic: string): Promise<void>;
  /** Lists the topic and queue ID of every queue. */
  queues(): Iterable<readonly [topic: string, queueId: number]>;
  /** Whether the startup found that a file before the queue's first file may have been lost. */
  mayLackFirstFile(topic: string, queueId: number): boolean;
  close(): Promise<void>;
}

/** The state machine's tables at one applied index. */
export interface Checkpoint {
  readonly appliedIndex: number;
  /** Row by key; keys are `<table>/<name…>`. */
  readonly rows: ReadonlyMap<string, Buffer>;
  /**
   * Set if the rows come from an installed snapshot and nothing has been saved since. The
   * ConsumeQueue files then lack messages at or below the applied index.
   */
  readonly installed?: InstalledAt;
}

/** Describes the entry at the applied index of an installed snapshot. */
export interface InstalledAt {
  /** 0 if it is unknown. */
  readonly term: number;
  readonly storeTimestampMs: GroupMs;
}

/** A saved state that can be exported as a snapshot and replaced by a snapshot (R14). */
export interface PortableState {
  /** Applied index of the saved rows, 0 without any. */
  savedIndex(): Promise<number>;
  /**
   * Returns a point-in-time view of the saved state, including cold rows; null if there is none.
   */
  snapshot(): Promise<StateSnapshot | null>;
  /**
   * Durably replaces all rows with those of a snapshot. After an interruption,
   * {@link StateStore.load} finds no state.
   */
  replace(
    appliedIndex: number,
    installed: InstalledAt,
    rows: AsyncIterable<readonly KvPair[]>,
  ): Promise<void>;
}

export interface StateSnapshot {
  readonly appliedIndex: number;
  /** Returns the next rows, about `bytesMax` or one larger row; an empty array at the end. */
  next(bytesMax: number): Promise<readonly KvPair[]>;
  close(): Promise<void>;
}

/** The compaction point of a log: describes the last entry before the first retained entry. */
export interface LogBase {
  /** 0, like the other numbers, if the log was never compacted. */
  readonly index: number;
  readonly term: number;
  /** Position after that entry. */
  readonly endPosition: number;
  readonly storeTimestampMs: GroupMs;
  /** The membership at that entry; null if no membership entry precedes it. */
  readonly membership: Membership | null;
}

/** The rows changed since the last save. A key is in `puts` or in `deletes`, never in both. */
export interface RowChanges {
  readonly puts: ReadonlyMap<string, Buffer>;
  readonly deletes: ReadonlySet<string>;
}

/** A row that is stored only on disk. Keys are ASCII, so string order equals byte order. */
export interface ColdRow {
  readonly key: string;
  readonly value: Buffer;
}

/**
 * Stores checkpoints: the rows and the applied index always change atomically (R19). Rows are also
 * kept in memory and are loaded at startup; cold rows are read from disk on demand. After a crash
 * during a save, cold rows may be ahead of the applied index. Replaying the log must therefore
 * repeat the same puts and deletes, and keys are never reused.
 */
export interface StateStore {
  /** The last saved state without its cold rows; appliedIndex 0 and no rows when there is none. */
  load(): Promise<Checkpoint>;
  save(appliedIndex: number, rows: RowChanges, cold: RowChanges): Promise<void>;
  coldGet(key: string): Promise<Buffer | null>;
  /**
   * Returns the cold rows with from <= key < before, ascending, with limits as in `KvEngine.range`.
   */
  coldRange(
    from: string,
    before: string,
    countMax: number,
    bytesMax?: number,
  ): Promise<readonly ColdRow[]>;
  /** Makes the last save durable. Call before deleting log entries that the save covers. */
  flush(): Promise<void>;
  close(): Promise<void>;
}
