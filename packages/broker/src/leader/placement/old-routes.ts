import { type Clock } from '@raftmq/base';
import { type SentMessage } from '../../messaging.js';

/** Classic clients ask for routes every 30 s. */
const GRACE_MS = 35_000;

/**
 * A send to a queue that its sender chose cannot be passed on to another broker group, and one without an answer is lost when it is
 * refused. So a broker group that begins to retire takes such sends until their senders have new routes. Only in the memory of the
 * leader: the next one refuses them at once.
 */
export class OldRoutes {
  readonly #clock: Clock;
  #hasSenders = false;
  #untilMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How long they are still taken. */
  get leftMs(): number {
    return Math.max(0, this.#untilMs - this.#clock.monotonicMs());
  }

  /** Hears of every send. */
  note({ chosenQueueId }: SentMessage): void {
    this.#hasSenders ||= chosenQueueId !== undefined;
  }

  /** Whether this is such a message, and in time. */
  lets({ chosenQueueId }: Pick<SentMessage, 'chosenQueueId'>): boolean {
    return chosenQueueId !== undefined && this.leftMs > 0;
  }

  /** Routes are about to change. */
  begin(): void {
    if (this.#hasSenders) this.#untilMs = this.#clock.monotonicMs() + GRACE_MS;
  }

  end(): void {
    this.#untilMs = -Infinity;
  }
}
