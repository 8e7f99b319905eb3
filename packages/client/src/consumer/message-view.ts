import { gunzipSync } from 'node:zlib';
import { bodyMatchesDigest, type ReceivedMessage } from '@raftmq/protocol';
import { type BrokerTarget } from '../route-cache.js';

const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024;

/** A message as a consumer sees it. It belongs to the receiver; its body is a view of what the network delivered. */
export class MessageView {
  readonly topic: string;
  readonly messageId: string;
  /** Unpacked when the sender compressed it. */
  readonly body: Buffer;
  readonly tag: string | null;
  readonly keys: readonly string[];
  readonly messageGroup: string | null;
  /** From 1. Grows with each local attempt of a push consumer in order mode, too. */
  deliveryAttempt: number;
  readonly bornTimestampMs: number;
  readonly storeTimestampMs: number | null;
  readonly queueId: number;
  readonly queueOffset: number;
  /** The body is not what its sum says; it was damaged on the way or cannot be unpacked. */
  readonly corrupted: boolean;
  /** Where it comes from, when it was read from a dead-letter queue. */
  readonly deadLetter: { readonly topic: string; readonly messageId: string } | null;
  /** The right to acknowledge this delivery; replaced when its invisible time is changed. */
  receiptHandle: string;
  /** The broker that handed it out. */
  readonly broker: BrokerTarget;
  readonly liteTopic: string | null;
  readonly #received: ReceivedMessage;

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

  /** A message as the broker sent it, with its body still packed. */
  static received(view: MessageView): ReceivedMessage {
    return view.#received;
  }

  /** User properties by name. */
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
