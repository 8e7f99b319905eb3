/*
 * Replicates the stale cursors of each consumer group and topic in a metadata record, so that the
 * next leader also corrects their consumers. See `docs/internals/formats/commands.md`.
 */

import { isMqError, sleep } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { type MergeMetadata } from '../../state/commands/metadata.js';
import { VALUE_BYTES_MAX } from '../../state/tables/metadata-table.js';
import { isBroadcasting } from '../consumers/client-kind.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { Cursor, TopicCursors, type PlacedCursor, type StoredCursors } from '../consumers/cursor.js';
import { IDLE_MS, RECHECK_MS, RETURN_MS } from '../consumers/timings.js';
import { type LeaderContext } from '../common/context.js';
import { getOrInsert } from '../common/maps.js';

export interface CursorRecordsOptions extends LeaderContext {
  readonly consumerTable: ConsumerTable;
}

const RECORD_KIND = 'cursors';
const RECORD_VERSION = 1;
/** Ends a record that omits stale consumers: a consumer with no name and no queues. */
const OMISSION = Buffer.alloc(4);

export class CursorRecords {
  readonly #options: CursorRecordsOptions;
  #lastCounter = 0;

  constructor(options: CursorRecordsOptions) {
    this.#options = options;
  }

  /** The topics and groups that have a record, or only those with this name. */
  *list(name = ''): Iterable<readonly [group: string, topic: string]> {
    for (const { key } of this.#options.tables.metadata.records(RECORD_KIND)) {
      if (name !== '' && !key.includes(`/${name}/`)) continue;
      const [, topic = '', group = ''] = key.split('/');
      if (key === this.#key(group, topic)) yield [group, topic];
    }
  }

  /** What the previous leader has recorded; null if nothing. */
  read(group: string, topic: string): TopicCursors | null {
    const { tables, clock } = this.#options;
    const key = this.#key(group, topic);
    const value = tables.metadata.value(key);
    if (value?.[0] !== RECORD_VERSION) return null;
    const entry = new TopicCursors(group, topic);
    if (!tables.groups.has(group)) return entry;
    const reader = new BinaryReader(value, 1, value.length, key);
    entry.changedAtMs = reader.varint();
    entry.awaitedUntilMs = clock.monotonicMs() + RETURN_MS;
    const isSameTopic = reader.varint() === tables.topics.get(topic)?.epoch;
    entry.startsAtFirst = reader.flag();
    for (const [queueId, offset] of readByQueue(reader))
      if (isSameTopic) entry.resetOffsets.set(queueId, offset);
    for (let name = reader.text(); name !== ''; name = reader.text())
      entry.verified.set(name, readByQueue(reader));
    const consumers = value.subarray(value.length - reader.remainingBytes);
    const stored = new EncodedCursors(consumers, key, clock.monotonicMs() - IDLE_MS);
    entry.stored = stored;
    entry.hasOmittedConsumers = stored.hasOmission;
    return entry;
  }

  /** Replicates the entry in the background. Changes during a write share the next write. */
  save(entry: TopicCursors): void {
    // This may run during apply, which must not propose.
    if (entry.saving === 'no') queueMicrotask(() => void this.#flush(entry));
    entry.saving = 'again';
  }

  /**
   * The command that updates the entry's record, if it has or needs one.
   * @param reset a reset, by queue id, that the record must already include
   */
  command(entry: TopicCursors, reset?: ReadonlyMap<number, number>): MergeMetadata[] {
    const { metadata } = this.#options.tables;
    const key = this.#key(entry.group, entry.topic);
    const isNeeded = reset !== undefined || entry.changedAtMs !== -Infinity;
    if (!metadata.joined || (!isNeeded && metadata.value(key) === null)) return [];
    // An earlier write may be in flight, and the table's clock does not include it yet.
    this.#lastCounter = Math.max(metadata.clock, this.#lastCounter) + 1;
    const version = { counter: this.#lastCounter, brokerGroup: metadata.brokerGroup };
    const value = isNeeded ? this.#encode(entry, reset) : null;
    const records = [{ key, version, deletion: null, value }];
    return [{ kind: 'merge-metadata', records, forgotten: 0 }];
  }

  async #flush(entry: TopicCursors): Promise<void> {
    const { consumerTable, proposer, clock, probe } = this.#options;
    while (entry.saving === 'again') {
      // This write would replace the record of the reset.
      while (entry.resetting !== null) await entry.resetting;
      entry.saving = 'yes';
      // An entry that has left the table may only delete the record, unless another one owns it.
      const current = consumerTable.cursors(entry.group, entry.topic);
      const mayDelete = current === undefined && entry.changedAtMs === -Infinity;
      if (current !== entry && !mayDelete) break;
      try {
        for (const command of this.command(entry)) await proposer.command(command);
      } catch (error) {
        if (!isMqError(error)) throw error;
        probe.cursorsDropped++;
        if (current !== entry) break;
        await sleep(clock, RECHECK_MS);
        this.save(entry);
      }
    }
    entry.saving = 'no';
  }

  #encode(entry: TopicCursors, reset?: ReadonlyMap<number, number>): Buffer {
    const { tables, clock, probe } = this.#options;
    const writer = new BinaryWriter();
    writer.byte(RECORD_VERSION);
    writer.varint(Math.floor(reset === undefined ? entry.changedAtMs : clock.wallMs()));
    writer.varint(tables.topics.get(entry.topic)?.epoch ?? 0);
    writer.flag(entry.startsAtFirst);
    const resetOffsets = new Map([...entry.resetOffsets, ...(reset ?? [])]);
    writer.varint(resetOffsets.size);
    for (const place of resetOffsets) for (const number of place) writer.varint(number);
    const consumers = new Map<string, [Cursor, number][]>();
    for (const [cursor, queueId, name] of entry.all()) {
      if (!cursor.isStale && reset?.has(queueId) !== true) continue;
      getOrInsert(consumers, name, () => []).push([cursor, queueId]);
    }
    const head = writer.finish();
    const verified = this.#encodeVerified(entry);
    const parts = [head, verified];
    let sizeBytes = head.length + verified.length + OMISSION.length;
    for (const [name, cursors] of consumers) {
      const part = encodeConsumer(name, cursors);
      sizeBytes += part.length;
      if (sizeBytes <= VALUE_BYTES_MAX) parts.push(part);
      else probe.cursorsDropped += cursors.length;
    }
    const omitsNow = reset !== undefined && clock.monotonicMs() < entry.untrackedUntilMs;
    if (sizeBytes > VALUE_BYTES_MAX || entry.hasOmittedConsumers || omitsNow) parts.push(OMISSION);
    return Buffer.concat(parts);
  }

  /** The newest consumers that fit into half of a record, and an empty name. */
  #encodeVerified({ verified }: TopicCursors): Buffer {
    const parts: Buffer[] = [Buffer.of(0)];
    let sizeBytes = 0;
    for (const [clientId, queues] of [...verified].reverse()) {
      const writer = new BinaryWriter();
      writer.text(clientId);
      writer.varint(queues.size);
      for (const place of queues) for (const number of place) writer.varint(number);
      const part = writer.finish();
      sizeBytes += part.length;
      if (sizeBytes <= VALUE_BYTES_MAX / 2) parts.push(part);
      else this.#options.probe.cursorsDropped += queues.size;
    }
    return Buffer.concat(parts.reverse());
  }

  #key(group: string, topic: string): string {
    return `${RECORD_KIND}/${topic}/${group}/${this.#options.tables.metadata.brokerGroup}`;
  }
}

class EncodedCursors implements StoredCursors {
  readonly #consumers: Buffer;
  readonly #key: string;
  readonly usedAtMs: number;
  readonly size: number = 0;
  hasOmission = false;

  /** @param consumers the end of the record with this key, from its first stale consumer */
  constructor(consumers: Buffer, key: string, usedAtMs: number) {
    this.#consumers = consumers;
    this.#key = key;
    this.usedAtMs = usedAtMs;
    for (const _cursor of this.all()) this.size++;
  }

  *all(): Generator<PlacedCursor> {
    const reader = new BinaryReader(this.#consumers, 0, this.#consumers.length, this.#key);
    while (reader.remainingBytes > 0) {
      const name = reader.text();
      const hasClientId = reader.flag();
      const broadcasts = reader.flag();
      this.hasOmission = name === '';
      for (let left = reader.count(2); left > 0; left--) {
        const cursor = new Cursor(broadcasts ? 'broadcasting-push' : 'unknown').invalidate();
        cursor.hasClientId = hasClientId;
        cursor.usedAtMs = this.usedAtMs;
        const queueId = reader.varint();
        cursor.nextOffset = reader.varint() - 1;
        yield [cursor, queueId, name];
      }
    }
  }
}

function readByQueue(reader: BinaryReader): Map<number, number> {
  const values = new Map<number, number>();
  for (let left = reader.count(2); left > 0; left--) values.set(reader.varint(), reader.varint());
  return values;
}

function encodeConsumer(name: string, cursors: readonly (readonly [Cursor, number])[]): Buffer {
  const writer = new BinaryWriter();
  writer.text(name);
  writer.flag(cursors[0]![0].hasClientId);
  writer.flag(cursors.some(([{ kind }]) => isBroadcasting(kind)));
  writer.varint(cursors.length);
  for (const [{ nextOffset }, queueId] of cursors) {
    writer.varint(queueId);
    // A client may pull at any offset.
    writer.varint(Math.min(Math.max(0, nextOffset + 1), Number.MAX_SAFE_INTEGER));
  }
  return writer.finish();
}
