import { type Frame } from '@raftmq/rpc';
import {
  type requestCode,
  sentTopic,
  Values,
  batchAckBody,
  heartbeatBody,
  isPopRetryTopic,
  lockBody,
  parsePopReceipt,
  subscriptionsOf,
} from '@raftmq/protocol';
import {
  NO_PERMISSIONS,
  onCluster,
  onGroup,
  onOffsets,
  onSome,
  onTopic,
  type Permission,
} from './permission.js';
import { type Action } from './user.js';

type RemotingPermissions = (request: Frame) => readonly Permission[];

/** A missing field yields '', which means all resources. */
const field = ({ fields }: Frame, name: string): string => fields[name] ?? '';

const cluster =
  (action: Action): RemotingPermissions =>
  () => [onCluster(action)];
const topic =
  (...actions: Action[]): RemotingPermissions =>
  (request) => [onTopic(field(request, 'topic'), ...actions)];
const allTopics: RemotingPermissions = () => [onTopic('', 'List')];
const group =
  (name: string, ...actions: Action[]): RemotingPermissions =>
  (request) => [onGroup(field(request, name), ...actions)];
const groupAndTopic =
  (...actions: Action[]): RemotingPermissions =>
  (request) => [...group('consumerGroup', ...actions)(request), ...topic(...actions)(request)];

const send: RemotingPermissions = (request) => [onTopic(sentTopic(request), 'Pub')];
const consume = groupAndTopic('Sub');
/** A receipt is valid only for the topic that it names. */
const settle: RemotingPermissions = (request) => [
  onGroup(field(request, 'consumerGroup'), 'Sub'),
  onTopic(parsePopReceipt(field(request, 'extraInfo')).topic ?? field(request, 'topic'), 'Sub'),
];
function settleBatch({ body }: Frame): Permission[] {
  const acks = batchAckBody(body);
  const distinct = (key: 'group' | 'topic'): string[] => [...new Set(acks.map((one) => one[key]))];
  return [
    ...distinct('group').map((name) => onGroup(name, 'Sub')),
    ...distinct('topic').map((name) => onTopic(name, 'Sub')),
  ];
}
const read = topic('Sub', 'Get');

/** The permissions to consume as a group from the topics of these subscriptions or queues. */
function member(group: string, sources: readonly Values[]): Permission[] {
  const topics = new Set(sources.map((one) => one.text('topic')));
  return [onGroup(group, 'Sub'), ...Array.from(topics, (name) => onTopic(name, 'Sub'))];
}

const lock: RemotingPermissions = ({ body }) => {
  const values = lockBody(body);
  return member(values.text('consumerGroup'), values.objects('mqSet'));
};

/** One permission for each object of a list in the body. */
const listed =
  (listName: string, permissionOf: (one: Values) => Permission): RemotingPermissions =>
  ({ body }) =>
    Values.ofJson(body).objects(listName).map(permissionOf);

/** Unknown requests, and requests that only servers send, require the strongest permission. */
export const UNKNOWN_REQUEST_PERMISSIONS = cluster('Update');

/**
 * The permissions that each remoting request requires, on brokers and NameServers. A new request
 * code does not compile without an entry here.
 */
export const REMOTING_PERMISSIONS: Readonly<Record<keyof typeof requestCode, RemotingPermissions>> =
  {
    // Producers.
    GET_ROUTEINFO_BY_TOPIC: topic('Pub', 'Sub', 'Get'),
    SEND_MESSAGE: send,
    SEND_MESSAGE_V2: send,
    SEND_BATCH_MESSAGE: send,
    SEND_REPLY_MESSAGE: send,
    SEND_REPLY_MESSAGE_V2: send,
    // The handler checks the topic of the half message. Clients before 5.0 name none.
    END_TRANSACTION: () => [onSome('Topic', 'Pub')],
    RECALL_MESSAGE: topic('Pub'),

    // Consumers.
    HEART_BEAT: ({ body }) =>
      heartbeatBody(body)
        .objects('consumerDataSet')
        .flatMap((one) => member(one.text('groupName'), subscriptionsOf(one))),
    UNREGISTER_CLIENT: (request) =>
      field(request, 'consumerGroup') === '' ? [] : group('consumerGroup', 'Sub')(request),
    CHECK_CLIENT_CONFIG: NO_PERMISSIONS,
    GET_CONSUMER_LIST_BY_GROUP: group('consumerGroup', 'Sub', 'Get'),
    LOCK_BATCH_MQ: lock,
    UNLOCK_BATCH_MQ: lock,
    PULL_MESSAGE: consume,
    LITE_PULL_MESSAGE: consume,
    POP_MESSAGE: consume,
    ACK_MESSAGE: settle,
    BATCH_ACK_MESSAGE: settleBatch,
    CHANGE_MESSAGE_INVISIBLETIME: settle,
    QUERY_ASSIGNMENT: ({ body }) => {
      const values = Values.ofJson(body);
      const name = values.text('consumerGroup', '');
      return member(name, isPopRetryTopic(name, values.text('topic')) ? [] : [values]);
    },
    // The handler also checks the topic of the message.
    CONSUMER_SEND_MSG_BACK: group('group', 'Sub'),
    QUERY_CONSUMER_OFFSET: groupAndTopic('Sub', 'Get'),
    UPDATE_CONSUMER_OFFSET: groupAndTopic('Sub', 'Update'),
    SEARCH_OFFSET_BY_TIMESTAMP: read,
    GET_MAX_OFFSET: read,
    GET_MIN_OFFSET: read,
    GET_EARLIEST_MSG_STORETIME: read,

    // Messages. A commit log offset may belong to any topic, so its handler checks that topic.
    QUERY_MESSAGE: read,
    VIEW_MESSAGE_BY_ID: () => [onSome('Topic', 'Sub', 'Get')],
    CONSUME_MESSAGE_DIRECTLY: (request) => [
      onGroup(field(request, 'consumerGroup'), 'Update'),
      onSome('Topic', 'Sub', 'Get'),
    ],

    // Topics.
    UPDATE_AND_CREATE_TOPIC: topic('Create'),
    UPDATE_AND_CREATE_STATIC_TOPIC: topic('Create'),
    UPDATE_AND_CREATE_TOPIC_LIST: listed('topicConfigList', (one) =>
      onTopic(one.text('topicName'), 'Create'),
    ),
    DELETE_TOPIC_IN_BROKER: topic('Delete'),
    DELETE_TOPIC_IN_NAMESRV: topic('Delete'),
    GET_TOPIC_CONFIG: topic('Get'),
    GET_TOPIC_STATS_INFO: topic('Get'),
    QUERY_TOPIC_CONSUME_BY_WHO: topic('Get'),
    GET_ALL_TOPIC_CONFIG: () => [onSome('Topic', 'List')],
    GET_ALL_TOPIC_LIST_FROM_NAMESERVER: allTopics,
    GET_TOPICS_BY_CLUSTER: allTopics,
    GET_SYSTEM_TOPIC_LIST_FROM_NS: allTopics,
    GET_SYSTEM_TOPIC_LIST_FROM_BROKER: () => [onSome('Topic', 'List')],
    // The handler also checks the group, if the request names one.
    QUERY_CONSUME_QUEUE: topic('Get'),

    // Lite topics. The handlers check or filter the topics and groups that they find.
    GET_BROKER_LITE_INFO: cluster('Get'),
    GET_PARENT_TOPIC_INFO: topic('Get'),
    GET_LITE_TOPIC_INFO: (request) => [onTopic(field(request, 'parentTopic'), 'Get')],
    GET_LITE_CLIENT_INFO: (request) => [
      onGroup(field(request, 'group'), 'Get'),
      onTopic(field(request, 'parentTopic'), 'Get'),
    ],
    GET_LITE_GROUP_INFO: group('group', 'Get'),
    TRIGGER_LITE_DISPATCH: group('group', 'Update'),

    // Groups.
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: ({ body }) => [
      onGroup(Values.ofJson(body).text('groupName'), 'Update'),
    ],
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: listed('groupConfigList', (one) =>
      onGroup(one.text('groupName'), 'Update'),
    ),
    DELETE_SUBSCRIPTIONGROUP: group('groupName', 'Delete'),
    GET_SUBSCRIPTIONGROUP_CONFIG: group('group', 'Get'),
    GET_ALL_SUBSCRIPTIONGROUP_CONFIG: () => [onSome('Group', 'List')],
    GET_CONSUME_STATS: group('consumerGroup', 'Get'),
    // The handler leaves out the groups that the caller may not see.
    GET_BROKER_CONSUME_STATS: () => [onSome('Group', 'Get')],
    QUERY_TOPICS_BY_CONSUMER: group('group', 'Get'),
    GET_CONSUMER_CONNECTION_LIST: group('consumerGroup', 'Get'),
    GET_CONSUMER_RUNNING_INFO: group('consumerGroup', 'Get'),
    INVOKE_BROKER_TO_RESET_OFFSET: (request) =>
      onOffsets(field(request, 'group'), field(request, 'topic')),
    SET_MESSAGE_REQUEST_MODE: ({ body }) => [
      onGroup(Values.ofJson(body).text('consumerGroup'), 'Update'),
    ],

    // Users and ACLs. Only a Super user may change a Super user; the handlers check that.
    AUTH_CREATE_USER: cluster('Update'),
    AUTH_UPDATE_USER: cluster('Update'),
    AUTH_DELETE_USER: cluster('Update'),
    AUTH_GET_USER: cluster('Get'),
    AUTH_LIST_USER: cluster('Get'),
    AUTH_CREATE_ACL: cluster('Update'),
    AUTH_UPDATE_ACL: cluster('Update'),
    AUTH_DELETE_ACL: cluster('Update'),
    AUTH_GET_ACL: cluster('Get'),
    AUTH_LIST_ACL: cluster('Get'),

    // The cluster.
    GET_BROKER_CLUSTER_INFO: cluster('Get'),
    GET_BROKER_CONFIG: cluster('Get'),
    GET_NAMESRV_CONFIG: cluster('Get'),
    GET_BROKER_RUNTIME_INFO: cluster('Get'),
    GET_BROKER_HA_STATUS: cluster('Get'),
    GET_PRODUCER_CONNECTION_LIST: cluster('Get'),
    GET_ALL_PRODUCER_INFO: cluster('Get'),
    UPDATE_BROKER_CONFIG: cluster('Update'),
    DELETE_EXPIRED_COMMITLOG: cluster('Update'),
    CLEAN_EXPIRED_CONSUMEQUEUE: cluster('Update'),
    CLEAN_UNUSED_TOPIC: cluster('Update'),
    VIEW_BROKER_STATS_DATA: cluster('Get'),
    GET_KV_CONFIG: cluster('Get'),
    GET_KVLIST_BY_NAMESPACE: cluster('Get'),
    UPDATE_NAMESRV_CONFIG: cluster('Update'),
    WIPE_WRITE_PERM_OF_BROKER: cluster('Update'),
    ADD_WRITE_PERM_OF_BROKER: cluster('Update'),
    PUT_KV_CONFIG: cluster('Update'),
    DELETE_KV_CONFIG: cluster('Update'),

    // From servers to clients.
    CHECK_TRANSACTION_STATE: UNKNOWN_REQUEST_PERMISSIONS,
    NOTIFY_CONSUMER_IDS_CHANGED: UNKNOWN_REQUEST_PERMISSIONS,
    PUSH_REPLY_MESSAGE_TO_CLIENT: UNKNOWN_REQUEST_PERMISSIONS,
    RESET_CONSUMER_CLIENT_OFFSET: UNKNOWN_REQUEST_PERMISSIONS,
  };
