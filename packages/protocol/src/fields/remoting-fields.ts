import { TOPIC_SETTINGS } from './config-fields.js';
import { type FieldRule, type FieldRules } from './rules.js';

const SUBJECT: FieldRule = { honored: 'What the request applies to.' };
const UNIT_MODE: FieldRule = {
  noEffect:
    'RaftMQ has no unit mode. In RocketMQ, it only marks the topics that the request creates.',
};
const TEMPLATE: FieldRule = { noEffect: 'RaftMQ has no template topics.' };
const IN_HANDLE: FieldRule = {
  noEffect: 'The receipt handle in `extraInfo` identifies the message.',
};
const ONE_PAGE: FieldRule = { noEffect: 'The first page has all entries.' };
const LITE_OFFSETS: FieldRule = {
  refused:
    'RaftMQ does not serve a lite topic as a queue of its own; use a gRPC lite consumer, or read the parent topic',
};
const FILTER: FieldRule = {
  honored: 'The filter. A type other than `TAG` and `SQL92` is refused.',
};

/** The fields that request headers inherit (`RpcRequestHeader`, `TopicRequestHeader`). */
export const COMMON_HEADER_FIELDS: FieldRules = {
  bname: {
    honored:
      'A pull, a POP, a send-back or an offset request for another broker group is refused. The end of a transaction is forwarded to it.',
  },
  'ns nsd': {
    noEffect:
      "`namespaceV2` separates nothing, as in RocketMQ. Use the client's `namespace`, which is part of the names.",
  },
  oway: { noEffect: 'The flag of the frame marks a one-way request.' },
  lo: { noEffect: 'RaftMQ has no logical queues.' },
};

/** The `sysFlag` of a pull (`PullSysFlag`). */
export const PULL_FLAGS: FieldRules = {
  FLAG_COMMIT_OFFSET: { honored: 'Commits `commitOffset`.' },
  FLAG_SUSPEND: { honored: 'Waits for messages.' },
  FLAG_SUBSCRIPTION: { honored: 'Uses the filter of the request, not that of the last heartbeat.' },
  FLAG_CLASS_FILTER: { bits: 0x8, refused: 'RaftMQ runs no filter classes; filter with SQL92' },
  FLAG_LITE_PULL_MESSAGE: { noEffect: 'All pulls are served alike.' },
};

/** The header fields of the requests that RaftMQ serves. A key is request names, as in `FieldRules`. */
export const REQUEST_HEADERS: Readonly<Record<string, FieldRules>> = {
  'SEND_MESSAGE SEND_REPLY_MESSAGE': {
    'topic queueId': { honored: 'The queue. An ID beyond the last queue selects the last one.' },
    producerGroup: {
      honored: 'The group that gets the transaction checks. Default: the property `PGROUP`.',
    },
    'sysFlag bornTimestamp flag': { honored: 'Part of the message.' },
    'properties batch': {
      honored:
        'The properties of a single message. Those of a batch supply only its [trace context](../develop/normal-messages.md#send-a-batch).',
    },
    'reconsumeTimes maxReconsumeTimes': {
      honored: 'Decide whether a send to a retry topic becomes a dead letter.',
    },
    defaultTopicQueueNums: { honored: 'The queues of a topic that the send creates, up to 8.' },
    defaultTopic: TEMPLATE,
    unitMode: UNIT_MODE,
  },
  'SEND_MESSAGE_V2 SEND_BATCH_MESSAGE SEND_REPLY_MESSAGE_V2': {
    'a b d e f g h i j l m': { honored: 'Short names of the honored fields of `SEND_MESSAGE`.' },
    'c k': { noEffect: 'Short names of `defaultTopic` and `unitMode`.' },
    n: { noEffect: 'The broker name. The broker group that receives a send stores it.' },
  },
  END_TRANSACTION: {
    'producerGroup tranStateTableOffset': { honored: 'Both must match the open transaction.' },
    msgId: {
      honored:
        'The ID or the offset message ID of the half message. Unlike in RocketMQ, another ID is refused, so that a decision never ends the transaction of another message.',
    },
    commitLogOffset: { honored: 'Must be the position of the half message if `msgId` is missing.' },
    transactionId: { honored: 'If present, it or `msgId` must be the ID of the half message.' },
    'commitOrRollback fromTransactionCheck': { honored: 'The decision and its source.' },
    topic: { noEffect: 'The other fields identify the transaction.' },
  },
  RECALL_MESSAGE: {
    'topic recallHandle': SUBJECT,
    producerGroup: { noEffect: 'Any producer of the topic may use the handle.' },
  },
  'PULL_MESSAGE LITE_PULL_MESSAGE': {
    'consumerGroup topic queueId queueOffset': SUBJECT,
    maxMsgNums: { honored: 'Up to `maxRemotingPullMessages`.' },
    'sysFlag commitOffset': { honored: 'See the [flags of a pull](#flags-of-a-pull).' },
    suspendTimeoutMillis: { honored: 'The long polling time.', missing: 1_000 },
    'subscription expressionType subVersion': FILTER,
    liteTopic: LITE_OFFSETS,
    maxMsgBytes: { noEffect: "The broker's own limit applies, as in RocketMQ." },
    'requestSource proxyFrowardClientId': {
      noEffect: "They are for RocketMQ's proxy, which RaftMQ replaces.",
    },
  },
  POP_MESSAGE: {
    'consumerGroup topic': SUBJECT,
    maxMsgNums: { honored: 'The batch size.' },
    'queueId invisibleTime pollTime': {
      honored: 'The queue (-1 for all), the invisible duration and the long polling time.',
      missing: 0,
    },
    'exp expType': FILTER,
    initMode: {
      honored:
        'With 1, a new group starts as with [`CONSUME_FROM_LAST_OFFSET`](remoting.md#limitations).',
    },
    order: { honored: 'Needs a FIFO group, whose deliveries are always ordered.' },
    attemptId: { honored: 'A FIFO group that repeats a request gets the same messages.' },
    bornTime: {
      noEffect:
        "The polling time starts when the request arrives, whatever the client's clock shows.",
    },
  },
  ACK_MESSAGE: { 'consumerGroup topic extraInfo': SUBJECT, 'queueId offset liteTopic': IN_HANDLE },
  CHANGE_MESSAGE_INVISIBLETIME: {
    'consumerGroup topic extraInfo': SUBJECT,
    'invisibleTime suspend': {
      honored: 'When the message returns. With `suspend`, that does not count as an attempt.',
    },
    'queueId offset liteTopic': IN_HANDLE,
  },
  CONSUMER_SEND_MSG_BACK: {
    'group offset': SUBJECT,
    'delayLevel maxReconsumeTimes': {
      honored:
        "Select the delay of the retry, or a dead letter. As in RocketMQ, the group's limit applies to a client whose version is missing or before 3.4.9.",
    },
    originMsgId: { honored: 'Identifies the message after a promotion or a restore.' },
    originTopic: { noEffect: 'The broker reads it from the stored message.' },
    unitMode: UNIT_MODE,
  },
  QUERY_CONSUMER_OFFSET: {
    'consumerGroup topic queueId': SUBJECT,
    setZeroIfNotFound: { honored: 'With `false`, a missing offset is always reported as missing.' },
  },
  UPDATE_CONSUMER_OFFSET: {
    'consumerGroup topic queueId': SUBJECT,
    commitOffset: { honored: 'The new offset.' },
  },
  SEARCH_OFFSET_BY_TIMESTAMP: {
    'topic queueId timestamp boundaryType': SUBJECT,
    liteTopic: LITE_OFFSETS,
  },
  GET_MAX_OFFSET: {
    'topic queueId': SUBJECT,
    committed: { noEffect: 'A queue has only committed messages.' },
  },
  'GET_MIN_OFFSET GET_EARLIEST_MSG_STORETIME': { 'topic queueId': SUBJECT },
  INVOKE_BROKER_TO_RESET_OFFSET: {
    'group topic queueId': SUBJECT,
    'timestamp offset isForce': {
      honored: 'The [new position](admin-fields.md#offset-resets-and-consume-modes).',
    },
  },
  UNREGISTER_CLIENT: {
    'producerGroup consumerGroup': SUBJECT,
    clientID: { noEffect: 'The connection identifies the client.' },
  },
  QUERY_MESSAGE: {
    'topic key': SUBJECT,
    'maxNum beginTimestamp endTimestamp lastKey': {
      honored: 'Limit a query by key. A query by ID searches the whole log.',
    },
    indexType: { honored: '`K` searches keys, and `U` IDs. `T` is refused: tags have no index.' },
  },
  VIEW_MESSAGE_BY_ID: {
    offset: SUBJECT,
    topic: { noEffect: 'The offset identifies the message.' },
  },
  QUERY_CONSUME_QUEUE: { 'topic queueId index count consumerGroup': SUBJECT },
  GET_CONSUMER_RUNNING_INFO: {
    'consumerGroup clientId': SUBJECT,
    jstackEnable: { honored: 'Forwarded to the consumer.' },
  },
  CONSUME_MESSAGE_DIRECTLY: {
    'consumerGroup clientId msgId': SUBJECT,
    'topic topicSysFlag groupSysFlag': { honored: 'Forwarded to the consumer.' },
    brokerName: { noEffect: 'The broker sets it.' },
  },
  'UPDATE_AND_CREATE_TOPIC UPDATE_AND_CREATE_STATIC_TOPIC': {
    topic: SUBJECT,
    [Object.keys(TOPIC_SETTINGS).join(' ')]: {
      honored:
        'Applied or refused as [topic fields](#topic-fields). A static topic refuses `order` and `attributes`.',
    },
    defaultTopic: TEMPLATE,
    force: { noEffect: 'It concerns the remapping of a static topic, which is refused.' },
  },
  'DELETE_TOPIC_IN_BROKER GET_TOPIC_CONFIG GET_TOPIC_STATS_INFO QUERY_TOPIC_CONSUME_BY_WHO GET_PARENT_TOPIC_INFO':
    { topic: SUBJECT },
  GET_ALL_TOPIC_CONFIG: { 'topicSeq dataVersion maxTopicNum': ONE_PAGE },
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: { 'groupSeq dataVersion maxGroupNum': ONE_PAGE },
  DELETE_SUBSCRIPTIONGROUP: {
    groupName: SUBJECT,
    cleanOffset: { honored: 'Also [deletes the offsets](admin-fields.md#delete-a-group).' },
  },
  'GET_SUBSCRIPTIONGROUP_CONFIG QUERY_TOPICS_BY_CONSUMER': { group: SUBJECT },
  'GET_CONSUMER_LIST_BY_GROUP GET_CONSUMER_CONNECTION_LIST': { consumerGroup: SUBJECT },
  GET_PRODUCER_CONNECTION_LIST: { producerGroup: SUBJECT },
  GET_CONSUME_STATS: { 'consumerGroup topic topicList': SUBJECT },
  GET_BROKER_CONSUME_STATS: { isOrder: { honored: 'Reports only the topics with `order`.' } },
  VIEW_BROKER_STATS_DATA: { 'statsName statsKey': SUBJECT },
  GET_LITE_TOPIC_INFO: { 'parentTopic liteTopic': SUBJECT },
  GET_LITE_CLIENT_INFO: {
    'parentTopic group clientId': SUBJECT,
    maxCount: { honored: 'Up to 10,000.' },
  },
  GET_LITE_GROUP_INFO: { 'group liteTopic': SUBJECT, topK: { honored: 'Up to 1,000.' } },
  TRIGGER_LITE_DISPATCH: {
    group: SUBJECT,
    clientId: { noEffect: 'The polls of all members are served.' },
  },
  'AUTH_CREATE_USER AUTH_UPDATE_USER AUTH_DELETE_USER AUTH_GET_USER': { username: SUBJECT },
  AUTH_LIST_USER: { filter: SUBJECT },
  'AUTH_CREATE_ACL AUTH_UPDATE_ACL AUTH_GET_ACL': { subject: SUBJECT },
  AUTH_DELETE_ACL: { 'subject policyType resource': SUBJECT },
  AUTH_LIST_ACL: { 'subjectFilter resourceFilter': SUBJECT },
  GET_ROUTEINFO_BY_TOPIC: {
    topic: SUBJECT,
    acceptStandardJsonOnly: { noEffect: 'A route is always standard JSON.' },
  },
  GET_TOPICS_BY_CLUSTER: { cluster: SUBJECT },
  DELETE_TOPIC_IN_NAMESRV: {
    'topic clusterName': {
      noEffect: 'A route ends when the brokers delete the topic, which tools request first.',
    },
  },
  PUT_KV_CONFIG: { 'namespace key value': { honored: 'The entry to store.' } },
  'GET_KV_CONFIG DELETE_KV_CONFIG': { 'namespace key': SUBJECT },
  GET_KVLIST_BY_NAMESPACE: { namespace: SUBJECT },
  'WIPE_WRITE_PERM_OF_BROKER ADD_WRITE_PERM_OF_BROKER': { brokerName: SUBJECT },
};
