import { MqError } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import {
  isNewer,
  type MetadataRecord,
  type MetadataTable,
} from '../../state/tables/metadata-table.js';

/** A topic's retention limits. 0 means that the broker's settings apply. */
export interface TopicLimits {
  readonly retentionMs: number;
  /** The limit applies to each broker group separately. */
  readonly retentionBytes: number;
}

/**
 * Encodes the value of the `retention/<topic>` metadata record. The absence of limits is a value
 * too, because a tombstone can be discarded while another broker group still has the old limits.
 * @throws MqError BAD_REQUEST if a limit is not a non-negative integer
 */
export function encodeLimits({ retentionMs, retentionBytes }: TopicLimits): Buffer {
  const writer = new BinaryWriter();
  for (const [name, limit] of Object.entries({ retentionMs, retentionBytes })) {
    if (!Number.isSafeInteger(limit) || limit < 0)
      throw new MqError(
        'BAD_REQUEST',
        `invalid ${name} ${limit}; use a positive integer, or 0 for the broker's setting`,
      );
    writer.varint(limit);
  }
  return writer.finish();
}

/** A topic's limits. Ignores those of a deleted topic with the same name, which may arrive late. */
export function limitsOf(table: MetadataTable, topic: string): TopicLimits {
  const { value = null, version = null } = table.row(`retention/${topic}`)?.record ?? {};
  const deletion = table.row(`topic/${topic}`)?.record.deletion ?? null;
  if (value === null || !isNewer(version, deletion)) return { retentionMs: 0, retentionBytes: 0 };
  const reader = new BinaryReader(value, 0, value.length, 'retention of a topic');
  return { retentionMs: reader.varint(), retentionBytes: reader.varint() };
}

/**
 * The record for a new topic whose name may have had a tombstone that was discarded; otherwise null.
 * It takes the place of that tombstone: it overrides older limits, and loses against later ones.
 */
export function initialLimits(table: MetadataTable, topic: string): MetadataRecord | null {
  const { forgotten: counter, brokerGroup } = table;
  if (counter === 0 || table.row(`topic/${topic}`) !== undefined) return null;
  const value = encodeLimits({ retentionMs: 0, retentionBytes: 0 });
  return { key: `retention/${topic}`, version: { counter, brokerGroup }, deletion: null, value };
}
