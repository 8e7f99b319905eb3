import { isMqError, type GroupMs } from '@raftmq/base';
import { ReadFailure } from '@raftmq/broker-store';
import { retryTopic } from '@raftmq/protocol';
import { storeCopies, type PassedMessage } from './deferrals.js';
import { type MemberViewOptions } from './member-view.js';
import { WAIT_MS_MAX } from '../consumers/timings.js';

/** The limits of one batch of dead letters. */
const BATCH_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;

/**
 * Turns the messages of a retry topic into dead letters when only pull consumers, which ignore that
 * topic, have read for the group for {@link WAIT_MS_MAX}. Runs on the leader.
 */
export class UnreadRetries {
  readonly #options: MemberViewOptions;
  /** By group. `sinceMs` is in Unix milliseconds. */
  readonly #waits = new Map<string, { readonly sinceMs: GroupMs; isMoving: boolean }>();

  constructor(options: MemberViewOptions) {
    this.#options = options;
  }

  clear(): void {
    this.#waits.clear();
  }

  /** The group has a member that reads its retry topic, or was deleted. */
  forget(group: string): void {
    this.#waits.delete(group);
  }

  /** A member that ignores the retry topic has pulled. */
  pulled(group: string): void {
    if (this.#firstUnread(group) === null) return this.forget(group);
    const nowMs = this.#options.clock.wallMs();
    const wait = this.#waits.get(group);
    if (wait === undefined) this.#waits.set(group, { sinceMs: nowMs, isMoving: false });
    else if (!wait.isMoving && nowMs >= wait.sinceMs + WAIT_MS_MAX) {
      wait.isMoving = true;
      void this.#move(group).finally(() => (wait.isMoving = false));
    }
  }

  #firstUnread(group: string): number | null {
    const { tables, consumeQueues } = this.#options;
    const topic = retryTopic(group);
    const endOffset = tables.topics.get(topic)?.queues[0]?.endOffset ?? 0;
    if (endOffset === 0) return null;
    const committed = tables.delivery(group, topic, 0)?.state.committedOffset ?? 0;
    const offset = Math.max(committed, consumeQueues.minOffset(topic, 0));
    return offset < endOffset ? offset : null;
  }

  async #move(group: string): Promise<void> {
    const { tables, groupOffsets, isDiskFull } = this.#options;
    const groupEpoch = tables.groups.get(group)?.epoch ?? 0;
    const wait = this.#waits.get(group);
    try {
      while (!isDiskFull()) {
        const fromOffset = this.#firstUnread(group);
        if (fromOffset === null) return this.forget(group);
        const { messages, endOffset } = await this.#read(group, fromOffset);
        if (endOffset === fromOffset) return;
        await storeCopies(this.#options, group, groupEpoch, messages);
        if (this.#waits.get(group) !== wait || this.#firstUnread(group) !== fromOffset) return;
        await groupOffsets.update({ group, topic: retryTopic(group), queueId: 0 }, endOffset);
      }
    } catch (error) {
      // The next pull tries again.
      if (!isMqError(error) && !(error instanceof ReadFailure)) throw error;
    }
  }

  async #read(
    group: string,
    fromOffset: number,
  ): Promise<{ readonly messages: PassedMessage[]; readonly endOffset: number }> {
    const { tables, consumeQueues, log } = this.#options;
    const topic = retryTopic(group);
    const messages: PassedMessage[] = [];
    let endOffset = fromOffset;
    for (let count = 0, readBytes = 0; count < BATCH_MAX && readBytes < BATCH_BYTES_MAX; count++) {
      const slice = consumeQueues.read(topic, 0, endOffset, 1);
      if (slice.count === 0) break;
      endOffset = slice.fromOffset + 1;
      if (tables.delivery(group, topic, 0)?.state.isConsumed(slice.fromOffset) === true) continue;
      const position = slice.positions[0]!;
      const sizeBytes = slice.sizesBytes[0]!;
      readBytes += sizeBytes;
      const record =
        log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
      if (record !== null)
        messages.push({ record: Buffer.from(record), sinceMs: 'expired', attempts: 0 });
    }
    return { messages, endOffset };
  }
}
