import {
  errorText,
  pauseOn,
  runYielding,
  Slicer,
  type Clock,
  type Logger,
  type Steps,
} from '@raftmq/base';
import { precedesArchive } from '../../state/combined-log.js';
import { type CommitLogReader, ReadFailure } from '@raftmq/broker-store';
import { retryTopic } from '@raftmq/protocol';
import { type Command } from '../../state/commands/index.js';
import { COUNT_UNREAD_VERSION, type CountUnread } from '../../state/commands/unread.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type Leadership } from '../common/leadership.js';
import { type RecordsProposer } from '../common/proposals.js';
import { countLiteMessages, liteOffsets } from '../lite/lite-counts.js';
import { offsetAtPosition } from './offset-at-position.js';

/** Lite topics times readers. Every segment that retention deletes waits for all steps. */
const OFFSETS_PER_STEP = 256;

interface UnreadCounterOptions {
  readonly tables: Tables;
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CommitLogReader, 'firstPosition'>;
  readonly proposer: RecordsProposer;
  readonly leadership: Leadership;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Has the state machine count the unread messages that retention deletes. A trim carries its count.
 * Below format version 5, each replica also deletes its log on its own, so the leader reports where
 * its queues begin. See ADR 0072.
 *
 * Invariant: that report precedes any command that moves a consumer group past deleted messages.
 */
export class UnreadCounter {
  readonly #options: UnreadCounterOptions;
  /** By queue row: its first offset in the log, as of a first position of the log. */
  readonly #starts = new WeakMap<object, { readonly position: number; readonly offset: number }>();
  /** The first position of the log at the last scan that has not failed. */
  #scannedPosition = 0;
  #isScanning = false;

  constructor(options: UnreadCounterOptions) {
    this.#options = options;
    options.proposer.beforeCommand = (command): void => this.#before(command);
  }

  /** Called when leadership begins. This replica may have deleted more than the last leader. */
  start(): void {
    this.#scannedPosition = 0;
  }

  /** Counts for the groups that are offline or stuck. Call it after each pass of log retention. */
  async scan(): Promise<void> {
    const { log, clock } = this.#options;
    if (!this.#reportsLog || this.#isScanning || log.firstPosition === this.#scannedPosition)
      return;
    this.#scannedPosition = log.firstPosition;
    this.#isScanning = true;
    for (const topic of await runYielding(this.#overtakenTopics(), pauseOn(clock)))
      await this.#report(topic);
    this.#isScanning = false;
  }

  /**
   * Counts in lite topics, which is possible only while the ConsumeQueues list the messages.
   * @param endPosition the end of the segment that retention deletes next
   * @returns false if a count is not committed, so that the segment must wait for the next pass
   */
  async beforeDeletion(endPosition: number): Promise<boolean> {
    const { tables, proposer, logger, clock } = this.#options;
    const slicer = new Slicer(clock);
    for (const topic of tables.topics.values()) {
      if (topic.config.type !== 'LITE' || !this.#isActive) continue;
      const offsets = await slicer.map(topic.queues, (_, id) =>
        offsetAtPosition(this.#options.consumeQueues, topic.config.name, id, endPosition),
      );
      const [command] = await this.commandsFor(topic, offsets);
      if (command === undefined || command.liteCounts.length === 0) continue;
      try {
        await proposer.command(command);
      } catch (error) {
        logger.warn(
          { topic: command.topic, error: errorText(error) },
          'failed to count unread messages; retention will retry',
        );
        return false;
      }
    }
    return true;
  }

  /** The commands that count the messages below these offsets, by queue id, before their deletion. */
  async commandsFor(topic: TopicRow, offsets: readonly number[]): Promise<CountUnread[]> {
    const command = this.#command(topic, offsets);
    if (command === null) return [];
    if (topic.config.type !== 'LITE') return [command];
    const steps = this.#liteCounts(topic, offsets);
    return [{ ...command, liteCounts: await runYielding(steps, pauseOn(this.#options.clock)) }];
  }

  #command(topic: TopicRow, offsets: readonly number[]): CountUnread | null {
    const { deletedUnread } = this.#options.tables;
    const places = offsets
      .map((offset, queueId) => ({ queueId, offset }))
      .filter(({ queueId, offset }) => offset > deletedUnread.countedEnd(topic, queueId));
    if (!this.#isActive || places.length === 0) return null;
    const { config, epoch: topicEpoch } = topic;
    return { kind: 'count-unread', topic: config.name, topicEpoch, places, liteCounts: [] };
  }

  *#liteCounts(topic: TopicRow, endOffsets: readonly number[]): Steps<CountUnread['liteCounts']> {
    const { tables, consumeQueues } = this.#options;
    const { name } = topic.config;
    const readers = tables.readersOf(name);
    const fromOffsets = endOffsets.map((_, id) =>
      Math.max(this.#firstOffset(topic, id), tables.deletedUnread.countedEnd(topic, id)),
    );
    const starts = new Map<string, [LiteTopicRow, number][]>();
    const topicsPerStep = Math.ceil(OFFSETS_PER_STEP / (1 + readers.length));
    let scanned = 0;
    for (const lite of tables.lite.topicsOf(name)) {
      if (scanned++ % topicsPerStep === 0) yield;
      const fromOffset = Math.max(lite.firstOffset, fromOffsets[lite.queueId] ?? 0);
      const endOffset = Math.min(lite.endOffset, endOffsets[lite.queueId] ?? 0);
      if (fromOffset >= endOffset) continue;
      for (const [group, offset] of liteOffsets(lite, readers)) {
        if (offset >= endOffset) continue;
        if (!starts.has(group)) starts.set(group, []);
        starts.get(group)!.push([lite, Math.max(offset, fromOffset)]);
      }
    }
    const counts = [];
    for (const [group, own] of starts) {
      const found = yield* countLiteMessages(consumeQueues, own, endOffsets);
      counts.push({ group, count: found.reduce((total, { messages }) => total + messages, 0) });
    }
    return counts;
  }

  get #isActive(): boolean {
    const { tables, leadership } = this.#options;
    return leadership.serves && tables.shared.formatVersion >= COUNT_UNREAD_VERSION;
  }

  /** Whether the log has lost messages that were neither trimmed nor archived. */
  get #reportsLog(): boolean {
    const { tables, log } = this.#options;
    return precedesArchive(tables.archive.catalog, log.firstPosition) && this.#isActive;
  }

  #before(command: Command): void {
    const { tables } = this.#options;
    if (!this.#reportsLog) return;
    const { kind } = command;
    const advances = kind === 'deliver' || kind === 'commit-offset';
    if (!advances && kind !== 'open-queues' && kind !== 'reset-offsets') return;
    const topic = tables.topics.get(command.topic);
    if (topic === undefined) return;
    // For a new reader, the report ensures that earlier deletions do not count.
    const isReader = tables.groups.get(command.group)?.deliveries.has(command.topic) === true;
    if (advances && isReader && !this.#isOvertaken(command.group, topic, command.queueId)) return;
    void this.#report(topic);
  }

  *#overtakenTopics(): Steps<Set<TopicRow>> {
    const { groups, topics } = this.#options.tables;
    const found = new Set<TopicRow>();
    for (const [group, { deliveries }] of groups) {
      for (const [name] of [...deliveries.topics(), [retryTopic(group)] as const]) {
        const topic = topics.get(name);
        for (const queueId of topic?.queues.keys() ?? []) {
          if (!this.#reportsLog) return new Set();
          if (this.#isOvertaken(group, topic!, queueId)) found.add(topic!);
          yield;
        }
      }
      yield;
    }
    return found;
  }

  /** Whether messages from the group's offset on are deleted, and not counted yet. */
  #isOvertaken(group: string, topic: TopicRow, queueId: number): boolean {
    const { tables } = this.#options;
    const offset = this.#firstOffset(topic, queueId);
    return (
      offset > tables.deletedUnread.countedEnd(topic, queueId) &&
      offset > (tables.delivery(group, topic.config.name, queueId)?.state.committedOffset ?? 0)
    );
  }

  /** Proposes before it returns. After a failure, the next scan tries again. */
  async #report(topic: TopicRow): Promise<void> {
    if (!this.#reportsLog) return;
    const offsets = Array.from(topic.queues, (_, queueId) => this.#firstOffset(topic, queueId));
    const command = this.#command(topic, offsets);
    if (command !== null)
      await this.#options.proposer.command(command).catch(() => (this.#scannedPosition = 0));
  }

  /** The ConsumeQueue still lists deleted messages until the next checkpoint. */
  #firstOffset(topic: TopicRow, queueId: number): number {
    const queue = topic.queues[queueId];
    if (queue === undefined) return 0;
    const position = this.#options.log.firstPosition;
    const known = this.#starts.get(queue);
    if (known?.position === position) return known.offset;
    try {
      const offset = offsetAtPosition(
        this.#options.consumeQueues,
        topic.config.name,
        queueId,
        position,
      );
      this.#starts.set(queue, { position, offset });
      return offset;
    } catch (error) {
      if (!(error instanceof ReadFailure)) throw error;
      return 0;
    }
  }
}
