/*
 * Pulls, commits and start positions of consumers that track their own offsets, as remoting
 * consumers and gRPC pull consumers do. Each request finds its cursor, asks decision.ts, and records
 * the outcome in the cursor.
 */

import { assert, type GroupMs, isMqError, MqError, Slicer, type ShareUser } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import { retryTopic, TOOLS_GROUP } from '@raftmq/protocol';
import { type GroupQueue, type PullRequest, type PullResult } from '../../messaging.js';
import { type QueuePlace } from '../../state/commands/index.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type TopicsAndGroups } from '../metadata/topics-and-groups.js';
import { type GroupOffsets } from './group-offsets.js';
import {
  grpcClient,
  isAnonymous,
  isBroadcasting,
  isPush,
  isSameHost,
  type PullClient,
} from '../consumers/client-kind.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { Cursor, type TopicCursors } from '../consumers/cursor.js';
import { ServedRanges } from '../consumers/served-ranges.js';
import { getOrInsert } from '../common/maps.js';
import {
  decide,
  moveOf,
  type Change,
  type Decision,
  type Move,
  type OffsetRequest,
  type QueueState,
} from './decision.js';
import { type PullCursors } from './pull-cursors.js';
import { ABSENT_MS, NOTIFY_AGAIN_MS, SILENT_MS } from '../consumers/timings.js';
import { type LeaderContext } from '../common/context.js';
import { offsetAtPosition } from '../../state/search.js';

/** An offset that a consumer committed at a slave without a master. */
export interface SlaveOffset extends GroupQueue {
  readonly offset: number;
  /** The replicated offset at that time, or -1. If that has changed, this offset is obsolete. */
  readonly baseOffset: number;
  /** The epoch of the topic at that time. */
  readonly topicEpoch: number;
}

export interface ClientManagedOffsetsOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly consumerTable: ConsumerTable;
  readonly cursors: PullCursors;
  readonly groupOffsets: GroupOffsets;
  /** See `ConsumerCalls`. */
  readonly consumers: {
    committedOffset(queue: GroupQueue): Promise<number | null>;
    updateOffset(queue: GroupQueue, offset: number, user?: ShareUser): Promise<number>;
  };
  readonly names: TopicsAndGroups;
  /** See `QueueDivision`. */
  readonly division: { isMixed(queue: GroupQueue): boolean };
}

const SLAVE_OFFSETS_PER_ENTRY = 250;

/** One request's view of the table. It is valid until the request waits. */
interface Visit {
  readonly entry: TopicCursors;
  readonly queue: GroupQueue;
  readonly client: PullClient;
  cursor: Cursor;
  /** Whether the queue had a recent change when the request was decided. */
  followsChange?: boolean;
}

interface NamedCursor {
  /** A client id, or a connection id. */
  readonly name: string;
  readonly cursor: Cursor;
}

export class ClientManagedOffsets {
  readonly #options: ClientManagedOffsetsOptions;

  constructor(options: ClientManagedOffsetsOptions) {
    this.#options = options;
  }

  /**
   * The offset at which a consumer starts to read a queue. The first call of a consumer group that
   * does not start at the first message fixes its start in all queues.
   * @returns null if the group has no offset and no start position, so the client chooses
   * @throws MqError see `ConsumerCalls.committedOffset`
   */
  async start(queue: GroupQueue, client: PullClient): Promise<number | null> {
    const { consumers, consumeQueues, cursors, groupOffsets, names, settings, division } =
      this.#options;
    const { group, topic, queueId } = queue;
    let offset = await consumers.committedOffset(queue);
    if (group === TOOLS_GROUP) return offset;
    if (offset === null && names.group(group) === null && settings.groupConsumeFrom !== 'first')
      await names.createGroup(group, client.user);
    const hasStart = groupOffsets.hasStart(group);
    if (offset === null && hasStart) await groupOffsets.open(group, topic);
    while (this.resetting(queue)) await this.resetting(queue);
    const visit = this.#visit(queue, client);
    const { entry, cursor } = visit;
    // A reset may have changed the offset in the meantime.
    offset = groupOffsets.replicated(queue);
    // Clients take a refused query for "no offset", so only the pull is refused.
    if (cursor.phase === 'new' && cursors.admits(entry, client.user)) this.#add(visit);
    cursor.hasStartedHere = true;
    // gRPC members read a shared queue from its start, so the client must not skip to its end.
    const readsAll = entry.startsAtFirst || topic === retryTopic(group) || division.isMixed(queue);
    if (hasStart || readsAll) offset ??= consumeQueues.minOffset(topic, queueId);
    if (cursor.isStale) offset = moveOf(cursor, this.#stateOf(visit)).offset;
    cursor.queriedOffset = offset ?? 0;
    return offset;
  }

  /**
   * Checks the offset of a pull. No reset may be in flight: see {@link resetting}.
   * @param commitOffset the offset that the consumer commits with this pull, if any
   * @returns the response if the consumer must move, or else the argument for {@link endPull}
   */
  beginPull(
    request: PullRequest,
    client: PullClient,
    commitOffset: number | null,
  ): Visit | PullResult {
    const { consumerTable, cursors, clock } = this.#options;
    const { group, offset } = request;
    const visit = this.#visit(request, client);
    if (visit.cursor.phase === 'new') this.#recognize(visit, offset);
    const { entry, cursor } = visit;
    cursor.kind = client.kind;
    cursor.connectionId = client.connectionId;
    cursor.pulledAtMs = clock.monotonicMs();
    const asked = { type: 'pull', kind: client.kind, offset, commitOffset } as const;
    const decision = this.#decide(visit, asked);
    // The next leader must wait for broadcasting consumers, of which it has no offsets.
    if (isBroadcasting(client.kind) && entry.changedAtMs === -Infinity) cursors.renew(entry);
    if (decision.action === 'refuse') throw unknownClient(request);
    if (decision.action === 'move') return this.#move(cursor, offset, decision);
    assert(cursor.phase !== 'new', 'a consumer that is served has a cursor for a later change');
    if (cursor.isStale) {
      cursor.transition('adopt');
      cursor.fromOffset = offset;
      cursors.records.save(entry);
    }
    cursor.fromOffset = Math.min(cursor.fromOffset, offset);
    this.#advance(visit, offset);
    if (commitOffset !== null) this.#commitInBackground(request, commitOffset, client);
    const isOrderly = this.#isOrderly(request, cursor);
    if (request.member !== undefined) request.member.isOrderly = isOrderly;
    consumerTable.noteRead(client.clientId, group, isOrderly === false);
    return visit;
  }

  /**
   * Records the next offset after a pull from `offset`. No reset may be in flight.
   * @returns `result`, or a move if a change was applied during the read
   */
  endPull(visit: Visit, offset: number, result: PullResult): PullResult {
    const { groupOffsets, clock } = this.#options;
    const { queue, cursor } = visit;
    if (cursor.isStale) return this.#move(cursor, offset, moveOf(cursor, this.#stateOf(visit)));
    this.#advance(visit, result.nextOffset);
    if (result.nextOffset > offset) this.#noteServed(visit, offset, result.nextOffset);
    if (result.nextOffset > offset && offset <= (groupOffsets.committed(queue) ?? offset))
      cursor.firstPulledAtMs = clock.monotonicMs();
    return result;
  }

  /**
   * Commits an offset, unless it is stale. Committing the current offset writes no log entry.
   * @param client null if the caller has checked that the offset is not stale
   * @param mayGoBack called if the committed offset is higher; true resets it to `offset`
   * @param isAwaited whether the client waits for the result. Otherwise the commit may be deferred.
   * @returns false if the commit was ignored, because it is stale, or because it may not go back
   * @throws MqError see `ConsumerCalls.updateOffset`
   */
  async commit(
    queue: GroupQueue,
    offset: number,
    client: PullClient | null = null,
    mayGoBack?: () => Promise<boolean>,
    isAwaited = true,
  ): Promise<boolean> {
    const { groupOffsets, consumers, division } = this.#options;
    if (groupOffsets.isClosedLane(queue.group, queue.topic)) return false;
    for (;;) {
      if (this.resetting(queue)) await this.resetting(queue);
      else if (isAwaited && this.#isDeferred(queue, offset)) await groupOffsets.flush(queue);
      else break;
    }
    const visit = client === null ? null : this.#committer(this.#visit(queue, client), offset);
    const committed = groupOffsets.committed(queue);
    if (visit !== null && !this.#admitsCommit(visit, offset, committed === offset)) return false;
    if (committed === null || committed < offset) {
      // A member that receives by lease would get the consumed messages again.
      const isDeferred =
        !isAwaited && !division.isMixed(queue) && groupOffsets.defer(queue, offset);
      if (!isDeferred) await consumers.updateOffset(queue, offset, client?.user);
    } else if (committed > offset && client !== null && this.#isHeldByLane(queue, offset, client)) {
      // A push consumer cannot seek: another commit has overtaken this one.
      return isPush(client.kind);
    } else if (committed > offset && mayGoBack !== undefined) {
      const isAllowed = await mayGoBack();
      if ((visit?.cursor.isStale === true && commitsPosition(visit)) || this.resetting(queue))
        return false;
      if (!isAllowed) return client !== null && isPush(client.kind);
      // Otherwise a concurrent commit has replaced this one.
      if (groupOffsets.committed(queue) === committed) await groupOffsets.goBack(queue, offset);
    }
    return true;
  }

  /**
   * Whether a lane keeps a commit from moving the offset back. For a closed lane, that would count as
   * a reset. A client without a heartbeat may be a push consumer that has reconnected.
   */
  #isHeldByLane(queue: GroupQueue, offset: number, { kind }: PullClient): boolean {
    const { groupOffsets } = this.#options;
    if (groupOffsets.isLane(queue.group)) return true;
    return (
      kind !== 'clustering-pull' && groupOffsets.isBehindLane(queue, isPush(kind) ? 0 : offset)
    );
  }

  /** Whether a gRPC client may commit this offset, which may predate a change. */
  admitsCommit(queue: GroupQueue, offset: number, clientId: string): boolean {
    const hasNoEffect = offset <= (this.#options.groupOffsets.committed(queue) ?? 0);
    const visit = this.#visit(queue, grpcClient(clientId));
    return visit.entry.resetting === null && this.#admitsCommit(visit, offset, hasNoEffect);
  }

  /**
   * Commits the offsets that consumers left at a slave, except where the group has moved since.
   * @throws MqError HA_NOT_AVAILABLE
   */
  async commitFromSlave(offsets: readonly SlaveOffset[]): Promise<void> {
    const slicer = new Slicer(this.#options.clock, 'deliveries');
    for (let at = 0; at === 0 || at < offsets.length; at += SLAVE_OFFSETS_PER_ENTRY) {
      if (slicer.isDue) await slicer.pause();
      await this.#commitTogether(offsets.slice(at, at + SLAVE_OFFSETS_PER_ENTRY));
    }
  }

  async #commitTogether(offsets: readonly SlaveOffset[]): Promise<void> {
    const { groupOffsets, cursors, leadership } = this.#options;
    const commits = offsets.map(async ({ offset, baseOffset, topicEpoch, ...queue }) => {
      while (this.resetting(queue)) await this.resetting(queue);
      const { epoch } = groupOffsets.queueRow(queue.topic, queue.queueId);
      if (topicEpoch !== epoch) return;
      if ((groupOffsets.committed(queue) ?? -1) !== baseOffset) return;
      // The consumer may not have learned of a reset or a recreation.
      if (cursors.find(queue.group, queue.topic)?.resetOffsets.has(queue.queueId)) return;
      if (this.#isRecreated(queue.topic) && this.#isNewTo(queue)) return;
      await this.commit(queue, offset);
    });
    // A commit fails if its topic or group was deleted.
    await Promise.allSettled(commits);
    leadership.requireLeader();
  }

  /** Registers a broadcasting member, which may not have pulled from this leader yet. */
  addBroadcasting(group: string, topic: string, clientId: string, connectionId: string): void {
    const client = { clientId, connectionId, kind: 'broadcasting-push' } as const;
    for (let queueId = this.#options.names.readQueues(topic) - 1; queueId >= 0; queueId--) {
      const visit = this.#visit({ group, topic, queueId }, client);
      if (visit.cursor.phase === 'new') this.#add(visit);
    }
  }

  /**
   * The new positions that a consumer must be sent because it does not pull those queues.
   * @param idleMs omits the queues that the consumer pulled more recently
   * @param isSent whether the caller sends the positions, which only push consumers accept
   */
  unannounced(
    { group, topic }: Omit<GroupQueue, 'queueId'>,
    { clientId, connectionId }: Pick<PullClient, 'clientId' | 'connectionId'>,
    { idleMs, isSent }: { readonly idleMs: number; readonly isSent: boolean },
  ): QueuePlace[] {
    const { cursors, names, clock } = this.#options;
    const entry = cursors.find(group, topic);
    if (entry === undefined || entry.resetting !== null) return [];
    const nowMs = clock.monotonicMs();
    const readQueues = names.readQueues(topic);
    const places: QueuePlace[] = [];
    for (const [queueId, byName] of entry.queues) {
      const cursor = byName.get(connectionId) ?? byName.get(clientId);
      if (cursor?.isStale !== true || queueId >= readQueues) continue;
      if (nowMs < cursor.pulledAtMs + idleMs) continue;
      const queue = { group, topic, queueId };
      const client = { clientId, connectionId, kind: cursor.kind };
      const visit = { entry, queue, cursor, client };
      const { offset } = moveOf(cursor, this.#stateOf(visit));
      const hasIgnored =
        !isBroadcasting(cursor.kind) &&
        cursor.commitOffset !== offset &&
        nowMs >= cursor.notifiedAtMs + NOTIFY_AGAIN_MS;
      if (!hasQueue(cursor, nowMs) || (cursor.isNotified && !hasIgnored)) continue;
      if (isSent) cursor.notifiedAtMs = nowMs;
      places.push({ queueId, offset });
    }
    return places;
  }

  /** Whether a consumer has a queue that it has not pulled from its new position yet. */
  isOutdated(
    { group, topic }: Omit<GroupQueue, 'queueId'>,
    { clientId, connectionId }: Pick<PullClient, 'clientId' | 'connectionId'>,
  ): boolean {
    const { cursors, clock } = this.#options;
    return [...(cursors.find(group, topic)?.queues.values() ?? [])].some((byName) => {
      const cursor = byName.get(connectionId) ?? byName.get(clientId);
      return cursor?.isStale === true && hasQueue(cursor, clock.monotonicMs());
    });
  }

  /**
   * The clustering consumer that last used the queue, if it has pulled messages from `offset` on.
   * `heldMs` counts from the pull at the committed offset, and is Infinity without such a pull.
   */
  holderOf(
    queue: GroupQueue,
    offset: number,
  ): { readonly name: string; readonly count: number; readonly heldMs: number } | null {
    const last = this.#lastUsed(queue, ({ kind }) => !isBroadcasting(kind));
    if (last === undefined || last.cursor.nextOffset <= offset) return null;
    const { nextOffset, firstPulledAtMs } = last.cursor;
    const heldMs = this.#options.clock.monotonicMs() - firstPulledAtMs;
    return { name: last.name, count: nextOffset - offset, heldMs };
  }

  /** The offset of the group's next pull; 0 if no consumer has pulled since the last change. */
  pulledOffset(queue: GroupQueue): number {
    return this.#lastUsed(queue, ({ nextOffset }) => nextOffset >= 0)?.cursor.nextOffset ?? 0;
  }

  #lastUsed(
    { group, topic, queueId }: GroupQueue,
    isWanted: (cursor: Cursor) => boolean,
  ): NamedCursor | undefined {
    const byName = this.#options.cursors.find(group, topic)?.queues.get(queueId);
    let last: NamedCursor | undefined;
    for (const [name, cursor] of byName ?? []) {
      if (cursor.isStale || !isWanted(cursor)) continue;
      if (cursor.usedAtMs > (last?.cursor.usedAtMs ?? -Infinity)) last = { name, cursor };
    }
    return last;
  }

  /** Whether only a deferred commit has reached the offset. */
  #isDeferred(queue: GroupQueue, offset: number): boolean {
    const { groupOffsets } = this.#options;
    const replicated = groupOffsets.replicated(queue);
    if (replicated === null || offset <= replicated) return false;
    return offset <= (groupOffsets.committed(queue) ?? replicated);
  }

  /** The reset of the group's offsets that is in flight, if any. */
  resetting({ group, topic }: GroupQueue): Promise<void> | null {
    return this.#options.cursors.find(group, topic)?.resetting ?? null;
  }

  /**
   * Finds the client's cursor, or makes a new one.
   * @throws MqError HA_NOT_AVAILABLE, and as `GroupOffsets.queueRow`
   */
  #visit(queue: GroupQueue, client: PullClient): Visit {
    const { leadership, groupOffsets, cursors, clock } = this.#options;
    const { clientId, connectionId, kind } = client;
    leadership.requireLeader();
    groupOffsets.queueRow(queue.topic, queue.queueId);
    const entry = cursors.open(queue.group, queue.topic);
    entry.mayBroadcast ||= isBroadcasting(kind);
    const byName = entry.queues.get(queue.queueId);
    if (clientId !== '' && byName?.has(connectionId)) this.#rename(byName, connectionId, client);
    const cursor = byName?.get(clientId || connectionId) ?? new Cursor(kind);
    if (!isAnonymous(kind) && (isAnonymous(cursor.kind) || cursor.pulledAtMs === -Infinity))
      cursor.kind = kind;
    cursor.usedAtMs = clock.monotonicMs();
    return { entry, queue, client, cursor };
  }

  /**
   * Finds the consumer of an automatic commit whose connection has neither heartbeats nor pulls, such
   * as the VIP connection of the Java client. The request names no client, so this is the one that
   * last pulled the queue from the same host, as the same user. An outdated consumer of that host
   * takes precedence if the offset can be its old position, and the connection has read no newer one.
   */
  #committer(visit: Visit, offset: number): Visit {
    const { consumerTable, groupOffsets } = this.#options;
    const { queue, client } = visit;
    if (client.kind !== 'unknown' || visit.cursor.hasPulled) return visit;
    let owner: Cursor | undefined;
    for (const [name, cursor] of visit.entry.queues.get(queue.queueId) ?? []) {
      if (isBroadcasting(cursor.kind) || cursor.user !== (client.user ?? null)) continue;
      if (!isSameHost(cursor.connectionId, client.connectionId)) continue;
      if (visit.cursor.queriedOffset < 0 && cursor.hadPosition(offset)) {
        owner = cursor;
        break;
      }
      // A stale cursor outlasts its consumer by a day.
      if (cursor.isStale && consumerTable.member(name, queue.group) === undefined) continue;
      if (cursor.pulledAtMs >= (owner?.pulledAtMs ?? -Infinity)) owner = cursor;
    }
    if (owner === undefined) return visit;
    // Another client of that host may send an old offset, so only a consumer that went back may do so.
    const committed = groupOffsets.committed(queue) ?? 0;
    if (!owner.isStale && offset < committed && owner.nextOffset >= committed) return visit;
    owner.usedAtMs = visit.cursor.usedAtMs;
    return { ...visit, cursor: owner, client: { ...client, kind: owner.kind } };
  }

  /** Looks for the stale cursor of a consumer that has reconnected without a client id. */
  #recognize(visit: Visit, offset: number): void {
    const { entry, queue, client } = visit;
    const byName = entry.queues.get(queue.queueId);
    if (byName === undefined) return;
    for (const [name, cursor] of byName) {
      if (!cursor.isStale || (cursor.hasClientId && client.clientId !== '')) continue;
      if (cursor.hasClientId && isBroadcasting(cursor.kind) && isPush(client.kind))
        throw unknownClient(queue);
      // Only the offset identifies it.
      if (cursor.nextOffset !== offset) continue;
      this.#rename(byName, name, client);
      cursor.usedAtMs = visit.cursor.usedAtMs;
      visit.cursor = cursor;
      return;
    }
  }

  #rename(byName: Map<string, Cursor>, name: string, { clientId, connectionId }: PullClient): void {
    const cursor = byName.get(name);
    assert(cursor !== undefined, 'a renamed cursor is in the table');
    byName.delete(name);
    const replaced = byName.get(clientId || connectionId);
    if (replaced !== undefined) this.#options.cursors.release(replaced);
    byName.set(clientId || connectionId, cursor);
    cursor.hasClientId = clientId !== '';
  }

  #add({ entry, queue, client, cursor }: Visit): void {
    cursor.hasClientId = client.clientId !== '';
    cursor.user = client.user ?? null;
    this.#options.cursors.add(entry, queue.queueId, client.clientId || client.connectionId, cursor);
  }

  /** Decides a request. Its cursor enters the table once there is something to know about it. */
  #decide(visit: Visit, request: OffsetRequest): Decision {
    const { cursors, probe } = this.#options;
    const { entry, cursor } = visit;
    assert(entry.resetting === null, 'no offset is judged while a reset is in flight');
    const state = this.#stateOf(visit);
    visit.followsChange = state.changes.some(({ isRecent }) => isRecent);
    const decision = decide(request, cursor, state);
    const { action, missed } = decision;
    if (decision.action === 'move') assertSkipsNothing(decision, request, state);
    const hasPosition = request.type === 'pull' || commitsPosition(visit);
    if (cursor.phase === 'new' && hasPosition && (action !== 'refuse' || missed !== undefined))
      this.#add(visit);
    if (missed === undefined) {
      // Only a divergence limits the offset of a consumer that is not stale.
      const isLimited = action !== 'serve' && !cursor.isStale && this.#divergedAtMs() !== null;
      if (isLimited) probe.lostOffsets++;
      return decision;
    }
    if (missed === 'divergence') probe.lostOffsets++;
    cursor.invalidate();
    // A consumer that has missed a reset must not extend the time in which others are suspected.
    if (missed === 'reset') cursors.records.save(entry);
    else if (missed === 'recreation' || state.committedOffset === null) {
      entry.startsAtFirst = true;
      cursors.renew(entry);
    }
    return decision;
  }

  #admitsCommit(visit: Visit, offset: number, hasNoEffect: boolean): boolean {
    const { cursor, client } = visit;
    const { action } = this.#decide(visit, { type: 'commit', kind: client.kind, offset });
    if (commitsPosition(visit)) cursor.commitOffset = offset;
    if (hasNoEffect) return true;
    if (action !== 'serve') {
      this.#options.probe.staleCommits++;
      return false;
    }
    if (cursor.phase === 'adopted' && offset > cursor.fromOffset) cursor.transition('confirm');
    this.#noteHold(visit, offset);
    return true;
  }

  /** Records how long the message at the committed offset was held, if this commit passes it. */
  #noteHold({ queue, cursor }: Visit, offset: number): void {
    const { tables, outcomes, clock, groupOffsets } = this.#options;
    if (cursor.firstPulledAtMs === -Infinity || offset <= (groupOffsets.committed(queue) ?? 0))
      return;
    const row = tables.delivery(queue.group, queue.topic, queue.queueId);
    const heldMs = clock.monotonicMs() - cursor.firstPulledAtMs;
    outcomes.noteHold(queue.group, Math.min(heldMs, clock.wallMs() - (row?.movedAtMs ?? 0)));
  }

  #move(cursor: Cursor, fromOffset: number, { offset, keepsCache }: Move): PullResult {
    const { clock, probe } = this.#options;
    if (cursor.isStale) {
      cursor.notifiedAtMs = clock.monotonicMs();
      cursor.nextOffset = fromOffset;
      probe.stalePulls++;
    }
    return {
      records: [],
      nextOffset: offset,
      misplaced: keepsCache ? null : 'behind',
      isMoved: true,
    };
  }

  /** Records the next offset of a consumer whose pull is served. */
  #advance({ queue, client, cursor }: Visit, offset: number): void {
    const { consumeQueues, cursors } = this.#options;
    assert(!cursor.isStale, 'no pull of a stale consumer is served');
    cursor.nextOffset = offset;
    cursor.servedOffset = Math.max(cursor.servedOffset, offset);
    const divergedAtMs = this.#divergedAtMs();
    if (divergedAtMs === null) return;
    const maxOffset = consumeQueues.maxOffset(queue.topic, queue.queueId);
    cursor.reachedOffset = Math.max(cursor.reachedOffset, Math.min(offset, maxOffset), 0);
    // The next leader has the committed offset of a clustering push consumer.
    if (client.clientId !== '' && client.kind !== 'clustering-push')
      cursors.verified(queue, client.clientId, divergedAtMs);
  }

  /** Records the messages of a pull for the commits of the group's other clients. */
  #noteServed(visit: Visit, fromOffset: number, toOffset: number): void {
    const { entry, queue, client } = visit;
    if (isBroadcasting(client.kind) || visit.followsChange !== true) return;
    getOrInsert(entry.served, queue.queueId, () => new ServedRanges()).add(fromOffset, toOffset);
  }

  /**
   * The pulls of the group that count for a client's commits. None do while a push consumer of another
   * host reads the queue: it commits for itself, and has pulled more than it has finished.
   */
  #servedFor({ entry, queue, client }: Visit): ServedRanges | undefined {
    const served = entry.served.get(queue.queueId);
    if (served === undefined) return undefined;
    const reader = this.#lastUsed(
      queue,
      (one) => one.hasPulled && !isBroadcasting(one.kind),
    )?.cursor;
    const isHeld =
      reader?.kind === 'clustering-push' && !isSameHost(reader.connectionId, client.connectionId);
    return isHeld ? undefined : served;
  }

  #stateOf(visit: Visit): QueueState {
    const { consumeQueues, groupOffsets } = this.#options;
    const { entry, queue, client } = visit;
    const { topic, queueId } = queue;
    const resetOffset = entry.resetOffsets.get(queueId);
    const changes: Change[] = [];
    if (resetOffset !== undefined)
      changes.push({ kind: 'reset', safeOffset: resetOffset, isRecent: true });
    if (this.#isRecreated(topic))
      changes.push({ kind: 'recreation', safeOffset: 0, isRecent: this.#isNewTo(queue) });
    if (this.#divergedAtMs() !== null) {
      const endOffset = (): number => this.#endAtDivergence(entry, queueId, client.clientId);
      changes.push({
        kind: 'divergence',
        isRecent: true,
        // A search of the ConsumeQueue, which few requests need.
        get safeOffset() {
          return endOffset();
        },
      });
    }
    const movedTo = resetOffset ?? (entry.startsAtFirst ? 0 : Infinity);
    return {
      minOffset: consumeQueues.minOffset(topic, queueId),
      maxOffset: consumeQueues.maxOffset(topic, queueId),
      committedOffset: groupOffsets.committed(queue),
      changes,
      omittedOffset: entry.hasOmittedConsumers ? movedTo : Infinity,
      served: this.#servedFor(visit),
    };
  }

  #isRecreated(topic: string): boolean {
    const { metadata } = this.#options.tables;
    return [METADATA.key('topic', topic), METADATA.key('deleted', topic)].some(
      (key) => metadata.lastDeletion(key) !== null,
    );
  }

  /** Whether the topic was created within `ABSENT_MS`, and after its group may have had consumers. */
  #isNewTo({ group, topic, queueId }: GroupQueue): boolean {
    const { groupOffsets, tables, clock } = this.#options;
    const { createdAtMs, epoch } = groupOffsets.queueRow(topic, queueId);
    if (clock.wallMs() >= createdAtMs + ABSENT_MS) return false;
    const isOlderGroup = (tables.groups.get(group)?.epoch ?? Infinity) <= epoch;
    return isOlderGroup || tables.metadata.lastDeletion(METADATA.key('group', group)) !== null;
  }

  /** The time of the last divergence; null if consumers can no longer have missed one. */
  #divergedAtMs(): GroupMs | null {
    const { tables, clock } = this.#options;
    const atMs = tables.divergences.list.at(-1)?.atMs;
    return atMs !== undefined && clock.wallMs() < atMs + ABSENT_MS ? atMs : null;
  }

  /** The end of a queue at the first divergence that a client may have missed, or Infinity. */
  #endAtDivergence({ topic, verified }: TopicCursors, queueId: number, clientId: string): number {
    const { tables, consumeQueues, clock } = this.#options;
    const sinceMs = Math.max(verified.get(clientId)?.get(queueId) ?? 0, clock.wallMs() - ABSENT_MS);
    const missed = tables.divergences.list.find(({ atMs }) => atMs > sinceMs);
    if (missed === undefined) return Infinity;
    return offsetAtPosition(consumeQueues, topic, queueId, missed.position);
  }

  /** Whether message groups that moved into the queue must wait for their earlier messages. */
  isOrdered({ group, topic }: GroupQueue, { kind }: PullClient): boolean {
    const { names, consumerTable } = this.#options;
    if (isBroadcasting(kind)) return false;
    if (consumerTable.isOrderly(group, topic) || (isPush(kind) && consumerTable.mayMissLocks))
      return true;
    return (isPush(kind) || kind === 'clustering-pull') && names.group(group)?.fifo === true;
  }

  /** See `PullMember.isOrderly`. */
  #isOrderly({ group, topic }: GroupQueue, { hasStartedHere }: Cursor): boolean | null {
    const { consumerTable } = this.#options;
    if (consumerTable.isOrderly(group, topic)) return true;
    return consumerTable.mayMissLocks && !hasStartedHere ? null : false;
  }

  #commitInBackground(queue: GroupQueue, offset: number, client: PullClient): void {
    this.commit(queue, offset, client, undefined, false).catch((error: unknown) => {
      // A lost commit is harmless: the client commits again every few seconds.
      if (!isMqError(error)) this.#options.logger.error({ error: String(error) }, 'commit failed');
    });
  }
}

/** A move goes back, or else at most to an offset that the group has reached or was given. */
function assertSkipsNothing({ offset }: Move, request: OffsetRequest, queue: QueueState): void {
  const resetOffset = queue.changes.find(({ kind }) => kind === 'reset')?.safeOffset ?? 0;
  const passedOffset = Math.max(queue.minOffset, queue.committedOffset ?? 0, resetOffset);
  assert(offset <= passedOffset || offset < request.offset, 'a move skips no message');
}

/** Whether a consumer still reads the queue of its cursor. A clustering one may have handed it over. */
function hasQueue({ kind, usedAtMs }: Cursor, nowMs: number): boolean {
  return isBroadcasting(kind) || nowMs < usedAtMs + SILENT_MS;
}

/** Whether a client's commits tell where it consumes, as those of a running remoting consumer do. */
function commitsPosition({ client: { kind }, cursor }: Visit): boolean {
  return kind === 'tool' ? cursor.hasPulled : kind !== 'grpc-pull';
}

function unknownClient({ group, topic }: GroupQueue): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `the offsets of group ${group} in topic ${topic} have changed, and this client is not known yet; retry after the next heartbeat`,
  );
}
