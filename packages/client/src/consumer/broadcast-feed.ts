import { setTimeout as pause } from 'node:timers/promises';
import { errorText, isMqError } from '@raftmq/base';
import { type Subscription } from '../settings.js';
import { type Feed, type FeedOptions } from './feed.js';
import { type MessageView } from './message-view.js';
import {
  OffsetCalls,
  type OffsetPlace,
  placeAfter,
  type PullQueue,
  queueKey,
  type ReadPlace,
} from './offset-calls.js';
import { type ProgressStore } from './progress-store.js';

export interface BroadcastOptions extends FeedOptions {
  readonly progress: ProgressStore;
  /** Where to start in a topic that has no saved offsets. */
  readonly consumeFrom: OffsetPlace;
}

const SCAN_MS = 5_000;
const SAVE_MS = 5_000;
const ERROR_PAUSE_MS = 1_000;

/**
 * Broadcasting mode: pulls all queues of the subscribed topics, so every member of the group
 * receives every message. Offsets are stored by the client, not by the server.
 */
export class BroadcastFeed implements Feed {
  readonly #options: BroadcastOptions;
  readonly #calls: OffsetCalls;
  readonly #queues = new Map<string, QueueFeed>();
  readonly #pulling = new Set<Promise<void>>();
  readonly #stop = new AbortController();
  #saved: ReadonlyMap<string, number> = new Map();
  /** A queue that is added to one of these topics is read from its first message. */
  readonly #topicsSeen = new Set<string>();
  /** Where to start in a topic that is not in `#topicsSeen`. */
  #place: OffsetPlace;
  #timers: NodeJS.Timeout[] = [];

  constructor(options: BroadcastOptions) {
    this.#options = options;
    this.#place = options.consumeFrom;
    this.#calls = new OffsetCalls(options.core, options.group);
  }

  /** @throws MqError CONFIG_INVALID if the saved offsets cannot be read */
  async start(): Promise<void> {
    this.#saved = await this.#options.progress.load();
    for (const { topic } of this.#options.subscriptions) {
      if ([...this.#saved.keys()].some((key) => key.startsWith(`${topic}/`)))
        this.#topicsSeen.add(topic);
    }
    const startedMs = Date.now();
    await this.#scan();
    if (this.#stop.signal.aborted) return;
    // A broker group that did not respond may receive messages before the next attempt.
    if (this.#place === 'last') this.#place = { timestampMs: startedMs };
    this.#timers = [
      setInterval(() => void this.#scan(), SCAN_MS).unref(),
      setInterval(() => void this.#save(), SAVE_MS).unref(),
    ];
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    for (const timer of this.#timers) clearInterval(timer);
    this.#options.cache.wakeAll();
    await Promise.all(this.#pulling);
  }

  close(): Promise<void> {
    return this.#save();
  }

  async #scan(): Promise<void> {
    await Promise.all(
      this.#options.subscriptions.map(async (subscription) => {
        const { topic } = subscription;
        try {
          const queues = await this.#calls.queues(topic);
          const place = this.#topicsSeen.has(topic) ? 'first' : this.#place;
          await Promise.all(queues.map((queue) => this.#begin(queue, subscription, place)));
          this.#topicsSeen.add(topic);
        } catch (error) {
          this.#options.logger.warn(
            { topic, error: errorText(error) },
            'queue list refresh failed',
          );
        }
      }),
    );
  }

  /** Starts pulling a queue, unless it is already being pulled. */
  async #begin(queue: PullQueue, subscription: Subscription, place: OffsetPlace): Promise<void> {
    const key = queueKey(queue);
    if (this.#queues.has(key)) return;
    const offset = this.#saved.get(key) ?? (await this.#calls.query(queue, place));
    if (this.#queues.has(key) || this.#stop.signal.aborted) return;
    const feed = new QueueFeed(
      queue,
      subscription,
      offset,
      this.#options,
      this.#calls,
      this.#stop.signal,
      () => Math.max(1, Math.floor(this.#options.cacheMessagesMax / this.#queues.size)),
    );
    this.#queues.set(key, feed);
    const pulling = feed.run().finally(() => this.#pulling.delete(pulling));
    this.#pulling.add(pulling);
  }

  async #save(): Promise<void> {
    const offsets = new Map(this.#saved);
    let changed = false;
    for (const [key, { consumedOffset }] of this.#queues) {
      changed ||= offsets.get(key) !== consumedOffset;
      offsets.set(key, consumedOffset);
    }
    if (!changed) return;
    try {
      await this.#options.progress.save(offsets);
      this.#saved = offsets;
    } catch (error) {
      this.#options.logger.error({ error: errorText(error) }, 'saving offsets failed');
    }
  }
}

/** One queue of a broadcasting consumer. */
class QueueFeed {
  readonly #key: string;
  readonly #queue: PullQueue;
  readonly #subscription: Subscription;
  readonly #options: BroadcastOptions;
  readonly #calls: OffsetCalls;
  readonly #signal: AbortSignal;
  readonly #batchMax: () => number;
  /** The offsets that are delivered but not yet processed, in ascending order. */
  #open = new Set<number>();
  #place: ReadPlace;

  constructor(
    queue: PullQueue,
    subscription: Subscription,
    offset: number,
    options: BroadcastOptions,
    calls: OffsetCalls,
    signal: AbortSignal,
    batchMax: () => number,
  ) {
    this.#key = queueKey(queue);
    this.#queue = queue;
    this.#subscription = subscription;
    this.#place = { offset, storedMs: 0 };
    this.#options = options;
    this.#calls = calls;
    this.#signal = signal;
    this.#batchMax = batchMax;
  }

  /** All messages below this offset are consumed. */
  get consumedOffset(): number {
    for (const offset of this.#open) return offset;
    return this.#place.offset;
  }

  async run(): Promise<void> {
    const { core, cache, logger } = this.#options;
    while (!this.#signal.aborted) {
      const batch = Math.min(cache.capacity, core.settings.receiveBatchSize, this.#batchMax());
      if (batch === 0) {
        await cache.changed();
        continue;
      }
      cache.reserve(batch);
      let messages: readonly MessageView[] = [];
      let failed = false;
      try {
        messages = await this.#pull(batch);
      } catch (error) {
        failed = true;
        if (isMqError(error) && error.code === 'TOPIC_NOT_FOUND') this.#resetAfterTopicDeletion();
        if (!this.#signal.aborted)
          logger.warn({ queue: this.#key, error: errorText(error) }, 'pull failed');
      }
      let bytes = 0;
      for (const message of messages) bytes += message.body.length;
      cache.settle(batch, messages.length, bytes);
      const open = this.#open;
      if (messages.length > 0)
        this.#options.deliver(this.#key, messages, ({ queueOffset }) => {
          open.delete(queueOffset);
        });
      if (failed) {
        await pause(ERROR_PAUSE_MS, undefined, { signal: this.#signal }).catch(() => undefined);
      }
    }
  }

  /** Resets the offsets after the topic was deleted: a recreated topic starts at offset 0. */
  #resetAfterTopicDeletion(): void {
    this.#place = { offset: 0, storedMs: 0 };
    this.#open = new Set();
  }

  async #pull(batch: number): Promise<readonly MessageView[]> {
    const { core, logger } = this.#options;
    const pulled = await this.#calls.pull(
      this.#queue,
      this.#subscription,
      this.#place,
      batch,
      core.settings.longPollingMs,
      this.#signal,
    );
    const { messages, nextOffset, misplaced } = pulled;
    if (misplaced !== null) {
      logger.warn(
        { queue: this.#key, offset: this.#place.offset, nextOffset, misplaced },
        'offset out of range; continuing at the first unread message',
      );
    }
    this.#place = placeAfter(this.#place, pulled);
    for (const { queueOffset } of messages) this.#open.add(queueOffset);
    return messages;
  }
}
