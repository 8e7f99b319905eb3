/*
 * Retention by the broker's settings. The leader trims topics for `retentionBytes` and for the fullest
 * disk of its broker group, and names the topics whose backlog fills that disk. Every replica predicts
 * when its own disk will be full.
 *
 * Invariants: disk usage trims an unconsumed message only with `diskRetention=all`. Trimmed messages
 * count as freed, although the archive frees their space later.
 *
 * Callers: the node, which runs the loop; the findings and metrics, which report.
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
} from '@raftmq/base';
import { type ArchiveReader, type CommitLog } from '@raftmq/broker-store';
import { type BrokerSettings } from '../config/settings.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { limitsOf } from '../leader/metadata/retention-limits.js';
import { type AgePolicy, type Trim } from '../leader/retention/topic-retention.js';
import { findWaiting } from '../leader/retention/waiting-messages.js';
import { type BrokerStateMachine } from '../state/state-machine.js';
import { type ReadableQueues } from '../state/trimmed-queues.js';
import { type DiskOutlook, type Holder } from './health/disk-findings.js';
import { DiskForecast } from '../leader/retention/disk-forecast.js';
import {
  BACKLOG_MARGIN_PERCENT,
  backlogPercent,
  capacityBytes,
  isAbove,
  isFilledByOthers,
  isShort,
  smallStoreBytes,
  type DiskSpace,
} from '../leader/retention/disk-levels.js';
import {
  consumedTrims,
  heldBytes,
  isRefusable,
  keepsHistory,
  largestHolders,
  oldestTrims,
  segmentTrims,
  totalOf,
} from '../leader/retention/disk-trims.js';
import { type GroupDisks } from './group-disks.js';
import { type GroupRetention } from './group-retention.js';
import { type RemoteReaders } from './remote-readers.js';
import { findRetained, type RetainedTopic } from '../leader/retention/retained-messages.js';
import { RetentionGuard } from '../leader/retention/retention-guard.js';
import { UsageMeter, type TopicUsage } from '../leader/retention/topic-usage.js';

interface DiskRetentionOptions {
  readonly state: Pick<BrokerStateMachine, 'tables' | 'appliedIndex' | 'filling'>;
  readonly messaging: Pick<MessagingService, 'retention' | 'queues' | 'role'>;
  readonly log: Pick<
    CommitLog,
    'firstPosition' | 'endPosition' | 'oldestSegment' | 'lastStoreTimestampMs'
  >;
  /** The ConsumeQueues, without the archive. */
  readonly logQueues: ReadableQueues;
  readonly archive: Pick<ArchiveReader, 'extents'>;
  readonly hasBucket: () => boolean;
  readonly disks: Pick<GroupDisks, 'own' | 'all' | 'blame'>;
  readonly remoteReaders: Pick<RemoteReaders, 'refresh' | 'unreachable' | 'positions'>;
  readonly group: Pick<GroupRetention, 'refresh' | 'limits' | 'diskRetention'>;
  /** May change at any time. */
  readonly settings: Pick<BrokerSettings, 'retentionHours'>;
  readonly clock: Clock;
  readonly groupClock: Pick<Clock, 'wallMs'>;
  readonly logger: Logger;
}

const INTERVAL_MS = 2_000;
/** A short disk that has grown by this share since the last scan is scanned without delay. */
const URGENT_GROWTH_SHARE = 1 / 100;
const FORECAST_INTERVAL_MS = 5_000;
/** A scan waits this many times the duration of the last scan: if it may trim, and otherwise. */
const [TRIM_SCAN_PAUSE, SCAN_PAUSE] = [10, 100];
/** A trim frees this share of the disk more than is needed, so that trims are rare. */
const TRIM_STEP_SHARE = 1 / 50;
/** The minimum time that a message is kept after its redelivery is due. */
const WAITING_MIN_MS = 3_600_000;
const LOSS_REPORT_MS = 3_600_000;
const NAMES_MAX = 5;

/** Keeps the disks from filling, and reports what prevents that. */
export class DiskRetention {
  readonly meter: UsageMeter;
  /** The node sets it. */
  archiverLacksSpace = (): boolean => false;
  readonly #options: DiskRetentionOptions;
  readonly #guard: RetentionGuard;
  readonly #forecast = new DiskForecast();
  readonly #logLimiter = new LogRateLimiter(60_000);
  /** When unconsumed messages of a topic were last deleted. */
  readonly #lostAtMs = new Map<string, number>();
  #lossCount = 0;
  #holders: readonly Holder[] = [];
  #largest: Holder | null = null;
  #unreachable: readonly string[] = [];
  #scan = { endedAtMs: -Infinity, tookMs: 0, appliedIndex: -1, keptBytes: 0 };
  /** The lowest usage of the fullest disk since the last scan, from 0 to 1. */
  #lowestShare = 0;
  #knowsLimits = false;
  #cancel: CancelTimer | null = null;
  #running: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(options: DiskRetentionOptions) {
    const { state, log, logQueues, archive, messaging, clock } = options;
    this.#options = options;
    this.#guard = new RetentionGuard(log.lastStoreTimestampMs, clock);
    this.meter = new UsageMeter(state.tables, logQueues, archive);
    messaging.retention.policy = (): AgePolicy | null =>
      this.#knowsLimits ? this.#policy() : null;
  }

  start(): void {
    this.#cancel?.();
    if (this.#isClosed) return;
    this.#cancel = this.#options.clock.setTimer(INTERVAL_MS, () => void this.#run(false));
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
    const share = this.#fullestShare;
    this.#lowestShare = Math.min(this.#lowestShare, share);
    const hasGrown = share - this.#lowestShare >= URGENT_GROWTH_SHARE;
    if (hasGrown && this.#cancel !== null && this.#isPressed) void this.#run(true);
  }

  /** Whether the disk of any replica is so full that the log should be archived early. */
  isDiskShort(): boolean {
    return this.#options.disks.all.some(isShort);
  }

  /** The size of the smallest disk among this one and those short of space; Infinity if unknown. */
  get smallestDiskBytes(): number {
    return Math.min(...this.#options.disks.all.map(({ totalBytes }) => totalBytes || Infinity));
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

  #policy(): AgePolicy {
    const { state, log, group, disks, settings, clock, groupClock } = this.#options;
    const { activeTimeMs, cutoffMs } = this.#guard.read(groupClock.wallMs());
    const { retentionMs } = group.limits;
    const hours = settings.retentionHours;
    return {
      defaultMs: Math.min(retentionMs, Number.MAX_SAFE_INTEGER),
      isDue:
        hours === '' ||
        hours.split(';').map(Number).includes(new Date(clock.wallMs()).getHours()) ||
        disks.all.some((one) => one.storeBytes >= capacityBytes(one, one.cleanupPercent)),
      oldestMs:
        state.tables.archive.catalog.files[0]?.fromMs ?? log.oldestSegment.firstStoreTimestampMs,
      waitingSinceMs: activeTimeMs - Math.max(retentionMs, WAITING_MIN_MS),
      cutoffMs,
    };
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
    const { state, group, remoteReaders, messaging, clock, groupClock } = this.#options;
    this.#guard.read(groupClock.wallMs());
    this.#lowestShare = this.#fullestShare;
    const isPressed = this.#isPressed;
    await group.refresh();
    this.#knowsLimits = true;
    await remoteReaders.refresh(isPressed);
    const { appliedIndex } = state;
    messaging.retention.rewinds.forgetThrough(appliedIndex);
    if (!isPressed) this.#report([], [], false);
    const mayTrim = isPressed || this.#mayExceedSize;
    const { endedAtMs, tookMs } = this.#scan;
    const pauseMs = mayTrim
      ? tookMs * TRIM_SCAN_PAUSE
      : Math.max(FORECAST_INTERVAL_MS, tookMs * SCAN_PAUSE);
    const startedAtMs = clock.monotonicMs();
    if (state.filling || (!isUrgent && startedAtMs - endedAtMs < pauseMs)) return;
    const basis = this.#basis;
    const isStale = mayTrim || appliedIndex !== this.#scan.appliedIndex;
    const usages = isStale ? await this.#scanTopics(mayTrim) : [];
    const nowMs = clock.monotonicMs();
    Object.assign(this.#scan, { endedAtMs: nowMs, tookMs: nowMs - startedAtMs, appliedIndex });
    this.#forecast.add(startedAtMs, this.#scan.keptBytes);
    if (!mayTrim) return;
    const isTrimmed = isPressed && (await this.#freeSpace(usages, basis));
    if (!isTrimmed) await this.#limitSize(usages, basis);
  }

  /** @param isComplete false measures only the topics with a backlog */
  async #scanTopics(isComplete: boolean): Promise<TopicUsage[]> {
    const { disks, group } = this.#options;
    const topics = (await this.#retained()).filter((one) => isComplete || one.hasBacklog);
    const usages = await this.#sliced(this.meter.measure(topics));
    const [largest] = largestHolders(usages, disks.own);
    this.#largest = largest === undefined ? null : holderOf(largest);
    this.#scan.keptBytes =
      group.diskRetention === 'off'
        ? disks.own.storeBytes
        : totalOf(usages, (one) => one.backlogBytes);
    return usages;
  }

  /** @returns whether it has trimmed, so that `usages` are outdated */
  async #freeSpace(usages: readonly TopicUsage[], basis: string): Promise<boolean> {
    const { group, hasBucket, messaging } = this.#options;
    const { diskRetention } = group;
    const totalHeldBytes = totalOf(usages, heldBytes);
    const held = this.#excess(totalHeldBytes, (one) => one.cleanupPercent);
    const holders = held === null ? [] : largestHolders(usages, held.space);
    const refused = holders.filter(
      (one) => diskRetention !== 'all' && isRefusable(one, held!.space),
    );
    this.#report(holders, refused, true);
    if (diskRetention === 'off') return false;
    if (diskRetention === 'all' && (await this.#emptySegment(usages, basis))) return true;
    const localBytes = totalOf(usages, (one) => one.localBytes);
    const forced = diskRetention === 'all' ? this.#excess(localBytes, backlogPercent) : null;
    // With a bucket, uploads get the time to free the space.
    const excess = this.#excess(localBytes, (one) =>
      Math.max(one.cleanupPercent, hasBucket() ? backlogPercent(one) - BACKLOG_MARGIN_PERCENT : 0),
    );
    const wanted = this.#unreachable.length > 0 ? forced : excess;
    if (wanted === null) return false;
    const steps = consumedTrims(usages, wanted.sizeBytes, smallStoreBytes(wanted.space));
    const trimmed = await this.#trim(steps, usages, basis);
    const lost = forced && this.#excess(totalHeldBytes, backlogPercent);
    if (lost === null) return trimmed.length > 0;
    this.#noteLoss(
      await this.#trim(oldestTrims(messaging.queues, holders, lost.sizeBytes, null), usages, basis),
    );
    return true;
  }

  /** Trims the oldest segment if it can be neither archived nor, with live messages, deleted. */
  async #emptySegment(usages: readonly TopicUsage[], basis: string): Promise<boolean> {
    const { state, log, logQueues, disks } = this.#options;
    const { own } = disks;
    const { start, end } = log.oldestSegment;
    // A trim also deletes all older messages, so it is the last resort.
    const spaceBytes = capacityBytes(own, 100) - (log.endPosition - log.firstPosition);
    const isStuck =
      this.archiverLacksSpace() &&
      end > state.tables.archive.catalog.endPosition &&
      end - start > spaceBytes;
    if (!isStuck || !isAbove(own, backlogPercent(own)) || isFilledByOthers(own)) return false;
    const steps = segmentTrims(logQueues, usages, end, {
      keptBytes: smallStoreBytes(own),
      spaceBytes,
    });
    const trimmed = await this.#trim(steps, usages, basis);
    this.#noteLoss(trimmed.filter(({ keeps }) => keeps === 'nothing'));
    return trimmed.length > 0;
  }

  /** Topics whose own age limit is above the default are exempt from `retentionBytes`. */
  async #limitSize(usages: readonly TopicUsage[], basis: string): Promise<void> {
    const { state, group, messaging } = this.#options;
    const { retentionMs, retentionBytes } = group.limits;
    if (retentionBytes === 0) return;
    const waiting = await this.#sliced(findWaiting(state.tables, this.#policy().waitingSinceMs));
    const limited = usages.filter((one) => one.retentionMs <= retentionMs);
    // What a waiting message holds must not push the newer messages of other topics out.
    const freeBytes = ({ topic, sizeBytes }: TopicUsage): number => {
      const offsets = waiting.get(topic.config.name) ?? [];
      const counts = Array.from(topic.queues, (one) => (one ? one.endOffset - one.startOffset : 0));
      const free = counts.filter(
        (_, id) => (offsets[id] ?? Infinity) > (topic.queues[id]?.startOffset ?? 0),
      );
      return (sizeBytes * totalOf(free, Number)) / (totalOf(counts, Number) || 1);
    };
    const sizesBytes = await new Slicer(this.#options.clock).map(limited, freeBytes);
    const excessBytes = totalOf(sizesBytes, Number) - retentionBytes;
    if (excessBytes > 0)
      await this.#trim(oldestTrims(messaging.queues, limited, excessBytes, waiting), usages, basis);
  }

  /** @returns the trims that have deleted messages */
  async #trim(steps: Steps<Trim[]>, usages: readonly TopicUsage[], basis: string): Promise<Trim[]> {
    const { messaging, state } = this.#options;
    const agesMs = new Map(usages.map((one) => [one.topic, one.retentionMs]));
    const trims = (await this.#sliced(steps)).map((trim) => ({
      ...trim,
      isCurrent: (): boolean =>
        this.#basis === basis &&
        limitsOf(state.tables.metadata, trim.topic.config.name).retentionMs ===
          agesMs.get(trim.topic),
    }));
    const counts = await messaging.retention.trimAll(trims);
    return trims.filter((_, i) => counts[i]! > 0);
  }

  /** The disk on which `sizeBytes` exceed a usage the most, and what to trim; null if they fit. */
  #excess(
    sizeBytes: number,
    percentOf: (space: DiskSpace) => number,
  ): { space: DiskSpace; sizeBytes: number } | null {
    const capacity = (space: DiskSpace): number => capacityBytes(space, percentOf(space));
    const [space] = this.#options.disks.all
      .filter((one) => isAbove(one, percentOf(one)) && !isFilledByOthers(one))
      .sort((a, b) => capacity(a) - capacity(b));
    if (space === undefined || sizeBytes <= capacity(space)) return null;
    return { space, sizeBytes: sizeBytes - capacity(space) + space.totalBytes * TRIM_STEP_SHARE };
  }

  #report(
    holders: readonly TopicUsage[],
    refused: readonly TopicUsage[],
    isPressed: boolean,
  ): void {
    const { disks, group, remoteReaders, logger } = this.#options;
    const unreachable = isPressed && group.diskRetention !== 'off' ? remoteReaders.unreachable : [];
    if (unreachable.length > this.#unreachable.length)
      logger.warn({ unreachable }, 'retention frees no disk space until broker groups respond');
    const named = holders.slice(0, NAMES_MAX).map(holderOf);
    if (named.length > 0 && this.#holders.length === 0)
      logger.warn(
        { holders: named, atLimit: group.diskRetention === 'all' ? 'delete them' : 'refuse sends' },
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
    const { state, group, disks } = this.#options;
    const { retentionMs, retentionBytes } = group.limits;
    const ownMs = limitsOf(state.tables.metadata, this.#largest?.topic ?? '').retentionMs;
    const fullBytes = capacityBytes(disks.own, backlogPercent(disks.own));
    const limitBytes = Math.min(
      this.#forecast.bytesPerMs * Math.max(ownMs, retentionMs),
      ownMs > retentionMs ? Infinity : retentionBytes || Infinity,
    );
    return limitBytes < fullBytes ? null : this.#forecast.reachesInMs(fullBytes);
  }

  #retained(): Promise<RetainedTopic[]> {
    const { state, messaging, remoteReaders } = this.#options;
    return this.#sliced(findRetained(state.tables, messaging.queues, remoteReaders.positions()));
  }

  #sliced<T>(steps: Steps<T>): Promise<T> {
    return new Slicer(this.#options.clock).run(steps);
  }

  /** The term and the settings. A trim is dropped if they have changed since its scan. */
  get #basis(): string {
    const { messaging, group } = this.#options;
    const { retentionMs, retentionBytes } = group.limits;
    return [messaging.role.term, group.diskRetention, retentionMs, retentionBytes].join();
  }

  /** Whether this replica has to free disk space. */
  get #isPressed(): boolean {
    const { messaging, disks } = this.#options;
    return messaging.role.writable && disks.all.some((one) => isAbove(one, one.cleanupPercent));
  }

  get #mayExceedSize(): boolean {
    const { state, log, messaging, group } = this.#options;
    const rangeBytes = log.endPosition - state.tables.archive.catalog.startPosition;
    return messaging.role.writable && rangeBytes > (group.limits.retentionBytes || Infinity);
  }

  get #fullestShare(): number {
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
