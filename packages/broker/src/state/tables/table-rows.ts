import {
  checkFormatVersion,
  FORMAT_VERSION_MIN,
  FORMAT_VERSION_UNSET,
  type GroupMs,
} from '@raftmq/base';
import {
  OffsetRanges,
  QueueChanges,
  ROWS,
  type SharedValues,
  type StoredQueue,
  type StoredTopic,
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
export class QueueRow implements Row, StoredQueue {
  readonly key: string;
  readonly topic: string;
  readonly queueId: number;
  changed = false;
  /** Whether messages arrived since the last {@link Tables.takeEffects}. */
  arrived = false;
  endOffset = 0;
  startOffset = 0;
  trimPosition = 0;
  checksumA = 0x811c9dc5;
  checksumB = 0x9e3779b9;

  constructor(topic: string, queueId: number) {
    this.key = ROWS.key('queue', topic, String(queueId));
    this.topic = topic;
    this.queueId = queueId;
  }

  /** Adds a message to the checksum, which covers its position, size, tag hash and offset. */
  append(position: number, sizeBytes: number, tagHash: number): void {
    const low = position | 0;
    const high = (position / 0x1_0000_0000) | 0;
    let a = Math.imul(this.checksumA ^ low, 0x01000193) ^ sizeBytes;
    a = Math.imul(a ^ (a >>> 15) ^ high, 0x85ebca6b);
    let b = Math.imul(this.checksumB ^ tagHash, 0xc2b2ae35) ^ (this.endOffset | 0);
    b = Math.imul(b ^ (b >>> 13) ^ low, 0x27d4eb2f);
    this.checksumA = (a ^ (a >>> 16)) >>> 0;
    this.checksumB = (b ^ (b >>> 16)) >>> 0;
    this.endOffset++;
  }

  encode(): Buffer {
    return ROWS.encode('queue', this);
  }

  decode(row: Buffer): void {
    Object.assign(this, ROWS.decode('queue', row, this.key));
  }
}

/** A topic with its queues. */
export class TopicRow implements Row, StoredTopic {
  readonly key: string;
  changed = false;
  config: TopicConfig;
  readonly epoch: number;
  createdAtMs: GroupMs = 0;
  /** By queue id; holes for queues without a message. */
  readonly queues: (QueueRow | undefined)[] = [];
  readonly resolved = new OffsetRanges();
  readonly discarded = new OffsetRanges();
  readonly queueChanges = new QueueChanges();
  /** The progress of the copies into the topic, by `copyProgressName`. */
  readonly copies = new Map<string, CopyProgressRow>();
  /** Separates this topic's message ids from those of other topics in the deduplication window. */
  readonly idSalt: number;

  constructor(config: TopicConfig, epoch: number) {
    this.key = ROWS.key('topic', config.name);
    this.idSalt = nameSalt(config.name);
    this.config = config;
    this.epoch = epoch;
  }

  static decode(key: string, row: Buffer): TopicRow {
    const stored = ROWS.decode('topic', row, key);
    return Object.assign(new TopicRow(stored.config, stored.epoch), stored);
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
    return ROWS.encode('topic', this);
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
    this.key = ROWS.key('group', config.name);
    this.deliveries = new GroupDeliveries(config.name);
    this.config = config;
    this.epoch = epoch;
  }

  encode(): Buffer {
    return ROWS.encode('group', this);
  }
}

/** The singleton values of a broker group. */
export class SharedRow implements Row, LeaseSequence, SharedValues {
  readonly key = ROWS.key('shared/values');
  changed = false;
  formatVersion = FORMAT_VERSION_UNSET;
  lastLeaseId = 0;
  secret: Buffer | null = null;
  skipped: SharedValues['skipped'] = null;

  take(): number {
    return ++this.lastLeaseId;
  }

  encode(): Buffer {
    return ROWS.encode('shared/values', this);
  }

  decode(row: Buffer): void {
    const [formatVersion = FORMAT_VERSION_UNSET] = row;
    // A checkpoint can be older than the `set-format` command that gave the directory its version.
    if (formatVersion > FORMAT_VERSION_MIN)
      checkFormatVersion('the state of this broker group', formatVersion);
    Object.assign(this, ROWS.decode('shared/values', row));
  }
}
