import { isGroupTopic } from '@raftmq/protocol';
import { type LoggedMessage } from './logged-message.js';

interface Reads {
  readonly tags: readonly string[];
  inFlight: number;
  /** The last entry that a finished read can have seen. */
  lastIndex: number;
}

/**
 * The reads of members whose group was deployed with fewer tags. Such a group may pass its own
 * messages with other tags, as it would without a lane. Its lane may pass none.
 */
export class NarrowedReads {
  /** By consumer group. Each has only one narrower filter. */
  readonly #reads = new Map<string, Reads>();

  /** A member starts with these tags. */
  deployed(group: string, tags: readonly string[]): void {
    if (!this.#reads.has(group)) this.#reads.set(group, { tags, inFlight: 0, lastIndex: 0 });
  }

  began(group: string): void {
    this.#reads.get(group)!.inFlight++;
  }

  ended(group: string, lastIndex: number): void {
    this.#reads.get(group)!.inFlight--;
    this.responded(group, lastIndex);
  }

  /** A pull needs only this call, because it passes nothing until its client has the response. */
  responded(group: string, lastIndex: number): void {
    this.#reads.get(group)!.lastIndex = lastIndex;
  }

  /** Whether the group has ever had a filter that rejects the message. */
  hasRejected(group: string, { tag }: LoggedMessage): boolean {
    return this.#reads.get(group)?.tags.includes(tag ?? '') === false;
  }

  /** Whether a member that rejects the message has read since it was stored. */
  mayHavePassed(group: string, message: LoggedMessage): boolean {
    if (!this.hasRejected(group, message) || isGroupTopic(message.topic)) return false;
    const { inFlight, lastIndex } = this.#reads.get(group)!;
    return inFlight > 0 || message.index <= lastIndex;
  }
}
