/* What the message of a remoting send waits for: a time, or the decision of its transaction. */

import { MqError } from '@raftmq/base';
import {
  CHECK_IMMUNITY_PROPERTY,
  delayOfLevel,
  deliveryDelayMs,
  isGroupTopic,
  messageType,
  parseCheckImmunityMs,
  propertyName,
  sysFlag,
  type SendHeader,
  type SendPart,
} from '@raftmq/protocol';
import { type SentMessage } from '../../messaging.js';
import { type RemotingServices } from './call.js';

/** Whether the properties show that a broker has stored the message before. */
function wasReceived(properties: SendPart['properties']): boolean {
  return (
    properties.has(propertyName.REGION) ||
    properties.has(propertyName.RETRY_TOPIC) ||
    properties.has(propertyName.TRANSACTION_ID)
  );
}

/**
 * Whether the message waits for its producer's decision. RocketMQ reads only `TRAN_MSG`, so some
 * clients set no flag. A committed message still has the property when a plain producer sends it on,
 * and nothing would decide about that copy. A transactional producer differs in that it writes its own
 * group into `PGROUP`, and sends no batches.
 */
export function isHalfMessage(header: SendHeader, properties: SendPart['properties']): boolean {
  const hasFlag = (header.sysFlag & sysFlag.TRANSACTION_MASK) === sysFlag.TRANSACTION_PREPARED;
  if (!(hasFlag || hasHalfProperty(header, properties)) || isGroupTopic(header.topic)) return false;
  if (!wasReceived(properties)) return true;
  return !header.isBatch && properties.get(propertyName.PRODUCER_GROUP) === header.producerGroup;
}

/** As in RocketMQ, the property does not count in a retry that has a delay level. */
function hasHalfProperty({ retries }: SendHeader, properties: SendPart['properties']): boolean {
  if (properties.get(propertyName.TRANSACTION_PREPARED)?.toLowerCase() !== 'true') return false;
  return !(retries > 0 && Number(properties.get(propertyName.DELAY_LEVEL)) > 0);
}

/** The fields of a half message. @throws MqError if the producer has also set a delay */
export function decisionWait(
  services: RemotingServices,
  header: SendHeader,
  properties: SendPart['properties'],
): Pick<SentMessage, 'messageType' | 'fitsAnyTopic' | 'transactionRecoveryMs'> {
  const { delayMs = 0, deliveryTimestampMs: atMs = null } =
    timeWait(services, header, properties) ?? {};
  // A received message still has the delay level of its own send or retry.
  const isDelayed =
    atMs === null
      ? delayMs > 0 && !(wasReceived(properties) && properties.has(propertyName.DELAY_LEVEL))
      : deliveryDelayMs(header, atMs, services.clock.wallMs()) > 0;
  if (isDelayed)
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      'a transactional message cannot be delayed; remove its DELAY and TIMER_ properties',
    );
  return {
    messageType: messageType.TRANSACTION,
    // RocketMQ checks the type of the topic in gRPC only.
    fitsAnyTopic: true,
    transactionRecoveryMs: parseCheckImmunityMs(properties.get(CHECK_IMMUNITY_PROPERTY)),
  };
}

/**
 * The delay or delivery time of a message; null for immediate delivery. Changes `properties` to
 * match. As in RocketMQ, `TIMER_OUT_MS` marks a received message that has already waited: when the
 * application sends it on, only a delay level delays it again.
 */
export function timeWait(
  { delayLevelsMs, settings, clock }: RemotingServices,
  header: SendHeader,
  properties: SendPart['properties'],
): Pick<SentMessage, 'delayMs' | 'deliveryTimestampMs'> | null {
  const level = numberIn(properties, propertyName.DELAY_LEVEL) ?? 0;
  if (level > delayLevelsMs.length)
    properties.set(propertyName.DELAY_LEVEL, String(delayLevelsMs.length));
  if (level > 0) return { delayMs: delayOfLevel(delayLevelsMs, level) };
  if (properties.has(propertyName.TIMER_OUT_MS)) {
    properties.delete(propertyName.TIMER_DELAY_SEC);
    properties.delete(propertyName.TIMER_DELAY_MS);
    return null;
  }
  const seconds = numberIn(properties, propertyName.TIMER_DELAY_SEC);
  const relativeMs =
    seconds === null ? numberIn(properties, propertyName.TIMER_DELAY_MS) : 1_000 * seconds;
  const atMs = relativeMs === null ? numberIn(properties, propertyName.TIMER_DELIVER_MS) : null;
  const delayMs = atMs === null ? (relativeMs ?? 0) : deliveryDelayMs(header, atMs, clock.wallMs());
  if (delayMs > settings.maxTimerDelayMs) {
    throw new MqError(
      'ILLEGAL_DELIVERY_TIME',
      `timer message illegal: it would wait for ${delayMs} ms, and the limit is ${settings.maxTimerDelayMs} (setting maxTimerDelayMs)`,
    );
  }
  if (atMs !== null) return { deliveryTimestampMs: atMs };
  return delayMs > 0 ? { delayMs } : null;
}

/** Reads an integer property. Negative values become 0; null if the property is missing. */
function numberIn(properties: SendPart['properties'], name: string): number | null {
  const text = properties.get(name);
  if (text === undefined) return null;
  if (Number.isSafeInteger(Number(text))) return Math.max(0, Number(text));
  throw new MqError('ILLEGAL_DELIVERY_TIME', `the property ${name} must be an integer`);
}
