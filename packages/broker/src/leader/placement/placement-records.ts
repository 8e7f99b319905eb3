import { type BrokerGroupState, type TopicConfig } from '../../messaging.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** Replaces the consumer group in the key of a `finished` record, which then applies to all groups. */
export const ALL_GROUPS = '*';

/** Remoting producers choose the queue of an ordered message among the writable ones. */
export function ignoresDrain({ type }: TopicConfig): boolean {
  return type === 'FIFO' || type === 'LITE';
}

/** See `api/common/drain.ts`. */
export function isDrainedIn(table: MetadataTable, brokerGroup: string): boolean {
  return table.get('drained', brokerGroup) === true;
}

/** The replicated state of a broker group; `active` if it has no record. */
export function brokerGroupStateIn(table: MetadataTable, brokerGroup: string): BrokerGroupState {
  return table.get('broker-state', brokerGroup) ?? 'active';
}
