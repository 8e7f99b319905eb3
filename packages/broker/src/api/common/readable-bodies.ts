import { errorText, schedulerOf } from '@raftmq/base';
import {
  consumeLimits,
  deadLetterTopic,
  groupOfGroupTopic,
  storedQueueOffset,
  type BodyReader,
  ClockCorrections,
} from '@raftmq/protocol';
import { readsAsStored } from '../../leader/common/body-converter.js';
import { LARGE_DELIVERY_BYTES, responseMs } from '../../leader/common/delivery-cost.js';
import { type DeadLetterCause } from '../../leader/dead-letters/failed-copies.js';
import { type DeliveredMessage, type PullResult } from '../../messaging.js';
import { type ApiServices } from './services.js';

/**
 * A pull result with corrected store times, and bodies that the reader can read. If they exceed the budget of one response, the
 * next offset is that of the first message left out. Only a conversion returns a promise.
 */
export function readablePull(
  { bodies, messaging: { clockCorrections } }: ApiServices,
  stored: PullResult,
  reader: BodyReader,
): PullResult | Promise<PullResult> {
  const result =
    clockCorrections === ClockCorrections.NONE
      ? stored
      : { ...stored, records: stored.records.map((one) => clockCorrections.shownRecord(one)) };
  const { records } = result;
  if (records.every((record) => readsAsStored(reader, record))) return result;
  return bodies.convert(records, reader).then((converted) => {
    const next = records[converted.length];
    return {
      ...result,
      records: converted.map(({ record }) => record),
      nextOffset: next === undefined ? result.nextOffset : storedQueueOffset(next),
    };
  });
}

/**
 * The leased messages to deliver, with bodies that the reader can read. Messages beyond the budget
 * of one response are released, which does not count as an attempt. A message whose body cannot be
 * converted becomes a dead letter. Only a conversion or a large delivery returns a promise.
 */
export function readableDeliveries(
  services: ApiServices,
  source: { readonly group: string; readonly topic: string },
  messages: readonly DeliveredMessage[],
  reader: BodyReader,
): readonly DeliveredMessage[] | Promise<readonly DeliveredMessage[]> {
  let sizeBytes = 0;
  for (const { record } of messages) sizeBytes += record.length;
  // One commit can complete many deliveries.
  const scheduler = schedulerOf(services.clock);
  if (sizeBytes >= LARGE_DELIVERY_BYTES && !scheduler.hasTime('deliveries'))
    return scheduler.wait('deliveries').then(() => asReadable(services, source, messages, reader));
  scheduler.enter('deliveries');
  scheduler.reserve('deliveries', responseMs(sizeBytes));
  return asReadable(services, source, messages, reader);
}

function asReadable(
  services: ApiServices,
  source: { readonly group: string; readonly topic: string },
  stored: readonly DeliveredMessage[],
  reader: BodyReader,
): readonly DeliveredMessage[] | Promise<readonly DeliveredMessage[]> {
  const { clockCorrections } = services.messaging;
  const messages =
    clockCorrections === ClockCorrections.NONE
      ? stored
      : stored.map((one) => ({ ...one, record: clockCorrections.shownRecord(one.record) }));
  if (messages.every(({ record }) => readsAsStored(reader, record))) return messages;
  return convertDeliveries(services, source, messages, reader);
}

async function convertDeliveries(
  services: ApiServices,
  { group, topic }: { readonly group: string; readonly topic: string },
  messages: readonly DeliveredMessage[],
  reader: BodyReader,
): Promise<readonly DeliveredMessage[]> {
  const records = messages.map(({ record }) => record);
  const converted = await services.bodies.convert(records, reader);
  // Dead letters are delivered with the error property, so that they can be inspected.
  const isDead = topic === deadLetterTopic(groupOfGroupTopic(topic) ?? '');
  return messages.flatMap((message, i) => {
    const one = converted[i];
    if (one !== undefined && (one.error === null || isDead))
      return { ...message, record: one.record };
    const cause = one && { reason: one.error!, attempts: message.deliveryAttempt };
    abandonDelivery(services, { group, topic }, message.receiptHandle, cause);
    return [];
  });
}

/**
 * Ends the lease of a message that is not delivered, in the background.
 * @param cause makes the message a dead letter; without a cause, it is released
 */
export function abandonDelivery(
  { messaging: { receipts, outcomes }, logger }: ApiServices,
  { group, topic }: { readonly group: string; readonly topic: string },
  receiptHandle: string,
  cause: DeadLetterCause | undefined,
): void {
  const target = { messageId: '', receiptHandle };
  const retryMs = consumeLimits.abandonedVisibleAfterMs;
  if (cause === undefined) outcomes.noteReleased(group);
  const ending =
    cause === undefined
      ? receipts.changeInvisible(group, topic, target, 0, true)
      : receipts
          .forwardToDeadLetterQueue(group, topic, target, cause)
          // An automatically renewed lease would otherwise never expire.
          .catch(() => receipts.changeInvisible(group, topic, target, retryMs, false));
  ending.catch((error: unknown) =>
    logger.debug(
      { error: errorText(error) },
      'failed to release an undelivered message; it reappears when its lease expires',
    ),
  );
}
