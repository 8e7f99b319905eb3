/*
 * Replicates the stale cursors of each consumer group and topic in a metadata record, so that the
 * next leader also corrects their consumers. See `docs/internals/formats/commands.md`.
 */

import { isMqError, sleep } from '@raftmq/base';
import {
  BinaryWriter,
  METADATA,
  type StaleConsumer,
  VALUE_BYTES_MAX,
  type VerifiedConsumer,
  writeStaleConsumer,
  writeVerifiedConsumer,
} from '@raftmq/broker-store/schema';
import { type MergeMetadata } from '../../state/commands/metadata.js';
import { isBroadcasting } from '../consumers/client-kind.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import {
  Cursor,
  TopicCursors,
  type PlacedCursor,
  type StoredCursors,
} from '../consumers/cursor.js';
import { IDLE_MS, RECHECK_MS, RETURN_MS } from '../consumers/timings.js';
import { type LeaderContext } from '../common/context.js';
import { getOrInsert } from '../common/maps.js';

export interface CursorRecordsOptions extends LeaderContext {
  readonly consumerTable: ConsumerTable;
}

/** Ends a record that omits stale consumers. */
const OMISSION: StaleConsumer = {
  name: '',
  hasClientId: false,
  isBroadcasting: false,
  nextOffsets: [],
};

export class CursorRecords {
  readonly #options: CursorRecordsOptions;
  #lastCounter = 0;

  constructor(options: CursorRecordsOptions) {
    this.#options = options;
  }

  /** The topics and groups that have a record, or only those with this name. */
  *list(name = ''): Iterable<readonly [group: string, topic: string]> {
    const { metadata } = this.#options.tables;
    for (const { key } of metadata.records('cursors')) {
      if (name !== '' && !key.includes(`/${name}/`)) continue;
      const [topic, group, brokerGroup] = METADATA.pathOf('cursors', key)!;
      if (brokerGroup === metadata.brokerGroup) yield [group, topic];
    }
  }

  /** What the previous leader has recorded; null if nothing. */
  read(group: string, topic: string): TopicCursors | null {
    const { tables, clock } = this.#options;
    const key = this.#key(group, topic);
    const bytes = tables.metadata.value(key);
    // The table would keep the decoded value, with an object for each cursor.
    const value = bytes && METADATA.decode('cursors', bytes, key);
    if (value === null) return null;
    const entry = new TopicCursors(group, topic);
    if (!tables.groups.has(group)) return entry;
    entry.changedAtMs = value.changedAtMs;
    entry.awaitedUntilMs = clock.monotonicMs() + RETURN_MS;
    entry.startsAtFirst = value.startsAtFirst;
    if (value.topicEpoch === tables.topics.get(topic)?.epoch)
      for (const [queueId, offset] of value.resetOffsets) entry.resetOffsets.set(queueId, offset);
    for (const [clientId, queues] of value.verified) entry.verified.set(clientId, new Map(queues));
    const size = value.stale.reduce((sum, { nextOffsets }) => sum + nextOffsets.length, 0);
    const stored = new EncodedCursors(bytes!, size, clock.monotonicMs() - IDLE_MS);
    entry.stored = stored;
    entry.hasOmittedConsumers = value.stale.at(-1)?.name === OMISSION.name;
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
    const head = {
      changedAtMs: reset === undefined ? entry.changedAtMs : clock.wallMs(),
      topicEpoch: tables.topics.get(entry.topic)?.epoch ?? 0,
      startsAtFirst: entry.startsAtFirst,
      resetOffsets: [...new Map([...entry.resetOffsets, ...(reset ?? [])])],
      verified: this.#newestVerified(entry),
    };
    const consumers = new Map<string, [Cursor, number][]>();
    for (const [cursor, queueId, name] of entry.all()) {
      if (!cursor.isStale && reset?.has(queueId) !== true) continue;
      getOrInsert(consumers, name, () => []).push([cursor, queueId]);
    }
    const freeBytes =
      VALUE_BYTES_MAX - METADATA.encode('cursors', { ...head, stale: [OMISSION] }).length;
    const measured = new BinaryWriter();
    const stale: StaleConsumer[] = [];
    for (const [name, cursors] of consumers) {
      const consumer = staleConsumer(name, cursors);
      writeStaleConsumer(measured, consumer);
      if (measured.sizeBytes <= freeBytes) stale.push(consumer);
      else probe.cursorsDropped += cursors.length;
    }
    const omitsNow = reset !== undefined && clock.monotonicMs() < entry.untrackedUntilMs;
    if (stale.length < consumers.size || entry.hasOmittedConsumers || omitsNow)
      stale.push(OMISSION);
    return METADATA.encode('cursors', { ...head, stale });
  }

  /** The newest consumers that fit into half of a record, oldest first. */
  #newestVerified({ verified }: TopicCursors): VerifiedConsumer[] {
    const measured = new BinaryWriter();
    const newest: VerifiedConsumer[] = [];
    for (const [clientId, queues] of [...verified].reverse()) {
      const consumer = [clientId, [...queues]] as const;
      writeVerifiedConsumer(measured, consumer);
      if (measured.sizeBytes <= VALUE_BYTES_MAX / 2) newest.push(consumer);
      else this.#options.probe.cursorsDropped += queues.size;
    }
    return newest.reverse();
  }

  #key(group: string, topic: string): string {
    return METADATA.key('cursors', topic, group, this.#options.tables.metadata.brokerGroup);
  }
}

class EncodedCursors implements StoredCursors {
  readonly #record: Buffer;
  readonly size: number;
  readonly usedAtMs: number;

  constructor(record: Buffer, size: number, usedAtMs: number) {
    this.#record = record;
    this.size = size;
    this.usedAtMs = usedAtMs;
  }

  *all(): Generator<PlacedCursor> {
    for (const consumer of METADATA.decode('cursors', this.#record)!.stale)
      for (const [queueId, nextOffset] of consumer.nextOffsets) {
        const cursor = new Cursor(consumer.isBroadcasting ? 'broadcasting-push' : 'unknown');
        cursor.invalidate();
        cursor.hasClientId = consumer.hasClientId;
        cursor.usedAtMs = this.usedAtMs;
        cursor.nextOffset = nextOffset;
        yield [cursor, queueId, consumer.name];
      }
  }
}

function staleConsumer(
  name: string,
  cursors: readonly (readonly [Cursor, number])[],
): StaleConsumer {
  return {
    name,
    hasClientId: cursors[0]![0].hasClientId,
    isBroadcasting: cursors.some(([{ kind }]) => isBroadcasting(kind)),
    nextOffsets: cursors.map(([{ nextOffset }, queueId]) => [queueId, nextOffset]),
  };
}
