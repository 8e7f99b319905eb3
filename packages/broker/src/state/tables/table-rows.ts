import {
  checkFormatVersion,
  FORMAT_VERSION_MIN,
  FORMAT_VERSION_UNSET,
  type GroupMs,
} from '@raftmq/base';
import {
  BinaryReader,
  BinaryWriter,
  OffsetRanges,
  openRow,
  QueueChanges,
  rowVersion,
  writeGroup,
  writeTopic,
} from '@raftmq/broker-store/schema';
import { isGroupTopic } from '@raftmq/protocol';
import { type GroupConfig, type TopicConfig } from '../../messaging.js';
import { type LeaseSequence } from '../deliveries/delivery.js';
import { GroupDeliveries } from '../deliveries/group-deliveries.js';
import { type CopyProgressRow } from './copy-progress-row.js';
import { nameSalt } from './id-table.js';

/** An in-memory row of the state. It is encoded for checkpoints and the state digest. */
export interface Row {
  readonly key: string;
  /** Already in the list of changed rows. */
  changed: boolean;
  encode(): Buffer;
}

/** One queue of a topic: its offset range, and a rolling checksum of its messages. */
export class QueueRow implements Row {
  readonly key: string;
  readonly topic: string;
  readonly queueId: number;
  changed = false;
  /** Whether messages arrived since the last {@link Tables.takeEffects}. */
  arrived = false;
  /** Offset that the next message gets. */
  endOffset = 0;
  /** Messages below this offset were deleted by a purge or by per-topic retention. */
  startOffset = 0;
  /** The log position of the command that last advanced `startOffset`. */
  trimPosition = 0;
  #checksumA = 0x811c9dc5;
  #checksumB = 0x9e3779b9;

  constructor(topic: string, queueId: number) {
    this.key = `queue/${topic}/${queueId}`;
    this.topic = topic;
    this.queueId = queueId;
  }

  /** Adds a message to the checksum, which covers its position, size, tag hash and offset. */
  append(position: number, sizeBytes: number, tagHash: number): void {
    const low = position | 0;
    const high = (position / 0x1_0000_0000) | 0;
    let a = Math.imul(this.#checksumA ^ low, 0x01000193) ^ sizeBytes;
    a = Math.imul(a ^ (a >>> 15) ^ high, 0x85ebca6b);
    let b = Math.imul(this.#checksumB ^ tagHash, 0xc2b2ae35) ^ (this.endOffset | 0);
    b = Math.imul(b ^ (b >>> 13) ^ low, 0x27d4eb2f);
    this.#checksumA = (a ^ (a >>> 16)) >>> 0;
    this.#checksumB = (b ^ (b >>> 16)) >>> 0;
    this.endOffset++;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.endOffset);
    writer.varint(this.#checksumA);
    writer.varint(this.#checksumB);
    if (this.startOffset > 0) {
      writer.varint(this.startOffset);
      writer.varint(this.trimPosition);
    }
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.endOffset = reader.varint();
    this.#checksumA = reader.varint();
    this.#checksumB = reader.varint();
    if (reader.remainingBytes > 0) {
      this.startOffset = reader.varint();
      this.trimPosition = reader.varint();
    }
    reader.finish();
  }
}

/** A topic with its queues. */
export class TopicRow implements Row {
  readonly key: string;
  changed = false;
  config: TopicConfig;
  /** The index of the entry that created the topic. It distinguishes recreated topics. */
  readonly epoch: number;
  /** The store timestamp of that entry, or of the first `set-format` command if that is later. */
  createdAtMs: GroupMs = 0;
  /** By queue id; holes for queues without a message. */
  readonly queues: (QueueRow | undefined)[] = [];
  /** For a dead-letter topic, the offsets of the dead letters that were resent or discarded. */
  readonly resolved = new OffsetRanges();
  /** Those among {@link resolved} that were discarded. */
  readonly discarded = new OffsetRanges();
  /** For a FIFO or MIXED topic, the history of its queue count. */
  readonly queueChanges = new QueueChanges();
  /** The progress of the copies into the topic, by `copyProgressName`. */
  readonly copies = new Map<string, CopyProgressRow>();
  /** Separates this topic's message ids from those of other topics in the deduplication window. */
  readonly idSalt: number;

  constructor(config: TopicConfig, epoch: number) {
    this.key = `topic/${config.name}`;
    this.idSalt = nameSalt(config.name);
    this.config = config;
    this.epoch = epoch;
  }

  /**
   * The number of queues that may hold messages. Queues from `config.queues` on are being removed:
   * they are still read, but accept no new messages.
   */
  get readQueues(): number {
    return Math.max(this.minReadQueues, this.queues.length);
  }

  /** The log position of the last command that deleted messages; 0 if there was none. */
  get trimPosition(): number {
    return this.queues.reduce((last, queue) => Math.max(last, queue?.trimPosition ?? 0), 0);
  }

  /** Whether its messages can be in `put-timer` and `put-half` commands. */
  get mayHavePending(): boolean {
    const { type, name } = this.config;
    return this.storedCopies > 1 || type === 'MIXED' || isGroupTopic(name);
  }

  /** How often the log has each message. A delayed or transactional one is also in its command. */
  get storedCopies(): number {
    return this.config.type === 'DELAY' || this.config.type === 'TRANSACTION' ? 2 : 1;
  }

  /** The number of queues that remain after the others are consumed. */
  get minReadQueues(): number {
    return this.config.minReadQueues ?? this.config.queues;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.epoch);
    writeTopic(writer, this.config);
    this.resolved.write(writer);
    this.queueChanges.write(writer);
    this.discarded.write(writer);
    writer.varint(this.createdAtMs);
    return writer.finish();
  }
}

/** A consumer group. */
export class GroupRow implements Row {
  readonly key: string;
  changed = false;
  config: GroupConfig;
  /** The index of the entry that created the group. It distinguishes recreated groups. */
  readonly epoch: number;
  readonly deliveries: GroupDeliveries;

  constructor(config: GroupConfig, epoch: number) {
    this.key = `group/${config.name}`;
    this.deliveries = new GroupDeliveries(config.name);
    this.config = config;
    this.epoch = epoch;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writeGroup(writer, this.config);
    writer.varint(this.epoch);
    return writer.finish();
  }
}

/**
 * Singleton values: the format version, the last lease id and the secret that signs receipt
 * handles. The version byte of this row is the format version, so older builds refuse the state.
 */
export class SharedRow implements Row, LeaseSequence {
  readonly key = 'shared/values';
  changed = false;
  formatVersion = FORMAT_VERSION_UNSET;
  lastLeaseId = 0;
  secret: Buffer | null = null;
  /**
   * Set from a skipped tombstone until the last entry that may depend on the lost one: the position
   * of the tombstone, and the term of that entry.
   */
  skipped: { readonly position: number; readonly throughTerm: number } | null = null;

  take(): number {
    return ++this.lastLeaseId;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(this.formatVersion);
    writer.varint(this.lastLeaseId);
    writer.bytes(this.secret ?? Buffer.alloc(0));
    if (this.skipped !== null) {
      writer.varint(this.skipped.position);
      writer.varint(this.skipped.throughTerm);
    }
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = new BinaryReader(row, 0, row.length, `row ${this.key}`);
    this.formatVersion = reader.byte();
    // A checkpoint can be older than the `set-format` command that gave the directory its version.
    if (this.formatVersion > FORMAT_VERSION_MIN)
      checkFormatVersion('the state of this broker group', this.formatVersion);
    this.lastLeaseId = reader.varint();
    const secret = reader.bytes();
    this.secret = secret.length === 0 ? null : secret;
    if (reader.remainingBytes > 0)
      this.skipped = { position: reader.varint(), throughTerm: reader.varint() };
    reader.finish();
  }
}
