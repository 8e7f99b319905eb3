import { MqError } from '@raftmq/base';
import { retryTopic, type ReceiptHandle } from '@raftmq/protocol';
import { type AckTarget, type GroupQueue } from '../../messaging.js';
import { type DeliveryOutcome } from '../../state/deliveries/delivery.js';
import { type ChangeInvisibleResult } from '../../state/commands/index.js';
import { type DeadLetters } from '../dead-letters/dead-letters.js';
import { type DeadLetterCause } from '../dead-letters/failed-copies.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { type Ack, type AckBatcher, type AckOutcomes } from './ack-batch.js';
import { type QueueLocks } from './queue-locks.js';
import { isRedelivered } from './suspects.js';
import { type LeaderContext } from '../common/context.js';

export interface ReceiptCallsOptions extends LeaderContext {
  readonly batcher: AckBatcher;
  readonly secret: ReceiptSecret;
  readonly deadLetters: DeadLetters;
  readonly locks: Pick<QueueLocks, 'redeliveryAcked'>;
}

/**
 * Handles the calls that take a receipt handle: acknowledge, change invisible duration, and forward
 * to the dead-letter queue.
 */
export class ReceiptCalls {
  readonly #options: ReceiptCallsOptions;

  constructor(options: ReceiptCallsOptions) {
    this.#options = options;
  }

  /** One entry per target, in order: null = acknowledged. Not `async`: SDKs call it per message. */
  ack(
    group: string,
    topic: string,
    targets: readonly AckTarget[],
  ): Promise<readonly (MqError | null)[]> {
    const { leadership, batcher } = this.#options;
    const refusal = leadership.refusal();
    if (refusal !== null) return Promise.reject(refusal);
    const acks = targets.map(({ receiptHandle }) => this.#ackOf(receiptHandle, group, topic));
    const genuine = acks.includes(null) ? acks.filter((ack) => ack !== null) : (acks as Ack[]);
    if (genuine.length === 0) return Promise.resolve(this.#ackResults(group, acks, []));
    this.#observe(group, genuine);
    return batcher
      .propose(group, genuine)
      .then((outcomes) => this.#ackResults(group, acks, outcomes));
  }

  /** The first acknowledgment stands for the whole call, which saves a lookup per message. */
  #observe(group: string, acks: readonly Ack[]): void {
    const { tables, outcomes, clock, locks } = this.#options;
    const { topic, queueId, offset } = acks[0]!;
    const history = tables.delivery(group, topic, queueId)?.state.history(offset);
    if (!history) return;
    outcomes.noteHold(group, clock.wallMs() - history.lastAtMs);
    if (isRedelivered(history))
      for (const ack of acks) locks.redeliveryAcked(group, ack.topic, ack.queueId);
  }

  /** @returns null if the handle is forged or malformed */
  #ackOf(receiptHandle: string, group: string, named: string): Ack | null {
    const { secret } = this.#options;
    const own = secret.parse(receiptHandle, group, named);
    const topic = own === null ? retryTopic(group) : named;
    const receipt = own ?? secret.parse(receiptHandle, group, topic);
    if (receipt === null) return null;
    const { queueId, queueOffset: offset, leaseId } = receipt;
    return { topic, queueId, offset, leaseId, command: 0, index: 0 };
  }

  #ackResults(
    group: string,
    acks: readonly (Ack | null)[],
    outcomes: AckOutcomes,
  ): (MqError | null)[] {
    const { probe } = this.#options;
    // An error captures a stack trace, so the entries share one.
    let forged: MqError | undefined;
    let stale: MqError | null = null;
    const ackedBefore = probe.messagesAcked;
    const errors = acks.map((ack) => {
      let error: MqError | null = null;
      if (ack === null) error = forged ??= forgedReceipt();
      else if (outcomes[ack.command]![ack.index] === 'stale') error = stale ??= staleReceipt();
      if (error === null) probe.messagesAcked++;
      else probe.staleReceipts++;
      return error;
    });
    this.#options.outcomes.count(group, 'succeeded', probe.messagesAcked - ackedBefore);
    return errors;
  }

  /** @returns the new receipt handle */
  async changeInvisible(
    group: string,
    named: string,
    target: AckTarget,
    invisibleMs: number,
    suspend: boolean,
  ): Promise<string> {
    const { leadership, tables, secret, proposer, outcomes } = this.#options;
    leadership.requireLeader();
    const { receipt, topic } = this.#parse(target, group, named);
    const { queueId, queueOffset, leaseId, attempt } = receipt;
    const isFailure = !suspend && tables.delivery(group, topic, queueId)?.state.isRenewed(leaseId);
    const result = (await proposer.command({
      kind: 'change-invisible',
      group,
      topic,
      queueId,
      offsets: [queueOffset],
      leaseId,
      invisibleMs,
      suspend,
    })) as ChangeInvisibleResult;
    this.#refuseIfStale(result.outcome);
    if (isFailure === true) outcomes.count(group, 'failed', 1);
    return secret.handles.lease(group, topic, queueId, result.leaseId).handle(queueOffset, attempt);
  }

  /**
   * A short receipt handle: 31 bits that stand for the handle until its message is redelivered.
   * @returns 0 unless the handle is that of the message's current delivery
   * @throws MqError INVALID_RECEIPT_HANDLE
   */
  shortHandle(group: string, named: string, target: AckTarget): number {
    const { receipt, topic } = this.#parse(target, group, named);
    const { queueId, queueOffset, leaseId } = receipt;
    const state = this.#options.tables.delivery(group, topic, queueId)?.state;
    if (state?.check(queueOffset, leaseId) === 'stale') return 0;
    return this.#shortHandleOf({ group, topic, queueId }, queueOffset);
  }

  /**
   * The receipt handle that a {@link shortHandle} stands for. It is an expired one if the message
   * has been redelivered since, and '' if the numbers name no delivered message.
   */
  fullHandle(queue: GroupQueue, offset: number, shortHandle: number): string {
    const { tables, secret } = this.#options;
    const { group, topic, queueId } = queue;
    const state = tables.delivery(group, topic, queueId)?.state;
    if (state === undefined || !secret.ready || !Number.isSafeInteger(offset) || offset < 0)
      return '';
    // Any lease id from the start of a delivery on is valid for it, and for no later delivery.
    const isCurrent = shortHandle !== 0 && shortHandle === this.#shortHandleOf(queue, offset);
    const leaseId = isCurrent ? tables.shared.lastLeaseId : 0;
    const attempt = Math.max(1, state.history(offset)?.attempts ?? 1);
    return secret.handles.lease(group, topic, queueId, leaseId).handle(offset, attempt);
  }

  /** The signature of the time and number of a delivery, which a change of its lease keeps. */
  #shortHandleOf({ group, topic, queueId }: GroupQueue, offset: number): number {
    const { tables, secret } = this.#options;
    const history = tables.delivery(group, topic, queueId)?.state.history(offset);
    if (!history) return 0;
    const lease = secret.handles.lease(group, topic, queueId, Math.floor(history.lastAtMs));
    const signed = Buffer.from(lease.handle(offset, Math.max(1, history.attempts)), 'base64url');
    return signed.readUInt32BE(signed.length - 4) >>> 1 || 1;
  }

  /** @param cause left out: the attempts are used up */
  async forwardToDeadLetterQueue(
    group: string,
    named: string,
    target: AckTarget,
    cause?: DeadLetterCause,
  ): Promise<void> {
    const { leadership, tables, deadLetters } = this.#options;
    leadership.requireLeader();
    if (!tables.groups.has(group)) {
      throw new MqError('CONSUMER_GROUP_NOT_FOUND', `consumer group ${group} does not exist`);
    }
    const { receipt, topic } = this.#parse(target, group, named);
    const { queueId, queueOffset, leaseId } = receipt;
    const delivery = tables.delivery(group, topic, queueId);
    const outcome = delivery?.state.check(queueOffset, leaseId) ?? 'stale';
    // The message was already moved or acknowledged.
    if (outcome === 'done' || outcome === 'ignored') return;
    this.#refuseIfStale(outcome);
    await deadLetters.move({ group, topic, queueId }, [queueOffset], cause);
  }

  #refuseIfStale(outcome: DeliveryOutcome | 'open'): void {
    if (outcome !== 'stale') return;
    this.#options.probe.staleReceipts++;
    throw staleReceipt();
  }

  /**
   * Parses a receipt handle. The returned topic is the topic of the lease: either the named topic
   * or the group's retry topic (see `RetryTopicDrainer`).
   */
  #parse(
    target: AckTarget,
    group: string,
    named: string,
  ): { receipt: ReceiptHandle; topic: string } {
    for (const topic of [named, retryTopic(group)]) {
      const receipt = this.#options.secret.parse(target.receiptHandle, group, topic);
      if (receipt !== null) return { receipt, topic };
    }
    this.#options.probe.staleReceipts++;
    throw forgedReceipt();
  }
}

/** The error for a malformed or forged receipt handle. */
function forgedReceipt(): MqError {
  return new MqError(
    'INVALID_RECEIPT_HANDLE',
    'the receipt handle was not issued by this broker group for this consumer group and topic, or its delivery was lost in a promotion or a restore',
  );
}

function staleReceipt(): MqError {
  return new MqError(
    'INVALID_RECEIPT_HANDLE',
    'the receipt handle is expired: the message was acknowledged, or redelivered with a newer handle',
  );
}
