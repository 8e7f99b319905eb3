import { type Prng } from '@raftmq/base';
import {
  messagesIn,
  parsePopReceipt,
  peekReceiptHandle,
  responseCode,
  retryTopic,
  type StoredMessage,
} from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { type SeenDelivery } from '../../model/broker-checker.js';
import { losesEntries } from '../cluster/scenario.js';
import { sqlOf, type SimGroup } from './broker-scenario.js';
import { type ClientTools } from './clients.js';
import { type RemotingListener } from './remoting-listener.js';
import { requestOf, type RemotingSession } from './remoting-session.js';

/** The Java client's `PopProcessQueue`. */
interface PoppedQueue {
  readonly queueId: number;
  /** The deliveries that no thread has taken yet. */
  readonly waiting: Popped[];
  threads: number;
  dropped: boolean;
}

interface Popped {
  readonly stored: StoredMessage;
  readonly seen: SeenDelivery;
  /** The client's wall clock, which agrees with that of the broker that responded. */
  readonly wallMs: () => number;
  /** By that clock. */
  readonly expiresAtMs: number;
}

interface Assignment {
  readonly messageQueue: { readonly queueId: number };
  readonly mode: 'PULL' | 'POP';
}

const THREADS_PER_QUEUE = 3;
/** The broker recognizes these two constants of the Java client, so they are not scaled. */
const POLL_MS = 15_000;
const GIVES_UP_AT_AGE_MS = 4 * 3_600_000;
/** The first delay levels of a retry, in scaled seconds. */
const RETRY_SECONDS = [10, 30];

/**
 * What the Java push consumer does with `clientRebalance=false`: it asks the broker for its queues,
 * and pops those in POP mode. Like the real one, it acknowledges messages that it has not consumed
 * when their reconsume count reaches its limit, which violates `no-discard`. If the application has
 * lowered the limit, only the success of that acknowledgment does.
 */
export class ServerSideMember {
  /** The client subscribes to this topic by itself. */
  readonly popRetryTopic: string;
  /** The `properties` of its running info. Some clients do not report their limit. */
  readonly properties: Record<string, string> = {};
  readonly #tools: ClientTools;
  readonly #random: Prng;
  readonly #group: SimGroup;
  readonly #listener: RemotingListener;
  readonly #invisibleMs: number;
  readonly #queues = new Map<number, PoppedQueue>();
  /** The limit at the start. It may be higher than that of the group's other members. */
  readonly #firstLimit: number;
  #limit: number;

  constructor(tools: ClientTools, random: Prng, group: SimGroup, listener: RemotingListener) {
    this.#tools = tools;
    this.#random = random;
    this.#group = group;
    this.#listener = listener;
    this.#invisibleMs = Math.ceil(tools.scenario.remoting!.secondMs * random.pick([5, 15, 30]));
    this.popRetryTopic = `${retryTopic(group.config.name)}_${group.topic}`;
    const reports = random.withProbability(0.8);
    const isHigher = reports && random.fork('limit').withProbability(0.4);
    this.#firstLimit = group.remoting!.retriesMax + (isHigher ? 2 : 0);
    this.#limit = this.#firstLimit;
    if (!reports) return;
    this.properties['maxReconsumeTimes'] = String(this.#limit);
    this.properties['consumeMessageBatchMaxSize'] = '1';
  }

  /**
   * Starts and stops popping as the broker assigns.
   * @returns the ids of the queues to pull; null to keep the current ones
   */
  async assign(session: RemotingSession, topic: string): Promise<number[] | null> {
    const { clientId } = session;
    const query = { consumerGroup: this.#group.config.name, topic, clientId };
    const response = await session.request(
      requestOf('QUERY_ASSIGNMENT', {}, Buffer.from(JSON.stringify(query))),
    );
    if (response?.code !== responseCode.SUCCESS) return null;
    const { messageQueueAssignments: assigned } = JSON.parse(response.body.toString()) as {
      messageQueueAssignments?: Assignment[];
    };
    if (assigned === undefined) return null;
    if (topic === this.popRetryTopic && assigned.length > 0)
      this.#tools.world.violate('own-retries', `${clientId} is assigned a queue of ${topic}`);
    const idsOf = (wanted: Assignment['mode']): number[] =>
      assigned.filter(({ mode }) => mode === wanted).map((one) => one.messageQueue.queueId);
    if (topic === this.#group.topic) this.#popOnly(session, idsOf('POP'));
    return idsOf('PULL');
  }

  #popOnly(session: RemotingSession, queueIds: readonly number[]): void {
    for (const queue of this.#queues.values()) {
      queue.dropped = !queueIds.includes(queue.queueId);
      if (queue.dropped) this.#queues.delete(queue.queueId);
    }
    for (const queueId of queueIds.filter((id) => !this.#queues.has(id))) {
      const queue: PoppedQueue = { queueId, waiting: [], threads: 0, dropped: false };
      this.#queues.set(queueId, queue);
      session.spawn(async () => {
        while (!queue.dropped) await this.#pop(session, queue);
      });
    }
  }

  async #pop(session: RemotingSession, queue: PoppedQueue): Promise<void> {
    const { scenario, world } = this.#tools;
    const { secondMs, cachedMessagesMax } = scenario.remoting!;
    const { config, topic, tags, filter } = this.#group;
    if (queue.waiting.length > cachedMessagesMax) return session.sleep(secondMs);
    const request = requestOf('POP_MESSAGE', {
      consumerGroup: config.name,
      topic,
      queueId: queue.queueId,
      maxMsgNums: scenario.receiveBatchMax,
      invisibleTime: this.#invisibleMs,
      pollTime: POLL_MS,
      expType: filter.sql === null ? 'TAG' : 'SQL92',
      exp: filter.sql === null ? (tags?.join(' || ') ?? '*') : sqlOf(tags),
    });
    let seen: SeenDelivery[] = [];
    const check = (response: Frame): void => void (seen = this.#checkDeliveries(response));
    const response = await session.request(request, { waitMs: POLL_MS, check });
    if (response?.code === responseCode.POLLING_TIMEOUT) return;
    if (response?.code !== responseCode.SUCCESS) return session.sleep(3 * secondMs);
    const popTimeMs = Number(response.fields['popTime']);
    const skewMs = popTimeMs - world.nowMs;
    const times = {
      wallMs: () => world.nowMs + skewMs,
      expiresAtMs: popTimeMs + this.#invisibleMs,
    };
    messagesIn(response).forEach((stored, i) => {
      const popped = { stored, seen: seen[i]!, ...times };
      this.#mayLowerLimit(stored);
      if (stored.reconsumeTimes > this.#limit) this.#discard(session, popped, 'unseen');
      else queue.waiting.push(popped);
    });
    while (queue.threads < THREADS_PER_QUEUE && queue.waiting.length > 0 && !queue.dropped)
      session.spawn(() => this.#consume(session, queue));
  }

  /** The application lowers a higher limit at a moment when that matters. */
  #mayLowerLimit({ reconsumeTimes }: StoredMessage): void {
    const { retriesMax } = this.#group.remoting!;
    if (this.#limit === retriesMax || reconsumeTimes < retriesMax) return;
    if (!this.#random.withProbability(reconsumeTimes > retriesMax ? 0.5 : 0.05)) return;
    this.#limit = retriesMax;
    this.properties['maxReconsumeTimes'] = String(retriesMax);
  }

  #checkDeliveries(response: Frame): SeenDelivery[] {
    const { code, body } = response;
    const { watch } = this.#tools;
    if (code !== responseCode.SUCCESS) return [];
    let at = 0;
    return messagesIn(response).map(({ properties }) => {
      const record = body.subarray(at, (at += body.readUInt32BE(at)));
      const receiptHandle = parsePopReceipt(properties.get('POP_CK')!).receiptHandle!;
      const deliveryAttempt = peekReceiptHandle(receiptHandle)!.attempt;
      const delivery = { record, receiptHandle, deliveryAttempt, invisibleMs: this.#invisibleMs };
      watch.poppedCount++;
      return watch.received(this.#group.config.name, delivery);
    });
  }

  /** One thread of the listener. The client drops what has expired, before and after the listener. */
  async #consume(session: RemotingSession, queue: PoppedQueue): Promise<void> {
    const isValid = ({ wallMs, expiresAtMs }: Popped): boolean =>
      !queue.dropped && wallMs() < expiresAtMs;
    queue.threads++;
    for (let popped; (popped = queue.waiting.shift()) !== undefined;) {
      if (!isValid(popped)) continue;
      const succeeds = await this.#listener.call(session, popped.stored.messageId);
      if (!isValid(popped)) continue;
      if (succeeds) this.#ack(session, popped);
      else this.#fail(session, popped);
    }
    queue.threads--;
  }

  #ack(session: RemotingSession, popped: Popped): void {
    this.#settle(session, popped, 'ACK_MESSAGE', {}, () =>
      this.#tools.watch.acked(this.#group.config.name, [popped.seen], [null]),
    );
  }

  #fail(session: RemotingSession, popped: Popped): void {
    const { scenario, watch } = this.#tools;
    const { secondMs } = scenario.remoting!;
    const { config } = this.#group;
    const { stored, seen } = popped;
    const ageMs = popped.wallMs() - stored.bornTimestampMs;
    const isAtLimit = stored.reconsumeTimes >= this.#limit;
    if (isAtLimit && ageMs > GIVES_UP_AT_AGE_MS)
      return this.#discard(session, popped, 'after a failure');
    // The client looks up the delay level -1, and throws.
    if (stored.reconsumeTimes < 0 || (isAtLimit && ageMs < RETRY_SECONDS[0]! * secondMs)) return;
    const seconds = RETRY_SECONDS[stored.reconsumeTimes] ?? RETRY_SECONDS.at(-1)!;
    const fields = { invisibleTime: Math.ceil(seconds * secondMs) };
    this.#settle(session, popped, 'CHANGE_MESSAGE_INVISIBLETIME', fields, () => {
      if ('maxReconsumeTimes' in this.properties && seen.attempt > this.#firstLimit)
        watch.deadLettered(config.name, seen);
    });
  }

  #discard(session: RemotingSession, popped: Popped, when: string): void {
    const { messageId, reconsumeTimes } = popped.stored;
    const violate = (): void =>
      this.#tools.world.violate(
        'no-discard',
        `a member of ${this.#group.config.name} with the limit ${this.#limit} acknowledges ${messageId} ${when}, at the reconsume count ${reconsumeTimes}`,
      );
    if (this.#limit === this.#firstLimit) violate();
    else this.#settle(session, popped, 'ACK_MESSAGE', {}, violate);
  }

  /** Sends a receipt once, with the topic that the listener has left in the message object. */
  #settle(
    session: RemotingSession,
    { stored }: Popped,
    name: 'ACK_MESSAGE' | 'CHANGE_MESSAGE_INVISIBLETIME',
    more: Readonly<Record<string, number>>,
    succeeded: () => void,
  ): void {
    const { scenario, world } = this.#tools;
    const topic = this.#random.withProbability(0.3) ? 'fifo' : stored.topic;
    const extraInfo = stored.properties.get('POP_CK')!;
    const fields = { consumerGroup: this.#group.config.name, topic, extraInfo, ...more };
    const check = ({ code, remark }: Frame): void => {
      if (code === responseCode.SUCCESS) succeeded();
      else if (remark?.includes('was not issued') === true && !losesEntries(scenario.cluster))
        world.violate('receipt', `the receipt of ${stored.messageId} is not recognized: ${remark}`);
    };
    void session.request(requestOf(name, fields), { check });
  }
}
