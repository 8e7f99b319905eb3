import { assert, BoundedMap, type ShareUser, type GroupMs } from '@raftmq/base';
import { isBroadcasting, type ClientKind } from './client-kind.js';
import { type ServedRanges } from './served-ranges.js';

/** For each group and topic. A consumer that is evicted gets messages again after a failover. */
const VERIFIED_CONSUMERS_MAX = 1_000;

/**
 * - `new`: the leader knows nothing about the consumer's offset. The cursor is not in the table.
 * - `current`: the offset is valid.
 * - `stale`: the offset predates a change. Pulls are moved and commits are refused.
 * - `adopted`: the consumer pulls from the new position, but may still repeat an old commit.
 */
type Phase = 'new' | 'current' | 'stale' | 'adopted';

/**
 * - `add`: the cursor enters the table.
 * - `invalidate`: the consumer may have missed a change.
 * - `adopt`: it has pulled from its new position.
 * - `confirm`: it has committed beyond that position.
 */
type CursorEvent = 'add' | 'invalidate' | 'adopt' | 'confirm';

/** The phase after each event that a phase allows. Only a pull ends the phase `stale`. */
const TRANSITIONS: Record<Phase, Partial<Record<CursorEvent, Phase>>> = {
  new: { add: 'current', invalidate: 'stale' },
  current: { invalidate: 'stale' },
  stale: { adopt: 'adopted', invalidate: 'stale' },
  adopted: { confirm: 'current', invalidate: 'stale' },
};

/** One consumer's position in one queue. Times are on the monotonic clock; -1 is "unknown". */
export class Cursor {
  /** Changed only by {@link transition}. */
  phase: Phase = 'new';
  /** According to its last pull, or else to its heartbeat. */
  kind: ClientKind;
  /** Whether the cursor's key is a client id. Before a heartbeat, it is a connection id. */
  hasClientId = false;
  /** The connection of its last pull from this leader. */
  connectionId = '';
  /** The user for whose share the cursor counts. */
  user: ShareUser = null;
  /** Whether the consumer got its offset from this leader. An orderly one locks the queue first. */
  hasStartedHere = false;
  /** The offset of the consumer's next pull. */
  nextOffset = -1;
  /** The highest offset that its pulls have reached here. No divergence affects lower ones. */
  reachedOffset = -1;
  /** The highest offset that its pulls have reached since the last change. */
  servedOffset = -1;
  /** The last offset that the consumer tried to commit. */
  commitOffset = -1;
  /** The last response to a query for the consumer offset since the last change; 0 for "none". */
  queriedOffset = -1;
  /** While adopted: the lowest offset that was pulled. */
  fromOffset = -1;
  /** The last request for this queue. A live consumer may have handed the queue to another one. */
  usedAtMs = -Infinity;
  pulledAtMs = -Infinity;
  /** When a pull last returned the message at the committed offset. */
  firstPulledAtMs = -Infinity;
  /** While stale: when the new position was last sent to the consumer. */
  notifiedAtMs = -Infinity;

  constructor(kind: ClientKind) {
    this.kind = kind;
  }

  get isStale(): boolean {
    return this.phase === 'stale';
  }

  get isNotified(): boolean {
    return this.notifiedAtMs !== -Infinity;
  }

  /** Whether the consumer has pulled from this leader, or from one that recorded the cursor. */
  get hasPulled(): boolean {
    return this.pulledAtMs !== -Infinity || this.nextOffset >= 0;
  }

  /** Whether this is a stale consumer that may still commit `offset`, as its last commit and pull show. */
  hadPosition(offset: number): boolean {
    const { isStale, commitOffset, nextOffset } = this;
    return isStale && commitOffset >= 0 && commitOffset <= offset && offset <= nextOffset;
  }

  transition(event: CursorEvent): void {
    const next = TRANSITIONS[this.phase][event];
    assert(next !== undefined, 'the phase of a cursor allows the event');
    this.phase = next;
  }

  invalidate(): this {
    this.transition('invalidate');
    this.servedOffset = -1;
    this.queriedOffset = -1;
    this.notifiedAtMs = -Infinity;
    return this;
  }
}

export type PlacedCursor = readonly [cursor: Cursor, queueId: number, name: string];

/** The stale cursors in a record of an earlier leader. */
export interface StoredCursors {
  readonly size: number;
  readonly usedAtMs: number;
  /** Each iteration decodes new objects. */
  all(): Iterable<PlacedCursor>;
}

/** The cursors of one consumer group in one topic, and the changes that they may have missed. */
export class TopicCursors {
  readonly group: string;
  readonly topic: string;
  readonly #queues = new Map<number, Map<string, Cursor>>();
  /**
   * All cursors, until the first use of {@link queues}. A new leader that kept an object for every
   * cursor would pause for garbage collection.
   */
  stored: StoredCursors | null = null;
  /** The offset of the last reset, by queue id. */
  readonly resetOffsets = new Map<number, number>();
  /** By queue id, while a change is recent. A new leader starts with none. */
  readonly served = new Map<number, ServedRanges>();
  /** By client id and queue id: the time of the last divergence that the consumer has followed. */
  readonly verified = new BoundedMap<string, Map<number, number>>(VERIFIED_CONSUMERS_MAX);
  /** The topic was deleted while the group read it, so the group reads all of its successor. */
  startsAtFirst = false;
  /** False if no cursor is that of a broadcasting consumer. */
  mayBroadcast = false;
  /** Some stale consumers have no cursor: they were refused, or did not fit into the record. */
  hasOmittedConsumers = false;
  /** Until this monotonic time, a consumer that got no cursor may hold an offset. */
  untrackedUntilMs = -Infinity;
  /** The group time of the last change or first broadcast; -Infinity if it needs no record. */
  changedAtMs: GroupMs = -Infinity;
  /** Until this monotonic time, consumers of the previous leader may return with any offset. */
  awaitedUntilMs = -Infinity;
  /** Resolves when the reset in flight is applied or cannot be applied, or the term has ended. */
  resetting: Promise<void> | null = null;
  saving: 'no' | 'yes' | 'again' = 'no';

  constructor(group: string, topic: string) {
    this.group = group;
    this.topic = topic;
  }

  /** By queue id, then by client id or connection id. */
  get queues(): ReadonlyMap<number, Map<string, Cursor>> {
    const { stored } = this;
    if (stored === null) return this.#queues;
    this.stored = null;
    for (const [cursor, queueId, name] of stored.all()) this.insert(queueId, name, cursor);
    return this.#queues;
  }

  insert(queueId: number, name: string, cursor: Cursor): void {
    const cursors = this.queues.get(queueId) ?? new Map<string, Cursor>();
    this.#queues.set(queueId, cursors.set(name, cursor));
    this.mayBroadcast ||= isBroadcasting(cursor.kind);
  }

  /** The number of cursors. */
  get size(): number {
    let size = this.stored?.size ?? 0;
    for (const cursors of this.#queues.values()) size += cursors.size;
    return size;
  }

  /** Yields copies of {@link stored} cursors, which are already stale and have no user. */
  *all(): Iterable<PlacedCursor> {
    if (this.stored !== null) yield* this.stored.all();
    for (const [queueId, cursors] of this.#queues)
      for (const [name, cursor] of cursors) yield [cursor, queueId, name];
  }
}
