/*
 * Retention: which messages are deleted, and which sends are refused for lack of space.
 *
 * - topic-retention.ts: trims by age and by the limits of a topic, and proposes all trims
 * - disk-policy.ts: decides the trims and refusals for disk usage and `retentionBytes`
 * - disk-levels.ts: every threshold of disk usage
 * - group-disks.ts, group-limits.ts, remote-readers.ts, retained-messages.ts, topic-usage.ts: its facts
 *
 * This file is the loop that gathers the facts and carries out the plan. It runs on every replica,
 * which predicts when its own disk will be full. Only the leader trims and refuses.
 *
 * Callers: the node, which starts the loop; the findings and metrics, which report.
 */

import {
  counter,
  errorText,
  gauge,
  LogRateLimiter,
  Slicer,
  type CancelTimer,
  type Clock,
  type Logger,
  type ProbedMetric,
  type Steps,
  type GroupMs,
} from '@raftmq/base';
import { type ArchiveFiles, type CommitLog } from '@raftmq/broker-store';
import { type RoleStatus } from '@raftmq/raft';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { limitsOf } from '../metadata/retention-limits.js';
import { type AgePolicy } from './age-policy.js';
import { DiskForecast } from './disk-forecast.js';
import { backlogPercent, capacityBytes, isAbove, isFilledByOthers } from './disk-levels.js';
import { type DiskOutlook, type Holder } from './disk-outlook.js';
import {
  planRetention,
  type Oldest,
  type RetentionFacts,
  type RetentionPlan,
} from './disk-policy.js';
import { keepsHistory, largestHolders, oldestTrims, segmentTrims, totalOf } from './disk-trims.js';
import { type GroupDisks } from './group-disks.js';
import { type GroupLimits } from './group-limits.js';
import { type RemoteReaders } from './remote-readers.js';
import { findRetained, type RetainedTopic } from './retained-messages.js';
import { type TopicRetention, type Trim } from './topic-retention.js';
import { type TopicUsage, type UsageMeter } from './topic-usage.js';
import { findWaiting, type Waiting } from './waiting-messages.js';

interface DiskRetentionOptions {
  readonly state: Pick<BrokerStateMachine, 'tables' | 'appliedIndex' | 'filling'>;
  readonly messaging: {
    readonly retention: TopicRetention;
    readonly queues: ReadableQueues;
    readonly role: RoleStatus;
  };
  readonly log: Pick<CommitLog, 'firstPosition' | 'endPosition' | 'oldestSegment'>;
  /** The ConsumeQueues, without the archive. */
  readonly logQueues: ReadableQueues;
  readonly archive: Pick<ArchiveFiles, 'version'>;
  readonly archiver: { readonly lacksSpace: boolean };
  readonly meter: Pick<UsageMeter, 'measure'>;
  readonly hasBucket: () => boolean;
  readonly disks: Pick<GroupDisks, 'own' | 'all' | 'blame'>;
  readonly remoteReaders: Pick<RemoteReaders, 'refresh' | 'unreachable' | 'positions'>;
  readonly limits: Pick<GroupLimits, 'current' | 'unrecorded'>;
  /** Has the leader record this replica's settings, unless it has done so. */
  readonly reportLimits: () => void;
  readonly agePolicy: () => AgePolicy;
  readonly clock: Clock;
  readonly logger: Logger;
}

const INTERVAL_MS = 2_000;
/** The interval while the log lacks the settings of this replica. */
const REPORT_INTERVAL_MS = 200;
/** A short disk that has grown by this fraction since the last scan is scanned without delay. */
const URGENT_GROWTH_FRACTION = 1 / 100;
const FORECAST_INTERVAL_MS = 5_000;
/** A scan that may trim waits this many times the duration of the last scan. */
const TRIM_SCAN_PAUSE = 10;
/** The same for any other scan. */
const SCAN_PAUSE = 100;
const LOSS_REPORT_MS = 3_600_000;
const NAMES_MAX = 5;

/** Keeps the disks from filling, and reports what prevents that. */
export class DiskRetention {
  readonly #options: DiskRetentionOptions;
  readonly #forecast = new DiskForecast();
  readonly #logLimiter = new LogRateLimiter(60_000);
  /** When unconsumed messages of a topic were last deleted. */
  readonly #lostAtMs = new Map<string, number>();
  #lossCount = 0;
  #holders: readonly Holder[] = [];
  #largest: Holder | null = null;
  #unreachable: readonly string[] = [];
  #scan = { endedAtMs: -Infinity, tookMs: 0, appliedIndex: -1, keptBytes: 0 };
  /** The sizes from the last scan of all topics, and what they depend on apart from the consumers. */
  #measured = { version: '', usages: [] as readonly TopicUsage[] };
  /** The lowest usage of the fullest disk since the last scan, from 0 to 1. */
  #lowestFraction = 0;
  #cancel: CancelTimer | null = null;
  #running: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(options: DiskRetentionOptions) {
    this.#options = options;
  }

  start(): void {
    this.#cancel?.();
    if (this.#isClosed) return;
    const { limits, clock } = this.#options;
    const delayMs = limits.unrecorded === null ? INTERVAL_MS : REPORT_INTERVAL_MS;
    this.#cancel = clock.setTimer(delayMs, () => void this.#run(false));
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  /** Enforces all limits now, also outside `retentionHours`. Never rejects. */
  async runNow(): Promise<void> {
    await this.#run(true);
    await this.#options.messaging.retention.enforce(true);
  }

  /** Call it after each check of this disk, and each report of another. */
  diskChecked(): void {
    const fraction = this.#fullestFraction;
    this.#lowestFraction = Math.min(this.#lowestFraction, fraction);
    const hasGrown = fraction - this.#lowestFraction >= URGENT_GROWTH_FRACTION;
    if (hasGrown && this.#cancel !== null && this.#isPressed) void this.#run(true);
  }

  get outlook(): DiskOutlook {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [topic, atMs] of this.#lostAtMs)
      if (nowMs - atMs > LOSS_REPORT_MS) this.#lostAtMs.delete(topic);
    return {
      holders: this.#holders,
      unreachable: this.#unreachable,
      fullInMs: this.#fullInMs(),
      largest: this.#largest,
      lostTopics: [...this.#lostAtMs.keys()].sort().slice(0, NAMES_MAX),
      isFilledByOthers: isFilledByOthers(this.#options.disks.own),
    };
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_disk_held',
        '1 while unconsumed messages or an unreachable broker group keep a disk above retentionDiskPercent.',
        () => (this.#holders.length + this.#unreachable.length > 0 ? 1 : 0),
      ),
      gauge(
        'raftmq_disk_full_in_seconds',
        'Predicted time until sends are refused or unconsumed messages are deleted. +Inf beyond 24 hours.',
        () => (this.#fullInMs() ?? Infinity) / 1_000,
      ),
      counter(
        'raftmq_disk_unconsumed_deletions_total',
        'Times that unconsumed messages were deleted to free disk space (diskRetention=all).',
        () => this.#lossCount,
      ),
    ];
  }

  #run(isUrgent: boolean): Promise<void> {
    const { clock, logger } = this.#options;
    this.#cancel?.();
    this.#cancel = null;
    return (this.#running = this.#running.then(async () => {
      try {
        if (!this.#isClosed) await this.#pass(isUrgent);
      } catch (error) {
        if (!this.#isClosed && this.#logLimiter.pass(clock.monotonicMs()) !== null)
          logger.warn({ error: errorText(error) }, 'failed to enforce retention; will retry');
      }
      this.start();
    }));
  }

  async #pass(isUrgent: boolean): Promise<void> {
    const { state, reportLimits, remoteReaders, messaging, clock } = this.#options;
    const { waitingSinceMs } = this.#options.agePolicy();
    reportLimits();
    this.#lowestFraction = this.#fullestFraction;
    const isPressed = this.#isPressed;
    await remoteReaders.refresh(isPressed);
    const { appliedIndex } = state;
    messaging.retention.rewinds.forgetThrough(appliedIndex);
    if (!isPressed) this.#report({ holders: [], refused: [] }, []);
    const mayTrim = isPressed || this.#mayExceedSize;
    const { endedAtMs, tookMs } = this.#scan;
    const pauseMs = mayTrim
      ? tookMs * TRIM_SCAN_PAUSE
      : Math.max(FORECAST_INTERVAL_MS, tookMs * SCAN_PAUSE);
    const startedAtMs = clock.monotonicMs();
    if (state.filling || (!isUrgent && startedAtMs - endedAtMs < pauseMs)) return;
    const basis = this.#basis;
    const isStale = mayTrim || appliedIndex !== this.#scan.appliedIndex;
    const topics = isStale ? await this.#scanTopics(mayTrim) : [];
    const nowMs = clock.monotonicMs();
    Object.assign(this.#scan, { endedAtMs: nowMs, tookMs: nowMs - startedAtMs, appliedIndex });
    this.#forecast.add(startedAtMs, this.#scan.keptBytes);
    if (!mayTrim) return;
    const facts = await this.#facts(topics, waitingSinceMs, isPressed);
    const plan = await this.#sliced(planRetention(facts));
    const waits = isPressed && facts.limits.diskRetention !== 'off';
    this.#report(plan, waits ? remoteReaders.unreachable : []);
    await this.#carryOut(plan, facts, basis);
  }

  /** @param isComplete false measures only the topics with a backlog */
  async #scanTopics(isComplete: boolean): Promise<readonly TopicUsage[]> {
    const { state, messaging, remoteReaders, disks, limits } = this.#options;
    const positions = remoteReaders.positions();
    const all = await this.#sliced(findRetained(state.tables, messaging.queues, positions));
    const topics = all.filter((one) => isComplete || one.hasBacklog);
    const usages = await this.#sliced(this.#measure(topics));
    const [largest] = largestHolders(usages, disks.own);
    this.#largest = largest === undefined ? null : holderOf(largest);
    this.#scan.keptBytes =
      limits.current.diskRetention === 'off'
        ? disks.own.storeBytes
        : totalOf(usages, (one) => one.backlogBytes);
    return usages;
  }

  /** Measures only after a change, so that an idle pass does not read the archive. */
  *#measure(topics: readonly RetainedTopic[]): Steps<readonly TopicUsage[]> {
    const { state, archive, meter } = this.#options;
    const version = `${state.appliedIndex} ${archive.version}`;
    const known = this.#measured.version === version ? this.#measured.usages : [];
    const reused: TopicUsage[] = [];
    for (const [i, retained] of topics.entries()) {
      const before = known[i];
      if (before?.topic !== retained.topic) break;
      if (retained.consumedEnds.some((end, id) => end !== before.consumedEnds[id])) break;
      reused.push({ ...before, ...retained });
      yield;
    }
    const usages = reused.length === topics.length ? reused : yield* meter.measure(topics);
    this.#measured = { version, usages };
    return usages;
  }

  /** @param hasAsked whether this pass has asked the other broker groups for their consumers */
  async #facts(
    topics: readonly TopicUsage[],
    waitingSinceMs: GroupMs,
    hasAsked: boolean,
  ): Promise<RetentionFacts> {
    const { state, log, disks, archiver, remoteReaders, hasBucket } = this.#options;
    const limits = this.#options.limits.current;
    const waiting: Waiting =
      limits.retentionBytes === 0
        ? new Map()
        : await this.#sliced(findWaiting(state.tables, waitingSinceMs));
    const { oldestSegment } = log;
    const isArchived = oldestSegment.end <= state.tables.archive.catalog.endPosition;
    return {
      disks: disks.all,
      topics,
      knowsReaders: hasAsked && remoteReaders.unreachable.length === 0,
      waiting,
      limits,
      hasBucket: hasBucket(),
      logBytes: log.endPosition - log.firstPosition,
      blockedSegment: archiver.lacksSpace && !isArchived ? oldestSegment : null,
    };
  }

  async #carryOut(plan: RetentionPlan, facts: RetentionFacts, basis: string): Promise<void> {
    const { logQueues, messaging } = this.#options;
    const { segment, consumed, unconsumed, oversize } = plan;
    const trim = (trims: readonly Trim[]): Promise<Trim[]> =>
      this.#trim(trims, facts.topics, basis);
    const trimOldest = ({ topics, sizeBytes }: Oldest, waiting: Waiting | null): Promise<Trim[]> =>
      this.#sliced(oldestTrims(messaging.queues, topics, sizeBytes, waiting)).then(trim);
    if (segment !== null) {
      const steps = segmentTrims(logQueues, facts.topics, segment.endPosition, segment);
      const emptied = await trim(await this.#sliced(steps));
      this.#noteLoss(emptied.filter(({ keeps }) => keeps === 'nothing'));
      if (emptied.length > 0) return;
    }
    const freed = await trim(consumed);
    if (unconsumed !== null) this.#noteLoss(await trimOldest(unconsumed, null));
    else if (freed.length === 0 && oversize !== null) await trimOldest(oversize, facts.waiting);
  }

  /** @returns the trims that have deleted messages */
  async #trim(
    wanted: readonly Trim[],
    usages: readonly TopicUsage[],
    basis: string,
  ): Promise<Trim[]> {
    const { messaging, state } = this.#options;
    const agesMs = new Map(usages.map((one) => [one.topic, one.retentionMs]));
    const trims = wanted.map((trim) => ({
      ...trim,
      isCurrent: (): boolean =>
        this.#basis === basis &&
        limitsOf(state.tables.metadata, trim.topic.config.name).retentionMs ===
          agesMs.get(trim.topic),
    }));
    const counts = await messaging.retention.trimAll(trims);
    return trims.filter((_, i) => counts[i]! > 0);
  }

  #report(
    { holders, refused }: Pick<RetentionPlan, 'holders' | 'refused'>,
    unreachable: readonly string[],
  ): void {
    const { disks, limits, logger } = this.#options;
    if (unreachable.length > this.#unreachable.length)
      logger.warn({ unreachable }, 'retention frees no disk space until broker groups respond');
    const named = holders.slice(0, NAMES_MAX).map(holderOf);
    if (named.length > 0 && this.#holders.length === 0)
      logger.warn(
        {
          holders: named,
          atLimit: limits.current.diskRetention === 'all' ? 'delete them' : 'refuse sends',
        },
        'unconsumed messages keep retention from freeing disk space',
      );
    this.#unreachable = unreachable;
    this.#holders = named;
    disks.blame(refused.map(holderOf), unreachable);
  }

  #noteLoss(lost: readonly Pick<Trim, 'topic'>[]): void {
    if (lost.length === 0) return;
    const { clock, logger } = this.#options;
    const topics = lost.slice(0, NAMES_MAX).map(({ topic }) => topic.config.name);
    for (const topic of topics) this.#lostAtMs.set(topic, clock.monotonicMs());
    this.#lossCount++;
    logger.error(
      { topics, count: lost.length },
      'unconsumed messages deleted to free disk space, because diskRetention is "all"',
    );
  }

  /** Only what retention may not delete fills the disk. */
  #fullInMs(): number | null {
    const { state, limits, disks } = this.#options;
    const { retentionMs, retentionBytes } = limits.current;
    const ownMs = limitsOf(state.tables.metadata, this.#largest?.topic ?? '').retentionMs;
    const fullBytes = capacityBytes(disks.own, backlogPercent(disks.own));
    const limitBytes = Math.min(
      this.#forecast.bytesPerMs * Math.max(ownMs, retentionMs),
      ownMs > retentionMs ? Infinity : retentionBytes || Infinity,
    );
    return limitBytes < fullBytes ? null : this.#forecast.reachesInMs(fullBytes);
  }

  #sliced<T>(steps: Steps<T>): Promise<T> {
    return new Slicer(this.#options.clock).run(steps);
  }

  /** The term and the settings. A trim is dropped if they have changed since its scan. */
  get #basis(): string {
    const { messaging, limits } = this.#options;
    return JSON.stringify([messaging.role.term, limits.current]);
  }

  /** Whether this replica has to free disk space. */
  get #isPressed(): boolean {
    const { messaging, disks } = this.#options;
    return messaging.role.writable && disks.all.some((one) => isAbove(one, one.cleanupPercent));
  }

  get #mayExceedSize(): boolean {
    const { state, log, messaging, limits } = this.#options;
    const rangeBytes = log.endPosition - state.tables.archive.catalog.startPosition;
    return messaging.role.writable && rangeBytes > (limits.current.retentionBytes || Infinity);
  }

  get #fullestFraction(): number {
    return Math.max(...this.#options.disks.all.map((one) => one.usedBytes / (one.totalBytes || 1)));
  }
}

/** Names the consumer groups that are at least half as far behind as the slowest. */
function holderOf(one: TopicUsage): Holder {
  const lags = [...one.lags].sort(([, a], [, b]) => b - a).slice(0, NAMES_MAX);
  return {
    topic: one.topic.config.name,
    groups: lags.flatMap(([group, lag]) => (lag * 2 >= lags[0]![1] ? group : [])).sort(),
    isHistory: keepsHistory(one) && one.backlogBytes * 2 < one.localBytes,
  };
}
