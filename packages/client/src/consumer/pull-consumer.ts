import { errorText, isMqError, type Logger, MqError } from '@raftmq/base';
import { clientType, decodeReason } from '@raftmq/protocol';
import { ClientCore } from '../client-core.js';
import { type ClientOptions } from '../options.js';
import { defaultConsumerSettings, type Subscription } from '../settings.js';
import { type MessageView } from './message-view.js';
import {
  OffsetCalls,
  type OffsetPlace,
  placeAfter,
  type PulledMessages,
  type PullQueue,
  queueKey,
} from './offset-calls.js';
import { type Assigned, resetAfterTopicDeletion, newAssigned } from './read-queue.js';
import { compileSubscription, type FilterInput } from './subscription.js';

/** Options of a {@link PullConsumer}. */
export interface PullConsumerOptions extends ClientOptions {
  /** The consumer group under which offsets are committed. */
  readonly group: string;
  /** Where to start in a queue that has no committed offset. Default: `first`. */
  readonly consumeFrom?: OffsetPlace;
  /**
   * Commits the messages that `poll` returned on the next `poll` and on `close`. Default: false.
   */
  readonly autoCommit?: boolean;
  /** Maximum messages per pull request, at most 1024. Default: 32. */
  readonly batchSize?: number;
  /** Prefetching pauses when this many body bytes are buffered. Default: 64 MiB. */
  readonly prefetchBytesMax?: number;
}

const LONG_POLL_MS = 20_000;
const ERROR_PAUSE_MS = 1_000;
const BUSY_PAUSE_MS = 50;

/**
 * Reads manually assigned queues by offset. There are no leases and no rebalancing: two consumers
 * that are assigned the same queue both receive its messages. Do not call `poll` concurrently. A
 * closed consumer cannot be restarted.
 *
 * @example
 * ```ts
 * const consumer = new PullConsumer({ endpoints: '127.0.0.1:8081', group: 'audit' });
 * await consumer.start();
 * consumer.assign(await consumer.queues('orders'));
 * for (const message of await consumer.poll(5_000)) console.log(message.body.toString());
 * await consumer.commit();
 * await consumer.close();
 * ```
 */
export class PullConsumer {
  readonly #core: ClientCore;
  readonly #calls: OffsetCalls;
  readonly #logger: Logger;
  readonly #consumeFrom: OffsetPlace;
  readonly #autoCommit: boolean;
  readonly #batchSize: number;
  readonly #prefetchBytesMax: number;
  readonly #assigned = new Map<string, Assigned>();
  #bufferedBytes = 0;
  #turn = 0;
  #wake: () => void = () => undefined;

  /**
   * Creates a consumer. Call `start` before any other method.
   * @throws MqError `CONFIG_INVALID` for malformed endpoints, `ILLEGAL_CONSUMER_GROUP` for an empty
   * group
   */
  constructor(options: PullConsumerOptions) {
    if (options.group === '') throw new MqError('ILLEGAL_CONSUMER_GROUP', 'the group is empty');
    this.#consumeFrom = options.consumeFrom ?? 'first';
    this.#autoCommit = options.autoCommit ?? false;
    this.#batchSize = options.batchSize ?? 32;
    this.#prefetchBytesMax = options.prefetchBytesMax ?? 64 * 1024 * 1024;
    this.#core = new ClientCore(
      options,
      {
        clientType: clientType.PULL_CONSUMER,
        group: options.group,
        topics: () => [],
        subscriptions: () => this.#subscriptions(),
        longPollingMs: LONG_POLL_MS,
      },
      defaultConsumerSettings,
    );
    this.#calls = new OffsetCalls(this.#core, options.group);
    this.#logger = this.#core.options.logger.child({ group: options.group });
  }

  /**
   * Starts the consumer.
   * @throws MqError `PRECONDITION_FAILED` if it was already started
   */
  start(): Promise<void> {
    return this.#core.start([]);
  }

  /**
   * Returns the readable queues of a topic, in a stable order.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  queues(topic: string): Promise<readonly PullQueue[]> {
    this.#core.checkRunning();
    return this.#calls.queues(topic);
  }

  /**
   * Replaces the assignment. A queue that was already assigned keeps its position. A new queue
   * starts at the group's committed offset, or at `consumeFrom` if there is none.
   * @param filter applies to all these queues; changing it discards prefetched messages
   */
  assign(queues: readonly PullQueue[], filter: FilterInput = '*'): void {
    this.#core.checkRunning();
    const wanted = new Map(queues.map((queue) => [queueKey(queue), queue]));
    for (const [key, assigned] of this.#assigned) {
      if (wanted.has(key)) continue;
      this.#forgetFetched(assigned);
      this.#assigned.delete(key);
    }
    for (const [key, queue] of wanted) {
      const subscription = compileSubscription(queue.topic, filter);
      const known = this.#assigned.get(key);
      const same = known?.subscription;
      if (
        same?.filterType === subscription.filterType &&
        same.expression === subscription.expression
      ) {
        continue;
      }
      if (known !== undefined) this.#forgetFetched(known);
      this.#assigned.set(key, newAssigned(queue, subscription, known));
    }
    this.#core.syncSettings();
    this.#wake();
  }

  /** The assigned queues. */
  get assignment(): readonly PullQueue[] {
    return [...this.#assigned.values()].map(({ queue }) => queue);
  }

  /**
   * Sets the offset from which the next `poll` reads a queue.
   * @throws MqError `PRECONDITION_FAILED` if the queue is not assigned, `ILLEGAL_OFFSET` if the
   * offset is not a non-negative integer
   */
  seek(queue: PullQueue, offset: number): void {
    if (!Number.isSafeInteger(offset) || offset < 0)
      throw new MqError(
        'ILLEGAL_OFFSET',
        `${offset} is not a valid offset; use an integer of at least 0`,
      );
    const assigned = this.#known(queue);
    this.#forgetFetched(assigned);
    assigned.position = offset;
    assigned.next = { ...assigned.next, offset };
    this.#wake();
  }

  /** Seeks to the start of an assigned queue, to its end, or to a time. */
  async seekTo(queue: PullQueue, place: OffsetPlace): Promise<void> {
    this.#known(queue);
    this.seek(queue, await this.#calls.query(queue, place));
  }

  /** Returns the offset from which the next `poll` reads an assigned queue. */
  async position(queue: PullQueue): Promise<number> {
    const assigned = this.#known(queue);
    if (assigned.position < 0) await this.#locate(assigned);
    return assigned.position;
  }

  /**
   * Returns the next messages of the assigned queues, in order within each queue.
   * @param timeoutMs how long to wait for a message, in milliseconds
   * @param messagesMax the maximum number of messages; default: 1024
   * @returns the messages, or an empty array on timeout
   * @throws MqError if a queue could not be read; a later call retries that queue
   */
  async poll(timeoutMs: number, messagesMax = 1_024): Promise<readonly MessageView[]> {
    this.#core.checkRunning();
    if (this.#autoCommit)
      await this.commit().catch((error: unknown) => {
        // After this refusal, the consumer has already returned to a valid offset.
        if (!isMqError(error) || decodeReason(error).reason !== 'lost-offset') throw error;
      });
    const endsAtMs = performance.now() + timeoutMs;
    for (;;) {
      const failed = [...this.#assigned.values()].find(({ failure }) => failure !== null);
      const messages = this.#take(messagesMax);
      if (messages.length > 0) {
        this.#fetchAll();
        return messages;
      }
      if (failed !== undefined) {
        const { failure } = failed;
        failed.failure = null;
        throw failure!;
      }
      const leftMs = endsAtMs - performance.now();
      if (leftMs <= 0 || !this.#core.running) return [];
      const changed = new Promise<void>((resolve) => (this.#wake = resolve));
      const pausedMs = this.#fetchAll();
      await before(changed, Math.min(leftMs, pausedMs));
    }
  }

  /**
   * Commits the current positions, so the messages that `poll` returned count as consumed. If the
   * group's offset was reset to an earlier one, the consumer seeks there instead of committing.
   * @param queues default: all assigned queues
   * @throws MqError of the first queue that failed, after all queues were attempted;
   * `ILLEGAL_OFFSET` if the position predates a reset, a recreation, a promotion or a restore, in
   * which case the consumer returns to the group's offset
   */
  async commit(queues: readonly PullQueue[] = this.assignment): Promise<void> {
    this.#core.checkRunning();
    const outcomes = await Promise.allSettled(
      queues.map(async (queue) => {
        const assigned = this.#known(queue);
        const { position } = assigned;
        if (position < 0 || position === assigned.committed) return;
        const group = (await this.#calls.committed(queue)) ?? Infinity;
        if (group < assigned.committed) {
          // An operator reset the offset. Follow the reset instead of overwriting it.
          assigned.committed = group;
          if (this.#assigned.get(queueKey(queue)) === assigned) this.seek(queue, group);
          return;
        }
        await this.#calls.update(queue, position).catch(async (error: unknown) => {
          if (isMqError(error) && decodeReason(error).reason === 'lost-offset')
            await (group === Infinity ? this.seekTo(queue, 'first') : this.seek(queue, group));
          throw error;
        });
        assigned.committed = position;
      }),
    );
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  }

  /** Returns the group's committed offset for a queue, or null if there is none. */
  committed(queue: PullQueue): Promise<number | null> {
    this.#core.checkRunning();
    return this.#calls.committed(queue);
  }

  /**
   * Returns, for each queue, the offset of the first message stored at or after a time in Unix
   * milliseconds, or the end of the queue if there is none.
   */
  async offsetsForTimes(
    times: ReadonlyMap<PullQueue, number>,
  ): Promise<ReadonlyMap<PullQueue, number>> {
    this.#core.checkRunning();
    const found = await Promise.all(
      [...times].map(
        async ([queue, timestampMs]) =>
          [queue, await this.#calls.query(queue, { timestampMs })] as const,
      ),
    );
    return new Map(found);
  }

  /** Returns the offset of the start of a queue, of its end, or of a time, without seeking. */
  offsetOf(queue: PullQueue, place: OffsetPlace): Promise<number> {
    this.#core.checkRunning();
    return this.#calls.query(queue, place);
  }

  /** Cancels waiting pulls, commits if `autoCommit` is set, and closes the connections. */
  async close(): Promise<void> {
    for (const assigned of this.#assigned.values()) this.#forgetFetched(assigned);
    if (this.#autoCommit && this.#core.running) {
      await this.commit().catch((error: unknown) => {
        this.#logger.warn({ error: errorText(error) }, 'final offset commit failed');
      });
    }
    await this.#core.stop();
    this.#wake();
  }

  #subscriptions(): readonly Subscription[] {
    return [
      ...new Map(
        [...this.#assigned.values()].map(({ subscription }) => [subscription.topic, subscription]),
      ).values(),
    ];
  }

  #known(queue: PullQueue): Assigned {
    this.#core.checkRunning();
    const assigned = this.#assigned.get(queueKey(queue));
    if (assigned !== undefined) return assigned;
    throw new MqError('PRECONDITION_FAILED', `queue ${queueKey(queue)} is not assigned`);
  }

  /** Takes buffered messages queue by queue. Each call starts at the next queue, for fairness. */
  #take(messagesMax: number): MessageView[] {
    const all = [...this.#assigned.values()];
    const taken: MessageView[] = [];
    const first = this.#turn++;
    for (let i = 0; i < all.length && taken.length < messagesMax; i++) {
      const assigned = all[(first + i) % all.length]!;
      const part = assigned.buffer.splice(0, messagesMax - taken.length);
      for (const message of part) {
        this.#bufferedBytes -= message.body.length;
        taken.push(message);
      }
      // Once the buffer is empty, the position also moves past messages that the filter skipped.
      if (part.length > 0)
        assigned.position =
          assigned.buffer.length > 0 ? assigned.buffer[0]!.queueOffset : assigned.next.offset;
    }
    return taken;
  }

  /**
   * Starts a pull for each queue with an empty buffer.
   * @returns milliseconds until the first paused queue may be pulled again
   */
  #fetchAll(): number {
    let pausedMs = Infinity;
    const nowMs = performance.now();
    for (const assigned of this.#assigned.values()) {
      if (assigned.fetching !== null || assigned.buffer.length > 0) continue;
      if (this.#bufferedBytes >= this.#prefetchBytesMax) break;
      if (assigned.pauseUntilMs > nowMs)
        pausedMs = Math.min(pausedMs, assigned.pauseUntilMs - nowMs);
      else void this.#fetch(assigned);
    }
    return pausedMs;
  }

  async #fetch(assigned: Assigned): Promise<void> {
    const controller = new AbortController();
    assigned.fetching = controller;
    try {
      if (assigned.position < 0) await this.#locate(assigned);
      if (controller.signal.aborted) return;
      const pulled = await this.#calls.pull(
        assigned.queue,
        assigned.subscription,
        assigned.next,
        this.#batchSize,
        LONG_POLL_MS,
        controller.signal,
      );
      if (!controller.signal.aborted) this.#fetched(assigned, pulled);
    } catch (error) {
      if (controller.signal.aborted) return;
      if (isMqError(error) && error.code === 'TOPIC_NOT_FOUND') resetAfterTopicDeletion(assigned);
      assigned.failure = isMqError(error)
        ? error
        : new MqError('INTERNAL_ERROR', errorText(error), { cause: error });
      const busy = isMqError(error) && error.code === 'TOO_MANY_REQUESTS';
      assigned.pauseUntilMs = performance.now() + (busy ? BUSY_PAUSE_MS : ERROR_PAUSE_MS);
    } finally {
      if (assigned.fetching === controller) assigned.fetching = null;
      this.#wake();
    }
  }

  #fetched(assigned: Assigned, pulled: PulledMessages): void {
    const { messages, nextOffset, misplaced } = pulled;
    if (misplaced !== null) {
      assigned.committed = -1;
      this.#logger.warn(
        { queue: queueKey(assigned.queue), offset: assigned.next.offset, nextOffset, misplaced },
        'offset out of range; continuing at the first unread message',
      );
    }
    assigned.next = placeAfter(assigned.next, pulled);
    assigned.buffer.push(...messages);
    for (const message of messages) this.#bufferedBytes += message.body.length;
    if (assigned.buffer.length === 0) assigned.position = nextOffset;
  }

  async #locate(assigned: Assigned): Promise<void> {
    const committed = await this.#calls.committed(assigned.queue);
    const position = committed ?? (await this.#calls.query(assigned.queue, this.#consumeFrom));
    if (assigned.position >= 0) return;
    assigned.position = position;
    assigned.next = { ...assigned.next, offset: position };
    assigned.committed = committed ?? -1;
  }

  #forgetFetched(assigned: Assigned): void {
    assigned.fetching?.abort();
    assigned.fetching = null;
    for (const message of assigned.buffer) this.#bufferedBytes -= message.body.length;
    assigned.buffer = [];
    assigned.next = { ...assigned.next, offset: assigned.position };
    assigned.failure = null;
    assigned.pauseUntilMs = 0;
  }
}

/** Waits for the promise, for at most `timeoutMs`. */
async function before(promise: Promise<void>, timeoutMs: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  await Promise.race([
    promise,
    new Promise<void>((resolve) => {
      timer = setTimeout(resolve, timeoutMs);
    }),
  ]);
  clearTimeout(timer);
}
