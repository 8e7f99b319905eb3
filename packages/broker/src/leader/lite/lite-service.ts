/*
 * Lite topics on the leader: client subscriptions, and the expiry of silent clients and idle lite
 * topics. A lite topic is a lightweight sub-topic stored in a queue of a topic of type LITE.
 *
 * Invariant: subscriptions are replicated, so a new leader knows them immediately. The `ConsumerTable`
 * knows which clients are alive.
 *
 * Callers: receive/consumer-calls.ts. The replicated side is state/lite.
 */

import {
  errorText,
  type GroupMs,
  MqError,
  type CancelTimer,
  type Steps,
  Slicer,
} from '@raftmq/base';
import { liteAction, type LiteStart, type TopicReader } from '@raftmq/protocol';
import { type LiteSubscriptionChange } from '../../messaging.js';
import {
  LITE_START_BEGINNING,
  LITE_START_END,
  LITE_START_OFFSET,
  type LiteSubscribe,
} from '../../state/commands/lite.js';
import { recordedStart, startEntry } from '../../state/commands/metadata.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type GroupRow } from '../../state/tables/tables.js';
import { type LiteClientRow, type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { LITE_SWEEP_INTERVAL_MS } from '../consumers/timings.js';
import { optionsOf } from '../metadata/options.js';
import { recordedReaders } from '../subscriptions/overlap.js';
import { offsetBefore, type LiteOffsetSource } from './lite-offsets.js';
import { type LiteSettings } from './settings.js';
import { type LiteShares } from './lite-shares.js';
import { type LeaderContext } from '../common/context.js';
import { type MessagingSettings } from '../common/settings.js';

export interface LiteServiceOptions extends LeaderContext, LiteOffsetSource {
  readonly liteShares: LiteShares;
  readonly consumerTable: Pick<ConsumerTable, 'silentMs'>;
  /** First offset of a queue stored at or after a time. */
  readonly offsetByTime: (topic: string, queueId: number, timestampMs: GroupMs) => Promise<number>;
  readonly settings: MessagingSettings & LiteSettings;
}

/** A change of up to this many names does not pause, so the client's next one cannot overtake it. */
const FEW_NAMES_MAX = 64;
/** The maximum number of lite topics of one parent that a scan expires. */
const EXPIRE_BATCH = 1_000;
/** The maximum number of lite topics times readers in one command. */
const EXPIRE_OFFSETS = 32_000;

/**
 * Manages subscriptions to lite topics. Clients repeat their subscriptions every 30 s, which writes
 * to the log only if they changed. The subscriptions of silent clients expire.
 */
export class LiteService {
  readonly #options: LiteServiceOptions;
  #cancelScan: CancelTimer | null = null;

  constructor(options: LiteServiceOptions) {
    this.#options = options;
  }

  /** Called when leadership begins. */
  start(): void {
    this.#schedule();
  }

  stop(): void {
    this.#options.tables.lite.hashes.clear();
    this.#cancelScan?.();
    this.#cancelScan = null;
  }

  /** How long a lite topic of this parent must be without messages before it may expire. */
  idleMs(topic: string): number {
    const { tables, settings } = this.#options;
    const minutes = optionsOf(tables.metadata, 'options/topic', topic).liteExpirationMinutes;
    return minutes > 0 ? minutes * 60_000 : settings.liteTopicIdleMs;
  }

  /** Removes a client's subscriptions in one consumer group, or (with null) in all groups. */
  clientGone(clientId: string, group: string | null): void {
    for (const client of this.#options.tables.lite.subscriptionsOf(clientId))
      if ((group ?? client.group) === client.group) this.#forget(client);
  }

  /**
   * Topic (of type LITE) and group must exist.
   * @throws MqError LITE_SUBSCRIPTION_QUOTA_EXCEEDED, LITE_TOPIC_QUOTA_EXCEEDED or BAD_REQUEST, or
   *   the error of the proposal
   */
  async sync(change: LiteSubscriptionChange): Promise<void> {
    const { topic, group, clientId, names } = change;
    const { tables, settings } = this.#options;
    const kind = changeOf(change);
    if (kind === 'add' && tables.groups.get(group)?.config.liteWildcard === true)
      throw new MqError(
        'BAD_REQUEST',
        `group ${group} receives all lite topics, so its members cannot subscribe by name; use another group, or run "raftmq group update ${group} --lite-wildcard false"`,
      );
    const exclusive = optionsOf(tables.metadata, 'options/group', group).liteExclusive;
    if (tables.groups.get(group)?.config.consumeFrom?.kind === 'last')
      await this.#recordStart(change);
    if (this.#isKnown(change, kind) && !(exclusive && this.#isShared(change))) return;
    const option = change.start?.kind === 'last' ? null : change.start;
    const starts = kind === 'remove' ? [] : await this.#starts(change, option);
    const resets = kind === 'add' && option !== null && starts.length > 0;
    await this.#propose(change, {
      kind: 'lite-subscribe',
      topic,
      group,
      clientId,
      change: kind,
      names: change.action === liteAction.COMPLETE_REMOVE ? [] : names,
      starts,
      ...(resets && { resets }),
      ...(exclusive && { exclusive }),
      subscriptionsMax: settings.maxLiteSubscriptions,
      maxLiteTopics: settings.maxLiteTopics,
    });
  }

  #propose(
    { user = null, admitWrite }: LiteSubscriptionChange,
    command: LiteSubscribe,
  ): Promise<unknown> {
    const { tables, proposer, liteShares } = this.#options;
    if (user === null) return proposer.command(command);
    admitWrite?.();
    const { topic, group, clientId, change } = command;
    const names = change === 'remove' ? [] : [...new Set(command.names)];
    const ids = tables.lite.client(topic, group, clientId)?.ids;
    let added = names.length;
    if (ids === undefined) added++;
    else if (change === 'replace') added -= ids.size;
    else added -= names.filter((name) => ids.has(tables.lite.byName(topic, name)?.id ?? -1)).length;
    return liteShares.admit(user, topic, names, added, () => proposer.command(command));
  }

  /** Whether the change would have no effect, so that nothing needs to be written. */
  #isKnown(change: LiteSubscriptionChange, kind: LiteSubscribe['change']): boolean {
    const { lite, groups } = this.#options.tables;
    const client = lite.client(change.topic, change.group, change.clientId);
    if (client === undefined) return false;
    const names = change.action === liteAction.COMPLETE_REMOVE ? [] : change.names;
    let has = 0;
    for (const name of names) {
      const id = lite.byName(change.topic, name)?.id;
      if (id === undefined || !client.ids.has(id)) continue;
      // A subscription whose group has no offset gets one when it is renewed.
      if (!groups.get(change.group)!.deliveries.hasOffset(change.topic, id)) return false;
      has++;
    }
    if (kind === 'add') return has === names.length;
    if (kind === 'remove') return has === 0;
    return has === names.length && client.ids.size === new Set(names).size;
  }

  /** Whether the group has several subscribers in one of the lite topics. */
  #isShared({ topic, group, names }: LiteSubscriptionChange): boolean {
    const { lite } = this.#options.tables;
    return names.some((name) => {
      const queueId = lite.byName(topic, name)?.id;
      return queueId !== undefined && lite.subscribers({ topic, group, queueId }).length > 1;
    });
  }

  /**
   * Records when a group that consumes from the last message first subscribed. A lite topic that it
   * subscribes to later, or at another broker group, then starts at the same time.
   */
  async #recordStart({ group, topic }: LiteSubscriptionChange): Promise<void> {
    const { tables, proposer, clock } = this.#options;
    if (!tables.metadata.isOpen || recordedStart(tables, group, topic) !== null) return;
    const hasBegun =
      tables.groups.get(group)!.deliveries.has(topic) ||
      [...tables.lite.clientsOf(topic)].some((client) => client.group === group);
    const entry = startEntry(tables, group, topic, hasBegun ? 0 : clock.wallMs());
    const records = [newRecord(tables.metadata, ...entry)];
    await proposer.command({ kind: 'merge-metadata', records, forgotten: 0 });
  }

  /** The group's start position as an offset option; null for the first message. */
  #groupStart({ group, topic }: LiteSubscriptionChange): LiteStart | null {
    const { tables } = this.#options;
    const from = tables.groups.get(group)?.config.consumeFrom;
    if (from?.kind === 'timestamp') return { kind: 'time', timestampMs: from.timestampMs };
    const start = from?.kind === 'last' ? recordedStart(tables, group, topic) : null;
    return (
      start && { kind: 'time', timestampMs: tables.clock.corrections.toWallMs(start.startedAtMs) }
    );
  }

  /** See {@link LiteSubscribe.starts}. */
  async #starts(change: LiteSubscriptionChange, option: LiteStart | null): Promise<number[]> {
    const { topic, group, names } = change;
    const { tables } = this.#options;
    const groupStart = this.#groupStart(change);
    const starts: number[] = [];
    const slicer = names.length > FEW_NAMES_MAX ? new Slicer(this.#options.clock, 'clients') : null;
    for (const name of change.action === liteAction.COMPLETE_REMOVE ? [] : names) {
      if (slicer?.isDue === true) await slicer.pause();
      const lite = tables.lite.byName(topic, name);
      const hasOffset =
        lite !== undefined &&
        tables.groups.get(group)?.deliveries.hasOffset(topic, lite.id) === true;
      const hasBegun = hasOffset || lite?.subscribers.some((one) => one.group === group) === true;
      const wanted = option ?? (hasBegun ? null : groupStart);
      const start = wanted === null ? LITE_START_BEGINNING : await this.#start(group, lite, wanted);
      const needsOffset = start === LITE_START_BEGINNING && !hasOffset;
      starts.push(needsOffset ? LITE_START_OFFSET : start);
    }
    return starts.every((start) => start === LITE_START_BEGINNING) ? [] : starts;
  }

  /** Resolves an offset option to a `LITE_START_*` value. */
  async #start(group: string, lite: LiteTopicRow | undefined, start: LiteStart): Promise<number> {
    if (start.kind === 'max') return LITE_START_END;
    if (lite === undefined || lite.messages === 0) return LITE_START_BEGINNING;
    const { tables, offsetByTime } = this.#options;
    const before = async (endOffset: number, count: number): Promise<number> =>
      LITE_START_OFFSET + (await offsetBefore(this.#options, lite, endOffset, count));
    switch (start.kind) {
      case 'last':
        return LITE_START_BEGINNING;
      case 'min':
        return LITE_START_OFFSET;
      case 'offset':
        return before(lite.endOffset, lite.messages - start.offset);
      case 'tail': {
        // Counting from the end would skip the backlog of a group that has an offset.
        const committed = tables.delivery(group, lite.topic, lite.id)?.state.committedOffset;
        return before(committed ?? lite.endOffset, start.count);
      }
      case 'time': {
        const timeMs = tables.clock.corrections.toGroupMs(start.timestampMs);
        return LITE_START_OFFSET + (await offsetByTime(lite.topic, lite.queueId, timeMs));
      }
    }
  }

  #schedule(): void {
    this.stop();
    this.#cancelScan = this.#options.clock.setTimer(LITE_SWEEP_INTERVAL_MS, () => {
      this.#schedule();
      void new Slicer(this.#options.clock).run(this.#scan());
    });
  }

  /** One expiry scan. It stops when leadership ends or the next scan is due. */
  *#scan(): Steps<void> {
    const next = this.#cancelScan;
    for (const steps of [this.#forgetSilent(), this.#expireTopics()])
      while (this.#cancelScan === next && steps.next().done !== true) yield;
  }

  *#forgetSilent(): Steps<void> {
    const { tables, consumerTable, settings } = this.#options;
    for (const clientId of tables.lite.clientIds()) {
      const silent = tables.lite
        .subscriptionsOf(clientId)
        .filter(({ group }) => consumerTable.silentMs(clientId, group) > settings.clientExpiryMs);
      for (const client of silent) this.#forget(client);
      yield;
    }
  }

  #forget({ topic, group, clientId }: LiteClientRow): void {
    const { proposer, logger } = this.#options;
    const clients = [{ group, clientId }];
    proposer.command({ kind: 'lite-forget', topic, clients }).catch((error: unknown) => {
      logger.debug(
        { error: errorText(error) },
        'failed to remove lite topic subscriptions; will retry',
      );
    });
  }

  /**
   * The groups that have read the topic's lite topics, subscribe to it, or are bound to it; and the
   * names of those that have a lite subscriber here.
   */
  *#readers(topic: string, recorded: readonly TopicReader[]): Steps<[GroupRow[], Set<string>]> {
    const { lite, groups, metadata } = this.#options.tables;
    const subscribed = new Set<string>();
    for (const { group } of lite.clientsOf(topic)) {
      subscribed.add(group);
      yield;
    }
    const declared = new Set(recorded.filter((one) => one.topic === topic).map((one) => one.group));
    const readers: GroupRow[] = [];
    for (const [name, group] of groups) {
      const isBound = optionsOf(metadata, 'options/group', name).liteBindTopic === topic;
      const isDeclared = declared.has(name) && !group.deliveries.readsQueues(topic);
      if (isBound || isDeclared || subscribed.has(name) || group.deliveries.readsLiteTopics(topic))
        readers.push(group);
      yield;
    }
    return [readers, subscribed];
  }

  /**
   * Whether a reader of the parent may need a lite topic. One without offsets may need any. So may one
   * without a subscriber: a move or an earlier expiry can have left it without an offset.
   */
  #mayNeed(
    { config, deliveries }: GroupRow,
    topic: string,
    id: number,
    subscribed: ReadonlySet<string>,
  ): boolean {
    if (!subscribed.has(config.name)) return true;
    if (config.liteWildcard === true) return true;
    return deliveries.hasOffset(topic, id) || !deliveries.readsLiteTopics(topic);
  }

  /**
   * The idle lite topics that may expire. Expiry makes the stored messages unreachable, so it waits
   * until each of its readers has finished them, or retention has deleted them.
   */
  *#expirable(
    topic: string,
    beforeMs: GroupMs,
    readers: readonly GroupRow[],
    subscribed: ReadonlySet<string>,
  ): Steps<number[]> {
    const { tables, queues } = this.#options;
    // A wildcard group keeps one lite topic, whose offset records that it reads the parent.
    const unrecorded = new Set(readers.filter(({ config }) => config.liteWildcard === true));
    const ids: number[] = [];
    for (const { id, queueId, lastMs, endOffset } of tables.lite.topicsOf(topic)) {
      yield;
      if (lastMs >= beforeMs || tables.lite.subscribed(topic, id)) continue;
      const own = readers.filter((group) => this.#mayNeed(group, topic, id, subscribed));
      let isUnread = own.length === 0;
      let isRecord = false;
      for (const group of own) {
        const { committedOffset, open } = group.deliveries.progress(topic, id);
        if (committedOffset < endOffset) isUnread = true;
        if (committedOffset + open > 0 && unrecorded.delete(group)) isRecord = true;
      }
      if (isRecord || (isUnread && endOffset > queues.minOffset(topic, queueId))) continue;
      if (ids.push(id) === EXPIRE_BATCH) break;
    }
    return ids;
  }

  *#expireTopics(): Steps<void> {
    const { tables, logger, clock } = this.#options;
    let recorded: TopicReader[] | undefined;
    for (const topic of tables.lite.parents()) {
      recorded ??= yield* recordedReaders(tables);
      const beforeMs = clock.wallMs() - this.idleMs(topic);
      const [readers, subscribed] = yield* this.#readers(topic, recorded);
      const ids = yield* this.#expirable(topic, beforeMs, readers, subscribed);
      if (ids.length === 0) continue;
      const idsMax = Math.ceil(EXPIRE_OFFSETS / readers.length);
      this.#expire(topic, ids, beforeMs, idsMax).catch((error: unknown) => {
        logger.debug({ error: errorText(error) }, 'failed to expire idle lite topics; will retry');
      });
    }
  }

  /** Proposes one command at a time, so that each is applied in its own turn. */
  async #expire(topic: string, all: number[], beforeMs: GroupMs, idsMax: number): Promise<void> {
    const next = this.#cancelScan;
    while (all.length > 0 && this.#cancelScan === next) {
      const ids = all.splice(0, idsMax);
      await this.#options.proposer.command({ kind: 'lite-expire', topic, ids, beforeMs });
    }
  }
}

function changeOf({ action }: LiteSubscriptionChange): LiteSubscribe['change'] {
  switch (action) {
    case liteAction.PARTIAL_ADD:
      return 'add';
    case liteAction.PARTIAL_REMOVE:
      return 'remove';
    case liteAction.COMPLETE_ADD:
    case liteAction.COMPLETE_REMOVE:
      return 'replace';
    default:
      throw new MqError(
        'BAD_REQUEST',
        `unknown lite subscription action ${action}; this version supports 0 to 3`,
      );
  }
}
