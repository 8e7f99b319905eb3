import { MqError } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from '../../state/common/binary.js';
import { isNewer, type MetadataTable } from '../../state/tables/metadata-table.js';

/** What a topic keeps; 0 = whatever the log keeps. */
export interface TopicLimits {
  readonly retentionMs: number;
  /** On each broker group. */
  readonly retentionBytes: number;
}

/** The value of a metadata record `retention/<topic>`; null = no limits. @throws MqError BAD_REQUEST */
export function encodeLimits({ retentionMs, retentionBytes }: TopicLimits): Buffer | null {
  const writer = new BinaryWriter();
  for (const limit of [retentionMs, retentionBytes]) {
    if (!Number.isSafeInteger(limit) || limit < 0)
      throw new MqError(
        'BAD_REQUEST',
        `a limit of a topic is a whole number, 0 for none; not ${limit}`,
      );
    writer.varint(limit);
  }
  return retentionMs + retentionBytes === 0 ? null : writer.finish();
}

/** Those of an earlier topic of the name, which another broker group may still bring, do not count. */
export function limitsOf(table: MetadataTable, topic: string): TopicLimits {
  const { value = null, version = null } = table.row(`retention/${topic}`)?.record ?? {};
  const deletion = table.row(`topic/${topic}`)?.record.deletion ?? null;
  if (value === null || !isNewer(version, deletion)) return { retentionMs: 0, retentionBytes: 0 };
  const reader = new BinaryReader(value, 0, value.length, 'retention of a topic');
  return { retentionMs: reader.varint(), retentionBytes: reader.varint() };
}
