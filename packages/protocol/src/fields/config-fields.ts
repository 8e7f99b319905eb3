import { type FieldRules } from './rules.js';

/** The fields that `TopicConfig` shares with the header of a request that creates a topic. */
export const TOPIC_SETTINGS: FieldRules = {
  writeQueueNums: {
    honored: '`-w`: the queues that accept messages in each broker group, 1 to 1,024.',
  },
  readQueueNums: {
    honored:
      '`-r`: the queues that consumers read. It cannot be below `writeQueueNums`, because the other queues would never be consumed.',
  },
  perm: {
    honored:
      '`-p`: 6 (read and write), 4 (read), 2 (write) or 0 (neither). The inherit and priority bits are refused.',
  },
  order: {
    honored:
      '`-o`: stored and reported. `mqadmin` also sets the order configuration on the NameServers, which is what producers use.',
  },
  attributes: { honored: '`-a`: the [topic attributes](#topic-attributes).' },
  topicFilterType: {
    except: 'SINGLE_TAG',
    refused: 'a message has one tag; for more, filter properties with SQL92',
  },
  topicSysFlag: { except: '0', refused: 'RaftMQ has no unit mode (-u, -s)' },
};

/** `TopicConfig`, with the options of `mqadmin updateTopic`. */
export const TOPIC_FIELDS: FieldRules = {
  topicName: { honored: '`-t`: the topic.' },
  ...TOPIC_SETTINGS,
};

/** `TopicAttributes`. */
export const TOPIC_ATTRIBUTES: FieldRules = {
  'message.type': {
    honored:
      'The type that gRPC sends must have. Remoting sends are not checked, as in RocketMQ, except that a `LITE` topic needs `__LITE_TOPIC`, which only `LITE` and `MIXED` topics accept. Without this attribute, a new topic is `MIXED`, which tools show as `UNSPECIFIED`.',
  },
  'reserve.time': {
    honored:
      "The topic's own [retention](../concepts/storage.md#retention), in hours, or `unlimited`. -1 restores the default, `retentionMs`.",
  },
  'lite.topic.expiration': {
    honored:
      'The minutes, up to 43,200, after which an idle lite topic [without unread messages](../develop/normal-messages.md#use-priorities-or-lite-topics) expires. -1 and 0 select the setting `liteTopicIdleMs`.',
  },
  'cleanup.policy': {
    except: 'DELETE',
    refused:
      'RaftMQ has no compaction topics, and retention would delete the latest message of a key',
  },
  'queue.type': {
    except: 'SimpleCQ',
    refused: 'RaftMQ has one kind of ConsumeQueue, which also accepts batches',
  },
};

/** `SubscriptionGroupConfig`, with the options of `mqadmin updateSubGroup`. */
export const GROUP_FIELDS: FieldRules = {
  groupName: { honored: '`-g`: the consumer group.' },
  consumeEnable: { honored: '`-s`: `false` pauses delivery. Consumers wait, and get no error.' },
  consumeMessageOrderly: { honored: '`-o`: makes the group a FIFO group.' },
  retryMaxTimes: { honored: '`-r`: the retries before a message becomes a dead letter.' },
  groupRetryPolicy: {
    honored:
      '`-p`: the [retry policy](../develop/retries.md#set-the-retry-policy), `CUSTOMIZED` or `EXPONENTIAL`. The first entry of `next` is the delay of the first retry. A policy whose multiplier is not an integer is reported as a list.',
  },
  retryQueueNums: { honored: '`-q`: the queues of `%RETRY%group`, at least 1.' },
  consumeBroadcastEnable: {
    honored:
      '`-d`: `false` refuses the pulls of broadcasting remoting push consumers. **`updateSubGroup` sends `false` unless you add `-d true`.**',
  },
  whichBrokerWhenConsumeSlowly: {
    honored:
      '`-w`: with `slaveReadEnable`, 0 keeps consumers at the leader, 1 selects any follower, and a higher value prefers the follower with that broker ID.',
  },
  attributes: { honored: '`--attributes`: the [group attributes](#consumer-group-attributes).' },
  brokerId: {
    except: '0',
    refused: 'consumers read from the leader; for those that are far behind, set slaveReadEnable',
  },
  notifyConsumerIdsChangedEnable: {
    except: 'true',
    refused: 'the broker always tells members to rebalance',
  },
  groupSysFlag: { except: '0', refused: 'RaftMQ has no unit mode' },
  consumeTimeoutMinute: { except: '15', refused: 'set the consume timeout in the consumer' },
  subscriptionDataSet: { except: '[]', refused: 'set the subscriptions in the consumers' },
  consumeFromMinEnable: { noEffect: '`-m`: only stored and reported, as in RocketMQ.' },
};

/** `SubscriptionGroupAttributes`. */
export const GROUP_ATTRIBUTES: FieldRules = {
  'lite.bind.topic': { honored: 'The only topic whose lite topics the group may subscribe to.' },
  'lite.sub.wildcard': {
    honored:
      'The group [receives all lite topics](../develop/normal-messages.md#receive-all-lite-topics).',
  },
  'priority.factor': {
    honored: 'The percentage of receives that start at the highest priority, 0 to 100.',
  },
  'lite.sub.model': {
    honored:
      '`Shared` or [`Exclusive`](../develop/normal-messages.md#give-a-lite-topic-to-one-consumer).',
  },
  'lite.sub.reset.offset.exclusive lite.sub.reset.offset.unsubscribe': {
    except: 'false',
    refused: 'subscribe again with an offset option instead',
  },
  'lite.sub.client.quota': {
    except: '2000',
    refused: 'the broker setting maxLiteSubscriptions sets the limit for all groups',
  },
  'lite.sub.client.max.event.cnt': {
    except: '400',
    refused: 'RaftMQ has no event queue for each client',
  },
};
