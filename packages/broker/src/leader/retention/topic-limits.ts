import { MqError } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from '../../state/common/binary.js';
import { isNewer, type MetadataTable } from '../../state/tables/metadata-table.js';

/** A topic's retention limits. 0 means that only the retention of the log applies. */
export interface TopicLimits {
  readonly retentionMs: number;
  /** The limit applies to each broker group separately. */
  readonly retentionBytes: number;
}

/**
 * Encodes the value of the `retention/<topic>` metadata record; null if there are no limits.
 * @throws MqError BAD_REQUEST if a limit is not a non-negative integer
 */
export function encodeLimits({ retentionMs, retentionBytes }: TopicLimits): Buffer | null {
  const writer = new BinaryWriter();
  for (const limit of [retentionMs, retentionBytes]) {
    if (!Number.isSafeInteger(limit) || limit < 0)
      throw new MqError(
        'BAD_REQUEST',
        `invalid retention limit ${limit}; use a positive integer, or 0 for no limit`,
      );
    writer.varint(limit);
  }
  return retentionMs + retentionBytes === 0 ? null : writer.finish();
}

/** @throws MqError BAD_REQUEST if a limit exceeds the retention of the log */
export function checkLimits({ retentionMs }: TopicLimits, logRetentionMs: number): void {
  if (retentionMs <= logRetentionMs) return;
  throw new MqError(
    'BAD_REQUEST',
    `all topics share one log, which keeps messages for ${logRetentionMs} ms; raise that limit first with "raftmq config set retentionMs"`,
  );
}

/** A topic's limits. Ignores those of a deleted topic with the same name, which may arrive late. */
export function limitsOf(table: MetadataTable, topic: string): TopicLimits {
  const { value = null, version = null } = table.row(`retention/${topic}`)?.record ?? {};
  const deletion = table.row(`topic/${topic}`)?.record.deletion ?? null;
  if (value === null || !isNewer(version, deletion)) return { retentionMs: 0, retentionBytes: 0 };
  const reader = new BinaryReader(value, 0, value.length, 'retention of a topic');
  return { retentionMs: reader.varint(), retentionBytes: reader.varint() };
}
