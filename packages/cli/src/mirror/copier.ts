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
/** Of the bodies of one request, unless one alone is larger. */
const REQUEST_BYTES_MAX = 1024 * 1024;
/** Refusals that lie in the message. All others are waited out. */
const HOPELESS = /^(MESSAGE_(BODY|PROPERTIES)_|ILLEGAL_MESSAGE_)/;

/**
 * Stores copies of messages at the standby. A copy is the same, and goes to the same broker group, whenever it is made: so the
 * standby knows one that comes again after a crash.
 */
export class Copier {
  copied = 0;
  readonly #name: string;
  readonly #core: ClientCore;
  readonly #dispatcher: SendDispatcher;
  readonly #transactions: TransactionEnder;
  readonly #trouble: (text: string) => void;

  /** @param core of the standby, with a client id that outlasts the process */
  constructor(name: string, core: ClientCore, trouble: (text: string) => void) {
    this.#name = name;
    this.#core = core;
    this.#dispatcher = new SendDispatcher(core, ATTEMPTS);
    this.#transactions = new TransactionEnder(core, ATTEMPTS, null, 0);
    this.#trouble = trouble;
  }

  /**
   * Resolves when they are stored, in their order, however long that takes.
   * @param messages of one topic
   * @throws RejectedMessage when the standby will never take one of them; the others are stored
   */
  async copy(messages: readonly MessageView[], signal: AbortSignal): Promise<void> {
    const copies = messages.flatMap((message) => this.#copyOf(message) ?? []);
    const refusal = await this.#insist(messages[0]!.topic, requestsOf(copies), signal);
    if (refusal !== null) throw new RejectedMessage(refusal);
  }

  /** @returns null for what came from the other side */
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
      // It has waited already, and brokers count the delay of an old message from its birth.
      deliveryTimestampMs:
        message.messageType === messageType.DELAY ? message.bornTimestampMs : null,
    };
  }

  /** @returns why one was refused for good; null = none was */
  async #insist(
    topic: string,
    requests: readonly (readonly OutgoingMessage[])[],
    signal: AbortSignal,
  ): Promise<string | null> {
    let refusal: string | null = null;
    for (const copies of requests) {
      for (;;) {
        const failure = await this.#store(topic, copies).then(() => null, callFailure);
        if (failure === null) break;
        if (HOPELESS.test(failure.code)) {
          if (copies.length === 1)
            refusal = `the standby refuses ${copies[0]!.messageId}: ${failure.message}`;
          else
            refusal =
              (await this.#insist(
                topic,
                copies.map((copy) => [copy]),
                signal,
              )) ?? refusal;
          break;
        }
        this.#trouble(`the standby does not take messages of ${topic}: ${failure.message}`);
        await pause(RETRY_PAUSE_MS, undefined, { signal });
      }
    }
    return refusal;
  }

  async #store(topic: string, messages: readonly OutgoingMessage[]): Promise<void> {
    const { writable, acceptMessageTypes } = await this.#core.routes.get(topic);
    // What was committed comes as a normal message, which its topic does not take.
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
      [...new Set(owners)].map((home) =>
        this.#dispatcher.send(
          topic,
          copies.filter((_, i) => owners[i] === home),
          writable.find(({ name }) => name === home),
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

/** Cuts where the type changes, or a request is full. */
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
