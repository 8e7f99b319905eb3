/* Parses the JSON bodies whose lists are limited by `clientLimits`. */

import { MqError } from '@raftmq/base';
import { clientLimits, consumeLimits } from '../model/limits.js';
import { isPopRetryTopic } from '../model/names.js';
import { Values } from './values.js';

/** The body of HEART_BEAT. @throws MqError BAD_REQUEST if it is malformed or exceeds a limit */
export function heartbeatBody(bytes: Buffer): Values {
  const { heartbeatGroupsMax, heartbeatSubscriptionsMax } = clientLimits;
  const body = Values.ofJson(bytes);
  const remedy = 'divide the groups among several clients, each with its own instanceName';
  check(lengthOf(body, 'consumerDataSet'), 'consumer groups', heartbeatGroupsMax, remedy);
  check(lengthOf(body, 'producerDataSet'), 'producer groups', heartbeatGroupsMax, remedy);
  let subscriptions = 0;
  for (const one of body.objects('consumerDataSet'))
    subscriptions += lengthOf(one, 'subscriptionDataSet');
  check(subscriptions, 'subscriptions', heartbeatSubscriptionsMax, remedy);
  return body;
}

/** The subscriptions of one consumer of a heartbeat, without its POP retry topics. */
export function subscriptionsOf(consumer: Values): Values[] {
  const group = consumer.text('groupName');
  return consumer
    .objects('subscriptionDataSet')
    .filter((one) => !isPopRetryTopic(group, one.text('topic')));
}

/** The body of LOCK_BATCH_MQ or UNLOCK_BATCH_MQ. Throws like {@link heartbeatBody}. */
export function lockBody(bytes: Buffer): Values {
  const body = Values.ofJson(bytes);
  const remedy = 'add members to the consumer group, or use fewer queues';
  check(lengthOf(body, 'mqSet'), 'queues', clientLimits.lockedQueuesMax, remedy);
  return body;
}

/** Messages of one queue that a BATCH_ACK_MESSAGE acknowledges. */
export interface BatchAck {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offsets: readonly number[];
  /** The `reviveQid` of their POP_CK. */
  readonly shortHandle: number;
}

/** The body of BATCH_ACK_MESSAGE. Throws like {@link heartbeatBody}. */
export function batchAckBody(bytes: Buffer): BatchAck[] {
  const body = Values.ofJson(bytes);
  const remedy = 'acknowledge them in several requests';
  check(lengthOf(body, 'acks'), 'messages', consumeLimits.ackEntriesMax, remedy);
  let count = 0;
  return body.objects('acks').map((ack) => {
    // Clients write the short names. RocketMQ also reads the long ones.
    const name = (short: string, long: string): string =>
      ack.raw(short) === undefined ? long : short;
    const startOffset = ack.integer(name('so', 'startOffset'), 0);
    const offsets: number[] = [];
    for (const index of setBits(ack.raw(name('b', 'bitSet')))) {
      check(++count, 'messages or more', consumeLimits.ackEntriesMax, remedy);
      offsets.push(startOffset + index);
    }
    return {
      group: ack.group(name('c', 'consumerGroup')),
      topic: ack.topic(name('t', 'topic')),
      queueId: ack.integer(name('q', 'queueId'), 0),
      offsets,
      shortHandle: ack.integer(name('rq', 'reviveQueueId'), 0),
    };
  });
}

/** @param bitSet the bytes of Java's `BitSet`, lowest bit first: in Base64, or as a list of numbers */
function* setBits(bitSet: unknown): Iterable<number> {
  const bytes: unknown = typeof bitSet === 'string' ? [...Buffer.from(bitSet, 'base64')] : bitSet;
  if (!Array.isArray(bytes) || !bytes.every((byte) => Number.isInteger(byte)))
    throw new MqError('BAD_REQUEST', 'bitSet must be a text in Base64, or a list of bytes');
  for (const [at, byte] of (bytes as number[]).entries())
    for (let bit = 0; bit < 8; bit++) if ((byte >> bit) & 1) yield 8 * at + bit;
}

function lengthOf(values: Values, name: string): number {
  const list = values.raw(name);
  return Array.isArray(list) ? list.length : 0;
}

function check(count: number, unit: string, max: number, remedy: string): void {
  if (count <= max) return;
  throw new MqError(
    'BAD_REQUEST',
    `the request has ${count} ${unit}, but the limit is ${max}; ${remedy}`,
  );
}
