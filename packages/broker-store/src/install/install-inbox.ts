/*
 * The storage side of InstallSnapshot (R14, `docs/internals/adr/0011-install-snapshot.md`). SavedStateSource
 * reads a snapshot on the sender, state-blocks.ts defines its format, and InstallInbox stages and
 * installs it on the receiver, where it becomes the LocalSnapshot.
 *
 * Invariants:
 * - A running replica only stages the snapshot. The next startup installs it in idempotent steps, so
 *   a crash leaves either the old state or an install that can be resumed.
 * - The log is reset only if this replica holds the archive files that replace it.
 *
 * RaftDriver streams the blocks; the broker calls `openLog` and `install` at startup. Restoring a
 * backup uses the same files.
 */

import { assert, errorText, isMqError, MqError, type DiskFile } from '@raftmq/base';
import { entryType, type NodeId, type StateInbox } from '@raftmq/raft';
import { CommitLog, type CommitLogOptions } from '../commitlog/commit-log.js';
import { type PortableState } from '../ports.js';
import { readText, writeText } from '../text-files.js';
import { LocalSnapshot, type SnapshotPlace } from './local-snapshot.js';
import { isIntact, readBlock, readRows } from './snapshot-file.js';
import { decodeBlock, type StateHead } from './state-blocks.js';

/** The snapshot being received. Discarded at startup. */
const INCOMING = 'incoming';
/** The complete, durable snapshot. */
const RECEIVED = 'received';
/** As text: the position before which local archive files replace the log. Written before `received`. */
const REPLACED = 'replaced';
/** A marker that exists from when the old log is abandoned until the snapshot is installed. */
const LOG_BEGINS = 'log-begins';

/** Disk space that a snapshot must leave free for votes, log entries and checkpoints. */
const KEPT_FREE_BYTES = 64 * 1024 ** 2;

/** Gets the archive files that replace the log, before a snapshot does. */
export interface InstallGuard {
  /** See `StateInbox.prepare`. */
  prepare(source: NodeId): boolean;
  /** See `StateInbox.mayDiscardLog`. */
  mayDiscardLog(source: NodeId): Promise<boolean>;
  /**
   * Verifies the files that replace the log. Never rejects.
   * @returns the position before which intact files have the live messages of the log
   */
  verifyFiles(): Promise<number>;
}

/**
 * Stages a snapshot in `<data>/install`. The next startup opens the log and the state through
 * {@link openLog} and {@link install}, whose steps are all idempotent.
 *
 *   incoming ──fsync──► received ──► [log-begins, log reset] ──► rows replaced ──► snapshot
 */
export class InstallInbox implements StateInbox {
  /** Without one, a snapshot replaces the log unconditionally. */
  guard: InstallGuard | null = null;
  readonly local: LocalSnapshot;
  readonly #options: SnapshotPlace;
  #received: StateHead | null;
  #logBegins: boolean;
  #file: DiskFile | null = null;
  #sizeBytes = 0;
  #rowCount = 0;
  #ended = false;

  private constructor(
    options: SnapshotPlace,
    local: LocalSnapshot,
    received: StateHead | null,
    begins: boolean,
  ) {
    this.local = local;
    this.#options = options;
    this.#received = received;
    this.#logBegins = begins;
  }

  /** Loads a snapshot that an earlier process received, and deletes an incomplete snapshot. */
  static async open(options: SnapshotPlace): Promise<InstallInbox> {
    const { disk, directory } = options;
    await disk.makeDirectory(directory);
    const names = await disk.list(directory);
    if (names.includes(INCOMING)) await disk.unlink(`${directory}/${INCOMING}`);
    const received = names.includes(RECEIVED) ? await readReceivedHead(options) : null;
    const local = await LocalSnapshot.open(options);
    const inbox = new InstallInbox(options, local, received, names.includes(LOG_BEGINS));
    if (received === null) await inbox.#clear();
    return inbox;
  }

  /**
   * Opens the CommitLog. If the log does not reach the snapshot's base, it is first reset to that
   * base. No committed entry is lost: the snapshot covers all entries up to the base, and
   * conflicting local entries can never be committed. The snapshot is discarded instead if the log
   * has entries before the base for which the guard had no files.
   * @throws the same errors as `CommitLog.open`
   */
  async openLog(options: CommitLogOptions): Promise<CommitLog> {
    const received = this.#received;
    if (received === null) return CommitLog.open(options);
    if (!this.#logBegins) {
      const log = await CommitLog.open(options);
      // The terms of an incomplete log are uncertain. The snapshot waits for the next start.
      if (log.isIncomplete || reaches(log, received)) return log;
      if (!(await this.#isReplaced(log, received))) {
        this.#options.logger.warn({}, 'snapshot discarded: archive files must be fetched first');
        await this.#clear();
        return log;
      }
      await log.close();
      await this.#markLogReset();
    }
    this.#options.logger.warn({ ...received.base }, 'commit log reset to the base of the snapshot');
    await CommitLog.reset(options, received.base);
    return CommitLog.open(options);
  }

  /**
   * Replaces the saved state with a received snapshot, unless `log` can catch that state up by
   * itself. Then restores a state that is still missing or outdated from the local snapshot.
   * @param log the result of {@link openLog}
   * @returns whether the state was restored from the local snapshot
   */
  async install(log: CommitLog, state: PortableState): Promise<boolean> {
    if (this.#received !== null && !log.isIncomplete) {
      await this.#installReceived(this.#received, log, state);
      await this.#clear();
    }
    return this.local.reaches(log.firstIndex) && this.local.restore(state);
  }

  async #installReceived(head: StateHead, log: CommitLog, state: PortableState): Promise<void> {
    const { disk, directory, logger } = this.#options;
    const { appliedIndex, at } = head;
    const path = `${directory}/${RECEIVED}`;
    const savedIndex = await state.savedIndex();
    const leadsOn = (index: number): boolean =>
      index + 1 >= log.firstIndex && !isLostAfter(log, index);
    const hasBoth = savedIndex > 0 && leadsOn(savedIndex) && leadsOn(this.local.index);
    // A crash may have come between the replacement of the rows and the rename.
    const isNeeded = savedIndex === appliedIndex || !hasBoth;
    if (!isNeeded || appliedIndex + 1 < log.firstIndex || appliedIndex < this.local.index)
      return logger.info({ savedIndex, appliedIndex }, 'received snapshot is no longer needed');
    // The state stays missing, so a new snapshot is requested.
    if (!(await isIntact(disk, path)))
      return logger.error({}, 'snapshot install failed: the received snapshot is unreadable');
    if (savedIndex < appliedIndex) await state.replace(appliedIndex, at, readRows(disk, path));
    await this.local.adopt(path);
    logger.info({ appliedIndex }, 'snapshot installed');
  }

  prepare(source: NodeId): boolean {
    return this.guard?.prepare(source) ?? true;
  }

  async mayDiscardLog(source: NodeId): Promise<boolean> {
    return this.guard?.mayDiscardLog(source) ?? true;
  }

  async begin(): Promise<void> {
    const { disk, directory } = this.#options;
    await this.#file?.close();
    this.#file = null;
    this.#sizeBytes = 0;
    this.#rowCount = 0;
    this.#ended = false;
    await this.#unlessFull(async () => {
      this.#file = await disk.open(`${directory}/${INCOMING}`, { create: true });
      await this.#file.truncate(0);
    });
  }

  async write(bytes: Buffer): Promise<void> {
    const block = decodeBlock(bytes);
    if (this.#ended || (block.kind === 'head') !== (this.#sizeBytes === 0)) {
      throw new MqError('BAD_REQUEST', `a snapshot block (${block.kind}) is out of order`);
    }
    if (block.kind === 'rows') this.#rowCount += block.rows.length;
    if (block.kind === 'end') {
      if (block.rowCount !== this.#rowCount)
        throw new MqError(
          'BAD_REQUEST',
          `${block.rowCount} snapshot rows were sent, but ${this.#rowCount} were received`,
        );
    }
    const file = this.#file;
    assert(file !== null, 'blocks come after the beginning');
    const { disk, directory } = this.#options;
    const { freeBytes } = await disk.usage(directory);
    if (freeBytes < bytes.length + KEPT_FREE_BYTES) throw await this.#noSpace(bytes.length);
    await this.#unlessFull(() => file.write([bytes], this.#sizeBytes), bytes.length);
    this.#sizeBytes += bytes.length;
    this.#ended = block.kind === 'end';
  }

  async finish(): Promise<void> {
    const { disk, directory } = this.#options;
    const file = this.#file;
    if (!this.#ended || file === null) throw new MqError('BAD_REQUEST', 'the snapshot ends early');
    const replacedEndPosition = await this.guard?.verifyFiles();
    if (this.#file !== file) throw new MqError('BAD_REQUEST', 'the snapshot was abandoned');
    await this.#unlessFull(async () => {
      await file.sync();
      this.#file = null;
      await file.close();
      // The next start may discard the log for it.
      if (!(await isIntact(disk, file.path)))
        throw new MqError(
          'BAD_REQUEST',
          'the snapshot was damaged when it was written to the disk',
        );
      if (replacedEndPosition !== undefined)
        await writeText(disk, directory, REPLACED, `${replacedEndPosition}\n`);
      await disk.rename(`${directory}/${INCOMING}`, `${directory}/${RECEIVED}`);
      await disk.syncDirectory(directory);
    });
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
  }

  /** On a full disk, discards the partial snapshot instead of stopping the process. */
  async #unlessFull(work: () => Promise<void>, nextBytes = 0): Promise<void> {
    try {
      await work();
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
      throw await this.#noSpace(nextBytes);
    }
  }

  /**
   * Deletes the staged snapshot.
   * @returns the DISK_FULL error to throw
   */
  async #noSpace(nextBytes: number): Promise<MqError> {
    const { disk, directory } = this.#options;
    const neededBytes = this.#sizeBytes + nextBytes + KEPT_FREE_BYTES;
    const file = this.#file;
    this.#file = null;
    await file?.close();
    for (const name of [INCOMING, RECEIVED]) {
      const path = `${directory}/${name}`;
      if (await disk.exists(path)) await disk.unlink(path);
    }
    const { freeBytes } = await disk.usage(directory);
    return new MqError(
      'DISK_FULL',
      `the disk of ${directory} has no space for the snapshot that this replica needs to ` +
        `catch up: ${freeBytes} bytes are free, more than ${neededBytes} are needed. Free ` +
        'space or enlarge the disk; the transfer is retried automatically.',
    );
  }

  async #isReplaced(log: CommitLog, { base }: StateHead): Promise<boolean> {
    const { disk, directory } = this.#options;
    const path = `${directory}/${REPLACED}`;
    if (!(await disk.exists(path))) return true;
    const replacedEnd = Math.max(log.firstPosition, Number(await readText(disk, path)));
    return Math.min(log.endPosition, base.endPosition) <= replacedEnd;
  }

  async #markLogReset(): Promise<void> {
    const { disk, directory } = this.#options;
    const file = await disk.open(`${directory}/${LOG_BEGINS}`, { create: true });
    await file.close();
    await disk.syncDirectory(directory);
    this.#logBegins = true;
  }

  /** Deletes the snapshot before the markers, which have no meaning by themselves. */
  async #clear(): Promise<void> {
    const { disk, directory } = this.#options;
    for (const name of [RECEIVED, LOG_BEGINS, REPLACED]) {
      const path = `${directory}/${name}`;
      if (!(await disk.exists(path))) continue;
      await disk.unlink(path);
      await disk.syncDirectory(directory);
    }
    this.#received = null;
    this.#logBegins = false;
  }
}

/** Whether the entry after `index` cannot be applied, because it is lost (R41) or damaged. */
function isLostAfter(log: CommitLog, index: number): boolean {
  if (index >= log.lastIndex) return false;
  try {
    return log.read(index + 1, index + 1, 1)[0]!.type === entryType.appliedTombstone;
  } catch (error) {
    if (isMqError(error) && error.code === 'LOG_CORRUPTED') return true;
    throw error;
  }
}

/** Whether `log` contains the snapshot's base entry, or starts after it. */
function reaches(log: CommitLog, { base }: StateHead): boolean {
  if (base.index < log.firstIndex - 1) return true;
  return base.index <= log.lastIndex && log.termAt(base.index) === base.term;
}

/** Returns null if the head is unreadable; the snapshot is then requested again. */
async function readReceivedHead(options: SnapshotPlace): Promise<StateHead | null> {
  const { disk, directory, logger } = options;
  const file = await disk.open(`${directory}/${RECEIVED}`, { create: false });
  try {
    const block = decodeBlock(await readBlock(file, 0));
    return block.kind === 'head' ? block.head : null;
  } catch (error) {
    logger.error({ reason: errorText(error) }, 'received snapshot is unreadable');
    return null;
  } finally {
    await file.close();
  }
}
