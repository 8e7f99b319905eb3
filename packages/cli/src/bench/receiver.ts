import { setTimeout as pause } from 'node:timers/promises';
import { isOk, messagingPath, statusToError } from '@raftmq/client/internal';
import {
  decodeAckMessageResponse,
  encodeAckMessageRequest,
  encodeReceiveMessageRequest,
  filterType,
  peekStatusCode,
  type ReceivedMessage,
  statusCode,
} from '@raftmq/protocol';
import { type BrokerTarget } from '@raftmq/client';
import { FAILURE_PAUSE_MS, type BenchTarget } from './target.js';

const INVISIBLE_MS = 60_000;
/** The largest batch that a broker delivers. */
export const RECEIVE_BATCH_MAX = 32;

/** The messages of one poll, and the broker that delivered them. */
interface Received {
  readonly broker: BrokerTarget | null;
  readonly messages: readonly ReceivedMessage[];
}

const NOTHING: Received = { broker: null, messages: [] };

/** How a consumer receives and acknowledges. */
export interface ReceiveShape {
  readonly group: string;
  /** Messages per poll. */
  readonly batch: number;
  /** Messages per acknowledgment request. The official SDKs use 1. */
  readonly ackBatch: number;
}

/** Receives and acknowledges the messages of one topic. */
export class BenchReceiver {
  readonly #target: BenchTarget;
  readonly #topic: string;
  readonly #shape: ReceiveShape;
  readonly #pollMs: number;
  #turn = 0;

  constructor(target: BenchTarget, topic: string, shape: ReceiveShape, pollMs: number) {
    this.#target = target;
    this.#topic = topic;
    this.#shape = shape;
    this.#pollMs = pollMs;
  }

  /**
   * Polls once and returns the unacknowledged messages.
   *
   * @throws MqError with the server's error code
   */
  async receive(signal: AbortSignal): Promise<Received> {
    const topic = this.#topic;
    const brokers = this.#target.brokers(topic);
    const broker = brokers[this.#turn++ % Math.max(1, brokers.length)];
    if (broker === undefined) {
      await pause(FAILURE_PAUSE_MS);
      return NOTHING;
    }
    const { core } = this.#target;
    const request = encodeReceiveMessageRequest({
      group: core.resource(this.#shape.group),
      topic: core.resource(topic),
      brokerName: broker.name,
      queueId: broker.queueId,
      filterType: filterType.TAG,
      filterExpression: '*',
      batchSize: this.#shape.batch,
      invisibleMs: INVISIBLE_MS,
      autoRenew: false,
      longPollingMs: this.#pollMs,
      attemptId: null,
    });
    try {
      const response = await core.rpc.receive(broker.addresses, request, this.#pollMs, signal);
      if (response.status.code === statusCode.MESSAGE_NOT_FOUND) return NOTHING;
      if (!isOk(response.status)) throw statusToError(response.status);
      return { broker, messages: response.messages };
    } catch (error) {
      if (signal.aborted) throw error;
      core.routes.refresh(topic);
      await pause(FAILURE_PAUSE_MS);
      throw error;
    }
  }

  /** Acknowledges the messages of a poll in concurrent requests, and returns how many succeeded. */
  async ack({ broker, messages }: Received): Promise<number> {
    if (broker === null) return 0;
    const { ackBatch } = this.#shape;
    const requests: Promise<number>[] = [];
    for (let from = 0; from < messages.length; from += ackBatch)
      requests.push(this.#ack(broker, messages.slice(from, from + ackBatch)));
    return (await Promise.all(requests)).reduce((total, accepted) => total + accepted, 0);
  }

  async #ack(broker: BrokerTarget, messages: readonly ReceivedMessage[]): Promise<number> {
    const { core } = this.#target;
    const request = encodeAckMessageRequest({
      group: core.resource(this.#shape.group),
      topic: core.resource(this.#topic),
      entries: messages,
    });
    const bytes = await core.rpc.unary(broker.addresses, messagingPath.ackMessage, request);
    if (peekStatusCode(bytes) === statusCode.OK) return messages.length;
    return decodeAckMessageResponse(bytes).entries.filter((entry) => isOk(entry.status)).length;
  }
}
