import { crc32, type Prng } from '@raftmq/base';
import { propertyName, responseCode, retryTopic, type StoredMessage } from '@raftmq/protocol';
import { type GrantedLock } from '../../model/lock-ledger.js';
import { type LoggedMessage } from '../../model/logged-message.js';
import { type SimGroup } from './broker-scenario.js';
import { type ClientTools } from './clients.js';
import { sendRequest } from './remoting-producer.js';
import { requestOf, type RemotingSession } from './remoting-session.js';

/** A message in a consumer's cache. */
export interface PulledMessage {
  readonly stored: StoredMessage;
  readonly logged: LoggedMessage;
  /** The client's reconsume count, which also counts local retries. */
  retries: number;
}

/**
 * Failed send-backs of a message after which the listener backs off. The Java client waits 5 s after
 * each. Without a pause, send-backs that time out keep a slow broker group overloaded forever.
 */
const FAST_SEND_BACKS = 4;

/** The application's listener, and what the Java client does when the listener fails. */
export class RemotingListener {
  /** From now on, the listener is fast and fails only for poison messages. */
  wellBehaved = false;
  readonly #tools: ClientTools;
  readonly #random: Prng;
  readonly #group: SimGroup;

  constructor(tools: ClientTools, random: Prng, group: SimGroup) {
    this.#tools = tools;
    this.#random = random;
    this.#group = group;
  }

  /**
   * @param lock the orderly consumer's last lock on the queue
   * @returns whether the client is done with the message; otherwise it retries locally
   */
  async consume(
    session: RemotingSession,
    message: PulledMessage,
    lock: GrantedLock | null,
  ): Promise<boolean> {
    const { watch, scenario } = this.#tools;
    const { config, remoting } = this.#group;
    const { orderly, retriesMax } = remoting!;
    const { logged } = message;
    if (orderly) watch.listeners.checkOrder(config.name, logged);
    if (lock !== null) watch.listeners.locks.listenerStarts(lock);
    const { cutsOffOrderly, secondMs } = scenario.remoting!;
    const mayBeCutOff = lock !== null && cutsOffOrderly && !this.wellBehaved && !session.isCutOff;
    if (mayBeCutOff && this.#random.withProbability(0.3))
      session.cutOff((20 + this.#random.next() * 60) * secondMs);
    if (session.isCutOff) await session.sleep((15 + this.#random.next() * 15) * secondMs);
    else if (!this.wellBehaved) await this.#work(session);
    if (lock !== null) watch.listeners.locks.listenerEnds(lock);
    // An orderly consumer retries locally, and sends a message back only when it gives up.
    const isDone =
      this.#succeeds(logged.messageId) ||
      ((!orderly || message.retries >= retriesMax) && (await this.#sendBack(session, message)));
    if (isDone) watch.listeners.finished(config.name, logged);
    else if (++message.retries > retriesMax + FAST_SEND_BACKS)
      await session.sleep(scenario.unitMs * (message.retries - retriesMax));
    return isDone;
  }

  /** Calls only the listener. @returns whether it succeeds */
  async call(session: RemotingSession, messageId: string): Promise<boolean> {
    if (!this.wellBehaved) await this.#work(session);
    return this.#succeeds(messageId);
  }

  #work(session: RemotingSession): Promise<void> {
    const { unitMs, remoting } = this.#tools.scenario;
    const isStuck = this.#random.withProbability(0.02);
    return session.sleep(this.#random.next() * (isStuck ? unitMs * 8 : remoting!.listenerMs));
  }

  #succeeds(messageId: string): boolean {
    const { remoting, nackProbability } = this.#tools.scenario;
    if (crc32(Buffer.from(messageId)) % 100 < remoting!.poisonFraction * 100) return false;
    return this.wellBehaved || !this.#random.withProbability(nackProbability);
  }

  /** Sends a message back by its position, or else as a copy to the retry topic. */
  async #sendBack(
    session: RemotingSession,
    { stored, logged, retries }: PulledMessage,
  ): Promise<boolean> {
    const { watch, world, scenario } = this.#tools;
    const group = this.#group.config.name;
    const { orderly, retriesMax } = this.#group.remoting!;
    // A send-back that times out is stored twice. Where a scenario replicates one entry per round
    // trip, those copies cause the next timeouts, so the client waits longer once the faults end.
    const options = { waitMs: this.wellBehaved ? scenario.cluster.driver.proposalTimeoutMs! : 0 };
    const accepted = (response: { readonly code: number } | null, attempt: number): boolean => {
      if (response?.code !== responseCode.SUCCESS) return false;
      watch.listeners.checkSentBack(group, logged, attempt, attempt > retriesMax);
      return true;
    };
    if (!orderly) {
      const fields = {
        group,
        offset: stored.physicalOffset,
        originMsgId: stored.messageId,
        delayLevel: 0,
        maxReconsumeTimes: retriesMax,
      };
      const response = await session.request(requestOf('CONSUMER_SEND_MSG_BACK', fields), options);
      if (accepted(response, stored.reconsumeTimes + 1)) return true;
    }
    const properties = new Map(stored.properties).set(
      propertyName.DELAY_LEVEL,
      String(3 + retries),
    );
    if (!properties.has(propertyName.RETRY_TOPIC))
      properties.set(propertyName.RETRY_TOPIC, stored.topic);
    const fields = { topic: retryTopic(group), queueId: 0, retries: retries + 1, retriesMax };
    const copy = sendRequest(fields, [{ flag: 0, body: stored.body, properties }], world.nowMs);
    return accepted(await session.request(copy, options), retries + 1);
  }
}
