/* The definitions of topics, consumer groups and lanes, as commands, rows and records store them. */

import { type WallMs } from '@raftmq/base';
import {
  isWellFormedName,
  type RetryPolicy,
  type TopicLimits,
  type TopicType,
} from '@raftmq/protocol';
import { type BinaryReader, type BinaryWriter } from './binary.js';
import { binaryCodec } from './kinds.js';
import { readTexts, writeTexts } from './value-codecs.js';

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

export const clusterTopicCodec = binaryCodec<ClusterTopic>(
  (writer, { topic, brokerGroups }) => {
    writeTopic(writer, topic);
    writeTexts(writer, brokerGroups ?? []);
  },
  (reader) => {
    const topic = readTopic(reader);
    const brokerGroups = readTexts(reader);
    return { topic, brokerGroups: brokerGroups.length === 0 ? null : brokerGroups };
  },
);

/**
 * The absence of limits is a value too, because a tombstone can be discarded while another broker
 * group still has the old limits.
 */
export const topicLimitsCodec = binaryCodec<TopicLimits>(
  (writer, { retentionMs, retentionBytes }) => {
    writer.varint(retentionMs);
    writer.varint(retentionBytes);
  },
  (reader) => ({ retentionMs: reader.varint(), retentionBytes: reader.varint() }),
);

export const clusterGroupCodec = binaryCodec(writeGroup, readGroup);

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

/** Selects the messages of a lane. */
export interface LaneRule {
  /** An SQL92 expression; '' if `percent` decides. */
  readonly where: string;
  /** 0 to 100. */
  readonly percent: number;
}

/** A lane as an operator wants it at every broker group: the value of its metadata record. */
export interface LaneDefinition {
  readonly group: string;
  readonly rule: LaneRule;
  readonly isOpen: boolean;
}

export function writeLaneRule(writer: BinaryWriter, { where, percent }: LaneRule): void {
  writer.text(where);
  writer.byte(percent);
}

export function readLaneRule(reader: BinaryReader): LaneRule {
  return { where: reader.text(), percent: reader.byte() };
}

export const laneCodec = binaryCodec<LaneDefinition>(
  (writer, { group, rule, isOpen }) => {
    writer.text(group);
    writeLaneRule(writer, rule);
    writer.flag(isOpen);
  },
  (reader) => ({ group: reader.text(), rule: readLaneRule(reader), isOpen: reader.flag() }),
);

/** Compares all attributes, by their stored bytes. */
export function isSameTopic(a: TopicConfig, b: TopicConfig): boolean {
  const bytesOf = (topic: TopicConfig): Buffer =>
    clusterTopicCodec.encode({ topic, brokerGroups: null });
  return bytesOf(a).equals(bytesOf(b));
}

/** Like {@link isSameTopic}. An absent attribute counts as its default. */
export function isSameGroup(a: GroupConfig, b: GroupConfig): boolean {
  return clusterGroupCodec.encode(a).equals(clusterGroupCodec.encode(b));
}
