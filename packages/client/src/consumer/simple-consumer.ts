import { setMaxListeners } from 'node:events';
import { MqError } from '@raftmq/base';
import { clientType, encodeReceiveMessageRequest, statusCode } from '@raftmq/protocol';
import { ClientCore } from '../client-core.js';
import { type ClientOptions } from '../options.js';
import { type BrokerTarget } from '../route-cache.js';
import { defaultConsumerSettings, type Subscription } from '../settings.js';
import { isOk, statusToError } from '../status-error.js';
import { liteParent, LiteSubscriptions } from './lite-subscriptions.js';
import { type Delivery, MessageView } from './message-view.js';
import { Receipts } from './receipts.js';
import { compileSubscription, type FilterInput, type SubscriptionsInput } from './subscription.js';

/** Options of a {@link SimpleConsumer}. */
export interface SimpleConsumerOptions extends ClientOptions {
  /** The consumer group. */
  readonly group: string;
  /** The topics and their filters. All members of a group should use the same subscriptions. */
  readonly subscriptions: SubscriptionsInput;
  /** The long polling timeout of `receive` in milliseconds. Default: 20,000. */
  readonly awaitMs?: number;
  /** Consumes lite topics of the only topic in `subscriptions`. See {@link SimpleConsumer.lite}. */
  readonly liteTopics?: boolean;
}

/**
 * Receives messages on request. A message that is not acknowledged within its invisible time is
 * redelivered. A closed consumer cannot be restarted.
 *
 * @example
 * ```ts
 * const consumer = new SimpleConsumer({
 *   endpoints: '127.0.0.1:8081',
 *   group: 'billing',
 *   subscriptions: { orders: '*' },
 * });
 * await consumer.start();
 * for (const message of await consumer.receive(16, 30_000)) {
 *   console.log(message.body.toString());
 *   await consumer.ack(message);
 * }
 * await consumer.close();
 * ```
 */
export class SimpleConsumer {
  readonly #core: ClientCore;
  readonly #group: string;
  readonly #awaitMs: number;
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #receipts: Receipts;
  readonly #closing = new AbortController();
  readonly #lite: LiteSubscriptions | null;
  #turn = 0;

  /**
   * Creates a consumer. It connects on `start`.
   * @throws MqError `CONFIG_INVALID` for malformed endpoints, `ILLEGAL_CONSUMER_GROUP` for an empty
   * group
   */
  constructor(options: SimpleConsumerOptions) {
    // Every in-flight receive adds a listener.
    setMaxListeners(0, this.#closing.signal);
    if (options.group === '') throw new MqError('ILLEGAL_CONSUMER_GROUP', 'the group is empty');
    this.#group = options.group;
    this.#awaitMs = options.awaitMs ?? 20_000;
    for (const [topic, filter] of Object.entries(options.subscriptions)) {
      this.#subscriptions.set(topic, compileSubscription(topic, filter));
    }
    const lite = options.liteTopics === true ? liteParent(options.subscriptions) : null;
    this.#core = new ClientCore(
      options,
      {
        clientType: lite === null ? clientType.SIMPLE_CONSUMER : clientType.LITE_SIMPLE_CONSUMER,
        group: options.group,
        topics: () => [],
        subscriptions: () => [...this.#subscriptions.values()],
        longPollingMs: this.#awaitMs,
      },
      defaultConsumerSettings,
    );
    this.#receipts = new Receipts(this.#core, options.group);
    this.#lite = lite === null ? null : new LiteSubscriptions(this.#core, options.group, lite);
  }

  /**
   * Connects and fetches the routes of the subscribed topics.
   * @throws MqError `TOPIC_NOT_FOUND`, or another error of a route query
   */
  async start(): Promise<void> {
    await this.#core.start([...this.#subscriptions.keys()]);
    await this.#lite?.start();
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
   * Adds a subscription or changes its filter. If the call fails, nothing changes.
   * @throws MqError `TOPIC_NOT_FOUND`, or another error of a route query
   */
  async subscribe(topic: string, filter: FilterInput = '*'): Promise<void> {
    this.#core.checkRunning();
    const subscription = compileSubscription(topic, filter);
    await this.#core.routes.get(topic);
    this.#subscriptions.set(topic, subscription);
    this.#core.syncSettings();
  }

  /** Removes the subscription to a topic. */
  unsubscribe(topic: string): void {
    this.#subscriptions.delete(topic);
    this.#core.syncSettings();
  }

  /**
   * Receives messages with long polling. Each call polls one topic on one broker group, in
   * round-robin order.
   * @param messagesMax the maximum number of messages; the server returns at most 32
   * @param invisibleMs how long other consumers cannot receive the messages, from 10 s to 12 h
   * @param awaitMs the long polling timeout; default: the option `awaitMs`
   * @returns the messages, or an empty array on timeout
   * @throws MqError with the server's code, or `HA_NOT_AVAILABLE` if no broker is reachable
   */
  async receive(
    messagesMax: number,
    invisibleMs: number,
    awaitMs = this.#awaitMs,
  ): Promise<readonly MessageView[]> {
    this.#core.checkRunning();
    const turn = this.#turn++;
    const subscription = this.#pickSubscription(turn);
    const route = await this.#core.routes.get(subscription.topic);
    const { readable } = route;
    if (readable.length === 0) {
      this.#core.routes.refresh(route.topic);
      throw new MqError('FORBIDDEN', `the topic ${route.topic} has no readable queue`);
    }
    const broker = readable[Math.floor(turn / this.#subscriptions.size) % readable.length]!;
    return this.#receiveFrom(broker, subscription, messagesMax, invisibleMs, awaitMs);
  }

  async #receiveFrom(
    broker: BrokerTarget,
    subscription: Subscription,
    messagesMax: number,
    invisibleMs: number,
    awaitMs: number,
  ): Promise<readonly MessageView[]> {
    const request = encodeReceiveMessageRequest({
      group: this.#core.resource(this.#group),
      topic: this.#core.resource(subscription.topic),
      brokerName: broker.name,
      queueId: broker.queueId,
      filterType: subscription.filterType,
      filterExpression: subscription.expression,
      batchSize: messagesMax,
      invisibleMs,
      autoRenew: false,
      longPollingMs: awaitMs,
      attemptId: null,
    });
    const { status, messages } = await this.#core.rpc
      .receive(broker.addresses, request, awaitMs, this.#closing.signal)
      .catch((error: unknown) => {
        this.#core.routes.refresh(subscription.topic);
        throw error;
      });
    if (status.code === statusCode.MESSAGE_NOT_FOUND) return [];
    if (!isOk(status)) throw statusToError(status);
    return messages.map((message) => new MessageView(message, broker));
  }

  #pickSubscription(turn: number): Subscription {
    const all = [...this.#subscriptions.values()];
    if (all.length === 0) {
      throw new MqError('PRECONDITION_FAILED', 'nothing is subscribed; call subscribe first');
    }
    return all[turn % all.length]!;
  }

  /**
   * Acknowledges a message, so that it is not redelivered.
   * @throws MqError `INVALID_RECEIPT_HANDLE` if the delivery has expired; the message may then be
   * redelivered
   */
  async ack(message: MessageView): Promise<void> {
    const [failure] = await this.ackAll([message]);
    if (failure !== null && failure !== undefined) throw failure;
  }

  /**
   * Acknowledges messages in batches. Another member of the group may have received them.
   * @returns one outcome per message, in order; null means success
   */
  ackAll(messages: readonly Delivery[]): Promise<readonly (MqError | null)[]> {
    this.#core.checkRunning();
    return this.#receipts.ack(messages);
  }

  /**
   * Changes the invisible time: unless it is acknowledged, the message is redelivered `invisibleMs`
   * milliseconds from now.
   * @throws MqError `INVALID_RECEIPT_HANDLE` if the delivery has expired
   */
  async changeInvisible(message: MessageView, invisibleMs: number): Promise<void> {
    this.#core.checkRunning();
    await this.#receipts.changeInvisible(message, invisibleMs);
  }

  /** Cancels waiting `receive` calls, notifies the brokers, and closes the connections. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#lite?.stop();
    await this.#core.stop();
  }
}
