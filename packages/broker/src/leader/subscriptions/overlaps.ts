/*
 * Consumer groups whose members subscribe differently, as they do during a rolling deployment.
 * See ADR 0069.
 *
 * Invariant: a group passes a message that a live member selects only after it was delivered to a
 * member that selects it, or after a copy is committed in the group's retry or dead-letter topic.
 * An ordered queue or a lite topic makes no copy in the retry topic.
 *
 * subscription-watch.ts knows the members. This file keeps their distinct subscriptions and
 * replicates them, and member-view.ts applies them to messages. A group whose members agree is
 * recorded too, because the next leader or another broker group may meet a different member first.
 *
 * Callers: receive/read-rules.ts, before every scan.
 */

import {
  isMqError,
  MqError,
  PeriodicTask,
  sleep,
  Slicer,
  type CancelTimer,
  type ShareUser,
  type GroupMs,
} from '@raftmq/base';
import { METADATA, type MetadataRecord } from '@raftmq/broker-store/schema';
import { ALL_MESSAGES, isGroupTopic, retryTopic, type MessageFilter } from '@raftmq/protocol';
import { type PullMember, type PullRequest } from '../../messaging.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { MemberView, type MemberViewOptions, type Reader } from './member-view.js';
import { isLive, Overlap } from './overlap.js';
import { UnreadRetries } from './unread-retries.js';
import { notLeading } from '../common/leadership.js';
import { GATHER_MS, RECHECK_MS, SWEEP_INTERVAL_MS, WAIT_MS_MAX } from '../consumers/timings.js';

export interface OverlapsOptions extends MemberViewOptions {
  readonly consumerTable: ConsumerTable;
  /** See `ClusterMetadata`. */
  readonly cluster: { publish(records: readonly MetadataRecord[]): Promise<unknown> };
  /** Makes the group's remoting members divide the queues again. */
  readonly rebalance: (group: string) => void;
  /** Charges a record to a user. While this is false, the group's polls wait. */
  readonly admitsRecord: (user: ShareUser, sizeBytes: number, isForced?: boolean) => boolean;
}

/** The {@link Overlap} of each consumer group that has subscriptions. */
export class Overlaps {
  readonly #options: OverlapsOptions;
  /** Only on the leader. */
  readonly #groups = new Map<string, Overlap>();
  /** The groups whose record may be out of date. */
  readonly #unsaved = new Set<string>();
  /** The writes in flight. Each resolves with its error, if it fails. */
  readonly #saving = new Map<string, Promise<MqError | void>>();
  /** The pending writes for groups whose last member has left. */
  readonly #idleTimers = new Map<string, CancelTimer>();
  readonly #unreadRetries: UnreadRetries;
  /** The groups that {@link start} has yet to load, and whether their members differ. */
  readonly #unloaded = new Map<string, boolean>();
  readonly #sweeps: PeriodicTask;
  #startedAtMs: GroupMs = 0;

  constructor(options: OverlapsOptions) {
    this.#options = options;
    this.#sweeps = new PeriodicTask({
      clock: options.clock,
      intervalMs: () => (this.#groups.size > 0 ? SWEEP_INTERVAL_MS : Infinity),
      run: () => this.#sweep(),
    });
    this.#unreadRetries = new UnreadRetries(options);
    options.watch.onChange.add((group, differs, user) => {
      if (options.leadership.serves) this.#update(group, differs);
      const overlap = this.#groups.get(group);
      if (overlap !== undefined) overlap.changedBy = user;
    });
    options.watch.onUnknownMember.add((group) => this.#extendAssumed(group));
    options.tables.metadata.watchKind('subscriptions', (group) => {
      if (this.#groups.has(group)) this.#update(group);
    });
  }

  /** Called when leadership begins. */
  start(): void {
    const { tables, watch } = this.#options;
    this.stop();
    this.#sweeps.start();
    this.#startedAtMs = this.#nowMs();
    for (const {
      path: [group, brokerGroup],
    } of tables.metadata.current('subscriptions'))
      if (brokerGroup === tables.metadata.brokerGroup) this.#unloaded.set(group, false);
    for (const group of watch.subscribedGroups()) this.#unloaded.set(group, false);
    for (const group of watch.inconsistentGroupNames()) this.#unloaded.set(group, true);
    void new Slicer(this.#options.clock).each(this.#unloaded.keys(), (group) => this.#get(group));
  }

  /** Loads the group first, if {@link start} has not reached it yet. */
  #get(group: string): Overlap | undefined {
    const differs = this.#unloaded.size === 0 ? undefined : this.#unloaded.get(group);
    if (differs !== undefined) {
      this.#unloaded.delete(group);
      this.#groups.set(group, this.#saved(this.#key(group)));
      this.#update(group, differs);
    }
    return this.#groups.get(group);
  }

  stop(): void {
    this.#sweeps.stop();
    this.#unloaded.clear();
    this.#groups.clear();
    this.#unsaved.clear();
    this.#unreadRetries.clear();
    for (const cancel of this.#idleTimers.values()) cancel();
    this.#idleTimers.clear();
  }

  /** The members may still run and create the group again, so their subscriptions remain. */
  groupDeleted(group: string): void {
    this.#get(group)?.forgetEnded(Infinity);
    this.#get(group)?.stops.clear();
    this.#unreadRetries.forget(group);
    if (this.#options.leadership.serves) this.#update(group);
  }

  /** The write of the group's record, which resolves with its error; null if none is in flight. */
  recording(group: string): Promise<MqError | void> | null {
    if (this.#unloaded.size > 0) this.#get(group);
    return this.#saving.get(group) ?? null;
  }

  /**
   * Resolves when the next leader would know the group's filters; null if it already would.
   * @throws MqError if the record may not have been stored
   */
  recorded(group: string): Promise<void> | null {
    if (this.#unloaded.size > 0) this.#get(group);
    if (!this.#unsaved.has(group)) return null;
    this.#save(group);
    const recording = this.recording(group);
    if (recording === null) return null;
    return recording.then((error) => {
      if (isMqError(error)) throw error;
    });
  }

  /** Delays the response to a pull until its filter is {@link recorded}. */
  afterRecording<T>(group: string, response: Promise<T>): Promise<T> {
    const recorded = this.recorded(group);
    return recorded === null ? response : Promise.all([response, recorded]).then(([one]) => one);
  }

  /** @returns null if the call's own filter decides, because no other member selects more */
  ofReceive(reader: Reader): MemberView | null {
    this.#unreadRetries.forget(reader.group);
    const overlap = this.#find(reader, reader.clientId);
    return overlap === null ? null : this.#view(overlap, reader, 'defer');
  }

  /**
   * Like {@link ofReceive}.
   * @returns an error if the client would filter the messages by a subscription that is unknown
   */
  ofPull(request: PullRequest): MemberView | MqError | null {
    const { group, topic, filter, member } = request;
    if (member === undefined) return null;
    const { watch, consumerTable, leadership } = this.#options;
    const { clientId, isPush, isFilterAssumed } = member;
    const refusal = consumerTable.refusal(clientId, group, request.user);
    if (refusal !== null) return refusal;
    if (isPush || topic === retryTopic(group)) this.#unreadRetries.forget(group);
    else if (leadership.serves) this.#unreadRetries.pulled(group);
    // Such a filter does not show that the members differ.
    const isInconclusive = !isPush || (isFilterAssumed && filter === ALL_MESSAGES);
    const overlap = isInconclusive ? this.#known(group) : this.#find(request, clientId);
    if (overlap?.isActive !== true) return null;
    // The application chooses the filter of each pull, and the offset too.
    if (!isPush && overlap.topics.get(topic)?.has(filter.key) !== true) return null;
    const isRetry = topic === retryTopic(group);
    const isFilterUnknown = isRetry ? watch.ofMember(clientId, group).size === 0 : isFilterAssumed;
    if (isFilterUnknown)
      return new MqError(
        'PRECONDITION_FAILED',
        `the members of group ${group} subscribe differently, and the subscription of this client is not known yet; retry after the next heartbeat`,
      );
    return this.#view(overlap, { group, topic, filter, clientId }, modeOf(member));
  }

  /**
   * Which members leave their queues to the others, because their filter has stopped an ordered
   * queue and another filter has not. Clients ask any broker group for the member list, so the
   * records of all broker groups count.
   */
  yielding(group: string): (clientId: string) => boolean {
    const { watch } = this.#options;
    const overlap = this.#get(group);
    if (overlap?.isActive !== true) return () => false;
    const all = [overlap, ...this.#remoteRecords(group).map((value) => Overlap.decode(value, 0))];
    const blocks = (topic: string, key: string): boolean =>
      all.some(({ topics }) => topics.get(topic)?.get(key)?.isBlocking === true);
    return (clientId) =>
      [...watch.ofMember(clientId, group)].some(
        ([topic, key]) =>
          blocks(topic, key) &&
          overlap.subscriptions(topic).some((one) => isLive(one) && !blocks(topic, one.filter.key)),
      );
  }

  /** Since when, in Unix milliseconds, a group with an overlap subscribes to a topic; or null. */
  subscribedSinceMs(group: string, topic: string): GroupMs | null {
    const overlap = this.#get(group);
    return overlap?.isActive === true ? overlap.sinceMs(topic) : null;
  }

  /**
   * The keys of the filters with which a group reads a topic, including those of the previous leader
   * whose members may still reconnect. Empty if they are not known, or if no member subscribes.
   */
  filtersOf(group: string, topic: string): string[] {
    const { watch } = this.#options;
    const seen = watch.isUnsubscribed(group, topic) ? [] : watch.filtersOf(group, topic);
    const live = this.#known(group)?.subscriptions(topic).filter(isLive) ?? [];
    return [...new Set([...seen, ...live.map(({ filter }) => filter.key)])];
  }

  /** A topic whose messages wait for a member, which may have left; null if there is none. */
  waitingTopic(group: string): string | null {
    for (const [key, { topic, offset }] of this.#get(group)?.stops ?? []) {
      const [storedIn, queueId] = key.split('/');
      const row = this.#options.tables.delivery(group, storedIn!, Number(queueId));
      if (row?.state.isConsumed(offset) !== true) return topic;
    }
    return null;
  }

  /** The group's overlap if it is active. A reader that differs from a live member activates it. */
  #find({ group, topic, filter }: Omit<Reader, 'clientId'>, clientId: string): Overlap | null {
    const known = this.#known(group);
    if (known === null || known.isActive) return known;
    if (!this.#differs(known, { group, topic, filter }, clientId)) return null;
    known.activate(this.#nowMs());
    if (this.#options.leadership.serves) this.#save(group);
    return known;
  }

  /** Whether a reader shows that the members differ, although their subscriptions seem to agree. */
  #differs(
    known: Overlap,
    { group, topic, filter }: Omit<Reader, 'clientId'>,
    clientId: string,
  ): boolean {
    const { watch } = this.#options;
    const filters = known.topics.get(topic);
    // For example, a long poll that its client started before it changed its filter.
    if (filters !== undefined) return !filters.has(filter.key);
    if (!isGroupTopic(topic)) return false;
    // The retry topic has messages of all topics, and this member may read only some of them.
    const all = watch.isDeclared(clientId, group) ? known.topics : watch.filterCounts(group);
    const ownCount = watch.ofMember(clientId, group).size;
    return ownCount > 0 && ownCount < all.size;
  }

  #known(group: string): Overlap | null {
    const { leadership, watch } = this.#options;
    if (leadership.serves) {
      if (this.#unsaved.has(group)) this.#save(group);
      return this.#get(group) ?? null;
    }
    return this.#refresh(group, this.#saved(this.#key(group)), watch.conflicts(group).length > 0);
  }

  #view(overlap: Overlap, reader: Reader, mode: MemberView['mode']): MemberView | null {
    const { tables, watch, rebalance } = this.#options;
    const { group, topic, filter, clientId } = reader;
    const own = watch.ofMember(clientId, group);
    // A client that subscribes to the retry topic by name wants all of it.
    const isRetry = topic === retryTopic(group) && !own.has(topic);
    const others = overlap.subscriptions(topic).filter((one) => !covers(filter, one.filter));
    if (!isRetry && others.length === 0) return null;
    // The retry topic mixes all lite topics, so their subscribers do not take from it.
    const readsQueues = ([name]: [string, string]): boolean =>
      tables.lite.client(name, group, clientId) === undefined;
    return new MemberView(this.#options, {
      overlap,
      reader,
      mode: tables.groups.get(group)?.config.fifo === true ? 'yield' : mode,
      others: others.map((one) => one.filter),
      retryFilters: isRetry ? new Map([...own].filter(readsQueues)) : null,
      yielded: () => {
        this.#save(group);
        rebalance(group);
      },
    });
  }

  /** @param differs whether the members are known to differ, if only in their topics */
  #refresh(group: string, overlap: Overlap, differs: boolean): Overlap {
    const { watch } = this.#options;
    const counts = watch.possibleFilters(group);
    const remote = this.#remoteRecords(group).flatMap((value) => Overlap.liveIn(value, counts));
    if (differs) overlap.activate(this.#nowMs());
    overlap.update(counts, remote, this.#nowMs(), (topic, key) =>
      watch.isDisconnected(group, topic, key),
    );
    return overlap;
  }

  #update(group: string, differs = false): void {
    const overlap = this.#refresh(group, this.#get(group) ?? new Overlap(), differs);
    this.#groups.set(group, overlap);
    const isIdle = !overlap.isActive && overlap.topics.size === 0;
    if (isIdle && this.#options.tables.groups.has(group)) this.#saveIdle(group);
    else this.#save(group);
    this.#sweeps.wake(SWEEP_INTERVAL_MS);
  }

  /**
   * An HTTP consumer leaves after every poll, so the write is left to the sweep. Other broker groups
   * need it sooner: they would keep messages for the old filter of a consumer that has restarted.
   */
  #saveIdle(group: string): void {
    this.#unsaved.add(group);
    if (this.#idleTimers.has(group) || this.#remoteRecords(group).length === 0) return;
    const cancel = this.#options.clock.setTimer(GATHER_MS, () => {
      this.#idleTimers.delete(group);
      if (this.#unsaved.has(group)) this.#save(group);
    });
    this.#idleTimers.set(group, cancel);
  }

  /** A member that has been too busy to poll this leader may have any of the recorded filters. */
  #extendAssumed(group: string): void {
    const nowMs = this.#nowMs();
    if (nowMs >= this.#startedAtMs + WAIT_MS_MAX) return;
    for (const one of this.#get(group)?.subscriptions() ?? [])
      if (nowMs < one.assumedUntilMs)
        one.assumedUntilMs = nowMs + this.#options.settings.clientExpiryMs;
  }

  /** Expires assumed filters, repeats failed writes, and ends overlaps. */
  #sweep(): Promise<void> {
    return new Slicer(this.#options.clock).each(this.#groups, ([group, overlap]) =>
      this.#sweepGroup(group, overlap),
    );
  }

  #sweepGroup(group: string, overlap: Overlap): void {
    const { tables, watch } = this.#options;
    if (overlap.isActive) this.#sweepActive(group, overlap);
    else if (overlap.topics.size > watch.filterCounts(group).size) this.#update(group);
    else if (this.#unsaved.has(group)) this.#save(group);
    if (overlap.isActive || overlap.topics.size > 0) return;
    if (this.#unsaved.has(group) && tables.metadata.value(this.#key(group)) !== null) return;
    this.#groups.delete(group);
    this.#unsaved.delete(group);
  }

  #sweepActive(group: string, overlap: Overlap): void {
    const { tables, watch, settings } = this.#options;
    const nowMs = this.#nowMs();
    const hasConflicts = watch.conflicts(group).length > 0;
    if (!tables.groups.has(group)) overlap.forgetEnded(Infinity);
    this.#update(group);
    for (const [key, { checkedAtMs }] of overlap.stops)
      if (nowMs > checkedAtMs + settings.clientExpiryMs) overlap.stops.delete(key);
    overlap.isActive =
      hasConflicts ||
      overlap.differs ||
      overlap.stops.size > 0 ||
      overlap.subscriptions().some((one) => !isLive(one) || nowMs < one.assumedUntilMs);
  }

  #save(group: string): void {
    this.#unsaved.add(group);
    if (this.#saving.has(group) || !this.#mayWrite()) return;
    // This may run during apply, which must not propose.
    this.#saving.set(
      group,
      Promise.resolve().then(() => this.#write(group)),
    );
  }

  #mayWrite(): boolean {
    const { metadata } = this.#options.tables;
    const { serves } = this.#options.leadership;
    return serves && metadata.joined;
  }

  async #write(group: string): Promise<MqError | void> {
    const { tables, cluster, admitsRecord } = this.#options;
    const key = this.#key(group);
    try {
      while (this.#mayWrite()) {
        const overlap = this.#get(group) ?? new Overlap();
        const saved = tables.metadata.value(key);
        const exists = tables.groups.has(group);
        // A heartbeat can name any group. Once the group exists, its first read writes the record.
        if (saved === null && !exists) return;
        // An idle group keeps an empty record, because the number of tombstones is limited.
        const value = exists || overlap.topics.size > 0 ? overlap.encode() : null;
        if (value !== null && saved?.equals(value) === true) {
          this.#unsaved.delete(group);
          return;
        }
        if (!admitsRecord(overlap.changedBy, value?.length ?? 0)) {
          // Other broker groups and the next leader must not skip messages in the meantime.
          const provisional = overlap.encodeProvisional(saved);
          if (provisional !== null) {
            admitsRecord(overlap.changedBy, provisional.length, true);
            await cluster.publish([newRecord(tables.metadata, key, provisional)]);
          }
          await sleep(this.#options.clock, RECHECK_MS);
          if (!this.#mayWrite()) return notLeading();
          continue;
        }
        await cluster.publish([newRecord(tables.metadata, key, value)]);
        // The next read or sweep repeats a write that had no effect.
        if (tables.metadata.value(key) === saved) return;
      }
    } catch (error) {
      if (!isMqError(error)) throw error;
      return error;
    } finally {
      this.#saving.delete(group);
    }
  }

  /** The group's records from the other broker groups of the cluster. */
  #remoteRecords(group: string): (Buffer | null)[] {
    const { metadata } = this.#options.tables;
    return Array.from(metadata.current('broker'), ({ path: [name] }) => name)
      .filter((name) => name !== metadata.brokerGroup)
      .map((name) => metadata.value(this.#key(group, name)));
  }

  #saved(key: string): Overlap {
    const { tables, settings } = this.#options;
    return Overlap.decode(tables.metadata.value(key), this.#nowMs() + settings.clientExpiryMs);
  }

  #key(group: string, brokerGroup = this.#options.tables.metadata.brokerGroup): string {
    return METADATA.key('subscriptions', group, brokerGroup);
  }

  #nowMs(): GroupMs {
    return Math.max(this.#options.clock.wallMs(), this.#options.tables.appliedAtMs);
  }
}

/** What a pulling member does with a message that only another member selects. */
function modeOf({ isPush, isOrderly }: PullMember): MemberView['mode'] {
  // A pull consumer does not read the retry topic.
  if (!isPush || isOrderly === true) return 'yield';
  return isOrderly === false ? 'defer' : 'stop';
}

/** Whether `own` is known to select every message that `other` selects. */
export function covers(own: MessageFilter, other: MessageFilter): boolean {
  if (own === ALL_MESSAGES || own.key === other.key) return true;
  const tags = new Set(own.tags);
  return other.tags?.every((tag) => tags.has(tag)) === true;
}
