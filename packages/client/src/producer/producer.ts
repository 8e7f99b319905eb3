/*
 * The producer. A send passes the backpressure limits, waits in a `BatchQueue` for batching, and is then
 * sent and retried by the `SendDispatcher`. Invariants: a message group has at most one request in
 * flight, so its order is kept; a retry keeps the message ID, so the broker can deduplicate it.
 * Callers: applications, the CLI and the chaos runner.
 */
import { hostname } from 'node:os';
import { isMqError, MqError } from '@raftmq/base';
import { clientType, messageType, type OutgoingMessage } from '@raftmq/protocol';
import { ClientCore } from '../client-core.js';
import { MessageIdGenerator } from '../ids.js';
import { type ClientOptions } from '../options.js';
import { defaultProducerSettings } from '../settings.js';
import { delayLevels, type DelayLevels } from './delivery-time.js';
import { SendDispatcher, type SendOutcome } from './dispatcher.js';
import { type BatchLimits, BatchQueue, type SendUnit } from './batch-queue.js';
import { type MessageInput, type SendReceipt, toOutgoing } from './message.js';
import { recallMessage } from './recall.js';
import {
  type Transaction,
  type TransactionChecker,
  TransactionEnder,
  type TransactionOptions,
} from './transaction.js';

/** Options of a {@link Producer}. */
export interface ProducerOptions extends ClientOptions {
  /** Topics whose routes `start` fetches. Other routes are fetched on the first send. */
  readonly topics?: readonly string[];
  /** Maximum attempts per message, including the first. Default: 5. */
  readonly attemptsMax?: number;
  /**
   * How long a message waits for others to batch with, in milliseconds. Default: 0, which means
   * until the end of the current event loop turn.
   */
  readonly lingerMs?: number;
  /** Maximum messages per request; 1 turns automatic batching off. Default: 32. */
  readonly batchMessagesMax?: number;
  /** Maximum bytes per request. A larger message is sent alone. Default: 1 MiB. */
  readonly batchBytesMax?: number;
  /** Maximum requests in flight per topic. For a message group it is always 1. Default: 16. */
  readonly inFlightMax?: number;
  /**
   * Also batches the messages of a message group. This is safe with RaftMQ, but not with RocketMQ's
   * proxy, which spreads batches over queues. Default: false.
   */
  readonly batchFifo?: boolean;
  /**
   * Maximum messages that are queued or in flight. Further sends fail with `TOO_MANY_REQUESTS`.
   * Default: 50,000.
   */
  readonly pendingMessagesMax?: number;
  /** Maximum bytes that are queued or in flight. Default: 64 MiB. */
  readonly pendingBytesMax?: number;
  /** Resolves undecided transactions. Required for `beginTransaction`. */
  readonly checker?: TransactionChecker;
  /** Maximum concurrent transaction checks. The broker repeats any others later. Default: 64. */
  readonly checksMax?: number;
  /** The delays of the delay levels, such as `1s 5s 10s`. Default: RocketMQ's 18 levels. */
  readonly messageDelayLevel?: string;
}

const MIB = 1024 * 1024;
/** The estimated size of a message without its body, so that tiny messages count toward limits. */
const MESSAGE_OVERHEAD_BYTES = 200;

/**
 * Sends messages. Concurrent sends are batched, and the order within a message group is kept.
 *
 * A send returns a receipt or fails with an `MqError`. `REQUEST_TIMEOUT` means that the message may
 * have been stored; any other error means that it was not. A closed producer cannot be restarted.
 *
 * @example
 * ```ts
 * const producer = new Producer({ endpoints: '127.0.0.1:8081' });
 * await producer.start();
 * const receipt = await producer.send({ topic: 'orders', tag: 'created', body: 'order 42' });
 * console.log(receipt.messageId);
 * await producer.close();
 * ```
 */
export class Producer {
  readonly #core: ClientCore;
  readonly #dispatcher: SendDispatcher;
  readonly #transactions: TransactionEnder;
  readonly #ids = new MessageIdGenerator();
  readonly #bornHost = hostname();
  readonly #topics: Set<string>;
  readonly #plainLimits: BatchLimits;
  readonly #fifoLimits: BatchLimits;
  readonly #pendingMessagesMax: number;
  readonly #pendingBytesMax: number;
  readonly #levels: DelayLevels;
  readonly #batchQueues = new Map<string, BatchQueue>();
  #dirty: BatchQueue[] = [];
  #flushScheduled = false;
  #pendingMessages = 0;
  #pendingBytes = 0;
  #drained: (() => void)[] = [];
  #closing = false;

  /**
   * Creates a producer. It connects on `start`.
   * @throws MqError `CONFIG_INVALID` for malformed endpoints or delay levels
   */
  constructor(options: ProducerOptions) {
    this.#levels = delayLevels(options.messageDelayLevel);
    this.#topics = new Set(options.topics ?? []);
    this.#core = new ClientCore(
      options,
      {
        clientType: clientType.PRODUCER,
        group: '',
        topics: () => [...this.#topics],
        subscriptions: () => [],
        longPollingMs: 0,
        orphaned: (orphan, broker) => this.#transactions.onCheck(orphan, broker),
      },
      defaultProducerSettings,
    );
    const attemptsMax = options.attemptsMax ?? 5;
    this.#dispatcher = new SendDispatcher(this.#core, attemptsMax);
    const { checker = null, checksMax = 64 } = options;
    this.#transactions = new TransactionEnder(this.#core, attemptsMax, checker, checksMax);
    this.#plainLimits = {
      messagesMax: options.batchMessagesMax ?? 32,
      bytesMax: options.batchBytesMax ?? MIB,
      inFlightMax: options.inFlightMax ?? 16,
      lingerMs: options.lingerMs ?? 0,
    };
    this.#fifoLimits = {
      ...this.#plainLimits,
      messagesMax: options.batchFifo === true ? this.#plainLimits.messagesMax : 1,
      inFlightMax: 1,
    };
    this.#pendingMessagesMax = options.pendingMessagesMax ?? 50_000;
    this.#pendingBytesMax = options.pendingBytesMax ?? 64 * MIB;
  }

  /**
   * Starts the producer and fetches the routes of `options.topics`.
   * @throws MqError `TOPIC_NOT_FOUND`, or another error of a route query
   */
  start(): Promise<void> {
    return this.#core.start([...this.#topics]);
  }

  /**
   * Sends one message.
   * @param transaction from `beginTransaction`; the message is delivered only after its commit
   * @throws MqError `TOO_MANY_REQUESTS` at a limit of the producer or the server, `REQUEST_TIMEOUT`
   * if the outcome is unknown, or the code with which the message was rejected
   */
  async send(input: MessageInput, transaction?: Transaction): Promise<SendReceipt> {
    transaction?.take();
    const receipts = await this.#enqueue([input], transaction === undefined, transaction);
    const receipt = receipts[0]!;
    transaction?.stored(receipt);
    return receipt;
  }

  /**
   * Begins a transaction for one message to a topic of type TRANSACTION.
   * @throws MqError `PRECONDITION_FAILED` if the producer has no `checker` or is not running
   */
  beginTransaction(options: TransactionOptions = {}): Transaction {
    return this.#transactions.begin(options);
  }

  /**
   * Sends messages in one request, in order. They must have the same topic and message group.
   * @returns one receipt per message
   * @throws MqError as `send`, for the first message that failed; others may have been stored
   */
  sendBatch(inputs: readonly MessageInput[]): Promise<readonly SendReceipt[]> {
    if (inputs.length === 0) return Promise.resolve([]);
    const [first] = inputs;
    const mixed = inputs.some(
      (input) => input.topic !== first!.topic || input.messageGroup !== first!.messageGroup,
    );
    if (mixed) {
      return Promise.reject(
        new MqError(
          'BAD_REQUEST',
          'all messages of a batch must have the same topic and message group; split the batch',
        ),
      );
    }
    return this.#enqueue(inputs, false);
  }

  /**
   * Cancels a delayed message before its delivery time. The call is idempotent.
   * @param recallHandle from the message's {@link SendReceipt}
   * @returns the message ID
   * @throws MqError `RECALL_FAILED` if the handle is not for this topic or the message was
   * delivered
   */
  async recall(topic: string, recallHandle: string): Promise<string> {
    this.#core.checkRunning();
    return recallMessage(this.#core, topic, recallHandle);
  }

  /**
   * Rejects new sends, waits for pending sends, and closes the connections.
   * @param deadlineMs the maximum wait in milliseconds; default: 10,000
   */
  async close(deadlineMs = 10_000): Promise<void> {
    this.#closing = true;
    if (this.#pendingMessages > 0) {
      let timer: NodeJS.Timeout | undefined;
      await Promise.race([
        new Promise<void>((resolve) => this.#drained.push(resolve)),
        new Promise<void>((resolve) => {
          timer = setTimeout(resolve, deadlineMs);
        }),
      ]);
      clearTimeout(timer);
    }
    const refusal = new MqError('PRECONDITION_FAILED', 'the producer was closed before the send');
    for (const queue of this.#batchQueues.values()) {
      if (queue.lingerTimer !== null) clearTimeout(queue.lingerTimer);
      for (const unit of queue.drain()) this.#finish(unit, null, refusal);
    }
    await this.#core.stop();
  }

  #enqueue(
    inputs: readonly MessageInput[],
    alone: boolean,
    transaction?: Transaction,
  ): Promise<readonly SendReceipt[]> {
    return new Promise((resolve, reject: (error: MqError) => void) => {
      try {
        this.#core.checkRunning();
        if (this.#closing) throw new MqError('PRECONDITION_FAILED', 'the producer is closing');
        const messages = inputs.map((input) => this.#outgoing(input, transaction));
        const sizeBytes = sizeOf(messages);
        this.#checkCapacity(messages.length, sizeBytes);
        this.#pendingMessages += messages.length;
        this.#pendingBytes += sizeBytes;
        const first = messages[0]!;
        const joinable = alone && first.deliveryTimestampMs === null;
        this.#declare(inputs[0]!.topic);
        const queue = this.#batchQueueOf(inputs[0]!.topic, first.messageGroup);
        queue.push({ messages, sizeBytes, joinable, resolve, reject }, performance.now());
        this.#scheduleFlush(queue);
      } catch (error) {
        reject(
          isMqError(error)
            ? error
            : new MqError('BAD_REQUEST', 'the message cannot be encoded', { cause: error }),
        );
      }
    });
  }

  #outgoing(input: MessageInput, transaction: Transaction | undefined): OutgoingMessage {
    const { bodySizeBytesMax } = this.#core.settings;
    const message = toOutgoing(
      input,
      this.#ids.next(),
      this.#bornHost,
      bodySizeBytesMax,
      this.#levels,
    );
    if (transaction === undefined) return message;
    const { recoveryMs } = transaction;
    return { ...message, messageType: messageType.TRANSACTION, transactionRecoveryMs: recoveryMs };
  }

  #checkCapacity(messages: number, sizeBytes: number): void {
    if (this.#pendingMessages + messages > this.#pendingMessagesMax) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${this.#pendingMessages} messages are pending, and the limit is ${this.#pendingMessagesMax}; await some sends first`,
      );
    }
    if (this.#pendingMessages > 0 && this.#pendingBytes + sizeBytes > this.#pendingBytesMax) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${this.#pendingBytes} bytes are pending, and the limit is ${this.#pendingBytesMax}; await some sends first`,
      );
    }
  }

  /** Adds a topic to the settings that this client declares to brokers. */
  #declare(topic: string): void {
    if (this.#topics.has(topic)) return;
    this.#topics.add(topic);
    this.#core.syncSettings();
  }

  #batchQueueOf(topic: string, messageGroup: string | null): BatchQueue {
    const key = messageGroup === null ? topic : `${topic}\n${messageGroup}`;
    let queue = this.#batchQueues.get(key);
    if (queue === undefined) {
      queue = new BatchQueue(
        key,
        topic,
        messageGroup === null ? this.#plainLimits : this.#fifoLimits,
      );
      this.#batchQueues.set(key, queue);
    }
    return queue;
  }

  /**
   * Flushes `queue` at the end of this event loop turn, so that the turn's sends share a request.
   */
  #scheduleFlush(queue: BatchQueue): void {
    if (queue.scheduled) return;
    queue.scheduled = true;
    this.#dirty.push(queue);
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    setImmediate(() => {
      this.#flushScheduled = false;
      const queues = this.#dirty;
      this.#dirty = [];
      for (const one of queues) {
        one.scheduled = false;
        this.#pump(one);
      }
    });
  }

  #pump(queue: BatchQueue): void {
    for (;;) {
      const nowMs = performance.now();
      const dueMs = queue.dueInMs(nowMs);
      if (dueMs === null) {
        if (queue.idle) this.#forget(queue);
        return;
      }
      if (dueMs > 0) {
        queue.lingerTimer ??= setTimeout(() => {
          queue.lingerTimer = null;
          this.#pump(queue);
        }, dueMs);
        return;
      }
      void this.#dispatch(queue, queue.take(nowMs));
    }
  }

  #forget(queue: BatchQueue): void {
    if (queue.lingerTimer !== null) clearTimeout(queue.lingerTimer);
    queue.lingerTimer = null;
    if (this.#batchQueues.get(queue.key) === queue) this.#batchQueues.delete(queue.key);
  }

  async #dispatch(queue: BatchQueue, units: readonly SendUnit[]): Promise<void> {
    const messages =
      units.length === 1 ? units[0]!.messages : units.flatMap((unit) => unit.messages);
    const outcomes = await this.#dispatcher.send(queue.topic, messages);
    let at = 0;
    for (const unit of units) {
      this.#finish(unit, outcomes.slice(at, at + unit.messages.length), null);
      at += unit.messages.length;
    }
    queue.settled();
    this.#pump(queue);
  }

  #finish(unit: SendUnit, outcomes: readonly SendOutcome[] | null, refusal: MqError | null): void {
    this.#pendingMessages -= unit.messages.length;
    this.#pendingBytes -= unit.sizeBytes;
    const failure = refusal ?? outcomes?.find((outcome): outcome is MqError => 'code' in outcome);
    if (failure !== undefined) unit.reject(failure);
    else unit.resolve(outcomes as readonly SendReceipt[]);
    if (this.#pendingMessages > 0) return;
    for (const wake of this.#drained) wake();
    this.#drained = [];
  }
}

function sizeOf(messages: readonly OutgoingMessage[]): number {
  let size = 0;
  for (const message of messages) size += message.body.length + MESSAGE_OVERHEAD_BYTES;
  return size;
}
