import { MqError, Slicer, type GroupMs } from '@raftmq/base';
import { type PositionRange } from '@raftmq/broker-store';
import { entryEnd, type Entry } from '@raftmq/raft';
import { type Liveness } from './liveness.js';
import { type ArchiverOptions } from './options.js';
import { jobBytesMax, type Conditions } from './planner.js';
import { isArchivable, recordStartAt, recordStarts, selectRecord } from './select-records.js';

const SAMPLES = 16;
/** The log is archived early as far as this fraction of it is dead. */
const DEAD_FRACTION = 1 / 4;
/** A message that is due waits for others for this fraction of `archiveAfterMs`. */
const BATCH_WAIT_FRACTION = 3 / 4;
/** The rest of a closed segment is archived early if it is at most this fraction of the segment. */
const SEGMENT_REST_FRACTION = 1 / 4;
/** An idle replica may keep this much log that is archived. */
const IDLE_MIN_BYTES = 1024 * 1024;

type EntryReader = (position: number) => Promise<Entry>;

/** Decides how much of the log to archive. */
export class LogPlanner {
  readonly #options: ArchiverOptions;
  readonly #liveness: Liveness;
  /** The log before this position was found to be due. It can take several jobs. */
  #duePosition = 0;
  /** The first entry that is worth a file; `atMs` is null while the log before `position` has none. */
  #oldest: { position: number; atMs: GroupMs | null } = { position: 0, atMs: null };
  /** The entry that completes a full job. */
  #full = { position: 0, atMs: 0 };
  /** The start of the range, since when it is there, and where the last idle period left it. */
  #idle = { position: -1, sinceMs: 0, lastEnd: Infinity };
  #sampled = { version: -1, atMs: -Infinity };

  constructor(options: ArchiverOptions, liveness: Liveness) {
    this.#options = options;
    this.#liveness = liveness;
  }

  /**
   * @param range the entries that are applied and not archived
   * @returns the end of the next job; the start of the range if none is due
   * @throws MqError LOG_CORRUPTED, after the log has begun the repair
   */
  async plan(range: PositionRange, conditions: Conditions): Promise<number> {
    const { fromPosition, endPosition } = range;
    const { log } = this.#options;
    this.#idle.lastEnd = Math.min(this.#idle.lastEnd, fromPosition);
    if (fromPosition >= endPosition) return fromPosition;
    const entryAt = entryReader(this.#options);
    if (this.#duePosition <= fromPosition)
      this.#duePosition =
        dueBySize(range, conditions) ??
        (await this.#dueAsDead(range, conditions, entryAt)) ??
        (await this.#dueByAge(range, conditions, entryAt)) ??
        this.#dueAsRest(range, conditions) ??
        this.#dueAsIdle(range, conditions) ??
        fromPosition;
    if (this.#duePosition <= fromPosition) return fromPosition;
    const limit = Math.min(
      this.#duePosition,
      endPosition,
      fromPosition + Math.max(1, jobBytesMax(conditions)),
    );
    return endOfEntry(log, log.indexAt(limit - 1));
  }

  async #dueByAge(
    range: PositionRange,
    conditions: Conditions,
    entryAt: EntryReader,
  ): Promise<number | null> {
    const { log, settings } = this.#options;
    const { nowMs, limits } = conditions;
    const dueMs = nowMs - settings.archiveAfterMs;
    const oldestMs = await this.#oldestMs(range, limits.minJobBytes, entryAt);
    if (oldestMs === null || oldestMs > dueMs) return null;
    const position = range.fromPosition + jobBytesMax(conditions);
    if (position < range.endPosition) {
      if (this.#full.position !== position)
        this.#full = { position, atMs: (await entryAt(position)).storeTimestampMs };
      if (this.#full.atMs <= dueMs) return position;
    }
    const waitMs = Math.min(settings.archiveAfterMs * BATCH_WAIT_FRACTION, limits.maxBatchWaitMs);
    if (oldestMs > dueMs - waitMs) return null;
    let low = log.indexAt(range.fromPosition);
    let high = log.indexAt(Math.min(position, range.endPosition - 1));
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((await entryAt(log.positionOf(middle))).storeTimestampMs <= dueMs) low = middle;
      else high = middle - 1;
    }
    return endOfEntry(log, low);
  }

  /** Ignores a few entries without archivable records: each job adds one, and would cause the next. */
  async #oldestMs(
    { fromPosition, endPosition }: PositionRange,
    ignoredBytesMax: number,
    entryAt: EntryReader,
  ): Promise<GroupMs | null> {
    if (this.#oldest.position < fromPosition) this.#oldest = { position: fromPosition, atMs: null };
    const oldest = this.#oldest;
    while (oldest.atMs === null && oldest.position < endPosition) {
      const entry = await entryAt(oldest.position);
      const counts =
        entry.position - fromPosition >= ignoredBytesMax ||
        recordStarts(entry).some((at) => isArchivable(entry, at));
      if (counts) oldest.atMs = entry.storeTimestampMs;
      else oldest.position = entryEnd(entry);
    }
    return oldest.atMs;
  }

  /** Samples the log itself, because a deleted topic has no ConsumeQueues. */
  async #dueAsDead(
    range: PositionRange,
    { limits, isDiskShort }: Conditions,
    entryAt: EntryReader,
  ): Promise<number | null> {
    const { fromPosition, endPosition } = range;
    const { log, clock } = this.#options;
    const { logVersion: version, topics } = this.#liveness;
    const atMs = clock.monotonicMs();
    if (endPosition - fromPosition < limits.minJobBytes || version === this.#sampled.version)
      return null;
    if (atMs - this.#sampled.atMs < limits.sampleIntervalMs) return null;
    const strideBytes = (endPosition - fromPosition) / SAMPLES;
    let dead = 0;
    let live = 0;
    let deadEnd = 0;
    let leadingDead = 0;
    // All samples can be in one large entry, so each search continues at the previous record.
    let recordPosition = 0;
    for (let taken = 1; taken <= SAMPLES; taken++) {
      const position = fromPosition + Math.floor((taken - 0.5) * strideBytes);
      const entry = await entryAt(position);
      const at = recordStartAt(entry, position - entry.position, recordPosition - entry.position);
      if (at === null) continue;
      recordPosition = entry.position + at;
      // A command is neither live nor dead.
      if (!isArchivable(entry, at)) continue;
      if (selectRecord(entry, at, topics)) live++;
      else if (++dead >= taken * DEAD_FRACTION && dead * strideBytes >= limits.minJobBytes)
        deadEnd = fromPosition + Math.floor(taken * strideBytes);
      if (live === 0) leadingDead = dead;
    }
    this.#sampled = { version, atMs };
    if (deadEnd === 0) return null;
    // Only the deletion of a whole segment frees space.
    let end = Math.min(endPosition, log.segmentsIn(deadEnd - 1, deadEnd)[0]!.end);
    if (dead * strideBytes < (end - fromPosition) * DEAD_FRACTION) end = deadEnd;
    if (dead === leadingDead && live > 0 && !isDiskShort)
      end = Math.min(end, this.#endOfExpired(deadEnd - Math.ceil(strideBytes / 2)));
    if (end <= fromPosition) return null;
    // What follows a dead part is sampled again, more densely.
    this.#sampled.version = -1;
    return end;
  }

  /**
   * Retention deletes from the start of the log, so what follows dies next, and is not worth compressing.
   * @param position the log is dead up to here
   * @returns the end of the segments that are mostly dead
   */
  #endOfExpired(position: number): number {
    const { start, end, isActive } = this.#options.log.segmentsIn(position, position + 1)[0]!;
    return isActive || end - position <= (end - start) * SEGMENT_REST_FRACTION ? end : start;
  }

  /** A few entries must not keep a large or damaged segment whose other entries are archived. */
  #dueAsRest({ fromPosition, endPosition }: PositionRange, { limits }: Conditions): number | null {
    const { log } = this.#options;
    const { start, end, isActive } = log.segmentsIn(fromPosition, fromPosition + 1)[0]!;
    if (isActive || end > endPosition) return null;
    if (log.damage.some((one) => start < one.endPosition && one.endPosition <= fromPosition))
      return end;
    if (fromPosition - start < limits.minJobBytes) return null;
    // The segments of followers can end a little later.
    const limit = fromPosition + (end - start) * SEGMENT_REST_FRACTION;
    return [endPosition, end].find((position) => position <= limit) ?? null;
  }

  /**
   * Each replica closes its segments at positions of its own, so its last large one can end with the
   * entries that follow the last message. They are archived once, after all replicas have closed it.
   */
  #dueAsIdle(
    { fromPosition, endPosition }: PositionRange,
    { limits, nowMs }: Conditions,
  ): number | null {
    const idle = this.#idle;
    if (idle.position !== fromPosition) [idle.position, idle.sinceMs] = [fromPosition, nowMs];
    const isDue =
      this.#oldest.atMs === null &&
      fromPosition - idle.lastEnd >= IDLE_MIN_BYTES &&
      nowMs - idle.sinceMs >= limits.intervalMs;
    return isDue ? (idle.lastEnd = endPosition) : null;
  }
}

/** Reads the entries of one plan. A read of a cached entry copies and verifies up to 48 MiB at once. */
function entryReader({ log, clock }: ArchiverOptions): EntryReader {
  const slicer = new Slicer(clock);
  let last: Entry | null = null;
  return async (position) => {
    if (last !== null && last.position <= position && position < entryEnd(last)) return last;
    if (slicer.isDue) await slicer.pause();
    last = await log.entryAt(position);
    if (last !== null) return last;
    throw new MqError('PRECONDITION_FAILED', `the log no longer has position ${position}`);
  };
}

/** The position after an entry that is in the log, or directly precedes it. */
export function endOfEntry(log: ArchiverOptions['log'], index: number): number {
  return index >= log.lastIndex ? log.endPosition : log.positionOf(index + 1);
}

function dueBySize(
  { fromPosition, endPosition }: PositionRange,
  conditions: Conditions,
): number | null {
  const { isDiskShort, limits } = conditions;
  const sizeBytes = endPosition - fromPosition;
  const jobBytes = jobBytesMax(conditions);
  // A disk can stay short for months, so these files must not be tiny either.
  const isDue =
    sizeBytes >= (isDiskShort ? Math.max(limits.minJobBytes, jobBytes / 2) : limits.maxLogBytes);
  return isDue ? Math.min(endPosition, fromPosition + Math.max(1, jobBytes)) : null;
}
