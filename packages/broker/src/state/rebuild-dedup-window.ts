import { isMqError, readUInt32, type Logger, type GroupMs } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryEnd, entryType, type Entry } from '@raftmq/raft';
import {
  COMMAND_HEADER_SIZE_BYTES,
  decodeCommand,
  isCommandOfKind,
  isRunHead,
  type PutTimer,
} from './commands/index.js';
import { rowSizeBytes, rowTerms, RUN_ROW_SIZE_BYTES, runRow } from './commands/message-run.js';
import { type RecentSends, type SendHash } from './recent-sends.js';
import { firstWhere } from './search.js';
import { type Tables, type TopicRow } from './tables/tables.js';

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
export type LogTail = Pick<CommitLogReader, 'firstIndex' | 'lastIndex' | 'read'>;

const READ_BYTES = 1024 * 1024;

/**
 * Rebuilds the deduplication window from the end of the log, up to `bytesMax`. Damaged entries are
 * left out: they are already applied, and can be repaired only after the replica has started.
 */
export function rebuildDedupWindow(recent: RecentSends, options: RebuildOptions): void {
  const { logger } = options;
  const { entries, damagedEntries } = readTail(recent, options);
  logger.info({ messageIds: recent.size, entries }, 'deduplication window rebuilt from the log');
  if (damagedEntries > 0)
    logger.error(
      { damagedEntries },
      'the deduplication window lacks damaged log entries; duplicates of their sends will be stored twice',
    );
}

function readTail(
  recent: RecentSends,
  options: RebuildOptions,
): { entries: number; damagedEntries: number } {
  const { tables, log, bytesMax } = options;
  const throughIndex = Math.min(options.throughIndex, log.lastIndex);
  const last = lastIntact(log, throughIndex);
  if (last === undefined) return { entries: 0, damagedEntries: 0 };
  const sinceMs = last.storeTimestampMs - recent.windowMs;
  const sincePosition = entryEnd(last) - bytesMax;
  const fromIndex = firstWhere(log.firstIndex, last.index + 1, (index) => {
    const entry = lastIntact(log, index);
    return (
      entry !== undefined && entry.storeTimestampMs >= sinceMs && entry.position >= sincePosition
    );
  });
  // Deleted entries can be as recent as the first one that remains.
  const omittedIndex = fromIndex === 1 ? 0 : Math.max(fromIndex - 1, log.firstIndex);
  recent.omittedThroughMs = lastIntact(log, omittedIndex)?.storeTimestampMs ?? -Infinity;
  const history = new SendHistory(recent, tables);
  const scratch = Buffer.allocUnsafe(READ_BYTES);
  let damagedEntries = 0;
  for (let index = fromIndex; index <= throughIndex;) {
    const entries = readIntact(log, index, throughIndex, scratch);
    for (const entry of entries) history.take(entry);
    if (entries.length === 0) {
      history.skip();
      damagedEntries++;
    }
    index += Math.max(1, entries.length);
  }
  history.end(last.storeTimestampMs);
  return { entries: throughIndex + 1 - fromIndex, damagedEntries };
}

/** Adds already applied entries to the deduplication window, in log order. */
export class SendHistory {
  readonly #recent: RecentSends;
  readonly #tables: Tables;
  /** One for each put-timer command, null when it may have failed. */
  readonly #timers: (PutSeen | null)[] = [];
  readonly #message = new StoredView();

  /** @param tables the state after the last entry that will be added */
  constructor(recent: RecentSends, tables: Tables) {
    this.#recent = recent;
    this.#tables = tables;
  }

  take(entry: Entry): void {
    if (entry.type !== entryType.records) return;
    const { frame } = entry;
    for (let at = ENTRY_HEADER_SIZE_BYTES; at < frame.length;) {
      const sizeBytes = readUInt32(frame, at);
      if (isRunHead(frame, at)) {
        at = this.#takeRun(entry, at + COMMAND_HEADER_SIZE_BYTES, at + sizeBytes);
        continue;
      }
      if (isStoredMessage(frame, at)) this.#takeMessage(entry, at, sizeBytes);
      else if (isCommandOfKind(frame, at, 'put-timer')) this.#takeTimer(entry, at, sizeBytes);
      at += sizeBytes;
    }
  }

  /** Leaves out an entry, which may have created timers. */
  skip(): void {
    this.#timers.push(null);
  }

  /**
   * Completes the rebuild.
   * @param storeTimestampMs the timestamp of the last entry
   */
  end(storeTimestampMs: GroupMs): void {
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

  /**
   * Adds the messages of a run from the rows of its head.
   * @returns the offset after the run
   */
  #takeRun(entry: Entry, rowsAt: number, rowsEnd: number): number {
    const { frame, position, storeTimestampMs } = entry;
    const salt = this.#readMessage(frame, rowsEnd, rowSizeBytes(frame, rowsAt))?.idSalt;
    let at = rowsEnd;
    for (let row = rowsAt; row < rowsEnd; row += RUN_ROW_SIZE_BYTES) {
      const sizeBytes = rowSizeBytes(frame, row);
      if (frame[row + runRow.SIZE] === rowTerms.NONE) this.#takeMessage(entry, at, sizeBytes);
      else if (salt !== undefined) {
        const high = readUInt32(frame, row + runRow.ID);
        const low = readUInt32(frame, row + runRow.ID + 4);
        this.#recent.addTerm(salt, high, low, position + at, sizeBytes, storeTimestampMs);
      }
      at += sizeBytes;
    }
    return at;
  }

  #takeMessage(entry: Entry, at: number, sizeBytes: number): void {
    const topic = this.#readMessage(entry.frame, at, sizeBytes);
    if (topic !== undefined)
      this.#recent.add(topic.idSalt, this.#message, entry.position + at, entry.storeTimestampMs);
  }

  #takeTimer(entry: Entry, at: number, sizeBytes: number): void {
    const { record } = decodeCommand(entry.frame, at, sizeBytes) as PutTimer;
    const topic = this.#readMessage(record, 0, record.length);
    if (topic === undefined || topic.epoch > entry.index) this.#timers.push(null);
    else {
      const position = entry.position + at;
      const place = { position, sizeBytes };
      const hash = this.#recent.addTimer(topic, this.#message, place, null, entry.storeTimestampMs);
      this.#timers.push({ hash, position });
    }
  }

  /** @returns the message's topic; undefined if it was deleted, or if no consumer gets the message */
  #readMessage(bytes: Buffer, at: number, sizeBytes: number): TopicRow | undefined {
    const message = this.#message;
    message.read(bytes, at, sizeBytes);
    const topic = this.#tables.topics.get(message.topic());
    const liteName = topic?.config.type === 'LITE' ? message.liteTopic() : null;
    if (liteName === null) return topic;
    // Apply drops a message that is not in the queue of its lite topic.
    const row = this.#tables.lite.byName(message.topic(), liteName);
    return row?.queueId === message.queueId ? topic : undefined;
  }
}

/** A `put-timer` command that created a timer. */
interface PutSeen {
  /** null = the message has no id. */
  readonly hash: SendHash | null;
  readonly position: number;
}

/** @returns no entries if the one at `from` is damaged */
export function readIntact(
  log: LogTail,
  from: number,
  through: number,
  scratch?: Buffer,
): readonly Entry[] {
  try {
    return log.read(from, through, READ_BYTES, scratch);
  } catch (error) {
    if (isMqError(error) && error.code === 'LOG_CORRUPTED') return [];
    throw error;
  }
}

/** The last entry through `throughIndex` that is not damaged. */
function lastIntact(log: LogTail, throughIndex: number): Entry | undefined {
  for (let index = throughIndex; index >= log.firstIndex; index--) {
    const [entry] = readIntact(log, index, index);
    if (entry !== undefined) return entry;
  }
  return undefined;
}
