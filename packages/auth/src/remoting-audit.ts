import { settingsIn, Values, type requestCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { type Change } from './audit-log.js';
import { PASSWORD_MASK } from './user.js';

type RemotingChange = (request: Frame, hasSucceeded: boolean) => Change;

/** Reads only the named values, and only those that are not nested. */
function changeIn(values: Values, kind: string, name: string, details: readonly string[]): Change {
  const read = (key: string): string => {
    const value = values.raw(key);
    return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : '';
  };
  return {
    resource: `${kind}:${read(name)}`,
    details: Object.fromEntries(details.map((key) => [key, read(key)])),
  };
}

/** A handler refuses a body that is too large or malformed, and its error says so. */
function jsonOf(body: Buffer): Values {
  try {
    return Values.ofJson(body);
  } catch {
    return new Values({});
  }
}

/** Null for a list or a simple value. */
function objectOf(value: unknown): Values | null {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  return isObject ? new Values(value, 'body') : null;
}

const inFields =
  (kind: string, name: string, ...details: string[]): RemotingChange =>
  ({ fields }) =>
    changeIn(new Values(fields), kind, name, details);
const inBody =
  (kind: string, name: string, ...details: string[]): RemotingChange =>
  ({ body }) =>
    changeIn(jsonOf(body), kind, name, details);

/** The resource has the names in a list of the body, so that a search for one name finds it. */
const inList =
  (kind: string, listName: string, name: string): RemotingChange =>
  ({ body }) => {
    const list = jsonOf(body).raw(listName);
    const items = Array.isArray(list) ? (list as unknown[]) : [];
    const resources = items.map(
      (one) => changeIn(objectOf(one) ?? new Values({}), kind, name, []).resource,
    );
    return { resource: resources.join(','), details: { count: items.length } };
  };

const cleaning: RemotingChange = () => ({ resource: 'Cluster' });

/** No setting that can be changed is a secret, but a rejected value might be one. */
const setting: RemotingChange = ({ body }, hasSucceeded) => {
  const settings = settingsIn(body);
  const name = settings.map((one) => one.name).join(',');
  const value = settings.map((one) => one.value).join(',');
  return { resource: `Setting:${name}`, details: hasSucceeded ? { value } : {} };
};

/** Records only whether the body has a password. Tools send the mask for an unchanged one. */
const user: RemotingChange = ({ fields, body }) => {
  const given = jsonOf(body);
  const [password, userType, userStatus] = ['password', 'userType', 'userStatus'].map((name) =>
    given.raw(name),
  );
  const setsPassword =
    typeof password === 'string' && password !== '' && password !== PASSWORD_MASK;
  const values = { username: fields['username'], userType, userStatus, setsPassword };
  return changeIn(new Values(values), 'User', 'username', [
    'userType',
    'userStatus',
    'setsPassword',
  ]);
};

const ACL_KEYS = ['policyType', 'entries', 'resource', 'actions', 'sourceIps', 'decision'];

/** A replacer for `JSON.stringify` that keeps the fields of a policy, as the handler reads them. */
function aclFields(_key: string, value: unknown): unknown {
  const values = objectOf(value);
  return values ? Object.fromEntries(ACL_KEYS.map((key) => [key, values.raw(key)])) : value;
}

const acl: RemotingChange = ({ fields, body }) => {
  const given = jsonOf(body);
  const subject = given.raw('subject');
  return {
    resource: fields['subject'] || (typeof subject === 'string' ? subject : ''),
    details: { policies: JSON.stringify(given.raw('policies'), aclFields) },
  };
};

/**
 * What the audit log records of each remoting request; null for reads, and for the requests of
 * producers and consumers. A new request code does not compile without an entry here.
 */
export const REMOTING_AUDIT: Readonly<Record<keyof typeof requestCode, RemotingChange | null>> = {
  UPDATE_AND_CREATE_TOPIC: inFields(
    'Topic',
    'topic',
    'readQueueNums',
    'writeQueueNums',
    'perm',
    'attributes',
  ),
  UPDATE_AND_CREATE_STATIC_TOPIC: inFields('Topic', 'topic', 'writeQueueNums', 'perm'),
  DELETE_TOPIC_IN_BROKER: inFields('Topic', 'topic'),
  DELETE_TOPIC_IN_NAMESRV: inFields('Topic', 'topic'),
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: inBody(
    'Group',
    'groupName',
    'consumeEnable',
    'consumeMessageOrderly',
    'retryMaxTimes',
  ),
  UPDATE_AND_CREATE_TOPIC_LIST: inList('Topic', 'topicConfigList', 'topicName'),
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: inList('Group', 'groupConfigList', 'groupName'),
  DELETE_EXPIRED_COMMITLOG: cleaning,
  CLEAN_EXPIRED_CONSUMEQUEUE: cleaning,
  CLEAN_UNUSED_TOPIC: cleaning,
  TRIGGER_LITE_DISPATCH: inFields('Group', 'group', 'clientId'),
  DELETE_SUBSCRIPTIONGROUP: inFields('Group', 'groupName', 'cleanOffset'),
  INVOKE_BROKER_TO_RESET_OFFSET: inFields(
    'Group',
    'group',
    'topic',
    'timestamp',
    'queueId',
    'offset',
  ),
  SET_MESSAGE_REQUEST_MODE: inBody('Group', 'consumerGroup', 'topic', 'mode'),
  CONSUME_MESSAGE_DIRECTLY: inFields('Group', 'consumerGroup', 'clientId', 'msgId'),
  UPDATE_BROKER_CONFIG: setting,
  UPDATE_NAMESRV_CONFIG: setting,
  WIPE_WRITE_PERM_OF_BROKER: inFields('BrokerGroup', 'brokerName'),
  ADD_WRITE_PERM_OF_BROKER: inFields('BrokerGroup', 'brokerName'),
  PUT_KV_CONFIG: inFields('KvNamespace', 'namespace', 'key'),
  DELETE_KV_CONFIG: inFields('KvNamespace', 'namespace', 'key'),
  AUTH_CREATE_USER: user,
  AUTH_UPDATE_USER: user,
  AUTH_DELETE_USER: inFields('User', 'username'),
  AUTH_CREATE_ACL: acl,
  AUTH_UPDATE_ACL: acl,
  AUTH_DELETE_ACL: ({ fields: { subject = '', resource, policyType } }) => ({
    resource: subject,
    details: { resource, policyType },
  }),

  SEND_MESSAGE: null,
  PULL_MESSAGE: null,
  QUERY_MESSAGE: null,
  QUERY_CONSUMER_OFFSET: null,
  UPDATE_CONSUMER_OFFSET: null,
  GET_ALL_TOPIC_CONFIG: null,
  GET_BROKER_CONFIG: null,
  GET_BROKER_RUNTIME_INFO: null,
  SEARCH_OFFSET_BY_TIMESTAMP: null,
  GET_MAX_OFFSET: null,
  GET_MIN_OFFSET: null,
  GET_EARLIEST_MSG_STORETIME: null,
  VIEW_MESSAGE_BY_ID: null,
  HEART_BEAT: null,
  UNREGISTER_CLIENT: null,
  CONSUMER_SEND_MSG_BACK: null,
  END_TRANSACTION: null,
  GET_CONSUMER_LIST_BY_GROUP: null,
  CHECK_TRANSACTION_STATE: null,
  NOTIFY_CONSUMER_IDS_CHANGED: null,
  LOCK_BATCH_MQ: null,
  UNLOCK_BATCH_MQ: null,
  CHECK_CLIENT_CONFIG: null,
  GET_KV_CONFIG: null,
  GET_ROUTEINFO_BY_TOPIC: null,
  GET_BROKER_CLUSTER_INFO: null,
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: null,
  GET_TOPIC_STATS_INFO: null,
  GET_CONSUMER_CONNECTION_LIST: null,
  GET_PRODUCER_CONNECTION_LIST: null,
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: null,
  GET_CONSUME_STATS: null,
  GET_KVLIST_BY_NAMESPACE: null,
  RESET_CONSUMER_CLIENT_OFFSET: null,
  GET_TOPICS_BY_CLUSTER: null,
  QUERY_TOPIC_CONSUME_BY_WHO: null,
  GET_SYSTEM_TOPIC_LIST_FROM_NS: null,
  GET_CONSUMER_RUNNING_INFO: null,
  SEND_MESSAGE_V2: null,
  VIEW_BROKER_STATS_DATA: null,
  GET_NAMESRV_CONFIG: null,
  SEND_BATCH_MESSAGE: null,
  SEND_REPLY_MESSAGE: null,
  SEND_REPLY_MESSAGE_V2: null,
  PUSH_REPLY_MESSAGE_TO_CLIENT: null,
  GET_ALL_PRODUCER_INFO: null,
  QUERY_TOPICS_BY_CONSUMER: null,
  GET_TOPIC_CONFIG: null,
  GET_SUBSCRIPTIONGROUP_CONFIG: null,
  LITE_PULL_MESSAGE: null,
  RECALL_MESSAGE: null,
  QUERY_ASSIGNMENT: null,
  GET_BROKER_HA_STATUS: null,
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: null,
  GET_BROKER_CONSUME_STATS: null,
  QUERY_CONSUME_QUEUE: null,
  GET_BROKER_LITE_INFO: null,
  GET_PARENT_TOPIC_INFO: null,
  GET_LITE_TOPIC_INFO: null,
  GET_LITE_CLIENT_INFO: null,
  GET_LITE_GROUP_INFO: null,
  AUTH_GET_USER: null,
  AUTH_LIST_USER: null,
  AUTH_GET_ACL: null,
  AUTH_LIST_ACL: null,
  POP_MESSAGE: null,
  ACK_MESSAGE: null,
  BATCH_ACK_MESSAGE: null,
  CHANGE_MESSAGE_INVISIBLETIME: null,
};
