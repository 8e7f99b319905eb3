import { type ReceiveRequest } from '../../messaging.js';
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
