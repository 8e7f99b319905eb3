import { type GroupMs, type Steps } from '@raftmq/base';
import { type DroppedRows, ROWS } from '@raftmq/broker-store/schema';
import { isLiteQueueId } from '../lite/lite-queue-ids.js';
import { deliveryRowSteps, newDelivery, writeDeliveryRow, type Delivery } from './rows.js';

/** The row with a consumer group's delivery state in one queue. */
export class DeliveryRow {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly isLite: boolean;
  changed = false;
  /** Whether the row changed in a way that should wake long polls; see `Tables.touched`. */
  touched = false;
  state: Delivery;
  /** When the row was created or its committed offset last moved. Not saved, and only reported. */
  movedAtMs: GroupMs = 0;
  #notedOffset: number;

  constructor(group: string, topic: string, queueId: number, state: Delivery) {
    this.group = group;
    this.topic = topic;
    this.queueId = queueId;
    this.isLite = isLiteQueueId(queueId);
    this.state = state;
    this.#notedOffset = state.committedOffset;
  }

  /** Updates {@link movedAtMs} after a change. */
  noteOffset(nowMs: GroupMs): void {
    const { committedOffset } = this.state;
    if (committedOffset === this.#notedOffset) return;
    this.#notedOffset = committedOffset;
    this.movedAtMs = nowMs;
  }

  get key(): string {
    return deliveryKey(this.group, this.topic, this.queueId);
  }

  encode(): Buffer {
    return writeDeliveryRow(this.state);
  }

  /** See `deliveryRowSteps`. */
  encodeSteps(isLazy = false): Steps<Buffer> {
    return deliveryRowSteps(this.state, isLazy);
  }
}

function deliveryKey(group: string, topic: string, queueId: number): string {
  return ROWS.key('delivery', group, topic, String(queueId));
}

/** A row that can be written to the state store. */
export interface SavedRow {
  readonly key: string;
  encode(): Buffer;
}

/** Whether the row may hold too many in-flight messages to encode without yielding. */
export function isLarge(row: SavedRow): row is DeliveryRow {
  return row instanceof DeliveryRow && !row.state.quiet;
}

/** Encodes a row as of this call. A large row is encoded in steps. */
export function encodeNow(row: SavedRow): Steps<Buffer> {
  return isLarge(row) ? row.encodeSteps() : whole(row.encode());
}

function* whole(bytes: Buffer): Steps<Buffer> {
  return bytes;
}

/** A consumer group's delivery state in one topic. */
interface Places {
  /** The topic name, shared by all rows to save memory. */
  readonly topic: string;
  readonly rows: Map<number, DeliveryRow>;
  /** The committed offsets of compacted lite topics, which take one number each instead of a row. */
  compacted: Map<number, number>;
  /** Lite topics, active or compacted, with unsaved changes. */
  unsaved: Set<number>;
  /** The rows that are not of lite topics. They are removed only all together. */
  queueRows: number;
}

/** Shared, always empty containers for topics without lite topics. */
const NO_LITE = { compacted: new Map<number, number>(), unsaved: new Set<number>() };

/**
 * The delivery rows of one consumer group, by topic and queue.
 *
 * Lite topics are numerous and mostly idle, so the row of a lite topic with nothing in flight is
 * compacted to its offset and is restored on access. This does not affect the saved rows.
 */
export class GroupDeliveries {
  readonly #group: string;
  readonly #topics = new Map<string, Places>();

  constructor(group: string) {
    this.#group = group;
  }

  /** @param fifo whether the group is FIFO, which is needed to restore a compacted row */
  get(topic: string, queueId: number, fifo: boolean): DeliveryRow | undefined {
    const places = this.#topics.get(topic);
    const row = places?.rows.get(queueId);
    if (row !== undefined || places === undefined) return row;
    const offset = places.compacted.get(queueId);
    return offset === undefined ? undefined : this.#wake(topic, places, queueId, fifo, offset);
  }

  /** Returns the row, creating it if necessary, and whether it was created. */
  open(
    topic: string,
    queueId: number,
    fifo: boolean,
  ): { readonly row: DeliveryRow; readonly created: boolean } {
    const known = this.get(topic, queueId, fifo);
    if (known !== undefined) return { row: known, created: false };
    let places = this.#topics.get(topic);
    if (places === undefined) {
      places = { topic, rows: new Map(), queueRows: 0, ...NO_LITE };
      this.#topics.set(topic, places);
    }
    const row = new DeliveryRow(this.#group, places.topic, queueId, newDelivery(fifo));
    if (row.isLite && places.compacted === NO_LITE.compacted) {
      places.compacted = new Map();
      places.unsaved = new Set();
    }
    if (!row.isLite) places.queueRows++;
    places.rows.set(queueId, row);
    return { row, created: true };
  }

  /** The committed offset and the number of unacknowledged messages. Restores no compacted row. */
  progress(
    topic: string,
    queueId: number,
  ): { readonly committedOffset: number; readonly open: number } {
    const places = this.#topics.get(topic);
    const state = places?.rows.get(queueId)?.state;
    if (state !== undefined)
      return { committedOffset: state.committedOffset, open: state.openCount };
    return { committedOffset: places?.compacted.get(queueId) ?? 0, open: 0 };
  }

  /**
   * Marks a lite topic's row as unsaved, and compacts it if nothing is in flight. The caller must
   * look the row up again before changing it further.
   * @returns whether the row was not marked already
   */
  liteChanged(row: DeliveryRow): boolean {
    const places = this.#topics.get(row.topic);
    if (places?.rows.get(row.queueId) !== row) return false;
    const { size } = places.unsaved;
    const isNew = places.unsaved.add(row.queueId).size > size;
    this.compact(row);
    return isNew;
  }

  /** Yields the rows marked by {@link liteChanged} in their current state, and clears each mark. */
  *takeLiteChanged(isFifo: () => boolean): Iterable<SavedRow> {
    for (const [topic, { rows, compacted, unsaved }] of this.#topics) {
      for (const queueId of unsaved) {
        unsaved.delete(queueId);
        yield (
          rows.get(queueId) ?? this.#compactedRow(topic, queueId, isFifo(), compacted.get(queueId)!)
        );
      }
    }
  }

  /** Compacts a lite topic's row to its offset if nothing is in flight. */
  compact(row: DeliveryRow): void {
    // A row with a nonzero epoch cannot be reduced to its offset.
    if (!row.isLite || !row.state.quiet || row.state.epoch !== 0) return;
    const places = this.#topics.get(row.topic);
    if (places?.rows.get(row.queueId) !== row) return;
    places.rows.delete(row.queueId);
    places.compacted.set(row.queueId, row.state.committedOffset);
  }

  /** See `DeliveryState.epoch`. Restores no compacted row. */
  epochOf(topic: string, queueId: number): number {
    return this.#topics.get(topic)?.rows.get(queueId)?.state.epoch ?? 0;
  }

  /** Whether the group has a row for the queue. Restores no compacted row. */
  hasOffset(topic: string, queueId: number): boolean {
    const places = this.#topics.get(topic);
    return places !== undefined && (places.rows.has(queueId) || places.compacted.has(queueId));
  }

  /** Whether the group has ever read the topic. */
  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** Whether the group has read the topic's own queues, as opposed to only its lite topics. */
  readsQueues(topic: string): boolean {
    return (this.#topics.get(topic)?.queueRows ?? 0) > 0;
  }

  /** Whether the group has an offset in a lite topic of the topic. */
  readsLiteTopics(topic: string): boolean {
    const places = this.#topics.get(topic);
    return places !== undefined && places.rows.size + places.compacted.size > places.queueRows;
  }

  /** The rows that are not compacted. */
  *active(): Iterable<DeliveryRow> {
    for (const places of this.#topics.values()) yield* places.rows.values();
  }

  /** The topics that the group has read, each with its rows that are not compacted. */
  *topics(): Iterable<readonly [topic: string, rows: Iterable<DeliveryRow>]> {
    for (const [topic, places] of this.#topics) yield [topic, places.rows.values()];
  }

  /** Yields every row, restoring compacted rows with the given kind of delivery. */
  *wakeAll(fifo: boolean): Iterable<DeliveryRow> {
    for (const [topic, places] of this.#topics) {
      for (const [queueId, offset] of places.compacted) {
        this.#wake(topic, places, queueId, fifo, offset);
      }
      yield* places.rows.values();
    }
  }

  /** Yields every row in its saved form. */
  *saved(fifo: boolean): Iterable<SavedRow> {
    for (const [topic, places] of this.#topics) {
      yield* places.rows.values();
      for (const [queueId, offset] of places.compacted) {
        yield this.#compactedRow(topic, queueId, fifo, offset);
      }
    }
  }

  /** Removes the row of a queue, and returns its key; null if there is none. */
  dropQueue(topic: string, queueId: number): string | null {
    const places = this.#topics.get(topic);
    if (places === undefined) return null;
    const { rows, compacted, unsaved } = places;
    if (!rows.delete(queueId) && !compacted.delete(queueId)) return null;
    unsaved.delete(queueId);
    if (rows.size + compacted.size === 0) this.#topics.delete(topic);
    return deliveryKey(this.#group, topic, queueId);
  }

  /** Removes the rows of a topic that the group has read. */
  dropTopic(topic: string): DroppedRows {
    const places = this.#topics.get(topic)!;
    this.#topics.delete(topic);
    places.unsaved.clear();
    return { count: places.rows.size + places.compacted.size, keys: this.#keysOf(places) };
  }

  *#keysOf({ topic, rows, compacted }: Places): Iterable<string> {
    for (const ids of [rows.keys(), compacted.keys()])
      for (const id of ids) yield deliveryKey(this.#group, topic, id);
  }

  #compactedRow(topic: string, queueId: number, fifo: boolean, offset: number): SavedRow {
    return {
      key: deliveryKey(this.#group, topic, queueId),
      encode: () => writeDeliveryRow(newDelivery(fifo, offset)),
    };
  }

  #wake(
    topic: string,
    places: Places,
    queueId: number,
    fifo: boolean,
    offset: number,
  ): DeliveryRow {
    const row = new DeliveryRow(this.#group, topic, queueId, newDelivery(fifo, offset));
    places.compacted.delete(queueId);
    places.rows.set(queueId, row);
    return row;
  }
}

/** A topic or a group. */
interface Named {
  /** Distinguishes it from earlier topics or groups with the same name. */
  readonly epoch: number;
}

/** An epoch that increases when the topic or the group is recreated. */
export function namesEpoch(topic: Named, group: Named): number {
  return Math.max(topic.epoch, group.epoch);
}

/**
 * The epoch for which a delivery is planned. It increases when the topic or the group is recreated,
 * and when the group's offset in the queue is reset.
 */
export function deliveryEpoch(
  topic: Named,
  group: Named,
  row: DeliveryRow | null | undefined,
): number {
  return Math.max(namesEpoch(topic, group), row?.state.epoch ?? 0);
}
