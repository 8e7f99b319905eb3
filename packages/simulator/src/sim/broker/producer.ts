import { crc32 } from '@raftmq/base';
import { type PublishMessage, type SendResult } from '@raftmq/broker/internal';
import {
  encodeSendMessageRequest,
  messageType,
  protocolLimits,
  readPlainSend,
  transactionSource,
  type PlainSend,
  type TopicType,
} from '@raftmq/protocol';
import { WALL_START_MS } from '../clock.js';
import { type World } from '../world.js';
import { type CallOutcome } from './client-network.js';
import { SimClient } from './clients.js';

type MessagePlace = Partial<Pick<PublishMessage, 'messageGroup' | 'priority' | 'liteTopic'>>;

/**
 * Sends messages, and retries failed sends with the same ids. Producers share no message groups.
 */
export class Producer extends SimClient {
  #sequence = 0;
  #wellBehaved = false;

  protected override async run(): Promise<void> {
    const { scenario } = this.tools;
    while (!this.stopping) {
      await this.pause(scenario.cluster.thinkMs);
      const { name, type } = this.random.pick(scenario.topics);
      if (type === 'DELAY') await this.#sendTimed(name);
      else if (type === 'TRANSACTION') await this.#transact(name);
      else if (type === 'NORMAL' && scenario.concurrentSends !== undefined)
        await Promise.all(
          Array.from({ length: scenario.concurrentSends }, () => this.#send(name, {})),
        );
      else await this.#send(name, this.#place(type));
    }
  }

  /** The fields that route a message to a queue, by topic type. */
  #place(type: TopicType): MessagePlace {
    if (type === 'FIFO') return { messageGroup: `${this.name}-${this.random.integer(0, 3)}` };
    if (type === 'PRIORITY') return { priority: this.random.integer(0, 4) };
    if (type === 'LITE') return { liteTopic: this.random.pick(this.tools.scenario.liteNames) };
    return {};
  }

  async #send(topic: string, place: MessagePlace): Promise<void> {
    const { watch } = this.tools;
    const messages = this.#messages(place);
    const ids = messages.map((message) => message.messageId);
    const plain = plainSend(topic, messages);
    await this.#sendWithRetries(topic, ids, (before) =>
      this.call({
        label: `send ${ids[0]}`,
        run: async (messaging) => {
          const result = await new Promise<SendResult>((stored, failed) => {
            if (plain === null || !messaging.sends.sendPlain(topic, plain, '', { stored, failed }))
              stored(messaging.sends.send(topic, messages));
          });
          watch.sent(topic, ids, result, before);
          watch.sends.confirmed(ids, result);
        },
      }),
    );
  }

  /** Sends delayed messages, and recalls some of them. */
  async #sendTimed(topic: string): Promise<void> {
    const { watch, scenario, world } = this.tools;
    const nowMs = Math.floor(WALL_START_MS + world.nowMs);
    const messages = this.#messages({}).map((message) => ({
      ...message,
      deliveryTimestampMs: nowMs + Math.floor(this.random.next() * scenario.delayMaxMs),
    }));
    const ids = messages.map((message) => message.messageId);
    const results = await this.#sendWithRetries(topic, ids, () =>
      this.call({
        label: `send timed ${ids[0]}`,
        run: async (messaging) => {
          const result = await messaging.sends.send(topic, messages);
          watch.sentTimed(topic, ids);
          watch.sends.confirmed(ids, result);
          return result.outcomes!;
        },
      }),
    );
    for (const { recallHandle } of results ?? []) {
      if (recallHandle === '' || !this.random.withProbability(scenario.recallProbability)) continue;
      await this.pause(scenario.delayMaxMs * 0.3);
      await this.call({
        label: `recall ${ids[0]}`,
        run: async (messaging) =>
          watch.recalled(await messaging.timers.recall(topic, recallHandle)),
      });
    }
  }

  /** Sends half messages, and decides them immediately or at a transaction check. */
  async #transact(topic: string): Promise<void> {
    const { watch, scenario } = this.tools;
    const messages = this.#messages({}).map((message) => ({
      ...message,
      messageType: messageType.TRANSACTION,
    }));
    const ids = messages.map((message) => message.messageId);
    const sent = await this.#sendWithRetries(topic, ids, () =>
      this.call({
        label: `send half ${ids[0]}`,
        run: async (messaging) => {
          const sent = await messaging.sends.send(topic, messages, this.name);
          watch.sentHalves(topic, ids);
          watch.sends.confirmed(ids, sent);
          return sent;
        },
      }),
    );
    if (sent === null) return;
    for (const id of ids) {
      if (this.random.withProbability(scenario.orphanProbability)) continue;
      await this.pause(scenario.unitMs * 0.1);
      const decision = this.#decide(topic, id, verdictOf(id), transactionSource.CLIENT);
      if (this.random.withProbability(scenario.contraryProbability))
        await this.#decide(topic, id, !verdictOf(id), transactionSource.CLIENT);
      await decision;
    }
  }

  /** Handles a transaction check from the broker. */
  async check(topic: string, id: string): Promise<void> {
    const { scenario } = this.tools;
    if (!this.#wellBehaved && this.random.withProbability(0.2)) return;
    await this.pause(scenario.unitMs * 0.05);
    await this.#decide(topic, id, verdictOf(id), transactionSource.SERVER_CHECK);
  }

  /** Stops sending, and responds to every transaction check from now on. */
  finish(): void {
    this.#wellBehaved = true;
    this.stop();
  }

  async #decide(topic: string, id: string, commit: boolean, source: number): Promise<void> {
    const { watch, scenario } = this.tools;
    for (let left = this.random.integer(1, 2); left > 0; left--) {
      const outcome = await this.call({
        label: `${commit ? 'commit' : 'roll back'} ${id}`,
        run: async (messaging) => {
          await messaging.transactions.end(topic, id, commit, source);
          watch.decided(topic, id, commit);
        },
      });
      if (outcome.kind === 'ok') return;
      await this.pause(scenario.unitMs * 0.2);
    }
  }

  /** Retries with the same ids until the send succeeds or the producer gives up. */
  async #sendWithRetries<T>(
    topic: string,
    ids: readonly string[],
    send: (before: ReadonlyMap<string, number>) => Promise<CallOutcome<T>>,
  ): Promise<T | null> {
    const { scenario, watch } = this.tools;
    for (let attempt = 0; attempt <= scenario.resendMax; attempt++) {
      const outcome = await send(watch.sends.attempt(topic, ids));
      if (outcome.kind === 'ok') return outcome.value;
      if (outcome.kind === 'refused') watch.sends.refused(ids);
      if (this.random.withProbability(0.2)) return null;
      await this.pause(scenario.unitMs * 0.3);
    }
    return null;
  }

  #messages(place: MessagePlace): PublishMessage[] {
    const count = this.random.integer(1, this.tools.scenario.messagesPerSendMax);
    return Array.from({ length: count }, () => this.#message(place));
  }

  #message(place: MessagePlace): PublishMessage {
    const { scenario, world } = this.tools;
    const number = this.#sequence++;
    const { keyFraction } = scenario;
    const hasKey = keyFraction !== undefined && this.random.withProbability(keyFraction);
    return {
      ...newMessage(`${this.name}.${number}`, world),
      body: Buffer.alloc(this.random.integer(1, scenario.bodyBytesMax), number & 0xff),
      tag: this.random.withProbability(0.2) ? null : this.random.pick(scenario.tagNames),
      // A host with a port keeps a call off the fast path.
      ...(number % 16 === 0 ? {} : { bornHost: this.name }),
      ...(hasKey && { keys: [`key-${number % 7}`] }),
      ...place,
    };
  }
}

/** The messages as the gRPC API passes them to the fast path; null if it would not. */
function plainSend(name: string, messages: readonly PublishMessage[]): PlainSend | null {
  const outgoing = messages.map((message) => ({
    messageType: messageType.NORMAL,
    deliveryTimestampMs: null,
    ...message,
    liteTopic: message.liteTopic ?? null,
    priority: message.priority ?? null,
  }));
  const request = encodeSendMessageRequest({ namespace: '', name }, outgoing);
  return readPlainSend(request, protocolLimits);
}

/** A message without content. */
export function newMessage(messageId: string, { nowMs }: World): PublishMessage {
  return {
    messageId,
    body: Buffer.alloc(0),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: Math.floor(WALL_START_MS + nowMs),
    bornHost: '127.0.0.1:1',
    gzip: false,
  };
}

/** The outcome of the local transaction: one third are rolled back. */
export function verdictOf(id: string): boolean {
  return crc32(Buffer.from(id)) % 3 !== 0;
}
