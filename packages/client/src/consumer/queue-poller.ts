import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { errorText, isMqError } from '@raftmq/base';
import { encodeReceiveMessageRequest, statusCode } from '@raftmq/protocol';
import { type BrokerTarget } from '../route-cache.js';
import { type Subscription } from '../settings.js';
import { isOk, statusToError } from '../status-error.js';
import { type FeedOptions } from './feed.js';
import { MessageView } from './message-view.js';

/** One queue that the server assigned to this consumer. */
export interface AssignedQueue {
  readonly key: string;
  readonly broker: BrokerTarget;
  readonly queueId: number;
  readonly subscription: Subscription;
}

const BUSY_PAUSE_MS = 50;
const ERROR_PAUSE_MS = 1_000;

/** Long-polls one queue while it is assigned, and delivers its messages. */
export class QueuePoller {
  #queue: AssignedQueue;
  readonly #options: FeedOptions;
  readonly #batchMax: () => number;
  /** Aborts the current poll or backoff. */
  #interrupt = new AbortController();
  #isAssigned = true;
  /** Reused until a poll returns messages, so that the server can resend a lost response. */
  #attemptId: string = randomUUID();

  /** @param batchMax the maximum per poll, so that waiting polls leave capacity for the others */
  constructor(queue: AssignedQueue, options: FeedOptions, batchMax: () => number) {
    this.#queue = queue;
    this.#options = options;
    this.#batchMax = batchMax;
  }

  get queue(): AssignedQueue {
    return this.#queue;
  }

  /** Polls until `finish` or `stop`. */
  async run(): Promise<void> {
    const { core, cache, logger, deliver } = this.#options;
    while (this.#isAssigned) {
      const { signal } = this.#interrupt;
      const { receiveBatchSize } = core.settings;
      const batch = Math.min(cache.capacity, receiveBatchSize, this.#batchMax());
      if (batch === 0) {
        await cache.changed();
        continue;
      }
      cache.reserve(batch);
      let messages: readonly MessageView[] = [];
      let pauseMs = 0;
      try {
        messages = await this.#poll(batch);
      } catch (error) {
        pauseMs =
          isMqError(error) && error.code === 'TOO_MANY_REQUESTS' ? BUSY_PAUSE_MS : ERROR_PAUSE_MS;
        if (!signal.aborted) {
          logger.warn({ queue: this.queue.key, error: errorText(error) }, 'poll failed');
          core.routes.refresh(this.queue.subscription.topic);
        }
      }
      let bytes = 0;
      for (const message of messages) bytes += message.body.length;
      cache.settle(batch, messages.length, bytes);
      if (messages.length > 0) {
        this.#attemptId = randomUUID();
        deliver(this.queue.key, messages, null);
      }
      if (pauseMs > 0) await pause(pauseMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /**
   * Continues at new addresses with the same attempt ID, which is how the broker learns that a
   * response was discarded.
   */
  follow(queue: AssignedQueue): void {
    if (queue.broker.addresses.join() === this.#queue.broker.addresses.join()) return;
    this.#queue = queue;
    this.#interrupt.abort();
    this.#interrupt = new AbortController();
  }

  /**
   * Stops after the current poll. That poll is not aborted, because the broker reserves its
   * messages for this consumer.
   */
  finish(): void {
    this.#isAssigned = false;
    this.#options.cache.wakeAll();
  }

  /** Aborts the current poll. Its messages become visible again after the consumer has left. */
  stop(): void {
    this.finish();
    this.#interrupt.abort();
  }

  async #poll(batch: number): Promise<readonly MessageView[]> {
    const { core, group } = this.#options;
    const { broker, queueId, subscription } = this.queue;
    const pollMs = core.settings.longPollingMs;
    const request = encodeReceiveMessageRequest({
      group: core.resource(group),
      topic: core.resource(subscription.topic),
      brokerName: broker.name,
      queueId,
      filterType: subscription.filterType,
      filterExpression: subscription.expression,
      batchSize: batch,
      invisibleMs: null,
      autoRenew: true,
      longPollingMs: pollMs,
      attemptId: this.#attemptId,
    });
    const { addresses } = broker;
    const response = await core.rpc.receive(addresses, request, pollMs, this.#interrupt.signal);
    if (response.status.code === statusCode.MESSAGE_NOT_FOUND) return [];
    if (!isOk(response.status)) throw statusToError(response.status);
    return response.messages.map((message) => new MessageView(message, broker));
  }
}
