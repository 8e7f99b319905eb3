import { MqError, type Clock } from '@raftmq/base';
import { requestCode, responseCode, Values } from '@raftmq/protocol';
import { type Frame, type RemotingConnection } from '@raftmq/rpc';
import { type Subscription } from '../../cluster/clients/remoting-clients.js';
import { REQUEST_TIMEOUT_MS, ROUND_TRIP_MS } from '../../leader/consumers/timings.js';

/** What a consumer reports about itself. The texts and lists are empty if it does not respond. */
interface RunningInfo {
  /** The client has responded that it runs no consumer of the group. */
  readonly isAbsent: boolean;
  readonly subscriptions: readonly Subscription[];
  readonly consumeFromWhere: string;
  readonly consumeType: string;
}

/** fastjson writes a `MessageQueue` object as a key, which is not valid JSON. */
const OBJECT_KEY = /\{"(?:brokerName|queueId)":[^{}]*\}:/g;

/** By connection and consumer group. Requests that arrive together share one response. */
const queries = new WeakMap<RemotingConnection, Map<string, Promise<RunningInfo>>>();

/** Reads RocketMQ's `SubscriptionData`. */
export function parseSubscription(data: Values): Subscription {
  return {
    topic: data.label('topic'),
    expressionType: data.label('expressionType', 'TAG'),
    subString: data.text('subString', '*'),
    subVersion: data.integer('subVersion', 0),
  };
}

/**
 * Asks a consumer for what its heartbeat has not told yet. The next one can take 30 s.
 * @throws MqError BAD_REQUEST for a malformed response
 */
export function queryRunningInfo(
  clock: Clock,
  connection: RemotingConnection,
  group: string,
): Promise<RunningInfo> {
  if (!queries.has(connection)) queries.set(connection, new Map());
  const recent = queries.get(connection)!;
  if (!recent.has(group)) {
    recent.set(group, query(connection, group));
    clock.setTimer(ROUND_TRIP_MS, () => recent.delete(group));
  }
  return recent.get(group)!;
}

/** The error for a pull whose filter is unknown. Clients repeat the pull after a few seconds. */
export function unknownSubscription(group: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `the subscription of this member of group ${group} is not known yet; retry after the next heartbeat`,
  );
}

async function query(connection: RemotingConnection, consumerGroup: string): Promise<RunningInfo> {
  const fields = { consumerGroup, clientId: connection.peer };
  const request = { code: requestCode.GET_CONSUMER_RUNNING_INFO, fields };
  const response = await connection.invoke(request, REQUEST_TIMEOUT_MS);
  const json = response?.body.toString().replace(OBJECT_KEY, '"":') ?? '';
  const info = Values.ofJson(Buffer.from(json || '{}'));
  const properties = new Values(info.raw('properties') ?? {});
  return {
    isAbsent: response !== null && deniesConsumer(response),
    subscriptions: info.objects('subscriptionSet').map(parseSubscription),
    consumeFromWhere: properties.label('consumeFromWhere', ''),
    consumeType: properties.label('PROP_CONSUME_TYPE', ''),
  };
}

/** A Java client reports a missing consumer and a failure with the same code. */
function deniesConsumer({ code, remark, body }: Frame): boolean {
  return code === responseCode.SYSTEM_ERROR ? /not exist in/.test(remark ?? '') : body.length === 0;
}
