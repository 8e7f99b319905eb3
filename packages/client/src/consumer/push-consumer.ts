/*
 * The push consumer, and the entry to this folder, which also has the simple and the pull consumer.
 * A `Feed` fetches messages with long polling, the `MessageCache` applies backpressure, a
 * `WorkPool` runs the listener, and the result becomes an acknowledgment, a retry or a dead letter.
 * Invariants: a message is acknowledged only after its listener succeeded; in a FIFO group, a
 * message is settled before its successor is processed. Callers: applications and the CLI.
 */
import { errorText, type Logger, MqError } from '@raftmq/base';
import { clientType } from '@raftmq/protocol';
import { ClientCore } from '../client-core.js';
import { type ClientOptions } from '../options.js';
import { backoffMs, defaultConsumerSettings, type Subscription } from '../settings.js';
import { callFailure } from '../status-error.js';
import { AckBatcher, SETTLE_RETRY_MS } from './ack-batcher.js';
import { AssignedFeed } from './assigned-feed.js';
import { BroadcastFeed } from './broadcast-feed.js';
import { type Feed, type FeedOptions } from './feed.js';
import { liteParent, LiteSubscriptions } from './lite-subscriptions.js';
import { ListenerWatch } from './listener-watch.js';
import { MessageCache } from './message-cache.js';
import { verifyMessage } from './verify-message.js';
import { MessageView } from './message-view.js';
import { type OffsetPlace } from './offset-calls.js';
import { FileProgress, MemoryProgress } from './progress-store.js';
import { Receipts } from './receipts.js';
import { compileSubscription, type SubscriptionsInput } from './subscription.js';
import { type WorkOutcome, WorkPool } from './work-pool.js';

/**
 * Processes a message. Returning acknowledges it. Throwing causes a retry, except that {@link
 * RejectedMessage} moves it to the dead-letter queue.
 */
export type MessageListener = (message: MessageView) => Promise<void> | void;

/** Processes several messages, which succeed or fail together. */
export type MessageBatchListener = (messages: readonly MessageView[]) => Promise<void> | void;

/** Throw this from a listener to move the message to the dead-letter queue without retries. */
export class RejectedMessage extends Error {
  /** Always `RejectedMessage`. */
  override readonly name = 'RejectedMessage';

  /**
   * Creates the error.
   * @param reason stored with the dead letter; at most 512 characters are kept
   */
  constructor(reason: string) {
    super(reason);
  }
}

/** Options of a {@link PushConsumer}. */
export interface PushConsumerOptions extends ClientOptions {
  /** The consumer group. */
  readonly group: string;
  /** The topics and their filters. All members of a group should use the same subscriptions. */
  readonly subscriptions: SubscriptionsInput;
  /** Processes one message at a time. Set either this or `batchListener`. */
  readonly listener?: MessageListener;
  /** Processes messages in batches. Set either this or `listener`. */
  readonly batchListener?: MessageBatchListener;
  /** Maximum messages per batch. The consumer does not wait to fill a batch. Default: 32. */
  readonly batchSizeMax?: number;
  /**
   * With `clustering` (the default), each message goes to one member of the group. With
   * `broadcasting`, every member receives all messages and keeps its own offsets, and a failed
   * message is logged but not retried.
   */
  readonly messageModel?: 'clustering' | 'broadcasting';
  /** Broadcasting only: the file for this member's offsets. Default: offsets are not saved. */
  readonly progressFile?: string;
  /** Broadcasting only: where to start in a topic without saved offsets. Default: `last`. */
  readonly consumeFrom?: OffsetPlace;
  /** Consumes lite topics of the only topic in `subscriptions`. See {@link PushConsumer.lite}. */
  readonly liteTopics?: boolean;
  /** Maximum concurrent listener calls. Default: 20. */
  readonly concurrency?: number;
  /**
   * Milliseconds after which a listener call counts as failed and its message is retried. The call
   * itself is not interrupted. Default: 15 minutes, as in RocketMQ's remoting clients.
   */
  readonly listenerTimeoutMs?: number;
  /** Maximum messages that are received but not yet settled. Default: 1024. */
  readonly cacheMessagesMax?: number;
  /** Maximum body bytes that are received but not yet settled. Default: 64 MiB. */
  readonly cacheBytesMax?: number;
}

/** The messages of one listener call. */
interface Held {
  readonly messages: readonly MessageView[];
  /** Broadcasting only: called for each processed message. */
  readonly finished: ((message: MessageView) => void) | null;
}

const LISTENER_TIMEOUT_MS = 15 * 60_000;
/** The number of messages that are released in parallel on close. */
const RELEASE_PARALLEL = 64;

/**
 * Calls a listener for each message, and acknowledges or retries the message.
 *
 * Messages are processed concurrently. A failed message is redelivered after the group's retry
 * backoff, and moves to the dead-letter queue after its last attempt. In a FIFO group, each message
 * group is processed sequentially, and a failed message is retried locally before its successors. A
 * closed consumer cannot be restarted.
 *
 * @example
 * ```ts
 * const consumer = new PushConsumer({
 *   endpoints: '127.0.0.1:8081',
 *   group: 'billing',
 *   subscriptions: { orders: '*' },
 *   listener: (message) => console.log(message.body.toString()),
 * });
 * await consumer.start();
 * process.once('SIGTERM', () => void consumer.close());
 * ```
 */
export class PushConsumer {
  readonly #core: ClientCore;
  readonly #listener: MessageBatchListener;
  readonly #batchSizeMax: number;
  readonly #subscriptions: readonly Subscription[];
  readonly #cache: MessageCache;
  readonly #pool: WorkPool<Held>;
  readonly #receipts: Receipts;
  readonly #acks: AckBatcher;
  readonly #feed: Feed;
  readonly #logger: Logger;
  readonly #lite: LiteSubscriptions | null;
  readonly #watch: ListenerWatch;
  #unordered = 0;
  #state: 'new' | 'running' | 'draining' | 'closed' = 'new';

  /**
   * Creates a consumer. It connects on `start`.
   * @throws MqError `CONFIG_INVALID` for conflicting options, `ILLEGAL_CONSUMER_GROUP` for an empty
   * group
   */
  constructor(options: PushConsumerOptions) {
    if (options.group === '') throw new MqError('ILLEGAL_CONSUMER_GROUP', 'the group is empty');
    this.#watch = new ListenerWatch(options.listenerTimeoutMs ?? LISTENER_TIMEOUT_MS);
    this.#listener = this.#watch.over(listenerOf(options));
    this.#batchSizeMax = options.batchListener === undefined ? 1 : (options.batchSizeMax ?? 32);
    this.#subscriptions = Object.entries(options.subscriptions).map(([topic, filter]) =>
      compileSubscription(topic, filter),
    );
    const lite = options.liteTopics === true ? liteParent(options.subscriptions) : null;
    const broadcasting = options.messageModel === 'broadcasting';
    if (broadcasting && lite !== null)
      throw new MqError('CONFIG_INVALID', 'lite topics cannot be consumed by broadcasting');
    this.#core = new ClientCore(
      options,
      {
        clientType: clientTypeOf(broadcasting, lite !== null),
        group: options.group,
        topics: () => [],
        subscriptions: () => this.#subscriptions,
        longPollingMs: defaultConsumerSettings.longPollingMs,
        verify: (message, broker) =>
          verifyMessage(new MessageView(message, broker), this.#core.settings.fifo, this.#listener),
        activity: () => [
          `messages held, including capacity reserved for polls: ${this.held}`,
          ...this.#watch.lines(),
        ],
      },
      defaultConsumerSettings,
    );
    this.#logger = this.#core.options.logger.child({ group: options.group });
    const cacheMessagesMax = options.cacheMessagesMax ?? 1024;
    this.#cache = new MessageCache(cacheMessagesMax, options.cacheBytesMax ?? 64 * 1024 * 1024);
    this.#pool = new WorkPool(options.concurrency ?? 20, (held) => this.#work(held));
    this.#receipts = new Receipts(this.#core, options.group);
    this.#lite = lite === null ? null : new LiteSubscriptions(this.#core, options.group, lite);
    this.#acks = new AckBatcher(this.#receipts, (message, failure) => {
      this.#logger.warn(
        { messageId: message.messageId, error: failure.message },
        'acknowledgment rejected; the message may be redelivered',
      );
    });
    const feed: FeedOptions = {
      core: this.#core,
      group: options.group,
      subscriptions: this.#subscriptions,
      cache: this.#cache,
      cacheMessagesMax,
      logger: this.#logger,
      deliver: (...delivery) => this.#deliver(...delivery),
    };
    this.#feed = broadcasting ? broadcastFeed(feed, options) : new AssignedFeed(feed);
  }

  /** The number of unsettled messages, plus the capacity that in-flight polls have reserved. */
  get held(): number {
    return this.#cache.messages;
  }

  /**
   * The lite topic subscriptions.
   * @throws MqError `PRECONDITION_FAILED` without the option `liteTopics`
   */
  get lite(): LiteSubscriptions {
    if (this.#lite !== null) return this.#lite;
    throw new MqError(
      'PRECONDITION_FAILED',
      'this consumer does not consume lite topics; create it with the option liteTopics',
    );
  }

  /**
   * Connects and starts delivering messages to the listener.
   * @throws MqError `TOPIC_NOT_FOUND` or another error of a route query, or `CONFIG_INVALID` for an
   * invalid `progressFile`
   */
  async start(): Promise<void> {
    await this.#core.start(this.#subscriptions.map(({ topic }) => topic));
    try {
      await this.#lite?.start();
      this.#state = 'running';
      this.#watch.start();
      await this.#feed.start();
    } catch (error) {
      await this.close(0);
      throw error;
    }
  }

  /**
   * Shuts down gracefully: stops receiving, releases the messages that were not started, waits for
   * running listeners, and closes the connections. Unfinished messages are redelivered.
   * @param drainMs the maximum wait in milliseconds; default: 30,000
   */
  async close(drainMs = 30_000): Promise<void> {
    if (this.#state === 'closed' || this.#state === 'draining') return;
    this.#state = 'draining';
    this.#lite?.stop();
    const endsAt = performance.now() + drainMs;
    await this.#feed.stop();
    const left = this.#pool.stop();
    await before(this.#release(left.flatMap(({ messages }) => messages)), endsAt);
    while (this.#cache.messages > 0 && performance.now() < endsAt) {
      await before(this.#cache.changed(), endsAt);
    }
    this.#state = 'closed';
    this.#watch.stop();
    await this.#feed.close();
    this.#acks.stop();
    await this.#core.stop();
  }

  #deliver(
    queueKey: string,
    messages: readonly MessageView[],
    finished: ((message: MessageView) => void) | null,
  ): void {
    if (this.#state !== 'running') {
      void this.#release(messages);
      return;
    }
    const { fifo } = this.#core.settings;
    const max = this.#batchSizeMax;
    if (!fifo) {
      for (let at = 0; at < messages.length; at += max) {
        const held = { messages: messages.slice(at, at + max), finished };
        this.#pool.push(`${this.#unordered++}`, held);
      }
      return;
    }
    const batches = new Map<string, MessageView[]>();
    for (const message of messages) {
      const key = `${queueKey}\n${message.queueId}\n${message.messageGroup ?? ''}`;
      let batch = batches.get(key);
      if (batch === undefined) batches.set(key, (batch = []));
      batch.push(message);
      if (batch.length < max) continue;
      this.#pool.push(key, { messages: batch, finished });
      batches.delete(key);
    }
    for (const [key, batch] of batches) this.#pool.push(key, { messages: batch, finished });
  }

  /** Makes one attempt to process the messages. Never rejects. */
  async #work(held: Held): Promise<WorkOutcome> {
    const { settings } = this.#core;
    const intact = held.messages.filter((message) => !message.corrupted);
    const outcome = intact.length === 0 ? 'failed' : await this.#listen(intact);
    if (held.finished !== null) {
      for (const message of held.messages) {
        held.finished(message);
        this.#cache.remove(message.body.length);
      }
      return 'done';
    }
    if (!settings.fifo) {
      for (const message of held.messages) {
        void this.#settle(message, outcome).then(() => this.#cache.remove(message.body.length));
      }
      return 'done';
    }
    const attempt = Math.max(...held.messages.map(({ deliveryAttempt }) => deliveryAttempt));
    if (outcome === 'failed' && intact.length > 0 && attempt < settings.maxAttempts) {
      if (this.#state !== 'running') {
        await this.#release(held.messages);
        return 'done';
      }
      for (const message of held.messages) message.deliveryAttempt++;
      return { againInMs: backoffMs(settings, attempt) };
    }
    for (const message of held.messages) {
      await this.#settleInOrder(message, outcome);
      this.#cache.remove(message.body.length);
    }
    return 'done';
  }

  /** Reports the result of an attempt in a group that is not FIFO. */
  #settle(message: MessageView, outcome: WorkResult): Promise<void> {
    if (outcome === 'done' && !message.corrupted) return this.#acks.ack(message);
    if (typeof outcome === 'object' && !message.corrupted)
      return this.#untilSettled(message, () =>
        this.#receipts.deadLetter(message, 0, outcome.reason),
      );
    const pauseMs = backoffMs(this.#core.settings, message.deliveryAttempt);
    return this.#untilSettled(message, () => this.#receipts.changeInvisible(message, pauseMs));
  }

  /** Reports the final result of a message in a FIFO group. */
  #settleInOrder(message: MessageView, outcome: WorkResult): Promise<void> {
    if (outcome === 'done' && !message.corrupted) return this.#acks.ack(message);
    const reason = typeof outcome === 'object' ? outcome.reason : '';
    const { maxAttempts } = this.#core.settings;
    return this.#untilSettled(message, () =>
      this.#receipts.deadLetter(message, reason === '' ? maxAttempts : 0, reason),
    );
  }

  async #listen(messages: readonly MessageView[]): Promise<WorkResult> {
    try {
      await this.#listener(messages);
      return 'done';
    } catch (error) {
      const [{ messageId, deliveryAttempt: attempt }] = messages as [MessageView];
      this.#logger.warn(
        { messageId, count: messages.length, attempt, error: errorText(error) },
        'listener failed',
      );
      const rejected = (error as { readonly name?: unknown } | null)?.name === 'RejectedMessage';
      return rejected ? { reason: errorText(error) } : 'failed';
    }
  }

  /** Releases messages for immediate redelivery, without counting a delivery attempt. */
  async #release(messages: readonly MessageView[]): Promise<void> {
    for (let at = 0; at < messages.length; at += RELEASE_PARALLEL) {
      await Promise.all(
        messages.slice(at, at + RELEASE_PARALLEL).map(async (message) => {
          try {
            // A pulled message has no lease to release.
            if (message.receiptHandle !== '')
              await this.#receipts.changeInvisible(message, 0, true);
          } catch (error) {
            this.#logger.warn(
              { messageId: message.messageId, error: errorText(error) },
              'releasing a message failed; it becomes visible soon after the consumer has closed',
            );
          }
          this.#cache.remove(message.body.length);
        }),
      );
    }
  }

  /** Retries `settle` every second until it succeeds, the handle is invalid, or `close` ends. */
  async #untilSettled(message: MessageView, settle: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        await settle();
        return;
      } catch (error) {
        const failure = callFailure(error);
        this.#logger.warn(
          { messageId: message.messageId, error: failure.message },
          'settling a message failed',
        );
        if (failure.code === 'INVALID_RECEIPT_HANDLE' || this.#state === 'closed') return;
      }
      await new Promise((resolve) => setTimeout(resolve, SETTLE_RETRY_MS));
    }
  }
}

/** The result of a listener call. An object means that the listener rejected the messages. */
type WorkResult = 'done' | 'failed' | { readonly reason: string };

function listenerOf({ listener, batchListener }: PushConsumerOptions): MessageBatchListener {
  if (batchListener !== undefined && listener === undefined) return batchListener;
  if (listener !== undefined && batchListener === undefined)
    return (messages) => listener(messages[0]!);
  throw new MqError('CONFIG_INVALID', 'set exactly one of listener and batchListener');
}

function clientTypeOf(broadcasting: boolean, lite: boolean): number {
  if (broadcasting) return clientType.PULL_CONSUMER;
  return lite ? clientType.LITE_PUSH_CONSUMER : clientType.PUSH_CONSUMER;
}

/** Waits for the promise until a time on the monotonic clock. */
async function before(promise: Promise<void>, endsAtMs: number): Promise<void> {
  const leftMs = endsAtMs - performance.now();
  if (leftMs <= 0) return;
  let timer: NodeJS.Timeout | undefined;
  await Promise.race([
    promise,
    new Promise<void>((resolve) => {
      timer = setTimeout(resolve, leftMs);
    }),
  ]);
  clearTimeout(timer);
}

function broadcastFeed(feed: FeedOptions, options: PushConsumerOptions): BroadcastFeed {
  const { group, progressFile, consumeFrom = 'last' } = options;
  const progress =
    progressFile === undefined ? new MemoryProgress() : new FileProgress(progressFile, group);
  return new BroadcastFeed({ ...feed, progress, consumeFrom });
}
