/*
 * Consumer groups whose members subscribe differently, as they do during a rolling deployment.
 * See ADR 0069.
 *
 * Invariant: a group passes a message that a live member selects only after it was delivered to a
 * member that selects it, or after a copy is committed in the group's retry or dead-letter topic.
 * An ordered queue or a lite topic makes no copy in the retry topic.
 *
 * subscription-watch.ts knows the members. This file keeps their distinct subscriptions and
 * replicates them, and member-view.ts applies them to messages. A group whose members agree has no
 * state here.
 *
 * Callers: the planner of receive calls and the puller, before every scan.
 */

import { isMqError, MqError, type CancelTimer } from '@raftmq/base';
import { ALL_MESSAGES, isGroupTopic, retryTopic, type MessageFilter } from '@raftmq/protocol';
import { type PullRequest } from '../../messaging.js';
import { MemberView, type MemberViewOptions, type Reader } from './member-view.js';
import { isLive, Overlap } from './overlap.js';

export interface OverlapsOptions extends MemberViewOptions {
  /** See `ClusterMetadata`. */
  readonly cluster: { put(key: string, value: Buffer | null): Promise<unknown> };
  /** Makes the group's remoting members divide the queues again. */
  readonly rebalance: (group: string) => void;
}

const RECORD_KIND = 'subscriptions';
const RECORD_FORMAT_VERSION = 4;
const SWEEP_INTERVAL_MS = 5_000;

/** The {@link Overlap} of each consumer group that has one. */
export class Overlaps {
  readonly #options: OverlapsOptions;
  /** Only on the leader. */
  readonly #groups = new Map<string, Overlap>();
  readonly #saving = new Set<string>();
  #cancelSweep: CancelTimer | null = null;

  constructor(options: OverlapsOptions) {
    this.#options = options;
    options.watch.onChange((group, differs) => {
      if (options.leadership.serves && (differs || this.#groups.has(group))) this.#update(group);
    });
  }

  /** Called when leadership begins. */
  start(): void {
    const { tables, watch } = this.#options;
    this.stop();
    for (const { key, value } of tables.metadata.records(RECORD_KIND)) {
      const group = key.split('/')[1]!;
      if (value === null || key !== this.#key(group)) continue;
      this.#groups.set(group, this.#saved(key));
      this.#update(group);
    }
    for (const group of watch.inconsistentGroupNames()) this.#update(group);
  }

  stop(): void {
    this.#groups.clear();
    this.#cancelSweep?.();
    this.#cancelSweep = null;
  }

  /** The members may still run and create the group again, so their subscriptions remain. */
  groupDeleted(group: string): void {
    this.#groups.get(group)?.forgetEnded(Infinity);
    this.#groups.get(group)?.stops.clear();
  }

  /** @returns null if the call's own filter decides, because no other member selects more */
  ofReceive(reader: Reader): MemberView | null {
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
    const { watch } = this.#options;
    const { clientId, isPush, isFilterAssumed, isOrderly } = member;
    // Such a filter does not show that the members differ.
    const overlap = isFilterAssumed || !isPush ? this.#known(group) : this.#find(request, clientId);
    if (overlap === null) return null;
    // The application chooses the filter of each pull, and the offset too.
    if (!isPush && overlap.topics.get(topic)?.has(filter.key) !== true) return null;
    if (topic === retryTopic(group) ? watch.ofMember(clientId, group).size === 0 : isFilterAssumed)
      return new MqError(
        'PRECONDITION_FAILED',
        `the members of group ${group} subscribe differently, and the subscription of this client is not known yet; retry after the next heartbeat`,
      );
    // A pull consumer does not read the retry topic.
    const mode = isOrderly === true || !isPush ? 'yield' : isOrderly === false ? 'defer' : 'stop';
    return this.#view(overlap, { group, topic, filter, clientId }, mode);
  }

  /**
   * Which members leave their queues to the others, because their filter has stopped an ordered
   * queue and another filter has not. Clients ask any broker group for the member list, so the
   * records of all broker groups count.
   */
  yielding(group: string): (clientId: string) => boolean {
    const { tables, watch } = this.#options;
    const overlap = this.#groups.get(group);
    if (overlap === undefined) return () => false;
    const all = [overlap];
    for (const { key, value } of tables.metadata.records('broker')) {
      const other = this.#key(group, key.slice('broker/'.length));
      if (value !== null && other !== this.#key(group)) all.push(this.#saved(other));
    }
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
  subscribedSinceMs(group: string, topic: string): number | null {
    return this.#groups.get(group)?.sinceMs(topic) ?? null;
  }

  /** A topic whose messages wait for a member, which may have left; null if there is none. */
  waitingTopic(group: string): string | null {
    for (const [key, { topic, offset }] of this.#groups.get(group)?.stops ?? []) {
      const [storedIn, queueId] = key.split('/');
      const row = this.#options.tables.delivery(group, storedIn!, Number(queueId));
      if (row?.state.isConsumed(offset) !== true) return topic;
    }
    return null;
  }

  /** One group that has a {@link waitingTopic}; null if there is none. */
  waitingGroup(): string | null {
    return [...this.#groups.keys()].find((group) => this.waitingTopic(group) !== null) ?? null;
  }

  /** The group's overlap. A reader that differs from a live member starts one. */
  #find({ group, topic, filter }: Omit<Reader, 'clientId'>, clientId: string): Overlap | null {
    const known = this.#known(group);
    if (known !== null) return known;
    const { watch, leadership } = this.#options;
    const counts = watch.filterCounts(group);
    const filters = counts.get(topic);
    // For example, a long poll that its client started before it changed its filter.
    const differs =
      filters === undefined
        ? isGroupTopic(topic) && (watch.ofMember(clientId, group).size || Infinity) < counts.size
        : filters.size > 1 || !filters.has(filter.key);
    if (!differs) return null;
    return leadership.serves ? this.#update(group) : this.#atSlave(group);
  }

  #known(group: string): Overlap | null {
    const { leadership, tables, watch } = this.#options;
    if (leadership.serves) {
      const overlap = this.#groups.get(group) ?? null;
      if (overlap !== null && tables.metadata.value(this.#key(group)) === null) this.#save(group);
      return overlap;
    }
    // A slave has no sweep, so `conflicts` must expire the silent members here.
    const differs =
      (watch.mayDiffer(group) && watch.conflicts(group).length > 0) ||
      tables.metadata.value(this.#key(group)) !== null;
    return differs ? this.#atSlave(group) : null;
  }

  #atSlave(group: string): Overlap {
    const overlap = this.#saved(this.#key(group));
    overlap.update(this.#options.watch.filterCounts(group), this.#nowMs());
    return overlap;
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

  #update(group: string): Overlap {
    const { clock, watch } = this.#options;
    const overlap = this.#groups.get(group) ?? new Overlap();
    this.#groups.set(group, overlap);
    overlap.update(watch.filterCounts(group), this.#nowMs());
    this.#save(group);
    this.#cancelSweep ??= clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep());
    return overlap;
  }

  /** Expires members and stops, repeats failed writes, and ends overlaps. */
  #sweep(): void {
    const { tables, watch, settings } = this.#options;
    const nowMs = this.#nowMs();
    this.#cancelSweep = null;
    for (const [group, overlap] of this.#groups) {
      const agrees = watch.conflicts(group).length === 0;
      if (!tables.groups.has(group)) overlap.forgetEnded(Infinity);
      this.#update(group);
      for (const [key, { checkedAtMs }] of overlap.stops)
        if (nowMs > checkedAtMs + settings.clientExpiryMs) overlap.stops.delete(key);
      const isOver =
        agrees &&
        overlap.stops.size === 0 &&
        overlap.subscriptions().every((one) => isLive(one) && nowMs >= one.assumedUntilMs);
      if (isOver) this.#groups.delete(group);
    }
  }

  #save(group: string): void {
    if (this.#saving.has(group)) return;
    this.#saving.add(group);
    // This may run during apply, which must not propose.
    queueMicrotask(() => void this.#write(group));
  }

  async #write(group: string): Promise<void> {
    const { tables, cluster, leadership } = this.#options;
    const { metadata, shared } = tables;
    try {
      while (
        leadership.serves &&
        metadata.joined &&
        shared.formatVersion >= RECORD_FORMAT_VERSION
      ) {
        const value = this.#groups.get(group)?.encode() ?? null;
        const saved = metadata.value(this.#key(group));
        // A heartbeat can name any group. Once the group exists, its first read writes the record.
        if (saved === null && !tables.groups.has(group)) return;
        if (value === null ? saved === null : saved?.equals(value) === true) return;
        await cluster.put(this.#key(group), value);
      }
    } catch (error) {
      if (!isMqError(error)) throw error;
    } finally {
      this.#saving.delete(group);
    }
  }

  #saved(key: string): Overlap {
    const { tables, settings } = this.#options;
    return Overlap.decode(tables.metadata.value(key), this.#nowMs() + settings.clientExpiryMs);
  }

  #key(group: string, brokerGroup = this.#options.tables.metadata.brokerGroup): string {
    return `${RECORD_KIND}/${group}/${brokerGroup}`;
  }

  #nowMs(): number {
    return Math.max(this.#options.clock.wallMs(), this.#options.tables.appliedAtMs);
  }
}

/** Whether `own` is known to select every message that `other` selects. */
function covers(own: MessageFilter, other: MessageFilter): boolean {
  if (own === ALL_MESSAGES || own.key === other.key) return true;
  return other.tags?.every((tag) => own.tags?.includes(tag)) === true;
}
