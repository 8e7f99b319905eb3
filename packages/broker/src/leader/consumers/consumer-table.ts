/*
 * The one table of consumers, for both protocols. See ADR 0081.
 *
 * | Question                | Answer                                    |
 * |-------------------------|-------------------------------------------|
 * | Is this client alive?   | `Member.lastSeenMs`, through `silentMs`   |
 * | Where does it pull?     | `Cursor.nextOffset`                       |
 * | Is its offset outdated? | `decide` in offsets/decision.ts           |
 * | Is the queue locked?    | `QueueLock`, through `lockOf`             |
 *
 * Every replica has the members that are connected to it. The leader also has those that call it
 * through another replica, and the cursors. Only stale cursors are written to the log. The locks
 * are copies of those in the replicated state; see `LockKeeper`.
 */

import {
  assert,
  eachInSteps,
  Listeners,
  LogRateLimiter,
  MqError,
  PeriodicTask,
  Slicer,
  UserShares,
  type ShareUser,
  type Steps,
  type SchedulingClock,
} from '@raftmq/base';
import { type GroupQueue } from '../../messaging.js';
import { type TopicCursors } from './cursor.js';
import { LOCK_HELD_MS, LOCK_OWNED_MS, SWEEP_INTERVAL_MS, WARNING_INTERVAL_MS } from './timings.js';
import { getOrInsert } from '../common/maps.js';

export interface ConsumerTableOptions {
  readonly clock: SchedulingClock;
  /** The limit on members; further ones may not read. */
  readonly maxClients: number;
  /** A member that is silent for this long has left. */
  readonly expiryMs: number;
  /** See `PullCursors.sweep`. */
  readonly sweepCursors: (entry: TopicCursors) => void;
}

/**
 * The ID of a placeholder that has the filters of a group's refused members, so that the others do
 * not skip their messages. It does not count toward the limit on members.
 */
export const REFUSED_MEMBERS = '(refused members)';
const LOCKS_MAX = 100_000;

/** A client that shares the messages of a consumer group. Times are on the monotonic clock. */
export interface Member {
  readonly clientId: string;
  readonly group: string;
  readonly user: ShareUser;
  /** Key of the filter by topic. Empty while the member has only sent heartbeats. */
  readonly topics: Map<string, string>;
  /** `topics` is complete, because the client declared it in its Settings or a heartbeat. */
  declared: boolean;
  /** Its last heartbeat, poll or declaration. */
  lastSeenMs: number;
  /** Set from when its connections close until it calls again. It leaves after `reconnectMs`. */
  closed: { readonly atMs: number; readonly reconnectMs: number } | null;
  /** Whether the last pull or POP request of a remoting member is known to have had no queue lock. */
  readsWithoutLock?: boolean;
  /** In a group of both protocols: until when a gRPC member counts as a reader of each topic. */
  receivesUntilMs?: Map<string, number>;
}

/** An orderly remoting consumer's lock on a queue. */
export interface QueueLock {
  readonly clientId: string;
  readonly user: ShareUser;
  /** Until then, no other client gets the lock. */
  ownedUntilMs: number;
  /** Until then, gRPC members get no message from the queue. It differs only after a deletion. */
  heldUntilMs: number;
  /** Whether another client has asked for it. Only on the leader. */
  isContended: boolean;
}

interface TopicLocks {
  /** By queue id. A follower may not know the topic or the queue yet. */
  readonly queues: Map<number, QueueLock>;
  /** Until then, an orderly consumer may begin a message, also if its lock was released. */
  orderlyUntilMs: number;
}

/** One consumer group, which need not exist in the replicated state. */
class Group {
  /** By client ID. It may include silent members until the next sweep. */
  readonly members = new Map<string, Member>();
  /** The number of members by topic, then by filter key. */
  readonly filterCounts = new Map<string, Map<string, number>>();
  /** By topic. Only on the leader; see `PullCursors`. */
  readonly cursors = new Map<string, TopicCursors>();
  /** By topic. */
  readonly locks = new Map<string, TopicLocks>();
  readonly warnings = new LogRateLimiter(WARNING_INTERVAL_MS);
}

export class ConsumerTable {
  readonly memberShares = new UserShares({
    name: 'group_members',
    unit: 'members of consumer groups',
    remedy: 'stop unused consumers, or raise the setting maxClients',
    limit: () => this.#options.maxClients,
    used: () => this.#members,
  });
  readonly lockShares = new UserShares({
    name: 'queue_locks',
    unit: 'queue locks',
    remedy: 'use fewer orderly groups or queues',
    limit: () => LOCKS_MAX,
    used: () => this.#locks,
  });
  /** Called for a member that has left or expired, while its group still has a row. */
  readonly onRemoved = new Listeners<[member: Member]>();
  /** Called after {@link onRemoved} for a member that has not reconnected. */
  readonly onLost = new Listeners<[member: Member]>();
  /** Called when a member's connections have closed, and when it has called again. */
  readonly onConnectionChanged = new Listeners<[member: Member]>();
  readonly #options: ConsumerTableOptions;
  readonly #groups = new Map<string, Group>();
  /** The groups of each client ID. */
  readonly #memberships = new Map<string, Set<string>>();
  #members = 0;
  #locks = 0;
  readonly #createdAtMs: number;
  #termStartedAtMs = 0;
  readonly #sweeps: PeriodicTask;

  constructor(options: ConsumerTableOptions) {
    this.#options = options;
    const { clock } = options;
    this.#createdAtMs = clock.monotonicMs();
    this.#sweeps = new PeriodicTask({
      clock,
      intervalMs: () => (this.#groups.size > 0 ? SWEEP_INTERVAL_MS : Infinity),
      run: () => new Slicer(clock).run(this.#sweep()),
    });
    this.#sweeps.start();
  }

  /** The number of members. */
  get size(): number {
    return this.#members;
  }

  get groups(): ReadonlyMap<string, Group> {
    return this.#groups;
  }

  /** Called when leadership begins. */
  start(): void {
    this.#termStartedAtMs = this.#options.clock.monotonicMs();
  }

  close(): void {
    this.#sweeps.stop();
  }

  /** The row of a group. The sweep removes it when it is empty. */
  open(name: string): Group {
    const group = getOrInsert(this.#groups, name, () => new Group());
    this.#sweeps.wake(SWEEP_INTERVAL_MS);
    return group;
  }

  /** The row that has a member or an entry of cursors, also during {@link onRemoved}. */
  groupOf(held: Member | TopicCursors): Group {
    const group = this.#groups.get(held.group);
    assert(group !== undefined, 'a group has a row while it has members or cursors');
    return group;
  }

  /** A later group of this name inherits no lock. Its members and their filters remain. */
  forgetGroup(group: string): void {
    for (const lock of this.#locksOf(group)) lock.ownedUntilMs = -Infinity;
  }

  /** A later topic of this name is held by no lock. An owner may still run, and so remains one. */
  forgetTopic(topic: string): void {
    for (const { locks } of this.#groups.values())
      for (const lock of locks.get(topic)?.queues.values() ?? []) lock.heldUntilMs = -Infinity;
  }

  /** Called when leadership ends: the consumers continue elsewhere. */
  forgetCursors(): void {
    for (const { cursors } of this.#groups.values()) cursors.clear();
  }

  member(clientId: string, group: string): Member | undefined {
    return this.#groups.get(group)?.members.get(clientId);
  }

  /** The groups in which a client is a member. */
  groupsOf(clientId: string): string[] {
    return [...(this.#memberships.get(clientId) ?? [])];
  }

  /** The number of groups that have the member {@link REFUSED_MEMBERS}. */
  get placeholders(): number {
    return this.#memberships.get(REFUSED_MEMBERS)?.size ?? 0;
  }

  /**
   * For how long the leader has not heard from a client in one group, or (with null) in any. It may
   * have called the previous leader instead, so the time starts no earlier than the term.
   */
  silentMs(clientId: string, group: string | null): number {
    let seenMs = this.#termStartedAtMs;
    for (const name of group === null ? this.groupsOf(clientId) : [group])
      seenMs = Math.max(seenMs, this.member(clientId, name)?.lastSeenMs ?? seenMs);
    return this.#options.clock.monotonicMs() - seenMs;
  }

  isExpired({ lastSeenMs, closed }: Member): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    // A member that moved to another replica has called only the previous leader so far.
    if (
      closed !== null &&
      nowMs >= Math.max(closed.atMs, this.#termStartedAtMs) + closed.reconnectMs
    )
      return true;
    return nowMs > lastSeenMs + this.#options.expiryMs;
  }

  /** A member's connections to a replica have closed. It leaves unless it calls within this time. */
  disconnected(clientId: string, group: string, reconnectMs: number): void {
    const member = this.member(clientId, group);
    if (member === undefined) return;
    member.closed = { atMs: this.#options.clock.monotonicMs(), reconnectMs };
    this.onConnectionChanged.emit(member);
  }

  /** Records that a member is alive, and adds it if it is new; null if it is refused. */
  seen(clientId: string, group: string, user: ShareUser = null): Member | null {
    const member = this.member(clientId, group) ?? this.#add(clientId, group, user);
    if (member === null) return null;
    member.lastSeenMs = this.#options.clock.monotonicMs();
    if (member.closed === null) return member;
    member.closed = null;
    this.onConnectionChanged.emit(member);
    return member;
  }

  /** The error for a member that does not fit into the table or into its user's share. */
  refusal(clientId: string, group: string, user: ShareUser = null): MqError | null {
    const { maxClients } = this.#options;
    if (this.#admits(user) || this.member(clientId, group) !== undefined) return null;
    if (this.#members < maxClients) return this.memberShares.refuse(user);
    return new MqError(
      'TOO_MANY_REQUESTS',
      `consumer groups have ${maxClients} members here, which is the limit; stop unused consumers, or raise the setting maxClients`,
    );
  }

  remove(clientId: string, group: string): void {
    const member = this.member(clientId, group);
    if (member === undefined) return;
    this.groupOf(member).members.delete(clientId);
    const groups = this.#memberships.get(clientId);
    assert(
      groups?.has(group) === true,
      'the groups of a client include each that has it as a member',
    );
    groups.delete(group);
    if (groups.size === 0) this.#memberships.delete(clientId);
    if (clientId !== REFUSED_MEMBERS) this.#members--;
    this.memberShares.add(member.user, -1);
    this.onRemoved.emit(member);
    if (member.closed !== null) this.onLost.emit(member);
    this.#dropIfEmpty(group);
  }

  /** Removes the silent members of one group without waiting for the sweep. */
  expireMembers(group: string): void {
    for (const member of this.#groups.get(group)?.members.values() ?? [])
      if (this.isExpired(member)) this.remove(member.clientId, group);
  }

  cursors(group: string, topic: string): TopicCursors | undefined {
    return this.#groups.get(group)?.cursors.get(topic);
  }

  *allCursors(): Iterable<TopicCursors> {
    for (const { cursors } of this.#groups.values()) yield* cursors.values();
  }

  /** It may have expired. */
  lockOf({ group, topic, queueId }: GroupQueue): QueueLock | undefined {
    return this.#groups.get(group)?.locks.get(topic)?.queues.get(queueId);
  }

  /** The ID of the client that alone may lock a queue; null if any may. */
  lockOwner(queue: GroupQueue): string | null {
    const lock = this.lockOf(queue);
    if (lock === undefined) return null;
    return this.#options.clock.monotonicMs() < lock.ownedUntilMs ? lock.clientId : null;
  }

  /**
   * Counts further locks while they are being granted.
   * @returns a function that ends the reservation
   * @throws MqError TOO_MANY_REQUESTS if they do not fit
   */
  reserveLocks(user: ShareUser, count: number): () => void {
    if (count > 0 && this.#locks >= LOCKS_MAX) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${LOCKS_MAX} queues are locked here, which is the limit; use fewer orderly groups or queues`,
      );
    }
    this.lockShares.check(user, count);
    this.#countLock({ user }, count);
    return () => this.#countLock({ user }, -count);
  }

  /** Grants or renews a lock for `ownedMs`, even if another client had it. */
  lock(queue: GroupQueue, clientId: string, user: ShareUser = null, ownedMs = LOCK_OWNED_MS): void {
    const nowMs = this.#options.clock.monotonicMs();
    const { locks } = this.open(queue.group);
    const topic = getOrInsert(locks, queue.topic, (): TopicLocks => ({
      queues: new Map(),
      orderlyUntilMs: 0,
    }));
    topic.orderlyUntilMs = nowMs + LOCK_HELD_MS;
    const before = topic.queues.get(queue.queueId);
    if (before !== undefined) this.#countLock(before, -1);
    const ownedUntilMs = nowMs + ownedMs;
    const isContended = before?.clientId === clientId && before.isContended;
    const lock = { clientId, user, ownedUntilMs, heldUntilMs: ownedUntilMs, isContended };
    topic.queues.set(queue.queueId, lock);
    this.#countLock(lock, 1);
  }

  unlock(queue: GroupQueue): void {
    const queues = this.#groups.get(queue.group)?.locks.get(queue.topic)?.queues;
    const lock = queues?.get(queue.queueId);
    if (queues === undefined || lock === undefined) return;
    queues.delete(queue.queueId);
    this.#countLock(lock, -1);
  }

  /** See {@link Member.readsWithoutLock}. */
  noteRead(clientId: string, group: string, isWithoutLock: boolean): void {
    const member = this.member(clientId, group);
    if (member !== undefined) member.readsWithoutLock = isWithoutLock;
  }

  /** Whether the group owns any lock, and thus consumes in order. */
  hasLocks(group: string): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    for (const { ownedUntilMs } of this.#locksOf(group)) if (ownedUntilMs > nowMs) return true;
    return false;
  }

  /** Whether orderly remoting consumers of the group, which need not be FIFO, read the topic. */
  isOrderly(group: string, topic: string): boolean {
    const locks = this.#groups.get(group)?.locks.get(topic);
    return locks !== undefined && this.#options.clock.monotonicMs() < locks.orderlyUntilMs;
  }

  /** Whether consumers may still hold locks that they got before this replica started. */
  get mayMissLocks(): boolean {
    return this.#options.clock.monotonicMs() < this.#createdAtMs + LOCK_HELD_MS;
  }

  *#locksOf(group: string): Iterable<QueueLock> {
    for (const { queues } of this.#groups.get(group)?.locks.values() ?? []) yield* queues.values();
  }

  #countLock({ user }: Pick<QueueLock, 'user'>, amount: number): void {
    this.#locks += amount;
    assert(this.#locks >= 0, 'a queue lock is released once');
    this.lockShares.add(user, amount);
  }

  #dropIfEmpty(name: string): void {
    const group = this.#groups.get(name);
    if (group === undefined) return;
    if (group.members.size + group.cursors.size + group.locks.size > 0) return;
    assert(group.filterCounts.size === 0, 'a group without members has no filters');
    this.#groups.delete(name);
  }

  /** Removes what has expired. */
  *#sweep(): Steps<void> {
    const { clock } = this.#options;
    for (const [group, { members, cursors, locks }] of this.#groups) {
      for (const member of members.values()) {
        if (this.isExpired(member)) this.remove(member.clientId, group);
        yield;
      }
      yield* eachInSteps(cursors.values(), this.#options.sweepCursors);
      for (const [topic, { queues }] of locks) {
        for (const [queueId, { ownedUntilMs, heldUntilMs }] of queues) {
          if (clock.monotonicMs() >= Math.max(ownedUntilMs, heldUntilMs))
            this.unlock({ group, topic, queueId });
          yield;
        }
        if (queues.size === 0 && !this.isOrderly(group, topic)) locks.delete(topic);
        yield;
      }
      this.#dropIfEmpty(group);
    }
  }

  #admits(user: ShareUser): boolean {
    return this.#members < this.#options.maxClients && this.memberShares.allows(user);
  }

  #add(clientId: string, group: string, user: ShareUser): Member | null {
    if (clientId !== REFUSED_MEMBERS) {
      if (!this.#admits(user)) return null;
      this.#members++;
      this.memberShares.add(user, 1);
    }
    const member: Member = {
      clientId,
      group,
      user,
      topics: new Map(),
      declared: false,
      lastSeenMs: 0,
      closed: null,
    };
    this.open(group).members.set(clientId, member);
    getOrInsert(this.#memberships, clientId, () => new Set<string>()).add(group);
    return member;
  }
}
