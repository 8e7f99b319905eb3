import { storedPhysicalOffset, storedQueueId, storedQueueOffset } from '@raftmq/protocol';
import { type QueueRow } from './topic-source.js';

/**
 * Finds the offsets of a topic that an operator gave up before a backup. A gap in a queue counts only
 * if a tombstone, or an archive file with a loss, is between the messages around it.
 * Give it the losses and the messages in log order.
 */
export class AcceptedLosses {
  /** The number of messages in the gaps. */
  count = 0;
  readonly #queues: ReadonlyMap<number, QueueRow>;
  /** By queue: the next offset, and the position of the message before it. */
  readonly #next = new Map<number, { readonly offset: number; readonly afterPosition: number }>();
  /** As `QUEUE FROM END`. */
  readonly #gaps = new Set<string>();
  #lossEndPosition = 0;

  constructor(queues: ReadonlyMap<number, QueueRow>) {
    this.#queues = queues;
  }

  /** Whether exactly these offsets are a gap. */
  has(queueId: number, fromOffset: number, endOffset: number): boolean {
    return this.#gaps.has(`${queueId} ${fromOffset} ${endOffset}`);
  }

  noteLoss(endPosition: number): void {
    this.#lossEndPosition = endPosition;
  }

  noteMessage(record: Buffer): void {
    const queueId = storedQueueId(record);
    const offset = storedQueueOffset(record);
    this.#skipTo(queueId, offset);
    this.#next.set(queueId, { offset: offset + 1, afterPosition: storedPhysicalOffset(record) });
  }

  finish(): void {
    for (const [queueId, { endOffset }] of this.#queues) this.#skipTo(queueId, endOffset);
  }

  #skipTo(queueId: number, endOffset: number): void {
    const { offset = this.#queues.get(queueId)!.startOffset, afterPosition = 0 } =
      this.#next.get(queueId) ?? {};
    if (offset >= endOffset || this.#lossEndPosition <= afterPosition) return;
    this.#gaps.add(`${queueId} ${offset} ${endOffset}`);
    this.count += endOffset - offset;
  }
}
