import { errorText, MqError, sleep, Slicer, type Clock } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchivePart,
  type CommitLog,
} from '@raftmq/broker-store';
import { type StateSource } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { type HoldingsReader } from '../../archive/holdings.js';
import { type Reply } from './wire/response.js';

/** The size of one synchronous read, which blocks the event loop for a few milliseconds. */
const READ_BYTES = 1024 * 1024;
/** The target size of a response; a single larger entry is still sent. */
const RESPONSE_BYTES = 4 * READ_BYTES;
/** The limit on concurrent copies. Each retains old log segments and a state snapshot. */
const STATE_COPIES_MAX = 2;
/** How long to wait for this replica to apply the requested index. */
const CATCH_UP_MS = 60_000;
const CATCH_UP_STEP_MS = 50;
/** How long to wait for this replica to fetch a new archive file. */
const FETCH_MS = 10_000;
/** Deletions are postponed for this long after a read. */
const HOLD_MS = 60_000;

interface BackupReaderOptions {
  readonly state: { readonly appliedIndex: number };
  readonly stateSource: StateSource;
  readonly log: Pick<CommitLog, 'base' | 'lastIndex' | 'read' | 'termAt'>;
  readonly archive: Pick<ArchiveFiles, 'catalog' | 'holds' | 'readPart' | 'readRemote'>;
  readonly hold: HoldingsReader['hold'];
  readonly clock: Clock;
}

/**
 * Reads a snapshot of this replica's state for `raftmq backup`, then its log and its archive files
 * in chunks. The reads postpone the deletion of what the last snapshot needs. If something is deleted
 * anyway, the caller takes a new snapshot, here or at another replica.
 */
export class BackupReader {
  readonly #options: BackupReaderOptions;
  #openCopies = 0;
  /** The files that were listed just before or after the last snapshot was taken. */
  #files: readonly ArchiveFileInfo[] = [];
  #names: ReadonlySet<string> = new Set();

  constructor(options: BackupReaderOptions) {
    this.#options = options;
  }

  async *readState(throughIndex: number): AsyncIterable<Reply<'CopyState'>> {
    if (this.#openCopies >= STATE_COPIES_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${STATE_COPIES_MAX} backups are already reading from this replica; wait, or use another replica`,
      );
    this.#openCopies++;
    try {
      await this.#waitUntilApplied(throughIndex);
      const { archive, stateSource } = this.#options;
      const before = archive.catalog.files;
      this.#startHold(before);
      const reader = await stateSource.open();
      this.#startHold([...archive.catalog.files, ...before]);
      if (reader === null)
        throw new MqError(
          'HA_NOT_AVAILABLE',
          'this replica has no saved state yet: try again soon',
        );
      try {
        for (let block = await reader.next(); block !== null; block = await reader.next()) {
          this.#renewHold(0);
          yield { block };
        }
      } finally {
        await reader.close();
      }
    } finally {
      this.#openCopies--;
    }
  }

  async readLog(request: adminProto.CopyLogRequest): Promise<Reply<'CopyLog'>> {
    const { afterIndex, afterTerm, throughIndex } = request;
    const { log, state, clock } = this.#options;
    const last = Math.min(throughIndex, state.appliedIndex, log.lastIndex);
    if (afterIndex >= last)
      throw new MqError(
        'BAD_REQUEST',
        `this replica has applied nothing after entry ${afterIndex}`,
      );
    if (afterIndex < log.base.index || log.termAt(afterIndex) !== afterTerm)
      return { gone: true, entries: undefined };
    this.#renewHold(afterIndex + 1);
    const slicer = new Slicer(clock);
    const frames: Buffer[] = [];
    let sizeBytes = 0;
    for (let index = afterIndex; index < last && sizeBytes < RESPONSE_BYTES;) {
      // Retention may delete entries between two reads.
      if (index < log.base.index) break;
      for (const { frame } of log.read(index + 1, last, READ_BYTES)) {
        frames.push(frame);
        sizeBytes += frame.length;
        index++;
      }
      if (slicer.isDue) await slicer.pause();
    }
    return { gone: undefined, entries: Buffer.concat(frames) };
  }

  /** @throws MqError HA_NOT_AVAILABLE if neither this replica nor S3 provides a listed file */
  async readArchive(request: adminProto.CopyArchiveRequest): Promise<Reply<'CopyArchive'>> {
    const { name, isIndex, offsetBytes } = request;
    const { archive, clock } = this.#options;
    if (offsetBytes < 0)
      throw new MqError('BAD_REQUEST', `offsetBytes is ${offsetBytes}; it must not be negative`);
    this.#renewHold(Infinity);
    for (const endsAtMs = clock.monotonicMs() + FETCH_MS; clock.monotonicMs() < endsAtMs;) {
      const listed = archive.catalog.files.find((one) => one.name === name);
      const file = listed ?? this.#files.find((one) => one.name === name);
      const chunk = file && (await this.#readPart(file, isIndex ? 'index' : 'data', offsetBytes));
      if (chunk) return { gone: undefined, chunk };
      if (listed === undefined) return { gone: true, chunk: undefined };
      await sleep(clock, CATCH_UP_STEP_MS);
    }
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `this replica has no intact copy of the archive file ${name}: run "raftmq doctor"`,
    );
  }

  async #readPart(file: ArchiveFileInfo, part: ArchivePart, at: number): Promise<Buffer | null> {
    const { archive } = this.#options;
    const sizeBytes = Math.min(RESPONSE_BYTES, file[part].sizeBytes - at);
    if (sizeBytes <= 0) return Buffer.alloc(0);
    try {
      if (archive.holds(file.name, part))
        return await archive.readPart(file.name, part, at, sizeBytes);
      if (file.location === '' || archive.readRemote === null) return null;
      return await archive.readRemote(file, part, at, sizeBytes);
    } catch (error) {
      throw new MqError('HA_NOT_AVAILABLE', errorText(error), {
        clientMessage: `the archive file ${file.name} cannot be read now; try again`,
      });
    }
  }

  #startHold(files: readonly ArchiveFileInfo[]): void {
    this.#files = files;
    this.#names = new Set(files.map(({ name }) => name));
    this.#renewHold(0);
  }

  #renewHold(fromIndex: number): void {
    this.#options.hold('backup', { files: this.#names, fromIndex }, HOLD_MS);
  }

  async #waitUntilApplied(throughIndex: number): Promise<void> {
    const { state, clock } = this.#options;
    const endsAtMs = clock.monotonicMs() + CATCH_UP_MS;
    while (state.appliedIndex < throughIndex) {
      if (clock.monotonicMs() > endsAtMs)
        throw new MqError(
          'HA_NOT_AVAILABLE',
          `this replica has applied entry ${state.appliedIndex}, and the backup needs ${throughIndex}: it is too far behind, ` +
            'or disconnected; use another replica',
        );
      await sleep(clock, CATCH_UP_STEP_MS);
    }
  }
}
