/*
 * The S3 tier. The leader moves archive files to a bucket and deletes obsolete objects;
 * remote-archive.ts reads them on every replica.
 *
 * Invariants: a location is in the replicated state before its first byte is written, and until it
 * is deleted. It is written once. The catalog lists it only after both objects were read back with
 * the checksums of the catalog. No decision depends on a listing or a conditional write.
 */

import { crc32, errorText, MqError, type CancelTimer, type Clock, type Logger } from '@raftmq/base';
import {
  hasRecords,
  type ArchiveBucket,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchivePart,
} from '@raftmq/broker-store';
import { type RoleStatus } from '@raftmq/raft';
import { type Command } from '../../state/commands/index.js';
import { type ArchiveTable } from '../../state/tables/archive-table.js';
import { BucketCalls, objectOf, PARTS, pathIn } from './bucket-calls.js';
import { type RemoteArchive } from './remote-archive.js';

const LIMITS = {
  intervalMs: 1_000,
  timeoutMs: 30_000,
  /** The pause after a failure starts at twice `intervalMs`, and doubles up to this. */
  maxPauseMs: 600_000,
  /** A lagging replica or a backup may still read an obsolete object, and a deposed leader may write it. */
  deleteAfterMs: 86_400_000,
  /** Files merge only on disk, so a smaller one waits {@link SMALL_FILE_FACTOR} times as long. */
  smallFileBytes: 8 * 1024 ** 2,
  /** A smaller file frees too little space to be uploaded early. */
  minEarlyBytes: 256 * 1024,
  /** Uploads pause while this many locations wait for their deletion. */
  maxObsolete: 50_000,
  chunkBytes: 2 * 1024 ** 2,
};
const SMALL_FILE_FACTOR = 4;
/** The S3 client hashes each chunk of an upload twice, in one turn of the event loop. */
const HASHED_BYTES_MAX = 512 * 1024;
const DELETIONS_PER_PASS = 32;

export interface ArchiveTierOptions {
  readonly bucket: ArchiveBucket;
  readonly remote: RemoteArchive;
  readonly files: Pick<ArchiveFiles, 'holds' | 'readPart'>;
  readonly table: () => ArchiveTable;
  readonly role: () => Pick<RoleStatus, 'writable' | 'term'>;
  /** Resolves when the command has taken effect. */
  readonly propose: (command: Command) => Promise<unknown>;
  /** May change at any time. */
  readonly settings: {
    readonly brokerGroup: string;
    readonly archiveBucket: string;
    readonly localRetentionMs: number;
  };
  /** Whether the fullest replica needs space. */
  readonly isDiskShort: () => boolean;
  /** Returns letters and digits that no call in any cluster has returned before. */
  readonly newId: () => string;
  /** Tells the time of the group. */
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<typeof LIMITS>;
}

/** The consecutive failures of uploads, or of deletions. */
interface Failure {
  readonly reason: string;
  readonly count: number;
  readonly retryAtMs: number;
}

type Operation = 'upload' | 'delete';

/** Runs on every replica, and acts while the replica leads. */
export class ArchiveTier {
  readonly counts = { uploadedBytes: 0, failures: { upload: 0, delete: 0 } };
  readonly failures = new Map<Operation, Failure>();
  /** The files that are due for an upload, and the longest time that this leader has had one waiting. */
  backlog = { files: 0, sizeBytes: 0, waitMs: 0 };
  readonly #options: ArchiveTierOptions;
  readonly #limits: typeof LIMITS;
  readonly #calls: BucketCalls;
  #dueSinceMs = new Map<string, number>();
  /** The replicated state holds one upload, so all that propose a change of it take turns. */
  #turn: Promise<unknown> = Promise.resolve();
  /** The last move that was proposed. */
  #proposed: ArchiveFileInfo | null = null;
  #cancel: CancelTimer | null = null;

  constructor(options: ArchiveTierOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#calls = new BucketCalls(options.clock, this.#limits.timeoutMs);
  }

  start(delayMs = this.#limits.intervalMs): void {
    if (this.#calls.isClosed) return;
    this.#cancel = this.#options.clock.setTimer(delayMs, () => {
      void this.#pass().then((hasWorked) => this.start(hasWorked ? 0 : undefined));
    });
  }

  /** Aborts an upload in progress. The next leader deletes its objects. */
  close(): void {
    this.#cancel?.();
    this.#calls.close();
  }

  /**
   * Lets the archiver propose the output of a job. If an input is in the bucket, the followers may
   * have deleted its data, and the leader's disk would have the only copy. The output is then
   * uploaded first; without `archiveBucket`, beside that input.
   */
  async replace(
    inputs: readonly ArchiveFileInfo[],
    output: ArchiveFileInfo,
    propose: (output: ArchiveFileInfo) => Promise<void>,
  ): Promise<void> {
    const { table, settings, remote } = this.#options;
    const undecided = this.#proposed?.location === table().bucket.upload ? this.#proposed : null;
    const location = inputs
      .map(({ name }) => (name === undecided?.name ? undecided : table().file(name))?.location)
      .find(Boolean);
    if (location === undefined || !hasRecords(output)) return propose(output);
    if (remote.accessError) throw new MqError('ARCHIVE_UNAVAILABLE', remote.accessError);
    const prefix = settings.archiveBucket || location.split('/').slice(0, -2).join('/');
    await this.#inTurn(async () => {
      const uploaded = await this.#upload(output, prefix, () => true).catch((error: unknown) => {
        this.counts.failures.upload++;
        remote.writeFailed();
        throw error;
      });
      await propose(uploaded);
    });
  }

  async #pass(): Promise<boolean> {
    const { role, remote } = this.#options;
    const due = this.#dueFiles();
    if (!role().writable) {
      this.failures.clear();
      return false;
    }
    // Each attempt adds an obsolete location, so none is made during a known outage.
    const hasUploaded =
      remote.accessError === null &&
      (await this.#attempt('upload', due, ([file]) => this.#inTurn(() => this.#move(file!))));
    await this.#track([]).catch(() => undefined);
    const hasDeleted = await this.#attempt('delete', this.#dueDeletions(), (all) =>
      this.#delete(all),
    );
    return hasUploaded || hasDeleted;
  }

  /** After a failure, it pauses and starts at another item, so that one item cannot block the rest. */
  async #attempt<T>(
    operation: Operation,
    items: T[],
    work: (items: T[]) => Promise<void>,
  ): Promise<boolean> {
    const { clock, logger, remote, role } = this.#options;
    if (items.length === 0) this.failures.delete(operation);
    const { count = 0, retryAtMs = -Infinity } = this.failures.get(operation) ?? {};
    if (items.length === 0 || !role().writable || clock.monotonicMs() < retryAtMs) return false;
    try {
      await work(items.slice(count % items.length));
      this.failures.delete(operation);
      return true;
    } catch (error) {
      if (this.#calls.isClosed || !role().writable) return false;
      const { intervalMs, maxPauseMs } = this.#limits;
      const pauseMs = Math.min(maxPauseMs, intervalMs * 2 ** (count + 1));
      const reason = errorText(error);
      this.failures.set(operation, {
        reason,
        count: count + 1,
        retryAtMs: clock.monotonicMs() + pauseMs,
      });
      this.counts.failures[operation]++;
      logger.warn({ operation, error: reason, pauseMs }, 'a change in the S3 bucket failed');
      remote.writeFailed();
      return false;
    }
  }

  /** Oldest first. Also updates {@link backlog}. */
  #dueFiles(): ArchiveFileInfo[] {
    const { role, table, settings, clock, isDiskShort } = this.#options;
    const isActive = role().writable && settings.archiveBucket !== '';
    const [isShort, wallMs, nowMs] = [
      isActive && isDiskShort(),
      clock.wallMs(),
      clock.monotonicMs(),
    ];
    const due = (isActive ? table().catalog.files : []).filter(
      (file) => this.#isDue(file, wallMs - file.throughMs, isShort) && this.#canUpload(file),
    );
    this.#dueSinceMs = new Map(due.map(({ name }) => [name, this.#dueSinceMs.get(name) ?? nowMs]));
    this.backlog = {
      files: due.length,
      sizeBytes: due.reduce((total, { data }) => total + data.sizeBytes, 0),
      waitMs: nowMs - [...this.#dueSinceMs.values()].reduce((a, b) => Math.min(a, b), nowMs),
    };
    return due;
  }

  #isDue(file: ArchiveFileInfo, ageMs: number, isDiskShort: boolean): boolean {
    const { remote, settings } = this.#options;
    if (file.location !== '')
      return (
        !this.#options.table().bucket.owns(file.location) ||
        PARTS.some((part) => remote.isMissing(file, part))
      );
    const { sizeBytes } = file.data;
    if (isDiskShort && sizeBytes >= this.#limits.minEarlyBytes) return true;
    const factor = sizeBytes < this.#limits.smallFileBytes ? SMALL_FILE_FACTOR : 1;
    return ageMs >= settings.localRetentionMs * factor;
  }

  #canUpload(file: ArchiveFileInfo): boolean {
    const { files, remote } = this.#options;
    const hasSource = (part: ArchivePart): boolean =>
      files.holds(file.name, part) || (file.location !== '' && !remote.isMissing(file, part));
    return hasRecords(file) && PARTS.every(hasSource);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#turn.then(work);
    this.#turn = done.catch(() => undefined);
    return done;
  }

  async #move(file: ArchiveFileInfo): Promise<void> {
    const { table, role, propose, settings } = this.#options;
    const { term } = role();
    const isWanted = (): boolean => role().term === term && table().file(file.name) !== undefined;
    try {
      if (!isWanted()) return;
      const add = (this.#proposed = await this.#upload(file, settings.archiveBucket, isWanted));
      await propose({ kind: 'replace-files', term, remove: [file.name], add, dropBefore: 0 });
    } catch (error) {
      if (isWanted()) throw error;
    }
  }

  /** @returns the file with its new location */
  async #upload(
    file: ArchiveFileInfo,
    prefix: string,
    isWanted: () => boolean,
  ): Promise<ArchiveFileInfo> {
    const { table, role, propose, settings, newId, logger } = this.#options;
    const { bucket } = table();
    if (bucket.obsolete.size >= this.#limits.maxObsolete)
      throw new Error(`${bucket.obsolete.size} obsolete files must be deleted from S3 first`);
    const owner = bucket.owner || `${settings.brokerGroup}-${newId()}`;
    const location = pathIn(prefix, `${owner}/${file.name}-${newId()}`);
    await propose({ kind: 'track-objects', owner, upload: location, deleted: [] });
    const isCurrent = (): boolean => role().writable && bucket.upload === location && isWanted();
    for (const part of PARTS) await this.#copy(file, part, location, isCurrent);
    const sizeBytes = file.data.sizeBytes + file.index.sizeBytes;
    this.counts.uploadedBytes += sizeBytes;
    logger.info({ location, sizeBytes }, 'archive file uploaded to S3');
    return { ...file, location };
  }

  /** Writes one object, and reads it back. */
  async #copy(
    file: ArchiveFileInfo,
    part: ArchivePart,
    location: string,
    isCurrent: () => boolean,
  ): Promise<void> {
    const { bucket, files, remote } = this.#options;
    const { chunkBytes } = this.#limits;
    const calls = this.#calls;
    const { sizeBytes, checksum } = file[part];
    async function* verified(
      source: string,
      read: (at: number, sizeBytes: number) => Promise<Buffer | null>,
    ): AsyncGenerator<Buffer> {
      let [at, found] = [0, 0];
      while (at < sizeBytes && isCurrent() && !calls.isClosed) {
        const chunk = await read(at, Math.min(chunkBytes, sizeBytes - at));
        if (!chunk?.length) break;
        [at, found] = [at + chunk.length, crc32(chunk, found)];
        yield chunk;
      }
      if (at !== sizeBytes || found !== checksum)
        throw new MqError('ARCHIVE_UNAVAILABLE', `${source} is incomplete or has a wrong checksum`);
    }
    const path = objectOf(location, part);
    const chunks = verified(`archive file ${file.name}.${part}`, (at, length) =>
      file.location === '' || files.holds(file.name, part)
        ? files.readPart(file.name, part, at, Math.min(length, HASHED_BYTES_MAX))
        : remote.read(file, part, at, length),
    );
    await calls.run(path, sizeBytes, (signal) => bucket.write(path, chunks, signal));
    const stored = verified(path, (at, length) =>
      calls.run(path, length, (signal) => bucket.read(path, at, length, signal)),
    );
    while (!(await stored.next()).done);
  }

  #dueDeletions(): string[] {
    const { table, clock } = this.#options;
    const beforeMs = clock.wallMs() - this.#limits.deleteAfterMs;
    const due = [];
    for (const [location, { sinceMs }] of table().bucket.obsolete)
      if (sinceMs <= beforeMs) due.push(location);
    return due;
  }

  async #delete(locations: readonly string[]): Promise<void> {
    const deleted = [];
    try {
      for (const location of locations.slice(0, DELETIONS_PER_PASS)) {
        for (const path of PARTS.map((part) => objectOf(location, part)))
          await this.#calls.run(path, 0, (signal) => this.#options.bucket.remove(path, signal));
        deleted.push(location);
      }
    } finally {
      await this.#track(deleted);
    }
  }

  /** Records deletions, and abandons an upload that has not completed. */
  #track(deleted: readonly string[]): Promise<void> {
    const { propose, table, role } = this.#options;
    return this.#inTurn(async () => {
      const { owner, upload } = table().bucket;
      if (this.#calls.isClosed || !role().writable) return;
      if (upload === '' && deleted.length === 0) return;
      await propose({ kind: 'track-objects', owner, upload: '', deleted });
    });
  }
}
