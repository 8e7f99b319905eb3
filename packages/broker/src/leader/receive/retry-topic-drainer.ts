import { isMqError } from '@raftmq/base';
import { ALL_MESSAGES, retryTopic, storedReconsumeTimes } from '@raftmq/protocol';
import {
  READABLE,
  type DeliveredMessage,
  type ReceiveRequest,
  type RetryAccess,
} from '../../messaging.js';
import { namedTopic } from '../dead-letters/failed-copies.js';
import { type Receiver } from './receiver.js';
import { attemptKey } from './waiting-calls.js';
import { DeniedRetries, type DeniedRetriesOptions } from './denied-retries.js';
import { isArchiveUnavailable } from '../../state/combined-log.js';

export interface RetryTopicDrainerOptions extends DeniedRetriesOptions {
  readonly receiver: Receiver;
}

/**
 * Delivers the retry topic of a consumer group to its gRPC consumers.
 *
 * Resent dead letters and messages that remoting consumers send back wait in `%RETRY%group`, to
 * which gRPC consumers do not subscribe. While no remoting consumer holds that queue, receive calls
 * read it first. The leases belong to the retry topic, which `ReceiptCalls` detects from the receipt
 * handle.
 */
export class RetryTopicDrainer {
  readonly #options: RetryTopicDrainerOptions;
  readonly #denied: DeniedRetries;

  constructor(options: RetryTopicDrainerOptions) {
    this.#options = options;
    this.#denied = new DeniedRetries(options);
  }

  /** Whether {@link receive} could return messages. */
  mayHaveSome(request: ReceiveRequest): boolean {
    const { tables, receiver } = this.#options;
    const topic = retryTopic(request.group);
    const row = tables.topics.get(topic);
    if (row === undefined || topic === request.topic || request.isRemoting === true) return false;
    const deliveries = tables.groups.get(request.group)?.deliveries;
    return (
      deliveries !== undefined &&
      (row.config.permission & READABLE) !== 0 &&
      row.queues.some(
        (queue, id) => (queue?.endOffset ?? 0) > deliveries.progress(topic, id).committedOffset,
      ) &&
      // A retried call must reach its own topic, which returns the leases of the lost response.
      !receiver.attempts.knows(attemptKey(request))
    );
  }

  /**
   * Receives without long polling. The messages have already passed the group's filter, and their
   * delivery attempt continues from the remoting reconsume count.
   */
  async receive(request: ReceiveRequest, sinceMs: number): Promise<readonly DeliveredMessage[]> {
    const { tables, receiver, probe } = this.#options;
    const { retryAccess } = request;
    const topic = retryTopic(request.group);
    const own = { ...request, topic, queueId: null, pollingMs: 0, filter: ALL_MESSAGES };
    if (retryAccess !== undefined && this.#deniedOrigin(own, retryAccess) !== null) return [];
    const leased = receiver.receive(own, sinceMs);
    const permitted =
      retryAccess === undefined
        ? leased
        : leased.then((all) => {
            this.#denied.note(request.group, all, retryAccess);
            return retryAccess.permit(all);
          });
    const messages = await permitted.catch((error: unknown) => {
      // Too many retries are unacknowledged, so continue with the call's own topic.
      if (isMqError(error) && error.code === 'TOO_MANY_REQUESTS') return [];
      // The retries are for members with other permissions.
      if (isMqError(error) && error.code === 'UNAUTHORIZED') return [];
      if (isArchiveUnavailable(error)) return [];
      throw error;
    });
    probe.remotingRetriesReceived += messages.length;
    return messages.map((message) => {
      const failedIn = namedTopic(message.record, tables);
      // A retry without an origin must not pass for a message of the polled topic. Clients name
      // the topic when they acknowledge, so it has to exist here.
      const shown = tables.topics.has(failedIn) ? failedIn : topic;
      return {
        ...message,
        deliveryAttempt: message.deliveryAttempt + storedReconsumeTimes(message.record),
        ...(shown === request.topic ? {} : { topic: shown }),
      };
    });
  }

  /**
   * Serves a call with `retryAccess` that names its retry topic. The caller checks the result.
   * @returns null for any other call
   * @throws MqError UNAUTHORIZED if the call would lease only retries that it may not read
   */
  receiveByName(
    request: ReceiveRequest,
    sinceMs: number,
  ): Promise<readonly DeliveredMessage[]> | null {
    const { group, topic, retryAccess } = request;
    if (retryAccess === undefined || topic !== retryTopic(group)) return null;
    const origin = this.#deniedOrigin(request, retryAccess);
    if (origin !== null) retryAccess.require(origin);
    return this.#options.receiver.receive(request, sinceMs).then((leased) => {
      this.#denied.note(group, leased, retryAccess);
      return leased;
    });
  }

  #deniedOrigin(request: ReceiveRequest, access: RetryAccess): string | null {
    const { tables, receiver, clock } = this.#options;
    // A repeated call must get the messages of its lost response.
    if (receiver.attempts.knows(attemptKey(request))) return null;
    const nowMs = Math.max(clock.wallMs(), tables.appliedAtMs);
    return this.#denied.blockingOrigin(request.group, access, nowMs);
  }
}
