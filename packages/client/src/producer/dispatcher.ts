import { setTimeout as pause } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import {
  decodeReason,
  decodeSendMessageResponse,
  encodeSendMessageRequest,
  fifoBrokerGroup,
  messageTypeName,
  type MessageType,
  type OutgoingMessage,
  type SendResponse,
  type SendResultEntry,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { messagingPath } from '../messaging-rpc.js';
import { type BrokerTarget, type Route } from '../route-cache.js';
import { backoffMs } from '../settings.js';
import { callFailure, isOk, isTransportFailure, statusToError } from '../status-error.js';
import { type SendReceipt } from './message.js';

/** The result of sending one message. */
export type SendOutcome = SendReceipt | MqError;

/** Transient failures, which are retried. */
const RETRYABLE: ReadonlySet<string> = new Set([
  'TOO_MANY_REQUESTS',
  'HA_NOT_AVAILABLE',
  'INTERNAL_ERROR',
  'REQUEST_TIMEOUT',
]);

/** Failures that guarantee that nothing was stored, so the retry may use another broker group. */
const NOT_STORED: ReadonlySet<string> = new Set(['TOO_MANY_REQUESTS', 'HA_NOT_AVAILABLE']);

interface Attempt {
  /** One outcome per message of the attempt, in order. */
  readonly outcomes: readonly SendOutcome[];
  /** Whether the messages may or may not have been stored. */
  readonly unknown: boolean;
  /** The broker group that may have stored the messages; retries must go there. Null if none. */
  readonly mayBeAt: BrokerTarget | null;
  /** Whether to fail over to another address without a backoff. */
  readonly moveOn: boolean;
}

/** Where the earlier attempts of one request went. */
interface Attempted {
  /** The addresses that were used since the last backoff. */
  addresses: string[];
  /** The broker group of the last attempt; null before the first. */
  brokerName: string | null;
}

/**
 * Retries the messages of one request until each is stored, permanently rejected, or out of
 * attempts. A retry keeps the message ID, so that the broker group can deduplicate it. Broker
 * groups do not share IDs, so a message that one may have stored is retried only there.
 */
export class SendDispatcher {
  readonly #core: ClientCore;
  readonly #attemptsMax: number;
  /** The round-robin position of each topic that has a cached route. */
  readonly #turns = new Map<string, number>();

  constructor(core: ClientCore, attemptsMax: number) {
    this.#core = core;
    this.#attemptsMax = attemptsMax;
  }

  /**
   * @param place the broker group that must store the messages, or null for any
   * @returns one outcome per message, in order; never rejects
   */
  async send(
    topic: string,
    messages: readonly OutgoingMessage[],
    place: BrokerTarget | null = null,
  ): Promise<readonly SendOutcome[]> {
    const results: SendOutcome[] = new Array<SendOutcome>(messages.length);
    let left = messages.map((_, i) => i);
    const attempted: Attempted = { addresses: [], brokerName: null };
    let unknown = false;
    for (let attempt = 1; left.length > 0; attempt++) {
      const batch = left.map((i) => messages[i]!);
      const outcome = await this.#attempt(topic, batch, attempted, place);
      unknown ||= outcome.unknown;
      place ??= outcome.mayBeAt;
      const again: number[] = [];
      for (let k = 0; k < left.length; k++) {
        const result = outcome.outcomes[k]!;
        results[left[k]!] = result;
        if ('code' in result && RETRYABLE.has(result.code)) again.push(left[k]!);
      }
      left = again;
      if (left.length === 0 || attempt >= this.#attemptsMax || !this.#core.running) break;
      if (!outcome.moveOn) {
        attempted.addresses = [];
        await pause(jitter(backoffMs(this.#core.settings, attempt)));
      }
    }
    return unknown ? results.map((result) => asUnknown(result)) : results;
  }

  async #attempt(
    topic: string,
    batch: readonly OutgoingMessage[],
    attempted: Attempted,
    place: BrokerTarget | null,
  ): Promise<Attempt> {
    let route: Route;
    let broker: BrokerTarget;
    let request: Buffer;
    try {
      route = await this.#core.routes.get(topic);
      checkTypes(route, batch, this.#core.settings.validateMessageType);
      broker =
        place === null
          ? this.#chooseBroker(route, batch[0]!.messageGroup, attempted.brokerName)
          : (route.writable.find(({ name }) => name === place.name) ?? place);
      request = encodeSendMessageRequest(this.#core.resource(topic), batch);
    } catch (error) {
      return failed(batch, callFailure(error));
    }
    const addresses = this.#core.rpc.pool.preferred(broker.addresses);
    const isUnused = (candidate: string): boolean => !attempted.addresses.includes(candidate);
    const address = addresses.find(isUnused) ?? addresses[0]!;
    attempted.addresses.push(address);
    attempted.brokerName = broker.name;
    let response: SendResponse;
    try {
      response = decodeSendMessageResponse(
        await this.#core.rpc.unaryAt(address, messagingPath.sendMessage, request),
      );
    } catch (error) {
      if (isTransportFailure(error)) this.#core.routes.refresh(topic);
      const unknown = isTransportFailure(error) && !error.neverBegun;
      return {
        ...failed(batch, callFailure(error)),
        unknown,
        mayBeAt: unknown ? broker : null,
        moveOn: isTransportFailure(error) && addresses.some(isUnused),
      };
    }
    return this.#readResponse(response, topic, broker, batch);
  }

  #readResponse(
    response: SendResponse,
    topic: string,
    broker: BrokerTarget,
    batch: readonly OutgoingMessage[],
  ): Attempt {
    const { entries, status } = response;
    if (entries.length === 0) {
      const error = isOk(status)
        ? new MqError('INTERNAL_ERROR', 'the server returned OK without a result')
        : statusToError(status);
      if (error.code === 'FORBIDDEN' || error.code === 'TOPIC_NOT_FOUND') {
        this.#core.routes.refresh(topic);
      }
      return {
        ...failed(batch, error),
        unknown: error.code === 'REQUEST_TIMEOUT',
        mayBeAt: NOT_STORED.has(error.code) ? null : broker,
      };
    }
    // RocketMQ's proxy responds to a batch with a single entry.
    const one = entries.length !== batch.length;
    const outcomes = batch.map((message, i) =>
      receiptOf(message, topic, broker.name, one ? entries[0]! : entries[i]!, one && i > 0),
    );
    const unknown = outcomes.some((item) => 'code' in item && item.code === 'REQUEST_TIMEOUT');
    const open = outcomes.some((item) => 'code' in item && !NOT_STORED.has(item.code));
    return { outcomes, unknown, mayBeAt: open ? broker : null, moveOn: false };
  }

  /**
   * Chooses round robin, except that a message group goes to its owning broker group.
   * @param previous the broker group of the last attempt; a retry continues with the next one
   */
  #chooseBroker(route: Route, messageGroup: string | null, previous: string | null): BrokerTarget {
    const { writable } = route;
    if (writable.length === 0) {
      this.#core.routes.refresh(route.topic);
      throw new MqError('FORBIDDEN', `the topic ${route.topic} has no writable queue`);
    }
    if (messageGroup !== null) {
      const owner = fifoBrokerGroup(
        messageGroup,
        writable.map(({ name }) => name),
      );
      return writable.find(({ name }) => name === owner)!;
    }
    const { pool } = this.#core.rpc;
    const start =
      previous === null
        ? this.#nextTurn(route.topic)
        : writable.findIndex(({ name }) => name === previous) + 1;
    for (let i = 0; i < writable.length; i++) {
      const broker = writable[(start + i) % writable.length]!;
      if (broker.addresses.some((address) => !pool.isIsolated(address))) return broker;
    }
    return writable[start % writable.length]!;
  }

  #nextTurn(topic: string): number {
    const turn = this.#turns.get(topic) ?? Math.floor(Math.random() * 1024);
    this.#turns.set(topic, turn + 1);
    return turn;
  }
}

function checkTypes(route: Route, batch: readonly OutgoingMessage[], validate: boolean): void {
  if (!validate || route.acceptMessageTypes.length === 0) return;
  for (const message of batch) {
    if (route.acceptMessageTypes.includes(message.messageType)) continue;
    const accepted = route.acceptMessageTypes.map((type) => messageTypeName(type as MessageType));
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      `the message is of type ${messageTypeName(message.messageType)}, but topic "${route.topic}" takes ` +
        `${accepted.join(', ')}; send it to a topic of its type`,
    );
  }
}

function receiptOf(
  message: OutgoingMessage,
  topic: string,
  brokerName: string,
  entry: SendResultEntry,
  offsetUnknown: boolean,
): SendOutcome {
  if (!isOk(entry.status)) return statusToError(entry.status);
  const messageId = entry.messageId === '' || offsetUnknown ? message.messageId : entry.messageId;
  const { reason, detail } = decodeReason(entry.status);
  return {
    messageId,
    transactionId: entry.transactionId === '' ? messageId : entry.transactionId,
    topic,
    queueOffset: offsetUnknown || entry.recallHandle !== '' ? -1 : entry.offset,
    brokerName: reason === 'stored-elsewhere' ? detail : brokerName,
    recallHandle: entry.recallHandle,
  };
}

function failed(batch: readonly OutgoingMessage[], error: MqError): Attempt {
  return { outcomes: batch.map(() => error), unknown: false, mayBeAt: null, moveOn: false };
}

/** After an attempt with an unknown outcome, a rejection does not prove that nothing was stored. */
function asUnknown(outcome: SendOutcome): SendOutcome {
  if (!('code' in outcome) || outcome.code === 'REQUEST_TIMEOUT') return outcome;
  return new MqError(
    'REQUEST_TIMEOUT',
    `the outcome is unknown because an attempt got no response; the last attempt failed with ${outcome.code}: ${outcome.message}`,
    { cause: outcome },
  );
}

function jitter(ms: number): number {
  return ms * (0.75 + Math.random() * 0.5);
}
