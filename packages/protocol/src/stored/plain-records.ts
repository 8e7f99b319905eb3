/*
 * The records of the fast path of sends, for both protocols. Reading a request makes a plan of each
 * record: a few numbers that say where its parts are. The records are written from the plans when
 * their entry is sealed, with no string or object for a message.
 *
 * A plan is a head, followed by the pieces of the properties in stored order. A piece is a prefix
 * and a byte range.
 */

import { crc32, crc32OfRange } from '@raftmq/base';
import { type PublishMessage } from '../model/message.js';
import { NAME_END, propertyName, VALUE_END } from './properties.js';
import { type StoredHost } from './stored-host.js';
import {
  FIXED_SIZE_BYTES,
  STORED_MESSAGE_MAGIC,
  sysFlag,
  type StoredPlacement,
} from './stored-message.js';
import { StoredView } from './stored-view.js';

const BODY_START = 0;
const BODY_END = 1;
const BORN_HIGH = 2;
const BORN_LOW = 3;
const PROPERTIES_SIZE = 4;
const PIECE_COUNT = 5;
const HEAD_WORDS = 6;
const PIECE_WORDS = 3;
/** The first piece is the message id. */
const ID_START = HEAD_WORDS + 1;
const ID_END = HEAD_WORDS + 2;

/** A message with more keys, or with more user properties, takes the general path. */
export const PLAIN_LIST_MAX = 32;
const PLAN_WORDS_MAX = HEAD_WORDS + PIECE_WORDS * (4 + 3 * PLAIN_LIST_MAX);
const SLAB_WORDS = 16 * 1024;

const PREFIXES: Buffer[] = [];
const prefix = (text: string): number => PREFIXES.push(Buffer.from(text)) - 1;
/** The kinds of pieces, by what precedes them. Each prefix also ends the previous property. */
export const pieceKind = {
  ID: prefix(propertyName.UNIQ_KEY + NAME_END),
  TAG: prefix(VALUE_END + propertyName.TAGS + NAME_END),
  FIRST_KEY: prefix(VALUE_END + propertyName.KEYS + NAME_END),
  NEXT_KEY: prefix(' '),
  TRACE: prefix(VALUE_END + propertyName.TRACE_CONTEXT + NAME_END),
  HOST: prefix(VALUE_END + propertyName.BORN_HOST + NAME_END),
  USER_NAME: prefix(VALUE_END),
  USER_VALUE: prefix(NAME_END),
} as const;

/** Bits for the kinds of characters that a text contains. */
export const textKind = { NOT_PRINTABLE: 1, SPACE: 2, BAR: 4, COLON: 8, LOWER_CASE: 16 } as const;
const KINDS = Uint8Array.from({ length: 256 }, (_, byte) => {
  if (byte < 0x20 || byte > 0x7e) return textKind.NOT_PRINTABLE;
  const text = String.fromCharCode(byte);
  const named = { ' ': textKind.SPACE, '|': textKind.BAR, ':': textKind.COLON }[text];
  return named ?? (/[a-z]/.test(text) ? textKind.LOWER_CASE : 0);
});
const UNDERSCORE = 0x5f;

/** Up to this size, a loop copies a body faster than `TypedArray.set`, which needs a new view. */
const LOOP_BYTES_MAX = 192;
const TWO_32 = 0x1_0000_0000;

/** The {@link textKind} bits of a text. A leading space counts as not printable: it may be blank. */
export function kindsOf(bytes: Buffer, start: number, end: number): number {
  let kinds = end > start && bytes[start] === 0x20 ? textKind.NOT_PRINTABLE : 0;
  for (let at = start; at < end; at++) kinds |= KINDS[bytes[at]!]!;
  return kinds;
}

/** Names that are reserved, or have a meaning to the broker, are in upper case or start with "_". */
export function isOrdinaryName(bytes: Buffer, start: number, end: number): boolean {
  const kinds = kindsOf(bytes, start, end) & (textKind.NOT_PRINTABLE | textKind.LOWER_CASE);
  return kinds === textKind.LOWER_CASE && bytes[start] !== UNDERSCORE;
}

/** Whether `bytes[a, aEnd)` equals `bytes[b, bEnd)`. */
export function isSameRange(
  bytes: Buffer,
  a: number,
  aEnd: number,
  b: number,
  bEnd: number,
): boolean {
  if (aEnd - a !== bEnd - b) return false;
  while (a < aEnd) if (bytes[a++] !== bytes[b++]) return false;
  return true;
}

/** Builds the plans of one request at a time. Plans that no {@link PlainSend} takes are dropped. */
export class RecordPlans {
  /** Holds the plans of many requests, and is replaced when it is full. */
  slab = new Int32Array(SLAB_WORDS);
  /** The first plan of the current request. */
  first = 0;
  count = 0;
  bodiesSizeBytes = 0;
  propertiesSizeBytes = 0;
  #used = 0;
  /** The current plan, and its end. */
  #plan = 0;
  #at = 0;
  #sizeBytes = 0;

  beginRequest(): void {
    this.first = this.#at = this.#used;
    this.count = this.bodiesSizeBytes = this.propertiesSizeBytes = 0;
  }

  /** @param bornMs Unix milliseconds, not negative */
  beginRecord(bodyStart: number, bodyEnd: number, bornMs: number): void {
    if (this.#at + PLAN_WORDS_MAX > this.slab.length) this.#replaceSlab();
    const { slab } = this;
    const plan = (this.#plan = this.#at);
    slab[plan + BODY_START] = bodyStart;
    slab[plan + BODY_END] = bodyEnd;
    slab[plan + BORN_HIGH] = Math.floor(bornMs / TWO_32);
    slab[plan + BORN_LOW] = bornMs;
    this.#at += HEAD_WORDS;
    this.#sizeBytes = VALUE_END.length;
    this.bodiesSizeBytes += bodyEnd - bodyStart;
    this.count++;
  }

  /** Adds a piece of the properties. The first piece of a record is its id. */
  piece(kind: number, start: number, end: number): void {
    const { slab } = this;
    slab[this.#at] = kind;
    slab[this.#at + 1] = start;
    slab[this.#at + 2] = end;
    this.#at += PIECE_WORDS;
    this.#sizeBytes += PREFIXES[kind]!.length + end - start;
  }

  /** @returns the stored size of the record's properties, in bytes */
  endRecord(): number {
    this.slab[this.#plan + PROPERTIES_SIZE] = this.#sizeBytes;
    this.slab[this.#plan + PIECE_COUNT] = (this.#at - this.#plan - HEAD_WORDS) / PIECE_WORDS;
    this.propertiesSizeBytes += this.#sizeBytes;
    return this.#sizeBytes;
  }

  /** Protects the plans of the current request from being overwritten. */
  keep(): void {
    this.#used = this.#at;
  }

  #replaceSlab(): void {
    const plans = this.slab.subarray(this.first, this.#at);
    this.slab = new Int32Array(Math.max(SLAB_WORDS, 2 * plans.length));
    this.slab.set(plans);
    this.#used = this.first = 0;
    this.#at = plans.length;
  }
}

/** What all records of a request have in common, besides their placement. */
export interface PlainTarget {
  /** The full name of the topic: at most 127 ASCII characters. */
  readonly topic: string;
  readonly storeHost: StoredHost;
  /** See `PrepareOptions.sender`. */
  readonly sender: number;
}

/** The memory that records are written to. */
export interface RecordOutput {
  readonly frame: Buffer;
  /** The same bytes as `frame`. */
  readonly view: DataView;
  /** Called after each record. `record` is valid only during the call. */
  written(record: StoredView): void;
}

const record = new StoredView();
const NO_BYTES = Buffer.alloc(0);

/** Receives byte ranges; the end is exclusive. */
export interface RangeSink {
  range(bytes: Buffer, start: number, end: number): void;
}

/** A valid send with only normal messages. It keeps views of its request. */
export abstract class PlainSend {
  readonly count: number;
  readonly bodiesSizeBytes: number;
  /** The queue that the producer chose; undefined if any queue will do. */
  abstract readonly chosenQueueId: number | undefined;
  /** An IPv4 address, or zeros if the born host is a property. */
  protected abstract readonly bornHost: StoredHost;
  protected readonly texts: Buffer;
  readonly #bodies: Buffer;
  readonly #propertiesSizeBytes: number;
  readonly #plans: Int32Array;
  readonly #firstPlan: number;

  /**
   * @param texts what the ranges of the pieces refer to
   * @param bodies what the ranges of the bodies refer to
   */
  constructor(plans: RecordPlans, texts: Buffer, bodies: Buffer) {
    plans.keep();
    this.count = plans.count;
    this.bodiesSizeBytes = plans.bodiesSizeBytes;
    this.texts = texts;
    this.#bodies = bodies;
    this.#propertiesSizeBytes = plans.propertiesSizeBytes;
    this.#plans = plans.slab;
    this.#firstPlan = plans.first;
  }

  /** The messages as the general path decodes them. */
  abstract messages(): readonly PublishMessage[];

  /** The exact number of bytes that {@link write} fills. */
  sizeBytes({ topic, storeHost }: PlainTarget): number {
    const fixedBytes = FIXED_SIZE_BYTES + storeHost.bytes.length - 8 + topic.length;
    return this.count * fixedBytes + this.bodiesSizeBytes + this.#propertiesSizeBytes;
  }

  /** Passes each message id to `sink`, in order. */
  eachId(sink: RangeSink): void {
    const plans = this.#plans;
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan))
      sink.range(this.texts, plans[plan + ID_START]!, plans[plan + ID_END]!);
  }

  /**
   * Writes the records to `output` at `at`.
   * @param first the placement of the first record; the others follow it
   * @returns the offset after the last record
   */
  write(output: RecordOutput, at: number, target: PlainTarget, first: StoredPlacement): number {
    const plans = this.#plans;
    const { frame, view } = output;
    const { topic, storeHost, sender } = target;
    const texts = viewOf(this.texts);
    const bornHost = this.bornHost.bytes;
    const host = storeHost.bytes;
    const framePosition = first.physicalOffset - at;
    record.bytes = frame;
    record.queueId = first.queueId;
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan)) {
      view.setInt32(at + 4, STORED_MESSAGE_MAGIC);
      view.setInt32(at + 12, first.queueId);
      view.setInt32(at + 16, 0);
      setInt64(view, at + 20, first.queueOffset + i);
      setInt64(view, at + 28, framePosition + at);
      view.setInt32(at + 36, storeHost.ipv6 ? sysFlag.STORE_HOST_IPV6 : 0);
      view.setInt32(at + 40, plans[plan + BORN_HIGH]!);
      view.setInt32(at + 44, plans[plan + BORN_LOW]!);
      for (let j = 0; j < 8; j++) frame[at + 48 + j] = bornHost[j]!;
      setInt64(view, at + 56, first.storeTimestampMs);
      let to = at + 64;
      for (let j = 0; j < host.length; j++) frame[to++] = host[j]!;
      view.setInt32(to, 0);
      setInt64(view, to + 4, sender);
      const bodyBytes = plans[plan + BODY_END]! - plans[plan + BODY_START]!;
      view.setInt32(to + 12, bodyBytes);
      view.setInt32(at + 8, this.#copyBody(output, to + 16, plan, texts) & 0x7fff_ffff);
      to += 16 + bodyBytes;
      frame[to++] = topic.length;
      record.topicStart = to;
      for (let j = 0; j < topic.length; j++) frame[to++] = topic.charCodeAt(j);
      record.topicEnd = to;
      to = this.#writeProperties(output, to, plan, texts);
      view.setInt32(at, to - at);
      record.at = at;
      record.sizeBytes = to - at;
      output.written(record);
      at = to;
    }
    record.bytes = NO_BYTES;
    return at;
  }

  /** @returns the CRC-32 of the body */
  #copyBody({ frame, view }: RecordOutput, to: number, plan: number, texts: DataView): number {
    const bodies = this.#bodies;
    const start = this.#plans[plan + BODY_START]!;
    const end = this.#plans[plan + BODY_END]!;
    if (end - start <= LOOP_BYTES_MAX && bodies === this.texts) {
      copyRange(texts, start, end, view, to);
      return crc32OfRange(bodies, start, end);
    }
    const body = end - start === bodies.length ? bodies : bodies.subarray(start, end);
    frame.set(body, to);
    return crc32(body);
  }

  /**
   * Writes the properties with their size, and notes the id, the tag and the keys in `record`.
   * @returns the offset after them
   */
  #writeProperties(
    { frame, view }: RecordOutput,
    to: number,
    plan: number,
    texts: DataView,
  ): number {
    const plans = this.#plans;
    view.setUint16(to, plans[plan + PROPERTIES_SIZE]!);
    to += 2;
    record.tagStart = record.tagEnd = record.keysStart = record.keysEnd = 0;
    const end = nextPlan(plans, plan);
    for (let piece = plan + HEAD_WORDS; piece < end; piece += PIECE_WORDS) {
      const kind = plans[piece]!;
      const text = PREFIXES[kind]!;
      for (let j = 0; j < text.length; j++) frame[to++] = text[j]!;
      const start = to;
      to = copyRange(texts, plans[piece + 1]!, plans[piece + 2]!, view, to);
      if (kind === pieceKind.ID) {
        record.idStart = start;
        record.idEnd = to;
      } else if (kind === pieceKind.TAG) {
        record.tagStart = start;
        record.tagEnd = to;
      } else if (kind === pieceKind.FIRST_KEY || kind === pieceKind.NEXT_KEY) {
        if (kind === pieceKind.FIRST_KEY) record.keysStart = start;
        record.keysEnd = to;
      }
    }
    frame[to] = VALUE_END.charCodeAt(0);
    return to + 1;
  }
}

function nextPlan(plans: Int32Array, plan: number): number {
  return plan + HEAD_WORDS + PIECE_WORDS * plans[plan + PIECE_COUNT]!;
}

/** A `DataView` of the same bytes. */
export function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function copyRange(from: DataView, start: number, end: number, to: DataView, at: number): number {
  for (; start + 4 <= end; start += 4, at += 4) to.setInt32(at, from.getInt32(start, true), true);
  while (start < end) to.setUint8(at++, from.getUint8(start++));
  return at;
}

function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / TWO_32));
  view.setInt32(at + 4, value);
}
