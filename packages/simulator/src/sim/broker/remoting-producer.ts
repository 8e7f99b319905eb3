import {
  encodeSendPart,
  formatProperties,
  propertyName,
  requestCode,
  responseCode,
  sysFlag,
  type SendPart,
} from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { WALL_START_MS } from '../clock.js';
import { type BrokerNode } from './client-network.js';
import { SimClient, type ClientTools } from './clients.js';
import { verdictOf } from './producer.js';
import { RemotingSession, requestOf } from './remoting-session.js';

const PRODUCER_GROUP = 'producers';
/** The Java client tries a send three times. */
const ATTEMPTS_MAX = 3;

/** The header fields of a send that differ between messages. */
interface SendFields {
  readonly topic: string;
  readonly queueId: number;
  readonly sysFlag?: number;
  readonly retries?: number;
  readonly retriesMax?: number;
}

/** A send of one message, or of a batch, as the Java client encodes it. */
export function sendRequest(
  fields: SendFields,
  parts: readonly SendPart[],
  nowMs: number,
): FrameContent {
  const isBatch = parts.length > 1;
  const header = {
    a: PRODUCER_GROUP,
    b: fields.topic,
    e: fields.queueId,
    f: fields.sysFlag ?? 0,
    g: Math.floor(WALL_START_MS + nowMs),
    h: 0,
    i: isBatch ? '' : formatProperties(parts[0]!.properties),
    j: fields.retries ?? 0,
    l: fields.retriesMax ?? -1,
  };
  return isBatch
    ? requestOf('SEND_BATCH_MESSAGE', header, Buffer.concat(parts.map(encodeSendPart)))
    : requestOf('SEND_MESSAGE_V2', header, parts[0]!.body);
}

/**
 * A remoting producer, modeled on the Java client: single, batch, delayed and transactional sends
 * to a queue of its choice. A retry is a new request, so the broker may store it again.
 */
export class RemotingProducer extends SimClient {
  readonly session: RemotingSession;
  readonly #topics = this.tools.scenario.topics.filter(({ type }) => type !== 'LITE');
  #sequence = 0;

  constructor(name: string, tools: ClientTools) {
    super(name, tools);
    this.session = new RemotingSession(name, tools, {
      topics: this.#topics.map((topic) => topic.name),
      heartbeat: { producerDataSet: [{ groupName: PRODUCER_GROUP }] },
      onRequest: (request, from) => {
        if (request.code === requestCode.CHECK_TRANSACTION_STATE) this.#check(request, from);
      },
    });
  }

  /** Stops sending, and responds to every transaction check from now on. */
  finish(): void {
    this.stop();
  }

  /** By the producer's own clock. */
  get #nowMs(): number {
    return this.tools.world.nowMs - (this.tools.scenario.remoting!.bornAgoMs ?? 0);
  }

  protected override async run(): Promise<void> {
    const { scenario } = this.tools;
    await this.session.start();
    while (!this.stopping) {
      await this.pause(Math.min(scenario.cluster.thinkMs * 2, scenario.unitMs * 0.6));
      const { name, type } =
        this.#topics.find((topic) => this.#isEmpty(topic.name)) ?? this.random.pick(this.#topics);
      if (type === 'TRANSACTION') await this.#transact(name);
      else if (type === 'DELAY' || (type === 'NORMAL' && this.random.withProbability(0.1)))
        await this.#sendTimed(name);
      else await this.#send(name, type !== 'PRIORITY');
    }
  }

  /**
   * Whether a recreated topic has few messages. Filling it quickly puts messages below the stale
   * offsets of its consumers before they return.
   */
  #isEmpty(name: string): boolean {
    const { topics, deletions } = this.tools.watch.oracle;
    const count = topics.get(name)?.queues.flat().length ?? Infinity;
    return count < 6 && deletions.some((one) => one.kind === 'topic' && one.name === name);
  }

  /** @param keepsQueue whether the topic stores a message in the queue that the producer chose */
  async #send(topic: string, keepsQueue: boolean): Promise<void> {
    const { watch, scenario } = this.tools;
    const count = this.random.integer(1, scenario.messagesPerSendMax);
    const parts = Array.from({ length: count }, () => this.#message());
    await this.#sendWithRetries(topic, parts, 0, (ids, { fields }, before, chosen) => {
      const queueId = Number(fields['queueId']);
      const firstQueueOffset = Number(fields['queueOffset']);
      watch.sent(topic, ids, { queueId, firstQueueOffset, outcomes: null }, before);
      if (keepsQueue) watch.sentToChosenQueue(topic, ids[0]!, chosen, queueId);
    });
  }

  async #sendTimed(topic: string): Promise<void> {
    const { watch, scenario } = this.tools;
    const delayMs = Math.ceil(this.random.next() * scenario.delayMaxMs);
    const part = this.#message();
    const [name, value] = this.random.pick([
      [propertyName.DELAY_LEVEL, this.random.integer(1, 5)],
      [propertyName.TIMER_DELAY_MS, delayMs],
      [propertyName.TIMER_DELIVER_MS, Math.floor(WALL_START_MS + this.#nowMs) + delayMs],
    ] as const);
    part.properties.set(name, String(value));
    await this.#sendWithRetries(topic, [part], 0, (ids) => watch.sentTimed(topic, ids));
  }

  async #transact(topic: string): Promise<void> {
    const { watch, scenario } = this.tools;
    const part = this.#message();
    part.properties.set(propertyName.TRANSACTION_PREPARED, 'true').set('PGROUP', PRODUCER_GROUP);
    const response = await this.#sendWithRetries(
      topic,
      [part],
      sysFlag.TRANSACTION_PREPARED,
      (ids) => watch.sentHalves(topic, ids),
    );
    if (response === null || this.random.withProbability(scenario.orphanProbability)) return;
    await this.pause(scenario.unitMs * 0.1);
    this.#decide(topic, idOf(part), response.fields['queueOffset']!, null);
  }

  #check({ fields }: Frame, from: BrokerNode): void {
    if (!this.stopping && this.random.withProbability(0.2)) return;
    this.#decide(fields['topic']!, fields['msgId']!, fields['tranStateTableOffset']!, from);
  }

  /** @param checkedBy the replica that sent the transaction check, if any */
  #decide(topic: string, id: string, number: string, checkedBy: BrokerNode | null): void {
    const commit = verdictOf(id);
    const request = requestOf('END_TRANSACTION', {
      producerGroup: PRODUCER_GROUP,
      tranStateTableOffset: number,
      commitOrRollback: commit ? sysFlag.TRANSACTION_COMMIT : sysFlag.TRANSACTION_ROLLBACK,
      fromTransactionCheck: checkedBy !== null,
      msgId: id,
    });
    // The client does not wait for the response.
    void this.session.request(request, {
      ...(checkedBy === null ? {} : { node: checkedBy }),
      check: ({ code }) => {
        if (code === responseCode.SUCCESS)
          this.tools.watch.decided(topic, id, commit, Number(number));
      },
    });
  }

  /** @returns the successful response, or null */
  async #sendWithRetries(
    topic: string,
    parts: readonly SendPart[],
    flags: number,
    acknowledged: (
      ids: readonly string[],
      response: Frame,
      before: ReadonlyMap<string, number>,
      chosen: { readonly queueId: number; readonly atIndex: number },
    ) => void,
  ): Promise<Frame | null> {
    const { watch } = this.tools;
    const ids = parts.map(idOf);
    const queueId = this.random.integer(0, this.session.queues(topic, 'write') - 1);
    const request = sendRequest({ topic, queueId, sysFlag: flags }, parts, this.#nowMs);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const before = watch.sends.attempt(topic, ids, 'remoting');
      const chosen = { queueId, atIndex: this.visibleIndex };
      const response = await this.session.request(request, {
        check: (response) => {
          if (response.code === responseCode.SUCCESS) acknowledged(ids, response, before, chosen);
        },
      });
      if (response?.code === responseCode.SUCCESS) return response;
      if (response?.code === responseCode.SERVICE_NOT_AVAILABLE) watch.sends.refused(ids);
    }
    return null;
  }

  #message(): SendPart {
    const { scenario } = this.tools;
    const number = this.#sequence++;
    const properties = new Map<string, string>([[propertyName.UNIQ_KEY, `${this.name}.${number}`]]);
    if (this.random.withProbability(0.8))
      properties.set(propertyName.TAGS, this.random.pick(scenario.tagNames));
    const body = Buffer.alloc(this.random.integer(1, scenario.bodyBytesMax), number & 0xff);
    return { flag: 0, body, properties };
  }
}

function idOf({ properties }: SendPart): string {
  return properties.get(propertyName.UNIQ_KEY)!;
}
