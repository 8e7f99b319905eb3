import { MqError } from '@raftmq/base';
import {
  decodeOffsetResponse,
  decodeReason,
  decodeStatusResponse,
  encodeGroupOffsetRequest,
  encodePullMessageRequest,
  encodeQueryOffsetRequest,
  queryOffsetPolicy,
  statusCode,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { messagingPath } from '../messaging-rpc.js';
import { type BrokerTarget } from '../route-cache.js';
import { type Subscription } from '../settings.js';
import { isOk, statusToError } from '../status-error.js';
import { MessageView } from './message-view.js';

/** One queue of a topic on one broker group. */
export interface PullQueue {
  /** The name of the topic. */
  readonly topic: string;
  /** The name of the broker group. */
  readonly brokerName: string;
  /** The number of the queue within the broker group, from 0. */
  readonly queueId: number;
}

/** A map key for a queue. */
export function queueKey({ topic, brokerName, queueId }: PullQueue): string {
  return `${topic}/${brokerName}/${queueId}`;
}

export interface PulledMessages {
  readonly messages: readonly MessageView[];
  /** The offset for the next pull. */
  readonly nextOffset: number;
  /**
   * Set to the reason if the requested offset is out of range. Continuing at `nextOffset` then
   * skips no stored message.
   */
  readonly misplaced: string | null;
}

/** The position of a reader in a queue. */
export interface ReadPlace {
  readonly offset: number;
  /** The store time of the newest message read, or 0 if none was read. */
  readonly storedMs: number;
}

/** The position after these messages. */
export function placeAfter(before: ReadPlace, pulled: PulledMessages): ReadPlace {
  const storedMs = pulled.messages.at(-1)?.storeTimestampMs ?? before.storedMs;
  return { offset: pulled.nextOffset, storedMs };
}

/**
 * A position in a queue: the oldest retained message (`first`), the end of the queue (`last`), or
 * the first message stored at or after a time in Unix milliseconds.
 */
export type OffsetPlace = 'first' | 'last' | { readonly timestampMs: number };

/** The calls of consumers that manage their own offsets. */
export class OffsetCalls {
  readonly #core: ClientCore;
  readonly #group: string;

  constructor(core: ClientCore, group: string) {
    this.#core = core;
    this.#group = group;
  }

  /**
   * All readable queues of a topic, in a stable order.
   * @throws MqError TOPIC_NOT_FOUND
   */
  async queues(topic: string): Promise<readonly PullQueue[]> {
    const { readable } = await this.#core.routes.get(topic);
    return readable.flatMap(({ name: brokerName, queues }) =>
      Array.from({ length: queues }, (_, queueId) => ({ topic, brokerName, queueId })),
    );
  }

  /**
   * Pulls messages with long polling.
   * @throws MqError with the server's code; HA_NOT_AVAILABLE if no broker is reachable;
   * TOPIC_NOT_FOUND if the topic was deleted, in which case a recreated topic must be read from its
   * first message
   */
  async pull(
    queue: PullQueue,
    subscription: Subscription,
    { offset, storedMs }: ReadPlace,
    batchSize: number,
    pollMs: number,
    signal: AbortSignal,
  ): Promise<PulledMessages> {
    const broker = await this.#broker(queue);
    const request = encodePullMessageRequest({
      ...this.#name(queue),
      offset,
      batchSize,
      filterType: subscription.filterType,
      filterExpression: subscription.expression,
      longPollingMs: pollMs,
    });
    const response = await this.#core.rpc
      .pull(broker.addresses, request, pollMs, signal)
      .catch((error: unknown) => {
        if (!signal.aborted) this.#core.routes.refresh(queue.topic);
        throw error;
      });
    const { status, nextOffset } = response;
    const messages = response.messages.map((message) => new MessageView(message, broker));
    if (isOk(status) || status.code === statusCode.MESSAGE_NOT_FOUND) {
      return { messages, nextOffset: nextOffset ?? offset, misplaced: null };
    }
    const isLost = decodeReason(status).reason === 'lost-offset';
    if ((isLost || status.code === statusCode.OFFSET_NOT_FOUND) && nextOffset !== null)
      return { messages, nextOffset, misplaced: status.message };
    if (status.code === statusCode.ILLEGAL_OFFSET) {
      // The end of a queue never moves back, so the topic was recreated and all of it is unread.
      const unread = await this.query(queue, { timestampMs: storedMs });
      return { messages, nextOffset: unread, misplaced: status.message };
    }
    throw statusToError(status);
  }

  /**
   * Commits an offset: the group has consumed all messages below it.
   * @throws MqError ILLEGAL_OFFSET if it is beyond the end of the queue
   */
  async update(queue: PullQueue, offset: number): Promise<void> {
    const request = encodeGroupOffsetRequest({ ...this.#name(queue), offset });
    const status = decodeStatusResponse(
      await this.#call(queue, messagingPath.updateOffset, request),
    );
    if (!isOk(status)) throw statusToError(status);
  }

  /** The group's committed offset; null when it has none. */
  async committed(queue: PullQueue): Promise<number | null> {
    const request = encodeGroupOffsetRequest({ ...this.#name(queue), offset: 0 });
    const bytes = await this.#call(queue, messagingPath.getOffset, request);
    const { status, offset } = decodeOffsetResponse(bytes);
    if (status.code === statusCode.OFFSET_NOT_FOUND) return null;
    if (!isOk(status)) throw statusToError(status);
    return offset;
  }

  /** Resolves a position to an offset. */
  async query(queue: PullQueue, place: OffsetPlace): Promise<number> {
    const policy =
      place === 'first'
        ? queryOffsetPolicy.BEGINNING
        : place === 'last'
          ? queryOffsetPolicy.END
          : queryOffsetPolicy.TIMESTAMP;
    const timestampMs = typeof place === 'string' ? null : place.timestampMs;
    const request = encodeQueryOffsetRequest({ ...this.#name(queue), policy, timestampMs });
    const bytes = await this.#call(queue, messagingPath.queryOffset, request);
    const { status, offset } = decodeOffsetResponse(bytes);
    if (!isOk(status)) throw statusToError(status);
    return offset;
  }

  async #call(queue: PullQueue, path: string, request: Buffer): Promise<Buffer> {
    const { addresses } = await this.#broker(queue);
    return this.#core.rpc.unary(addresses, path, request);
  }

  #name({ topic, brokerName, queueId }: PullQueue) {
    const group = this.#core.resource(this.#group);
    return { group, topic: this.#core.resource(topic), brokerName, queueId };
  }

  async #broker({ topic, brokerName }: PullQueue): Promise<BrokerTarget> {
    const { readable } = await this.#core.routes.get(topic);
    const broker = readable.find(({ name }) => name === brokerName);
    if (broker !== undefined) return broker;
    this.#core.routes.refresh(topic);
    throw new MqError('FORBIDDEN', `broker ${brokerName} has no readable queue of topic ${topic}`);
  }
}
