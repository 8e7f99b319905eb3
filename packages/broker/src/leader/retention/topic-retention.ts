/*
 * Retention by the age and the size of each topic, and topic purge, on the leader.
 *
 * Invariants: retention only advances the start offsets of queues, through the replicated command
 * `trim-topic`; the archive then frees the space. A failed read trims nothing.
 *
 * Callers: the admin API, and `DiskRetention`, which decides the trims for disk space.
 */

import {
  errorText,
  type GroupMs,
  isMqError,
  LogRateLimiter,
  Slicer,
  PeriodicTask,
  type WallMs,
} from '@raftmq/base';
import { metadataEntry } from '@raftmq/broker-store/schema';
import { noTopic, topicLimits, type TopicLimits } from '@raftmq/protocol';
import { type Command } from '../../state/commands/index.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { offsetByTimestamp, type OffsetByTimeSource } from '../offsets/offset-by-time.js';
import { limitsOf } from '../metadata/retention-limits.js';
import { type AgePolicy } from './age-policy.js';
import { Rewinds } from './rewinds.js';
import { TopicSizes } from './topic-sizes.js';
import { UnreadCounter } from './unread-counter.js';
import { findWaiting } from './waiting-messages.js';
import { type LeaderContext } from '../common/context.js';

export interface TopicRetentionOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: OffsetByTimeSource['log'];
  readonly cluster: Pick<ClusterMetadata, 'put'>;
  readonly purged: (topic: string) => void;
  readonly agePolicy: () => AgePolicy;
}

/** New start offsets for a topic. */
export interface Trim {
  readonly topic: TopicRow;
  /** By queue id. */
  readonly starts: readonly number[];
  /** `unconsumed` needs start offsets from a scan of the consumers; see {@link Rewinds}. */
  readonly keeps: 'nothing' | 'waiting' | 'unconsumed';
  /** False once the limit that asked for the trim has changed. */
  readonly isCurrent?: () => boolean;
}

/** What the last checks of a topic found. It is dropped when the topic's limits change. */
interface Checked extends TopicLimits {
  /** The store time before which the topic has no message that may be trimmed. */
  cutoffMs: GroupMs;
  /** The sum of the end offsets at the last check of the size. */
  sizedCount: number;
  /** Whether the last trim by size displaced one by age, which therefore is next. */
  isAgeNext?: boolean;
}

const INTERVAL_MS = 2_000;
/** A topic is trimmed by age once in this fraction of its limit, and at least once an hour. */
const AGE_STEP_FRACTION = 1 / 100;
const AGE_STEP_MAX_MS = 3_600_000;
/** The trims that are proposed together, and so may be applied in one turn. */
const BATCH_TOPICS_MAX = 32;
const BATCH_QUEUES_MAX = 1_024;

/** Enforces the limits of every topic, and purges topics. */
export class TopicRetention {
  readonly unread: UnreadCounter;
  readonly rewinds: Rewinds;
  readonly #options: TopicRetentionOptions;
  readonly #sizes: TopicSizes;
  readonly #checked = new WeakMap<TopicRow, Checked>();
  readonly #logLimiter = new LogRateLimiter(60_000);
  /** Runs while this replica leads. */
  readonly task: PeriodicTask;
  #running: Promise<void> = Promise.resolve();

  constructor(options: TopicRetentionOptions) {
    const { tables, clock } = options;
    this.#options = options;
    this.unread = new UnreadCounter(options);
    this.rewinds = new Rewinds(tables);
    this.#sizes = new TopicSizes(options.consumeQueues);
    this.task = new PeriodicTask({
      clock,
      intervalMs: () => this.#intervalMs(),
      run: () => this.enforce(false),
    });
    tables.metadata.watchKind('retention', (name) => {
      const topic = tables.topics.get(name);
      if (topic !== undefined) this.#checked.delete(topic);
      this.task.wake(this.#intervalMs());
    });
  }

  /** @throws MqError TOPIC_NOT_FOUND */
  async storage(
    name: string,
  ): Promise<TopicLimits & { sizeBytes: number; sizeEstimated: boolean }> {
    const size = await new Slicer(this.#options.clock).run(this.#sizes.estimate(this.#topic(name)));
    return { ...size, ...limitsOf(this.#options.tables.metadata, name) };
  }

  /**
   * Sets a topic's retention limits for the whole cluster.
   * @throws MqError TOPIC_NOT_FOUND, BAD_REQUEST
   */
  async limit(name: string, limits: TopicLimits): Promise<void> {
    this.#topic(name);
    await this.#options.cluster.put(
      ...metadataEntry('retention', [name], topicLimits.checked(limits)),
    );
  }

  /**
   * Deletes the messages stored before `beforeMs`, a time as users see it; Infinity deletes all.
   * @returns the number of messages
   * @throws MqError TOPIC_NOT_FOUND, ARCHIVE_UNAVAILABLE
   */
  async purge(name: string, beforeMs: WallMs, dryRun: boolean): Promise<number> {
    const topic = this.#topic(name);
    const { tables, clock } = this.#options;
    const timeMs = tables.clock.corrections.toGroupMs(beforeMs);
    const starts =
      beforeMs === Infinity
        ? Array.from(topic.queues, (queue) => queue?.endOffset ?? 0)
        : await this.#startsAt(topic, timeMs, new Slicer(clock));
    if (dryRun) return this.#countBelow(topic, starts);
    const messages = await this.#trim(topic, starts);
    this.#options.purged(name);
    this.#options.logger.info({ topic: name, messages }, 'topic purged');
    return messages;
  }

  /**
   * Checks the limits of the topics, after the check that is running. Never rejects.
   * @param isRequested checks every topic, also outside `retentionHours`
   */
  enforce(isRequested: boolean): Promise<void> {
    return (this.#running = this.#running.then(() => this.#enforce(isRequested)));
  }

  /**
   * Proposes trims in batches, and counts the unread messages in them. A failure is only logged.
   * @returns the number of trimmed messages for each of `trims`
   */
  async trimAll(trims: readonly Trim[]): Promise<number[]> {
    const { tables, leadership, clock } = this.#options;
    const slicer = new Slicer(clock);
    const { term } = leadership.role;
    const leads = (): boolean => leadership.serves && leadership.role.term === term;
    const counts: number[] = [];
    for (const batch of batchesOf(trims)) {
      const waiting = batch.some(({ keeps }) => keeps === 'waiting')
        ? await slicer.run(findWaiting(tables, this.#options.agePolicy().waitingSinceMs))
        : null;
      const proposals = batch.map(async ({ topic, starts: wanted, keeps, isCurrent }) => {
        const { name } = topic.config;
        const kept = keeps === 'waiting' ? waiting?.get(name) : undefined;
        const starts =
          keeps === 'unconsumed'
            ? this.rewinds.limit(name, wanted)
            : wanted.map((offset, id) => Math.min(offset, kept?.[id] ?? Infinity));
        try {
          // Nothing is awaited between the look at the rewinds and the proposal.
          const first = keeps === 'unconsumed' ? [] : await this.unread.commandsFor(topic, starts);
          if (leads() && isCurrent?.() !== false) return await this.#trim(topic, starts, first);
          this.#checked.delete(topic);
        } catch (error) {
          this.#failed(topic, error);
        }
        return 0;
      });
      counts.push(...(await Promise.all(proposals)));
      if (slicer.isDue) await slicer.pause();
    }
    return counts;
  }

  /** Reports that a topic could not be trimmed. The next check tries again. */
  #failed(topic: TopicRow, error: unknown): void {
    const { clock, logger, leadership } = this.#options;
    this.#checked.delete(topic);
    if (leadership.serves && this.#logLimiter.pass(clock.monotonicMs()) !== null)
      logger.warn(
        { topic: topic.config.name, error: errorText(error) },
        'failed to enforce topic retention; will retry',
      );
  }

  #topic(name: string): TopicRow {
    const topic = this.#options.tables.topics.get(name);
    if (topic === undefined) throw noTopic(name);
    return topic;
  }

  /** Infinity while no topic has a limit. */
  #intervalMs(): number {
    const [limited] = this.#options.tables.metadata.records('retention');
    const hasLimit = limited !== undefined || this.#options.agePolicy().defaultMs < Infinity;
    return hasLimit ? INTERVAL_MS : Infinity;
  }

  async #enforce(isRequested: boolean): Promise<void> {
    const { tables, leadership, clock } = this.#options;
    const policy = this.#options.agePolicy();
    const slicer = new Slicer(clock);
    const trims: Trim[] = [];
    for (const topic of tables.topics.values()) {
      if (slicer.isDue) await slicer.pause();
      if (!leadership.serves) break;
      const checked = this.#checkedOf(topic);
      const cutoffMs = dueCutoffMs(checked, policy, isRequested);
      if (cutoffMs === null && checked.retentionBytes === 0) continue;
      try {
        trims.push(...(await this.#check(topic, cutoffMs, policy, slicer)));
      } catch (error) {
        this.#failed(topic, error);
      }
    }
    await this.trimAll(trims);
  }

  #checkedOf(topic: TopicRow): Checked {
    let checked = this.#checked.get(topic);
    if (checked === undefined) {
      const limits = limitsOf(this.#options.tables.metadata, topic.config.name);
      this.#checked.set(topic, (checked = { ...limits, cutoffMs: 0, sizedCount: 0 }));
    }
    return checked;
  }

  async #check(
    topic: TopicRow,
    cutoffMs: GroupMs | null,
    { defaultMs }: AgePolicy,
    slicer: Slicer,
  ): Promise<Trim[]> {
    const checked = this.#checkedOf(topic);
    const { retentionMs, retentionBytes, isAgeNext } = checked;
    checked.isAgeNext = false;
    const isCurrent = (): boolean =>
      this.#checked.get(topic) === checked && this.#options.agePolicy().defaultMs === defaultMs;
    if (cutoffMs !== null) checked.cutoffMs = cutoffMs;
    const byAge = cutoffMs === null ? [] : await this.#startsAt(topic, cutoffMs, slicer);
    const keeps = retentionMs > 0 && retentionMs <= defaultMs ? 'nothing' : 'waiting';
    const count = topic.queues.reduce((total, queue) => total + (queue?.endOffset ?? 0), 0);
    if (retentionBytes > 0 && count !== checked.sizedCount && isAgeNext !== true) {
      checked.sizedCount = count;
      const kept = this.#sizes.starts(topic);
      const bySize = await slicer.run(this.#sizes.startsWithin(topic, kept, retentionBytes));
      // Both limits cut the topic at one position, so one of them includes the other.
      const isStricter = keeps === 'waiting' || bySize.some((at, id) => at > (byAge[id] ?? 0));
      if (isStricter && advances(topic, bySize)) {
        checked.isAgeNext = byAge.some((at, id) => at > (bySize[id] ?? 0));
        if (advances(topic, byAge)) checked.cutoffMs = 0;
        return [{ topic, starts: bySize, keeps: 'nothing', isCurrent }];
      }
    }
    return advances(topic, byAge) ? [{ topic, starts: byAge, keeps, isCurrent }] : [];
  }

  /** Each queue's first offset at or after `timeMs`. */
  async #startsAt(topic: TopicRow, timeMs: GroupMs, slicer: Slicer): Promise<number[]> {
    const starts = this.#sizes.starts(topic);
    for (const [queueId, start] of starts.entries()) {
      if (slicer.isDue) await slicer.pause();
      if (start < (topic.queues[queueId]?.endOffset ?? 0))
        starts[queueId] = await offsetByTimestamp(
          this.#options,
          topic.config.name,
          queueId,
          timeMs,
        );
    }
    return starts;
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
    if (!advances(topic, startOffsets)) return 0;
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

/** The store time before which a topic is to be trimmed now; null if that is not due. */
function dueCutoffMs(checked: Checked, policy: AgePolicy, isRequested: boolean): GroupMs | null {
  if (checked.retentionMs === 0 && !policy.isDue && !isRequested) return null;
  const ageMs = checked.retentionMs || policy.defaultMs;
  const cutoffMs = policy.cutoffMs(ageMs);
  const stepMs = isRequested ? 0 : Math.min(ageMs * AGE_STEP_FRACTION, AGE_STEP_MAX_MS);
  return cutoffMs > policy.oldestMs && cutoffMs >= checked.cutoffMs + stepMs ? cutoffMs : null;
}

function advances({ queues }: TopicRow, starts: readonly number[]): boolean {
  return starts.some((offset, id) => offset > (queues[id]?.startOffset ?? 0));
}

function* batchesOf(trims: readonly Trim[]): Iterable<Trim[]> {
  let batch: Trim[] = [];
  let queues = 0;
  for (const trim of trims) {
    // The count of a lite parent topic takes the steps of a whole turn on its own.
    queues += trim.topic.config.type === 'LITE' ? BATCH_QUEUES_MAX : trim.starts.length;
    if (batch.push(trim) < BATCH_TOPICS_MAX && queues < BATCH_QUEUES_MAX) continue;
    yield batch;
    [batch, queues] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}
