import { randomBytes } from 'node:crypto';
import { MqError } from '@raftmq/base';
import {
  callFailure,
  isOk,
  isTransportFailure,
  MessageIdGenerator,
  messagingPath,
  statusToError,
} from '@raftmq/client/internal';
import { decodeSendMessageResponse, decodeStatusResponse } from '@raftmq/protocol';
import { SendTemplate, type MessageField } from './send-template.js';
import { FAILURE_PAUSE_MS, type BenchTarget } from './target.js';

/** The fixed part of a message ID. */
const ID_PREFIX_LENGTH = 26;

/** What one send request contains. */
export interface RequestShape {
  /** Of each body. */
  readonly sizeBytes: number;
  /** Messages per request. */
  readonly batch: number;
  readonly fields: readonly MessageField[];
}

/** Sends requests of one shape, round robin over the topics and over each topic's brokers. */
export class BenchSender {
  /** The start of every body that is long enough for a stamp. */
  readonly runId = randomBytes(8);
  readonly batch: number;
  readonly #target: BenchTarget;
  /** One for each topic. */
  readonly #templates: readonly SendTemplate[];
  #turn = 0;

  constructor(target: BenchTarget, { sizeBytes, batch, fields }: RequestShape) {
    const idPrefix = new MessageIdGenerator().next().slice(0, ID_PREFIX_LENGTH);
    this.batch = batch;
    this.#target = target;
    this.#templates = target.topics.map(
      (topic) => new SendTemplate(topic, batch, sizeBytes, idPrefix, { fields, runId: this.runId }),
    );
  }

  /**
   * One request. A failure is not repeated: the caller counts it.
   * @throws MqError when the request, or one of its messages, was not accepted
   */
  async send(stampMs: number): Promise<void> {
    const { topics, core } = this.#target;
    const turn = this.#turn++;
    const index = turn % topics.length;
    try {
      await this.#send(index, Math.floor(turn / topics.length), stampMs);
    } catch (error) {
      if (isTransportFailure(error)) core.routes.refresh(topics[index]!);
      await new Promise((resolve) => setTimeout(resolve, FAILURE_PAUSE_MS));
      throw callFailure(error);
    }
  }

  async #send(topicIndex: number, round: number, stampMs: number): Promise<void> {
    const template = this.#templates[topicIndex]!;
    const brokers = this.#target.brokers(this.#target.topics[topicIndex]!);
    if (brokers.length === 0) throw new MqError('FORBIDDEN', 'the topic has no writable queue');
    const broker = brokers[round % brokers.length]!;
    const { rpc } = this.#target.core;
    const address = rpc.pool.preferred(broker.addresses)[0]!;
    const request = template.next(stampMs);
    const bytes = await rpc.unaryAt(address, messagingPath.sendMessage, request);
    const status = decodeStatusResponse(bytes);
    if (isOk(status)) {
      template.recycle(request);
      return;
    }
    const entry = decodeSendMessageResponse(bytes).entries.find((one) => !isOk(one.status));
    throw statusToError(entry?.status ?? status);
  }
}
