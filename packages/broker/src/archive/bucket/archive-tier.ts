/*
 * The S3 tier. The leader moves archive files to a bucket and deletes obsolete objects;
 * remote-archive.ts reads them on every replica. object-health.ts records the objects that are missing
 * or damaged, which a read or bucket-scrub.ts finds; such a file is uploaded again.
 *
 * Invariants: a location is in the replicated state before its first byte is written, and until it
 * is deleted. It is written once. The catalog lists it only after both objects were read back with
 * the checksums of the catalog. No decision depends on a listing or a conditional write.
 * archive-tier.test.ts checks that an object which was stored wrongly is never listed.
 */

import {
  assert,
  AssertionFailure,
  Cached,
  crc32,
  errorText,
  MqError,
  type CancelTimer,
  type Clock,
  type Logger,
  type GroupMs,
} from '@raftmq/base';
import {
  hasRecords,
  type ArchiveBucket,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchivePart,
} from '@raftmq/broker-store';
import { type RaftStatus, type RoleStatus } from '@raftmq/raft';
import { type Command } from '../../state/commands/index.js';
import { type ArchiveTable } from '../../state/tables/archive-table.js';
import { BucketCalls, markerOf, objectOf, PARTS, pathIn } from './bucket-calls.js';
import { type ObjectHealth } from './object-health.js';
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
  /** Uploads pause while deletions make no progress, and this many locations are overdue. */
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
  readonly files: Pick<ArchiveFiles, 'holds' | 'readPart' | 'markDamaged'>;
  readonly health: Pick<ObjectHealth, 'doubt' | 'isTrusted' | 'suspect'>;
  readonly table: () => ArchiveTable;
  readonly role: () => Pick<RoleStatus, 'writable' | 'term'>;
  readonly status: () => Pick<RaftStatus, 'slaveId' | 'lastIndex' | 'peers'>;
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
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  readonly limits?: Partial<typeof LIMITS>;
}

/** The consecutive failures of uploads, or of deletions. */
interface Failure {
  readonly reason: string;
  readonly count: number;
  readonly retryAtMs: number;
}

/** A file that needs an upload, from a time in Unix milliseconds on. */
interface Candidate {
  readonly file: ArchiveFileInfo;
  readonly dueAtMs: GroupMs;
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
  readonly #candidates = new Cached<Candidate[]>();
  readonly #foreign = new Cached<readonly ArchiveFileInfo[]>();
  #dueSinceMs = new Map<string, number>();
  /** The replicated state holds one upload, so all that propose a change of it take turns. */
  #turn: Promise<unknown> = Promise.resolve();
  /** The last move that was proposed. */
  #proposed: ArchiveFileInfo | null = null;
  /** A log index that follows the entries that made locations obsolete until `obsoleteAtMs`. */
  #awaited: {
    readonly term: number;
    readonly index: number;
    readonly obsoleteAtMs: GroupMs;
  } | null = null;
  /** The slave, if there is one, knows of every location that was obsolete at this time. */
  #deletableAtMs = -Infinity;
  #cancel: CancelTimer | null = null;

  constructor(options: ArchiveTierOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#calls = new BucketCalls(options.clock, this.#limits.timeoutMs);
  }

  /** The listed files whose objects belong to a backup, or to the original of a restore. */
  get foreign(): readonly ArchiveFileInfo[] {
    const { catalog, bucket } = this.#options.table();
    return this.#foreign.get([catalog], () =>
      catalog.files.filter(({ location }) => location !== '' && !bucket.owns(location)),
    );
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
   * uploaded first; without `archiveBucket`, beside an input that is not foreign.
   */
  async replace(
    inputs: readonly ArchiveFileInfo[],
    output: ArchiveFileInfo,
    propose: (output: ArchiveFileInfo) => Promise<void>,
  ): Promise<void> {
    const { table, remote } = this.#options;
    const undecided = this.#proposed?.location === table().bucket.upload ? this.#proposed : null;
    const locations = inputs
      .map(({ name }) => (name === undecided?.name ? undecided : table().file(name))?.location)
      .filter((location): location is string => Boolean(location));
    if (locations.length === 0 || !hasRecords(output)) return propose(output);
    const prefix = this.#prefixFor(locations);
    const obstacle =
      prefix === ''
        ? `archive files that a restore left in S3, such as ${locations[0]}, cannot be rewritten without a bucket: set archiveBucket`
        : (remote.accessError ?? this.#options.health.doubt);
    if (obstacle) throw new MqError('ARCHIVE_UNAVAILABLE', obstacle);
    await this.#inTurn(async () => {
      const uploaded = await this.#upload(output, prefix, () => true).catch((error: unknown) => {
        this.counts.failures.upload++;
        remote.writeFailed();
        throw error;
      });
      await propose(uploaded);
    });
  }

  /** Where the successor of files at these locations goes; '' if there is no such place. */
  #prefixFor(locations: readonly string[]): string {
    const { table, settings } = this.#options;
    const own = locations.find((location) => table().bucket.owns(location)) ?? '';
    return settings.archiveBucket || own.split('/').slice(0, -2).join('/');
  }

  async #pass(): Promise<boolean> {
    const { role, remote, health } = this.#options;
    const due = this.#dueFiles();
    if (!role().writable) {
      this.failures.clear();
      return false;
    }
    // Each attempt adds an obsolete location, so none is made during a known outage.
    const hasUploaded =
      (remote.accessError === null || this.#options.settings.archiveBucket === '') &&
      health.doubt === null &&
      (await this.#attempt('upload', due, ([file]) => this.#inTurn(() => this.#move(file!))));
    await this.#track([]).catch(() => undefined);
    const countMax = DELETIONS_PER_PASS + (this.failures.get('delete')?.count ?? 0);
    const hasDeleted = await this.#attempt('delete', this.#dueDeletions(countMax), (all) =>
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
      if (error instanceof AssertionFailure) throw error;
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

  /** Repairs first, then files that free a short disk, foreign files, and the rest by age. Also updates {@link backlog}. */
  #dueFiles(): ArchiveFileInfo[] {
    const { role, clock } = this.#options;
    const wallMs = clock.wallMs();
    const nowMs = clock.monotonicMs();
    const due: ArchiveFileInfo[] = [];
    for (const { file, dueAtMs } of role().writable ? this.#candidatesByTime() : []) {
      if (dueAtMs > wallMs) break;
      if (this.#canUpload(file)) due.push(file);
    }
    this.#dueSinceMs = new Map(due.map(({ name }) => [name, this.#dueSinceMs.get(name) ?? nowMs]));
    this.backlog = {
      files: due.length,
      sizeBytes: due.reduce((total, { data }) => total + data.sizeBytes, 0),
      waitMs: nowMs - [...this.#dueSinceMs.values()].reduce((a, b) => Math.min(a, b), nowMs),
    };
    return due;
  }

  /** Visits the files only after a change, so that an idle pass does not grow with the history. */
  #candidatesByTime(): Candidate[] {
    const { table, settings, isDiskShort } = this.#options;
    const { catalog } = table();
    const isShort = settings.archiveBucket !== '' && isDiskShort();
    const inputs = [catalog, isShort, settings.archiveBucket, settings.localRetentionMs];
    return this.#candidates.get(inputs, () =>
      catalog.files
        .map((file) => ({ file, dueAtMs: this.#dueAtMs(file, isShort) }))
        .filter(
          ({ file, dueAtMs }) => dueAtMs < Infinity && this.#prefixFor([file.location]) !== '',
        )
        .sort((a, b) => a.dueAtMs - b.dueAtMs),
    );
  }

  #dueAtMs(file: ArchiveFileInfo, isDiskShort: boolean): GroupMs {
    const { table, settings } = this.#options;
    const { location, data } = file;
    if (!hasRecords(file)) return Infinity;
    if (file.damagedObjects !== undefined) return -1;
    if (location !== '') return table().bucket.owns(location) ? Infinity : 1;
    if (isDiskShort && data.sizeBytes >= this.#limits.minEarlyBytes) return 0;
    const factor = data.sizeBytes < this.#limits.smallFileBytes ? SMALL_FILE_FACTOR : 1;
    return file.throughMs + settings.localRetentionMs * factor;
  }

  #canUpload(file: ArchiveFileInfo): boolean {
    const { files, health } = this.#options;
    return PARTS.every((part) => files.holds(file.name, part) || health.isTrusted(file, part));
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#turn.then(work);
    this.#turn = done.catch(() => undefined);
    return done;
  }

  async #move(file: ArchiveFileInfo): Promise<void> {
    const { table, role, propose } = this.#options;
    const { term } = role();
    const isWanted = (): boolean => role().term === term && table().file(file.name) !== undefined;
    try {
      if (!isWanted()) return;
      const prefix = this.#prefixFor([file.location]);
      const add = (this.#proposed = await this.#upload(file, prefix, isWanted));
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
    const { maxObsolete } = this.#limits;
    const isStalled = this.failures.has('delete') || this.#dueDeletions(1).length === 0;
    if (isStalled && bucket.obsoleteAt(this.#overdueAtMs(), maxObsolete).length >= maxObsolete)
      throw new Error(
        `${maxObsolete} or more obsolete files are overdue in S3, because their deletion fails or waits for the slave`,
      );
    const owner = bucket.owner || `${settings.brokerGroup}-${newId()}`;
    const location = pathIn(prefix, `${owner}/${file.name}-${newId()}`);
    const isUsed =
      [file.location, bucket.upload].includes(location) || bucket.obsolete.has(location);
    assert(!isUsed, 'a location is written once');
    await propose({ kind: 'track-objects', owner, upload: location, deleted: [] });
    const isCurrent = (): boolean => role().writable && bucket.upload === location && isWanted();
    for (const part of PARTS) await this.#copy(file, part, location, isCurrent);
    await this.#markFolder(location);
    const sizeBytes = file.data.sizeBytes + file.index.sizeBytes;
    this.counts.uploadedBytes += sizeBytes;
    logger.info({ location, sizeBytes }, 'archive file uploaded to S3');
    return { ...file, location };
  }

  /**
   * Writes the marker only while no file is listed in the folder. Later, a wrong endpoint would get one
   * too, and the listed objects would seem to be lost.
   */
  async #markFolder(location: string): Promise<void> {
    const { bucket, table } = this.#options;
    const path = markerOf(location);
    if (table().catalog.files.some((file) => markerOf(file.location) === path)) return;
    await this.#calls.run(path, 0, (signal) => bucket.write(path, markerContents(), signal));
  }

  /** Writes one object, and reads it back. */
  async #copy(
    file: ArchiveFileInfo,
    part: ArchivePart,
    location: string,
    isCurrent: () => boolean,
  ): Promise<void> {
    const { bucket, files, remote, health } = this.#options;
    const { chunkBytes } = this.#limits;
    const calls = this.#calls;
    const { sizeBytes, checksum } = file[part];
    async function* verified(
      source: string,
      read: (at: number, sizeBytes: number) => Promise<Buffer | null>,
      onDamage?: () => void,
    ): AsyncGenerator<Buffer> {
      let at = 0;
      let found = 0;
      while (at < sizeBytes && isCurrent() && !calls.isClosed) {
        const chunk = await read(at, Math.min(chunkBytes, sizeBytes - at));
        if (!chunk?.length) break;
        [at, found] = [at + chunk.length, crc32(chunk, found)];
        yield chunk;
      }
      if (at === sizeBytes && found !== checksum) onDamage?.();
      if (at !== sizeBytes || found !== checksum)
        throw new MqError('ARCHIVE_UNAVAILABLE', `${source} is incomplete or has a wrong checksum`);
    }
    const path = objectOf(location, part);
    const source = `archive file ${file.name}.${part}`;
    const chunks =
      file.location === '' || files.holds(file.name, part)
        ? verified(
            source,
            (at, length) => files.readPart(file.name, part, at, Math.min(length, HASHED_BYTES_MAX)),
            () => files.markDamaged(file.name, part, 'it has a wrong checksum'),
          )
        : verified(
            source,
            (at, length) => remote.read(file, part, at, length),
            () => health.suspect(file, part),
          );
    await calls.run(path, sizeBytes, (signal) => bucket.write(path, chunks, signal));
    const stored = verified(path, (at, length) =>
      calls.run(path, length, (signal) => bucket.read(path, at, length, signal)),
    );
    while (!(await stored.next()).done);
  }

  #overdueAtMs(): GroupMs {
    return this.#options.clock.wallMs() - this.#limits.deleteAfterMs;
  }

  /** A master commits alone, and a slave that is promoted must find the objects that it lists. */
  #dueDeletions(countMax: number): string[] {
    const { table, role, status } = this.#options;
    const { bucket } = table();
    const { term } = role();
    const obsoleteAtMs = this.#overdueAtMs();
    if (bucket.obsoleteAt(obsoleteAtMs, 1).length === 0) return [];
    const { slaveId, peers, lastIndex } = status();
    if (this.#awaited?.term !== term) this.#awaited = { term, index: lastIndex, obsoleteAtMs };
    const slaveIndex = peers.find(({ id }) => id === slaveId)?.matchIndex ?? 0;
    if (slaveId === null || slaveIndex >= this.#awaited.index)
      [this.#deletableAtMs, this.#awaited] = [this.#awaited.obsoleteAtMs, null];
    return bucket.obsoleteAt(this.#deletableAtMs, countMax);
  }

  async #delete(locations: readonly string[]): Promise<void> {
    const batch = new Set(locations.slice(0, DELETIONS_PER_PASS));
    const { catalog, bucket } = this.#options.table();
    assert(!batch.has(bucket.upload), 'the current upload is not deleted');
    assert(
      catalog.files.every(({ location }) => !batch.has(location)),
      'a listed location is not deleted',
    );
    const deleted = [];
    try {
      for (const location of batch) {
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

async function* markerContents(): AsyncGenerator<Buffer> {
  yield Buffer.from('This folder holds the archive of a RaftMQ broker group. Keep this object.\n');
}
