import { Meter, type Clock, type GroupMs } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { type GroupRow, type Tables } from '../../state/tables/tables.js';
import { HOUR, MINUTE } from './statistics-windows.js';

/** Fewer successes say nothing about how long a group takes. */
const SUCCESSES_MIN = 5;

/** The deliveries of one consumer group at this replica, including retries. */
class GroupOutcomes {
  readonly delivered = new Meter([MINUTE, HOUR]);
  readonly succeeded = new Meter([MINUTE, HOUR]);
  readonly failed = new Meter([MINUTE, HOUR]);
  /** Pulled messages that no commit has passed yet. */
  uncommitted = 0;
  /** Messages that were sent back, and are yet to be deducted from a commit. */
  sentBack = 0;
  /** Leased messages that were counted, but not sent, and are yet to be deducted from a delivery. */
  released = 0;
  /** The longest hold that ended in a success, in the last two hours that had a success. */
  readonly holds = { sinceMs: -Infinity, longestMs: 0, longestBeforeMs: 0 };
  refused: { readonly filter: adminProto.RefusedFilter; readonly atMs: GroupMs } | null = null;
}

/**
 * Counts how the deliveries of each consumer group end. The counts are in memory, and end with the
 * group.
 *
 * | Consumer | Success | Failure |
 * |---|---|---|
 * | gRPC push | acknowledgment | a changed invisible duration, or a dead letter |
 * | gRPC simple, remoting POP | acknowledgment | a redelivery, or a dead letter |
 * | remoting push, any pull | a commit that passes the message | the message is sent back |
 *
 * A simple consumer also changes the invisible duration to get more time, so that is no failure.
 */
export class ConsumerOutcomes {
  readonly #tables: Pick<Tables, 'groups'>;
  readonly #clock: Pick<Clock<GroupMs>, 'wallMs'>;
  readonly #groups = new WeakMap<GroupRow, GroupOutcomes>();

  constructor(tables: Pick<Tables, 'groups'>, clock: Pick<Clock<GroupMs>, 'wallMs'>) {
    this.#tables = tables;
    this.#clock = clock;
  }

  /** Undefined until the group has used this replica as its leader. */
  of(group: GroupRow): Readonly<GroupOutcomes> | undefined {
    return this.#groups.get(group);
  }

  count(group: string, outcome: 'delivered' | 'succeeded' | 'failed', messages: number): void {
    if (messages > 0) this.#open(group)?.[outcome].add(this.#clock.wallMs(), messages);
  }

  /** Counts messages that were leased to a consumer. */
  countLeased(group: string, messages: number): void {
    const outcomes = this.#open(group);
    if (outcomes === undefined) return;
    const counted = Math.min(messages, outcomes.released);
    outcomes.released -= counted;
    this.count(group, 'delivered', messages - counted);
  }

  /** Records that a leased message was released before it was sent, so that it counts only once. */
  noteReleased(group: string): void {
    const outcomes = this.#open(group);
    if (outcomes !== undefined) outcomes.released++;
  }

  /** Counts messages that were delivered without a lease. */
  countPulled(group: string, messages: number): void {
    const outcomes = this.#open(group);
    if (outcomes === undefined) return;
    outcomes.uncommitted += messages;
    this.count(group, 'delivered', messages);
  }

  /**
   * Counts a pulled message that failed. A commit of skipped messages may have counted it as a
   * success already, and a later commit then makes up for that. One that was pulled from the previous
   * leader is not deducted.
   */
  countSentBack(group: string): void {
    const outcomes = this.#open(group);
    if (outcomes === undefined) return;
    if (outcomes.failed.messages < outcomes.delivered.messages) outcomes.sentBack++;
    this.count(group, 'failed', 1);
  }

  /** @param offsets how far a committed offset has moved, including messages that a filter skipped */
  countCommitted(group: string, offsets: number): void {
    const outcomes = this.#open(group);
    if (outcomes === undefined || offsets <= 0) return;
    const passed = Math.min(offsets, outcomes.uncommitted);
    const failed = Math.min(passed, outcomes.sentBack);
    outcomes.uncommitted -= passed;
    outcomes.sentBack -= failed;
    this.count(group, 'succeeded', passed - failed);
  }

  /** Records the time from a delivery to its acknowledgment or commit. */
  noteHold(group: string, heldMs: number): void {
    const holds = this.#open(group)?.holds;
    if (holds === undefined) return;
    const nowMs = this.#clock.wallMs();
    if (nowMs - holds.sinceMs > HOUR.spanMs)
      Object.assign(holds, { sinceMs: nowMs, longestMs: 0, longestBeforeMs: holds.longestMs });
    holds.longestMs = Math.max(holds.longestMs, heldMs);
  }

  /** The longest time that a group has recently needed for a message, and whether that is typical. */
  longestHoldOf(group: GroupRow): { readonly heldMs: number; readonly isKnown: boolean } {
    const { holds, succeeded } = this.of(group) ?? {};
    return {
      heldMs: Math.max(holds?.longestMs ?? 0, holds?.longestBeforeMs ?? 0),
      isKnown: (succeeded?.messages ?? 0) >= SUCCESSES_MIN,
    };
  }

  /** Records an invalid filter. Remoting consumers only log such a refusal, and try again. */
  refuseFilter(group: string, filter: adminProto.RefusedFilter): void {
    const outcomes = this.#open(group);
    if (outcomes !== undefined) outcomes.refused = { filter, atMs: this.#clock.wallMs() };
  }

  /** The invalid filter that was refused within this time, if any. */
  refusedFilterOf(group: GroupRow, withinMs: number): adminProto.RefusedFilter | undefined {
    const refused = this.of(group)?.refused;
    return refused && this.#clock.wallMs() - refused.atMs <= withinMs ? refused.filter : undefined;
  }

  #open(name: string): GroupOutcomes | undefined {
    const group = this.#tables.groups.get(name);
    if (group === undefined) return undefined;
    let outcomes = this.#groups.get(group);
    if (outcomes === undefined) this.#groups.set(group, (outcomes = new GroupOutcomes()));
    return outcomes;
  }
}
