import { type GroupMs, type WallMs } from '@raftmq/base';
import {
  isWellFormedName,
  type ClockCorrections,
  type RetryPolicy,
  type TopicType,
} from '@raftmq/protocol';
import { BinaryReader, BinaryWriter } from './binary.js';

/**
 * A topic of this broker group, in the replicated state. Names are full names (`namespace%name`).
 */
export interface TopicConfig {
  readonly name: string;
  readonly type: TopicType;
  readonly queues: number;
  /** `READABLE`, `WRITABLE`, both, or 0. */
  readonly permission: number;
  /** This many queues stay readable even if they are consumed. Above `queues`, or absent. */
  readonly minReadQueues?: number;
}

/** An address of one replica: its internal or its advertised one. */
export interface ReplicaAddress {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
}

/** A topic as the whole cluster knows it. */
export interface ClusterTopic {
  /** `queues` is their number on each broker group that has any. */
  readonly topic: TopicConfig;
  /** Ascending names of the broker groups that have its queues; null = all, new ones too. */
  readonly brokerGroups: readonly string[] | null;
}

/** A consumer group; a row of the replicated state. */
export interface GroupConfig {
  readonly name: string;
  /** Ordered consumption. */
  readonly fifo: boolean;
  /** Deliveries before the dead-letter queue, the first one counted: 1 + retries. */
  readonly maxAttempts: number;
  /** Default: RocketMQ's list of retry delays. */
  readonly retryPolicy?: RetryPolicy;
  /**
   * Where the group begins in a topic that it reads for the first time. Left out: at its first
   * message.
   */
  readonly consumeFrom?: ConsumeFrom;
  /** false = paused: nothing is delivered and polls keep waiting. Default: true. */
  readonly consumeEnabled?: boolean;
  /** The members share all lite topics of a LITE topic, without subscribing. Default: false. */
  readonly liteWildcard?: boolean;
}

/**
 * `last`: after the newest message when the group first reads; `timestamp`: from that store time.
 */
export type ConsumeFrom =
  | { readonly kind: 'first' }
  | { readonly kind: 'last' }
  | { readonly kind: 'timestamp'; readonly timestampMs: WallMs };

const topicTypes: readonly TopicType[] = [
  'NORMAL',
  'FIFO',
  'DELAY',
  'TRANSACTION',
  'MIXED',
  'LITE',
  'PRIORITY',
];

/** A bit of the type's byte: `minReadQueues` follows the permission. */
const HAS_READ_QUEUES = 0x40;
/** Bounds the memory of a decoded topic. Requests have a much lower limit. */
const STORED_QUEUES_MAX = 65_536;

/** Name, type, queues, permission: shared by the command and the row. */
export function writeTopic(writer: BinaryWriter, topic: TopicConfig): void {
  const { minReadQueues } = topic;
  writer.text(topic.name);
  writer.byte(topicTypes.indexOf(topic.type) | (minReadQueues === undefined ? 0 : HAS_READ_QUEUES));
  writer.varint(topic.queues);
  writer.varint(topic.permission);
  if (minReadQueues !== undefined) writer.varint(minReadQueues);
}

export function readTopic(reader: BinaryReader): TopicConfig {
  const name = readTopicName(reader);
  const bits = reader.byte();
  const type = topicTypes[bits & ~HAS_READ_QUEUES];
  if (type === undefined) reader.fail('has an unknown topic type');
  const topic = { name, type, queues: readQueues(reader), permission: reader.varint() };
  return (bits & HAS_READ_QUEUES) === 0 ? topic : { ...topic, minReadQueues: readQueues(reader) };
}

/** The name becomes a directory of the ConsumeQueues. */
function readTopicName(reader: BinaryReader): string {
  const name = reader.text();
  if (!isWellFormedName(name))
    reader.fail(`has the invalid name ${JSON.stringify(name.slice(0, 200))}`);
  return name;
}

function readQueues(reader: BinaryReader): number {
  const queues = reader.varint();
  if (queues > STORED_QUEUES_MAX) reader.fail(`has ${queues} queues`);
  return queues;
}

/** The value of a metadata record `topic/<name>`. */
export function encodeClusterTopic({ topic, brokerGroups }: ClusterTopic): Buffer {
  const writer = new BinaryWriter();
  writeTopic(writer, topic);
  writer.varint(brokerGroups?.length ?? 0);
  for (const name of brokerGroups ?? []) writer.text(name);
  return writer.finish();
}

/**
 * Ignores trailing fields added by a newer RaftMQ.
 * @throws MqError LOG_CORRUPTED
 */
export function decodeClusterTopic(value: Buffer): ClusterTopic {
  const reader = new BinaryReader(value, 0, value.length, 'topic of the cluster');
  const topic = readTopic(reader);
  const brokerGroups: string[] = [];
  for (let left = reader.count(1); left > 0; left--) brokerGroups.push(reader.text());
  return { topic, brokerGroups: brokerGroups.length === 0 ? null : brokerGroups };
}

/** The value of a metadata record `group/<name>`. */
export function encodeClusterGroup(group: GroupConfig): Buffer {
  const writer = new BinaryWriter();
  writeGroup(writer, group);
  return writer.finish();
}

/** Ignores trailing fields, like {@link decodeClusterTopic}. */
export function decodeClusterGroup(value: Buffer): GroupConfig {
  return readGroup(new BinaryReader(value, 0, value.length, 'consumer group of the cluster'));
}

/** The key of the metadata record with the time at which a "last" group started in a topic. */
export function startKey(group: string, topic: string): string {
  return `start/${group}/${topic}`;
}

/** Encodes a group time for a {@link startKey} record. Other broker groups read it, so it is corrected. */
export function encodeStart(startedAtMs: GroupMs, corrections: ClockCorrections): Buffer {
  const writer = new BinaryWriter();
  writer.varint(corrections.toWallMs(startedAtMs));
  return writer.finish();
}

/**
 * Decodes the start as a time of this broker group, and ignores trailing fields.
 * @param index of the entry that wrote the record here
 */
export function decodeStart(value: Buffer, index: number, corrections: ClockCorrections): GroupMs {
  const reader = new BinaryReader(value, 0, value.length, 'start of a consumer group');
  return corrections.earliestGroupMs(reader.varint(), index);
}

/** The value of a metadata record `broker/<name>`: where the replicas of a broker group are. */
export function encodeBrokerGroup(replicas: readonly ReplicaAddress[]): Buffer {
  const writer = new BinaryWriter();
  writer.varint(replicas.length);
  for (const { nodeId, host, port } of replicas) {
    writer.varint(nodeId);
    writer.text(host);
    writer.varint(port);
  }
  return writer.finish();
}

/** Ignores trailing fields, like {@link decodeClusterTopic}. */
export function decodeBrokerGroup(value: Buffer): readonly ReplicaAddress[] {
  const reader = new BinaryReader(value, 0, value.length, 'broker group of the cluster');
  return Array.from({ length: reader.count(3) }, () => ({
    nodeId: reader.varint(),
    host: reader.text(),
    port: reader.varint(),
  }));
}

const groupFlag = { FIFO: 1, PAUSED: 2, LITE_WILDCARD: 4 } as const;
const retryKinds = ['default', 'list', 'exponential'] as const;
const startKinds = ['first', 'last', 'timestamp'] as const;
const MULTIPLIER_SCALE = 1_000;

/** Name, flags, attempts, retry policy, start: shared by the command and the row. */
export function writeGroup(writer: BinaryWriter, group: GroupConfig): void {
  const { retryPolicy, consumeFrom, consumeEnabled = true } = group;
  writer.text(group.name);
  writer.byte(
    (group.fifo ? groupFlag.FIFO : 0) |
      (consumeEnabled ? 0 : groupFlag.PAUSED) |
      (group.liteWildcard === true ? groupFlag.LITE_WILDCARD : 0),
  );
  writer.varint(group.maxAttempts);
  writer.byte(retryKinds.indexOf(retryPolicy?.kind ?? 'default'));
  if (retryPolicy?.kind === 'list') {
    writer.varint(retryPolicy.waitsMs.length);
    for (const waitMs of retryPolicy.waitsMs) writer.varint(waitMs);
  } else if (retryPolicy !== undefined) {
    writer.varint(retryPolicy.initialMs);
    writer.varint(retryPolicy.maxMs);
    writer.varint(Math.round(retryPolicy.multiplier * MULTIPLIER_SCALE));
  }
  const start = consumeFrom ?? { kind: 'first' };
  writer.byte(startKinds.indexOf(start.kind));
  if (start.kind === 'timestamp') writer.varint(start.timestampMs);
}

export function readGroup(reader: BinaryReader): GroupConfig {
  const name = reader.text();
  const flags = reader.byte();
  if (flags > (groupFlag.FIFO | groupFlag.PAUSED | groupFlag.LITE_WILDCARD))
    reader.fail(`has group flags ${flags}`);
  const maxAttempts = reader.varint();
  const retryPolicy = readRetryPolicy(reader);
  const consumeFrom = readConsumeFrom(reader);
  return {
    name,
    fifo: (flags & groupFlag.FIFO) !== 0,
    maxAttempts,
    ...(retryPolicy === null ? {} : { retryPolicy }),
    ...(consumeFrom === null ? {} : { consumeFrom }),
    ...((flags & groupFlag.PAUSED) === 0 ? {} : { consumeEnabled: false }),
    ...((flags & groupFlag.LITE_WILDCARD) === 0 ? {} : { liteWildcard: true }),
  };
}

function readRetryPolicy(reader: BinaryReader): RetryPolicy | null {
  const kind = retryKinds[reader.byte()];
  if (kind === undefined) reader.fail('has an unknown kind of retry policy');
  if (kind === 'default') return null;
  if (kind === 'list') {
    const waitsMs: number[] = [];
    for (let left = reader.count(1); left > 0; left--) waitsMs.push(reader.varint());
    return { kind, waitsMs };
  }
  const initialMs = reader.varint();
  const maxMs = reader.varint();
  return { kind, initialMs, maxMs, multiplier: reader.varint() / MULTIPLIER_SCALE };
}

function readConsumeFrom(reader: BinaryReader): ConsumeFrom | null {
  const kind = startKinds[reader.byte()];
  if (kind === undefined) reader.fail('has an unknown start');
  if (kind === 'first') return null;
  return kind === 'last' ? { kind } : { kind, timestampMs: reader.varint() };
}
