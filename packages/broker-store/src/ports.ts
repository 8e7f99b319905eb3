import { type Steps } from '@raftmq/base';
import { type StoredView } from '@raftmq/protocol';
import { type Entry, type LogStorage, type Membership } from '@raftmq/raft';

/** A key-value engine with ordered keys and atomic batches. RocksDB in production, memory in the simulator. */
export interface KvEngine {
  get(key: Buffer): Promise<Buffer | null>;
  /** All pairs whose key starts with `prefix`, ascending. */
  scan(prefix: Buffer): AsyncIterable<KvPair>;
  /** Pairs with from <= key < before, ascending; at most `countMax`, and after the first no more than fit `bytesMax`. */
  range(
    from: Buffer,
    before: Buffer,
    countMax: number,
    bytesMax?: number,
  ): Promise<readonly KvPair[]>;
  /** All of it or nothing, even across a crash; durable after the next `flush` or by itself some time later. */
  write(batch: KvBatch): Promise<void>;
  /** The pairs as of this call, whatever is written later. To be closed before the engine is. */
  snapshot(): KvSnapshot;
  /** What was written before is durable when it resolves. */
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

/** The CommitLog: the Raft log of a group, and the one place where messages lie. */
export interface CommitLogReader extends LogStorage {
  /** Position of the first byte still held. */
  readonly firstPosition: number;
  /** What is known of the entry before the first one. */
  readonly base: LogBase;
  /** The record at `position` when memory has it (recently appended), else null. A view: do not write to it. */
  cachedRecord(position: number, sizeBytes: number): Buffer | null;
  /** The record at `position`, or several that lie back to back, from memory or disk; null when it is no longer held. */
  readRecord(position: number, sizeBytes: number): Promise<Buffer | null>;
  /**
   * Resolves when everything appended before this call would survive a power cut, also with ASYNC_FLUSH.
   * @throws MqError DISK_FAILED as `append`
   */
  makeDurable(): Promise<void>;
}

/** Access to the log by position, for those who come from an index. */
export interface LogByPosition {
  readonly firstPosition: number;
  readonly endPosition: number;
  /** Index of the entry that holds the byte at `position`, which must be in the log. */
  indexAt(position: number): number;
  /** The entry that holds the byte at `position`, from memory or disk; null when it is not, or no longer, held. */
  entryAt(position: number): Promise<Entry | null>;
}

/** Takes what messages and commands can be found by. Positions never go down. */
export interface TermSink {
  /** Every id and key of a stored message whose record lies at `position`. The view is the caller's, for the next one. */
  message(message: StoredView, position: number): void;
  /** A command in the entry at `position` names the message with this id. */
  messageId(messageId: string, position: number): void;
  /** A command in the entry at `position` is about these offsets of a queue. */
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
 * Which message lies where: per queue a dense array of (position, size, tag hash), in memory at the tail and in a file
 * of fixed entries behind. Derived from the log: never synced on its own, cut back and appended again at recovery.
 */
export interface ConsumeQueueStore {
  /** Smallest offset whose message the log still holds; 0 for an unknown queue. */
  minOffset(topic: string, queueId: number): number;
  /** Offset that the next message will get; 0 for an unknown queue. */
  maxOffset(topic: string, queueId: number): number;
  /**
   * `queueOffset` must equal maxOffset (asserted); lower ones, replayed after a restart, are ignored. An empty queue
   * may begin anywhere: what came before is no longer in the log.
   */
  append(
    topic: string,
    queueId: number,
    queueOffset: number,
    position: number,
    sizeBytes: number,
    tagHash: number,
  ): void;
  /** Lets an unknown queue begin at `offset`, also over restarts: its messages before are no longer in the log. */
  goOnAt(topic: string, queueId: number, offset: number): void;
  /** At most `countMax` entries from `fromOffset` on; fewer at the end of the queue. */
  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice;
  /** Messages with fromOffset <= offset < endOffset, as far as they are there, whose tag has one of the hashes. */
  countTags(
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    tagHashes: ReadonlySet<number>,
  ): number;
  /** Everything appended before this call is durable when it resolves. */
  flush(): Promise<void>;
  /** Forgets offsets from `endOffset` on: recovery cuts back to the checkpoint. */
  truncate(topic: string, queueId: number, endOffset: number): Promise<void>;
  /** Moves minOffset past messages below `firstPosition`, in one queue after the other. */
  dropBelow(firstPosition: number): Steps<void>;
  deleteTopic(topic: string): Promise<void>;
  /** Topic and queue id of every queue there is. */
  queues(): Iterable<readonly [topic: string, queueId: number]>;
  close(): Promise<void>;
}

/** The state machine's tables at one applied index. */
export interface Checkpoint {
  readonly appliedIndex: number;
  /** Row by key; keys are `<table>/<name…>`. */
  readonly rows: ReadonlyMap<string, Buffer>;
  /**
   * There while the rows are those that another replica gave, and nothing was saved since: the queue files lack messages
   * at or below the applied index then.
   */
  readonly installed?: InstalledAt;
}

/** What is known of the entry at the applied index of an installed state. */
export interface InstalledAt {
  readonly term: number;
  readonly storeTimestampMs: number;
}

/** A saved state that can be given to another replica, and be replaced by that of another one (R14). */
export interface PortableState {
  /** Applied index of the saved rows, 0 without any. */
  savedIndex(): Promise<number>;
  /** The saved state, cold rows included, whatever is saved later; null when there is none. */
  snapshot(): Promise<StateSnapshot | null>;
  /**
   * Puts rows of another replica in the place of all there are. Durable when it resolves; when it is interrupted nothing
   * is left that {@link StateStore.load} takes for a state.
   */
  replace(
    appliedIndex: number,
    installed: InstalledAt,
    rows: AsyncIterable<readonly KvPair[]>,
  ): Promise<void>;
}

export interface StateSnapshot {
  readonly appliedIndex: number;
  /** The next rows, about `bytesMax` or a single larger one; none behind the last one. */
  next(bytesMax: number): Promise<readonly KvPair[]>;
  close(): Promise<void>;
}

/** Where a log begins whose first entries are gone: what has to be known of the last one of them. */
export interface LogBase {
  /** 0, as the other fields, for a log that begins with its first entry. */
  readonly index: number;
  readonly term: number;
  /** Position behind that entry. */
  readonly endPosition: number;
  readonly storeTimestampMs: number;
  /** Who the replicas of the group were there; null while the log had not said so. */
  readonly membership: Membership | null;
}

/** Rows to be saved: what changed since the last time. A key is in one of the two. */
export interface RowChanges {
  readonly puts: ReadonlyMap<string, Buffer>;
  readonly deletes: ReadonlySet<string>;
}

/** A row that is not kept in memory. Keys are ASCII, so that their order is that of their bytes. */
export interface ColdRow {
  readonly key: string;
  readonly value: Buffer;
}

/**
 * Rows and the applied index, always changed together in one write batch (R19). Rows live in memory too and are loaded
 * at the start; cold rows lie on disk only and are asked for. After a crash in the middle of a save they may be ahead of
 * the applied index: applying the log from there must put and delete the same ones again, and no key is ever used twice.
 */
export interface StateStore {
  /** The last saved state without its cold rows; appliedIndex 0 and no rows when there is none. */
  load(): Promise<Checkpoint>;
  save(appliedIndex: number, rows: RowChanges, cold: RowChanges): Promise<void>;
  coldGet(key: string): Promise<Buffer | null>;
  /** Cold rows with from <= key < before, ascending; at most `countMax`, and no more than about `bytesMax` (at least one). */
  coldRange(
    from: string,
    before: string,
    countMax: number,
    bytesMax?: number,
  ): Promise<readonly ColdRow[]>;
  /** The last saved state survives a power cut once this resolves: call it before log entries behind it are dropped. */
  flush(): Promise<void>;
  close(): Promise<void>;
}
