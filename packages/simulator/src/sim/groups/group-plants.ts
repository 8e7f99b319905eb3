import {
  type PlacementSources,
  type MessagingService,
  type SyncMetadataRequest,
} from '@raftmq/broker/internal';
import { type Plant } from '../cluster/plants.js';

type Records = Pick<SyncMetadataRequest, 'records'>;

/** What one broker group tells another one about topics and consumer groups, with a mistake planted. */
export function plantInRecords<T extends Records>(plant: Plant | null, message: T): T {
  const { records } = message;
  switch (plant) {
    case 'names-taken-again':
      return { ...message, records: records.map((one) => ({ ...one, deletion: null })) };
    case 'deletions-unheard':
      return { ...message, records: records.filter(({ deleted }) => !deleted) };
    default:
      return message;
  }
}

/** What a replica knows of the broker groups that have a topic, with a mistake planted. */
export function plantInSources(plant: Plant | null, sources: PlacementSources): PlacementSources {
  if (plant !== 'homes-where-leaders-are') return sources;
  return { ...sources, messaging: { metadata: { owners: () => null } } };
}

/** Plants a mistake in how a replica takes part in moves. */
export function plantInMoves(plant: Plant | null, { placement, moves }: MessagingService): void {
  if (plant === 'new-home-hasty') placement.openEnd = () => Infinity;
  if (plant === 'homes-unchecked' || plant === 'homes-where-leaders-are') {
    const refusal = placement.refusal.bind(placement);
    placement.refusal = (topic, messages) =>
      topic.type === 'FIFO' && placement.brokerGroupState() === 'active' ? null : refusal(topic, messages);
  }
  if (plant === 'retired-too-soon') {
    const decommission = moves.decommission.bind(moves);
    moves.decommission = (readers, abandon) => decommission(readers, [...abandon, 'backlog']);
  }
}
