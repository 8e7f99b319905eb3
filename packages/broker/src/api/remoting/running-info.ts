import { MqError } from '@raftmq/base';
import { remotingSdk, requestCode, Values } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Subscription } from '../../cluster/clients/remoting-clients.js';
import { REQUEST_TIMEOUT_MS } from '../../leader/consumers/timings.js';

/** What a consumer reports about itself. The texts and lists are empty if it does not respond. */
export interface RunningInfo {
  /** The `maxReconsumeTimes` of a push consumer; null if it is not reported. */
  readonly retriesMax: number | null;
  /** Whether the listener of a push consumer is known to take one message at a time. */
  readonly consumesSingly: boolean;
  readonly subscriptions: readonly Subscription[];
  readonly consumeFromWhere: string;
}

/** fastjson writes a `MessageQueue` object as a key, which is not valid JSON. */
const OBJECT_KEY = /\{"(?:brokerName|queueId)":[^{}]*\}:/g;

/** Reads RocketMQ's `SubscriptionData`. */
export function parseSubscription(data: Values): Subscription {
  return {
    topic: data.label('topic'),
    expressionType: data.label('expressionType', 'TAG'),
    subString: data.text('subString', '*'),
    subVersion: data.integer('subVersion', 0),
  };
}

function retriesMaxOf(properties: Values): number | null {
  const text = properties.raw('maxReconsumeTimes');
  if (typeof text !== 'string' || !/^-?\d{1,10}$/.test(text)) return null;
  return text === '-1' ? remotingSdk.pop.defaultRetriesMax : Math.max(-0x7fff_ffff, Number(text));
}

/** The error for a pull whose filter is unknown. Clients repeat the pull after a few seconds. */
export function unknownSubscription(group: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `the subscription of this member of group ${group} is not known yet; retry after the next heartbeat`,
  );
}

/**
 * Asks a consumer about itself.
 * @throws MqError BAD_REQUEST for a malformed response
 */
export async function askRunningInfo(
  connection: RemotingConnection,
  consumerGroup: string,
): Promise<RunningInfo> {
  const fields = { consumerGroup, clientId: connection.peer };
  const request = { code: requestCode.GET_CONSUMER_RUNNING_INFO, fields };
  const response = await connection.invoke(request, REQUEST_TIMEOUT_MS);
  const json = response?.body.toString().replace(OBJECT_KEY, '"":') ?? '';
  const info = Values.ofJson(Buffer.from(json || '{}'));
  const properties = new Values(info.raw('properties') ?? {});
  return {
    retriesMax: retriesMaxOf(properties),
    consumesSingly: properties.raw('consumeMessageBatchMaxSize') === '1',
    subscriptions: info.objects('subscriptionSet').map(parseSubscription),
    consumeFromWhere: properties.label('consumeFromWhere', ''),
  };
}
