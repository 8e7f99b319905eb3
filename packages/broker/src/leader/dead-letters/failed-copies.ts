/*
 * The copies of a message that a consumer group failed to process: its retries, its dead letter and
 * its resend. Both protocols make them here (ADR 0033).
 *
 * Invariants: a copy keeps everything that the producer sent, except that a dead letter has no
 * delay. The broker records the origin from
 * where the message is stored. A topic that only a client names is confined to the group's
 * namespace.
 */

import { hash } from 'node:crypto';
import { isMqError, type GroupMs } from '@raftmq/base';
import {
  copyStoredMessage,
  deadLetterProperty,
  deadLetterTopic,
  encodeOffsetMessageId,
  groupOfGroupTopic,
  isGroupTopic,
  parseStoredHost,
  propertyName,
  protocolLimits,
  retryTopic,
  splitFullName,
  storedMessageId,
  storedPhysicalOffset,
  storedPropertiesText,
  storedProperty,
  storedQueueId,
  storedQueueOffset,
  storedStoreHost,
  storedSysFlag,
  storedTopic,
  sysFlag,
  nameInNamespace,
  type CopyChanges,
  type StoredHost,
} from '@raftmq/protocol';
import { type LeaderContext } from '../common/context.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ProposedRecord } from '../common/proposals.js';

/** Where a failed message was stored when its consumer group first received it. */
export interface Origin {
  /** '' if unknown. */
  readonly topic: string;
  /** null if unknown, as are the next two. */
  readonly queueId: number | null;
  readonly queueOffset: number | null;
  readonly offsetMessageId: string | null;
}

/** Why a consumer gave up on a message, and its own count of attempts. */
export interface DeadLetterCause {
  readonly reason: string;
  readonly attempts: number;
}

/** The times of the first and the last delivery, in Unix milliseconds. */
interface DeliveryTimes {
  readonly firstAtMs: GroupMs;
  readonly lastAtMs: GroupMs;
}

type Properties = Record<string, string | null>;

/** With more properties than this, those of a dead letter may not all fit. */
const LARGE_PROPERTIES_BYTES = protocolLimits.storedPropertiesSizeBytesMax - 4 * 1024;
const SHORT_REASON_LENGTH = 128;
/** A short origin is a digest of the topic name with this length, followed by the queue id. */
const DIGEST_LENGTH = 8;
const digests = new WeakMap<TopicRow, string>();

const NO_DEAD_LETTER: Properties = Object.fromEntries(
  [
    propertyName.DLQ_ORIGIN_TOPIC,
    propertyName.DLQ_ORIGIN_MESSAGE_ID,
    ...Object.values(deadLetterProperty),
  ].map((name) => [name, null]),
);

/** With these, a copy that an application sends would wait again, or be refused in a batch. */
const NO_DELAY: Properties = {
  [propertyName.DELAY_LEVEL]: null,
  [propertyName.TIMER_DELAY_SEC]: null,
  [propertyName.TIMER_DELAY_MS]: null,
  [propertyName.TIMER_DELIVER_MS]: null,
};

/** Makes the copies of failed messages. Each method takes and returns a stored record. */
export class FailedCopies {
  readonly #tables: Tables;
  readonly #storeHost: () => StoredHost;

  constructor({ tables, storeHost }: Pick<LeaderContext, 'tables' | 'storeHost'>) {
    this.#tables = tables;
    this.#storeHost = storeHost;
  }

  /** The origin of a message that `group` received from the queue in which `record` is stored. */
  originOf(record: Buffer, group: string): Origin {
    const topic = storedTopic(record);
    const isDead = topic === deadLetterTopic(group);
    if (!isDead && topic !== retryTopic(group)) {
      const host = parseStoredHost(storedStoreHost(record));
      return {
        topic,
        queueId: storedQueueId(record),
        queueOffset: storedQueueOffset(record),
        offsetMessageId: encodeOffsetMessageId(host, storedPhysicalOffset(record)),
      };
    }
    const short = storedProperty(record, propertyName.SHORT_ORIGIN)?.slice(DIGEST_LENGTH) ?? '';
    const queueId =
      (isDead ? numberIn(record, deadLetterProperty.ORIGIN_QUEUE_ID) : queueOfRetry(record)) ??
      (/^\d{1,4}$/.test(short) ? Number(short) : null);
    const named = namedTopic(record, this.#tables);
    return {
      // Only the broker records a queue. Without one, a client named the topic.
      topic: queueId === null ? this.#confined(named, group) : named,
      queueId,
      queueOffset: isDead ? numberIn(record, deadLetterProperty.ORIGIN_QUEUE_OFFSET) : null,
      offsetMessageId: storedProperty(record, propertyName.ORIGIN_MESSAGE_ID),
    };
  }

  /** The origin of a message that a client sent to a topic of `group`, from the client's claim. */
  claimedOrigin(record: Buffer, group: string): Origin {
    return {
      topic: this.#confined(namedTopic(record, this.#tables), group),
      queueId: null,
      queueOffset: null,
      offsetMessageId: storedProperty(record, propertyName.ORIGIN_MESSAGE_ID),
    };
  }

  /** See {@link namedTopic}. */
  namedTopic(record: Buffer): string {
    return namedTopic(record, this.#tables);
  }

  /**
   * A retry as a remoting consumer needs it. Clients show RETRY_TOPIC as the topic, so a retry
   * without space for that property gets its original topic in the topic field.
   */
  shownRetry(record: Buffer): Buffer {
    if (
      record.length <= LARGE_PROPERTIES_BYTES ||
      storedProperty(record, propertyName.RETRY_TOPIC) !== null
    )
      return record;
    const topic = this.namedTopic(record);
    return topic === '' ? record : copyStoredMessage(record, { topic });
  }

  /**
   * A copy for the retry topic of `group`.
   * @param deferredAtMs for a message that has not failed, but waits for a member that selects it
   */
  retry(
    record: Buffer,
    group: string,
    origin: Origin,
    reconsumeTimes: number,
    deferredAtMs?: GroupMs,
  ): Buffer {
    const isLetter = storedTopic(record) === deadLetterTopic(group);
    return this.#copy(record, retryTopic(group), reconsumeTimes, origin, {
      ...(isLetter && NO_DEAD_LETTER),
      [propertyName.RETRY_TOPIC]: origin.topic || null,
      [propertyName.REAL_TOPIC]: null,
      [propertyName.CHOSEN_QUEUE]: textOf(origin.queueId),
      [propertyName.ORIGIN_MESSAGE_ID]: origin.offsetMessageId,
      [propertyName.DEFERRED_AT]: textOf(deferredAtMs),
    });
  }

  /** A copy for the dead-letter topic of `group`. */
  deadLetter(
    record: Buffer,
    group: string,
    origin: Origin,
    { reason, attempts, ...times }: DeadLetterCause & Partial<DeliveryTimes>,
    reconsumeTimes: number,
  ): Buffer {
    return this.#copy(record, deadLetterTopic(group), reconsumeTimes, origin, {
      ...NO_DELAY,
      // It marks the wait as over, and gRPC consumers still get the delivery time from it.
      [propertyName.TIMER_OUT_MS]:
        storedProperty(record, propertyName.TIMER_OUT_MS) ??
        storedProperty(record, propertyName.TIMER_DELIVER_MS),
      // The Dashboard finds the original by RETRY_TOPIC and ORIGIN_MESSAGE_ID.
      [propertyName.RETRY_TOPIC]: origin.topic || null,
      [propertyName.DLQ_ORIGIN_TOPIC]: origin.topic || null,
      [propertyName.DLQ_ORIGIN_MESSAGE_ID]: storedMessageId(record),
      [deadLetterProperty.REASON]: hasLargeProperties(record)
        ? reason.slice(0, SHORT_REASON_LENGTH)
        : reason,
      [deadLetterProperty.ATTEMPTS]: String(attempts),
      [deadLetterProperty.FIRST_DELIVERY]: textOf(times.firstAtMs),
      [deadLetterProperty.LAST_DELIVERY]: textOf(times.lastAtMs),
      [deadLetterProperty.ORIGIN_QUEUE_ID]: textOf(origin.queueId),
      [deadLetterProperty.ORIGIN_QUEUE_OFFSET]: textOf(origin.queueOffset),
      [propertyName.ORIGIN_MESSAGE_ID]: origin.offsetMessageId,
      [propertyName.DEFERRED_AT]: null,
    });
  }

  /** A copy of a dead letter for its original topic, without the traces of its failure. */
  restored(letter: Buffer, topic: string): Buffer {
    return this.#copy(letter, topic, 0, null, {
      ...NO_DEAD_LETTER,
      [propertyName.RETRY_TOPIC]: null,
      [propertyName.CHOSEN_QUEUE]: null,
      [propertyName.ORIGIN_MESSAGE_ID]: null,
    });
  }

  #copy(
    record: Buffer,
    topic: string,
    reconsumeTimes: number,
    origin: Origin | null,
    added: Properties,
  ): Buffer {
    const { REGION, RETRY_TOPIC, SHORT_ORIGIN } = propertyName;
    const changes = { topic, storeHost: this.#storeHost(), reconsumeTimes };
    const whole = copyIfFits(record, {
      ...changes,
      properties: { ...added, [SHORT_ORIGIN]: null },
    });
    if (whole !== null) return whole;
    const short = origin?.topic ? digestOf(origin.topic) + (origin.queueId ?? '') : null;
    // RETRY_TOPIC comes first, because remoting clients show it as the topic.
    const region = storedProperty(record, REGION);
    const properties = { [RETRY_TOPIC]: null, [SHORT_ORIGIN]: short, [REGION]: region, ...added };
    return copyAsFits(record, { ...changes, properties });
  }

  /** Remoting clients remove their namespace from the topic of a message that they received. */
  #confined(topic: string, group: string): string {
    const { namespace } = splitFullName(group);
    if (topic === '' || namespace === '') return topic;
    const inside = nameInNamespace(topic, namespace);
    // A group may have "%" in its name without using a namespace.
    const deliveries = this.#tables.groups.get(group)?.deliveries;
    return deliveries?.has(topic) === true && !deliveries.has(inside) ? topic : inside;
  }
}

/** Like `copyStoredMessage`; null if the properties would exceed their limit. */
export function copyIfFits(record: Buffer, changes: CopyChanges): Buffer | null {
  try {
    return copyStoredMessage(record, changes);
  } catch (error) {
    if (isMqError(error) && error.code === 'MESSAGE_PROPERTIES_TOO_LARGE') return null;
    throw error;
  }
}

/**
 * Copies a record whose properties may have no space for all additions. It then keeps the
 * producer's properties, gives up MSG_REGION, and gets each addition that still fits, in order.
 */
export function copyAsFits(record: Buffer, changes: CopyChanges): Buffer {
  const whole = copyIfFits(record, changes);
  if (whole !== null) return whole;
  const wanted = Object.entries(changes.properties ?? {});
  const properties: Properties = { [propertyName.REGION]: null };
  for (const [name] of wanted) properties[name] = null;
  const bare = copyIfFits(record, { ...changes, properties });
  // Rewriting adds a final separator that Apache RocketMQ omits, which may be one byte too many.
  if (bare === null) return copyStoredMessage(record, { ...changes, properties: undefined });
  let freeBytes = protocolLimits.storedPropertiesSizeBytesMax - propertiesSizeBytes(bare);
  for (const [name, value] of wanted) {
    const sizeBytes = value === null ? Infinity : Buffer.byteLength(name + value) + 2;
    if (sizeBytes > freeBytes) continue;
    freeBytes -= sizeBytes;
    properties[name] = value;
  }
  return copyStoredMessage(record, { ...changes, properties });
}

/** Whether a dead letter of this record may lack some of the broker's properties. */
export function hasLargeProperties(record: Buffer): boolean {
  return propertiesSizeBytes(record) > LARGE_PROPERTIES_BYTES;
}

function propertiesSizeBytes(record: Buffer): number {
  return Buffer.byteLength(storedPropertiesText(record));
}

/** The record that stores a copy in a queue. */
export function proposedCopy(
  copy: Buffer,
  queueId = 0,
  messageGroup: string | null = null,
): ProposedRecord {
  const transactionFlag = storedSysFlag(copy) & sysFlag.TRANSACTION_MASK;
  return { copy, queueId, messageGroup, transactionFlag, preparedTransactionOffset: 0 };
}

/** The original topic that the properties of a retry or a dead letter name; '' if none. */
export function namedTopic(record: Buffer, tables: Tables): string {
  const topic = storedTopic(record);
  const isDead = topic === deadLetterTopic(groupOfGroupTopic(topic) ?? '');
  const recorded = isDead ? storedProperty(record, propertyName.DLQ_ORIGIN_TOPIC) : null;
  const named = recorded ?? storedProperty(record, propertyName.RETRY_TOPIC) ?? '';
  // A client that received a retry without RETRY_TOPIC names the retry topic.
  if (named !== '' && !isGroupTopic(named)) return named;
  const digest = storedProperty(record, propertyName.SHORT_ORIGIN)?.slice(0, DIGEST_LENGTH);
  if (digest === undefined) return named;
  for (const [name, row] of tables.topics) {
    if (!digests.has(row)) digests.set(row, digestOf(name));
    if (digests.get(row) === digest) return name;
  }
  return named;
}

function digestOf(topic: string): string {
  return hash('sha256', topic, 'base64url').slice(0, DIGEST_LENGTH);
}

/** A property that holds a non-negative integer; otherwise null. */
export function numberIn(record: Buffer, name: string): number | null {
  return countOf(storedProperty(record, name));
}

/** The non-negative integer in a property value; otherwise null. */
export function countOf(text: string | null | undefined): number | null {
  const value = Number(text ?? NaN);
  return Number.isSafeInteger(value) && value >= 0 ? value : null;
}

/** In a retry that Apache RocketMQ wrote, REAL_TOPIC and REAL_QID name the retry queue itself. */
function queueOfRetry(record: Buffer): number | null {
  const isForeign = storedProperty(record, propertyName.REAL_TOPIC) !== null;
  return isForeign ? null : numberIn(record, propertyName.CHOSEN_QUEUE);
}

function textOf(value: number | null | undefined): string | null {
  return value?.toString() ?? null;
}
