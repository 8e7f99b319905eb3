import { errorText, MqError } from '@raftmq/base';
import {
  decodeStatusResponse,
  encodeSyncLiteSubscriptionRequest,
  liteAction,
  type LiteStart,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { messagingPath } from '../messaging-rpc.js';
import { isOk, statusToError } from '../status-error.js';

/** The server expires subscriptions that are not renewed. */
const REPEAT_MS = 30_000;

/** A consumer's subscriptions to lite topics within one parent topic of type LITE. */
export class LiteSubscriptions {
  readonly #core: ClientCore;
  readonly #group: string;
  readonly #topic: string;
  readonly #names = new Set<string>();
  #timer: NodeJS.Timeout | null = null;

  /** @internal */
  constructor(core: ClientCore, group: string, topic: string) {
    this.#core = core;
    this.#group = group;
    this.#topic = topic;
    core.onEvicted = (name) => this.#names.delete(name);
  }

  /** The subscribed lite topics. In an exclusive group, a newer subscriber removes a name. */
  get names(): ReadonlySet<string> {
    return this.#names;
  }

  /**
   * Sends the subscriptions to the servers now and every 30 s.
   * @internal
   */
  async start(): Promise<void> {
    await this.#sync(liteAction.COMPLETE_ADD, [...this.#names], null);
    this.#timer = setInterval(() => {
      this.#sync(liteAction.COMPLETE_ADD, [...this.#names], null).catch((error: unknown) => {
        this.#core.options.logger.warn(
          { topic: this.#topic, error: errorText(error) },
          'lite subscription renewal failed',
        );
      });
    }, REPEAT_MS).unref();
  }

  /**
   * Stops renewing the subscriptions.
   * @internal
   */
  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /**
   * Subscribes to lite topics. If the call fails, `names` does not change.
   * @param start moves the group's offset in the lite topics that this consumer does not have yet;
   * by default, the group continues at its offset, or starts at the first message
   * @throws MqError `LITE_SUBSCRIPTION_QUOTA_EXCEEDED`, `LITE_TOPIC_QUOTA_EXCEEDED` or
   * `ILLEGAL_LITE_TOPIC`, among others
   */
  async subscribe(names: readonly string[], start: LiteStart | null = null): Promise<void> {
    this.#core.checkRunning();
    await this.#sync(liteAction.PARTIAL_ADD, names, start);
    for (const name of names) this.#names.add(name);
  }

  /**
   * Unsubscribes from lite topics. If the call fails, `names` does not change.
   * @throws MqError with the server's code
   */
  async unsubscribe(names: readonly string[]): Promise<void> {
    this.#core.checkRunning();
    await this.#sync(liteAction.PARTIAL_REMOVE, names, null);
    for (const name of names) this.#names.delete(name);
  }

  async #sync(
    action: number,
    liteTopics: readonly string[],
    start: LiteStart | null,
  ): Promise<void> {
    const request = encodeSyncLiteSubscriptionRequest({
      action,
      topic: this.#core.resource(this.#topic),
      group: this.#core.resource(this.#group),
      liteTopics,
      version: 0,
      start,
    });
    // Any server forwards the request to every broker group of the topic.
    const { rpc, accessAddresses } = this.#core;
    const response = await rpc.unary(accessAddresses, messagingPath.syncLiteSubscription, request);
    const status = decodeStatusResponse(response);
    if (!isOk(status)) throw statusToError(status);
  }
}

/**
 * The parent topic of a lite topic consumer.
 * @throws MqError CONFIG_INVALID unless there is exactly one subscription, with the filter `*`
 */
export function liteParent(subscriptions: Readonly<Record<string, unknown>>): string {
  const [first, ...more] = Object.entries(subscriptions);
  if (first !== undefined && more.length === 0 && first[1] === '*') return first[0];
  throw new MqError(
    'CONFIG_INVALID',
    "a consumer of lite topics must have one subscription: the parent topic, with the filter '*'",
  );
}
