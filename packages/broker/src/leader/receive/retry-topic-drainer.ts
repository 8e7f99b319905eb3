import { isMqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  propertyName,
  retryTopic,
  storedProperty,
  storedReconsumeTimes,
} from '@raftmq/protocol';
import { READABLE, type DeliveredMessage, type ReceiveRequest } from '../../messaging.js';
import { type Tables } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import { type Receiver } from './receiver.js';
import { attemptKey } from './waiting-calls.js';

export interface RetryTopicDrainerOptions {
  readonly tables: Tables;
  readonly receiver: Receiver;
  readonly probe: MessagingProbe;
}

/**
 * What classic members sent back waits in `%RETRY%group`, which members of version 5 do not know of. While no classic member has
 * that queue, their calls take from it first. The leases are of the retry topic; `ReceiptCalls` finds that out from the handle.
 */
export class RetryTopicDrainer {
  readonly #options: RetryTopicDrainerOptions;

  constructor(options: RetryTopicDrainerOptions) {
    this.#options = options;
  }

  /** Whether {@link receive} is worth it. */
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
      // A call that is made again has to get to its own topic, where the lost answer is given back.
      !receiver.attempts.knows(attemptKey(request))
    );
  }

  /** Does not wait. They have passed the group's filter before, and their attempts go on from the classic count. */
  async receive(request: ReceiveRequest, sinceMs: number): Promise<readonly DeliveredMessage[]> {
    const { tables, receiver, probe } = this.#options;
    const topic = retryTopic(request.group);
    const messages = await receiver
      .receive({ ...request, topic, queueId: null, pollingMs: 0, filter: ALL_MESSAGES }, sinceMs)
      .catch((error: unknown) => {
        // Too many of them are out: the call's own topic has its turn.
        if (isMqError(error) && error.code === 'TOO_MANY_REQUESTS') return [];
        throw error;
      });
    probe.remotingRetriesReceived += messages.length;
    return messages.map((message) => {
      const failedIn = storedProperty(message.record, propertyName.RETRY_TOPIC) ?? '';
      return {
        ...message,
        deliveryAttempt: message.deliveryAttempt + storedReconsumeTimes(message.record),
        ...(failedIn !== request.topic && tables.topics.has(failedIn) ? { topic: failedIn } : {}),
      };
    });
  }
}
