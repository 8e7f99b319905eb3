/* The property POP_CK of a popped message, which its consumer returns as `extraInfo`. */

import { type WallMs } from '@raftmq/base';
import { storedPhysicalOffset, storedQueueId, storedQueueOffset } from '../stored/stored-fields.js';

/**
 * Positions in POP_CK. Clients parse 8 fields, and Apache's proxy reads a ninth as the CommitLog
 * position. The rest is RaftMQ's; see docs/internals/formats/receipt-handle.md.
 */
const position = {
  REVIVE_QID: 3,
  QUEUE_ID: 6,
  OFFSET: 7,
  HANDLE: 9,
  TOPIC: 10,
  MARKS: 11,
} as const;
/** Distinguishes the topic from a number that Apache's proxy appends to an older POP_CK. */
const TOPIC_MARK = '@';
const LAST_ATTEMPT_MARK = 'last';
const MIN_LIMIT_MARK = 'min';
const MARKS_MAX = 2;

/** What all messages of one POP response have in common. */
interface PopResponse {
  readonly brokerGroup: string;
  readonly topic: string;
  /** Unix milliseconds. */
  readonly popTimeMs: WallMs;
  readonly invisibleMs: number;
}

/** How a delivery relates to the retry limit of its consumer. */
interface RetryMarks {
  /** The consumer allows no further retry of the message. */
  readonly isLastAttempt: boolean;
  /** With a lower limit, the consumer may acknowledge the message without consuming it. */
  readonly minRetryLimit: number;
}

/** The unverified content of a POP_CK. */
interface PopReceipt extends RetryMarks {
  readonly queueId: number;
  readonly offset: number;
  /** null after a change of the invisible duration, when Java clients build a new POP_CK. */
  readonly receiptHandle: string | null;
  /** Stands for `receiptHandle` where a client keeps only RocketMQ's fields. */
  readonly shortHandle: number;
  /** The topic that was popped; null without a `receiptHandle`. */
  readonly topic: string | null;
}

/** The POP_CK of one delivery, as a property in the stored format. */
export function popReceiptProperty(
  { brokerGroup, topic, popTimeMs, invisibleMs }: PopResponse,
  record: Buffer,
  { receiptHandle, shortHandle }: { receiptHandle: string; shortHandle: number },
  { isLastAttempt, minRetryLimit }: RetryMarks,
): string {
  const offset = storedQueueOffset(record);
  const parsed = `${offset} ${popTimeMs} ${invisibleMs} ${shortHandle} 0 ${brokerGroup} ${storedQueueId(record)} ${offset} ${storedPhysicalOffset(record)}`;
  const last = isLastAttempt ? ` ${LAST_ATTEMPT_MARK}` : '';
  const min = minRetryLimit > 0 ? ` ${MIN_LIMIT_MARK}${minRetryLimit}` : '';
  return `POP_CK\x01${parsed} ${receiptHandle} ${TOPIC_MARK}${topic}${last}${min}\x02`;
}

/** Reads the `extraInfo` of a request. A missing number is NaN. */
export function parsePopReceipt(extraInfo: string): PopReceipt {
  const words = extraInfo.split(' ', position.MARKS + MARKS_MAX);
  const marks = words.slice(position.MARKS);
  const min = marks.find((mark) => mark.startsWith(MIN_LIMIT_MARK));
  const topic = words[position.TOPIC] ?? '';
  return {
    queueId: Number(words[position.QUEUE_ID]),
    offset: Number(words[position.OFFSET]),
    receiptHandle: words[position.HANDLE] ?? null,
    shortHandle: Number(words[position.REVIVE_QID]),
    topic: topic.startsWith(TOPIC_MARK) ? topic.slice(TOPIC_MARK.length) : null,
    isLastAttempt: marks.includes(LAST_ATTEMPT_MARK),
    minRetryLimit: Number(min?.slice(MIN_LIMIT_MARK.length) ?? 0),
  };
}
