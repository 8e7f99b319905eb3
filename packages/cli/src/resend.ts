import { MqError } from '@raftmq/base';
import { type MessageInput, type Producer } from '@raftmq/client';
import {
  decodeStoredMessage,
  propertyName,
  storedExpiryMs,
  storedStoreTimestampMs,
} from '@raftmq/protocol';

/** Batches of stored messages. */
export type Records = AsyncGenerator<readonly Buffer[], void>;

/** The maximum number of messages in flight, which limits the load on the cluster. */
const WINDOW_MESSAGES = 1_024;

/** Merges broker groups by store time, because a message group may have moved between them. */
export async function* inOrderOfStoring(sources: readonly Records[]): Records {
  const heads = new Map(sources.map((source) => [source, [] as readonly Buffer[]]));
  try {
    while (heads.size > 0) {
      for (const source of heads.keys())
        while (heads.get(source)?.length === 0) {
          const next = await source.next();
          if (next.done === true) heads.delete(source);
          else heads.set(source, next.value);
        }
      // No source has anything older yet to come.
      const throughMs = Math.min(
        ...[...heads.values()].map((head) => storedStoreTimestampMs(head.at(-1)!)),
      );
      const due = [...heads].flatMap(([source, head]) => {
        const count =
          head.findLastIndex((record) => storedStoreTimestampMs(record) <= throughMs) + 1;
        heads.set(source, head.slice(count));
        return head.slice(0, count);
      });
      yield due.sort((a, b) => storedStoreTimestampMs(a) - storedStoreTimestampMs(b));
    }
  } finally {
    for (const source of sources) await source.return();
  }
}

/** Sends stored messages to a topic, preserving their IDs and properties. */
export class Resender {
  sent = 0;
  /** The number of messages skipped because their time to live has expired. */
  expired = 0;
  readonly #producer: Producer;
  readonly #topic: string;
  readonly #signal: AbortSignal;

  constructor(producer: Producer, topic: string, signal: AbortSignal) {
    this.#producer = producer;
    this.#topic = topic;
    this.#signal = signal;
  }

  /**
   * @param sinceMs messages stored earlier are skipped
   * @throws the error of a failed send
   */
  async send(source: Records, sinceMs = 0): Promise<void> {
    for await (const records of source) {
      const wanted = records.filter((record) => storedStoreTimestampMs(record) >= sinceMs);
      const messages = wanted.flatMap((record) => messageOf(record, this.#topic) ?? []);
      this.expired += wanted.length - messages.length;
      do {
        endIfInterrupted(this.#signal);
        const window = messages.splice(0, WINDOW_MESSAGES);
        await Promise.all(window.map((message) => this.#producer.send(message)));
        this.sent += window.length;
      } while (messages.length > 0);
    }
  }
}

/** @throws MqError PRECONDITION_FAILED */
export function endIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new MqError('PRECONDITION_FAILED', 'the restore was interrupted');
}

/** Null when it has expired. */
function messageOf(record: Buffer, topic: string): MessageInput | null {
  const original = decodeStoredMessage(record);
  const { body, keys, tag, messageGroup, liteTopic, priority, traceContext, userProperties } =
    original;
  const dueMs = Number(original.properties.get(propertyName.TIMER_DELIVER_MS) ?? 0);
  // The time to live of a delayed message starts when it is due.
  if (storedExpiryMs(record) + Math.max(0, dueMs - original.storeTimestampMs) <= Date.now())
    return null;
  const pairs = userProperties.flatMap((name, i) =>
    i % 2 === 0 ? [[name, userProperties[i + 1]!] as const] : [],
  );
  return {
    topic,
    body,
    keys,
    original,
    properties: Object.fromEntries(pairs),
    ...(tag !== null && { tag }),
    ...(messageGroup !== null && { messageGroup }),
    ...(liteTopic !== null && { liteTopic }),
    ...(priority !== null && { priority }),
    ...(traceContext !== null && { traceContext }),
    ...(dueMs > 0 && { deliveryTimestampMs: dueMs }),
  };
}
