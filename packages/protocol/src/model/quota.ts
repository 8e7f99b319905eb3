/** What a quota can apply to. */
export const QUOTA_KINDS = ['user', 'namespace', 'topic'] as const;
/** What a quota applies to: a user, a namespace or a topic. */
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
 * `groups` to the whole cluster. A quota for a topic has no `topics` and no `groups`.
 */
export type QuotaLimit = (typeof QUOTA_LIMITS)[number];

/** The name of the quota that applies separately to each user, namespace or topic. */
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
