import { crc32, errorText, MqError, type CancelTimer, type Clock, type Logger } from '@raftmq/base';
import {
  type ArchiveBucket,
  type ArchiveFileInfo,
  type ArchivePart,
  type Verifiable,
  type VerifiedSlice,
} from '@raftmq/broker-store';
import { type ArchiveTable } from '../../state/tables/archive-table.js';
import {
  BucketCalls,
  BucketTimeout,
  ObjectMissing,
  objectOf,
  PARTS,
  pathIn,
} from './bucket-calls.js';

const LIMITS = {
  timeoutMs: 5_000,
  maxReads: 16,
  maxWaitingReads: 1_024,
  /** The interval of the checks while something fails. */
  retryMs: 2_000,
  readCheckIntervalMs: 60_000,
  accessCheckIntervalMs: 3_600_000,
};
/** The access check makes four requests, and may have to obtain credentials. It gets 8 s more. */
const ACCESS_COST_BYTES = 2 * 1024 ** 2;

export interface RemoteArchiveOptions {
  readonly bucket: ArchiveBucket;
  readonly table: () => ArchiveTable;
  readonly settings: { readonly archiveBucket: string };
  /** Unique among all replicas that share the bucket. */
  readonly replicaId: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<typeof LIMITS>;
}

interface Block {
  readonly at: number;
  readonly sizeBytes: number;
  readonly checksum: number;
}

interface StoredPart {
  readonly file: ArchiveFileInfo;
  readonly part: ArchivePart;
  readonly damaged?: Block;
}

/**
 * One replica's access to the archive files in S3. It reads from the locations in the catalog,
 * whatever `archiveBucket` is now. After a timeout, reads from that bucket fail at once until a
 * background check gets a response.
 */
export class RemoteArchive implements Verifiable {
  readonly counts = { reads: 0, readBytes: 0, failedReads: 0 };
  /** Why this replica cannot write to `archiveBucket`; undefined before the first check. */
  accessError: string | null | undefined;
  readonly #options: RemoteArchiveOptions;
  readonly #limits: typeof LIMITS;
  readonly #calls: BucketCalls;
  /** The last read, if it failed, by bucket name. */
  readonly #failures = new Map<string, StoredPart & { readonly error: unknown }>();
  /** By object; the least recently checked is first. */
  readonly #missing = new Map<string, StoredPart>();
  readonly #waiting: (() => void)[] = [];
  #reading = 0;
  #nextReadCheckMs = -Infinity;
  #nextAccessCheckMs = -Infinity;
  #cancel: CancelTimer | null = null;

  constructor(options: RemoteArchiveOptions) {
    this.#options = options;
    this.#limits = { ...LIMITS, ...options.limits };
    this.#calls = new BucketCalls(options.clock, this.#limits.timeoutMs);
  }

  /** Why reads fail, or null. */
  get readError(): string | null {
    for (const { error } of this.#failures.values()) return errorText(error);
    return null;
  }

  /** The objects of listed files that were not found, or are damaged. */
  get missing(): string[] {
    return [...this.#missing].flatMap(([path, { file }]) => (this.#isListed(file) ? [path] : []));
  }

  isMissing({ location }: ArchiveFileInfo, part: ArchivePart): boolean {
    return this.#missing.size > 0 && this.#missing.has(objectOf(location, part));
  }

  start(): void {
    void Promise.all([this.#checkAccess(), this.#checkReads()]).then(() => {
      if (this.#calls.isClosed) return;
      this.#cancel = this.#options.clock.setTimer(this.#limits.retryMs, () => this.start());
    });
  }

  close(): void {
    this.#cancel?.();
    this.#calls.close();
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
      const bytes = await this.#readInTurn({ file, part }, at, sizeBytes);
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

  /** For `ArchiveFiles.onRemoteDamage`. The object counts as missing until the block is intact. */
  readonly noteDamage = (file: ArchiveFileInfo, damaged: Block): void => {
    const path = objectOf(file.location, 'data');
    if (!this.#missing.has(path))
      this.#options.logger.error({ path }, 'an object of the archive is damaged in S3');
    this.#missing.set(path, { file, part: 'data', damaged });
  };

  /** Checks that both objects of one file exist with their full size. The cursor is a position. */
  async verify(cursor: string): Promise<VerifiedSlice> {
    const file = this.#files().find(({ fromPosition }) => fromPosition >= Number(cursor));
    if (file === undefined) return { next: null, sizeBytes: 0, damaged: 0 };
    let damaged = 0;
    for (const part of PARTS)
      if ((await this.#readInTurn({ file, part }, file[part].sizeBytes - 1, 1)) === null) damaged++;
    return { next: String(file.endPosition), sizeBytes: PARTS.length, damaged };
  }

  #files(): ArchiveFileInfo[] {
    return this.#options.table().catalog.files.filter(({ location }) => location !== '');
  }

  #isListed({ name, location }: ArchiveFileInfo): boolean {
    return this.#options.table().file(name)?.location === location;
  }

  async #readInTurn(stored: StoredPart, at: number, sizeBytes: number): Promise<Buffer | null> {
    const { maxReads, maxWaitingReads } = this.#limits;
    const failAfterTimeout = (): void => {
      const error = this.#failures.get(bucketOf(stored.file))?.error;
      if (error instanceof BucketTimeout) throw error;
    };
    failAfterTimeout();
    if (this.#waiting.length >= maxWaitingReads)
      throw new Error(`${maxWaitingReads} reads are already waiting. Try again.`);
    if (this.#reading < maxReads) this.#reading++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      failAfterTimeout();
      return await this.#request(stored, at, sizeBytes);
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#reading--;
      else next();
    }
  }

  async #request(
    { file, part }: StoredPart,
    at: number,
    sizeBytes: number,
  ): Promise<Buffer | null> {
    const { bucket, logger } = this.#options;
    const [path, name] = [objectOf(file.location, part), bucketOf(file)];
    try {
      const bytes = await this.#calls.run(path, sizeBytes, (signal) =>
        bucket.read(path, at, sizeBytes, signal),
      );
      if (this.#failures.delete(name)) logger.info({ bucket: name }, 'reads from S3 work again');
      if (bytes === null && !this.#missing.has(path)) {
        logger.error({ path }, 'an object of the archive is missing in S3');
        this.#missing.set(path, { file, part });
      }
      return bytes;
    } catch (error) {
      if (!this.#failures.has(name) && !this.#calls.isClosed)
        logger.warn({ error: errorText(error) }, 'a read from S3 failed');
      this.#failures.set(name, { file, part, error });
      throw error;
    }
  }

  /** Reads the damaged block, or else the last byte. */
  async #isIntact(one: StoredPart): Promise<boolean> {
    const { file, part, damaged } = one;
    const { at, sizeBytes } = damaged ?? { at: file[part].sizeBytes - 1, sizeBytes: 1 };
    const bytes = await this.#request(one, at, sizeBytes).catch(() => null);
    return bytes !== null && (damaged === undefined || crc32(bytes) === damaged.checksum);
  }

  /** Repeats the failed reads, and regularly reads from the newest file in each bucket. */
  async #checkReads(): Promise<void> {
    for (const known of [this.#failures, this.#missing])
      for (const [key, { file }] of known) if (!this.#isListed(file)) known.delete(key);
    const due = new Map<string, StoredPart>();
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= this.#nextReadCheckMs) {
      for (const file of this.#files()) due.set(bucketOf(file), { file, part: 'data' });
      if (due.size > 0) this.#nextReadCheckMs = nowMs + this.#limits.readCheckIntervalMs;
    }
    for (const [name, failed] of this.#failures) due.set(name, failed);
    await Promise.all([...due.values()].map((one) => this.#isIntact(one)));
    for (const [path, one] of this.#missing) {
      this.#missing.delete(path);
      this.#missing.set(path, one);
      if (!(await this.#isIntact(one))) break;
      this.#missing.delete(path);
    }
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
