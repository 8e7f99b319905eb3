import { type FieldRule, type FieldRules } from './rules.js';

const SUBJECT: FieldRule = { honored: 'What the request applies to.' };
const IN_HANDLE: FieldRule = { noEffect: 'The receipt handle identifies the message.' };
const FROM_ROUTE: FieldRule = { noEffect: 'The client only repeats what the route says.' };
const FROM_SERVER: FieldRule = {
  noEffect: "The response replaces them with the server's values, as in RocketMQ.",
};
const ENDPOINTS: FieldRule = {
  honored: 'Select the addresses in the route: internal, advertised, or these endpoints.',
};

/** The requests of `MessagingService`, and the protobuf messages in their honored fields. */
export const GRPC_MESSAGES: Readonly<Record<string, FieldRules>> = {
  SendMessageRequest: { messages: { honored: 'All must have the same topic.' } },
  Message: { 'topic user_properties system_properties body': { honored: 'The message.' } },
  SystemProperties: {
    'message_id tag keys body_encoding born_timestamp born_host trace_context': {
      honored: 'Stored and delivered.',
    },
    body_digest: { honored: 'A body that does not match is refused.' },
    message_type: {
      honored:
        '`TRANSACTION` stores a half message. The other types follow from the fields, as in RocketMQ.',
    },
    'delivery_timestamp message_group lite_topic priority': {
      honored:
        'The first of these that is set decides the type of the message, which the topic must accept.',
    },
    orphaned_transaction_recovery_duration: {
      honored: 'The time before the first transaction check.',
    },
    queue_id: { noEffect: 'The server selects the queue, as in RocketMQ.' },
    'store_timestamp store_host receipt_handle queue_offset invisible_duration delivery_attempt dead_letter_queue':
      { noEffect: 'They describe a delivery.' },
  },
  Digest: { 'type checksum': { honored: 'CRC32, MD5 or SHA-1.' } },
  EndTransactionRequest: {
    'topic transaction_id': SUBJECT,
    'resolution source': { honored: 'The decision and its source.' },
    message_id: { noEffect: 'The transaction ID identifies the message.' },
    trace_context: { noEffect: 'The message keeps the context of its send.' },
  },
  RecallMessageRequest: { 'topic recall_handle': SUBJECT },
  QueryRouteRequest: { topic: SUBJECT, endpoints: ENDPOINTS },
  QueryAssignmentRequest: { 'topic group': SUBJECT, endpoints: ENDPOINTS },
  Endpoints: {
    addresses: { honored: 'The first 32 are read.' },
    scheme: { noEffect: 'It follows from the hosts.' },
  },
  Address: { 'host port': { honored: 'Compared with the addresses of the replicas.' } },
  ReceiveMessageRequest: {
    'group message_queue filter_expression': SUBJECT,
    'batch_size long_polling_timeout': { honored: "Up to the server's limits." },
    'invisible_duration auto_renew': {
      honored: 'The lease. With `auto_renew`, the server chooses its duration.',
    },
    attempt_id: { honored: 'Identifies a repeated request whose response was lost.' },
  },
  AckMessageRequest: { 'group topic entries': SUBJECT },
  AckMessageEntry: { receipt_handle: SUBJECT, 'message_id lite_topic': IN_HANDLE },
  ChangeInvisibleDurationRequest: {
    'group topic receipt_handle': SUBJECT,
    'invisible_duration suspend': {
      honored: 'When the message returns. With `suspend`, that does not count as an attempt.',
    },
    'message_id lite_topic': IN_HANDLE,
  },
  ForwardMessageToDeadLetterQueueRequest: {
    'group topic receipt_handle': SUBJECT,
    'delivery_attempt max_delivery_attempts': {
      honored: 'Give the dead letter its attempts and its reason.',
    },
    'message_id lite_topic': IN_HANDLE,
  },
  PullMessageRequest: {
    'group message_queue offset filter_expression': SUBJECT,
    'batch_size long_polling_timeout': { honored: "Up to the server's limits." },
  },
  UpdateOffsetRequest: {
    'group message_queue': SUBJECT,
    offset: {
      honored: 'Moves the group forward. For a lower offset, the status names the committed one.',
    },
  },
  GetOffsetRequest: { 'group message_queue': SUBJECT },
  QueryOffsetRequest: { 'message_queue query_offset_policy timestamp': SUBJECT },
  SyncLiteSubscriptionRequest: {
    'topic group': SUBJECT,
    'action lite_topic_set offset_option': { honored: 'The change of the subscription.' },
    version: { noEffect: 'Changes apply in the order in which they arrive.' },
  },
  OffsetOption: { 'policy offset tail_n timestamp': { honored: 'The position in a lite topic.' } },
  HeartbeatRequest: { 'group client_type': { honored: 'Register the client.' } },
  NotifyClientTerminationRequest: { group: SUBJECT },
  TelemetryCommand: {
    settings: { honored: 'Registers the client.' },
    'status thread_stack_trace verify_message_result verify_message_command': {
      honored: "The client's response to a command of the server.",
    },
    'recover_orphaned_transaction_command print_thread_stack_trace_command reconnect_endpoints_command notify_unsubscribe_lite_command':
      { noEffect: 'Only servers send them.' },
  },
  Status: { 'code message': { honored: 'Shown to the operator.' } },
  ThreadStackTrace: { nonce: SUBJECT, thread_stack_trace: { honored: 'Shown to the operator.' } },
  VerifyMessageResult: { nonce: SUBJECT },
  VerifyMessageCommand: {
    nonce: SUBJECT,
    message: { noEffect: 'The nonce identifies the command.' },
  },
  Settings: {
    'client_type publishing subscription': { honored: 'What the client sends or consumes.' },
    'backoff_policy metric': FROM_SERVER,
    'access_point request_timeout user_agent client_properties': {
      noEffect: 'They describe the client. Each call has its own deadline, language and version.',
    },
  },
  Publishing: {
    topics: { honored: 'The topics whose transaction checks the client gets.' },
    'max_body_size validate_message_type': FROM_SERVER,
  },
  Subscription: {
    'group subscriptions': { honored: 'Register the member and its filters.' },
    'fifo receive_batch_size long_polling_timeout lite_subscription_quota max_lite_topic_size':
      FROM_SERVER,
  },
  SubscriptionEntry: { 'topic expression': SUBJECT },
  FilterExpression: { 'type expression': { honored: 'A tag or SQL92 filter.' } },
  Resource: { 'resource_namespace name': { honored: 'The full name of a topic or a group.' } },
  MessageQueue: {
    'topic broker': SUBJECT,
    id: { honored: 'The queue of a pull or an offset request. A receive reads all queues.' },
    'permission accept_message_types': FROM_ROUTE,
  },
  Broker: { name: { honored: 'Selects the broker group.' }, 'id endpoints': FROM_ROUTE },
};
