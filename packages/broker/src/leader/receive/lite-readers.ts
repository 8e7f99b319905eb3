import { MqError } from '@raftmq/base';
import { type GroupConfig, type ReceiveRequest } from '../../messaging.js';
import { type Tables } from '../../state/tables/tables.js';

/**
 * Whether a call reads lite topics, and not the queues of its topic. An ordinary consumer of a LITE
 * topic reads the queues. A client of unknown type does not: it may be a lite consumer whose
 * subscriptions have expired, which must not get the messages of other subscribers.
 */
export function readsLiteTopics(
  { topics, groups, lite }: Tables,
  request: ReceiveRequest,
): boolean {
  const { topic, group, clientId } = request;
  if (topics.get(topic)?.config.type !== 'LITE' || request.isRemoting === true) return false;
  return (
    request.isOrdinary !== true ||
    groups.get(group)?.config.liteWildcard === true ||
    lite.client(topic, group, clientId) !== undefined
  );
}

/**
 * A subscription applies the group's start position, and a wildcard group has no subscriptions.
 * @throws MqError BAD_REQUEST if the start position would be ignored
 */
export function requireLiteStart({ name, liteWildcard, consumeFrom }: GroupConfig): void {
  if (liteWildcard !== true || (consumeFrom?.kind ?? 'first') === 'first') return;
  throw new MqError(
    'BAD_REQUEST',
    `group ${name} receives all lite topics, so it can only start at the first message; run "raftmq group update ${name} --consume-from first"`,
  );
}
