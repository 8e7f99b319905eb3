import { type GroupMs } from '@raftmq/base';
import { retryTopic, storedQueueId, storedQueueOffset } from '@raftmq/protocol';
import { type DeliveredMessage, type RetryAccess } from '../../messaging.js';
import { type LeaderContext } from '../common/context.js';

export interface DeniedRetriesOptions extends LeaderContext {
  readonly consumeQueues: { minOffset(topic: string, queueId: number): number };
}

/**
 * Remembers the retries that a member has leased but may not read. Without it, each poll would lease
 * and release them again, and so write to the log for as long as no member may read them.
 */
export class DeniedRetries {
  readonly #options: DeniedRetriesOptions;
  /** The original topic by offset, for each delivery state. It has about as many as are open. */
  readonly #origins = new WeakMap<object, Map<number, string>>();

  constructor(options: DeniedRetriesOptions) {
    this.#options = options;
  }

  note(group: string, leased: readonly DeliveredMessage[], access: RetryAccess): void {
    for (const { record } of leased) {
      const origin = access.originOf(record);
      const row = this.#options.tables.delivery(group, retryTopic(group), storedQueueId(record));
      if (row === undefined || access.mayRead(origin)) continue;
      const { state } = row;
      const origins = this.#origins.get(state) ?? new Map<number, string>();
      if (origins.size > 2 * state.openCount)
        for (const offset of origins.keys()) if (state.isConsumed(offset)) origins.delete(offset);
      this.#origins.set(state, origins.set(storedQueueOffset(record), origin));
    }
  }

  /** If a call would lease only retries that it may not read, the origin of one; otherwise null. */
  blockingOrigin(group: string, access: RetryAccess, nowMs: GroupMs): string | null {
    const { tables, consumeQueues, settings } = this.#options;
    const topic = retryTopic(group);
    const denied = new Set<string>();
    const isDenied = (origin: string | undefined): boolean => {
      if (origin !== undefined && !denied.has(origin) && !access.mayRead(origin))
        denied.add(origin);
      return origin !== undefined && denied.has(origin);
    };
    for (const [queueId, queue] of tables.topics.get(topic)?.queues.entries() ?? []) {
      const state = tables.delivery(group, topic, queueId)?.state;
      const endOffset = queue?.endOffset ?? 0;
      if (endOffset <= (state?.committedOffset ?? 0)) continue;
      const origins = state && this.#origins.get(state);
      if (state === undefined || origins === undefined) return null;
      // Only a delivery moves the group past deleted messages.
      if (state.committedOffset < consumeQueues.minOffset(topic, queueId)) return null;
      if (state.kind === 'ordered') {
        // Later retries wait behind the first one.
        if (isDenied(origins.get(state.committedOffset))) continue;
        return null;
      }
      if (state.nextOffset < endOffset && state.openCount < settings.maxOpenMessages) return null;
      for (const { offset, visibleAtMs } of state.openDeliveries(nowMs))
        if (visibleAtMs <= nowMs && !isDenied(origins.get(offset))) return null;
    }
    return [...denied][0] ?? null;
  }
}
