import { isNewer, type MetadataTable } from '../../state/tables/metadata-table.js';

/** How classic push consumers read that let the broker share the queues out. */
export type RequestMode = 'PULL' | 'POP';

/** Key and value of the metadata record that chooses it for a group in a topic. */
export function modeRecord(group: string, topic: string, mode: RequestMode): [string, Buffer] {
  return [keyOf(group, topic), Buffer.from(mode)];
}

/** null = none was chosen, or only for an earlier topic or group of the name. */
export function chosenMode(table: MetadataTable, group: string, topic: string): RequestMode | null {
  const record = table.row(keyOf(group, topic))?.record;
  if (!record?.value) return null;
  const isCurrent = [`group/${group}`, `topic/${topic}`].every((key) => {
    const owner = table.row(key)?.record;
    return isNewer(record.version, (owner?.value ? owner.deletion : owner?.version) ?? null);
  });
  if (!isCurrent) return null;
  return record.value.toString() === 'POP' ? 'POP' : 'PULL';
}

function keyOf(group: string, topic: string): string {
  return `mode/${group}/${topic}`;
}
