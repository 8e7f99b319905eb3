/* A send with `TIMER_DEL_UNIQKEY` recalls the delayed message that it names, and is not stored. */

import { isMqError, MqError, type ShareUser } from '@raftmq/base';
import {
  encodeOffsetMessageId,
  failureResponse,
  fieldsResponse,
  isGroupTopic,
  decodeSendHeader,
  parseProperties,
  propertyName,
  responseCode,
  sentProperties,
  sysFlag,
  type SendHeader,
  type SendPart,
} from '@raftmq/protocol';
import { type Call, type RemotingServices, type LeaderResponse, type RunAt } from './call.js';
import { timeWait } from './send-waits.js';

/** A `route` step: producers rotate over the broker groups, so any of them may have the message. */
export function routeCancellation(
  services: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<LeaderResponse> | null {
  if (!sentProperties(call.request).includes(propertyName.TIMER_CANCEL)) return null;
  const { topic, properties, isBatch } = decodeSendHeader(call.request);
  if (
    isBatch ||
    isGroupTopic(topic) ||
    !isCancellation({ properties: parseProperties(properties) })
  )
    return null;
  return cancelEverywhere(services, topic, (group) => runAt(group, call));
}

/** A retried send can be stored at several broker groups, so each of them must respond. */
async function cancelEverywhere(
  { directory, ownGroup, messaging: { metadata } }: RemotingServices,
  topic: string,
  cancelAt: (brokerGroup: string) => Promise<LeaderResponse>,
): Promise<LeaderResponse> {
  const routed = (await directory.groupsOf(topic)).map(({ group }) => group);
  // A broker group that is down has no route.
  const listed = metadata.clusterTopic(topic)?.brokerGroups;
  const known = metadata
    .brokerGroups()
    .map(({ name }) => name)
    .filter(
      (name) => listed?.includes(name) !== false && metadata.brokerGroupState(name) !== 'left',
    );
  const responses = await Promise.all(
    [...new Set([ownGroup, ...routed, ...known])].map((group) =>
      cancelAt(group).catch((error: unknown): LeaderResponse => {
        if (!isMqError(error)) throw error;
        const failure = failureResponse(error);
        return {
          ...failure,
          remark: `the cancellation failed at broker group ${group}: ${failure.remark}`,
        };
      }),
    ),
  );
  const relevant = responses.filter(({ envelope }) => envelope?.lacksTimer !== true);
  if (relevant.length > 0)
    return relevant.find(({ code }) => code !== responseCode.SUCCESS) ?? relevant[0]!;
  return { code: responses[0]!.code, remark: responses.map(({ remark }) => remark).join('. ') };
}

export function isCancellation({ properties }: Pick<SendPart, 'properties'>): boolean {
  return properties.has(propertyName.TIMER_CANCEL);
}

/** Responds with a failure unless the message is pending or recalled at this broker group */
export async function cancelTimer(
  services: RemotingServices,
  header: SendHeader,
  { properties }: SendPart,
  user: ShareUser,
): Promise<LeaderResponse> {
  const { messaging, stored, clock, ownGroup } = services;
  const { topic } = header;
  const name = propertyName.TIMER_CANCEL;
  const wait = timeWait(services, header, properties);
  if (wait === null || header.isBatch || (header.sysFlag & sysFlag.TRANSACTION_MASK) !== 0)
    throw invalidCancellation();
  const key = properties.get(name)!;
  const messageId = key.startsWith(`${topic}+`) ? key.slice(topic.length + 1) : key;
  const dueMs = wait.deliveryTimestampMs ?? clock.wallMs() + wait.delayMs!;
  const aboutMs = messaging.clockCorrections.toGroupMs(dueMs);
  const timers = await stored.timersOf(topic, messageId, aboutMs, user);
  if (timers === null) {
    const error = new MqError(
      'RECALL_FAILED',
      `${name} names no pending message of topic ${topic} at broker group ${ownGroup}: ${messageId}; check the ID, and cancel a message before it is due`,
    );
    return { ...failureResponse(error), envelope: { lacksTimer: true } };
  }
  await messaging.timers.recallTimers(timers);
  return fieldsResponse({
    msgId: encodeOffsetMessageId(services.storeHost(), 0),
    queueId: Math.max(0, header.queueId),
    queueOffset: 0,
  });
}

export function invalidCancellation(): MqError {
  return new MqError(
    'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
    `a message with ${propertyName.TIMER_CANCEL} needs the delivery time of the message that it cancels, and cannot be part of a batch or a transaction`,
  );
}
