import { choice, count, flag, ms, type SettingsOf } from '@raftmq/base';
import { consumeLimits, settingsDefaults } from '@raftmq/protocol';

/** Settings of the leader's messaging service. */
export const messagingSettings = {
  autoCreateGroup: flag({
    default: true,
    scope: 'cluster',
    doc: 'A consumer group that nobody configured is created at its first receive.',
  }),
  maxAutoCreatedGroups: count({
    default: 100_000,
    min: 0,
    max: 10_000_000,
    scope: 'cluster',
    doc: 'With so many consumer groups, no further ones are created at a first receive: a client that makes up names would never end.',
  }),
  groupMaxAttempts: count({
    default: settingsDefaults.groupRetriesMax + 1,
    min: 1,
    max: 10_000,
    scope: 'cluster',
    doc: 'Deliveries of a message before it moves to the dead-letter queue, in groups created on first use.',
  }),
  groupConsumeFrom: choice({
    of: ['first', 'last'],
    default: 'first',
    scope: 'cluster',
    doc:
      'Where groups created on first use begin in a topic: at its first message, or behind its last one. ' +
      'RocketMQ’s gRPC clients expect the first.',
  }),
  maxOpenMessages: count({
    default: 20_000,
    min: 32,
    max: 1_000_000,
    doc:
      'Messages of one queue that one group may hold without an ack. At the limit new ones wait, ' +
      'and receiving answers TOO_MANY_REQUESTS until some are acknowledged or become due.',
  }),
  maxPollersPerQueue: count({
    default: consumeLimits.maxPollersPerQueue,
    min: 1,
    max: 100_000,
    doc: 'Long polls that may wait per topic, group and queue. Beyond, receiving answers TOO_MANY_REQUESTS.',
  }),
  maxPollers: count({
    default: consumeLimits.maxPollers,
    min: 1,
    max: 1_000_000,
    doc: 'Long polls that may wait on this broker. Beyond, receiving answers TOO_MANY_REQUESTS.',
  }),
  queueLockWaitMs: ms({
    default: 1_000,
    min: 0,
    max: 10_000,
    doc: 'How long a receive without polling time waits for a queue that another delivery has locked.',
  }),
  pulledQueueHoldMs: ms({
    default: 10_000,
    min: 100,
    max: 600_000,
    doc:
      'In a group with members of both protocols, a queue goes to those of version 5 when no classic member has pulled or ' +
      'committed there for so long. Keep it above the 5 s between the commits of classic clients, or messages come twice.',
  }),
  clientExpiryMs: ms({
    default: settingsDefaults.clientExpiryMs,
    min: 30_000,
    max: 3_600_000,
    doc: 'A client not heard of for this long is gone: what was renewed for it becomes visible again.',
  }),
  renewUnseenMs: ms({
    default: 300_000,
    min: 60_000,
    max: 10_800_000,
    doc:
      'How long a new leader prolongs an auto-renewed lease of which nobody knows whether its messages reached the client, ' +
      'counted from the delivery. A client that works on them for longer gets them twice; one that never got them waits so long at most.',
  }),
  maxRenewClients: count({
    default: 100_000,
    min: 1,
    max: 10_000_000,
    doc: 'Clients whose last sign of life is remembered for auto-renew; the oldest are forgotten first.',
  }),
};

export type MessagingSettings = SettingsOf<typeof messagingSettings>;
