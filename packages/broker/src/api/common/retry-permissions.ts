/*
 * A retry topic holds messages of all topics of its consumer group, and a request names only the
 * group. Reading a retry therefore also needs a permission on the topic that it came from.
 */

import { onTopic, type Action, type Caller, type Permission } from '@raftmq/auth';
import { isMqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  groupOfRetryTopic,
  retryTopic,
  storedTopic,
  type MessageFilter,
} from '@raftmq/protocol';
import { READS_ALL, type ReadTest } from '../../leader/query/found-message.js';
import { type DeliveredMessage, type RetryAccess } from '../../messaging.js';
import { abandonDelivery } from './readable-bodies.js';
import { type ApiServices } from './services.js';

type Services = Pick<ApiServices, 'messaging'>;

interface Source {
  readonly group: string;
  readonly topic: string;
}

/** null unless the record is a retry that names its original topic. */
function onRecordedOrigin(
  services: Services,
  record: Buffer,
  ...actions: Action[]
): Permission | null {
  const group = groupOfRetryTopic(storedTopic(record));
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
  if (groupOfRetryTopic(storedTopic(records[0]!)) === null) return;
  for (const record of records) {
    const permission = onRecordedOrigin(services, record, ...actions);
    if (permission !== null) caller.require(permission);
  }
}

/** The permissions on a record's topic and origin. Sub on the origin is always enough. */
function onRecord(services: Services, record: Buffer, actions: readonly Action[]): Permission[] {
  const origin = onRecordedOrigin(services, record, ...new Set<Action>(['Sub', ...actions]));
  return [onTopic(storedTopic(record), ...actions), ...(origin === null ? [] : [origin])];
}

/**
 * Tells a query which records the caller may read. The query drops the others before it filters,
 * counts or pages, so that its response does not depend on their content.
 */
export function readTestOf(services: Services, caller: Caller, ...actions: Action[]): ReadTest {
  if (!caller.isChecked || caller.isSuper) return READS_ALL;
  return (record) => onRecord(services, record, actions).every((one) => caller.may(one));
}

/**
 * Whether the caller may read a record that it named by its position. A refusal is recorded. Respond
 * as if the position were empty, because the text of the refusal names the record's topic.
 */
export function admitsRead(
  services: Services,
  caller: Caller,
  record: Buffer,
  ...actions: Action[]
): boolean {
  try {
    for (const permission of onRecord(services, record, actions)) caller.require(permission);
    return true;
  } catch (error) {
    if (isMqError(error) && error.code === 'UNAUTHORIZED') return false;
    throw error;
  }
}

/**
 * A consumer's filter runs before the origin of a retry is checked, so a refusal would reveal that a
 * hidden retry matches. Clients read their retry topic without a filter.
 * @throws MqError UNAUTHORIZED for a filter on a retry topic, unless the caller may consume all topics
 */
export function checkRetryFilter(
  caller: Caller,
  topic: string,
  filter: MessageFilter,
): MessageFilter {
  if (filter !== ALL_MESSAGES && groupOfRetryTopic(topic) !== null)
    caller.require(onTopic('', 'Sub'));
  return filter;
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
  if (!caller.isChecked || groupOfRetryTopic(source.topic) === null) return leased;
  const permitted = leased.filter(({ record, receiptHandle }) => {
    const permission = onRecordedOrigin(services, record, 'Sub');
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
