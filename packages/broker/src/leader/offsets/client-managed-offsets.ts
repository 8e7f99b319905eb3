import { type ConsumerMessaging, type GroupQueue } from '../../messaging.js';
import { type Leadership } from '../common/leadership.js';
import { type GroupOffsets } from './group-offsets.js';

export interface ClientManagedOffsetsOptions {
  readonly groupOffsets: GroupOffsets;
  readonly consumers: ConsumerMessaging;
  readonly leadership: Leadership;
}

/** The limit on unannounced resets. The oldest are dropped first. */
const UNANNOUNCED_MAX = 65_536;

/**
 * Offset commits of consumers that track their own offsets, as remoting consumers do.
 *
 * Their periodic commits would undo an offset reset, so commits are ignored until the reset has
 * been announced to the consumer. Only the leader that performed the reset knows that it is
 * unannounced.
 */
export class ClientManagedOffsets {
  readonly #options: ClientManagedOffsetsOptions;
  readonly #unannounced = new Set<string>();

  constructor(options: ClientManagedOffsetsOptions) {
    this.#options = options;
  }

  wasReset(queue: GroupQueue): void {
    this.#unannounced.add(queueKey(queue));
    if (this.#unannounced.size > UNANNOUNCED_MAX)
      this.#unannounced.delete(this.#unannounced.values().next().value!);
  }

  /** Whether the queue has a reset that has not been announced to a consumer. */
  hasUnannouncedReset(queue: GroupQueue): boolean {
    return this.#unannounced.has(queueKey(queue));
  }

  /**
   * Returns the offset after an unannounced reset and marks it announced; null if there is none.
   */
  announceReset(queue: GroupQueue): number | null {
    const wasReset = this.#unannounced.size > 0 && this.#unannounced.delete(queueKey(queue));
    return wasReset ? this.#options.groupOffsets.committed(queue) : null;
  }

  /**
   * Commits an offset. Committing the current offset again writes no log entry.
   * @param mayGoBack called if the committed offset is higher; true resets it to `offset`
   * @throws MqError see `ConsumerMessaging.updateOffset`
   */
  async commit(
    queue: GroupQueue,
    offset: number,
    mayGoBack?: () => Promise<boolean>,
  ): Promise<void> {
    const { groupOffsets, consumers, leadership } = this.#options;
    leadership.requireLeader();
    const committed = groupOffsets.committed(queue);
    if (committed === offset || this.hasUnannouncedReset(queue)) return;
    if (committed === null || committed < offset) await consumers.updateOffset(queue, offset);
    else if ((await mayGoBack?.()) === true && groupOffsets.committed(queue) === committed)
      await groupOffsets.goBack(queue, offset);
  }

  /** Called when leadership ends. */
  stop(): void {
    this.#unannounced.clear();
  }
}

function queueKey({ group, topic, queueId }: GroupQueue): string {
  return `${group}/${topic}/${queueId}`;
}
