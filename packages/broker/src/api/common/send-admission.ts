/*
 * Send admission: what the gRPC and remoting APIs do around storing messages.
 *
 * 1. The replica that receives a request refuses it if it would wait too long (`overload.ts`), and
 *    otherwise reserves memory for it until it responds.
 * 2. The leader checks disk space and replicas, and auto-creates the topic.
 * 3. After the commit, the leader counts the new messages.
 *
 * This is the hot path: sending to an existing topic allocates nothing here.
 */

import { type Caller } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  groupOfGroupTopic,
  type TopicType,
  largeMessageLimits,
  protocolLimits,
} from '@raftmq/protocol';
import { type SendOutcome, type SentMessage } from '../../messaging.js';
import { createOnDemand } from './find-topic.js';
import { type ApiServices } from './services.js';
import { type TypeLabel } from './api-probe.js';

/** The largest body that a producer may send now. */
export function bodyBytesMax({ settings }: ApiServices): number {
  return Math.min(settings.maxMessageBytes, largeMessageLimits.bodyBytesMax);
}

/** Like {@link bodyBytesMax}, but never below the default, which clients assume. */
export function clientBodyBytesMax(services: ApiServices): number {
  return Math.max(bodyBytesMax(services), protocolLimits.bodySizeBytesMax);
}

/**
 * @param topic omitted for retries, which consumers need to work off a backlog
 * @throws MqError DISK_FULL while disk usage is above the watermark, or the topic fills the disk
 */
export function checkDiskSpace({ disk }: ApiServices, topic = ''): void {
  const refused = disk.refusedTopics.size === 0 ? undefined : disk.refusedTopics.get(topic);
  if (refused !== undefined) throw refused.error;
  if (disk.refusal !== null) throw disk.refusal;
}

/**
 * Checks that the broker group can store new messages of a topic.
 * @throws MqError as {@link checkDiskSpace} and `Lanes.checkWrite`; NOT_ENOUGH_REPLICAS
 */
export function checkStorage(services: ApiServices, topic: string): void {
  checkDiskSpace(services, topic);
  const group = groupOfGroupTopic(topic);
  if (group !== null) services.messaging.lanes.checkWrite(group);
  if (!services.messaging.lacksReplicas) return;
  throw new MqError(
    'NOT_ENOUGH_REPLICAS',
    `only one replica of ${services.ownGroup} is in sync, and minInSyncReplicas is 2; start the other replica, and send again`,
  );
}

/**
 * Admits a send at the leader. `type` and `queues` apply only if the topic has to be created.
 * @returns null if the topic exists; otherwise its creation, which the caller must await
 * @throws MqError as {@link checkStorage}; the promise rejects with TOPIC_NOT_FOUND if auto-creation is off
 */
export function admitSend(
  services: ApiServices,
  caller: Caller,
  topic: string,
  type: TopicType,
  queues?: number,
): Promise<void> | null {
  checkStorage(services, topic);
  if (services.messaging.metadata.topic(topic) !== null) return null;
  return createOnDemand(services, caller, topic, type, queues);
}

/** Counts the new messages of a send: not duplicates, half messages or failures. */
export function countStored(
  { probe }: ApiServices,
  topic: string,
  messages: readonly SentMessage[],
  outcomes: readonly SendOutcome[] | null,
): void {
  let stored = 0;
  let sizeBytes = 0;
  for (let i = 0; i < messages.length; i++) {
    if (outcomes !== null && !outcomes[i]!.isNew) continue;
    stored++;
    sizeBytes += messages[i]!.body.length;
  }
  if (stored > 0) probe.sent(topic, stored, sizeBytes, typeLabelOf(messages[0]!));
}

/** From the content, because a remoting producer declares no type. */
function typeLabelOf(message: SentMessage): TypeLabel {
  const {
    liteTopic = null,
    deliveryTimestampMs = null,
    messageGroup = null,
    priority = null,
  } = message;
  if (liteTopic !== null) return 'lite';
  if (deliveryTimestampMs !== null || message.delayMs) return 'delay';
  if (messageGroup !== null) return 'fifo';
  return priority === null ? 'normal' : 'priority';
}
