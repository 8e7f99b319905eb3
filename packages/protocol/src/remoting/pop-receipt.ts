/* The property POP_CK of a popped message, which its consumer returns as `extraInfo`. */

import { storedPhysicalOffset, storedQueueId, storedQueueOffset } from '../stored/stored-fields.js';

/**
 * Positions in POP_CK. Clients parse 8 fields, and Apache's proxy reads a ninth as the CommitLog
 * position. The rest is RaftMQ's; see docs/internals/formats/receipt-handle.md.
 */
const position = { REVIVE_QID: 3, QUEUE_ID: 6, OFFSET: 7, HANDLE: 9, TOPIC: 10, LAST: 11 } as const;
/** Distinguishes the topic from a number that Apache's proxy appends to an older POP_CK. */
const TOPIC_MARK = '@';
const LAST_ATTEMPT_MARK = 'last';

/** What all messages of one POP response have in common. */
interface PopResponse {
  readonly brokerGroup: string;
  readonly topic: string;
  /** Unix milliseconds. */
  readonly popTimeMs: number;
  readonly invisibleMs: number;
}

/** The unverified content of a POP_CK. */
interface PopReceipt {
  readonly queueId: number;
  readonly offset: number;
  /** null after a change of the invisible duration, when Java clients build a new POP_CK. */
  readonly receiptHandle: string | null;
  /** Stands for a missing `receiptHandle`. */
  readonly shortHandle: number;
  /** The topic that was popped; null without a `receiptHandle`, or from an earlier build. */
  readonly topic: string | null;
  /** The consumer allows no further retry of the message. */
  readonly isLastAttempt: boolean;
}

/** The POP_CK of one delivery, as a property in the stored format. */
export function popReceiptProperty(
  { brokerGroup, topic, popTimeMs, invisibleMs }: PopResponse,
  record: Buffer,
  receiptHandle: string,
  isLastAttempt: boolean,
): string {
  const offset = storedQueueOffset(record);
  const parsed = `${offset} ${popTimeMs} ${invisibleMs} 0 0 ${brokerGroup} ${storedQueueId(record)} ${offset} ${storedPhysicalOffset(record)}`;
  const last = isLastAttempt ? ` ${LAST_ATTEMPT_MARK}` : '';
  return `POP_CK\x01${parsed} ${receiptHandle} ${TOPIC_MARK}${topic}${last}\x02`;
}

/** Reads the `extraInfo` of a request. A missing number is NaN. */
export function parsePopReceipt(extraInfo: string): PopReceipt {
  const words = extraInfo.split(' ', position.LAST + 1);
  const topic = words[position.TOPIC] ?? '';
  return {
    queueId: Number(words[position.QUEUE_ID]),
    offset: Number(words[position.OFFSET]),
    receiptHandle: words[position.HANDLE] ?? null,
    shortHandle: Number(words[position.REVIVE_QID]),
    topic: topic.startsWith(TOPIC_MARK) ? topic.slice(TOPIC_MARK.length) : null,
    isLastAttempt: words[position.LAST] === LAST_ATTEMPT_MARK,
  };
}
