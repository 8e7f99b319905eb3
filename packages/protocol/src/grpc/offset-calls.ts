import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_STATUS, readStatus, type Status, writeStatus } from './status.js';
import {
  type FilterExpression,
  type QueueName,
  readFilter,
  readQueueName,
  writeFilter,
  writeQueueName,
} from './receive-request.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** Numbers of the wire enum QueryOffsetPolicy. */
export const queryOffsetPolicy = { BEGINNING: 0, END: 1, TIMESTAMP: 2 } as const;

/** An unvalidated PullMessageRequest. Unlike in a receive, the queue id selects the queue. */
export interface PullMessageRequest {
  readonly group: Resource;
  readonly topic: Resource;
  readonly brokerName: string;
  readonly queueId: number;
  readonly offset: number;
  readonly batchSize: number;
  readonly filterType: number;
  readonly filterExpression: string;
  readonly longPollingMs: number | null;
}

/** An UpdateOffsetRequest, or a GetOffsetRequest, which has no offset (0). */
interface GroupOffsetRequest {
  readonly group: Resource;
  readonly topic: Resource;
  readonly brokerName: string;
  readonly queueId: number;
  readonly offset: number;
}

export interface QueryOffsetRequest {
  readonly topic: Resource;
  readonly brokerName: string;
  readonly queueId: number;
  /** A {@link queryOffsetPolicy}, or an unknown number. */
  readonly policy: number;
  readonly timestampMs: number | null;
}

/** A GetOffsetResponse or a QueryOffsetResponse. */
interface OffsetResponse {
  readonly status: Status;
  readonly offset: number;
}

const NO_QUEUE: QueueName = { topic: NO_RESOURCE, queueId: 0, brokerName: '' };
const NO_FILTER: FilterExpression = { type: 0, expression: '' };

/** @throws MqError BAD_REQUEST on malformed bytes; ILLEGAL_… for a name that is not UTF-8 */
export function decodePullMessageRequest(frame: Buffer): PullMessageRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let queue = NO_QUEUE;
  let filter = NO_FILTER;
  let offset = 0;
  let batchSize = 0;
  let longPollingMs: number | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.PullMessageRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.PullMessageRequest.messageQueue) queue = readQueueName(reader);
    else if (tag === tags.PullMessageRequest.offset) offset = reader.int64();
    else if (tag === tags.PullMessageRequest.batchSize) batchSize = reader.int32();
    else if (tag === tags.PullMessageRequest.filterExpression) filter = readFilter(reader);
    else if (tag === tags.PullMessageRequest.longPollingTimeout) longPollingMs = reader.timeMs();
    else reader.skip(tag);
  }
  return {
    group,
    topic: queue.topic,
    brokerName: queue.brokerName,
    queueId: queue.queueId,
    offset,
    batchSize,
    filterType: filter.type,
    filterExpression: filter.expression,
    longPollingMs,
  };
}

/** Encodes a PullMessageRequest. */
export function encodePullMessageRequest(request: PullMessageRequest): Buffer {
  const writer = new WireWriter(160);
  if (request.longPollingMs !== null)
    writer.timeMs(tags.PullMessageRequest.longPollingTimeout, request.longPollingMs);
  writeFilter(writer, tags.PullMessageRequest.filterExpression, {
    type: request.filterType,
    expression: request.filterExpression,
  });
  writer.int(tags.PullMessageRequest.batchSize, request.batchSize);
  writer.int(tags.PullMessageRequest.offset, request.offset);
  writeQueueName(writer, tags.PullMessageRequest.messageQueue, request);
  writeResource(writer, tags.PullMessageRequest.group, request.group);
  return writer.finish();
}

/** Reads an UpdateOffsetRequest or a GetOffsetRequest. @throws MqError as {@link decodePullMessageRequest} */
export function decodeGroupOffsetRequest(frame: Buffer): GroupOffsetRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let queue = NO_QUEUE;
  let offset = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.UpdateOffsetRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.UpdateOffsetRequest.messageQueue) queue = readQueueName(reader);
    else if (tag === tags.UpdateOffsetRequest.offset) offset = reader.int64();
    else reader.skip(tag);
  }
  const { topic, queueId, brokerName } = queue;
  return { group, topic, brokerName, queueId, offset };
}

/** Encodes an UpdateOffsetRequest; with offset 0 the bytes are those of a GetOffsetRequest, too. */
export function encodeGroupOffsetRequest(request: GroupOffsetRequest): Buffer {
  const writer = new WireWriter(128);
  writer.int(tags.UpdateOffsetRequest.offset, request.offset);
  writeQueueName(writer, tags.UpdateOffsetRequest.messageQueue, request);
  writeResource(writer, tags.UpdateOffsetRequest.group, request.group);
  return writer.finish();
}

/** @throws MqError as {@link decodePullMessageRequest} */
export function decodeQueryOffsetRequest(frame: Buffer): QueryOffsetRequest {
  const reader = new WireReader(frame);
  let queue = NO_QUEUE;
  let policy = 0;
  let timestampMs: number | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.QueryOffsetRequest.messageQueue) queue = readQueueName(reader);
    else if (tag === tags.QueryOffsetRequest.queryOffsetPolicy) policy = reader.int32();
    else if (tag === tags.QueryOffsetRequest.timestamp) timestampMs = reader.timeMs();
    else reader.skip(tag);
  }
  const { topic, queueId, brokerName } = queue;
  return { topic, brokerName, queueId, policy, timestampMs };
}

/** Encodes a QueryOffsetRequest. */
export function encodeQueryOffsetRequest(request: QueryOffsetRequest): Buffer {
  const writer = new WireWriter(96);
  if (request.timestampMs !== null)
    writer.timeMs(tags.QueryOffsetRequest.timestamp, request.timestampMs);
  writer.int(tags.QueryOffsetRequest.queryOffsetPolicy, request.policy);
  writeQueueName(writer, tags.QueryOffsetRequest.messageQueue, request);
  return writer.finish();
}

/** Encodes a GetOffsetResponse or a QueryOffsetResponse. */
export function encodeOffsetResponse(response: OffsetResponse): Buffer {
  const writer = new WireWriter(64);
  writer.int(tags.GetOffsetResponse.offset, response.offset);
  writeStatus(writer, tags.GetOffsetResponse.status, response.status);
  return writer.finish();
}

/** Decodes a GetOffsetResponse or a QueryOffsetResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeOffsetResponse(frame: Buffer): OffsetResponse {
  const reader = new WireReader(frame);
  let status = NO_STATUS;
  let offset = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.GetOffsetResponse.status) status = readStatus(reader);
    else if (tag === tags.GetOffsetResponse.offset) offset = reader.int64();
    else reader.skip(tag);
  }
  return { status, offset };
}

/** Encodes the part of a PullMessage response that has the next offset, even if it is 0. */
export function encodePullNextOffset(nextOffset: number): Buffer {
  const writer = new WireWriter(12);
  writer.presentInt(tags.PullMessageResponse.nextOffset, nextOffset);
  return writer.finish();
}
