import { setTimeout as pause } from 'node:timers/promises';
import { MessageView, RejectedMessage } from '@raftmq/client';
import {
  type ClientCore,
  SendDispatcher,
  TransactionEnder,
  callFailure,
} from '@raftmq/client/internal';
import {
  fifoBrokerGroup,
  messageType,
  type MessageType,
  type OutgoingMessage,
  transactionResolution,
} from '@raftmq/protocol';
import { decodeOrigin, encodeOrigin, ORIGIN_PROPERTY } from './origin.js';

const ATTEMPTS = 3;
const RETRY_PAUSE_MS = 1_000;
/** The total body size per request, unless a single body is larger. */
const REQUEST_BYTES_MAX = 1024 * 1024;
/** Errors caused by the message itself. All other errors are retried. */
const PERMANENT_ERRORS = /^(MESSAGE_(BODY|PROPERTIES)_|ILLEGAL_MESSAGE_)/;

/**
 * Stores copies of messages on the standby. A copy has the same content and broker group every
 * time, so the standby deduplicates a copy that is resent after a crash.
 */
export class Copier {
  copied = 0;
  readonly #name: string;
  readonly #core: ClientCore;
  readonly #dispatcher: SendDispatcher;
  readonly #transactions: TransactionEnder;
  readonly #reportProblem: (text: string) => void;

  /** @param core the standby's client; its client ID must be stable across restarts */
  constructor(name: string, core: ClientCore, reportProblem: (text: string) => void) {
    this.#name = name;
    this.#core = core;
    this.#dispatcher = new SendDispatcher(core, ATTEMPTS);
    this.#transactions = new TransactionEnder(core, ATTEMPTS, null, 0);
    this.#reportProblem = reportProblem;
  }

  /**
   * Resolves when they are stored, in their order, however long that takes.
   * @param messages of one topic
   * @throws RejectedMessage when the standby will never take one of them; the others are stored
   */
  async copy(messages: readonly MessageView[], signal: AbortSignal): Promise<void> {
    const copies = messages.flatMap((message) => this.#copyOf(message) ?? []);
    const refusal = await this.#storeWithRetries(messages[0]!.topic, requestsOf(copies), signal);
    if (refusal !== null) throw new RejectedMessage(refusal);
  }

  /** @returns null for a message that was itself mirrored from the other cluster */
  #copyOf(view: MessageView): OutgoingMessage | null {
    const message = MessageView.received(view);
    const { messageId, queueId, queueOffset } = message;
    const properties = new Map(view.properties);
    if (decodeOrigin(this.#name, messageId, properties.get(ORIGIN_PROPERTY)) !== null) return null;
    const origin = { brokerGroup: view.broker.name, queueId, queueOffset };
    properties.set(ORIGIN_PROPERTY, encodeOrigin(this.#name, messageId, origin));
    return {
      ...message,
      userProperties: [...properties].flat(),
      messageType: message.messageType as MessageType,
      // Already delayed once. Brokers measure an old message's delay from its born timestamp.
      deliveryTimestampMs:
        message.messageType === messageType.DELAY ? message.bornTimestampMs : null,
    };
  }

  /** @returns the reason if a message was permanently rejected, otherwise null */
  async #storeWithRetries(
    topic: string,
    requests: readonly (readonly OutgoingMessage[])[],
    signal: AbortSignal,
  ): Promise<string | null> {
    let refusal: string | null = null;
    for (const copies of requests) {
      for (;;) {
        const failure = await this.#store(topic, copies).then(() => null, callFailure);
        if (failure === null) break;
        if (PERMANENT_ERRORS.test(failure.code)) {
          if (copies.length === 1)
            refusal = `the standby refuses ${copies[0]!.messageId}: ${failure.message}`;
          else
            refusal =
              (await this.#storeWithRetries(
                topic,
                copies.map((copy) => [copy]),
                signal,
              )) ?? refusal;
          break;
        }
        this.#reportProblem(`the standby does not take messages of ${topic}: ${failure.message}`);
        await pause(RETRY_PAUSE_MS, undefined, { signal });
      }
    }
    return refusal;
  }

  async #store(topic: string, messages: readonly OutgoingMessage[]): Promise<void> {
    const { writable, acceptMessageTypes } = await this.#core.routes.get(topic);
    // A committed message arrives as a normal message, which a transaction topic rejects.
    const asHalves =
      acceptMessageTypes.length === 1 && acceptMessageTypes[0] === messageType.TRANSACTION;
    const copies = asHalves
      ? messages.map((one) => ({ ...one, messageType: messageType.TRANSACTION }))
      : messages;
    const names = writable.map(({ name }) => name);
    const owners = copies.map(({ messageGroup, messageId }) =>
      names.length < 2 ? names[0] : fifoBrokerGroup(messageGroup ?? messageId, names),
    );
    const parts = await Promise.all(
      [...new Set(owners)].map((owner) =>
        this.#dispatcher.send(
          topic,
          copies.filter((_, i) => owners[i] === owner),
          writable.find(({ name }) => name === owner),
        ),
      ),
    );
    const receipts = parts.flat().map((outcome) => {
      if ('code' in outcome) throw outcome;
      return outcome;
    });
    if (copies[0]!.messageType === messageType.TRANSACTION)
      await Promise.all(
        receipts.map((receipt) => this.#transactions.end(receipt, transactionResolution.COMMIT)),
      );
    this.copied += copies.length;
  }
}

/** Splits copies into requests, at each change of message type and at the size limit. */
function requestsOf(copies: readonly OutgoingMessage[]): readonly OutgoingMessage[][] {
  const requests: OutgoingMessage[][] = [];
  let sizeBytes = 0;
  for (const copy of copies) {
    const last = requests.at(-1);
    sizeBytes += copy.body.length;
    if (last?.[0]!.messageType === copy.messageType && sizeBytes <= REQUEST_BYTES_MAX) {
      last.push(copy);
    } else {
      requests.push([copy]);
      sizeBytes = copy.body.length;
    }
  }
  return requests;
}
