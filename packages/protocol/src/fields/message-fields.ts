import { type FieldRules } from './rules.js';

/** The system properties (`MessageConst`), when a producer sends them. */
export const MESSAGE_PROPERTIES: FieldRules = {
  'UNIQ_KEY TAGS KEYS': { honored: 'The ID, the tag and the keys of the message.' },
  'DELAY TIMER_DELAY_SEC TIMER_DELAY_MS TIMER_DELIVER_MS': {
    honored:
      'The first of these that is set delays the message. Refused in a batch and in a transaction. Only the `DELAY` that a received message still has is accepted in a transaction, without effect.',
  },
  TIMER_OUT_MS: {
    honored:
      'Marks a received message that has already waited. Only `DELAY` delays it again, as in RocketMQ.',
  },
  TIMER_DEL_UNIQKEY: {
    honored: '[Cancels a delayed message](../develop/delayed-messages.md#cancel-by-message-id).',
  },
  CHECK_IMMUNITY_TIME_IN_SECONDS: {
    honored: 'The time before the first transaction check, with both protocols.',
  },
  _SYS_MSG_PRIORITY_: {
    honored:
      'Selects the queue of a `PRIORITY` topic. Other topics have no priorities, as in RocketMQ.',
  },
  __LITE_TOPIC: { honored: 'The lite topic of the message.' },
  __SHARDINGKEY: {
    honored:
      'The message group that gRPC consumers see. A remoting producer selects the queue itself.',
  },
  TRACE_CONTEXT: { honored: 'The `trace_context` that gRPC consumers see.' },
  'REPLY_TO_CLIENT CORRELATION_ID': { honored: 'Route a reply to the client that waits for it.' },
  'RETRY_TOPIC ORIGIN_MESSAGE_ID DLQ_ORIGIN_TOPIC': {
    honored: 'In a send to a retry or dead-letter topic, they name the original message.',
  },
  INNER_MULTI_DISPATCH: {
    refused: 'RaftMQ has no light message queues (LMQ, MQTT); use a topic of type LITE',
  },
  WAIT: { noEffect: 'Every send waits for the durability mode of the broker.' },
  PGROUP: {
    honored:
      'A received message is a half message again only if this is the producer group that sends it.',
  },
  TRAN_MSG: {
    honored:
      '`true` has the effect of the flag `TRANSACTION_PREPARED_TYPE`, except in a retry with a delay level. A batch with a new half message is refused, because no rollback could stop its delivery.',
  },
  'RECONSUME_TIME MAX_RECONSUME_TIMES': {
    noEffect: 'Clients repeat them in the request header, which decides.',
  },
  'TTL MSG_TYPE ARRIVE_TIME PUSH_REPLY_TIME': {
    noEffect:
      'They describe a request or a reply for the clients. To let a message expire, set `RAFTMQ_TTL`.',
  },
  'MIN_OFFSET MAX_OFFSET CONSUME_START_TIME POP_CK POP_CK_OFFSET 1ST_POP_TIME ORIGIN_GROUP DLQ_ORIGIN_MESSAGE_ID __RMQ.TRANSIENT.TOPIC_SYS_FLAG __RMQ.TRANSIENT.GROUP_SYS_FLAG':
    { noEffect: 'They describe an earlier delivery of a message that is sent again.' },
  'MSG_REGION TRACE_ON CLUSTER REAL_TOPIC REAL_QID __BORNHOST BORN_TIMESTAMP __transactionId__ TRANSACTION_CHECK_TIMES':
    {
      noEffect:
        'Servers set them, not producers. A message that is sent again can still have them.',
    },
  'TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_ROLL_TIMES TIMER_ROLL_LABEL TRANS_OFFSET TRAN_PREPARED_QUEUE_OFFSET INNER_NUM INNER_BASE INNER_MULTI_QUEUE_OFFSET DUP_INFO __CRC32#':
    { noEffect: "Internal data of RocketMQ's store, which a migrated message can have." },
  'BUYER_ID INSTANCE_ID TRANSFER_FLAG CORRECTION_FLAG MQ2_FLAG EXTEND_UNIQ_INFO PROPERTY_FORWARD_QUEUE_ID REDIRECT TIMER_DELAY_LEVEL':
    { noEffect: "Stored with the message. RocketMQ's broker does not read them either." },
};

const NO_INNER_BATCH = 'RaftMQ does not store a batch as one message; send an ordinary batch';

/** The `sysFlag` of a remoting send (`MessageSysFlag`). */
export const SEND_FLAGS: FieldRules = {
  'COMPRESSED_FLAG COMPRESSION_LZ4_TYPE COMPRESSION_ZSTD_TYPE COMPRESSION_ZLIB_TYPE': {
    honored: 'The compression of the body.',
  },
  TRANSACTION_PREPARED_TYPE: {
    honored:
      'Stores a half message, except in a retry or dead-letter topic, and except for a received message that another producer group sends on without a transaction.',
  },
  'TRANSACTION_NOT_TYPE TRANSACTION_COMMIT_TYPE': {
    honored: 'The message needs no decision, unless it has `TRAN_MSG`.',
  },
  TRANSACTION_ROLLBACK_TYPE: {
    bits: 0xc,
    refused: 'a rolled-back message must not be delivered; roll back with END_TRANSACTION',
  },
  NEED_UNWRAP_FLAG: { bits: 0x40, refused: NO_INNER_BATCH },
  INNER_BATCH_FLAG: { bits: 0x80, refused: NO_INNER_BATCH },
  MULTI_TAGS_FLAG: { noEffect: 'A message has one tag, also in RocketMQ.' },
  'BORNHOST_V6_FLAG STOREHOSTADDRESS_V6_FLAG': {
    noEffect: 'The broker determines both addresses.',
  },
};
