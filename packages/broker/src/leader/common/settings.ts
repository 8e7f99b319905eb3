import { choice, count, flag, ms, subject, type SettingsOf } from '@raftmq/base';
import { consumeLimits, DEFAULT_MAX_TOPICS, settingsDefaults } from '@raftmq/protocol';

/** Settings of the leader's messaging service. */
export const messagingSettings = {
  ...subject('Topics and consumer groups', {
    autoCreateGroup: flag({
      default: true,
      scope: 'cluster',
      live: true,
      doc: 'Create a consumer group automatically when a consumer first uses it.',
    }),
    maxAutoCreatedGroups: count({
      default: 100_000,
      min: 0,
      max: 10_000_000,
      scope: 'cluster',
      live: true,
      doc:
        'Number of consumer groups at which automatic creation stops. Protects against clients ' +
        'that generate group names.',
    }),
    maxTopics: count({
      default: DEFAULT_MAX_TOPICS,
      min: 1,
      max: 1_000_000,
      scope: 'cluster',
      live: true,
      doc:
        'Maximum number of topics per broker group, including retry and dead-letter topics. If ' +
        'maxTopics of a NameServer is lower, that limit applies. Automatic creation stops at 90%.',
    }),
    groupMaxAttempts: count({
      default: settingsDefaults.groupRetriesMax + 1,
      min: 1,
      max: consumeLimits.groupAttemptsMax,
      scope: 'cluster',
      live: true,
      doc:
        'Delivery attempts before a message moves to the dead-letter queue, for automatically ' +
        'created consumer groups.',
    }),
    groupConsumeFrom: choice({
      of: ['first', 'last'],
      default: 'first',
      scope: 'cluster',
      live: true,
      doc:
        'Where automatically created consumer groups start in a topic: at its first message, or ' +
        'after its last message. RocketMQ’s gRPC clients expect the first.',
    }),
  }),
  ...subject('Delivery', {
    maxOpenMessages: count({
      default: 20_000,
      min: 32,
      max: 1_000_000,
      live: true,
      doc:
        'Maximum unacknowledged messages per consumer group and queue. At the limit, receive ' +
        'calls fail with TOO_MANY_REQUESTS until messages are acknowledged or become visible ' +
        'again. Also limits the messages that wait for a member with another subscription.',
    }),
    maxPollersPerQueue: count({
      default: consumeLimits.maxPollersPerQueue,
      min: 1,
      max: 100_000,
      live: true,
      doc:
        'Maximum waiting long polls per topic, consumer group and queue. Further receive calls ' +
        'fail with TOO_MANY_REQUESTS.',
    }),
    maxPollers: count({
      default: consumeLimits.maxPollers,
      min: 1,
      max: 1_000_000,
      live: true,
      doc:
        'Maximum waiting long polls on this broker. Further receive calls fail with ' +
        'TOO_MANY_REQUESTS.',
    }),
    queueLockWaitMs: ms({
      default: 1_000,
      min: 0,
      max: 10_000,
      advanced: true,
      doc:
        'How long a receive call without long polling waits for a queue that another delivery has ' +
        'locked.',
    }),
    pulledQueueHoldMs: ms({
      default: 10_000,
      min: 100,
      max: 600_000,
      advanced: true,
      doc:
        'In a consumer group that uses both protocols, a queue is released to gRPC consumers when ' +
        'no remoting consumer has pulled from it or committed an offset for this long. Keep it ' +
        'above the 5 s commit interval of remoting clients, or messages are delivered twice.',
    }),
    clientExpiryMs: ms({
      default: settingsDefaults.clientExpiryMs,
      min: 30_000,
      max: 3_600_000,
      doc:
        'A client that is silent for this long counts as disconnected, and its auto-renewed ' +
        'messages become visible again.',
    }),
    renewUnseenMs: ms({
      default: 300_000,
      min: 60_000,
      max: 10_800_000,
      advanced: true,
      doc:
        'How long after its delivery a new leader keeps renewing a lease that the client may ' +
        'never have received. A client that processes the messages for longer gets them twice; ' +
        'messages that never arrived are redelivered after at most this time.',
    }),
  }),
};

export type MessagingSettings = SettingsOf<typeof messagingSettings>;
