import { isNewer, type MetadataTable } from '../../state/tables/metadata-table.js';

/** How remoting push consumers read when the broker assigns their queues. */
export type RequestMode = 'PULL' | 'POP';

/** The key and value of the metadata record that sets the mode for a group and topic. */
export function modeRecord(group: string, topic: string, mode: RequestMode): [string, Buffer] {
  return [keyOf(group, topic), Buffer.from(mode)];
}

/** The configured mode; null if there is none, or it predates a deletion of the topic or group. */
export function chosenMode(table: MetadataTable, group: string, topic: string): RequestMode | null {
  const record = table.row(keyOf(group, topic))?.record;
  if (!record?.value) return null;
  const isCurrent = [`group/${group}`, `topic/${topic}`].every((key) =>
    isNewer(record.version, table.lastDeletion(key)),
  );
  if (!isCurrent) return null;
  return record.value.toString() === 'POP' ? 'POP' : 'PULL';
}

function keyOf(group: string, topic: string): string {
  return `mode/${group}/${topic}`;
}
