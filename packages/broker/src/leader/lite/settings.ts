import { count, ms, subject, type SettingsOf } from '@raftmq/base';
import { settingsDefaults } from '@raftmq/protocol';

const HOUR_MS = 3_600_000;

/** Settings of lite topics. */
export const liteSettings = subject('Lite topics', {
  maxLiteTopics: count({
    default: 1_000_000,
    min: 1,
    max: 0xffff_ffff,
    scope: 'cluster',
    live: true,
    doc:
      'Maximum lite topics per topic of type LITE. At the limit, sending or subscribing to a ' +
      'new lite topic fails with LITE_TOPIC_QUOTA_EXCEEDED.',
  }),
  maxLiteSubscriptions: count({
    advanced: true,
    default: settingsDefaults.liteSubscriptionQuota,
    min: 1,
    max: 1_000_000,
    scope: 'cluster',
    doc:
      'Maximum lite topics that one client may subscribe to. Further subscriptions fail with ' +
      'LITE_SUBSCRIPTION_QUOTA_EXCEEDED. The broker reports this limit to clients.',
  }),
  liteTopicIdleMs: ms({
    default: 72 * HOUR_MS,
    min: 60_000,
    max: 8_760 * HOUR_MS,
    scope: 'cluster',
    doc:
      'A lite topic that has no subscriber and receives no message for this long is deleted, ' +
      'together with its consumer offsets, unless it has unread messages. The topic attribute ' +
      'lite.topic.expiration takes precedence.',
  }),
});

export type LiteSettings = SettingsOf<typeof liteSettings>;
