import { MqError } from '@raftmq/base';
import { fifoQueueId } from '@raftmq/protocol';
import { type SentMessage, type TopicConfig } from '../../messaging.js';
import { type Tables } from '../../state/tables/tables.js';

export interface QueueSelectorOptions {
  readonly tables: Tables;
  readonly settings: { readonly maxLiteTopics: number };
}

/** The queue of a priority in a topic of type PRIORITY. A message without one has the lowest. */
export function priorityQueueId({ queues }: TopicConfig, priority: number | null): number {
  return Math.min(Math.max(priority ?? 0, 0), queues - 1);
}

/** Selects the queue of a topic that a message is stored in. */
export class QueueSelector {
  readonly #options: QueueSelectorOptions;
  /** Next queue of the round robin, by topic. */
  readonly #rotation = new Map<string, number>();

  constructor(options: QueueSelectorOptions) {
    this.#options = options;
  }

  forgetTopic(topic: string): void {
    this.#rotation.delete(topic);
  }

  /**
   * Selects one queue for all messages of a send call.
   * @throws MqError BAD_REQUEST if the message groups differ, LITE_TOPIC_QUOTA_EXCEEDED if the
   *   topic would have too many lite topics
   */
  forCall(topic: TopicConfig, messages: readonly SentMessage[]): number {
    const first = messages[0]!;
    const { messageGroup } = first;
    for (const message of messages) {
      if (message.messageGroup !== messageGroup) {
        throw new MqError(
          'BAD_REQUEST',
          'messages of one call must have the same message group, or none',
        );
      }
    }
    if (topic.type === 'LITE') return this.liteQueue(topic, first.liteTopic ?? '');
    if (topic.type === 'PRIORITY') return priorityQueueId(topic, first.priority ?? null);
    return this.next(topic, messageGroup, first.chosenQueueId);
  }

  /** Uses the producer's choice, else the hash of the message group, else round robin. */
  next(topic: TopicConfig, messageGroup: string | null, chosen: number | null = null): number {
    if (chosen !== null) return Math.min(chosen, topic.queues - 1);
    if (messageGroup !== null) return fifoQueueId(messageGroup, topic.queues);
    const turn = this.#rotation.get(topic.name) ?? 0;
    this.#rotation.set(topic.name, turn + 1);
    return turn % topic.queues;
  }

  /** @throws MqError LITE_TOPIC_QUOTA_EXCEEDED */
  liteQueue(topic: TopicConfig, name: string): number {
    const { lite } = this.#options.tables;
    const known = lite.byName(topic.name, name);
    if (known !== undefined) return known.queueId;
    const limit = this.#options.settings.maxLiteTopics;
    if (lite.count(topic.name) < limit) return fifoQueueId(name, topic.queues);
    throw new MqError(
      'LITE_TOPIC_QUOTA_EXCEEDED',
      `topic ${topic.name} has ${limit} lite topics, which is the limit (setting maxLiteTopics); use an existing lite topic or raise the limit`,
    );
  }
}
