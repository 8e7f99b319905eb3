/* Parses the JSON bodies whose lists are limited by `clientLimits`. */

import { MqError } from '@raftmq/base';
import { clientLimits } from '../model/limits.js';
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
