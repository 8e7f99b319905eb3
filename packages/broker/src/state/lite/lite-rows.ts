import { type GroupMs } from '@raftmq/base';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';

/** The number of newest offsets remembered per lite topic. */
const TAIL_MAX = 4;

const NO_SUBSCRIBERS: readonly LiteClientRow[] = [];

/** One lite topic, and the location of its messages. */
export class LiteTopicRow {
  readonly topic: string;
  /** The lite topic's queue id in deliveries; see `lite-queue-ids.ts`. */
  readonly id: number;
  /** The parent's queue that holds all of its messages. */
  readonly queueId: number;
  changed = false;
  name: string;
  /** Offset in the parent's queue of its first message, -1 before there is one. */
  firstOffset = -1;
  /** The offset after its newest message. */
  endOffset = 0;
  /** The store time of its newest message, or its creation time. */
  lastMs: GroupMs;
  messages = 0;
  /** Never modified in place, because lite topics with the same subscriber share the list. */
  subscribers: readonly LiteClientRow[] = NO_SUBSCRIBERS;
  /** See {@link tail}; null while there is at most one message, as in most lite topics. */
  #tail: number[] | null = null;

  constructor(topic: string, id: number, queueId: number, name: string, nowMs: GroupMs) {
    this.topic = topic;
    this.id = id;
    this.queueId = queueId;
    this.name = name;
    this.lastMs = nowMs;
  }

  get key(): string {
    return ROWS.key('lite-topic', this.topic, String(this.id), String(this.queueId));
  }

  append(offset: number, nowMs: GroupMs): void {
    if (this.messages === 0) this.firstOffset = offset;
    else if (this.#tail === null) this.#tail = [this.firstOffset, offset];
    else if (this.#tail.length < TAIL_MAX) this.#tail = this.#tail.concat(offset);
    else {
      this.#tail.copyWithin(0, 1);
      this.#tail[TAIL_MAX - 1] = offset;
    }
    this.endOffset = offset + 1;
    this.lastMs = nowMs;
    this.messages++;
  }

  /** Like {@link append} for `count` consecutive offsets, in constant time. */
  appendRange(fromOffset: number, count: number, nowMs: GroupMs): void {
    this.append(fromOffset, nowMs);
    const skipped = Math.max(0, count - 1 - TAIL_MAX);
    this.messages += skipped;
    for (let i = 1 + skipped; i < count; i++) this.append(fromOffset + i, nowMs);
  }

  /** Offsets of the newest messages, ascending. */
  get tail(): readonly number[] {
    if (this.#tail !== null) return this.#tail;
    return this.messages === 0 ? [] : [this.firstOffset];
  }

  /**
   * Locates the next message at or after `offset`: exactly if it is among the newest, otherwise as
   * an offset to scan from. The offset is -1 if there is no such message.
   */
  nextFrom(offset: number): { readonly offset: number; readonly exact: boolean } {
    if (offset >= this.endOffset) return { offset: -1, exact: true };
    const { tail } = this;
    if (this.messages <= tail.length || offset >= tail[0]!) {
      for (const at of tail) if (at >= offset) return { offset: at, exact: true };
    }
    return { offset: Math.max(offset, this.firstOffset), exact: false };
  }

  encode(): Buffer {
    const writer = new BinaryWriter(0, 64);
    writer.byte(rowVersion);
    writer.text(this.name);
    writer.varint(this.lastMs);
    writer.varint(this.messages);
    if (this.messages === 0) return writer.finish();
    writer.varint(this.firstOffset);
    const { tail } = this;
    writer.varint(tail.length);
    for (const offset of tail) writer.varint(offset);
    return writer.finish();
  }

  /** @param key the row's {@link key} */
  static decode(key: string, row: Buffer): LiteTopicRow {
    const [, topic = '', id = '', queueId = ''] = key.split('/');
    const reader = openRow(row, key);
    const lite = new LiteTopicRow(topic, Number(id), Number(queueId), reader.text(), 0);
    lite.lastMs = reader.varint();
    lite.messages = reader.varint();
    if (lite.messages > 0) {
      lite.firstOffset = reader.varint();
      const tail = Array.from({ length: reader.count(1) }, () => reader.varint());
      lite.endOffset = tail[tail.length - 1]! + 1;
      if (lite.messages > 1) lite.#tail = tail;
    }
    reader.finish();
    return lite;
  }
}

/** The subscriptions of one client in one consumer group and parent topic. */
export class LiteClientRow {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
  changed = false;
  /** See `Tables.touched`. */
  touched = false;
  /** Ids of lite topics. */
  readonly ids = new Set<number>();
  /**
   * The subset of `ids` that may have messages to deliver. Not replicated: every replica adds to it
   * on new messages and subscriptions, and the leader removes lite topics it finds empty.
   */
  readonly ready = new Set<number>();
  /** A list of only this client, shared by the lite topics that have no other subscriber. */
  readonly singleton: readonly LiteClientRow[] = [this];

  constructor(topic: string, group: string, clientId: string) {
    this.topic = topic;
    this.group = group;
    this.clientId = clientId;
  }

  get key(): string {
    return ROWS.key('lite-client', this.topic, this.group, encodeURIComponent(this.clientId));
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.ids.size);
    for (const id of [...this.ids].sort((a, b) => a - b)) writer.varint(id);
    return writer.finish();
  }

  static decode(key: string, row: Buffer): LiteClientRow {
    const [, topic = '', group = '', clientId = ''] = key.split('/');
    const reader = openRow(row, key);
    const client = new LiteClientRow(topic, group, decodeURIComponent(clientId));
    for (let left = reader.count(1); left > 0; left--) client.ids.add(reader.varint());
    reader.finish();
    return client;
  }
}

/** Holds the next lite topic id of a parent topic. Ids are never reused. */
export class LiteParentRow {
  readonly topic: string;
  changed = false;
  nextId: number;

  constructor(topic: string, nextId: number) {
    this.topic = topic;
    this.nextId = nextId;
  }

  get key(): string {
    return ROWS.key('lite-parent', this.topic);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.nextId);
    return writer.finish();
  }

  static decode(key: string, row: Buffer): LiteParentRow {
    const reader = openRow(row, key);
    const parent = new LiteParentRow(key.slice(key.indexOf('/') + 1), reader.varint());
    reader.finish();
    return parent;
  }
}
