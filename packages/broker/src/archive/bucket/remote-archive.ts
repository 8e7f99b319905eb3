import {
  Cached,
  errorText,
  Listeners,
  MqError,
  type CancelTimer,
  type Logger,
  type SchedulingClock,
} from '@raftmq/base';
import { type ArchiveBucket, type ArchiveFileInfo, type ArchivePart } from '@raftmq/broker-store';
import { type ArchiveTable } from '../../state/tables/archive-table.js';
import {
  BucketCalls,
  BucketTimeout,
  markerOf,
  ObjectMissing,
  objectOf,
  PARTS,
  pathIn,
  pathOf,
  type StoredObject,
} from './bucket-calls.js';
import { ReadSlots } from './read-slots.js';

const LIMITS = {
  timeoutMs: 5_000,
  /** One object gets a quarter of these two. */
  maxReads: 32,
  maxWaitingReads: 1_024,
  /** The interval of the checks while something fails. */
  retryMs: 2_000,
  readCheckIntervalMs: 60_000,
  accessCheckIntervalMs: 3_600_000,
};
/** The access check makes four requests, and may have to obtain credentials. It gets 8 s more. */
const ACCESS_COST_BYTES = 2 * 1024 ** 2;
/** After a failed read, the bucket gets this fraction of `timeoutMs` to show that it responds. */
const PROBE_TIMEOUT_FRACTION = 1 / 5;
const RETRIES_PER_CHECK = 8;

export interface RemoteArchiveOptions {
  readonly bucket: ArchiveBucket;
  readonly table: () => ArchiveTable;
  readonly settings: { readonly archiveBucket: string };
  /** Unique among all replicas that share the bucket. */
  readonly replicaId: string;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  readonly limits?: Partial<typeof LIMITS>;
}

interface Read extends StoredObject {
  readonly at: number;
  readonly sizeBytes: number;
}

/**
 * One replica's access to the archive files in S3. It reads from the locations in the catalog,
 * whatever `archiveBucket` is now. After a timeout, reads of that object fail at once until a
 * background check gets a response. If the bucket does not respond to a probe either, all reads do.
 */
export class RemoteArchive {
  readonly counts = { reads: 0, readBytes: 0, failedReads: 0 };
  /** Why this replica cannot write to `archiveBucket`; undefined before the first check. */
  accessError: string | null | undefined;
  /** Called when the bucket responds that an object does not exist, or is too short. */
  readonly onMissing = new Listeners<[file: ArchiveFileInfo, part: ArchivePart]>();
  readonly #options: RemoteArchiveOptions;
  readonly #limits: typeof LIMITS;
  readonly #calls: BucketCalls;
  readonly #probes: BucketCalls;
  readonly #slots: ReadSlots;
  /** The last read of each listed object, if it failed. By path, the least recently tried first. */
  readonly #failures = new Map<string, Read & { readonly error: unknown }>();
  /** The last probe of each bucket, if it failed. By bucket name. */
  readonly #outages = new Map<
    string,
    { readonly file: ArchiveFileInfo; readonly error: unknown }
  >();
  readonly #probing = new Set<string>();
  readonly #newest = new Cached<ReadonlyMap<string, ArchiveFileInfo>>();
  #nextReadCheckMs = -Infinity;
  #nextAccessCheckMs = -Infinity;
  /** By check: ends the pause before it is repeated. */
  readonly #pauses = new Map<unknown, CancelTimer>();

  constructor(options: RemoteArchiveOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#calls = new BucketCalls(options.clock, this.#limits.timeoutMs);
    this.#probes = new BucketCalls(options.clock, this.#limits.timeoutMs * PROBE_TIMEOUT_FRACTION);
    this.#slots = new ReadSlots(this.#limits);
  }

  /** Why reads fail, or null. */
  get readError(): string | null {
    for (const known of [this.#failures, this.#outages])
      for (const { error } of known.values()) return errorText(error);
    return null;
  }

  /** Whether the last read of the object failed. It is repeated in the background. */
  hasFailed(object: StoredObject): boolean {
    return this.#failures.has(pathOf(object));
  }

  /** Whether the bucket of a file fails as a whole. */
  hasOutage(file: ArchiveFileInfo): boolean {
    return this.#outages.has(bucketOf(file));
  }

  start(): void {
    // An access check that hangs must not delay the end of an outage.
    this.#repeat(() => this.#checkAccess());
    this.#repeat(() => this.#checkReads());
  }

  #repeat(check: () => Promise<void>): void {
    void check().then(() => {
      if (this.#calls.isClosed) return;
      const again = (): void => this.#repeat(check);
      this.#pauses.set(check, this.#options.clock.setTimer(this.#limits.retryMs, again));
    });
  }

  close(): void {
    for (const cancel of this.#pauses.values()) cancel();
    this.#calls.close();
    this.#probes.close();
  }

  /** Repeats the access check soon. */
  writeFailed(): void {
    this.#nextAccessCheckMs = -Infinity;
  }

  /** For `ArchiveFiles.readRemote`. Rejects only with MqError ARCHIVE_UNAVAILABLE. */
  readonly read = async (
    file: ArchiveFileInfo,
    part: ArchivePart,
    at: number,
    sizeBytes: number,
  ): Promise<Buffer> => {
    this.counts.reads++;
    try {
      const bytes = await this.#readInTurn({ file, part, at, sizeBytes });
      if (bytes === null)
        throw new ObjectMissing(
          'ARCHIVE_UNAVAILABLE',
          `messages in S3 cannot be read now: ${objectOf(file.location, part)} is missing. Run "raftmq doctor".`,
        );
      this.counts.readBytes += sizeBytes;
      return bytes;
    } catch (error) {
      this.counts.failedReads++;
      if (error instanceof ObjectMissing) throw error;
      throw new MqError(
        'ARCHIVE_UNAVAILABLE',
        `messages in S3 cannot be read now: ${errorText(error)}`,
      );
    }
  };

  /** Whether the bucket has the other part of a file, its newest file, or the marker of its folder. */
  async findsOtherObject({ file }: StoredObject): Promise<boolean> {
    const { location } = this.#newestFiles().get(bucketOf(file)) ?? file;
    const paths = PARTS.flatMap((part) => [
      objectOf(file.location, part),
      objectOf(location, part),
    ]);
    for (const path of new Set([...paths, markerOf(file.location)]))
      if ((await this.#get(this.#calls, path, 0, 1).catch(() => null)) !== null) return true;
    return false;
  }

  /** By bucket name. */
  #newestFiles(): ReadonlyMap<string, ArchiveFileInfo> {
    const { catalog } = this.#options.table();
    return this.#newest.get([catalog], () => {
      const uploaded = catalog.files.filter(({ location }) => location !== '');
      return new Map(uploaded.map((file) => [bucketOf(file), file]));
    });
  }

  #readInTurn(read: Read): Promise<Buffer | null> {
    const path = pathOf(read);
    const failAfterTimeout = (): void => {
      for (const failure of [this.#outages.get(bucketOf(read.file)), this.#failures.get(path)])
        if (failure?.error instanceof BucketTimeout) throw failure.error;
    };
    failAfterTimeout();
    return this.#slots.run(path, () => {
      failAfterTimeout();
      return this.#request(read);
    });
  }

  async #get(
    calls: BucketCalls,
    path: string,
    at: number,
    sizeBytes: number,
  ): Promise<Buffer | null> {
    const { bucket } = this.#options;
    const bytes = await calls.run(path, sizeBytes, (signal) =>
      bucket.read(path, at, sizeBytes, signal),
    );
    return bytes?.length === sizeBytes ? bytes : null;
  }

  async #request(read: Read): Promise<Buffer | null> {
    const { file, part, at, sizeBytes } = read;
    const path = pathOf(read);
    try {
      const bytes = await this.#get(this.#calls, path, at, sizeBytes);
      this.#failures.delete(path);
      this.#endOutage(bucketOf(file));
      if (bytes === null) this.onMissing.emit(file, part);
      return bytes;
    } catch (error) {
      if (this.#failures.size === 0 && !this.#calls.isClosed)
        this.#options.logger.warn({ error: errorText(error) }, 'a read from S3 failed');
      this.#failures.delete(path);
      this.#failures.set(path, { ...read, error });
      if (!this.hasOutage(file)) void this.#probe(file, this.#probes);
      throw error;
    }
  }

  /** Tells an outage from a fault of single objects. That an object is absent is also a response. */
  async #probe(file: ArchiveFileInfo, calls: BucketCalls): Promise<void> {
    const name = bucketOf(file);
    if (this.#probing.has(name)) return;
    this.#probing.add(name);
    try {
      await this.#get(calls, markerOf(file.location), 0, 1);
      this.#endOutage(name);
    } catch (error) {
      this.#outages.set(name, { file, error });
    } finally {
      this.#probing.delete(name);
    }
  }

  #endOutage(name: string): void {
    if (!this.#outages.delete(name)) return;
    this.#options.logger.info({ bucket: name }, 'reads from S3 work again');
    for (const [path, { file }] of this.#failures)
      if (bucketOf(file) === name) this.#failures.delete(path);
  }

  /** Repeats failed requests, and regularly reads from the newest file in each bucket. */
  async #checkReads(): Promise<void> {
    const { table, clock } = this.#options;
    const newest = this.#newestFiles();
    for (const name of this.#outages.keys()) if (!newest.has(name)) this.#outages.delete(name);
    const due: Read[] = [];
    for (const [path, read] of this.#failures) {
      if (table().file(read.file.name)?.location !== read.file.location)
        this.#failures.delete(path);
      else if (due.push(read) === RETRIES_PER_CHECK) break;
    }
    if (newest.size > 0 && clock.monotonicMs() >= this.#nextReadCheckMs) {
      this.#nextReadCheckMs = clock.monotonicMs() + this.#limits.readCheckIntervalMs;
      for (const file of newest.values())
        due.push({ file, part: 'data', at: file.data.sizeBytes - 1, sizeBytes: 1 });
    }
    await Promise.allSettled([
      ...due.map((read) => this.#request(read)),
      ...[...this.#outages.values()].map(({ file }) => this.#probe(file, this.#calls)),
    ]);
  }

  async #checkAccess(): Promise<void> {
    const { bucket, settings, replicaId, clock, logger } = this.#options;
    if (settings.archiveBucket === '' || clock.monotonicMs() < this.#nextAccessCheckMs) return;
    const path = pathIn(settings.archiveBucket, `access-check-${replicaId}`);
    try {
      await this.#calls.run(path, ACCESS_COST_BYTES, (signal) => bucket.checkAccess(path, signal));
      if (this.accessError !== null)
        logger.info({ archiveBucket: settings.archiveBucket }, 'the S3 bucket is usable');
      this.accessError = null;
      this.#nextAccessCheckMs = clock.monotonicMs() + this.#limits.accessCheckIntervalMs;
    } catch (error) {
      if (!this.accessError && !this.#calls.isClosed)
        logger.error({ error: errorText(error) }, 'the S3 bucket is not usable');
      this.accessError = errorText(error);
    }
  }
}

function bucketOf({ location }: ArchiveFileInfo): string {
  return location.slice(0, location.indexOf('/', 's3://'.length));
}
