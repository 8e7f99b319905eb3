import { KEY_SEPARATOR, type StoredView } from '@raftmq/protocol';
import { type TermSink } from '../ports.js';
import { type PairBuffer } from './pair-buffer.js';
import { TermHash, termKind } from './term-hash.js';

/** Number of consecutive queue offsets that share one term. */
const OFFSETS_PER_RANGE = 16;
/** Commands for one offset range share one pair within each stripe of this many log bytes. */
export const STRIPE_SIZE_BYTES = 256 * 1024;
const RECENT_SLOTS = 4_096;

const SPACE = 0x20;
const EXACT_SEPARATOR = KEY_SEPARATOR.charCodeAt(0);

/** Hashes the terms of records, straight from their bytes, into a {@link PairBuffer}. */
export class TermCollector implements TermSink {
  #buffer: PairBuffer;
  readonly #hash = new TermHash();
  /**
   * Deduplicates queue ranges within recent stripes: lower hash half and stripe number per slot.
   */
  readonly #recentLows = new Uint32Array(RECENT_SLOTS);
  readonly #recentStripes = new Float64Array(RECENT_SLOTS).fill(-1);
  /** The last range added, because acks of neighboring offsets arrive consecutively. */
  #lastTopic = '';
  #lastQueueId = 0;
  #lastRange = 0;
  #lastStripe = -1;

  constructor(buffer: PairBuffer) {
    this.#buffer = buffer;
  }

  get buffer(): PairBuffer {
    return this.#buffer;
  }

  /** Switches to a new buffer. Deduplication restarts, so that each buffer is self-contained. */
  begin(buffer: PairBuffer): void {
    this.#buffer = buffer;
    this.#recentStripes.fill(-1);
    this.#lastStripe = -1;
  }

  message(message: StoredView, position: number): void {
    const { bytes, idStart, idEnd } = message;
    if (idEnd > idStart) this.#addId(bytes, idStart, idEnd, position);
    if (message.keysEnd > message.keysStart) this.#addKeys(message, position);
  }

  hashed(high: number, low: number, position: number): void {
    this.#buffer.add(high, low, position);
  }

  messageId(messageId: string, position: number): void {
    const bytes = Buffer.from(messageId);
    this.#addId(bytes, 0, bytes.length, position);
  }

  queueRange(
    topic: string,
    queueId: number,
    fromOffset: number,
    count: number,
    position: number,
  ): void {
    const stripe = Math.floor(position / STRIPE_SIZE_BYTES);
    const hash = this.#hash;
    const last = Math.floor((fromOffset + count - 1) / OFFSETS_PER_RANGE);
    for (let range = Math.floor(fromOffset / OFFSETS_PER_RANGE); range <= last; range++) {
      const repeated =
        range === this.#lastRange &&
        queueId === this.#lastQueueId &&
        stripe === this.#lastStripe &&
        topic === this.#lastTopic;
      if (repeated) continue;
      this.#lastTopic = topic;
      this.#lastQueueId = queueId;
      this.#lastRange = range;
      this.#lastStripe = stripe;
      hashQueueRange(hash, topic, queueId, range);
      const slot = hash.low & (RECENT_SLOTS - 1);
      if (this.#recentStripes[slot] === stripe && this.#recentLows[slot] === hash.low) continue;
      this.#recentStripes[slot] = stripe;
      this.#recentLows[slot] = hash.low;
      this.#buffer.add(hash.high, hash.low, position);
    }
  }

  #addId(bytes: Buffer, start: number, end: number, position: number): void {
    const hash = this.#hash;
    hashMessageId(hash, bytes, start, end);
    this.#buffer.add(hash.high, hash.low, position);
  }

  #addKeys(message: StoredView, position: number): void {
    const { bytes, keysEnd } = message;
    const separator = message.keysExact ? EXACT_SEPARATOR : SPACE;
    const hash = this.#hash;
    // `protocolLimits.keysPerSendMax` bounds the work for one entry.
    for (let at = message.keysStart; at < keysEnd;) {
      let keyEnd = at;
      while (keyEnd < keysEnd && bytes[keyEnd] !== separator) keyEnd++;
      if (keyEnd > at) {
        hashKey(hash, message, at, keyEnd);
        this.#buffer.add(hash.high, hash.low, position);
      }
      at = keyEnd + 1;
    }
  }
}

/** Sets `hash` to the term of the message ID in `bytes[start, end)`. */
export function hashMessageId(hash: TermHash, bytes: Buffer, start: number, end: number): void {
  hash.start(termKind.messageId);
  hash.bytes(bytes, start, end);
  hash.finish();
}

/** Sets `hash` to the term of the key in `message.bytes[start, end)`. */
export function hashKey(hash: TermHash, message: StoredView, start: number, end: number): void {
  hash.start(termKind.key);
  hash.bytes(message.bytes, message.topicStart, message.topicEnd);
  hash.bytes(message.bytes, start, end);
  hash.finish();
}

/** The hash of a search term. */
export interface Term {
  readonly high: number;
  readonly low: number;
}

/** Returns the term for messages with this ID in any topic, and for commands that refer to it. */
export function messageIdTerm(messageId: string): Term {
  return termOf(termKind.messageId, Buffer.from(messageId));
}

/** Returns the term for the messages of a topic with this key. */
export function keyTerm(topic: string, key: string): Term {
  return termOf(termKind.key, Buffer.from(topic, 'latin1'), Buffer.from(key));
}

/** Returns the term for commands about a queue offset and its neighbors. */
export function queueRangeTerm(topic: string, queueId: number, offset: number): Term {
  const hash = new TermHash();
  hashQueueRange(hash, topic, queueId, Math.floor(offset / OFFSETS_PER_RANGE));
  return { high: hash.high, low: hash.low };
}

function hashQueueRange(hash: TermHash, topic: string, queueId: number, range: number): void {
  hash.start(termKind.queueRange);
  hash.ascii(topic);
  hash.number(queueId);
  hash.number(range);
  hash.finish();
}

function termOf(kind: TermHashKind, ...pieces: readonly Buffer[]): Term {
  const hash = new TermHash();
  hash.start(kind);
  for (const piece of pieces) hash.bytes(piece, 0, piece.length);
  hash.finish();
  return { high: hash.high, low: hash.low };
}

type TermHashKind = (typeof termKind)[keyof typeof termKind];
