import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** An unvalidated ReceiveMessageRequest. Absent numbers are null or 0. */
export interface ReceiveMessageRequest {
  readonly group: Resource;
  /** Topic of the message queue, as the client spelled it. */
  readonly topic: Resource;
  readonly brokerName: string;
  /** Ignored: RocketMQ and its clients disagree about queue ids. */
  readonly queueId: number;
  readonly filterType: number;
  readonly filterExpression: string;
  readonly batchSize: number;
  readonly invisibleMs: number | null;
  readonly autoRenew: boolean;
  readonly longPollingMs: number | null;
  readonly attemptId: string | null;
}

/** A message queue as named in requests. */
export interface QueueName {
  readonly topic: Resource;
  readonly queueId: number;
  readonly brokerName: string;
}

/**
 * Decodes a ReceiveMessageRequest.
 *
 * @throws MqError BAD_REQUEST on malformed bytes; ILLEGAL_… for a name that is not UTF-8
 */
export function decodeReceiveMessageRequest(frame: Buffer): ReceiveMessageRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let queue: QueueName = { topic: NO_RESOURCE, queueId: 0, brokerName: '' };
  let filter: FilterExpression = { type: 0, expression: '' };
  let batchSize = 0;
  let invisibleMs: number | null = null;
  let autoRenew = false;
  let longPollingMs: number | null = null;
  let attemptId: string | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ReceiveMessageRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.ReceiveMessageRequest.messageQueue) queue = readQueueName(reader);
    else if (tag === tags.ReceiveMessageRequest.filterExpression) filter = readFilter(reader);
    else if (tag === tags.ReceiveMessageRequest.batchSize) batchSize = reader.int32();
    else if (tag === tags.ReceiveMessageRequest.invisibleDuration) invisibleMs = reader.timeMs();
    else if (tag === tags.ReceiveMessageRequest.autoRenew) autoRenew = reader.bool();
    else if (tag === tags.ReceiveMessageRequest.longPollingTimeout) longPollingMs = reader.timeMs();
    else if (tag === tags.ReceiveMessageRequest.attemptId) attemptId = reader.text();
    else reader.skip(tag);
  }
  return {
    group,
    topic: queue.topic,
    brokerName: queue.brokerName,
    queueId: queue.queueId,
    filterType: filter.type,
    filterExpression: filter.expression,
    batchSize,
    invisibleMs,
    autoRenew,
    longPollingMs,
    attemptId,
  };
}

/** Encodes a ReceiveMessageRequest. */
export function encodeReceiveMessageRequest(request: ReceiveMessageRequest): Buffer {
  const writer = new WireWriter(192);
  if (request.attemptId !== null)
    writer.presentText(tags.ReceiveMessageRequest.attemptId, request.attemptId);
  if (request.longPollingMs !== null)
    writer.timeMs(tags.ReceiveMessageRequest.longPollingTimeout, request.longPollingMs);
  writer.bool(tags.ReceiveMessageRequest.autoRenew, request.autoRenew);
  if (request.invisibleMs !== null)
    writer.timeMs(tags.ReceiveMessageRequest.invisibleDuration, request.invisibleMs);
  writer.int(tags.ReceiveMessageRequest.batchSize, request.batchSize);
  writeFilter(writer, tags.ReceiveMessageRequest.filterExpression, {
    type: request.filterType,
    expression: request.filterExpression,
  });
  writeQueueName(writer, tags.ReceiveMessageRequest.messageQueue, request);
  writeResource(writer, tags.ReceiveMessageRequest.group, request.group);
  return writer.finish();
}

/** Reads the parts of a MessageQueue that name one. */
export function readQueueName(reader: WireReader): QueueName {
  const outer = reader.enter();
  let topic = NO_RESOURCE;
  let queueId = 0;
  let brokerName = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.MessageQueue.topic) topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.MessageQueue.id) queueId = reader.int32();
    else if (tag === tags.MessageQueue.broker) brokerName = readBrokerName(reader);
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { topic, queueId, brokerName };
}

/** Writes a MessageQueue with nothing but its name. */
export function writeQueueName(writer: WireWriter, tag: number, queue: QueueName): void {
  const mark = writer.size;
  writer.text(tags.Broker.name, queue.brokerName);
  writer.message(tags.MessageQueue.broker, mark);
  writer.int(tags.MessageQueue.id, queue.queueId);
  writeResource(writer, tags.MessageQueue.topic, queue.topic);
  writer.message(tag, mark);
}

function readBrokerName(reader: WireReader): string {
  const outer = reader.enter();
  let name = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Broker.name) name = reader.text();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return name;
}

/** A FilterExpression. */
export interface FilterExpression {
  /** A `filterType`, or an unknown number. */
  readonly type: number;
  readonly expression: string;
}

/** Writes a FilterExpression. */
export function writeFilter(writer: WireWriter, tag: number, filter: FilterExpression): void {
  const mark = writer.size;
  writer.text(tags.FilterExpression.expression, filter.expression);
  writer.int(tags.FilterExpression.type, filter.type);
  writer.message(tag, mark);
}

/** Reads a FilterExpression. */
export function readFilter(reader: WireReader): FilterExpression {
  const outer = reader.enter();
  let type = 0;
  let expression = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.FilterExpression.type) type = reader.int32();
    else if (tag === tags.FilterExpression.expression)
      expression = reader.text('ILLEGAL_FILTER_EXPRESSION');
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { type, expression };
}
