import { Cached, eachInSteps, isMqError, type Steps } from '@raftmq/base';
import {
  type ArchiveCatalog,
  type ArchiveExtent,
  type ArchiveFileInfo,
  type ArchiveJob,
  type LiveTopic,
  type PositionRange,
} from '@raftmq/broker-store';
import { isGroupTopic } from '@raftmq/protocol';
import { firstEndingAfter } from '../../state/combined-log.js';
import { firstWhere } from '../../state/search.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { limitsOf } from '../metadata/retention-limits.js';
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
/** While the disk is short, the oldest commands beyond this share of it are dropped. */
const COMMANDS_DISK_SHARE = 1 / 20;
/** The messages of these topics can be in `put-timer` and `put-half` commands. */
const TYPES_WITH_PENDING: ReadonlySet<string> = new Set(['DELAY', 'TRANSACTION', 'MIXED']);

/**
 * Tracks which records are live, and how much of each archive file they take. A file is measured
 * again only when the start of a queue has moved through its range.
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
  readonly #commandsLimit = new Cached<number>();
  /** Each of its files is measured, stale or failed. */
  #catalog: ArchiveCatalog | null = null;
  #topics = new Map<string, TopicView>();
  #commandsFromPosition = 0;
  /** Nothing before this position is live. */
  #firstPosition = 0;

  constructor(options: ArchiverOptions) {
    this.#options = options;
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

  /** Reads the topics and their start offsets. */
  *update(conditions: Conditions): Steps<void> {
    const { tables } = this.#options.state;
    const { catalog } = tables.archive;
    const { endPosition } = catalog;
    if (conditions.isDiskShort) this.#limitCommands(catalog, conditions.totalBytes);
    const topics = new Map<string, TopicView>();
    let firstPosition = endPosition;
    for (const [name, row] of tables.topics) {
      const view = yield* this.#view(row, conditions.nowMs);
      topics.set(name, view);
      firstPosition = Math.min(firstPosition, view.commandsFromPosition, ...view.firstPositions);
    }
    const changed: PositionRange[] = [];
    yield* eachInSteps(this.#topics, 16, ([name, before]) => {
      const positions = changedPositions(before, topics.get(name));
      if (positions.length === 0) return;
      const [from, through] = [Math.min(...positions), Math.max(...positions)];
      changed.push({ fromPosition: from, endPosition: through + 1 });
      if (through >= endPosition) this.logVersion++;
    });
    this.#markStale(catalog, changed);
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

  *#view(row: TopicRow, nowMs: number): Steps<TopicView> {
    const { state, settings } = this.#options;
    const { name, type } = row.config;
    const before = this.#topics.get(name);
    const known = before?.epoch === row.epoch ? before : undefined;
    const startOffsets: number[] = [];
    const firstPositions: number[] = [];
    for (let id = 0; id < row.queues.length; id++) {
      const { startOffset = 0, endOffset = 0 } = row.queues[id] ?? {};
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
    const isEmptied = firstPosition === Infinity && startOffsets.some((offset) => offset > 0);
    const pendingFrom = this.#pendingFrom(row, isEmptied, nowMs - retentionMs);
    const commandsFromPosition = Math.max(
      this.#commandsFromPosition,
      Math.min(firstPosition, pendingFrom),
    );
    yield;
    return {
      epoch: row.epoch,
      isLite: type === 'LITE',
      startOffsets,
      commandsFromPosition,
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

  /** From where commands are kept so that delayed and half messages can be found by their ids. */
  #pendingFrom({ config }: TopicRow, isEmptied: boolean, sinceMs: number): number {
    const { timers, halves, archive } = this.#options.state.tables;
    if (!TYPES_WITH_PENDING.has(config.type) && !isGroupTopic(config.name)) return Infinity;
    if (isEmptied && timers.pending + halves.pendingCount + halves.parkedCount === 0)
      return Infinity;
    const { files, endPosition } = archive.catalog;
    return (
      files[firstWhere(0, files.length, (i) => files[i]!.throughMs >= sinceMs)]?.fromPosition ??
      endPosition
    );
  }

  #limitCommands(catalog: ArchiveCatalog, diskBytes: number): void {
    const position = this.#commandsLimit.get([catalog, this.filesVersion, diskBytes], () => {
      let leftBytes = diskBytes * COMMANDS_DISK_SHARE;
      const over = catalog.files.findLast(
        (file) =>
          file.location === '' && (leftBytes -= this.#usage.get(file)?.commandBytes ?? 0) < 0,
      );
      return over?.endPosition ?? 0;
    });
    this.#commandsFromPosition = Math.max(this.#commandsFromPosition, position);
  }

  /** @returns the number of extents */
  *#measure(file: ArchiveFileInfo): Steps<number> {
    const bytesByRetention = new Map<number, number>();
    let [count, liveBytes, commandBytes] = [0, 0, 0];
    let deadBytes = -(this.#residueBytes.get(file) ?? 0);
    this.#setUsage(file, null);
    this.#failed.add(file);
    yield;
    try {
      const extents = this.#options.archive.extents(file.name);
      if (extents === null) return 0;
      yield* eachInSteps(extents, 128, (extent) => {
        const topic = this.#topics.get(extent.topic);
        const bytes = Math.ceil(Math.max(1, extent.storedBytes) * liveShare(extent, file, topic));
        count++;
        liveBytes += bytes;
        deadBytes += extent.storedBytes - bytes;
        if (extent.queueId < 0) commandBytes += bytes;
        if (topic !== undefined)
          bytesByRetention.set(
            topic.retentionMs,
            (bytesByRetention.get(topic.retentionMs) ?? 0) + bytes,
          );
      });
    } catch (error) {
      if (isMqError(error)) return count;
      throw error;
    }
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
}

/** The number of live messages in an extent of messages. They are at its end. */
export function liveCount(
  { topicEpoch, queueId, fromOffset, count }: ArchiveExtent,
  topic: LiveTopic | undefined,
): number {
  if (topic?.epoch !== topicEpoch) return 0;
  return Math.max(0, Math.min(count, fromOffset + count - (topic.startOffsets[queueId] ?? 0)));
}

function liveShare(
  extent: ArchiveExtent,
  file: ArchiveFileInfo,
  topic: LiveTopic | undefined,
): number {
  if (extent.queueId >= 0) return liveCount(extent, topic) / extent.count;
  return Number(
    topic?.epoch === extent.topicEpoch && topic.commandsFromPosition < file.endPosition,
  );
}

/** Between the lowest and the highest of these positions, the usage of files may have changed. */
function changedPositions(before: TopicView, after: TopicView | undefined): number[] {
  if (after?.epoch !== before.epoch || after.retentionMs !== before.retentionMs)
    return [before.commandsFromPosition, ...before.firstPositions, Infinity];
  const positions: number[] = [];
  after.startOffsets.forEach((offset, id) => {
    if (offset !== (before.startOffsets[id] ?? 0))
      positions.push(before.firstPositions[id] ?? Infinity, after.firstPositions[id]! || Infinity);
  });
  if (after.commandsFromPosition !== before.commandsFromPosition)
    positions.push(before.commandsFromPosition, after.commandsFromPosition);
  return positions;
}
