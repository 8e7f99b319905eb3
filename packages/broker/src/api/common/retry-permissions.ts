/*
 * A retry topic holds messages of all topics of its consumer group, and a request names only the
 * group. Reading a retry therefore also needs a permission on the topic that it came from.
 */

import { onTopic, type Action, type Caller, type Permission } from '@raftmq/auth';
import { groupOfGroupTopic, retryTopic, storedTopic } from '@raftmq/protocol';
import { recordOf, type FoundMessage } from '../../leader/query/found-message.js';
import { type DeliveredMessage, type RetryAccess } from '../../messaging.js';
import { abandonDelivery } from './readable-bodies.js';
import { type ApiServices } from './services.js';

type Services = Pick<ApiServices, 'messaging'>;

interface Source {
  readonly group: string;
  readonly topic: string;
}

/** null unless the topic is a retry topic. */
function retryingGroup(topic: string): string | null {
  const group = groupOfGroupTopic(topic);
  return group !== null && topic === retryTopic(group) ? group : null;
}

/** null unless the record is a retry that names its original topic. */
function onOrigin(services: Services, record: Buffer, ...actions: Action[]): Permission | null {
  const group = retryingGroup(storedTopic(record));
  if (group === null) return null;
  const { topic } = services.messaging.failedCopies.originOf(record, group);
  return topic === '' ? null : onTopic(topic, ...actions);
}

/**
 * Requires one of the actions on the original topic of each retry. A pull is refused as a whole,
 * because its consumer would commit an offset past a message that was left out.
 * @param records of one topic
 * @throws MqError UNAUTHORIZED
 */
export function requireOrigins(
  services: Services,
  caller: Caller,
  records: readonly Buffer[],
  ...actions: Action[]
): void {
  if (caller.userName === null || records.length === 0) return;
  if (retryingGroup(storedTopic(records[0]!)) === null) return;
  for (const record of records) {
    const permission = onOrigin(services, record, ...actions);
    if (permission !== null) caller.require(permission);
  }
}

/** The results of a query, without the retries of topics that the caller may not read. */
export function permittedResults(
  services: Services,
  caller: Caller,
  messages: readonly FoundMessage[],
): readonly FoundMessage[] {
  if (!caller.isChecked) return messages;
  return messages.filter(
    (found) =>
      retryingGroup(found.message.topic) === null || mayQuery(services, caller, recordOf(found)),
  );
}

/** False for a retry of a topic that the caller may not read. */
export function mayQuery(services: Services, caller: Caller, record: Buffer): boolean {
  const permission = caller.isChecked ? onOrigin(services, record, 'Sub', 'Get') : null;
  return permission === null || caller.may(permission);
}

/**
 * The leased messages that the caller may consume. The others are released for other members of the
 * group, which does not count as an attempt.
 * @throws MqError UNAUTHORIZED if all were released
 */
export function permittedDeliveries(
  services: ApiServices,
  caller: Caller,
  source: Source,
  leased: readonly DeliveredMessage[],
): readonly DeliveredMessage[] {
  if (!caller.isChecked || retryingGroup(source.topic) === null) return leased;
  const permitted = leased.filter(({ record, receiptHandle }) => {
    const permission = onOrigin(services, record, 'Sub');
    if (permission === null || caller.may(permission)) return true;
    abandonDelivery(services, source, receiptHandle, undefined);
    return false;
  });
  if (permitted.length === 0 && leased.length > 0)
    requireOrigins(services, caller, [leased[0]!.record], 'Sub');
  return permitted;
}

/** What a receive call may take from the retry topic of its group. */
export function retryAccessOf(services: ApiServices, caller: Caller, group: string): RetryAccess {
  return {
    originOf: (record) => services.messaging.failedCopies.originOf(record, group).topic,
    mayRead: (origin) => origin === '' || caller.may(onTopic(origin, 'Sub')),
    require: (origin) => caller.require(onTopic(origin, 'Sub')),
    permit: (leased) =>
      permittedDeliveries(services, caller, { group, topic: retryTopic(group) }, leased),
  };
}
