import { type ConsumerMessaging, type GroupQueue } from '../../messaging.js';
import { type Leadership } from '../common/leadership.js';
import { type GroupOffsets } from './group-offsets.js';

export interface KeptOffsetsOptions {
  readonly groupOffsets: GroupOffsets;
  readonly consumers: ConsumerMessaging;
  readonly leadership: Leadership;
}

/** The limit on unannounced resets. The oldest are dropped first. */
const UNHEARD_MAX = 65_536;

/**
 * Offset commits of consumers that track their own offsets, as remoting consumers do.
 *
 * Their periodic commits would undo an offset reset, so commits are ignored until the reset has
 * been announced to the consumer. Only the leader that performed the reset knows that it is
 * unannounced.
 */
export class KeptOffsets {
  readonly #options: KeptOffsetsOptions;
  readonly #unheard = new Set<string>();

  constructor(options: KeptOffsetsOptions) {
    this.#options = options;
  }

  wasReset(queue: GroupQueue): void {
    this.#unheard.add(queueKey(queue));
    if (this.#unheard.size > UNHEARD_MAX)
      this.#unheard.delete(this.#unheard.values().next().value!);
  }

  /** Whether the queue has a reset that has not been announced to a consumer. */
  isUnheard(queue: GroupQueue): boolean {
    return this.#unheard.has(queueKey(queue));
  }

  /**
   * Returns the offset after an unannounced reset and marks it announced; null if there is none.
   */
  hearReset(queue: GroupQueue): number | null {
    const wasReset = this.#unheard.size > 0 && this.#unheard.delete(queueKey(queue));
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
    leadership.need();
    const committed = groupOffsets.committed(queue);
    if (committed === offset || this.isUnheard(queue)) return;
    if (committed === null || committed < offset) await consumers.updateOffset(queue, offset);
    else if ((await mayGoBack?.()) === true && groupOffsets.committed(queue) === committed)
      await groupOffsets.goBack(queue, offset);
  }

  /** Called when leadership ends. */
  stop(): void {
    this.#unheard.clear();
  }
}

function queueKey({ group, topic, queueId }: GroupQueue): string {
  return `${group}/${topic}/${queueId}`;
}
