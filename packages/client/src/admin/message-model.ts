import { type MissingBrokerGroup } from './model.js';

/**
 * The state of a stored message. `VISIBLE`: in its queue. `HIDDEN`: in the log, but not referenced
 * by its queue. `TIMER`: waiting for its delivery time. `HALF`: waiting for its transaction.
 * `TIMER_OVER` and `HALF_OVER`: no longer waiting.
 */
export type FoundState = 'VISIBLE' | 'HIDDEN' | 'TIMER' | 'TIMER_OVER' | 'HALF' | 'HALF_OVER';

/** A stored message that a query returned. */
export interface FoundMessage {
  /** The broker group that stores the message. */
  readonly brokerGroup: string;
  /** Whether the message is in its queue or waiting. */
  readonly state: FoundState;
  /** The topic. */
  readonly topic: string;
  /** The queue within the broker group. */
  readonly queueId: number;
  /** The offset within the queue; 0 if the message is not in a queue. */
  readonly queueOffset: number;
  /** The byte position in the commit log of the broker group. */
  readonly position: number;
  /** The ID that the producer generated. */
  readonly messageId: string;
  /** RocketMQ's offset message ID: the store host and the log position, in hexadecimal. */
  readonly offsetMessageId: string;
  /** The tag; may be empty. */
  readonly tag: string;
  /** The keys that the message was sent with. */
  readonly keys: readonly string[];
  /** The message group of a FIFO message, otherwise empty. */
  readonly messageGroup: string;
  /** The user properties. */
  readonly userProperties: Readonly<Record<string, string>>;
  /** When the producer created the message, in Unix milliseconds. */
  readonly bornTimestamp: number;
  /** The producer's host. */
  readonly bornHost: string;
  /** When the message was stored, in Unix milliseconds. */
  readonly storeTimestamp: number;
  /** The address of the broker that stored the message. */
  readonly storeHost: string;
  /** The delivery time of a delayed message in Unix milliseconds, otherwise 0. */
  readonly dueTimestamp: number;
  /** The size of the whole body in bytes; of the stored body if `body` is empty. */
  readonly bodySize: number;
  /** The decompressed body, truncated to `maxBodyBytes`. */
  readonly body: Buffer;
  /** Whether `body` is the whole body. */
  readonly bodyComplete: boolean;
  /** The index of the Raft log entry that contains the message; 0 if the message is archived. */
  readonly entryIndex: number;
  /** The term of that log entry; 0 if the message is archived. */
  readonly entryTerm: number;
}

/** The result of a message query. */
export interface FoundMessages {
  /** The matching messages. */
  readonly messages: readonly FoundMessage[];
  /** Whether more messages match than were requested or fit into a response. */
  readonly more: boolean;
  /** Bytes of log that were not searched, because their index is being rebuilt or their archive file is unavailable. */
  readonly missingBytes: number;
  /** The broker groups that did not respond, and so were not searched. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** Options of `AdminClient.messages.trace`. */
export interface TraceMessageOptions {
  /** Searches this topic only. Default: all topics. */
  readonly topic?: string | undefined;
}

/** Options of `AdminClient.messages.findById`. */
export interface FindByIdOptions extends TraceMessageOptions {
  /** Truncates each body to this many bytes. Default: 4 MiB. */
  readonly maxBodyBytes?: number;
}

/** Options of `AdminClient.messages.findByKey`. */
export interface FindByKeyOptions {
  /** The topic to search. */
  readonly topic: string;
  /** One of the keys that the messages were sent with. */
  readonly key: string;
  /** The earliest store time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly fromMs?: number | undefined;
  /** The latest store time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly throughMs?: number | undefined;
  /** Maximum number of messages; the newest are returned. Default: 64. */
  readonly count?: number;
  /** Truncates each body to this many bytes. Default: 4 MiB. */
  readonly maxBodyBytes?: number;
}

/** Options of `AdminClient.messages.list`. */
export interface ListMessagesOptions {
  /** The topic to read. */
  readonly topic: string;
  /** Reads this broker group only. Default: all broker groups. */
  readonly brokerGroup?: string;
  /** Reads this queue only. Default: all queues. */
  readonly queueId?: number;
  /** Where to start in each queue: at an offset, at a time in Unix milliseconds, or at the end. */
  readonly start:
    { readonly kind: 'offset' | 'time'; readonly value: number } | { readonly kind: 'newest' };
  /** Maximum number of messages. Default: 64. */
  readonly count?: number;
  /** Truncates each body to this many bytes. Default: 4 MiB. */
  readonly maxBodyBytes?: number;
}

/** Options of `AdminClient.messages.search`. */
export interface SearchMessagesOptions extends FindByIdOptions {
  /** A message ID, an offset message ID or a key. */
  readonly text: string;
  /** Maximum number of messages. Default: 64. */
  readonly count?: number | undefined;
}

/** Options of `AdminClient.messages.scan`. To continue, repeat them with `cursor`. */
export interface ScanMessagesOptions {
  /** The topic to read. */
  readonly topic: string;
  /** Reads this broker group only. Default: all broker groups. */
  readonly brokerGroup?: string | undefined;
  /** Reads this queue only. Default: all queues. */
  readonly queueId?: number | undefined;
  /** A tag expression, such as `paid || shipped`. */
  readonly tag?: string | undefined;
  /** A SQL92 expression over the message properties, such as `amount > 100`. */
  readonly sql?: string | undefined;
  /**
   * A SQL92 expression over the fields of a JSON body, such as `items[0].price > 100`. `$` is the
   * whole body, which need not be JSON. Compressed bodies are decompressed first.
   */
  readonly body?: string | undefined;
  /** The earliest store time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly fromMs?: number | undefined;
  /** The latest store time, inclusive, in Unix milliseconds. Default: no limit. */
  readonly throughMs?: number | undefined;
  /**
   * `newest` reads backward from the end. `oldest` reads forward from `offset`. `tail` reads forward
   * from the end, so each page has the messages that arrived since the last. Default: `newest`.
   */
  readonly order?: 'newest' | 'oldest' | 'tail' | undefined;
  /** With the order `oldest`: the first offset in each queue. Default: 0. */
  readonly offset?: number | undefined;
  /** Maximum messages per page. A broker group returns at most `maxQueryMessages`. Default: 64. */
  readonly count?: number | undefined;
  /** Maximum messages that each broker group examines, up to 100,000. Default: 10,000. */
  readonly maxScanned?: number | undefined;
  /** Truncates each body to this many bytes. Default: 4 MiB. */
  readonly maxBodyBytes?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** The numbers of examined messages whose bodies a body filter could not test. */
export interface SkippedBodies {
  /** The filter names a field, and the body is not JSON. */
  readonly notJson: number;
  /** The body has more than 256 KiB after decompression. */
  readonly tooLarge: number;
  /** The body could not be decompressed. */
  readonly unreadable: number;
}

/** One page of `AdminClient.messages.scan`. It can be empty although messages remain. */
export interface ScanResult {
  /** The matching messages, in the requested order. */
  readonly messages: readonly FoundMessage[];
  /** Continues after this page, without a gap or a repeat. */
  readonly cursor: string;
  /** The number of messages that were examined for this page. */
  readonly scanned: number;
  /** Those among them that the `body` filter skipped. */
  readonly skipped: SkippedBodies;
  /** The number of messages in the range that are not examined yet. */
  readonly remaining: number;
  /** The broker groups that did not respond. The next page tries them again. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** The kinds of trace events. The last three end the transaction of a half message. */
export type TraceEventKind =
  'DELIVERED' | 'ACKED' | 'INVISIBLE_CHANGED' | 'DEAD_LETTERED' | 'COMMITTED' | 'ROLLED_BACK';

/** An event in the history of a stored message. */
export interface TraceEvent {
  /** The time of the event, in Unix milliseconds. */
  readonly timestamp: number;
  /** What happened. Newer brokers may report other values. */
  readonly what: TraceEventKind;
  /** The consumer group. */
  readonly group: string;
  /** The client that received the message; empty if the event does not record it. */
  readonly clientId: string;
  /** The number of delivery attempts to this consumer group so far. */
  readonly attempt: number;
  /** The lease that the client presented, or 0 if the event has none. */
  readonly leaseId: number;
  /** The invisible time that starts with this event, in milliseconds; 0 if there is none. */
  readonly invisibleMs: number;
  /** The byte position of the event in the commit log. */
  readonly position: number;
}

/** The state of a message for one consumer group. */
export type ConsumeStatus = 'CONSUMED' | 'DEAD_LETTERED' | 'IN_FLIGHT' | 'NOT_CONSUMED';

/** The history of one stored message. */
export interface MessageTrace {
  /** The message, without its body. */
  readonly message: FoundMessage;
  /** The events, in log order. */
  readonly events: readonly TraceEvent[];
  /** The current state of the message for each consumer group of the topic. */
  readonly groups: readonly {
    /** The consumer group. */
    readonly group: string;
    /** The state of the message for this consumer group. */
    readonly status: ConsumeStatus;
  }[];
  /**
   * The committed offset of each of `groups` in the message's queue, which is the only record that
   * pull consumers leave.
   */
  readonly committedOffsets: readonly number[];
  /** False if a limit was reached, so that the latest events or copies may be missing. */
  readonly complete: boolean;
  /** Bytes of log that were not searched, because their index is being rebuilt or their archive file is unavailable. */
  readonly missingBytes: number;
  /** The broker groups that did not respond, and so were not searched. */
  readonly missing: readonly MissingBrokerGroup[];
}
