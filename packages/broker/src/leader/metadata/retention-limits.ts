import { METADATA, metadataEntry, type MetadataRecord } from '@raftmq/broker-store/schema';
import { topicLimits, type TopicLimits } from '@raftmq/protocol';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** A topic's retention limits. 0 means that the broker's settings apply. */
export function limitsOf(table: MetadataTable, topic: string): TopicLimits {
  return table.get('retention', topic) ?? topicLimits.defaults;
}

/**
 * The record for a new topic whose name may have had a tombstone that was discarded; otherwise null.
 * It takes the place of that tombstone: it overrides older limits, and loses against later ones.
 */
export function initialLimits(table: MetadataTable, topic: string): MetadataRecord | null {
  const { forgotten: counter, brokerGroup } = table;
  if (counter === 0 || table.row(METADATA.key('topic', topic)) !== undefined) return null;
  const [key, value] = metadataEntry('retention', [topic], topicLimits.defaults);
  return { key, version: { counter, brokerGroup }, deletion: null, value };
}
