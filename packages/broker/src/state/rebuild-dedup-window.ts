import { isMqError, type Logger } from '@raftmq/base';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryEnd, entryType, type Entry } from '@raftmq/raft';
import { decodeCommand, isCommandOfKind, type PutTimer } from './commands/index.js';
import { type RecentSends, type SendHash } from './recent-sends.js';
import { type Tables } from './tables/tables.js';

export interface RebuildOptions {
  readonly tables: Tables;
  readonly log: LogTail;
  readonly logger: Logger;
  /** The last entry to read. Later entries are added when they are applied. */
  readonly throughIndex: number;
  /** The maximum number of log bytes to read. */
  readonly bytesMax: number;
}

/** The part of the log that is needed here. */
interface LogTail {
  readonly firstIndex: number;
  readonly lastIndex: number;
  read(fromIndex: number, throughIndex: number, bytesMax: number): readonly Entry[];
}

const READ_BYTES = 4 * 1024 * 1024;

/** Rebuilds the deduplication window from the end of the log, up to `bytesMax`. */
export function rebuildDedupWindow(recent: RecentSends, options: RebuildOptions): void {
  const { logger } = options;
  try {
    const entries = readTail(recent, options);
    const messageIds = recent.size;
    logger.info({ messageIds, entries }, 'deduplication window rebuilt from the log');
  } catch (error) {
    if (!isMqError(error)) throw error;
    // These entries are already applied, so the replica can serve without them. Any later read of
    // the damaged part reports the error.
    logger.error(
      { error },
      'failed to rebuild the deduplication window; duplicates of sends from before this start will be stored twice',
    );
  }
}

/** @returns how many entries were read */
function readTail(recent: RecentSends, options: RebuildOptions): number {
  const { tables, log, bytesMax } = options;
  const throughIndex = Math.min(options.throughIndex, log.lastIndex);
  if (throughIndex < log.firstIndex) return 0;
  const last = entryAt(log, throughIndex);
  const sinceMs = last.storeTimestampMs - recent.windowMs;
  const sincePosition = entryEnd(last) - bytesMax;
  const fromIndex = firstWhere(log.firstIndex, throughIndex + 1, (index) => {
    const { storeTimestampMs, position } = entryAt(log, index);
    return storeTimestampMs >= sinceMs && position >= sincePosition;
  });
  const history = new SendHistory(recent, tables);
  for (let index = fromIndex; index <= throughIndex;) {
    const entries = log.read(index, throughIndex, READ_BYTES);
    for (const entry of entries) history.take(entry);
    index += entries.length;
  }
  history.end(last.storeTimestampMs);
  return throughIndex + 1 - fromIndex;
}

/** Adds already applied entries to the deduplication window, in log order. */
export class SendHistory {
  readonly #recent: RecentSends;
  readonly #tables: Tables;
  /** One for each put-timer command, null when it may have failed. */
  readonly #timers: (PutSeen | null)[] = [];

  /** @param tables the state after the last entry that will be added */
  constructor(recent: RecentSends, tables: Tables) {
    this.#recent = recent;
    this.#tables = tables;
  }

  take(entry: Entry): void {
    rememberEntry(this.#recent, this.#tables, this.#timers, entry);
  }

  /**
   * Completes the rebuild.
   * @param storeTimestampMs the timestamp of the last entry
   */
  end(storeTimestampMs: number): void {
    // Timer ids are assigned in log order, so count back from the last id. Ids before a command
    // that may have failed are unknown.
    let timerId = this.#tables.timers.lastId;
    for (const put of this.#timers.reverse()) {
      if (put === null) break;
      const { hash, position } = put;
      if (hash !== null) this.#recent.addTimerId(hash, position, timerId, storeTimestampMs);
      timerId--;
    }
  }
}

/** A `put-timer` command that created a timer. */
interface PutSeen {
  /** null = the message has no id. */
  readonly hash: SendHash | null;
  readonly position: number;
}

function rememberEntry(
  recent: RecentSends,
  tables: Tables,
  timers: (PutSeen | null)[],
  entry: Entry,
): void {
  if (entry.type !== entryType.records) return;
  const { frame, storeTimestampMs } = entry;
  const message = new StoredView();
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = entry.recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isStoredMessage(frame, at)) {
      message.read(frame, at, sizeBytes);
      // Messages of deleted topics are never looked up.
      const topic = tables.topics.get(message.topic());
      if (topic !== undefined) {
        recent.add(topic.idSalt, message, entry.position + at, storeTimestampMs);
      }
    } else if (isCommandOfKind(frame, at, 'put-timer')) {
      const command = decodeCommand(frame, at, sizeBytes) as PutTimer;
      const { record } = command;
      const position = entry.position + at;
      message.read(record, 0, record.length);
      const topic = tables.topics.get(message.topic());
      if (topic === undefined || topic.epoch > entry.index) timers.push(null);
      else {
        const place = { position, sizeBytes };
        const hash = recent.addTimer(topic, message, place, null, storeTimestampMs);
        timers.push({ hash, position });
      }
    }
    at += sizeBytes;
  }
}

function entryAt(log: LogTail, index: number): Entry {
  return log.read(index, index, 1)[0]!;
}

/** Binary search: the first index in [from, end) where the monotonic `holds` is true, or `end`. */
function firstWhere(from: number, end: number, holds: (index: number) => boolean): number {
  while (from < end) {
    const middle = Math.floor((from + end) / 2);
    if (holds(middle)) end = middle;
    else from = middle + 1;
  }
  return from;
}
