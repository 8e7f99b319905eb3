import { assert, MqError, type ShareUser } from '@raftmq/base';
import { retryTopic } from '@raftmq/protocol';
import { type LiteService } from '../lite/lite-service.js';
import {
  notAllowed,
  READABLE,
  type LiteSubscriptionChange,
  type DeliveredMessage,
  type GroupQueue,
  type OffsetQuery,
  type PullRequest,
  type PullResult,
  type ReceiveRequest,
  type ResetQueue,
} from '../../messaging.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { optionsOf } from '../metadata/options.js';
import { type GroupOffsets } from '../offsets/group-offsets.js';
import { type RetryTopicDrainer } from './retry-topic-drainer.js';
import { readsLiteTopics, requireLiteStart } from './lite-readers.js';
import { type Puller } from './puller.js';
import { type QueueDivision } from './queue-division.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { type FailedAttempt } from './receive-deduplicator.js';
import { type Receiver } from './receiver.js';
import { type LeaseRenewer } from './lease-renewer.js';
import { type TopicsAndGroups } from '../metadata/topics-and-groups.js';
import { type SubscriptionWatch } from '../subscriptions/subscription-watch.js';
import { type LeaderContext } from '../common/context.js';
import { RECHECK_MS } from '../consumers/timings.js';

export interface ConsumerCallsOptions extends LeaderContext {
  readonly names: TopicsAndGroups;
  readonly secret: ReceiptSecret;
  readonly receiver: Receiver;
  readonly puller: Puller;
  readonly division: QueueDivision;
  readonly consumerTable: ConsumerTable;
  readonly subscriptions: SubscriptionWatch;
  readonly retryDrainer: RetryTopicDrainer;
  readonly groupOffsets: GroupOffsets;
  readonly lite: LiteService;
  readonly renewals: LeaseRenewer;
  /** See `MessagingServiceOptions.confirmLeading`. */
  readonly confirmLeading: () => Promise<unknown>;
}

/** Handles receive, pull and consumer offset calls. Creates a consumer group on first use. */
export class ConsumerCalls {
  readonly #options: ConsumerCallsOptions;

  constructor(options: ConsumerCallsOptions) {
    this.#options = options;
    options.consumerTable.onLost.add(({ clientId, group }) => {
      this.releaseClient(clientId, group);
      if (options.leadership.serves) options.division.notifyChange(group);
    });
  }

  /** @returns [] if no message arrived in time */
  async receive(request: ReceiveRequest): Promise<readonly DeliveredMessage[]> {
    const { tables, leadership, secret, receiver, clock, groupOffsets } = this.#options;
    leadership.requireLeader();
    const sinceMs = clock.monotonicMs();
    const row = tables.topics.get(request.topic);
    if (row === undefined)
      throw new MqError('TOPIC_NOT_FOUND', `topic ${request.topic} does not exist`);
    const topic = row.config;
    if ((topic.permission & READABLE) === 0) throw notAllowed(topic.name, 'readable');
    if (request.queueId !== null && request.queueId >= row.readQueues) {
      throw new MqError('FORBIDDEN', `topic ${request.topic} has no queue ${request.queueId}`);
    }
    assert(request.batchSize > 0, 'a receive call asks for messages');
    const { memberId = request.clientId, filter } = request;
    this.#options.subscriptions.used(
      memberId,
      request.group,
      request.topic,
      filter.key,
      request.user,
    );
    const group = tables.groups.get(request.group);
    // A wildcard group receives without a subscription, where this is otherwise checked.
    if (topic.type === 'LITE' && group?.config.liteWildcard === true)
      this.#requireBoundTopic(request);
    // For lite topics, the subscriptions hold the group's start position.
    const isLite = readsLiteTopics(tables, request);
    const hasBegun = group !== undefined && (isLite || group.deliveries.readsQueues(request.topic));
    if (isLite && group !== undefined) requireLiteStart(group.config);
    if (tables.shared.secret === null || !hasBegun) {
      await secret.ensure();
      await this.#begin(request, isLite);
    }
    // The lost response of a repeated call decides whether it reads the retry topic.
    while (request.attemptId !== null && receiver.attempts.loaded !== null) {
      await receiver.attempts.loaded;
      leadership.requireLeader();
    }
    const { retryDrainer } = this.#options;
    if (retryDrainer.mayHaveSome(request)) {
      const retries = await retryDrainer.receive(request, sinceMs);
      if (retries.length > 0) return retries;
      // A poll waits only for its own topic, so it would miss the redelivery of a retry.
      request = { ...request, pollingMs: Math.min(request.pollingMs, RECHECK_MS) };
      leadership.requireLeader();
    }
    const received =
      retryDrainer.receiveByName(request, sinceMs) ?? receiver.receive(request, sinceMs);
    if (hasBegun || isLite) return received;
    const messages = await received;
    // A delivery records that the group reads the topic. Without one, record it explicitly.
    if (messages.length === 0) {
      groupOffsets.open(request.group, request.topic).catch(() => {
        // The next receive call tries again.
      });
    }
    return messages;
  }

  /**
   * Releases the messages of a receive whose client is known to have got none.
   * @throws MqError HA_NOT_AVAILABLE or REQUEST_TIMEOUT; the call can be repeated
   */
  async returnAttempt(attempt: FailedAttempt): Promise<void> {
    const { leadership, receiver } = this.#options;
    // The receive may have been served from the retry topic.
    for (const topic of [attempt.topic, retryTopic(attempt.group)]) {
      while (receiver.attempts.loaded !== null && leadership.serves) await receiver.attempts.loaded;
      leadership.requireLeader();
      await receiver.attempts.failed({ ...attempt, topic });
    }
  }

  /** Sets which lite topics of a topic of type LITE a client takes from. */
  async syncLiteSubscription(change: LiteSubscriptionChange): Promise<void> {
    const { names, leadership, lite, consumerTable } = this.#options;
    leadership.requireLeader();
    if (names.topic(change.topic)?.type !== 'LITE') {
      throw new MqError(
        'TOPIC_NOT_FOUND',
        `topic ${change.topic} of type LITE does not exist; create it with raftmq topic create`,
      );
    }
    this.#requireBoundTopic(change);
    const { clientId, group, user } = change;
    if (consumerTable.seen(clientId, group, user) === null)
      throw consumerTable.refusal(clientId, group, user)!;
    if (names.group(group) === null) await names.createGroup(group, user);
    await lite.sync(change);
  }

  #requireBoundTopic({ group, topic }: Pick<ReceiveRequest, 'group' | 'topic'>): void {
    const { liteBindTopic } = optionsOf(this.#options.tables.metadata, 'options/group', group);
    if (liteBindTopic !== '' && liteBindTopic !== topic) {
      throw new MqError(
        'BAD_REQUEST',
        `consumer group ${group} is bound to topic ${liteBindTopic}; use another group, or change its attribute lite.bind.topic`,
      );
    }
  }

  /**
   * The client has left one consumer group, or (with null) all. Every replica forgets it as a member,
   * and the leader also does {@link releaseClient}.
   */
  clientGone(clientId: string, group: string | null): void {
    const { consumerTable, subscriptions } = this.#options;
    this.releaseClient(clientId, group);
    for (const name of group === null ? consumerTable.groupsOf(clientId) : [group])
      subscriptions.gone(clientId, name);
  }

  /**
   * Ends a client's lite subscriptions and its part of the queues. Its auto-renewed messages become
   * visible after 1 s.
   */
  releaseClient(clientId: string, group: string | null): void {
    const { leadership, renewals, lite, division } = this.#options;
    if (!leadership.role.writable) return;
    renewals.gone(clientId, group);
    lite.clientGone(clientId, group);
    division.receiverGone(clientId, group);
  }

  /** Reads from an offset on, without a lease. */
  async pull(request: PullRequest): Promise<PullResult> {
    const { names, leadership, groupOffsets, puller, division } = this.#options;
    leadership.requireLeader();
    const { config } = groupOffsets.queueRow(request.topic, request.queueId);
    if ((config.permission & READABLE) === 0) throw notAllowed(request.topic, 'readable');
    assert(request.batchSize > 0, 'a pull call asks for messages');
    if (names.group(request.group) === null) {
      await names.createGroup(request.group, request.user);
      leadership.requireLeader();
    }
    return await puller.pull(request, division.notePull(request));
  }

  /**
   * Acknowledges everything below `offset`, including messages leased to other clients. Never moves
   * a group back.
   * @returns the committed offset: `offset`, or a higher one that the group already had
   * @throws MqError ILLEGAL_OFFSET beyond the end of the queue
   */
  async updateOffset(queue: GroupQueue, offset: number, user: ShareUser = null): Promise<number> {
    const { names, leadership, groupOffsets } = this.#options;
    leadership.requireLeader();
    groupOffsets.queueRow(queue.topic, queue.queueId);
    if (names.group(queue.group) === null) await names.createGroup(queue.group, user);
    return groupOffsets.update(queue, offset, user !== null);
  }

  /**
   * The committed offset; null if the group has none in this queue. The read is linearizable: a
   * deposed leader fails instead of returning a stale offset.
   * @throws MqError as {@link queryOffset}
   */
  async committedOffset(queue: GroupQueue): Promise<number | null> {
    const { leadership, groupOffsets, confirmLeading } = this.#options;
    leadership.requireLeader();
    await Promise.all([groupOffsets.flush(queue), confirmLeading()]);
    groupOffsets.queueRow(queue.topic, queue.queueId);
    return groupOffsets.replicated(queue);
  }

  /**
   * A linearizable read of a queue offset.
   * @throws MqError TOPIC_NOT_FOUND; FORBIDDEN for a queue that does not exist
   */
  async queryOffset(topic: string, queueId: number, query: OffsetQuery): Promise<number> {
    const { leadership, groupOffsets, confirmLeading } = this.#options;
    leadership.requireLeader();
    await confirmLeading();
    return groupOffsets.query(topic, queueId, query);
  }

  /**
   * Resets a group's offsets, forward or backward. Drops its leases and invalidates its receipt
   * handles.
   * @param queueId one queue, or null for all queues of the topic
   * @param dryRun only report the effect
   */
  async resetOffset(...request: Parameters<GroupOffsets['reset']>): Promise<readonly ResetQueue[]> {
    this.#options.leadership.requireLeader();
    return this.#options.groupOffsets.reset(...request);
  }

  /** Creates the consumer group if necessary, and fixes its start offsets in the topic. */
  async #begin(request: ReceiveRequest, isLite: boolean): Promise<void> {
    const { group: name, topic, startsAtEnd } = request;
    const { names, leadership, groupOffsets } = this.#options;
    if (names.group(name) === null) await names.createGroup(name, request.user);
    if (!isLite && groupOffsets.hasStart(name)) await groupOffsets.open(name, topic);
    else if (!isLite && startsAtEnd !== undefined)
      await groupOffsets.open(name, topic, startsAtEnd);
    leadership.requireLeader();
  }
}
