import { protocolLimits } from '../model/limits.js';

/** Names of the properties that the broker itself writes or reads. */
export const propertyName = {
  TAGS: 'TAGS',
  KEYS: 'KEYS',
  UNIQ_KEY: 'UNIQ_KEY',
  SHARDING_KEY: '__SHARDINGKEY',
  TRACE_CONTEXT: 'TRACE_CONTEXT',
  BORN_HOST: '__BORNHOST',
  TRANSACTION_ID: '__transactionId__',
  TRANSACTION_PREPARED: 'TRAN_MSG',
  /** The remoting producer group that has sent the message in a transaction. */
  PRODUCER_GROUP: 'PGROUP',
  /** In a transaction check: its number, from 1. */
  TRANSACTION_CHECK_TIMES: 'TRANSACTION_CHECK_TIMES',
  REAL_TOPIC: 'REAL_TOPIC',
  /** The queue that the producer chose for a delayed or half message; in a retry, the original one. */
  CHOSEN_QUEUE: 'REAL_QID',
  /** In a retry topic: the original topic. */
  RETRY_TOPIC: 'RETRY_TOPIC',
  /** In a retry or a dead letter: the offset message id of the original. */
  ORIGIN_MESSAGE_ID: 'ORIGIN_MESSAGE_ID',
  DELAY_LEVEL: 'DELAY',
  TIMER_DELIVER_MS: 'TIMER_DELIVER_MS',
  TIMER_DELAY_MS: 'TIMER_DELAY_MS',
  TIMER_DELAY_SEC: 'TIMER_DELAY_SEC',
  TIMER_OUT_MS: 'TIMER_OUT_MS',
  /** In a remoting send: the delayed message to cancel, as its id or as `topic+id`. */
  TIMER_CANCEL: 'TIMER_DEL_UNIQKEY',
  DLQ_ORIGIN_TOPIC: 'DLQ_ORIGIN_TOPIC',
  DLQ_ORIGIN_MESSAGE_ID: 'DLQ_ORIGIN_MESSAGE_ID',
  LITE_TOPIC: '__LITE_TOPIC',
  PRIORITY: '_SYS_MSG_PRIORITY_',
  /** Ours: the exact list of keys, joined by U+001F, written only when a key contains a space. */
  EXACT_KEYS: '__RAFTMQ_KEYS',
  /** Ours: the origin of a retry or a dead letter whose properties are full, in 25 bytes. */
  SHORT_ORIGIN: '__RAFTMQ_AT',
  /** Ours: since when a copy in a retry topic waits for a member that selects it, in Unix ms. */
  DEFERRED_AT: '__RAFTMQ_DEFERRED',
  /** The broker adds it to every remoting send. */
  REGION: 'MSG_REGION',
} as const;

/** The properties that the broker adds to a dead letter. They are removed when it is resent. */
export const deadLetterProperty = {
  /** A {@link deadLetterReason}, or the consumer's own text. */
  REASON: 'DLQ_REASON',
  /** Deliveries to the group. */
  ATTEMPTS: 'DLQ_ATTEMPTS',
  /** Times of the first and the last delivery, Unix milliseconds. */
  FIRST_DELIVERY: 'DLQ_FIRST_DELIVERY_MS',
  LAST_DELIVERY: 'DLQ_LAST_DELIVERY_MS',
  ORIGIN_QUEUE_ID: 'DLQ_ORIGIN_QUEUE_ID',
  ORIGIN_QUEUE_OFFSET: 'DLQ_ORIGIN_QUEUE_OFFSET',
} as const;

/**
 * The header of ForwardMessageToDeadLetterQueue with the consumer's percent-encoded reason. A
 * RaftMQ extension, because the request has no such field.
 */
export const DEAD_LETTER_REASON_HEADER = 'x-mq-dead-letter-reason';

/** What {@link deadLetterProperty.REASON} says when the consumer gave no reason. */
export const deadLetterReason = {
  ATTEMPTS_USED_UP: 'attempts used up',
  REJECTED: 'rejected by the consumer',
  SUBSCRIPTIONS_DIFFER: 'subscriptions differ',
  SKIPPED: 'skipped by an operator',
} as const;

/**
 * Property names that users can neither set nor see: RocketMQ's list, plus ours.
 * `__SHARDINGKEY`, `__transactionId__` and `TRACE_CONTEXT` are left out on purpose, because users
 * see them on delivery.
 */
export const reservedPropertyNames: ReadonlySet<string> = new Set(
  `TRACE_ON MSG_REGION KEYS TAGS WAIT DELAY RETRY_TOPIC REAL_TOPIC REAL_QID TRAN_MSG PGROUP MIN_OFFSET MAX_OFFSET
  BUYER_ID ORIGIN_MESSAGE_ID TRANSFER_FLAG CORRECTION_FLAG MQ2_FLAG RECONSUME_TIME UNIQ_KEY MAX_RECONSUME_TIMES
  CONSUME_START_TIME POP_CK POP_CK_OFFSET 1ST_POP_TIME TRAN_PREPARED_QUEUE_OFFSET DUP_INFO EXTEND_UNIQ_INFO INSTANCE_ID
  CORRELATION_ID REPLY_TO_CLIENT TTL ARRIVE_TIME PUSH_REPLY_TIME CLUSTER MSG_TYPE INNER_MULTI_QUEUE_OFFSET
  TIMER_DELAY_MS TIMER_DELAY_SEC TIMER_DELIVER_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_ROLL_TIMES TIMER_OUT_MS
  TIMER_DEL_UNIQKEY TIMER_DELAY_LEVEL __BORNHOST BORN_TIMESTAMP DLQ_ORIGIN_TOPIC DLQ_ORIGIN_MESSAGE_ID __CRC32#
  __LITE_TOPIC _SYS_MSG_PRIORITY_ __RAFTMQ_KEYS __RAFTMQ_AT __RAFTMQ_DEFERRED`.split(/\s+/),
);

/** The size limit of the properties of a record. */
export const PROPERTIES_SIZE_BYTES_MAX = protocolLimits.storedPropertiesSizeBytesMax;

/** Ends a name. */
export const NAME_END = '\x01';
/** Ends a value. */
export const VALUE_END = '\x02';
/** Between the keys of {@link propertyName.EXACT_KEYS}; keys never contain control characters. */
export const KEY_SEPARATOR = '\x1f';

/**
 * Iterates over the properties of a record without creating strings. Unlike RocketMQ's reader it
 * includes empty values, because gRPC clients get every property back.
 */
export class PropertyCursor {
  nameStart = 0;
  /** Exclusive; the byte there is \x01. */
  nameEnd = 0;
  valueStart = 0;
  /** Exclusive. */
  valueEnd = 0;
  /** A cheap hash of the name's bytes, see {@link propertyNameHash}. */
  nameHash = 0;
  #bytes: Buffer;
  #end: number;
  #at: number;

  /** Reads `bytes[start, end)`; the bytes must not change while the cursor is in use. */
  constructor(bytes: Buffer, start: number, end: number) {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  /** Goes on with other bytes, as a new cursor would. */
  begin(bytes: Buffer, start: number, end: number): void {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  /** Moves to the next property; false at the end. */
  next(): boolean {
    const bytes = this.#bytes;
    const end = this.#end;
    let at = this.#at;
    while (at < end) {
      const start = at;
      let hash = 0;
      let byte = 0;
      while (at < end && (byte = bytes[at]!) > 2) {
        hash = (Math.imul(hash, 31) + byte) | 0;
        at++;
      }
      // A NUL in a name is allowed, but such a name never matches a lookup by hash.
      while (at < end && (byte = bytes[at]!) !== 1 && byte !== 2) at++;
      const nameEnd = at;
      while (at < end && bytes[at]! !== 2) at++;
      const valueEnd = at;
      if (at < end) at++;
      if (nameEnd === start || nameEnd === valueEnd) continue;
      this.nameStart = start;
      this.nameEnd = nameEnd;
      this.nameHash = hash;
      this.valueStart = nameEnd + 1;
      this.valueEnd = valueEnd;
      this.#at = at;
      return true;
    }
    this.#at = at;
    return false;
  }

  /** Whether the name is `name`, given as bytes with its hash. */
  nameIs(name: Buffer, hash: number): boolean {
    if (this.nameHash !== hash || this.nameEnd - this.nameStart !== name.length) return false;
    for (let i = 0; i < name.length; i++) {
      if (this.#bytes[this.nameStart + i] !== name[i]) return false;
    }
    return true;
  }
}

/** The hash that {@link PropertyCursor} computes of a name; names are ASCII. */
export function propertyNameHash(name: string): number {
  let hash = 0;
  for (let i = 0; i < name.length; i++) hash = (Math.imul(hash, 31) + name.charCodeAt(i)) | 0;
  return hash;
}
