import { type MqError } from '@raftmq/base';
import {
  DEAD_LETTER_REASON_HEADER,
  decodeAckMessageResponse,
  decodeChangeInvisibleDurationResponse,
  decodeStatusResponse,
  encodeAckMessageRequest,
  encodeChangeInvisibleDurationRequest,
  encodeForwardToDeadLetterRequest,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { messagingPath } from '../messaging-rpc.js';
import { callFailure, isOk, statusToError } from '../status-error.js';
import { type Delivery, type MessageView } from './message-view.js';

/** Maximum number of acknowledgments per call. */
const ACK_ENTRIES_MAX = 256;

/** The calls that settle a delivery: acknowledge, change the invisible time, and dead-letter. */
export class Receipts {
  readonly #core: ClientCore;
  readonly #group: string;

  constructor(core: ClientCore, group: string) {
    this.#core = core;
    this.#group = group;
  }

  /**
   * Acknowledges messages, batched by broker and topic.
   * @returns one outcome per message, in order; null means success
   */
  async ack(messages: readonly Delivery[]): Promise<readonly (MqError | null)[]> {
    const outcomes = new Array<MqError | null>(messages.length).fill(null);
    const calls = new Map<string, number[]>();
    for (let i = 0; i < messages.length; i++) {
      const { topic, broker } = messages[i]!;
      const key = `${broker.name}\n${topic}`;
      const same = calls.get(key);
      if (same === undefined) calls.set(key, [i]);
      else same.push(i);
    }
    await Promise.all(
      [...calls.values()].map(async (indexes) => {
        for (let at = 0; at < indexes.length; at += ACK_ENTRIES_MAX) {
          await this.#ackCall(messages, indexes.slice(at, at + ACK_ENTRIES_MAX), outcomes);
        }
      }),
    );
    return outcomes;
  }

  async #ackCall(
    messages: readonly Delivery[],
    indexes: readonly number[],
    outcomes: (MqError | null)[],
  ): Promise<void> {
    const first = messages[indexes[0]!]!;
    const request = encodeAckMessageRequest({
      group: this.#core.resource(this.#group),
      topic: this.#core.resource(first.topic),
      entries: indexes.map((i) => messages[i]!),
    });
    try {
      const addresses = this.#core.addressesOf(first.broker);
      const bytes = await this.#core.rpc.unary(addresses, messagingPath.ackMessage, request);
      const { status, entries } = decodeAckMessageResponse(bytes);
      for (let k = 0; k < indexes.length; k++) {
        const own = entries.length === indexes.length ? entries[k]!.status : status;
        if (!isOk(own)) outcomes[indexes[k]!] = statusToError(own);
      }
    } catch (error) {
      const failure = callFailure(error);
      for (const i of indexes) outcomes[i] = failure;
    }
  }

  /**
   * Schedules redelivery after `invisibleMs`, and replaces the message's receipt handle.
   * @param suspend whether the current delivery is not counted as an attempt
   * @throws MqError INVALID_RECEIPT_HANDLE if the delivery has expired, ILLEGAL_INVISIBLE_TIME, or
   * the error of the call
   */
  async changeInvisible(message: MessageView, invisibleMs: number, suspend = false): Promise<void> {
    const request = encodeChangeInvisibleDurationRequest({
      group: this.#core.resource(this.#group),
      topic: this.#core.resource(message.topic),
      receiptHandle: message.receiptHandle,
      invisibleMs,
      messageId: message.messageId,
      liteTopic: message.liteTopic,
      suspend,
    });
    const addresses = this.#core.addressesOf(message.broker);
    const bytes = await this.#core.rpc.unary(
      addresses,
      messagingPath.changeInvisibleDuration,
      request,
    );
    const { status, receiptHandle } = decodeChangeInvisibleDurationResponse(bytes);
    if (!isOk(status)) throw statusToError(status);
    if (receiptHandle !== '') message.receiptHandle = receiptHandle;
  }

  /**
   * Moves the message to the group's dead-letter queue.
   * @param reason stored with the dead letter; if it is empty, the server supplies a reason
   * @throws MqError as `changeInvisible`
   */
  async deadLetter(message: MessageView, attemptsMax: number, reason = ''): Promise<void> {
    const request = encodeForwardToDeadLetterRequest({
      group: this.#core.resource(this.#group),
      topic: this.#core.resource(message.topic),
      receiptHandle: message.receiptHandle,
      messageId: message.messageId,
      deliveryAttempt: message.deliveryAttempt,
      maxDeliveryAttempts: attemptsMax,
      liteTopic: message.liteTopic,
    });
    const addresses = this.#core.addressesOf(message.broker);
    const bytes = await this.#core.rpc.unary(
      addresses,
      messagingPath.forwardToDeadLetterQueue,
      request,
      reason === '' ? undefined : { [DEAD_LETTER_REASON_HEADER]: encodeReason(reason) },
    );
    const status = decodeStatusResponse(bytes);
    if (!isOk(status)) throw statusToError(status);
  }
}

const REASON_LENGTH_MAX = 512;

/** Encodes a reason for an ASCII header. A lone surrogate becomes U+FFFD. */
function encodeReason(reason: string): string {
  return encodeURIComponent(Buffer.from(reason.slice(0, REASON_LENGTH_MAX)).toString());
}
