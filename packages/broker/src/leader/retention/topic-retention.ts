/*
 * Per-topic retention (by age and by size) and topic purge, on the leader.
 *
 * Invariant: both only advance the start offsets of queues, through a replicated `trim-topic`
 * command. All topics share one log, so disk space is freed only by the retention of the log
 * itself.
 *
 * Callers: the admin API, and the state machine's notifications of new messages.
 */

import {
  type Clock,
  errorText,
  isMqError,
  runYielding,
  LogRateLimiter,
  type Logger,
  pauseOn,
  type Steps,
} from '@raftmq/base';
import { noTopic, storedStoreTimestampMs } from '@raftmq/protocol';
import { type Command } from '../../state/commands/index.js';
import { type DueItem } from '../../state/common/due-queue.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { Alarm } from '../common/alarm.js';
import { type Leadership } from '../common/leadership.js';
import { type MessagingProbe } from '../common/probe.js';
import { type RecordsProposer } from '../common/proposals.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { offsetByTimestamp, type OffsetByTimeSource } from '../offsets/offset-by-time.js';
import {
  checkLimits,
  encodeLimits,
  limitsOf,
  type TopicLimits,
} from '../metadata/retention-limits.js';
import { TopicSizes } from './topic-sizes.js';
import { UnreadCounter } from './unread-counter.js';

interface TopicRetentionOptions {
  readonly tables: Tables;
  readonly consumeQueues: ReadableQueues;
  readonly log: OffsetByTimeSource['log'];
  readonly proposer: RecordsProposer;
  readonly cluster: Pick<ClusterMetadata, 'put'>;
  readonly purged: (topic: string) => void;
  readonly leadership: Leadership;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly probe: MessagingProbe;
}

/** A topic with limits. */
interface Watched extends DueItem {
  readonly name: string;
}

/** The minimum interval between two checks of a topic. */
const INTERVAL_MS = 5_000;
/** The longest sleep. A retention period can exceed the range of a timer. */
const SLEEP_MAX_MS = 86_400_000;
const QUEUES_PER_TURN = 4;

/**
 * Enforces per-topic retention and purges topics. A topic is checked when it receives messages or
 * its oldest message expires, so idle topics cost nothing. One topic is checked at a time.
 */
export class TopicRetention {
  readonly unread: UnreadCounter;
  readonly #options: TopicRetentionOptions;
  readonly #sizes: TopicSizes;
  readonly #pause: () => Promise<void>;
  readonly #alarm: Alarm<Watched>;
  readonly #watched = new Map<string, Watched>();
  readonly #due = new Set<string>();
  readonly #logLimiter = new LogRateLimiter(60_000);
  #isWorking = false;

  constructor(options: TopicRetentionOptions) {
    this.#options = options;
    this.unread = new UnreadCounter(options);
    this.#sizes = new TopicSizes(options.consumeQueues);
    this.#pause = pauseOn(options.clock);
    this.#alarm = new Alarm(options.clock, ({ name }) => {
      this.#due.add(name);
      if (!this.#isWorking) void this.#work();
    });
    options.tables.metadata.watchKind('retention', (name) => this.#checkWithin(name, 0));
  }

  /** Called when leadership begins. */
  start(): void {
    this.unread.start();
    void runYielding(this.#watchAll(), this.#pause);
  }

  stop(): void {
    this.#alarm.stop();
    this.#watched.clear();
    this.#due.clear();
  }

  /** Called by the state machine with the topics that received messages. */
  arrived(topics: readonly TopicRow[]): void {
    if (this.#watched.size === 0) return;
    for (const { config } of topics)
      if (this.#watched.has(config.name)) this.#checkWithin(config.name, INTERVAL_MS);
  }

  /** @throws MqError TOPIC_NOT_FOUND */
  async storage(
    name: string,
  ): Promise<TopicLimits & { sizeBytes: number; sizeEstimated: boolean }> {
    const size = await runYielding(this.#sizes.estimate(this.#topic(name)), this.#pause);
    return { ...size, ...limitsOf(this.#options.tables.metadata, name) };
  }

  /**
   * Sets a topic's retention limits for the whole cluster.
   * @throws MqError TOPIC_NOT_FOUND; BAD_REQUEST if the limit exceeds the retention of the log
   */
  async limit(name: string, limits: TopicLimits, logRetentionMs: number): Promise<void> {
    this.#topic(name);
    checkLimits(limits, logRetentionMs);
    await this.#options.cluster.put(`retention/${name}`, encodeLimits(limits));
  }

  /**
   * Deletes the messages stored before `beforeMs`; Infinity deletes all.
   * @returns the number of messages
   * @throws MqError TOPIC_NOT_FOUND
   */
  async purge(name: string, beforeMs: number, dryRun: boolean): Promise<number> {
    const topic = this.#topic(name);
    const starts =
      beforeMs === Infinity
        ? Array.from(topic.queues, (queue) => queue?.endOffset ?? 0)
        : (await this.#startsAt(topic, beforeMs)).starts;
    if (dryRun) return this.#countBelow(topic, starts);
    const messages = await this.#trim(topic, starts);
    this.#options.purged(name);
    this.#options.logger.info({ topic: name, messages }, 'topic purged');
    return messages;
  }

  #topic(name: string): TopicRow {
    const topic = this.#options.tables.topics.get(name);
    if (topic === undefined) throw noTopic(name);
    return topic;
  }

  *#watchAll(): Steps<void> {
    for (const { key, value } of this.#options.tables.metadata.records('retention')) {
      if (value !== null) this.#checkWithin(key.slice('retention/'.length), 0);
      yield;
    }
  }

  #checkWithin(name: string, delayMs: number): void {
    const { leadership, clock } = this.#options;
    if (!leadership.serves) return;
    let item = this.#watched.get(name);
    if (item === undefined) this.#watched.set(name, (item = { name, heapIndex: -1, dueMs: 0 }));
    const dueMs = clock.monotonicMs() + delayMs;
    if (item.heapIndex < 0 || dueMs < item.dueMs) this.#alarm.set(item, dueMs);
  }

  async #work(): Promise<void> {
    const { clock, logger, leadership } = this.#options;
    this.#isWorking = true;
    for (const name of this.#due) {
      this.#due.delete(name);
      await this.#check(name).catch((error: unknown) => {
        this.#checkWithin(name, INTERVAL_MS);
        if (leadership.serves && this.#logLimiter.pass(clock.monotonicMs()) !== null)
          logger.warn(
            { topic: name, error: errorText(error) },
            'failed to enforce topic retention; will retry',
          );
      });
      await this.#pause();
    }
    this.#isWorking = false;
  }

  async #check(name: string): Promise<void> {
    const { tables, clock } = this.#options;
    const record = tables.metadata.row(`retention/${name}`);
    const { retentionMs, retentionBytes } = limitsOf(tables.metadata, name);
    if (retentionMs + retentionBytes === 0) return void this.#watched.delete(name);
    const topic = tables.topics.get(name);
    if (topic === undefined) return;
    const byAge =
      retentionMs === 0
        ? { starts: this.#sizes.starts(topic), oldestMs: Infinity }
        : await this.#startsAt(topic, clock.wallMs() - retentionMs);
    const starts =
      retentionBytes === 0
        ? byAge.starts
        : await runYielding(
            this.#sizes.startsWithin(topic, byAge.starts, retentionBytes),
            this.#pause,
          );
    const counting = await this.unread.commandsFor(topic, starts);
    // The limits changed in the meantime, which has scheduled another check.
    if (tables.metadata.row(`retention/${name}`) !== record) return;
    await this.#trim(topic, starts, counting);
    const leftMs = byAge.oldestMs + retentionMs - clock.wallMs();
    if (leftMs < Infinity)
      this.#checkWithin(name, Math.min(Math.max(leftMs + 1, INTERVAL_MS), SLEEP_MAX_MS));
  }

  /**
   * Each queue's first offset at or after `timeMs`, and the store time of the topic's oldest
   * message (Infinity if it has none).
   */
  async #startsAt(
    topic: TopicRow,
    timeMs: number,
  ): Promise<{ starts: readonly number[]; oldestMs: number }> {
    const { consumeQueues, log } = this.#options;
    const { name } = topic.config;
    const starts = this.#sizes.starts(topic);
    let oldestMs = Infinity;
    for (const [queueId, start] of starts.entries()) {
      if ((queueId + 1) % QUEUES_PER_TURN === 0) await this.#pause();
      const { count, positions, sizesBytes } = consumeQueues.read(name, queueId, start, 1);
      if (count === 0) continue;
      const record = await log.readRecord(positions[0]!, sizesBytes[0]!);
      const storedMs = record === null ? 0 : storedStoreTimestampMs(record);
      oldestMs = Math.min(oldestMs, storedMs);
      if (storedMs < timeMs)
        starts[queueId] = await offsetByTimestamp(this.#options, name, queueId, timeMs);
    }
    return { starts, oldestMs };
  }

  #countBelow(topic: TopicRow, starts: readonly number[]): number {
    return this.#sizes
      .starts(topic)
      .reduce((total, start, id) => total + Math.max(0, (starts[id] ?? 0) - start), 0);
  }

  /** @param first commands that precede the trim in its entry */
  async #trim(
    topic: TopicRow,
    startOffsets: readonly number[],
    first: readonly Command[] = [],
  ): Promise<number> {
    const { proposer, probe } = this.#options;
    // Also trim messages that this replica's log has already deleted: another replica may have
    // them.
    if (startOffsets.every((offset, id) => offset <= (topic.queues[id]?.startOffset ?? 0)))
      return 0;
    const messages = this.#countBelow(topic, startOffsets);
    const trim: Command = {
      kind: 'trim-topic',
      topic: topic.config.name,
      topicEpoch: topic.epoch,
      startOffsets,
    };
    const result = (await proposer.propose([...first, trim].map((command) => ({ command })))).at(
      -1,
    );
    if (isMqError(result)) throw result;
    probe.messagesTrimmed += messages;
    return messages;
  }
}
