import { gunzipSync } from 'node:zlib';
import { bodyMatchesDigest, type ReceivedMessage } from '@raftmq/protocol';
import { type BrokerTarget } from '../route-cache.js';

const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024;

/** What identifies the delivery of a message. A {@link MessageView} is one. */
export interface Delivery extends Pick<
  MessageView,
  'topic' | 'messageId' | 'receiptHandle' | 'liteTopic'
> {
  /** The broker group that delivered the message. Its addresses may be empty. */
  readonly broker: Pick<BrokerTarget, 'name' | 'addresses'>;
}

/** A received message. */
export class MessageView {
  /** The topic that the message was received from. */
  readonly topic: string;
  /** The ID that the producer generated. It is the same in every redelivery. */
  readonly messageId: string;
  /** The payload, decompressed if necessary. It may share memory with other received messages. */
  readonly body: Buffer;
  /** The tag, or null if the message has none. */
  readonly tag: string | null;
  /** The keys that the message was sent with. */
  readonly keys: readonly string[];
  /** The message group of a FIFO message, otherwise null. */
  readonly messageGroup: string | null;
  /** The delivery attempt, from 1. It includes the local retries of a FIFO push consumer. */
  deliveryAttempt: number;
  /** When the producer created the message, in Unix milliseconds. */
  readonly bornTimestampMs: number;
  /** When the broker stored the message, in Unix milliseconds; null if it is not reported. */
  readonly storeTimestampMs: number | null;
  /** The queue within the broker group. */
  readonly queueId: number;
  /** The offset within the queue. */
  readonly queueOffset: number;
  /** Whether the body does not match its checksum or cannot be decompressed. */
  readonly corrupted: boolean;
  /** The original topic and ID of a message from a dead-letter queue, otherwise null. */
  readonly deadLetter: { readonly topic: string; readonly messageId: string } | null;
  /** Identifies this delivery in an acknowledgment. Changing the invisible time replaces it. */
  receiptHandle: string;
  /** The broker group that delivered the message. */
  readonly broker: BrokerTarget;
  /** The lite topic, or null if the message has none. */
  readonly liteTopic: string | null;
  readonly #received: ReceivedMessage;

  /** @internal */
  constructor(message: ReceivedMessage, broker: BrokerTarget) {
    this.topic = message.topic.name;
    this.messageId = message.messageId;
    this.tag = message.tag;
    this.keys = message.keys;
    this.messageGroup = message.messageGroup;
    this.deliveryAttempt = Math.max(1, message.deliveryAttempt);
    this.bornTimestampMs = message.bornTimestampMs;
    this.storeTimestampMs = message.storeTimestampMs;
    this.queueId = message.queueId;
    this.queueOffset = message.queueOffset;
    this.deadLetter = message.deadLetter;
    this.receiptHandle = message.receiptHandle;
    this.broker = broker;
    this.liteTopic = message.liteTopic;
    this.#received = message;
    const decompressed = message.gzip ? decompress(message.body) : message.body;
    const { bodyDigest } = message;
    this.corrupted =
      decompressed === null ||
      (bodyDigest !== null && !bodyMatchesDigest(message.body, bodyDigest));
    this.body = decompressed ?? message.body;
  }

  /** Returns the message as the broker sent it, without decompressing the body. */
  static received(view: MessageView): ReceivedMessage {
    return view.#received;
  }

  /** The user properties. Each access builds a new map. */
  get properties(): ReadonlyMap<string, string> {
    const { userProperties } = this.#received;
    const map = new Map<string, string>();
    for (let i = 0; i + 1 < userProperties.length; i += 2) {
      map.set(userProperties[i]!, userProperties[i + 1]!);
    }
    return map;
  }
}

function decompress(body: Buffer): Buffer | null {
  try {
    return gunzipSync(body, { maxOutputLength: DECOMPRESSED_BYTES_MAX });
  } catch {
    return null;
  }
}
