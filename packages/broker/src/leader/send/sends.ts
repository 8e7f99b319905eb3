/*
 * The send path on the leader: validates a send call, selects the queue, and routes each message to
 * normal storage, the timer service (delayed messages) or the transaction service (half messages).
 *
 * Invariants: a duplicate send within the deduplication window is stored only once, so retries are
 * idempotent (send-deduplicator.ts). HA_NOT_AVAILABLE means that nothing was stored. On a
 * synchronous master, every kind of send and every duplicate also waits for the slave.
 *
 * Callers: the gRPC and remoting APIs, through the messaging service.
 */

import { assert, isMqError, MqError, type Slicer, type ShareUser } from '@raftmq/base';
import {
  protocolLimits,
  messageType,
  prepareCopy,
  prepareStoredMessage,
  topicNotFound,
  validateSendTopic,
  type PlainSend,
  type PreparedMessage,
  type PrepareOptions,
} from '@raftmq/protocol';
import {
  FEW_MESSAGES_MAX,
  notAllowed,
  WRITABLE,
  type SendListener,
  type SendOutcome,
  type SendResult,
  type SentMessage,
  type StoredHalf,
  type TopicConfig,
} from '../../messaging.js';
import { nameSalt } from '../../state/tables/id-table.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { notLeading } from '../common/leadership.js';
import { type Proposer } from '../common/proposals.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { type Placement } from '../placement/placement.js';
import { PlainRecords } from './call-records.js';
import { type SendDeduplicator } from './send-deduplicator.js';
import { type QueueSelector } from './queue-selector.js';
import { type LiteShares } from '../lite/lite-shares.js';
import { type LeaderContext } from '../common/context.js';

/** How a large send yields to other work. */
export interface SendSlices {
  readonly slicer: Slicer;
  /** Call this after the last pause. It throws if the send can no longer be stored. */
  readonly check: () => void;
}

export interface SendsOptions extends LeaderContext {
  readonly placement: Pick<Placement, 'refusal'>;
  readonly queueSelector: QueueSelector;
  readonly deduplicator: SendDeduplicator;
  /** Stores delayed messages. A message that is already due goes directly to its queue. */
  readonly timers: {
    send(
      topic: TopicRow,
      messages: readonly SentMessage[],
      queueId: number,
      sender: number,
      user: ShareUser,
      slices?: SendSlices,
    ): Promise<readonly SendOutcome[]>;
  };
  /** Stores half messages until their transaction is committed or rolled back. */
  readonly transactions: {
    send(
      topic: TopicConfig,
      messages: readonly SentMessage[],
      clientId: string,
      user: ShareUser,
      slices?: SendSlices,
    ): Promise<readonly StoredHalf[]>;
  };
  readonly liteShares: LiteShares;
  readonly replication: Pick<Proposer, 'awaitSlave'>;
  readonly secret: ReceiptSecret;
}

/** The maximum stored size of one send call, which must fit into a single log entry. */
const SEND_SIZE_BYTES_MAX = protocolLimits.sendBodiesSizeBytesMax + 16 * 1024 * 1024;

/** The bodies and the keys of a part that is stored without slices. */
const SMALL_PART = { bytesMax: 1024 * 1024, keysMax: 16 * 1024 };

/** Handles send calls from all protocols. */
export class Sends {
  readonly #options: SendsOptions;
  /** The sender hash of the last call, because consecutive calls usually share their client. */
  #lastClientId: string | null = null;
  #lastSender = 0;

  constructor(options: SendsOptions) {
    this.#options = options;
  }

  /**
   * Stores the messages of one request. Messages for the same queue (by message group, lite topic
   * or priority) are stored in order, in one entry. Delayed messages wait for their delivery time.
   * Half messages are stored all or none. A recent duplicate is not stored again; the result has
   * its original offset.
   * @param clientId the producer that gets transaction checks first
   * @param slicer slices the work for a large send, which later calls can then overtake
   * @param user the user for whose shares half messages, delayed messages and lite topics count
   * @throws MqError if nothing was stored, such as TOPIC_NOT_FOUND, FORBIDDEN,
   *   MESSAGE_PROPERTY_CONFLICT_WITH_TYPE or LITE_TOPIC_QUOTA_EXCEEDED
   */
  async send(
    name: string,
    messages: readonly SentMessage[],
    clientId: string = '',
    slicer?: Slicer,
    user: ShareUser = null,
  ): Promise<SendResult> {
    assert(messages.length > 0, 'a send call has messages');
    const { leadership, tables } = this.#options;
    if (!leadership.serves) throw notLeading();
    const topic = tables.topics.get(name);
    if (topic === undefined) throw topicNotFound(name);
    if (user !== null && topic.config.type === 'LITE' && !messages.some(mayWait)) {
      const names = messages.map(({ liteTopic }) => liteTopic ?? '');
      const store = (): Promise<SendResult> => this.send(name, messages, clientId, slicer);
      const { liteShares } = this.#options;
      const missing = slicer && (await liteShares.countMissing(name, names, slicer));
      return liteShares.admit(user, name, missing ?? names, 0, store);
    }
    const sender = nameSalt(clientId) >>> 0;
    const path = sendPathOf(name, topic.config, messages);
    const isSliced = slicer !== undefined && path !== 'transaction';
    // A large send for one queue is checked in `#storeLarge`.
    if (!isSliced) this.#checkPlacement(topic, messages);
    else if (path === 'parts')
      await slicer.each(messages, (one) => this.#checkPlacement(topic, [one]));
    let result: SendResult;
    if (isSliced) result = await this.#storeLarge(topic, messages, sender, path, slicer, user);
    else if (path === 'one queue') result = await this.#store(topic, messages, sender);
    else if (path === 'transaction')
      result = await this.#storeHalves(topic, messages, clientId, user, slicer);
    else
      result = await sendInParts(messages, (part, timed) =>
        timed ? this.#storeTimed(name, part, sender, user) : this.#store(topic, part, sender),
      );
    return afterSlave(this.#options, result) ?? result;
  }

  /**
   * The fast path of {@link send}. The messages go to consecutive offsets of one queue.
   * @returns false if nothing was done, and the call must go to `send`: for every case but new
   *   messages for a writable topic at the leader of a broker group that accepts them
   */
  sendPlain(name: string, send: PlainSend, clientId: string, listener: SendListener): boolean {
    const { leadership, tables, placement, deduplicator, storeHost } = this.#options;
    const topic = tables.topics.get(name);
    if (!leadership.serves || topic === undefined) return false;
    const { type, permission } = topic.config;
    if ((type !== 'NORMAL' && type !== 'MIXED') || (permission & WRITABLE) === 0) return false;
    const { chosenQueueId } = send;
    if (placement.refusal(topic.config, [{ messageGroup: null, chosenQueueId }]) !== null)
      return false;
    if (clientId !== this.#lastClientId) this.#lastSender = nameSalt(clientId) >>> 0;
    this.#lastClientId = clientId;
    const records = new PlainRecords(send, name, storeHost(), this.#lastSender);
    // The general path checks the format version for a large message.
    if (records.sizeBytes > protocolLimits.bodySizeBytesMax) return false;
    const call = new PlainCall(this.#options, listener);
    return deduplicator.sendPlain(topic, records, this.#options.queueSelector, call);
  }

  readonly #failed = (error: unknown): never => {
    this.#options.probe.sendsFailed++;
    throw error;
  };

  async #store(
    topic: TopicRow,
    messages: readonly SentMessage[],
    sender: number,
  ): Promise<SendResult> {
    const { deduplicator, queueSelector, storeHost } = this.#options;
    const options = { storeHost: storeHost(), sender };
    const prepared = new Array<PreparedMessage>(messages.length);
    for (let i = 0; i < messages.length; i++)
      prepared[i] = prepareSent(messages[i]!, topic.config.name, options);
    checkSendSize(prepared);
    const queueId = queueSelector.forCall(topic.config, messages);
    try {
      return await deduplicator.send({ topic, queueId, messages, prepared });
    } catch (error) {
      return this.#failed(error);
    }
  }

  /** Repeats the checks of {@link send} before each proposal, because other work runs in between. */
  #checkAgain(topic: TopicRow, messages: readonly SentMessage[], term: number): void {
    const { leadership, tables } = this.#options;
    const { name } = topic.config;
    if (!leadership.serves || leadership.role.term !== term) throw notLeading();
    if (tables.topics.get(name) !== topic) throw topicNotFound(name);
    sendPathOf(name, topic.config, messages);
    this.#checkPlacement(topic, messages);
  }

  #checkPlacement(topic: TopicRow, messages: readonly SentMessage[]): void {
    const refusal = this.#options.placement.refusal(topic.config, messages);
    if (refusal !== null) throw refusal;
  }

  #storeLarge(
    topic: TopicRow,
    messages: readonly SentMessage[],
    sender: number,
    path: 'one queue' | 'parts',
    slicer: Slicer,
    user: ShareUser,
  ): Promise<SendResult> {
    const { leadership, deduplicator, queueSelector, storeHost } = this.#options;
    const { name } = topic.config;
    const { term } = leadership.role;
    const options = { storeHost: storeHost(), sender };
    const store = async (part: readonly SentMessage[], timed: boolean): Promise<SendResult> => {
      // Unless they are delayed, all messages of a part have the same placement.
      const placed = timed ? part : [part[0]!];
      const check = (): void => this.#checkAgain(topic, placed, term);
      check();
      if (timed) return this.#storeTimed(name, part, sender, user, { slicer, check });
      if (isSmallPart(part)) return this.#store(topic, part, sender);
      const queueId = queueSelector.forCall(topic.config, placed);
      const prepared = await slicer.map(part, (message) => prepareSent(message, name, options));
      checkSendSize(prepared);
      const call = { topic, queueId, messages: part, prepared };
      return deduplicator.sendLarge(call, slicer, check).catch(this.#failed);
    };
    return path === 'parts' ? sendInParts(messages, store, slicer) : store(messages, false);
  }

  async #storeTimed(
    name: string,
    messages: readonly SentMessage[],
    sender: number,
    user: ShareUser,
    slices?: SendSlices,
  ): Promise<SendResult> {
    const { tables, secret, queueSelector, timers, probe } = this.#options;
    // Recall handles are signed with the secret. The topic may be deleted during this await.
    if (!secret.ready) await secret.ensure();
    const topic = tables.topics.get(name);
    if (topic === undefined) throw topicNotFound(name);
    const queueId = queueSelector.forCall(topic.config, messages);
    try {
      const outcomes = await timers.send(topic, messages, queueId, sender, user, slices);
      probe.messagesRepeated += outcomes.filter(({ isNew }) => !isNew).length;
      return { queueId, firstQueueOffset: outcomes[0]!.offset, outcomes };
    } catch (error) {
      return this.#failed(error);
    }
  }

  async #storeHalves(
    topic: TopicRow,
    messages: readonly SentMessage[],
    clientId: string,
    user: ShareUser,
    slicer?: Slicer,
  ): Promise<SendResult> {
    const { term } = this.#options.leadership.role;
    const slices = slicer && { slicer, check: () => this.#checkAgain(topic, messages, term) };
    const halves = await this.#options.transactions.send(
      topic.config,
      messages,
      clientId,
      user,
      slices,
    );
    const outcomes = halves.map(({ number: offset, transactionId, position }) => {
      return { ...STORED, offset, transactionId, position, isNew: false };
    });
    return {
      queueId: messages[0]!.chosenQueueId ?? 0,
      firstQueueOffset: outcomes[0]!.offset,
      outcomes,
    };
  }
}

/** Completes a send of the fast path as {@link Sends.send} completes any other. */
class PlainCall implements SendListener {
  readonly #options: SendsOptions;
  readonly #listener: SendListener;

  constructor(options: SendsOptions, listener: SendListener) {
    this.#options = options;
    this.#listener = listener;
  }

  stored(result: SendResult): void {
    const listener = this.#listener;
    const waiting = afterSlave(this.#options, result);
    if (waiting === null) return listener.stored(result);
    waiting.then((final) => listener.stored(final)).catch((error: unknown) => this.failed(error));
  }

  failed(error: unknown): void {
    this.#options.probe.sendsFailed++;
    this.#listener.failed(error);
  }
}

/**
 * On a synchronous master, waits for the slave and adds its failure to the result.
 * @returns null if there is nothing to wait for
 */
function afterSlave({ replication }: SendsOptions, result: SendResult): Promise<SendResult> | null {
  const waiting = replication.awaitSlave?.() ?? null;
  if (waiting === null) return null;
  return waiting.then((outcome) => {
    if (outcome === 'stored') return result;
    const slaveFailure = outcome === 'timeout' ? 'FLUSH_SLAVE_TIMEOUT' : 'SLAVE_NOT_AVAILABLE';
    return { ...result, slaveFailure };
  });
}

const STORED: SendOutcome = { offset: 0, recallHandle: '', isNew: true, error: null };

/**
 * Validates a send call and decides how its messages are stored.
 * @throws MqError if the topic does not accept the messages, or only some of them are transactional
 */
function sendPathOf(
  name: string,
  topic: TopicConfig,
  messages: readonly SentMessage[],
): 'one queue' | 'parts' | 'transaction' {
  const first = messages[0]!;
  if (first.fitsAnyTopic !== true) validateSendTopic(name, messages, topic.type);
  if ((topic.permission & WRITABLE) === 0) throw notAllowed(name, 'writable');
  const isHalf = first.messageType === messageType.TRANSACTION;
  let needsParts = false;
  let keys = 0;
  let pending = 0;
  for (let i = 0; i < messages.length; i++) {
    const message = messages[i]!;
    if ((message.messageType === messageType.TRANSACTION) !== isHalf) {
      throw new MqError(
        'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
        'some messages of the call are transactional and some are not; send them in separate calls',
      );
    }
    needsParts ||= isTimed(message) || !shareQueue(message, first);
    keys += message.keys.length;
    if (isHalf || isTimed(message)) pending++;
  }
  if (pending > protocolLimits.pendingMessagesPerSendMax) {
    throw new MqError(
      'PAYLOAD_TOO_LARGE',
      `one call has ${pending} delayed or transactional messages; the limit is ${protocolLimits.pendingMessagesPerSendMax}: send them in several calls`,
    );
  }
  if (keys > protocolLimits.keysPerSendMax) {
    throw new MqError(
      'PAYLOAD_TOO_LARGE',
      `the messages of one call have ${keys} keys; the limit is ${protocolLimits.keysPerSendMax}: send them in several calls`,
    );
  }
  if (isHalf) return 'transaction';
  return needsParts ? 'parts' : 'one queue';
}

function isSmallPart(part: readonly SentMessage[]): boolean {
  return (
    part.length <= FEW_MESSAGES_MAX &&
    part.reduce((sum, { body }) => sum + body.length, 0) <= SMALL_PART.bytesMax &&
    part.reduce((sum, { keys }) => sum + keys.length, 0) <= SMALL_PART.keysMax
  );
}

function isTimed({ deliveryTimestampMs = null, delayMs = 0 }: SentMessage): boolean {
  return deliveryTimestampMs !== null || delayMs > 0;
}

function mayWait(message: SentMessage): boolean {
  return isTimed(message) || message.messageType === messageType.TRANSACTION;
}

/** Whether two messages have the same message group, lite topic and priority. */
function shareQueue(a: SentMessage, b: SentMessage): boolean {
  return (
    a.messageGroup === b.messageGroup && a.liteTopic === b.liteTopic && a.priority === b.priority
  );
}

/** The key of the part with the delayed messages. All other keys contain NUL characters. */
const TIMED = 'timed';

/**
 * Splits a send call into parts that are stored independently, each with its own outcome: one part
 * per message group, lite topic and priority, and one part for all delayed messages.
 * @throws MqError if all parts failed with the same code; HA_NOT_AVAILABLE then means that nothing
 *   was stored
 */
async function sendInParts(
  messages: readonly SentMessage[],
  store: (part: readonly SentMessage[], timed: boolean) => Promise<SendResult>,
  slicer?: Slicer,
): Promise<SendResult> {
  const parts = new Map<string, number[]>();
  for (const [i, message] of messages.entries()) {
    if (slicer?.isDue === true) await slicer.pause();
    const { messageGroup, liteTopic, priority } = message;
    const place = `${messageGroup ?? ''}\0${liteTopic ?? ''}\0${priority ?? ''}`;
    const key = isTimed(message) ? TIMED : place;
    const part = parts.get(key);
    if (part === undefined) parts.set(key, [i]);
    else part.push(i);
  }
  const outcomes = new Array<SendOutcome>(messages.length);
  let queueId = 0;
  const storePart = async ([key, places]: [string, number[]]): Promise<void> => {
    const part = places.map((i) => messages[i]!);
    try {
      const result = await store(part, key === TIMED);
      if (places[0] === 0) queueId = result.queueId;
      const queue = key === TIMED ? null : { queueId: result.queueId };
      for (const [i, place] of places.entries()) {
        if (slicer?.isDue === true) await slicer.pause();
        const offset = result.firstQueueOffset + i;
        outcomes[place] = { ...STORED, offset, ...result.outcomes?.[i], ...queue };
      }
    } catch (error) {
      for (const place of places) outcomes[place] = { ...STORED, isNew: false, error };
    }
  };
  await Promise.all(
    slicer === undefined ? [...parts].map(storePart) : await slicer.map([...parts], storePart),
  );
  const { error, offset: firstQueueOffset } = outcomes[0]!;
  const hasSameError = (other: SendOutcome): boolean =>
    isMqError(other.error) && isMqError(error) && other.error.code === error.code;
  if (outcomes.every(hasSameError)) throw error;
  return { queueId, firstQueueOffset, outcomes };
}

/** Prepares a new message, or the copy of a stored one. */
export function prepareSent(
  message: SentMessage,
  topic: string,
  options: PrepareOptions,
): PreparedMessage {
  return message.record === undefined
    ? prepareStoredMessage(message, topic, options)
    : prepareCopy(message.record, options.sender ?? 0);
}

/**
 * Returns the total stored size of the messages of one send call.
 * @throws MqError PAYLOAD_TOO_LARGE if several messages exceed `bytesMax`, by default what fits
 *   into one log entry
 */
export function checkSendSize(
  messages: readonly PreparedMessage[],
  bytesMax = SEND_SIZE_BYTES_MAX,
): void {
  let sizeBytes = 0;
  for (let i = 0; i < messages.length; i++) sizeBytes += messages[i]!.sizeBytes;
  if (sizeBytes > bytesMax && messages.length > 1) {
    throw new MqError(
      'PAYLOAD_TOO_LARGE',
      `the messages of one call take ${sizeBytes} bytes; the limit is ${bytesMax}: send them in several calls`,
    );
  }
}
