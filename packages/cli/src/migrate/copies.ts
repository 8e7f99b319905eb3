import {
  BORN_AT_PROPERTY,
  deadLetterTopic,
  encodeSendPart,
  formatProperties,
  propertyName,
  sysFlag,
  TTL_PROPERTY,
  type SendPart,
  type StoredMessage,
} from '@raftmq/protocol';
import { type RemotingBroker } from './remoting-broker.js';

/** The user property of a copy: `offset/topic/message id` of its original. */
const MIGRATED_PROPERTY = 'raftmq-migrated';
const BATCH_SIZE_BYTES_MAX = 1024 * 1024;
/** Prevents a copied retry message from becoming a dead letter. */
const RETRIES_MAX = 0x7fff_ffff;
/** Delay properties, which are removed: a message in its queue has already been delayed. */
const WAITS = [
  propertyName.DELAY_LEVEL,
  propertyName.TIMER_DELAY_MS,
  propertyName.TIMER_DELAY_SEC,
  propertyName.TIMER_DELIVER_MS,
];

/**
 * Returns the queue offset of a copy's original. Returns null for any other message, even one that
 * inherited the properties of a copy.
 */
export function originalOffset(message: StoredMessage): number | null {
  const mark = message.properties.get(MIGRATED_PROPERTY) ?? '';
  const offset = parseInt(mark);
  // An original without an id gets one.
  return [message.messageId, ''].some((id) => mark === `${offset}/${message.topic}/${id}`)
    ? offset
    : null;
}

/**
 * Copies messages into the same queue on `to`. Sends are sequential, so a failure leaves no gap.
 */
export async function sendCopies(
  to: RemotingBroker,
  messages: readonly StoredMessage[],
): Promise<void> {
  for (const batch of batchesOf(messages)) {
    const first = batch[0]!;
    const parts = batch.map(copyOf);
    // A body of the maximum size would not fit together with batch framing.
    const isBatch = batch.length > 1;
    const header = {
      producerGroup: 'raftmq-migrate',
      topic: first.topic,
      queueId: first.queueId,
      sysFlag: compressionOf(first),
      bornTimestamp: first.bornTimestampMs,
      flag: parts[0]!.flag,
      properties: isBatch ? '' : formatProperties(parts[0]!.properties),
      reconsumeTimes: first.reconsumeTimes,
      maxReconsumeTimes: RETRIES_MAX,
      batch: isBatch,
    };
    await to.call('SEND_MESSAGE', header, {
      body: isBatch ? Buffer.concat(parts.map(encodeSendPart)) : first.body,
    });
  }
}

/** Splits messages into batches of consecutive messages that can share a batch header. */
function batchesOf(messages: readonly StoredMessage[]): StoredMessage[][] {
  const batches: StoredMessage[][] = [];
  let sizeBytes = Infinity;
  for (const [i, message] of messages.entries()) {
    const before = messages[i - 1] ?? message;
    const ownBytes = message.body.length + Buffer.byteLength(formatProperties(message.properties));
    const isAlike =
      compressionOf(before) === compressionOf(message) &&
      before.reconsumeTimes === message.reconsumeTimes;
    if (!isAlike || sizeBytes + ownBytes > BATCH_SIZE_BYTES_MAX) {
      batches.push([]);
      sizeBytes = 0;
    }
    batches.at(-1)!.push(message);
    sizeBytes += ownBytes;
  }
  return batches;
}

function compressionOf(message: StoredMessage): number {
  return message.sysFlag & (sysFlag.COMPRESSED | sysFlag.COMPRESSION_MASK);
}

function copyOf(message: StoredMessage): SendPart {
  const { topic, queueOffset, messageId, flag = 0, body } = message;
  const properties = new Map(message.properties);
  for (const name of WAITS) properties.delete(name);
  // Resuming reads the last copy back, which would fail if it had expired.
  properties.delete(TTL_PROPERTY);
  properties.set(MIGRATED_PROPERTY, `${queueOffset}/${topic}/${messageId}`);
  properties.set(BORN_AT_PROPERTY, String(message.bornTimestampMs));
  const failedIn = properties.get(propertyName.RETRY_TOPIC);
  if (failedIn !== undefined && topic.startsWith(deadLetterTopic(''))) {
    properties.set(propertyName.DLQ_ORIGIN_TOPIC, failedIn);
    properties.set(propertyName.DLQ_ORIGIN_MESSAGE_ID, messageId);
  }
  return { flag, body, properties };
}
