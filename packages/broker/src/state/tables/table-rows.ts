import { type GroupConfig, type TopicConfig } from '../../messaging.js';
import { BinaryWriter } from '../common/binary.js';
import { openRow, rowVersion } from '../common/row-format.js';
import { type LeaseSequence } from '../deliveries/delivery.js';
import { GroupDeliveries } from '../deliveries/group-deliveries.js';
import { writeGroup, writeTopic } from './config-codec.js';
import { QueueChanges } from './queue-changes.js';
import { nameSalt } from './id-table.js';
import { OffsetRanges } from './offset-ranges.js';

/** A row of the state, in memory; encoded when a checkpoint or a digest asks for it. */
export interface Row {
  readonly key: string;
  /** Already in the list of changed rows. */
  changed: boolean;
  encode(): Buffer;
}

/** One queue of a topic: how far it goes, and a rolling sum over its messages. */
export class QueueRow implements Row {
  readonly key: string;
  readonly queueId: number;
  changed = false;
  /** Offset that the next message gets. */
  endOffset = 0;
  /** Messages below were purged, or were beyond the retention of their topic. */
  startOffset = 0;
  #sumA = 0x811c9dc5;
  #sumB = 0x9e3779b9;

  constructor(topic: string, queueId: number) {
    this.key = `queue/${topic}/${queueId}`;
    this.queueId = queueId;
  }

  /** Counts a message in; equal sums on two replicas mean equal messages at equal places. */
  append(position: number, sizeBytes: number, tagHash: number): void {
    const low = position | 0;
    const high = (position / 0x1_0000_0000) | 0;
    let a = Math.imul(this.#sumA ^ low, 0x01000193) ^ sizeBytes;
    a = Math.imul(a ^ (a >>> 15) ^ high, 0x85ebca6b);
    let b = Math.imul(this.#sumB ^ tagHash, 0xc2b2ae35) ^ (this.endOffset | 0);
    b = Math.imul(b ^ (b >>> 13) ^ low, 0x27d4eb2f);
    this.#sumA = (a ^ (a >>> 16)) >>> 0;
    this.#sumB = (b ^ (b >>> 16)) >>> 0;
    this.endOffset++;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.endOffset);
    writer.varint(this.#sumA);
    writer.varint(this.#sumB);
    if (this.startOffset > 0) writer.varint(this.startOffset);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.endOffset = reader.varint();
    this.#sumA = reader.varint();
    this.#sumB = reader.varint();
    if (reader.remainingBytes > 0) this.startOffset = reader.varint();
    reader.finish();
  }
}

/** A topic with its queues. */
export class TopicRow implements Row {
  readonly key: string;
  changed = false;
  config: TopicConfig;
  /** Index of the entry that created the topic: tells it from an earlier one of the same name. */
  readonly epoch: number;
  /** By queue id; holes for queues without a message. */
  readonly queues: (QueueRow | undefined)[] = [];
  /** Of a dead-letter topic: letters that were sent again. */
  readonly resent = new OffsetRanges();
  /** Of ordered messages: when it got more or fewer queues, and what was there then. */
  readonly queueChanges = new QueueChanges();
  /** Messages came in since {@link Tables.takeNews}. */
  arrived = false;
  /** Tells its message ids from equal ones of other topics. */
  readonly idSalt: number;

  constructor(config: TopicConfig, epoch: number) {
    this.key = `topic/${config.name}`;
    this.idSalt = nameSalt(config.name);
    this.config = config;
    this.epoch = epoch;
  }

  /**
   * Queues that may hold messages. Those from `config.queues` on are on their way out: the topic had them before, and they take
   * nothing new.
   */
  get readQueues(): number {
    return Math.max(this.config.queues, this.queues.length);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.epoch);
    writeTopic(writer, this.config);
    this.resent.write(writer);
    this.queueChanges.write(writer);
    return writer.finish();
  }
}

/** A consumer group. */
export class GroupRow implements Row {
  readonly key: string;
  changed = false;
  config: GroupConfig;
  /** Index of the entry that created the group: tells it from an earlier one of the same name. */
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

/** Values that exist once: the next lease id and the key of receipt handles. */
export class SharedRow implements Row, LeaseSequence {
  readonly key = 'shared/values';
  changed = false;
  lastLeaseId = 0;
  secret: Buffer | null = null;

  take(): number {
    return ++this.lastLeaseId;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.lastLeaseId);
    writer.bytes(this.secret ?? Buffer.alloc(0));
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.lastLeaseId = reader.varint();
    const secret = reader.bytes();
    this.secret = secret.length === 0 ? null : secret;
    reader.finish();
  }
}
