import { type WallMs } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** Numbers of the wire enum LiteSubscriptionAction. */
export const liteAction = {
  PARTIAL_ADD: 0,
  PARTIAL_REMOVE: 1,
  COMPLETE_ADD: 2,
  COMPLETE_REMOVE: 3,
} as const;

/**
 * Where a group continues in a lite topic: at its own offset (`last`), the first message (`min`),
 * the end (`max`), the lite topic's message number `offset` (from 0), `count` messages before its
 * own offset (before the end, if it has none), or a store time in Unix milliseconds.
 */
export type LiteStart =
  | { readonly kind: 'last' | 'min' | 'max' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'tail'; readonly count: number }
  | { readonly kind: 'time'; readonly timestampMs: WallMs };

/** A SyncLiteSubscriptionRequest. */
export interface LiteSubscriptionRequest {
  /** Wire number of the action; see {@link liteAction}. */
  readonly action: number;
  /** The topic of type LITE. */
  readonly topic: Resource;
  readonly group: Resource;
  readonly liteTopics: readonly string[];
  /** 0 when absent. */
  readonly version: number;
  /** Null when absent. */
  readonly start: LiteStart | null;
}

const startPolicies: readonly LiteStart[] = [{ kind: 'last' }, { kind: 'min' }, { kind: 'max' }];

/** @throws MqError BAD_REQUEST on malformed bytes; the field's code for a text that is not UTF-8 */
export function decodeSyncLiteSubscriptionRequest(frame: Buffer): LiteSubscriptionRequest {
  const reader = new WireReader(frame);
  let action = 0;
  let topic = NO_RESOURCE;
  let group = NO_RESOURCE;
  const liteTopics: string[] = [];
  let version = 0;
  let start: LiteStart | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.SyncLiteSubscriptionRequest.liteTopicSet)
      liteTopics.push(reader.text('ILLEGAL_LITE_TOPIC'));
    else if (tag === tags.SyncLiteSubscriptionRequest.action) action = reader.int32();
    else if (tag === tags.SyncLiteSubscriptionRequest.topic)
      topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.SyncLiteSubscriptionRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.SyncLiteSubscriptionRequest.version) version = reader.int64();
    else if (tag === tags.SyncLiteSubscriptionRequest.offsetOption) start = readStart(reader);
    else reader.skip(tag);
  }
  return { action, topic, group, liteTopics, version, start };
}

function readStart(reader: WireReader): LiteStart | null {
  const outer = reader.enter();
  let start: LiteStart | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.OffsetOption.policy) start = startPolicies[reader.int32()] ?? null;
    else if (tag === tags.OffsetOption.offset) start = { kind: 'offset', offset: reader.int64() };
    else if (tag === tags.OffsetOption.tailN) start = { kind: 'tail', count: reader.int64() };
    else if (tag === tags.OffsetOption.timestamp)
      start = { kind: 'time', timestampMs: reader.int64() };
    else reader.skip(tag);
  }
  reader.leave(outer);
  return start;
}

/** Encodes a SyncLiteSubscriptionRequest. */
export function encodeSyncLiteSubscriptionRequest(request: LiteSubscriptionRequest): Buffer {
  const writer = new WireWriter(128 + request.liteTopics.length * 32);
  if (request.start !== null) {
    const mark = writer.size;
    writeStart(writer, request.start);
    writer.message(tags.SyncLiteSubscriptionRequest.offsetOption, mark);
  }
  if (request.version !== 0)
    writer.presentInt(tags.SyncLiteSubscriptionRequest.version, request.version);
  for (let i = request.liteTopics.length - 1; i >= 0; i--) {
    writer.presentText(tags.SyncLiteSubscriptionRequest.liteTopicSet, request.liteTopics[i]!);
  }
  writeResource(writer, tags.SyncLiteSubscriptionRequest.group, request.group);
  writeResource(writer, tags.SyncLiteSubscriptionRequest.topic, request.topic);
  writer.int(tags.SyncLiteSubscriptionRequest.action, request.action);
  return writer.finish();
}

function writeStart(writer: WireWriter, start: LiteStart): void {
  switch (start.kind) {
    case 'last':
      return writer.presentInt(tags.OffsetOption.policy, 0);
    case 'min':
      return writer.presentInt(tags.OffsetOption.policy, 1);
    case 'max':
      return writer.presentInt(tags.OffsetOption.policy, 2);
    case 'offset':
      return writer.presentInt(tags.OffsetOption.offset, start.offset);
    case 'tail':
      return writer.presentInt(tags.OffsetOption.tailN, start.count);
    case 'time':
      return writer.presentInt(tags.OffsetOption.timestamp, start.timestampMs);
  }
}
