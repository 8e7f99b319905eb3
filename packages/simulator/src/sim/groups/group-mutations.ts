import {
  type PlacementSources,
  type MessagingService,
  type SyncMetadataRequest,
} from '@raftmq/broker/internal';
import { type Mutation } from '../cluster/mutations.js';

type Records = Pick<SyncMetadataRequest, 'records'>;

/** Injects a bug into the metadata records that broker groups exchange. */
export function mutateRecords<T extends Records>(mutation: Mutation | null, message: T): T {
  const { records } = message;
  switch (mutation) {
    case 'names-taken-again':
      return { ...message, records: records.map((one) => ({ ...one, deletion: null })) };
    case 'deletions-unheard':
      return { ...message, records: records.filter(({ deleted }) => !deleted) };
    default:
      return message;
  }
}

/** Injects a bug into a replica's view of the broker groups that own a topic. */
export function mutateSources(
  mutation: Mutation | null,
  sources: PlacementSources,
): PlacementSources {
  if (mutation !== 'placement-on-live-leaders') return sources;
  return { ...sources, messaging: { metadata: { owners: () => null, isDrained: () => false } } };
}

/** Injects a bug into a replica's handling of reassignments. */
export function mutateMoves(
  mutation: Mutation | null,
  { placement, moves }: MessagingService,
): void {
  if (mutation === 'new-owner-too-early') placement.openEnd = () => Infinity;
  if (mutation === 'placement-unchecked' || mutation === 'placement-on-live-leaders') {
    const refusal = placement.refusal.bind(placement);
    placement.refusal = (topic, messages) =>
      topic.type === 'FIFO' && placement.brokerGroupState() === 'active'
        ? null
        : refusal(topic, messages);
  }
  if (mutation === 'decommissioned-too-soon') {
    const decommission = moves.decommission.bind(moves);
    moves.decommission = (readers, abandon) => decommission(readers, [...abandon, 'backlog']);
  }
}
