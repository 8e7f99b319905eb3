import { fifoBrokerGroup } from '@raftmq/protocol';
import {
  isNewer,
  isSameVersion,
  type MetadataRecord,
  type MetadataTable,
  type MetadataVersion,
} from '../../state/tables/metadata-table.js';
import { decodeLitePart, liteMark, litePartName, type LitePart } from './lite-progress.js';
import {
  decodeFences,
  decodePlacement,
  decodeMove,
  ALL_GROUPS,
  type Fence,
  type Fences,
  fencesKey,
  finishedKey,
  type PlacementLists,
  brokerGroupStateIn,
} from './placement-records.js';

const NO_FENCES: Fences = { topicEpoch: 0, isTruncated: false, list: [] };

/** A move that brought message groups here, and the broker groups that may hold older messages. */
interface Arrival {
  readonly fence: Fence;
  readonly from: readonly string[];
  /** The owner lists that applied until this move; null if they are no longer known. */
  readonly before: readonly (readonly string[])[] | null;
}

/**
 * The reassignment state of one topic as this broker group sees it. It is rebuilt whenever one of
 * the topic's records changes.
 *
 * A move is *agreed* when every current or former owner has written its fence for the move. Two
 * rules preserve FIFO order (`docs/internals/adr/0021-reassignment.md`):
 *
 * 1. This broker group stores a message only if it owns the message group according to the last
 * agreed move and every later move.
 *
 * 2. After the fence of a move that brought message groups here, a FIFO consumer group receives
 * nothing until it has consumed everything before the fences of the other broker groups.
 */
export class TopicMoves {
  /** The topic's placement record. Its version identifies the newest move. */
  readonly record: MetadataRecord;
  readonly placement: PlacementLists;
  readonly own: Fences;
  /**
   * The broker groups, including this one, that have not written their fence for the newest move.
   */
  readonly awaited: readonly string[];
  readonly #table: MetadataTable;
  readonly #topic: string;
  readonly #fences = new Map<string, Fences>();
  /**
   * The owner lists of the last agreed move and all later moves; null if they are no longer known
   * because old fences were dropped.
   */
  readonly #binding: readonly (readonly string[])[] | null;
  readonly #arrivals: Arrival[] = [];
  /** Cache by consumer group, because every scan of a queue needs the barrier. */
  readonly #barriers = new Map<string, Fence | null>();

  constructor(table: MetadataTable, topic: string, record: MetadataRecord) {
    const { brokerGroup } = table;
    this.#table = table;
    this.#topic = topic;
    this.record = record;
    this.placement = decodePlacement(record.value!);
    this.own = this.#fencesOf(brokerGroup);
    let binding = this.own.isTruncated ? null : [this.placement.first];
    for (const fence of this.own.list) {
      const from = this.#others(fence.move);
      if (!from.every((other) => this.#hasFence(other, fence.move))) {
        binding?.push(fence.owners);
        continue;
      }
      if (binding?.some((before) => gains(brokerGroup, before, fence.owners)) ?? true)
        this.#arrivals.push({ fence, from, before: binding });
      binding = [fence.owners];
    }
    const move = record.version;
    this.awaited = [brokerGroup, ...this.#others(move)].filter((one) => !this.#hasFence(one, move));
    if (!this.isFenced) binding?.push(this.placement.wanted);
    this.#binding = binding;
  }

  /** Whether this broker group has written its fence for the newest move. */
  get isFenced(): boolean {
    return this.#hasFence(this.#table.brokerGroup, this.record.version);
  }

  /** Rule 1: whether this broker group may store messages of the message group. */
  accepts(messageGroup: string): boolean {
    if (this.#binding === null) return false;
    for (const owners of this.#binding)
      if (fifoBrokerGroup(messageGroup, owners) !== this.#table.brokerGroup) return false;
    return true;
  }

  /** Rule 2: the oldest fence that the consumer group may not pass yet, or null. */
  barrier(group: string): Fence | null {
    let barrier = this.#barriers.get(group);
    if (barrier !== undefined) return barrier;
    const waits = ({ fence: { move }, from }: Arrival): boolean =>
      from.some((other) =>
        [group, ALL_GROUPS].every((name) => isNewer(move, this.finished(other, name))),
      );
    barrier = this.#arrivals.find(waits)?.fence ?? null;
    this.#barriers.set(group, barrier);
    return barrier;
  }

  /** Rule 2 for a lite topic, which waits only for its own messages, but in any consumer group. */
  liteBarrier(group: string, liteTopic: string): Fence | null {
    const isOwner = (owners: readonly string[]): boolean =>
      fifoBrokerGroup(liteTopic, owners) === this.#table.brokerGroup;
    const waits = ({ fence: { move }, from, before }: Arrival): boolean =>
      before?.every(isOwner) !== true &&
      from.some(
        (other) =>
          isNewer(move, this.finished(other, ALL_GROUPS)) &&
          this.#hasMark(other, move, ALL_GROUPS, liteTopic) !== false &&
          this.#hasMark(other, move, group, liteTopic) !== true,
      );
    return this.#arrivals.find(waits)?.fence ?? null;
  }

  /** See lite-progress.ts. Returns null while the record that would hold the mark is missing. */
  #hasMark(other: string, move: MetadataVersion, group: string, liteTopic: string): boolean | null {
    const partAt = (index: number): LitePart | null => {
      const record = this.#recordOf(finishedKey(this.#topic, other, litePartName(index)));
      return record === null ? null : decodeLitePart(record.value!);
    };
    const mark = liteMark(move, group, liteTopic);
    const parts = partAt(0)?.parts ?? 1;
    const part = partAt(mark % parts);
    return part?.parts !== parts || isNewer(move, part.move) ? null : part.marks.has(mark);
  }

  /** The newest move whose fence the consumer group has reached at a broker group, or null. */
  finished(brokerGroup: string, group: string): MetadataVersion | null {
    const record = this.#recordOf(finishedKey(this.#topic, brokerGroup, group));
    const deletion = this.#table.row(`group/${group}`)?.record.deletion ?? null;
    // Ignore the progress of a deleted consumer group with the same name.
    return record !== null && isNewer(record.version, deletion) ? decodeMove(record.value!) : null;
  }

  /**
   * The other broker groups that were owners at any time up to `move` and are still in the cluster.
   * The search follows their fences transitively, because the author of a move may not have known
   * about the previous move.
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

/** Whether the broker group has left the cluster or was removed from the metadata. */
export function isGone(table: MetadataTable, brokerGroup: string): boolean {
  return (
    brokerGroupStateIn(table, brokerGroup) === 'left' ||
    table.row(`broker/${brokerGroup}`)?.record.value === null
  );
}

/**
 * Whether a move can bring message groups to the broker group. Rendezvous hashing moves message
 * groups only to added owners and away from removed owners.
 */
function gains(brokerGroup: string, before: readonly string[], after: readonly string[]): boolean {
  if (!after.includes(brokerGroup)) return false;
  return !before.includes(brokerGroup) || before.some((name) => !after.includes(name));
}
