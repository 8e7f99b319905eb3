import { MqError, type Clock } from '@raftmq/base';
import { requestCode, Values } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Subscription } from '../../cluster/clients/remoting-clients.js';

const QUERY_TIMEOUT_MS = 3_000;
/** How long the pulls of a connection share one response. */
const CACHE_MS = 1_000;
/** fastjson writes a `MessageQueue` object as a key, which is not valid JSON. */
const OBJECT_KEY = /\{[^{}]*\}:/g;

/** By connection and consumer group. */
const queries = new WeakMap<RemotingConnection, Map<string, Promise<Subscription[]>>>();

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
 * Asks a consumer for its subscriptions. After a reconnection, its next heartbeat can take 30 s.
 * @throws MqError PRECONDITION_FAILED without a response; BAD_REQUEST for a malformed one
 */
export function querySubscriptions(
  clock: Clock,
  connection: RemotingConnection,
  group: string,
): Promise<Subscription[]> {
  if (!queries.has(connection)) queries.set(connection, new Map());
  const recent = queries.get(connection)!;
  if (!recent.has(group)) {
    recent.set(group, query(connection, group));
    clock.setTimer(CACHE_MS, () => recent.delete(group));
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

async function query(
  connection: RemotingConnection,
  consumerGroup: string,
): Promise<Subscription[]> {
  const fields = { consumerGroup, clientId: connection.peer };
  const request = { code: requestCode.GET_CONSUMER_RUNNING_INFO, fields };
  const response = await connection.invoke(request, QUERY_TIMEOUT_MS);
  if (response === null) throw unknownSubscription(consumerGroup);
  if (response.body.length === 0) return [];
  const json = Buffer.from(response.body.toString().replace(OBJECT_KEY, '"":'));
  return Values.ofJson(json).objects('subscriptionSet').map(parseSubscription);
}
