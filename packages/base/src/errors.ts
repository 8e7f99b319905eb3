const STORAGE_MESSAGE = 'the broker could not access its storage; try again';
const SETUP_MESSAGE =
  'the server is not set up correctly; tell its operator, and retry after the fix';

/**
 * Every expected failure of RaftMQ. `status` is the RocketMQ v5 code that a client sees,
 * `retryable` says whether the same request may succeed later, and `summary` is the default
 * message. A code with a `clientMessage` is a failure of the server itself: its messages may have
 * paths, buckets and the text of other servers. See {@link clientMessageOf}.
 */
export const errorTable = {
  BAD_REQUEST: { status: 40000, retryable: false, summary: 'the request is malformed' },
  ILLEGAL_TOPIC: { status: 40002, retryable: false, summary: 'the topic name is not allowed' },
  ILLEGAL_CONSUMER_GROUP: {
    status: 40003,
    retryable: false,
    summary: 'the consumer group name is not allowed',
  },
  ILLEGAL_MESSAGE_TAG: {
    status: 40004,
    retryable: false,
    summary: 'the message tag is not allowed',
  },
  ILLEGAL_MESSAGE_KEY: { status: 40005, retryable: false, summary: 'a message key is not allowed' },
  ILLEGAL_MESSAGE_GROUP: {
    status: 40006,
    retryable: false,
    summary: 'the message group is not allowed',
  },
  ILLEGAL_MESSAGE_PROPERTY_KEY: {
    status: 40007,
    retryable: false,
    summary: 'a user property is not allowed',
  },
  INVALID_TRANSACTION_ID: {
    status: 40008,
    retryable: false,
    summary: 'the transaction id is not valid',
  },
  ILLEGAL_MESSAGE_ID: { status: 40009, retryable: false, summary: 'the message id is not allowed' },
  ILLEGAL_FILTER_EXPRESSION: {
    status: 40010,
    retryable: false,
    summary: 'the filter expression cannot be parsed',
  },
  ILLEGAL_INVISIBLE_TIME: {
    status: 40011,
    retryable: false,
    summary: 'the invisible duration is out of range',
  },
  ILLEGAL_DELIVERY_TIME: {
    status: 40012,
    retryable: false,
    summary: 'the delivery time is too far in the future',
  },
  INVALID_RECEIPT_HANDLE: {
    status: 40013,
    retryable: false,
    summary: 'the receipt handle is unknown, forged or expired',
  },
  MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: {
    status: 40014,
    retryable: false,
    summary: 'the message type does not match the topic type',
  },
  ILLEGAL_LITE_TOPIC: {
    status: 40020,
    retryable: false,
    summary: 'the lite topic name is not allowed',
  },
  LITE_TOPIC_QUOTA_EXCEEDED: {
    status: 42901,
    retryable: false,
    summary: 'the topic has reached its limit of lite topics',
  },
  LITE_SUBSCRIPTION_QUOTA_EXCEEDED: {
    status: 42902,
    retryable: false,
    summary: 'the client has reached its limit of lite topic subscriptions',
  },
  UNRECOGNIZED_CLIENT_TYPE: {
    status: 40015,
    retryable: false,
    summary: 'the client is not registered, and its type cannot be determined',
  },
  MESSAGE_CORRUPTED: {
    status: 40016,
    retryable: false,
    summary: 'the message is corrupted or inconsistent',
  },
  CLIENT_ID_REQUIRED: {
    status: 40017,
    retryable: false,
    summary: 'the header x-mq-client-id is missing',
  },
  ILLEGAL_POLLING_TIME: {
    status: 40018,
    retryable: false,
    summary: 'the polling time is out of range',
  },
  ILLEGAL_OFFSET: {
    status: 40019,
    retryable: false,
    summary: 'the offset is out of range for the queue',
  },
  UNAUTHORIZED: {
    status: 40100,
    retryable: false,
    summary: 'the caller is not authenticated or not authorized',
  },
  FORBIDDEN: {
    status: 40300,
    retryable: false,
    summary: 'the topic has no queue for this operation',
  },
  NOT_FOUND: { status: 40400, retryable: false, summary: 'the user or ACL entry does not exist' },
  MESSAGE_NOT_FOUND: { status: 40401, retryable: true, summary: 'no message is available' },
  TOPIC_NOT_FOUND: { status: 40402, retryable: false, summary: 'no route for this topic' },
  CONSUMER_GROUP_NOT_FOUND: {
    status: 40403,
    retryable: false,
    summary: 'the consumer group does not exist',
  },
  OFFSET_NOT_FOUND: {
    status: 40404,
    retryable: false,
    summary: 'the offset does not exist, or its message has been deleted',
  },
  PAYLOAD_TOO_LARGE: { status: 41300, retryable: false, summary: 'the request is too large' },
  MESSAGE_BODY_TOO_LARGE: {
    status: 41301,
    retryable: false,
    summary: 'the message body is too large',
  },
  MESSAGE_BODY_EMPTY: { status: 41302, retryable: false, summary: 'the message body is empty' },
  PRECONDITION_FAILED: {
    status: 42800,
    retryable: false,
    summary: 'the request conflicts with the current state',
  },
  TOO_MANY_REQUESTS: {
    status: 42900,
    retryable: true,
    summary: 'a limit was reached; slow down and try again',
  },
  MESSAGE_PROPERTIES_TOO_LARGE: {
    status: 43101,
    retryable: false,
    summary: 'too many or too large message properties',
  },
  INTERNAL_ERROR: {
    status: 50001,
    retryable: true,
    summary: 'the broker failed unexpectedly',
    clientMessage: 'the server failed unexpectedly; try again, and see the server log',
  },
  ARCHIVE_UNAVAILABLE: {
    status: 50001,
    retryable: true,
    summary: 'an archive file cannot be read now; its messages are not deleted',
    clientMessage:
      'ARCHIVE_UNAVAILABLE: archived messages cannot be read now; they are not deleted, so try again',
  },
  RECALL_FAILED: {
    status: 50001,
    retryable: false,
    summary: 'the message cannot be recalled',
  },
  HA_NOT_AVAILABLE: {
    status: 50002,
    retryable: true,
    summary: 'the broker group has no leader, or too few replicas respond',
  },
  NOT_IMPLEMENTED: {
    status: 50100,
    retryable: false,
    summary: 'this broker does not implement the operation',
  },
  REQUEST_TIMEOUT: {
    status: 50400,
    retryable: true,
    summary: 'the broker did not finish in time; the outcome is unknown',
  },
  UNSUPPORTED: {
    status: 50500,
    retryable: false,
    summary: 'this kind of request is not supported',
  },
  VERSION_UNSUPPORTED: {
    status: 50501,
    retryable: false,
    summary: 'the protocol or format version is not supported',
    clientMessage:
      'the broker cannot read data of another version; retry after it has been upgraded',
  },
  // Errors of startup, configuration and tools. Messaging clients do not see them.
  CONFIG_INVALID: {
    status: 50001,
    retryable: false,
    summary: 'a setting is invalid',
    clientMessage: SETUP_MESSAGE,
  },
  DATA_DIRECTORY_MISMATCH: {
    status: 50001,
    retryable: false,
    summary: 'the data directory belongs to another node or cluster',
    clientMessage: SETUP_MESSAGE,
  },
  DATA_DIRECTORY_LOCKED: {
    status: 50001,
    retryable: false,
    summary: 'another process uses the data directory',
    clientMessage: SETUP_MESSAGE,
  },
  LOG_CORRUPTED: {
    status: 50001,
    retryable: false,
    summary: 'the commit log is corrupted',
    clientMessage: STORAGE_MESSAGE,
  },
  BACKUP_STORAGE_FAILED: {
    status: 50001,
    retryable: false,
    summary: 'a request to the S3 storage of backups failed',
    clientMessage: STORAGE_MESSAGE,
  },
  BACKUP_DAMAGED: {
    status: 50001,
    retryable: false,
    summary: 'the backup is damaged or incomplete',
    clientMessage: STORAGE_MESSAGE,
  },
  DISK_FULL: {
    status: 42900,
    retryable: true,
    summary: 'disk usage is above the watermark; writes are rejected',
    clientMessage:
      'a disk of the broker group is full, and sends are refused until it has space again; try again later',
  },
  NOT_ENOUGH_REPLICAS: {
    status: 42900,
    retryable: true,
    summary: 'fewer replicas than minInSyncReplicas are in sync; sends are rejected',
  },
  DISK_FAILED: {
    status: 50001,
    retryable: false,
    summary: 'a write or sync failed; the process must stop',
    clientMessage: STORAGE_MESSAGE,
  },
} as const satisfies Record<string, ErrorEntry>;

export interface ErrorEntry {
  readonly status: number;
  readonly retryable: boolean;
  readonly summary: string;
  readonly clientMessage?: string;
}

export type ErrorCode = keyof typeof errorTable;

/**
 * An expected failure with an error code. `message` says what happened and what to do. Branch on
 * `code`, never on `instanceof`: errors may come from another copy of this module.
 */
export class MqError extends Error {
  override readonly name = 'MqError';
  readonly code: ErrorCode;
  /** What a server tells its clients, if `message` is only for its operator. */
  declare readonly clientMessage?: string;
  /** Set for a TOO_MANY_REQUESTS from a rate or a limit on requests in flight, which soon passes. */
  declare readonly isTransient?: true;

  constructor(
    code: ErrorCode,
    message?: string,
    options?: ErrorOptions & { clientMessage?: string; isTransient?: boolean },
  ) {
    super(message ?? errorTable[code].summary, options);
    this.code = code;
    if (options?.clientMessage !== undefined) this.clientMessage = options.clientMessage;
    if (options?.isTransient === true) this.isTransient = true;
  }

  get status(): number {
    return errorTable[this.code].status;
  }

  get retryable(): boolean {
    return errorTable[this.code].retryable;
  }
}

/** Whether `error` is an MqError (of any copy of this module). */
export function isMqError(error: unknown): error is MqError {
  return (
    typeof error === 'object' && error !== null && (error as { name?: unknown }).name === 'MqError'
  );
}

/**
 * The only text of an error that a server may send to a client: what is unavailable, and whether to
 * retry. It differs from `message` if that is about the server rather than about the request.
 */
export function clientMessageOf({ code, message, clientMessage }: MqError): string {
  const entry: ErrorEntry = errorTable[code];
  return clientMessage ?? entry.clientMessage ?? message;
}

/** The text of anything that was thrown. */
export function errorText(error: unknown): string {
  if (typeof error === 'object' && error !== null && 'message' in error)
    return String(error.message);
  return String(error);
}
