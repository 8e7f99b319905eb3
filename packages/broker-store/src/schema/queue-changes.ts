import { type BinaryReader, type BinaryWriter } from './binary.js';
import { type TopicConfig } from './definition-codecs.js';

/** The limit on remembered changes. Beyond it, FIFO groups no longer wait for the oldest change. */
const CHANGES_MAX = 64;

/**
 * A change of a FIFO topic's queue count, which moves message groups: into the queues from `kept`
 * on if the count grew, and out of them if it shrank. The earlier messages of those message groups
 * are below `ends`.
 */
export interface QueueChange {
  /** The number of queues that are writable both before and after the change. */
  readonly kept: number;
  /** The end offset of each queue at the time of the change, including queues being removed. */
  readonly ends: readonly number[];
}

/** The history of a topic's queue count, which FIFO delivery needs to preserve order. */
export class QueueChanges {
  readonly #list: QueueChange[] = [];

  /**
   * Call before the topic has its new configuration.
   * @param ends see {@link QueueChange}
   */
  note(before: TopicConfig, after: TopicConfig, ends: readonly number[]): void {
    const isOrdered = before.type === 'FIFO' || before.type === 'MIXED';
    if (!isOrdered || after.queues === before.queues || ends.every((end) => end === 0)) return;
    if (this.#list.length === CHANGES_MAX) this.#list.shift();
    this.#list.push({ kept: Math.min(before.queues, after.queues), ends });
  }

  /** Oldest first. */
  get list(): readonly QueueChange[] {
    return this.#list;
  }

  /** Writes the change count, then (queues, end*) per change, then `kept` per change. */
  write(writer: BinaryWriter): void {
    const list = this.#list;
    writer.varint(list.length);
    for (const { ends } of list) {
      writer.varint(ends.length);
      for (const end of ends) writer.varint(end);
    }
    for (const { kept } of list) writer.varint(kept);
  }

  /** Fills an empty list with what {@link write} wrote. */
  read(reader: BinaryReader): void {
    if (reader.remainingBytes === 0) return;
    const changes: (readonly number[])[] = [];
    for (let left = reader.count(2); left > 0; left--) {
      const ends: number[] = [];
      for (let queues = reader.count(1); queues > 0; queues--) ends.push(reader.varint());
      changes.push(ends);
    }
    const hasKept = reader.remainingBytes > 0;
    for (const ends of changes)
      this.#list.push({ kept: hasKept ? reader.varint() : ends.length, ends });
  }
}
