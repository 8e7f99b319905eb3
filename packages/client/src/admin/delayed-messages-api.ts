import { MqError } from '@raftmq/base';
import { isGroupTopic } from '@raftmq/protocol';
import { type AdminCalls, requireComplete } from './admin-calls.js';
import { decodeCursor, encodeCursor } from './cursor.js';
import { QUERY_TIMEOUT_MS } from './found-message.js';
import { type TraceMessageOptions } from './message-model.js';
import { messageNotFound, MessagesApi } from './messages-api.js';
import { type MissingBrokerGroup } from './model.js';

/** Identifies a delayed message. Every {@link DelayedMessage} has these fields. */
export interface DelayedMessageRef {
  /** The broker group that stores the message. */
  readonly brokerGroup: string;
  /** The topic of the message. */
  readonly topic: string;
  /** The delivery time, in Unix milliseconds. */
  readonly dueMs: number;
  /** The number of the message's timer within its broker group. */
  readonly timerId: number;
}

/** A delayed message that is not due yet, without its body. */
export interface DelayedMessage extends DelayedMessageRef {
  /** The ID that the producer generated. */
  readonly messageId: string;
  /** The tag; may be empty. */
  readonly tag: string;
  /** The keys that the message was sent with. */
  readonly keys: readonly string[];
  /** When the producer created the message, in Unix milliseconds. */
  readonly bornMs: number;
  /** The size of the stored body in bytes. */
  readonly bodySizeBytes: number;
}

/** Options of {@link DelayedMessagesApi.list}. To continue, repeat them with `cursor`. */
export interface ListDelayedMessagesOptions {
  /** Lists this topic only. Default: all topics that the caller may read. */
  readonly topic?: string | undefined;
  /** Lists only the messages that have this ID or key. */
  readonly text?: string | undefined;
  /** The earliest delivery time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly fromMs?: number | undefined;
  /** The latest delivery time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly throughMs?: number | undefined;
  /** Maximum messages per page, up to 256. Default: 256. */
  readonly count?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** One page of delayed messages. It can be empty although more messages follow. */
export interface DelayedMessagePage {
  /** The messages, ordered by delivery time. */
  readonly messages: readonly DelayedMessage[];
  /** Continues after this page; null after the last page. */
  readonly cursor: string | null;
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

const PAGE_MAX = 256;

/** Lists and recalls delayed messages. Available as `AdminClient.delayedMessages`. */
export class DelayedMessagesApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists the delayed messages that are not due yet. Retries of failed messages are left out. */
  async list(options: ListDelayedMessagesOptions = {}): Promise<DelayedMessagePage> {
    const { topic, text, fromMs = 0, throughMs } = options;
    const countMax = Math.min(options.count ?? PAGE_MAX, PAGE_MAX);
    // A position is a delivery time and a timer ID, or empty after a broker group's last page.
    const positions = decodeCursor(options.cursor);
    const { responses, missing } = await this.#calls.gather(
      'ListDelayedMessages',
      (name) => {
        if (positions.get(name)?.length === 0) return null;
        const [dueMs = fromMs, id = 0] = positions.get(name) ?? [];
        return { topic, text, from: { dueMs, id }, throughMs, countMax };
      },
      { timeoutMs: QUERY_TIMEOUT_MS },
    );
    const messages = responses
      .flatMap(({ brokerGroup, response }) =>
        response.messages.map(({ id, ...message }) => ({ brokerGroup, timerId: id, ...message })),
      )
      .sort((a, b) => a.dueMs - b.dueMs);
    // A later message must wait until every broker group has been examined up to its time.
    const knownThroughMs = Math.min(
      ...responses.map(({ response }) => response.next?.dueMs ?? Infinity),
    );
    const known = messages.filter(({ dueMs }) => dueMs <= knownThroughMs).length;
    const surplus = messages.splice(Math.min(known, countMax));
    for (const { brokerGroup, response } of responses) {
      const first = surplus.find((message) => message.brokerGroup === brokerGroup);
      const next = first === undefined ? response.next : { dueMs: first.dueMs, id: first.timerId };
      positions.set(brokerGroup, next === null ? [] : [next.dueMs, next.id]);
    }
    const isLast = responses.every(({ brokerGroup }) => positions.get(brokerGroup)!.length === 0);
    return { messages, cursor: isLast ? null : encodeCursor(positions), missing };
  }

  /**
   * Finds the pending delayed messages with an ID. There are several if a producer sent it twice.
   * @throws MqError `MESSAGE_NOT_FOUND`; `RECALL_FAILED` if the message exists but is not pending;
   * `HA_NOT_AVAILABLE` if a broker group is down
   */
  async findById(
    messageId: string,
    { topic }: TraceMessageOptions = {},
  ): Promise<readonly DelayedMessage[]> {
    const stored = await new MessagesApi(this.#calls).findById(messageId, {
      topic,
      maxBodyBytes: 0,
    });
    requireComplete(stored);
    if (stored.messages.length === 0) throw messageNotFound({ messageId, topic, ...stored });
    const pending = new Map<string, DelayedMessage>();
    for (const { state, topic: name, messageId: text, dueTimestamp: dueMs } of stored.messages) {
      if (state !== 'TIMER' || isGroupTopic(name)) continue;
      let cursor: string | undefined;
      do {
        const page = await this.list({
          topic: name,
          text,
          fromMs: dueMs,
          throughMs: dueMs,
          cursor,
        });
        for (const one of requireComplete(page).messages)
          if (one.messageId === text) pending.set(`${one.brokerGroup}/${one.timerId}`, one);
        cursor = page.cursor ?? undefined;
      } while (cursor !== undefined);
    }
    if (pending.size > 0) return [...pending.values()];
    throw new MqError(
      'RECALL_FAILED',
      `message ${messageId} is not waiting for a delivery time: it is not delayed, or was already delivered or recalled`,
    );
  }

  /**
   * Cancels a delayed message, so that it is never delivered. It needs no recall handle, and also
   * works if the broker setting `recallEnable` is off.
   * @throws MqError `RECALL_FAILED` if the message was already delivered or recalled
   */
  async recall({ brokerGroup, topic, dueMs, timerId }: DelayedMessageRef): Promise<void> {
    await this.#calls.call(brokerGroup, 'RecallDelayedMessage', { topic, dueMs, id: timerId });
  }
}
