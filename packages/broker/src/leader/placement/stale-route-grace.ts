import { type SchedulingClock } from '@raftmq/base';
import { type BrokerGroupState, type SentMessage } from '../../messaging.js';

/** Remoting clients refresh their routes every 30 s. */
export const GRACE_MS = 35_000;

/**
 * The grace period for producers with stale routes when a broker group is decommissioned.
 *
 * A send to a queue chosen by the producer cannot be forwarded to another broker group, and a
 * rejected one-way send is lost. The broker group therefore accepts such sends until their
 * producers have refreshed their routes. The period is not replicated: a new leader starts it
 * again.
 */
export class StaleRouteGrace {
  readonly #clock: SchedulingClock;
  #hasSenders = false;
  #untilMs = -Infinity;

  constructor(clock: SchedulingClock) {
    this.#clock = clock;
  }

  /** Time left in the grace period. */
  get leftMs(): number {
    return Math.max(0, this.#untilMs - this.#clock.monotonicMs());
  }

  /** Called for every send, to learn whether any producer chooses its own queues. */
  recordSend({ chosenQueueId }: Pick<SentMessage, 'chosenQueueId'>): void {
    this.#hasSenders ||= chosenQueueId !== undefined;
  }

  /** Whether the producer chose the message's queue and the grace period is still running. */
  allows({ chosenQueueId }: Pick<SentMessage, 'chosenQueueId'>): boolean {
    return chosenQueueId !== undefined && this.leftMs > 0;
  }

  /** Starts the grace period, if any producer needs it. Call just before the routes change. */
  begin(): void {
    if (this.#hasSenders) this.#untilMs = this.#clock.monotonicMs() + GRACE_MS;
  }

  /**
   * Called when this replica begins to lead a broker group that has topics. It cannot know which
   * producers used the previous leader, nor how much of the period is left.
   */
  takeOver(brokerGroupState: BrokerGroupState): void {
    this.#hasSenders = true;
    if (brokerGroupState === 'decommissioning') this.begin();
  }

  end(): void {
    this.#untilMs = -Infinity;
  }
}
