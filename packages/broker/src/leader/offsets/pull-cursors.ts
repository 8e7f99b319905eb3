/*
 * The cursors in the `ConsumerTable`: their limit and their expiry, and the changes that make them
 * stale. A change is recorded when it is applied, never when it is proposed. Runs on the leader.
 */

import {
  assert,
  eachInSteps,
  isMqError,
  MqError,
  Slicer,
  UserShares,
  type ShareUser,
  type Steps,
  type GroupMs,
} from '@raftmq/base';
import { type GroupQueue } from '../../messaging.js';
import { type PlacedQueue } from '../../state/commands/index.js';
import { type ResetOffsets } from '../../state/commands/offsets.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { OutcomeUnknown } from '../common/proposals.js';
import { isBroadcasting, isPush } from '../consumers/client-kind.js';
import { CursorRecords, type CursorRecordsOptions } from './cursor-records.js';
import { TopicCursors, type Cursor } from '../consumers/cursor.js';
import { type ResetAlong } from './group-offsets.js';
import { invalidates, type Change } from './decision.js';
import { ABSENT_MS, IDLE_MS, RETURN_MS } from '../consumers/timings.js';

export interface PullCursorsOptions extends CursorRecordsOptions {
  readonly consumeQueues: Pick<ReadableQueues, 'minOffset'>;
  /** See `PollRegistry`. */
  readonly polls: {
    groupsOf(topic: string): string[];
    endPulls(topic: string, group: string): void;
  };
  /** Called for a reset whose command is not proposed, because the group has no offsets. */
  readonly resetWithoutCommand: (command: ResetOffsets, outcome: Promise<unknown>) => void;
}

/** The limit on cursors. Further consumers are refused, because they could miss a reset. */
const CURSORS_MAX = 200_000;

export class PullCursors {
  readonly userShares = new UserShares({
    name: 'pull_cursors',
    unit: 'positions of pulling consumers',
    remedy: 'delete unused consumer groups, or use fewer consumers or queues',
    limit: () => CURSORS_MAX,
    used: () => this.#count,
  });
  readonly records: CursorRecords;
  readonly #options: PullCursorsOptions;
  /** Each ends the wait for a reset in flight. */
  readonly #resets = new Set<() => void>();
  #count = 0;
  #refusedAtMs = -Infinity;
  /** The `topic/group` of the records that have been read in this term; null once all have. */
  #loaded: Set<string> | null = null;

  constructor(options: PullCursorsOptions) {
    this.#options = options;
    this.records = new CursorRecords(options);
  }

  /** Loads the records of the previous leader in steps. One that is needed sooner is loaded then. */
  start(): void {
    this.stop();
    this.#loaded = new Set();
    void new Slicer(this.#options.clock, 'deliveries').run(this.#loadAll());
  }

  stop(): void {
    for (const settle of this.#resets) settle();
    this.#options.consumerTable.forgetCursors();
    this.#loaded = null;
    this.userShares.clear();
    this.#count = 0;
  }

  find(group: string, topic: string): TopicCursors | undefined {
    this.#load(group, topic);
    return this.#options.consumerTable.cursors(group, topic);
  }

  /** A sweep may drop the entry, so it must not be kept across a wait before a cursor is added. */
  open(group: string, topic: string): TopicCursors {
    return this.find(group, topic) ?? this.#insert(new TopicCursors(group, topic));
  }

  /** The next offsets of the running consumers that commit none; undefined marks a step of work. */
  *uncommitted(): Iterable<(GroupQueue & { readonly offset: number }) | undefined> {
    const { tables, clock, consumerTable } = this.#options;
    yield* this.#loadAll();
    for (const entry of consumerTable.allCursors()) {
      yield;
      const { group, topic } = entry;
      const hasOffsets = tables.groups.get(group)?.deliveries.has(topic) === true;
      // Every replica asks once per second, so the cursors of ordinary groups are not visited.
      if (hasOffsets && !entry.mayBroadcast) continue;
      const isSubscribed = consumerTable.groups.get(group)?.filterCounts.has(topic) === true;
      if (!hasOffsets && clock.monotonicMs() < entry.awaitedUntilMs) {
        for (const queueId of tables.topics.get(topic)?.queues.keys() ?? [])
          yield { group, topic, queueId, offset: 0 };
        continue;
      }
      // No consumer has pulled from this leader.
      if (entry.stored !== null) continue;
      for (const [queueId, cursors] of entry.queues) {
        let offset = Infinity;
        const resetOffset = entry.resetOffsets.get(queueId) ?? Infinity;
        for (const [name, cursor] of cursors) {
          const { kind, nextOffset, isStale } = cursor;
          const commitsNone =
            isBroadcasting(kind) || ((isPush(kind) || isSubscribed) && !hasOffsets);
          if (commitsNone && this.#isPulling(entry, name, cursor))
            offset = Math.min(offset, nextOffset, isStale ? resetOffset : Infinity);
        }
        if (offset < Infinity) yield { group, topic, queueId, offset };
      }
    }
  }

  /** Whether {@link add} would succeed. If not, the entry notes that it lacks a consumer. */
  admits(entry: TopicCursors, user: ShareUser = null): boolean {
    if (this.#count < CURSORS_MAX && this.userShares.allows(user)) return true;
    const nowMs = this.#options.clock.monotonicMs();
    this.#refusedAtMs = nowMs;
    entry.untrackedUntilMs = Math.max(entry.untrackedUntilMs, nowMs + RETURN_MS);
    return false;
  }

  /** @throws MqError TOO_MANY_REQUESTS at the limit on cursors, or at the user's share */
  add(entry: TopicCursors, queueId: number, name: string, cursor: Cursor): void {
    if (!this.admits(entry, cursor.user)) throw this.#refuse(cursor.user);
    assert(entry.queues.get(queueId)?.has(name) !== true, 'a consumer has one cursor per queue');
    this.userShares.add(cursor.user, 1);
    this.#count++;
    cursor.transition('add');
    entry.insert(queueId, name, cursor);
  }

  /** Stops counting a cursor that was removed. */
  release(cursor: Cursor): void {
    this.userShares.add(cursor.user, -1);
    this.#count--;
    assert(this.#count >= 0, 'a cursor is released once');
  }

  /**
   * Proposes a reset, in one entry with the record of the cursors that it invalidates. Until its
   * outcome is known, which can be after a timeout, the group's pulls and commits wait.
   */
  async reset(
    command: ResetOffsets,
    along: ResetAlong = () => [],
  ): Promise<readonly PlacedQueue[]> {
    const { tables, proposer } = this.#options;
    const { group, topic, places, epoch } = command;
    while (this.find(group, topic)?.resetting) await this.find(group, topic)!.resetting;
    const more = along();
    if (more === null) return [];
    const entry = this.open(group, topic);
    const offsets = new Map(places.map(({ queueId, offset }) => [queueId, offset]));
    // Broadcasting consumers never commit, so a consumer offset would show a growing lag forever.
    const hasNoOffsets =
      tables.metadata.joined &&
      tables.groups.get(group)?.deliveries.has(topic) === false &&
      entry.size > 0 &&
      [...entry.all()].every(([{ kind }]) => isBroadcasting(kind));
    const commands = [...(hasNoOffsets ? [] : [command]), ...this.records.command(entry, offsets)];
    const settle = this.#beginReset(entry);
    const applied = ([result]: readonly unknown[]): void => {
      // Otherwise the topic or the group was deleted, which writes the record again.
      const exists = (tables.topics.get(topic)?.epoch ?? Infinity) <= epoch;
      if (!isMqError(result) && exists && this.find(group, topic) === entry) {
        for (const [queueId, offset] of offsets) entry.resetOffsets.set(queueId, offset);
        this.#apply(entry, 'reset', (queueId) => offsets.get(queueId));
      }
      settle();
    };
    const records = [...commands.map((one) => ({ command: one })), ...more];
    const proposal = proposer.propose(records, applied);
    proposal.then(applied, (error: unknown) => {
      // With an unknown outcome, the wait ends when the entry is applied or the term ends.
      if (!(error instanceof OutcomeUnknown)) settle();
    });
    // Retention must learn of the reset even without its command.
    if (hasNoOffsets) this.#options.resetWithoutCommand(command, proposal);
    const pulled = hasNoOffsets ? places.map(({ queueId }) => lowestPull(entry, queueId)) : null;
    const [result] = await proposal;
    if (isMqError(result)) throw result;
    return pulled ?? (result as readonly PlacedQueue[]);
  }

  topicPurged(topic: string): void {
    const firstOffset = (queueId: number): number =>
      this.#options.consumeQueues.minOffset(topic, queueId);
    for (const entry of this.#entriesOf(topic))
      if (this.#apply(entry, 'purge', firstOffset)) this.records.save(entry);
  }

  /** Call while the topic's long polls still wait: their groups are reading the topic too. */
  topicDeleted(topic: string): void {
    const { tables, polls, clock, consumerTable } = this.#options;
    const polling = new Set(polls.groupsOf(topic));
    for (const group of polling)
      if (tables.groups.get(group)?.config.consumeFrom !== undefined) this.open(group, topic);
    const entries = this.#entriesOf(topic);
    for (const entry of entries) {
      this.#apply(entry, 'recreation', () => 0);
      entry.startsAtFirst ||=
        entry.hasOmittedConsumers || entry.size > 0 || polling.has(entry.group);
    }
    void new Slicer(clock, 'deliveries').each(entries, (entry) => {
      if (consumerTable.cursors(entry.group, topic) === entry) this.records.save(entry);
    });
  }

  groupDeleted(group: string): void {
    this.#loadNamed(group);
    for (const entry of this.#options.consumerTable.groups.get(group)?.cursors.values() ?? [])
      this.#drop(entry);
  }

  /** Without this, a consumer that has left the topic would count as one that commits nothing. */
  offsetsDeleted(group: string, topic: string): void {
    const entry = this.find(group, topic);
    if (entry !== undefined) this.#drop(entry);
  }

  /** Ensures that the entry has a record for a day from now. */
  renew(entry: TopicCursors): void {
    entry.changedAtMs = this.#options.clock.wallMs();
    this.records.save(entry);
  }

  /** Records that a consumer's offset is valid after the divergence at `atMs`. */
  verified({ group, topic, queueId }: GroupQueue, clientId: string, atMs: GroupMs): void {
    if (!this.#options.tables.groups.has(group)) return;
    const entry = this.open(group, topic);
    const { verified } = entry;
    const queues = verified.get(clientId) ?? new Map<number, number>();
    if (queues.get(queueId) === atMs) return;
    verified.renew(clientId, queues.set(queueId, atMs));
    entry.changedAtMs = Math.max(entry.changedAtMs, atMs);
    this.records.save(entry);
  }

  /**
   * Records a change that has been applied. The state machine records a divergence, which begins a
   * term and therefore finds no cursors.
   * @param safeOffsetOf undefined for a queue that has not changed
   * @returns whether the entry has changed
   */
  #apply(
    entry: TopicCursors,
    kind: Exclude<Change['kind'], 'divergence'>,
    safeOffsetOf: (queueId: number) => number | undefined,
  ): boolean {
    const { clock, polls } = this.#options;
    let isChanged = kind !== 'purge';
    for (const [cursor, queueId] of entry.all()) {
      const safeOffset = safeOffsetOf(queueId);
      if (safeOffset === undefined || !invalidates(kind, safeOffset, cursor)) continue;
      cursor.invalidate();
      isChanged = true;
    }
    for (const queueId of kind === 'purge' ? [] : entry.served.keys())
      if (safeOffsetOf(queueId) !== undefined) entry.served.delete(queueId);
    if (!isChanged) return false;
    entry.changedAtMs = clock.wallMs();
    if (kind !== 'purge')
      entry.hasOmittedConsumers ||= clock.monotonicMs() < entry.untrackedUntilMs;
    // The polls of a deleted topic fail instead.
    if (kind === 'recreation') entry.resetOffsets.clear();
    else polls.endPulls(entry.topic, entry.group);
    return true;
  }

  /** @returns the function that ends the wait */
  #beginReset(entry: TopicCursors): () => void {
    assert(entry.resetting === null, 'a group has at most one reset in flight per topic');
    let settle!: () => void;
    entry.resetting = new Promise((resolve) => {
      settle = (): void => {
        if (this.#resets.delete(settle)) entry.resetting = null;
        resolve();
      };
    });
    this.#resets.add(settle);
    return settle;
  }

  #refuse(user: ShareUser): MqError {
    if (user !== null) return this.userShares.refuse(user);
    this.#options.probe.cursorsRefused++;
    return new MqError(
      'TOO_MANY_REQUESTS',
      `this broker group tracks its limit of ${CURSORS_MAX} positions, one for each pulling consumer and queue; delete unused consumer groups, or use fewer consumers or queues`,
    );
  }

  /** A gRPC member may pause for any time, and may never commit an offset. */
  #isPulling({ group, topic }: TopicCursors, name: string, cursor: Cursor): boolean {
    const { clock, consumerTable } = this.#options;
    if (clock.monotonicMs() < cursor.pulledAtMs + IDLE_MS) return true;
    return (
      cursor.kind === 'grpc-pull' && consumerTable.member(name, group)?.topics.has(topic) === true
    );
  }

  #entriesOf(topic: string): TopicCursors[] {
    this.#loadNamed(topic);
    const groups = [...this.#options.consumerTable.groups.values()];
    return groups.flatMap(({ cursors }) => cursors.get(topic) ?? []);
  }

  #insert(entry: TopicCursors): TopicCursors {
    this.#options.consumerTable.open(entry.group).cursors.set(entry.topic, entry);
    this.#count += entry.size;
    return entry;
  }

  *#loadAll(): Steps<void> {
    const loaded = this.#loaded;
    if (loaded === null) return;
    yield* eachInSteps(this.records.list(), ([group, topic]) => this.#load(group, topic));
    if (this.#loaded === loaded) this.#loaded = null;
  }

  /** Loads the entries of a topic or a group. */
  #loadNamed(name: string): void {
    if (this.#loaded !== null)
      for (const [group, topic] of this.records.list(name)) this.#load(group, topic);
  }

  #load(group: string, topic: string): void {
    if (this.#loaded === null || this.#loaded.has(`${topic}/${group}`)) return;
    this.#loaded.add(`${topic}/${group}`);
    const entry = this.records.read(group, topic);
    if (entry !== null) this.#insert(entry);
  }

  /** Removes the expired cursors of an entry, and its record a day after its last change. */
  sweep(entry: TopicCursors): void {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const isRecent = clock.wallMs() < entry.changedAtMs + ABSENT_MS;
    const isFull = this.#count >= CURSORS_MAX || nowMs < this.#refusedAtMs + RETURN_MS;
    if (entry.resetting !== null) return;
    if (entry.stored !== null && isRecent && !isFull && nowMs < entry.stored.usedAtMs + ABSENT_MS)
      return;
    let isBroadcast = false;
    for (const cursors of entry.queues.values()) {
      for (const [name, cursor] of cursors) {
        isBroadcast ||= isBroadcasting(cursor.kind) && nowMs < cursor.pulledAtMs + IDLE_MS;
        if (nowMs < cursor.usedAtMs + IDLE_MS || this.#isPulling(entry, name, cursor)) continue;
        const isKept = isBroadcasting(cursor.kind) || (isRecent && cursor.isStale);
        if (isKept && nowMs < cursor.usedAtMs + ABSENT_MS) {
          // Each restart of a broadcasting consumer leaves cursors, which must not lock others out.
          if (!isFull) continue;
          entry.untrackedUntilMs = Math.max(entry.untrackedUntilMs, cursor.usedAtMs + ABSENT_MS);
          entry.hasOmittedConsumers ||= cursor.isStale;
        }
        cursors.delete(name);
        this.release(cursor);
      }
    }
    if (isRecent || nowMs < Math.max(entry.awaitedUntilMs, entry.untrackedUntilMs)) return;
    if (entry.size === 0) this.#drop(entry);
    else if (entry.changedAtMs !== -Infinity) this.#expire(entry);
    if (isBroadcast) this.renew(entry);
  }

  #drop(entry: TopicCursors): void {
    for (const [cursor] of entry.all()) this.release(cursor);
    this.#options.consumerTable.groupOf(entry).cursors.delete(entry.topic);
    this.#expire(entry);
  }

  /** Deletes the entry's record. */
  #expire(entry: TopicCursors): void {
    entry.changedAtMs = -Infinity;
    entry.startsAtFirst = false;
    entry.hasOmittedConsumers = false;
    entry.verified.clear();
    entry.resetOffsets.clear();
    this.records.save(entry);
  }
}

/** Where the slowest consumer of a queue is. */
function lowestPull(entry: TopicCursors, queueId: number): PlacedQueue {
  const cursors = [...(entry.queues.get(queueId)?.values() ?? [])];
  const offsets = cursors.map(({ nextOffset }) => nextOffset).filter((offset) => offset >= 0);
  return { queueId, before: offsets.length === 0 ? 0 : Math.min(...offsets) };
}
