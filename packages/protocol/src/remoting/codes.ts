/*
 * RocketMQ's remoting protocol (the 4.x protocol) above the framing: request and response codes,
 * and the mapping from MqError to response codes. This folder also parses headers and sends, and
 * has the typed client.
 *
 * The names and numbers are RocketMQ's and cannot change. Framing is in `@raftmq/rpc`, and the
 * handlers are in the broker and the NameServer.
 */

import { clientMessageOf, type ErrorCode, type MqError } from '@raftmq/base';
import { type FrameContent } from '@raftmq/rpc';
import { inapplicableReason } from './inapplicable.js';

/** The remoting requests that RaftMQ handles or sends, by RocketMQ's names. */
export const requestCode = {
  SEND_MESSAGE: 10,
  PULL_MESSAGE: 11,
  QUERY_MESSAGE: 12,
  QUERY_CONSUMER_OFFSET: 14,
  UPDATE_CONSUMER_OFFSET: 15,
  UPDATE_AND_CREATE_TOPIC: 17,
  UPDATE_AND_CREATE_TOPIC_LIST: 18,
  GET_ALL_TOPIC_CONFIG: 21,
  UPDATE_BROKER_CONFIG: 25,
  GET_BROKER_CONFIG: 26,
  GET_BROKER_RUNTIME_INFO: 28,
  SEARCH_OFFSET_BY_TIMESTAMP: 29,
  GET_MAX_OFFSET: 30,
  GET_MIN_OFFSET: 31,
  GET_EARLIEST_MSG_STORETIME: 32,
  VIEW_MESSAGE_BY_ID: 33,
  HEART_BEAT: 34,
  UNREGISTER_CLIENT: 35,
  CONSUMER_SEND_MSG_BACK: 36,
  END_TRANSACTION: 37,
  GET_CONSUMER_LIST_BY_GROUP: 38,
  CHECK_TRANSACTION_STATE: 39,
  NOTIFY_CONSUMER_IDS_CHANGED: 40,
  LOCK_BATCH_MQ: 41,
  UNLOCK_BATCH_MQ: 42,
  CHECK_CLIENT_CONFIG: 46,
  PUT_KV_CONFIG: 100,
  GET_KV_CONFIG: 101,
  DELETE_KV_CONFIG: 102,
  GET_ROUTEINFO_BY_TOPIC: 105,
  GET_BROKER_CLUSTER_INFO: 106,
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: 200,
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: 201,
  GET_TOPIC_STATS_INFO: 202,
  GET_CONSUMER_CONNECTION_LIST: 203,
  GET_PRODUCER_CONNECTION_LIST: 204,
  WIPE_WRITE_PERM_OF_BROKER: 205,
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: 206,
  DELETE_SUBSCRIPTIONGROUP: 207,
  GET_CONSUME_STATS: 208,
  DELETE_TOPIC_IN_BROKER: 215,
  DELETE_TOPIC_IN_NAMESRV: 216,
  GET_KVLIST_BY_NAMESPACE: 219,
  RESET_CONSUMER_CLIENT_OFFSET: 220,
  INVOKE_BROKER_TO_RESET_OFFSET: 222,
  GET_TOPICS_BY_CLUSTER: 224,
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: 225,
  QUERY_TOPIC_CONSUME_BY_WHO: 300,
  GET_SYSTEM_TOPIC_LIST_FROM_NS: 304,
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: 305,
  CLEAN_EXPIRED_CONSUMEQUEUE: 306,
  GET_CONSUMER_RUNNING_INFO: 307,
  CONSUME_MESSAGE_DIRECTLY: 309,
  SEND_MESSAGE_V2: 310,
  VIEW_BROKER_STATS_DATA: 315,
  CLEAN_UNUSED_TOPIC: 316,
  GET_BROKER_CONSUME_STATS: 317,
  UPDATE_NAMESRV_CONFIG: 318,
  GET_NAMESRV_CONFIG: 319,
  SEND_BATCH_MESSAGE: 320,
  QUERY_CONSUME_QUEUE: 321,
  SEND_REPLY_MESSAGE: 324,
  SEND_REPLY_MESSAGE_V2: 325,
  PUSH_REPLY_MESSAGE_TO_CLIENT: 326,
  ADD_WRITE_PERM_OF_BROKER: 327,
  GET_ALL_PRODUCER_INFO: 328,
  DELETE_EXPIRED_COMMITLOG: 329,
  QUERY_TOPICS_BY_CONSUMER: 343,
  GET_TOPIC_CONFIG: 351,
  GET_SUBSCRIPTIONGROUP_CONFIG: 352,
  LITE_PULL_MESSAGE: 361,
  RECALL_MESSAGE: 370,
  QUERY_ASSIGNMENT: 400,
  SET_MESSAGE_REQUEST_MODE: 401,
  UPDATE_AND_CREATE_STATIC_TOPIC: 513,
  GET_BROKER_HA_STATUS: 907,
  AUTH_CREATE_USER: 3001,
  AUTH_UPDATE_USER: 3002,
  AUTH_DELETE_USER: 3003,
  AUTH_GET_USER: 3004,
  AUTH_LIST_USER: 3005,
  AUTH_CREATE_ACL: 3006,
  AUTH_UPDATE_ACL: 3007,
  AUTH_DELETE_ACL: 3008,
  AUTH_GET_ACL: 3009,
  AUTH_LIST_ACL: 3010,
  POP_MESSAGE: 200_050,
  ACK_MESSAGE: 200_051,
  CHANGE_MESSAGE_INVISIBLETIME: 200_053,
  BATCH_ACK_MESSAGE: 200_151,
  GET_BROKER_LITE_INFO: 200_074,
  GET_PARENT_TOPIC_INFO: 200_075,
  GET_LITE_TOPIC_INFO: 200_076,
  GET_LITE_CLIENT_INFO: 200_077,
  GET_LITE_GROUP_INFO: 200_078,
  TRIGGER_LITE_DISPATCH: 200_079,
} as const;

/** The requests that RaftMQ sends to Apache RocketMQ during a migration, and does not handle itself. */
export const migrationRequestCode = {
  GET_ALL_CONSUMER_OFFSET: 43,
  REGISTER_BROKER: 103,
  REGISTER_TOPIC_IN_NAMESRV: 217,
} as const;

/** The response codes of the remoting protocol. */
export const responseCode = {
  SUCCESS: 0,
  SYSTEM_ERROR: 1,
  SYSTEM_BUSY: 2,
  REQUEST_CODE_NOT_SUPPORTED: 3,
  /** These two are results of a send whose message the master has stored. */
  SLAVE_NOT_AVAILABLE: 11,
  FLUSH_SLAVE_TIMEOUT: 12,
  MESSAGE_ILLEGAL: 13,
  SERVICE_NOT_AVAILABLE: 14,
  NO_PERMISSION: 16,
  TOPIC_NOT_EXIST: 17,
  PULL_NOT_FOUND: 19,
  PULL_RETRY_IMMEDIATELY: 20,
  PULL_OFFSET_MOVED: 21,
  QUERY_NOT_FOUND: 22,
  SUBSCRIPTION_PARSE_FAILED: 23,
  SUBSCRIPTION_NOT_EXIST: 24,
  SUBSCRIPTION_GROUP_NOT_EXIST: 26,
  INVALID_PARAMETER: 29,
  CONSUMER_NOT_ONLINE: 206,
  CONSUME_MSG_TIMEOUT: 207,
  NO_MESSAGE: 208,
  POLLING_TIMEOUT: 210,
  FLOW_CONTROL: 215,
} as const;

/** An empty successful response. */
export const SUCCESS: FrameContent = { code: responseCode.SUCCESS };

const codeOfError: Partial<Record<ErrorCode, number>> = {
  BAD_REQUEST: responseCode.INVALID_PARAMETER,
  ILLEGAL_TOPIC: responseCode.INVALID_PARAMETER,
  ILLEGAL_CONSUMER_GROUP: responseCode.INVALID_PARAMETER,
  ILLEGAL_OFFSET: responseCode.INVALID_PARAMETER,
  ILLEGAL_MESSAGE_ID: responseCode.MESSAGE_ILLEGAL,
  ILLEGAL_DELIVERY_TIME: responseCode.MESSAGE_ILLEGAL,
  MESSAGE_CORRUPTED: responseCode.MESSAGE_ILLEGAL,
  MESSAGE_BODY_EMPTY: responseCode.MESSAGE_ILLEGAL,
  MESSAGE_BODY_TOO_LARGE: responseCode.MESSAGE_ILLEGAL,
  MESSAGE_PROPERTIES_TOO_LARGE: responseCode.MESSAGE_ILLEGAL,
  MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: responseCode.MESSAGE_ILLEGAL,
  PAYLOAD_TOO_LARGE: responseCode.MESSAGE_ILLEGAL,
  ILLEGAL_FILTER_EXPRESSION: responseCode.SUBSCRIPTION_PARSE_FAILED,
  INVALID_RECEIPT_HANDLE: responseCode.NO_MESSAGE,
  UNAUTHORIZED: responseCode.NO_PERMISSION,
  FORBIDDEN: responseCode.NO_PERMISSION,
  TOPIC_NOT_FOUND: responseCode.TOPIC_NOT_EXIST,
  CONSUMER_GROUP_NOT_FOUND: responseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
  TOO_MANY_REQUESTS: responseCode.SYSTEM_BUSY,
  HA_NOT_AVAILABLE: responseCode.SERVICE_NOT_AVAILABLE,
  DISK_FULL: responseCode.SERVICE_NOT_AVAILABLE,
  NOT_ENOUGH_REPLICAS: responseCode.SYSTEM_ERROR,
};

/** Errors may quote what a client sent. */
const REMARK_LENGTH_MAX = 1_024;

/** Remoting has no code for an unknown outcome, so this field of a response reports it. */
const UNKNOWN_OUTCOME_FIELD = 'raftmqUnknownOutcome';

/** Converts an error to a response. Never uses the codes 10 to 12, which mean "message stored". */
export function failureResponse(error: MqError): FrameContent {
  const { code } = error;
  const message = clientMessageOf(error);
  // Clients add the code and "DESC" themselves.
  const remark = message.slice(0, REMARK_LENGTH_MAX).replace(/^CODE: \d+ +DESC: /, '');
  const response = { code: codeOfError[code] ?? responseCode.SYSTEM_ERROR, remark };
  return code === 'REQUEST_TIMEOUT'
    ? { ...response, fields: { [UNKNOWN_OUTCOME_FIELD]: 'true' } }
    : response;
}

/** Whether the request may have taken effect, although this response reports a failure. */
export function hasUnknownOutcome({ fields }: FrameContent): boolean {
  return fields?.[UNKNOWN_OUTCOME_FIELD] !== undefined;
}

/**
 * The response to an unknown request code. It says what replaces a part that RaftMQ does not have.
 *
 * @param hint describes this server and its ports
 */
export function unsupportedResponse(code: number, hint: string): FrameContent {
  const remark = `request type ${code} not supported. ${inapplicableReason(code) ?? hint}`;
  return { code: responseCode.REQUEST_CODE_NOT_SUPPORTED, remark };
}
