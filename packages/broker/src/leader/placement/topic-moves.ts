import { fifoBrokerGroup } from '@raftmq/protocol';
import {
  isNewer,
  isSameVersion,
  type MetadataRecord,
  type MetadataTable,
  type MetadataVersion,
} from '../../state/tables/metadata-table.js';
import {
  decodeFences,
  decodePlacement,
  decodeMove,
  EVERYBODY,
  type Fence,
  type Fences,
  fencesKey,
  finishedKey,
  type PlacementLists,
  brokerGroupStateIn,
} from './placement-records.js';

const NO_FENCES: Fences = { topicEpoch: 0, isCut: false, list: [] };

/** A move that brought message groups here, and who may hold their earlier messages. */
interface Arrival {
  readonly fence: Fence;
  readonly from: readonly string[];
}

/**
 * What the records about one topic mean for this broker group; made anew when one of them changes. A move is *agreed* when
 * every broker group that ever was a home has its fence for it. Two rules keep the order (`docs/adr/0021-reassignment.md`):
 *
 * 1. A message group is stored here only when it is at home here by the last agreed move, and by all since.
 * 2. Behind the fence of a move that brought message groups, an ordered consumer group gets nothing before it has finished
 *    what lies before the fences of the others.
 */
export class TopicMoves {
  /** `homes/<topic>`; its version is the newest move. */
  readonly record: MetadataRecord;
  readonly placement: PlacementLists;
  readonly own: Fences;
  /** Broker groups whose fence for the newest move is missing, this one included. */
  readonly awaited: readonly string[];
  readonly #table: MetadataTable;
  readonly #topic: string;
  readonly #fences = new Map<string, Fences>();
  /** Lists of homes from the last agreed move on; null = not known any more. */
  readonly #binding: readonly (readonly string[])[] | null;
  readonly #arrivals: Arrival[] = [];
  /** By consumer group: every look at a queue asks. */
  readonly #barriers = new Map<string, Fence | null>();

  constructor(table: MetadataTable, topic: string, record: MetadataRecord) {
    const { brokerGroup } = table;
    this.#table = table;
    this.#topic = topic;
    this.record = record;
    this.placement = decodePlacement(record.value!);
    this.own = this.#fencesOf(brokerGroup);
    let binding = this.own.isCut ? null : [this.placement.first];
    for (const fence of this.own.list) {
      const from = this.#others(fence.move);
      if (!from.every((other) => this.#hasFence(other, fence.move))) {
        binding?.push(fence.owners);
        continue;
      }
      if (binding?.some((before) => gains(brokerGroup, before, fence.owners)) ?? true)
        this.#arrivals.push({ fence, from });
      binding = [fence.owners];
    }
    const move = record.version;
    this.awaited = [brokerGroup, ...this.#others(move)].filter((one) => !this.#hasFence(one, move));
    if (!this.isFenced) binding?.push(this.placement.wanted);
    this.#binding = binding;
  }

  /** This broker group has its fence for the newest move. */
  get isFenced(): boolean {
    return this.#hasFence(this.#table.brokerGroup, this.record.version);
  }

  /** Rule 1. */
  takes(messageGroup: string): boolean {
    if (this.#binding === null) return false;
    for (const owners of this.#binding)
      if (fifoBrokerGroup(messageGroup, owners) !== this.#table.brokerGroup) return false;
    return true;
  }

  /** Rule 2. @returns the oldest fence that the consumer group may not pass yet; null = none */
  barrier(group: string): Fence | null {
    let barrier = this.#barriers.get(group);
    if (barrier !== undefined) return barrier;
    const waits = ({ fence: { move }, from }: Arrival): boolean =>
      from.some((other) =>
        [group, EVERYBODY].every((name) => isNewer(move, this.finished(other, name))),
      );
    barrier = this.#arrivals.find(waits)?.fence ?? null;
    this.#barriers.set(group, barrier);
    return barrier;
  }

  /** The newest move before which a consumer group has finished everything at a broker group; null = none. */
  finished(brokerGroup: string, group: string): MetadataVersion | null {
    const record = this.#recordOf(finishedKey(this.#topic, brokerGroup, group));
    const deletion = this.#table.row(`group/${group}`)?.record.deletion ?? null;
    // What an earlier consumer group of that name did counts for nothing.
    return record !== null && isNewer(record.version, deletion) ? decodeMove(record.value!) : null;
  }

  /**
   * Who else was a home up to a move, and is still in the cluster. Their fences are followed: whoever made this move may not
   * have known of the one before it.
   */
  #others(move: MetadataVersion): readonly string[] {
    const { brokerGroup } = this.#table;
    const names = new Set([brokerGroup, ...this.placement.first]);
    for (const name of names) {
      for (const fence of this.#fencesOf(name).list)
        if (!isNewer(fence.move, move)) for (const owner of fence.owners) names.add(owner);
    }
    return [...names].filter((name) => name !== brokerGroup && !isGone(this.#table, name));
  }

  #hasFence(brokerGroup: string, move: MetadataVersion): boolean {
    return this.#fencesOf(brokerGroup).list.some((fence) => isSameVersion(fence.move, move));
  }

  #fencesOf(brokerGroup: string): Fences {
    let fences = this.#fences.get(brokerGroup);
    if (fences !== undefined) return fences;
    const record = this.#recordOf(fencesKey(this.#topic, brokerGroup));
    fences = record === null ? NO_FENCES : decodeFences(record.value!);
    this.#fences.set(brokerGroup, fences);
    return fences;
  }

  #recordOf(key: string): MetadataRecord | null {
    const record = this.#table.row(key)?.record;
    if (record === undefined || record.value === null) return null;
    return isSameVersion(record.deletion, this.record.deletion) ? record : null;
  }
}

/** It has left the cluster, or was forgotten. */
export function isGone(table: MetadataTable, brokerGroup: string): boolean {
  return (
    brokerGroupStateIn(table, brokerGroup) === 'left' ||
    table.row(`broker/${brokerGroup}`)?.record.value === null
  );
}

/** Rendezvous hashing moves message groups only into homes that are new, and out of those that are gone. */
function gains(brokerGroup: string, before: readonly string[], after: readonly string[]): boolean {
  if (!after.includes(brokerGroup)) return false;
  return !before.includes(brokerGroup) || before.some((name) => !after.includes(name));
}
