/* The lite topic and the priority of a remoting send, which override the producer's queue. */

import { atOnce, MqError, type Steps } from '@raftmq/base';
import {
  checkLiteTopic,
  decodeSendHeader,
  decodeSendParts,
  encodeSendPart,
  messageType,
  propertyName,
  remotingMessage,
  responseCode,
  sentTopic,
  type SendPart,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { priorityQueueId } from '../../leader/send/queue-selector.js';
import { type SentMessage, type TopicConfig } from '../../messaging.js';
import { ownersOf, type PlacedMessage } from '../common/message-owners.js';
import { senderOf, type Call, type RemotingServices, type RunAt } from './call.js';
import { batchSteps } from './large-batch.js';
import { bodyBytesMax } from '../common/send-admission.js';

/**
 * The fields for a message's lite topic or priority; null if it has neither. Removes a priority
 * from `properties`, because the field is stored under the same name.
 * @param topic null if the send creates it
 * @throws MqError ILLEGAL_LITE_TOPIC, MESSAGE_PROPERTY_CONFLICT_WITH_TYPE
 */
export function placementFields(
  topic: TopicConfig | null,
  properties: SendPart['properties'],
): Pick<SentMessage, 'liteTopic' | 'messageType' | 'priority' | 'chosenQueueId'> | null {
  const liteTopic = properties.get(propertyName.LITE_TOPIC);
  if (liteTopic !== undefined) {
    checkLiteTopic(liteTopic);
    return { liteTopic, messageType: messageType.LITE };
  }
  if (topic?.type === 'LITE')
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      `topic ${topic.name} is of type LITE; name a lite topic in the property ${propertyName.LITE_TOPIC}`,
    );
  if (topic?.type !== 'PRIORITY') return null;
  const text = properties.get(propertyName.PRIORITY);
  const priority = text === undefined ? null : Number(text);
  if (priority !== null && priority !== (priority | 0))
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      `the property ${propertyName.PRIORITY} must be a 32-bit integer`,
    );
  properties.delete(propertyName.PRIORITY);
  // A delayed or half message enters its chosen queue later.
  return { priority, chosenQueueId: priorityQueueId(topic, priority) };
}

/** A `route` step: producers rotate over the broker groups, but each lite topic has one owner. */
export function routeLiteSend(
  services: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> | null {
  const isLite = services.messaging.metadata.topic(sentTopic(call.request))?.type === 'LITE';
  return isLite ? sendToOwners(services, call, runAt) : null;
}

async function sendToOwners(
  services: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> {
  const { request, slicer } = call;
  const header = decodeSendHeader(request);
  const topic = services.messaging.metadata.topic(header.topic);
  const maxMessageBytes = bodyBytesMax(services);
  const place = (parts: SendPart[]): PlacedMessage[] =>
    parts.map(({ properties }) => ({ messageGroup: null, ...placementFields(topic, properties) }));
  const messages =
    slicer === undefined
      ? place(decodeSendParts(header, request.body, maxMessageBytes))
      : await slicer.run(batchSteps(header, request.body, maxMessageBytes, place));
  const owners = (await ownersOf(services, header.topic, messages, slicer)) ?? [services.ownGroup];
  const groups = [...new Set(owners)];
  if (groups.length === 1) return runAt(groups[0]!, call);

  // A missing message id is derived from the index in the batch, which the split changes.
  const sender = senderOf(call, header.producerGroup);
  const encoding = batchSteps(header, request.body, maxMessageBytes, (some, first) =>
    some.map((part, i) => {
      const { messageId } = remotingMessage(part, header, call.peer, `${sender}/${first + i}`);
      part.properties.set(propertyName.UNIQ_KEY, messageId);
      return encodeSendPart(part);
    }),
  );
  const parts = slicer === undefined ? atOnce(encoding) : await slicer.run(encoding);
  const sending: Promise<FrameContent>[] = [];
  for (const group of groups) {
    const joining = concatSteps(parts.filter((_, i) => owners[i] === group));
    const body = slicer === undefined ? atOnce(joining) : await slicer.run(joining);
    const response = runAt(group, { ...call, request: { ...request, body } });
    // It may fail during a pause, before it is awaited.
    response.catch(() => undefined);
    sending.push(response);
  }
  const responses = await Promise.all(sending);
  if (slicer?.isDue === true) await slicer.pause();
  const failure = responses.find(({ fields }) => fields?.['msgId'] === undefined);
  if (failure !== undefined) return failure;
  const ids = responses.map(({ fields }) => fields!['msgId']!.split(',').reverse());
  const msgId = owners.map((owner) => ids[groups.indexOf(owner)]!.pop()).join(',');
  if (slicer?.isDue === true) await slicer.pause();
  // A master may have stored its messages without its slave.
  const { code } = responses.find((one) => one.code !== responseCode.SUCCESS) ?? responses[0]!;
  return { code, fields: { ...responses[0]!.fields, msgId } };
}

function* concatSteps(parts: readonly Buffer[]): Steps<Buffer> {
  const all = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    at += part.copy(all, at);
    yield;
  }
  return all;
}
