import { MqError } from '@raftmq/base';
import { checkGroupName, checkTopicName, TRACE_TOPIC } from './names.js';

const NAME_LENGTH_MAX = 128;
const LIMIT_MAX = 2 ** 48;

/** What a quota can apply to. */
export const QUOTA_KINDS = ['user', 'namespace', 'topic', 'group'] as const;
/** What a quota applies to: a user, a namespace, a topic or a consumer group. */
export type QuotaKind = (typeof QUOTA_KINDS)[number];

/** The limits of a quota. Metadata records store the position in this list, so only append. */
export const QUOTA_LIMITS = [
  'sendMessagesPerSecond',
  'sendBytesPerSecond',
  'consumeMessagesPerSecond',
  'consumeBytesPerSecond',
  'connections',
  'topics',
  'groups',
] as const;
/**
 * One limit of a quota. Rates apply per broker group, `connections` per broker, and `topics` and
 * `groups` to the whole cluster. A quota for a topic has no `topics` and no `groups`, and one for
 * a consumer group has only the consume rates.
 */
export type QuotaLimit = (typeof QUOTA_LIMITS)[number];

/** The name of the quota that applies separately to each name of its kind. */
export const DEFAULT_QUOTA = '*';

/** The flag of `raftmq quota set` for each limit. */
export const QUOTA_FLAGS: Readonly<Record<QuotaLimit, string>> = {
  sendMessagesPerSecond: 'send-messages',
  sendBytesPerSecond: 'send-bytes',
  consumeMessagesPerSecond: 'consume-messages',
  consumeBytesPerSecond: 'consume-bytes',
  connections: 'connections',
  topics: 'topics',
  groups: 'groups',
};

/** @throws MqError BAD_REQUEST or ILLEGAL_TOPIC if no quota can have this kind and name */
export function checkQuotaName(kind: string, name: string): QuotaKind {
  const known = QUOTA_KINDS.find((one) => one === kind);
  if (known === undefined)
    throw new MqError('BAD_REQUEST', `the kind of a quota must be ${QUOTA_KINDS.join(', ')}`);
  if (name === DEFAULT_QUOTA) return known;
  if (known === 'topic' && name !== TRACE_TOPIC) checkTopicName(name);
  if (known === 'group') checkGroupName(name);
  const pattern = known === 'namespace' ? /^[\w|-]+$/ : /^[^\p{C}/,*]+$/u;
  if (name.length > NAME_LENGTH_MAX || !pattern.test(name))
    throw new MqError(
      'BAD_REQUEST',
      `${JSON.stringify(name.slice(0, NAME_LENGTH_MAX))} is not the name of a ${known}; give one exact name, or ${DEFAULT_QUOTA} for the default quota`,
    );
  return known;
}

/** @throws MqError BAD_REQUEST if a quota of this kind cannot have this limit or this value */
export function checkQuotaLimit(kind: QuotaKind, name: string, max: number): QuotaLimit {
  const limit = QUOTA_LIMITS.find((one) => one === name);
  if (limit === undefined)
    throw new MqError('BAD_REQUEST', `the limits of a quota are ${QUOTA_LIMITS.join(', ')}`);
  if (kind === 'topic' && (limit === 'topics' || limit === 'groups'))
    throw new MqError(
      'BAD_REQUEST',
      `the limit ${limit} applies to a user or a namespace, not to a topic`,
    );
  if (kind === 'group' && !limit.startsWith('consume'))
    throw new MqError(
      'BAD_REQUEST',
      `the limit ${limit} does not apply to a consumer group; set a consume rate`,
    );
  const min = limit.endsWith('PerSecond') ? 1 : 0;
  if (max !== Infinity && !(Number.isInteger(max) && max >= min && max <= LIMIT_MAX))
    throw new MqError(
      'BAD_REQUEST',
      `the limit ${limit} is ${max}; it must be an integer from ${min} to ${LIMIT_MAX}, or unlimited`,
    );
  return limit;
}
