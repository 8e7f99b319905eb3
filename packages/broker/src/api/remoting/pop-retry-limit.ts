/*
 * The retry limit of a Java push consumer in POP mode (ADR 0099). The client does not send its
 * `maxReconsumeTimes`, and enforces it by acknowledging messages that it has not consumed.
 *
 * Invariant: no delivery shows a reconsume count at which its client would do that. The client
 * therefore reports each failure, and the broker writes the dead letter.
 */

import { remotingSdk, type Values } from '@raftmq/protocol';
import { type Frame, type RemotingConnection } from '@raftmq/rpc';
import { type Membership } from '../../cluster/clients/remoting-clients.js';
import { type Call, type RemotingServices } from './call.js';
import { askRunningInfo } from './running-info.js';

/**
 * A client's `maxReconsumeTimes`: Infinity if the client enforces none, and null if it may have one
 * that it has not reported.
 */
export type RetryLimit = number | null;

/** Carries the limit from the client's replica to the leader. */
const LIMIT_FIELD = 'raftmqRetryLimit';
const NO_LIMIT = 'none';
/** At this number of groups, a connection's limits are forgotten, and asked for again. */
const GROUPS_MAX = 1_024;
/** The client reads its clock once to accept a listener's result, and again to judge the age. */
const AGE_MARGIN_MS = 60_000;

/** Each heartbeat replaces the membership, so the client is then asked again. */
const ofMembers = new WeakMap<Membership, Promise<Frame['fields']>>();
/** By connection and consumer group, until the client's next heartbeat. */
const ofOthers = new WeakMap<RemotingConnection, Map<string, Promise<Frame['fields']>>>();

/** A `before` step: the fields that {@link retryLimitOf} reads. */
export function retryLimitFields(
  { registry }: RemotingServices,
  { fields, connectionId }: Call,
  connection: RemotingConnection,
): Frame['fields'] | Promise<Frame['fields']> {
  const group = fields.group();
  const membership = registry.remoting.membership(connectionId, group);
  // A push consumer that has reconnected, or is behind Apache's proxy, has no membership.
  if (membership === undefined && fields.integer('pollTime', 0) !== remotingSdk.pop.pollingMs)
    return { [LIMIT_FIELD]: NO_LIMIT };
  return reportedFields(connection, group, membership);
}

/**
 * At the limit 0, the client can throw while it reports a failure. It then counts the rest of the
 * listener's batch as in flight forever, and stops polling. A batch of one has no rest.
 */
function fieldsOf(limit: RetryLimit, consumesSingly: boolean): Frame['fields'] {
  const mayStall = (limit ?? 0) <= 0 && !consumesSingly;
  return { [LIMIT_FIELD]: String(limit ?? ''), ...(mayStall ? { maxMsgNums: '1' } : {}) };
}

function reportedFields(
  connection: RemotingConnection,
  group: string,
  membership: Membership | undefined,
): Promise<Frame['fields']> {
  const ask = (): Promise<Frame['fields']> =>
    askRunningInfo(connection, group).then(
      ({ retriesMax, consumesSingly }) => fieldsOf(retriesMax, consumesSingly),
      () => fieldsOf(null, false),
    );
  if (membership !== undefined) {
    ofOthers.get(connection)?.delete(group);
    if (!ofMembers.has(membership)) ofMembers.set(membership, ask());
    return ofMembers.get(membership)!;
  }
  if ((ofOthers.get(connection)?.size ?? GROUPS_MAX) >= GROUPS_MAX)
    ofOthers.set(connection, new Map());
  const byGroup = ofOthers.get(connection)!;
  if (!byGroup.has(group)) byGroup.set(group, ask());
  return byGroup.get(group)!;
}

/** The limit of the client that sent a POP. */
export function retryLimitOf(fields: Values): RetryLimit {
  const text = fields.text(LIMIT_FIELD, '');
  if (text === '') return null;
  return text === NO_LIMIT ? Infinity : fields.integer(LIMIT_FIELD);
}

/**
 * The reconsume count to show. Above its limit, the client acknowledges a delivery without calling
 * the listener. At its limit, it acknowledges an old message for which the listener has failed.
 * @param retries the number of earlier deliveries
 * @param ageMs the time from the message's born time to the end of its invisible duration. The client
 *   ignores a result that comes later by its own clock, so that clock may be wrong.
 */
export function shownRetries(retries: number, limit: RetryLimit, ageMs: number): number {
  const isOld = ageMs + AGE_MARGIN_MS > remotingSdk.pop.givesUpAtAgeMs;
  return Math.min(retries, (limit ?? 0) - (isOld ? 1 : 0));
}
