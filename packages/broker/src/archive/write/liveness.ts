import { assert, Cached, eachInSteps, isMqError, type Steps, type GroupMs } from '@raftmq/base';
import {
  mayBePending,
  type ArchiveCatalog,
  type ArchiveExtent,
  type ArchiveFileInfo,
  type ArchiveJob,
  type LiveTopic,
  type PositionRange,
} from '@raftmq/broker-store';
import { timerKeyFrom, timerOfKey } from '@raftmq/broker-store/schema';
import { firstEndingAfter } from '../../state/combined-log.js';
import { firstWhere } from '../../state/search.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { limitsOf } from '../../leader/metadata/retention-limits.js';
import { type ArchiverOptions } from './options.js';
import { type Conditions, type FileUsage } from './planner.js';

interface TopicView extends LiveTopic {
  /** The position of each queue's first live message; Infinity without one, 0 if unavailable. */
  readonly firstPositions: readonly number[];
  readonly retentionMs: number;
}

/** One call measures about this many extents, so that a large catalog does not delay jobs. */
const EXTENTS_PER_CALL = 50_000;
/** Opening the index part costs as much as this many extents. */
const FILE_COST = 100;
/** While the disk is short, the oldest commands beyond this fraction of it are dropped. */
const COMMANDS_DISK_FRACTION = 1 / 20;
/** The pending messages of a topic in one file whose end causes a new measurement. */
const WATCHED_MAX = 8;

/** A pending message whose command a file keeps. */
interface Watched {
  readonly topic: string;
  readonly dueMs: number;
}

/**
 * Tracks which records are live, and how much of each archive file they take. A file is measured
 * again only when the start of a queue has moved through its range, or a pending message in it has ended.
 *
 * Invariant: a dead message never becomes live, so outdated results only keep too much.
 */
export class Liveness {
  /** Increases whenever records may have died in the log. */
  logVersion = 0;
  /** Increases whenever the result of {@link usageOf} or {@link hasLostOffsets} may have changed. */
  filesVersion = 0;
  readonly #options: ArchiverOptions;
  readonly #usage = new WeakMap<ArchiveFileInfo, FileUsage>();
  /** What the job that wrote a file could not free, and a rewrite would not free either. */
  readonly #residueBytes = new WeakMap<ArchiveFileInfo, number>();
  readonly #stale = new Set<ArchiveFileInfo>();
  /** The files that could not be measured. Each update tries them again. */
  readonly #failed = new Set<ArchiveFileInfo>();
  readonly #watched = new Map<ArchiveFileInfo, readonly Watched[]>();
  readonly #commandsLimit = new Cached<number>();
  /** Each of its files is measured, stale or failed. */
  #catalog: ArchiveCatalog | null = null;
  #topics = new Map<string, TopicView>();
  #commandsFromPosition = 0;
  /** No pending timer is due before this time. */
  #dueFromMs: GroupMs = 0;
  /** Nothing before this position is live. */
  #firstPosition = 0;

  constructor(options: ArchiverOptions) {
    this.#options = options;
  }

  /**
   * {@link topics} for a repair, which may not know the due times of damaged commands. A topic has no
   * `pending` here if it certainly has no such message.
   */
  get topicsForRepair(): ArchiveJob['topics'] {
    if (this.#options.state.tables.timers.pending > 0) return this.#topics;
    const topics = new Map(this.#topics);
    for (const [name, topic] of topics)
      if (topic.pending?.dueTimesMs.size === 0) topics.set(name, { ...topic, pending: undefined });
    return topics;
  }

  /** Valid for the entries that were applied before the last {@link update} began. */
  get topics(): ArchiveJob['topics'] {
    return this.#topics;
  }

  usageOf(file: ArchiveFileInfo): FileUsage | null {
    const usage = this.#usage.get(file) ?? null;
    if (usage?.liveBytes === 0 || file.endPosition > this.#firstPosition) return usage;
    return { liveBytes: 0, deadBytes: file.data.sizeBytes, commandBytes: 0, retentionMs: Infinity };
  }

  hasLostOffsets(file: ArchiveFileInfo): boolean {
    return file.hasLoss && file.endPosition > this.#firstPosition;
  }

  /** Finds the oldest timer that is due but has not fired. Call it before {@link update}. */
  async readTimers(): Promise<void> {
    const { cold, timers, appliedAtMs } = this.#options.state.tables;
    const endMs = appliedAtMs + 1;
    if (endMs <= this.#dueFromMs) return;
    const from = timerKeyFrom(this.#dueFromMs);
    const before = timerKeyFrom(endMs);
    const [first] = timers.pending > 0 ? await cold.range(from, before, 1) : [];
    this.#dueFromMs = first === undefined ? endMs : timerOfKey(first.key).dueMs;
  }

  /** Reads the topics and their start offsets. */
  *update(conditions: Conditions): Steps<void> {
    const { tables } = this.#options.state;
    const { catalog } = tables.archive;
    const { endPosition } = catalog;
    if (conditions.isDiskShort) this.#limitCommands(catalog, conditions.totalBytes);
    const topics = new Map<string, TopicView>();
    let firstPosition = endPosition;
    const halfTimes = yield* this.#halfTimes();
    for (const [name, row] of tables.topics) {
      const view = yield* this.#view(row, conditions.nowMs, halfTimes.get(name));
      topics.set(name, view);
      firstPosition = Math.min(firstPosition, firstCommand(view), ...view.firstPositions);
    }
    const changed: PositionRange[] = [];
    yield* eachInSteps(this.#topics, ([name, before]) => {
      const positions = changedPositions(before, topics.get(name));
      if (positions.length === 0) return;
      const from = Math.min(...positions);
      const through = Math.max(...positions);
      changed.push({ fromPosition: from, endPosition: through + 1 });
      if (through >= endPosition) this.logVersion++;
    });
    this.#markStale(catalog, changed);
    yield* eachInSteps(this.#watched, ([file, watched]) => {
      const isPending = ({ topic, dueMs }: Watched): boolean => {
        const pending = topics.get(topic)?.pending;
        return pending !== undefined && mayBePending(pending, dueMs);
      };
      if (tables.archive.file(file.name) !== file) this.#watched.delete(file);
      else if (!watched.every(isPending)) this.#stale.add(file);
    });
    if (firstPosition !== this.#firstPosition) this.filesVersion++;
    this.#topics = topics;
    this.#firstPosition = firstPosition;
  }

  /** Measures some of the files whose usage is unknown or outdated. */
  *measure(): Steps<void> {
    let cost = 0;
    for (const file of this.#stale) {
      this.#stale.delete(file);
      if (this.#options.state.tables.archive.file(file.name) !== file) continue;
      if ((cost += FILE_COST + (yield* this.#measure(file))) >= EXTENTS_PER_CALL) return;
    }
  }

  /** Call for the listed output of a job, before the next {@link update}. */
  *written(file: ArchiveFileInfo): Steps<void> {
    yield* this.#measure(file);
    const usage = this.#usage.get(file);
    if (usage === undefined) return;
    this.#residueBytes.set(file, usage.deadBytes);
    this.#setUsage(file, { ...usage, deadBytes: 0 });
  }

  #setUsage(file: ArchiveFileInfo, usage: FileUsage | null): void {
    if (usage !== null) this.#usage.set(file, usage);
    else if (!this.#usage.delete(file)) return;
    this.filesVersion++;
  }

  /** Visits only the files in the changed ranges, unless the catalog is new. */
  #markStale(catalog: ArchiveCatalog, changed: PositionRange[]): void {
    const { files } = catalog;
    let at = 0;
    for (const range of changed.sort((a, b) => a.fromPosition - b.fromPosition)) {
      at = Math.max(at, firstEndingAfter(files, range.fromPosition));
      while (at < files.length && files[at]!.fromPosition < range.endPosition)
        this.#stale.add(files[at++]!);
    }
    for (const file of catalog === this.#catalog ? this.#failed : files)
      if (!this.#usage.has(file)) this.#stale.add(file);
    this.#failed.clear();
    this.#catalog = catalog;
  }

  *#view(
    row: TopicRow,
    nowMs: GroupMs,
    halfTimes: ReadonlySet<number> | undefined,
  ): Steps<TopicView> {
    const { state, settings } = this.#options;
    const { name, type } = row.config;
    const before = this.#topics.get(name);
    const known = before?.epoch === row.epoch ? before : undefined;
    const startOffsets: number[] = [];
    const firstPositions: number[] = [];
    for (let id = 0; id < row.queues.length; id++) {
      const { startOffset = 0, endOffset = 0 } = row.queues[id] ?? {};
      assert(startOffset >= (known?.startOffsets[id] ?? 0), 'a dead message never becomes live');
      const position = known?.startOffsets[id] === startOffset ? known.firstPositions[id]! : 0;
      startOffsets.push(startOffset);
      if (startOffset >= endOffset) firstPositions.push(Infinity);
      else if (position > 0 && position < Infinity) firstPositions.push(position);
      else {
        firstPositions.push(this.#positionOf(row, id, startOffset));
        yield;
      }
    }
    const retentionMs = limitsOf(state.tables.metadata, name).retentionMs || settings.retentionMs;
    const firstPosition = Math.min(...firstPositions);
    // A lookup by ID reads the commands with bodies, which precede the messages that they become.
    const ageFrom = row.mayHavePending ? this.#positionAt(nowMs - retentionMs) : Infinity;
    const limit = this.#commandsFromPosition;
    const commandsFromPosition = Math.max(
      limit,
      Math.min(firstPosition, Math.max(ageFrom, row.trimPosition)),
    );
    const fromPosition = Math.max(limit, ageFrom);
    const pending =
      fromPosition < commandsFromPosition
        ? { fromPosition, dueFromMs: this.#dueFromMs, dueTimesMs: halfTimes ?? new Set<number>() }
        : undefined;
    yield;
    return {
      epoch: row.epoch,
      isLite: type === 'LITE',
      startOffsets,
      commandsFromPosition,
      pending,
      firstPositions,
      retentionMs,
    };
  }

  #positionOf(row: TopicRow, queueId: number, offset: number): number {
    const { state, consumeQueues, archive } = this.#options;
    const topic = row.config.name;
    if (state.tables.topics.get(topic) !== row) return 0;
    if (offset >= consumeQueues.minOffset(topic, queueId))
      return consumeQueues.read(topic, queueId, offset, 1).positions[0] ?? 0;
    try {
      return (
        archive.readQueue({ topic, topicEpoch: row.epoch, queueId }, offset, 1).positions[0] ?? 0
      );
    } catch (error) {
      if (isMqError(error)) return 0;
      throw error;
    }
  }

  /** The start of the first file with entries from this time on. */
  #positionAt(timeMs: GroupMs): number {
    const { files, endPosition } = this.#options.state.tables.archive.catalog;
    const first = firstWhere(0, files.length, (i) => files[i]!.throughMs >= timeMs);
    return files[first]?.fromPosition ?? endPosition;
  }

  /** By topic, the times at which its undecided half messages were stored. */
  *#halfTimes(): Steps<Map<string, Set<number>>> {
    const times = new Map<string, Set<number>>();
    yield* eachInSteps(this.#options.state.tables.halves.rows(), ({ topic, storedAtMs }) => {
      times.set(topic, (times.get(topic) ?? new Set<number>()).add(storedAtMs));
    });
    return times;
  }

  #limitCommands(catalog: ArchiveCatalog, diskBytes: number): void {
    const position = this.#commandsLimit.get([catalog, this.filesVersion, diskBytes], () => {
      let leftBytes = diskBytes * COMMANDS_DISK_FRACTION;
      const over = catalog.files.findLast(
        (file) =>
          file.location === '' && (leftBytes -= this.#usage.get(file)?.commandBytes ?? 0) < 0,
      );
      return over?.endPosition ?? 0;
    });
    this.#commandsFromPosition = Math.max(this.#commandsFromPosition, position);
  }

  /** @returns the cost, in extents */
  *#measure(file: ArchiveFileInfo): Steps<number> {
    const bytesByRetention = new Map<number, number>();
    const watched: Watched[] = [];
    let count = 0;
    let liveBytes = 0;
    let commandBytes = 0;
    let deadBytes = -(this.#residueBytes.get(file) ?? 0);
    this.#setUsage(file, null);
    this.#failed.add(file);
    yield;
    try {
      const extents = this.#options.archive.extents(file.name);
      if (extents === null) return 0;
      for (const extent of extents) {
        count++;
        yield;
        const topic = this.#topics.get(extent.topic);
        const live =
          extent.queueId < 0
            ? yield* this.#liveCommands(file, extent, watched)
            : liveCount(extent, topic);
        const bytes = Math.ceil((Math.max(1, extent.storedBytes) * live) / extent.count);
        liveBytes += bytes;
        deadBytes += extent.storedBytes - bytes;
        if (extent.queueId < 0) commandBytes += bytes;
        if (topic !== undefined)
          bytesByRetention.set(
            topic.retentionMs,
            (bytesByRetention.get(topic.retentionMs) ?? 0) + bytes,
          );
      }
    } catch (error) {
      if (isMqError(error)) return count;
      throw error;
    }
    if (watched.length > 0) this.#watched.set(file, watched);
    else this.#watched.delete(file);
    const [retentionMs = Infinity] =
      [...bytesByRetention].find(([, bytes]) => bytes > liveBytes / 2) ?? [];
    this.#failed.delete(file);
    this.#setUsage(file, {
      liveBytes,
      deadBytes: Math.max(0, deadBytes),
      commandBytes,
      retentionMs,
    });
    return count;
  }

  /** The number of live commands in an extent. Adds some of the pending ones to `watched`. */
  *#liveCommands(file: ArchiveFileInfo, extent: ArchiveExtent, watched: Watched[]): Steps<number> {
    const { topic } = extent;
    const view = this.#topics.get(topic);
    if (view?.epoch !== extent.topicEpoch || firstCommand(view) >= file.endPosition) return 0;
    if (view.commandsFromPosition <= file.fromPosition) return extent.count;
    yield;
    const { count, dueTimesMs } = yield* this.#options.archive.liveCommands(file.name, topic, view);
    const stride = Math.ceil(dueTimesMs.length / WATCHED_MAX);
    for (let i = 0; i < dueTimesMs.length; i += stride)
      watched.push({ topic, dueMs: dueTimesMs[i]! });
    return count;
  }
}

/** The number of live messages in an extent of messages. They are at its end. */
export function liveCount(
  { topicEpoch, queueId, fromOffset, count }: ArchiveExtent,
  topic: LiveTopic | undefined,
): number {
  if (topic?.epoch !== topicEpoch) return 0;
  return Math.max(0, Math.min(count, fromOffset + count - (topic.startOffsets[queueId] ?? 0)));
}

/** No command about the topic is live before this position. */
function firstCommand({ pending, commandsFromPosition }: LiveTopic): number {
  return pending?.fromPosition ?? commandsFromPosition;
}

/** Between the lowest and the highest of these positions, the usage of files may have changed. */
function changedPositions(before: TopicView, after: TopicView | undefined): number[] {
  if (after?.epoch !== before.epoch || after.retentionMs !== before.retentionMs)
    return [firstCommand(before), ...before.firstPositions, Infinity];
  const positions: number[] = [];
  after.startOffsets.forEach((offset, id) => {
    if (offset !== (before.startOffsets[id] ?? 0))
      positions.push(before.firstPositions[id] ?? Infinity, after.firstPositions[id]! || Infinity);
  });
  if (after.commandsFromPosition !== before.commandsFromPosition)
    positions.push(before.commandsFromPosition, after.commandsFromPosition);
  if (firstCommand(after) !== firstCommand(before))
    positions.push(firstCommand(before), firstCommand(after));
  return positions;
}
