import {
  type Fence,
  type Fences,
  type Finished,
  isNewer,
  isSameVersion,
  METADATA,
  type MetadataRecord,
  type MetadataValue,
  type MetadataVersion,
  type PlacementLists,
} from '@raftmq/broker-store/schema';
import { fifoBrokerGroup } from '@raftmq/protocol';
import { type MetadataRow, type MetadataTable } from '../../state/tables/metadata-table.js';
import { liteMark, litePartName } from './lite-progress.js';
import { ALL_GROUPS, brokerGroupStateIn } from './placement-records.js';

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
  /**
   * The owner lists of the last agreed move and all later moves; null if they are no longer known
   * because old fences were dropped.
   */
  readonly #binding: readonly (readonly string[])[] | null;
  readonly #arrivals: Arrival[] = [];
  /** Cache by consumer group, because every scan of a queue needs the barrier. */
  readonly #barriers = new Map<string, Fence | null>();

  constructor(table: MetadataTable, { record, path: [topic], value }: MetadataRow<'placement'>) {
    const { brokerGroup } = table;
    this.#table = table;
    this.#topic = topic;
    this.record = record;
    this.placement = value;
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
    const partAt = (index: number): Finished | null =>
      this.#valueOf(this.#table.find('finished', this.#topic, other, litePartName(index)));
    const mark = liteMark(move, group, liteTopic);
    const parts = partAt(0)?.lite?.parts ?? 1;
    const part = partAt(mark % parts);
    return part?.lite?.parts !== parts || isNewer(move, part.move)
      ? null
      : part.lite.marks.has(mark);
  }

  /** The newest move whose fence the consumer group has reached at a broker group, or null. */
  finished(brokerGroup: string, group: string): MetadataVersion | null {
    return (
      this.#valueOf(this.#table.find('finished', this.#topic, brokerGroup, group))?.move ?? null
    );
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
    return this.#valueOf(this.#table.find('fences', this.#topic, brokerGroup)) ?? NO_FENCES;
  }

  /** A record can arrive before the deletion of the topic that it names. */
  #valueOf<Kind extends 'fences' | 'finished'>(
    row: MetadataRow<Kind> | undefined,
  ): MetadataValue<Kind> | null {
    return row !== undefined && isSameVersion(row.record.deletion, this.record.deletion)
      ? row.value
      : null;
  }
}

/** Whether the broker group has left the cluster or was removed from the metadata. */
export function isGone(table: MetadataTable, brokerGroup: string): boolean {
  return (
    brokerGroupStateIn(table, brokerGroup) === 'left' ||
    table.row(METADATA.key('broker', brokerGroup))?.record.value === null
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
