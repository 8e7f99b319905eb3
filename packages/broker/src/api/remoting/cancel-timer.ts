/* A send with `TIMER_DEL_UNIQKEY` recalls the delayed message that it names, and is not stored. */

import { isMqError, MqError } from '@raftmq/base';
import {
  encodeOffsetMessageId,
  failureResponse,
  fieldsResponse,
  isGroupTopic,
  decodeSendHeader,
  parseProperties,
  propertyName,
  responseCode,
  sysFlag,
  type SendHeader,
  type SendPart,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { type Call, type RemotingServices, type RunAt } from './call.js';
import { timeWait } from './send-waits.js';

/** A `route` step: producers rotate over the broker groups, so any of them may have the message. */
export function routeCancellation(
  services: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> | null {
  const { fields } = call.request;
  if (!(fields['i'] ?? fields['properties'] ?? '').includes(propertyName.TIMER_CANCEL)) return null;
  const { topic, properties, isBatch } = decodeSendHeader(call.request);
  if (
    isBatch ||
    isGroupTopic(topic) ||
    !isCancellation({ properties: parseProperties(properties) })
  )
    return null;
  return services.directory.groupsOf(topic).then((routes) => {
    const groups = new Set([services.ownGroup, ...routes.map(({ group }) => group)]);
    return firstSuccess([...groups].map((group) => runAt(group, call)));
  });
}

/** Does not wait for a broker group that is down, unless no other has the message. */
function firstSuccess(calls: readonly Promise<FrameContent>[]): Promise<FrameContent> {
  return new Promise((resolve, reject) => {
    const responses = calls.map(async (pending) => {
      const response = await pending.catch((error: unknown) => {
        if (isMqError(error)) return failureResponse(error);
        throw error;
      });
      if (response.code === responseCode.SUCCESS) resolve(response);
      return response;
    });
    Promise.all(responses).then((failures) => {
      const remarks = new Set(failures.map(({ remark }) => remark));
      resolve({ code: failures[0]!.code, remark: [...remarks].join('. ') });
    }, reject);
  });
}

export function isCancellation({ properties }: Pick<SendPart, 'properties'>): boolean {
  return properties.has(propertyName.TIMER_CANCEL);
}

/** @throws MqError RECALL_FAILED unless the message is pending or recalled at this broker group */
export async function cancelTimer(
  services: RemotingServices,
  header: SendHeader,
  { properties }: SendPart,
): Promise<FrameContent> {
  const { messaging, stored, clock, ownGroup } = services;
  const { topic } = header;
  const name = propertyName.TIMER_CANCEL;
  const wait = timeWait(services, header, properties);
  if (wait === null || header.isBatch || (header.sysFlag & sysFlag.TRANSACTION_MASK) !== 0)
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      `a message with ${name} needs the delivery time of the message that it cancels, and cannot be part of a batch or a transaction`,
    );
  const key = properties.get(name)!;
  const messageId = key.startsWith(`${topic}+`) ? key.slice(topic.length + 1) : key;
  const dueMs = wait.deliveryTimestampMs ?? clock.wallMs() + wait.delayMs!;
  const timers = await stored.timersOf(topic, messageId, dueMs);
  if (timers === null)
    throw new MqError(
      'RECALL_FAILED',
      `${name} names no pending message of topic ${topic} at broker group ${ownGroup}: ${messageId}; check the ID, and cancel a message before it is due`,
    );
  await messaging.timers.recallTimers(timers);
  return fieldsResponse({
    msgId: encodeOffsetMessageId(services.storeHost, 0),
    queueId: Math.max(0, header.queueId),
    queueOffset: 0,
  });
}
