import { type ConsumerMessaging, type GroupQueue } from '../../messaging.js';
import { type Leadership } from '../common/leadership.js';
import { type GroupOffsets } from './group-offsets.js';

export interface KeptOffsetsOptions {
  readonly groupOffsets: GroupOffsets;
  readonly consumers: ConsumerMessaging;
  readonly leadership: Leadership;
}

/** Resets that no member has heard of; the oldest are forgotten. */
const UNHEARD_MAX = 65_536;

/**
 * For members that keep their offset themselves and commit it now and then, as classic consumers do. Such a commit would undo
 * a reset, so none counts until the member has heard of it. Only the leader that made the reset knows that it is unheard.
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

  /** Whether there was a reset that no member has heard of. */
  isUnheard(queue: GroupQueue): boolean {
    return this.#unheard.has(queueKey(queue));
  }

  /** Where a reset has put the group, once; null when there was none. */
  hearReset(queue: GroupQueue): number | null {
    const wasReset = this.#unheard.size > 0 && this.#unheard.delete(queueKey(queue));
    return wasReset ? this.#options.groupOffsets.committed(queue) : null;
  }

  /**
   * The same offset again costs no entry of the log.
   * @param mayGoBack asked when the group is further already
   * @throws MqError as `ConsumerMessaging.updateOffset`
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

  /** The term has ended. */
  stop(): void {
    this.#unheard.clear();
  }
}

function queueKey({ group, topic, queueId }: GroupQueue): string {
  return `${group}/${topic}/${queueId}`;
}
