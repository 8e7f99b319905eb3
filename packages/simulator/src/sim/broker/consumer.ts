import { type AckTarget } from '@raftmq/broker/internal';
import { consumeLimits, FilterSlice, liteAction, storedTopic } from '@raftmq/protocol';
import { type SimGroup } from './broker-scenario.js';
import { type SeenDelivery } from '../../model/broker-checker.js';
import { type CallOutcome } from './client-network.js';
import { nextSubscription, noteRead, trackedRead } from './changing-subscriptions.js';
import { SimClient, type ClientTools } from './clients.js';

/**
 * Receives messages and acknowledges most; it nacks, dead-letters or abandons the others. In push
 * mode it behaves like an SDK's PushConsumer: it uses automatic lease renewal, retries a receive
 * until it gets a response, and acks or nacks every message.
 */
export class Consumer extends SimClient {
  readonly #group: SimGroup;
  readonly #push: boolean;
  /** From now on everything is acknowledged. */
  #wellBehaved = false;
  #attempts = 0;
  /** The group with this member's subscription. */
  #own!: SimGroup;

  constructor(name: string, tools: ClientTools, group: SimGroup) {
    super(name, tools);
    this.#group = group;
    this.#push = tools.random.fork(`push ${name}`).withProbability(tools.scenario.pushFraction);
  }

  /** Acknowledges every message from now on. */
  finish(): void {
    this.#wellBehaved = true;
  }

  protected override async run(): Promise<void> {
    const { scenario } = this.tools;
    let attemptId = this.#nextAttempt();
    const { deployment } = this.#group;
    while (!this.stopping) {
      if (deployment !== undefined) {
        await this.whileStopped(deployment);
        if (this.stopping) break;
      }
      if (this.#group.topic === 'lite') await this.#subscribe();
      const sendsHeartbeats = scenario.autoRenewProbability > 0 && !this.#push;
      if (sendsHeartbeats && this.random.withProbability(this.#wellBehaved ? 0.5 : 0.05))
        await this.#terminate();
      const deliveries = await this.#receive(attemptId);
      // A poll whose response was lost is retried with the same attempt id.
      if (deliveries === null && (this.#push || this.random.withProbability(0.7))) {
        await this.pause(scenario.unitMs * 0.2);
        continue;
      }
      attemptId = this.#nextAttempt();
      if (deliveries !== null && deliveries.length > 0) await this.#consume(deliveries);
      else await this.pause(scenario.unitMs * 0.3);
      if (this.#wellBehaved) continue;
      // Skipping messages on purpose would hide the messages that remoting members skip.
      const maySkip = this.#group.topic !== 'lite' && this.#group.remoting === undefined;
      if (maySkip && this.random.withProbability(scenario.offsetProbability))
        await this.#workWithOffsets();
      await this.pause(scenario.consumerThinkMs);
    }
    deployment?.running.delete(this);
  }

  /**
   * Subscribes to some lite topics, and finally to all. Repeated, as the topic may be recreated.
   */
  async #subscribe(): Promise<void> {
    const { liteNames } = this.tools.scenario;
    if (!this.#wellBehaved && this.random.withProbability(0.7)) return;
    const action = this.#wellBehaved
      ? liteAction.COMPLETE_ADD
      : this.random.pick([
          liteAction.PARTIAL_ADD,
          liteAction.PARTIAL_REMOVE,
          liteAction.COMPLETE_ADD,
          liteAction.COMPLETE_REMOVE,
        ]);
    const { config, topic } = this.#group;
    const names = liteNames.filter(() => this.#wellBehaved || this.random.withProbability(0.5));
    const change = { topic, group: config.name, clientId: this.name, action, names, start: null };
    await this.call({
      label: `subscribe ${this.name}`,
      run: async (messaging) => messaging.consumers.syncLiteSubscription(change),
    });
  }

  /**
   * Reports its termination, which releases its renewed leases, and continues under its name. In a
   * deployment it may be killed instead, and return before or after its time to reconnect.
   */
  async #terminate(): Promise<void> {
    const group = this.#group.config.name;
    const mayLeave = (this.#group.steadyMember ?? this.name) !== this.name && !this.#wellBehaved;
    const isKilled = mayLeave && this.random.withProbability(0.5);
    const reconnectMs = this.tools.scenario.unitMs;
    await this.call({
      label: `goodbye ${this.name}`,
      run: async ({ consumers, consumerTable }) =>
        isKilled
          ? consumerTable.disconnected(this.name, group, reconnectMs)
          : consumers.clientGone(this.name, group),
    });
    if (isKilled) await this.sleep(reconnectMs * this.random.pick([0.5, 3]));
  }

  /** Reads the group's offset, then pulls from there or skips a few messages. */
  async #workWithOffsets(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { config, topic, filter } = this.#group;
    const queues = scenario.topics.find((one) => one.name === topic)!.queues;
    const queue = { group: config.name, topic, queueId: this.random.integer(0, queues - 1) };
    const outcome = await this.call({
      label: `get offset ${this.name}`,
      run: async (messaging) => {
        const query = watch.offsetQueried(queue);
        const offset = await messaging.consumers.committedOffset(queue);
        watch.offsetRead(queue, offset, query);
        return offset ?? 0;
      },
    });
    if (outcome.kind !== 'ok') return;
    const offset = outcome.value;
    if (this.random.withProbability(0.5)) {
      await this.call({
        label: `update offset ${this.name}`,
        run: async (messaging) => {
          const query = watch.offsetQueried(queue);
          const moved = await messaging.consumers.updateOffset(
            queue,
            offset + this.random.integer(0, 3),
          );
          watch.offsetRead(queue, moved, query);
        },
      });
      return;
    }
    await this.call({
      label: `pull ${this.name}`,
      timeoutMs: scenario.unitMs,
      run: async (messaging, signal) => {
        const request = { ...queue, offset, batchSize: 8, pollingMs: scenario.unitMs, filter };
        const { records, nextOffset } = await messaging.consumers.pull({ ...request, signal });
        watch.pulled(queue, offset, records, nextOffset);
      },
    });
  }

  /** @returns null when the outcome is unknown */
  async #receive(attemptId: string): Promise<readonly SeenDelivery[] | null> {
    const { scenario, watch } = this.tools;
    const own = this.#own;
    const { config, topic, filter } = own;
    const pollingMs = Math.round(this.random.next() * scenario.pollingMaxMs);
    const queues = scenario.topics.find((one) => one.name === topic)!.queues;
    const oneQueue = this.random.withProbability(0.3) ? this.random.integer(0, queues - 1) : null;
    // Like the gRPC API, ignore the queue that a push consumer names.
    const queueId = this.#push ? null : oneQueue;
    const renews = !this.#wellBehaved && this.random.withProbability(scenario.autoRenewProbability);
    const autoRenew = this.#push || renews;
    const batchSize = this.#wellBehaved ? 32 : this.random.integer(1, scenario.receiveBatchMax);
    const ownInvisibleMs = this.#wellBehaved
      ? scenario.unitMs * 5
      : Math.max(1, Math.round(this.random.next() * scenario.invisibleMaxMs));
    const pushInvisibleMs = Math.min(
      consumeLimits.autoRenewInvisibleMs,
      scenario.setup.messaging.renewUnseenMs,
    );
    const invisibleMs = this.#push ? pushInvisibleMs : ownInvisibleMs;
    const outcome = await this.call({
      label: `receive ${this.name} ${attemptId}`,
      timeoutMs: pollingMs,
      run: async (messaging, signal) => {
        const sinceIndex = this.visibleIndex;
        const messages = await trackedRead(this.tools, own, () =>
          messaging.consumers.receive({
            group: config.name,
            topic,
            queueId,
            batchSize,
            invisibleMs,
            autoRenew,
            clientId: this.name,
            pollingMs,
            filter,
            attemptId,
            signal,
          }),
        );
        if (
          messages.some(
            ({ record }) =>
              storedTopic(record) === topic && new FilterSlice().passes(filter, record) === false,
          )
        )
          this.tools.world.report(
            'filter',
            `${this.name} received a message that ${filter.key} excludes`,
          );
        noteRead(this.tools, this.#group, this.name);
        const seen = messages.map((message) => watch.received(config.name, message, sinceIndex));
        this.#checkLastAttempt(seen);
        return seen;
      },
    });
    if (outcome.kind === 'ok') return outcome.value;
    // A deposed leader rejects calls that its successor may still commit.
    return outcome.kind === 'refused' && !this.#push ? [] : null;
  }

  /** Otherwise a message that the SDK cannot decode would make another one a dead letter. */
  #checkLastAttempt(response: readonly SeenDelivery[]): void {
    const { name, maxAttempts } = this.#group.config;
    // The limit may change between the selection and the response, but never grows beyond this.
    const highestLimit =
      this.tools.scenario.groupChangeEveryMs === Infinity ? maxAttempts : Math.max(maxAttempts, 3);
    const last = response.find(({ attempt }) => attempt > 1 && attempt >= highestLimit);
    if (last === undefined || response.length === 1) return;
    this.tools.world.report(
      'last-attempt-alone',
      `${name} received the last attempt of ${last.messageId} with ${response.length - 1} other messages`,
    );
  }

  async #consume(deliveries: readonly SeenDelivery[]): Promise<void> {
    const { scenario } = this.tools;
    const { nackProbability, forgetProbability, deadLetterProbability, extendProbability } =
      scenario;
    const acks: SeenDelivery[] = [];
    const tookMs = this.random.withProbability(0.1)
      ? scenario.invisibleMaxMs
      : scenario.consumerThinkMs;
    if (!this.#wellBehaved) await this.pause(tookMs);
    for (const delivery of deliveries) {
      const draw = this.#wellBehaved ? 1 : this.random.next();
      if (this.#push) {
        if (draw < nackProbability) await this.#nack(delivery);
        else acks.push(delivery);
      } else if (draw < nackProbability)
        await this.#change(delivery, this.random.next() * scenario.unitMs);
      else if (draw < nackProbability + forgetProbability) continue;
      else if (draw < nackProbability + forgetProbability + deadLetterProbability)
        await this.#deadLetter(delivery);
      else if (
        draw <
        nackProbability + forgetProbability + deadLetterProbability + extendProbability
      ) {
        const handle = await this.#change(delivery, scenario.invisibleMaxMs);
        acks.push(handle === null ? delivery : { ...delivery, receiptHandle: handle });
      } else acks.push(delivery);
      if (acks.length > 0 && this.random.withProbability(0.5)) await this.#ack(acks.splice(0));
    }
    if (acks.length > 0) await this.#ack(acks);
  }

  async #ack(deliveries: readonly SeenDelivery[]): Promise<void> {
    const { watch, world } = this.tools;
    const { config, topic } = this.#group;
    const attempt = (): ReturnType<typeof this.call<unknown>> =>
      this.call({
        label: `ack ${this.name}`,
        run: async (messaging) => {
          messaging.receipts.ack(config.name, topic, [edited(deliveries[0]!)]).then(
            ([error]) =>
              error ??
              world.report(
                'receipt-genuine',
                `a forged receipt handle of ${this.name} was accepted`,
              ),
            () => undefined,
          );
          const responses = await messaging.receipts.ack(
            config.name,
            topic,
            deliveries.map(targetOf),
          );
          watch.acked(config.name, deliveries, responses);
        },
      });
    const tries = this.#wellBehaved ? 3 : this.random.integer(1, 2);
    for (let left = this.#push ? Infinity : tries; left > 0 && !this.stopping; left--) {
      if ((await attempt()).kind === 'ok') return;
      await this.pause(this.tools.scenario.unitMs * 0.2);
    }
  }

  /** Retries until the nack succeeds or the receipt handle is invalid. */
  async #nack(delivery: SeenDelivery): Promise<void> {
    const { unitMs } = this.tools.scenario;
    while (!this.stopping) {
      const outcome = await this.#changeCall(delivery, this.random.next() * unitMs);
      if (outcome.kind === 'ok') return;
      if (outcome.kind === 'refused' && outcome.code === 'INVALID_RECEIPT_HANDLE') return;
      await this.pause(unitMs * 0.2);
    }
  }

  async #change(delivery: SeenDelivery, invisibleMs: number): Promise<string | null> {
    const outcome = await this.#changeCall(delivery, invisibleMs);
    return outcome.kind === 'ok' ? outcome.value : null;
  }

  #changeCall(delivery: SeenDelivery, invisibleMs: number): Promise<CallOutcome<string>> {
    const { config, topic } = this.#group;
    const suspend = this.random.withProbability(0.2);
    return this.call({
      label: `change ${this.name}`,
      run: (messaging) =>
        messaging.receipts.changeInvisible(
          config.name,
          topic,
          targetOf(delivery),
          Math.round(invisibleMs),
          suspend,
        ),
    });
  }

  async #deadLetter(delivery: SeenDelivery): Promise<void> {
    const { watch } = this.tools;
    const { config, topic } = this.#group;
    await this.call({
      label: `dead-letter ${this.name}`,
      run: async (messaging) => {
        await messaging.receipts.forwardToDeadLetterQueue(config.name, topic, targetOf(delivery));
        watch.deadLettered(config.name, delivery);
      },
    });
  }

  #nextAttempt(): string {
    if (this.#attempts % 4 === 0 || this.#wellBehaved)
      this.#own = nextSubscription(
        this.tools,
        this.#group,
        this.name,
        this.random,
        this.#wellBehaved,
      );
    return `${this.name}/${this.#attempts++}`;
  }
}

function targetOf(delivery: SeenDelivery): AckTarget {
  return { messageId: delivery.messageId, receiptHandle: delivery.receiptHandle };
}

/** Forges a receipt handle by changing its attempt number (docs/internals/formats/receipt-handle.md). */
function edited({ messageId, receiptHandle }: SeenDelivery): AckTarget {
  const bytes = Buffer.from(receiptHandle, 'base64url');
  bytes[bytes.length - 9]!++;
  return { messageId, receiptHandle: bytes.toString('base64url') };
}
