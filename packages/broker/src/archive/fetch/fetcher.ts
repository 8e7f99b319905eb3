import { errorText, LogRateLimiter, sleep } from '@raftmq/base';
import {
  chunksOf,
  isInBucket,
  MissingBlock,
  type ArchiveFileInfo,
  type ArchiveInputError,
  type ArchivePart,
  type DataDamage,
  type ReadCopy,
} from '@raftmq/broker-store';
import { lacksPart, overlaps, type LackedFile } from './inventory.js';
import { lossOf } from './lost-messages.js';
import { type SyncContext } from './options.js';
import { PartCopies, type Supervise } from './part-copies.js';
import { peerInputsOf } from './peer-inputs.js';

interface Fetch {
  readonly file: ArchiveFileInfo;
  readonly part: ArchivePart;
}

/** Fetches that run one at a time. */
interface FetchQueue {
  readonly isRebuild: boolean;
  /** The next fetch is last. */
  waiting: Fetch[];
  current: Fetch | null;
  /** Settles when `current` has ended. */
  fetching?: Promise<unknown>;
  running: Promise<void> | null;
}

interface Problem {
  readonly reason: string;
  /** The ranges of the data part that no source provided. */
  readonly damage?: readonly DataDamage[];
  /** Whether every source has responded, and live records are in none of them. */
  readonly isLost?: boolean;
  /** How much was read, if every source has responded. */
  readonly readBytes?: number;
}

interface Failure extends Problem {
  readonly delayMs: number;
  readonly retryAtMs: number;
}

/** Keeps a replica from asking for thousands of unavailable files in a tight loop. */
const FAILURE_PAUSE_MS = 50;
/** Each attempt reads the damaged ranges at every source, so a large one is repeated less often. */
const RETRY_BYTES_PER_MS = 1024;
const LOG_INTERVAL_MS = 30_000;
/**
 * The fractions of the space above `diskRefusePercent` that a fetch leaves free. A file that replaces
 * local data may use most of it, because that is how a full replica frees space.
 */
const REBUILD_RESERVE = 0.8;
const REPLACEMENT_RESERVE = 0.05;
const REPLACEMENT_RESERVE_MAX_BYTES = 256 * 1024 * 1024;

/**
 * Gets the parts that this replica lacks. It assembles a data part from whichever source has each block
 * intact, and rebuilds an index part that none has. Files that replace local or damaged data have their
 * own queue without a rate limit, so that a rebuild never makes the log grow.
 */
export class Fetcher {
  fetchedBytes = 0;
  failedFetches = 0;
  readonly #context: SyncContext;
  readonly #onFetched: () => void;
  readonly #queues: readonly FetchQueue[] = [false, true].map((isRebuild) => ({
    isRebuild,
    waiting: [],
    current: null,
    running: null,
  }));
  readonly #failures = new WeakMap<ArchiveFileInfo, Failure>();
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  /** Each ends a wait. */
  readonly #interrupts = new Set<() => void>();
  #isClosed = false;

  constructor(context: SyncContext, onFetched: () => void) {
    this.#context = context;
    this.#onFetched = onFetched;
  }

  /** Replaces the list of files to fetch. */
  want(lacked: readonly LackedFile[]): void {
    for (const queue of this.#queues) {
      const fetches: Fetch[] = [];
      for (const { file, parts, replacesLocalData, isDamaged } of lacked)
        if (queue.isRebuild !== (replacesLocalData || isDamaged))
          for (const part of parts) fetches.push({ file, part });
      const only = (part: ArchivePart): Fetch[] => fetches.filter((one) => one.part === part);
      // Segments are deleted oldest first. A rebuild starts with the newest files, which live longest.
      queue.waiting = queue.isRebuild ? only('data').concat(only('index')) : fetches.reverse();
      // Files that keep failing must not delay the others.
      const hasFailed = ({ file }: Fetch): number => Number(this.#failures.has(file));
      queue.waiting.sort((a, b) => hasFailed(b) - hasFailed(a));
      if (fetches.length > 0)
        queue.running ??= this.#drain(queue)
          .catch(this.#context.onFatal)
          .finally(() => (queue.running = null));
    }
  }

  isFetching(name: string): boolean {
    return this.#queues.some(({ current }) => current?.file.name === name);
  }

  /** Why the last fetch of a file failed; '' if it did not. */
  failureOf(file: ArchiveFileInfo): string {
    return this.#failures.get(file)?.reason ?? '';
  }

  /** Whether the last fetch of a file found that no source has some of its live records. */
  isLost(file: ArchiveFileInfo): boolean {
    return this.#failures.get(file)?.isLost === true;
  }

  /** Resolves when no fetch of a file that is neither listed nor expected can store its part any more. */
  async endUnwanted(): Promise<void> {
    const unwanted = this.#queues.filter(
      ({ current }) => current !== null && !this.#isWanted(current),
    );
    if (unwanted.length === 0) return;
    for (const interrupt of this.#interrupts) interrupt();
    for (const { fetching } of unwanted) await fetching;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const interrupt of this.#interrupts) interrupt();
    for (const { running } of this.#queues) await running;
  }

  get #isBehind(): boolean {
    const { leaderId, leaderCommitIndex } = this.#context.driver.status();
    return leaderId !== null && this.#context.log.lastIndex < leaderCommitIndex;
  }

  /**
   * While a slave or a voter that has lost its disk is behind, the group tolerates one failure less.
   * That is not so for a replica that is being added, which does not find itself among the voters.
   */
  get #hasLogPriority(): boolean {
    const { id, members, recovery, slaveId } = this.#context.driver.status();
    const isVoter = members.length > 1 && members.some((one) => one.id === id && one.voter);
    return (id === slaveId || (isVoter && recovery === 'lost-disk')) && this.#isBehind;
  }

  async #drain(queue: FetchQueue): Promise<void> {
    const { clock } = this.#context;
    for (let next = queue.waiting.pop(); next !== undefined; next = queue.waiting.pop()) {
      const { file } = next;
      if (queue.isRebuild && !this.#context.isExpected(file.name) && this.#hasLogPriority) continue;
      const isDue = (this.#failures.get(file)?.retryAtMs ?? -Infinity) <= clock.monotonicMs();
      if (!isDue || !this.#isWanted(next) || this.isFetching(file.name)) continue;
      queue.current = next;
      const problem = await (queue.fetching = this.#fetch(next, queue.isRebuild));
      queue.current = null;
      if (problem === null) {
        this.#failures.delete(file);
        if (!queue.isRebuild) this.#onFetched();
      } else if (this.#isWanted(next)) {
        this.#noteFailure(next, problem);
        await this.#pause(FAILURE_PAUSE_MS);
      }
    }
  }

  #isWanted({ file, part }: Fetch): boolean {
    const { state, archive } = this.#context;
    const isListed =
      state.tables.archive.file(file.name) === file || this.#context.isExpected(file.name);
    return !this.#isClosed && isListed && lacksPart(archive, file, part);
  }

  /** @returns why it failed, or null */
  async #fetch(fetch: Fetch, isRebuild: boolean): Promise<Problem | null> {
    const { archive, disk, logger, onRepaired } = this.#context;
    const { file, part } = fetch;
    const wasDamaged = archive.isDamaged(file.name);
    await disk.check();
    if (!this.#hasSpace(file[part].sizeBytes, isRebuild))
      return { reason: `the disk has no space for ${file[part].sizeBytes} more bytes` };
    // The leader has new files first. A rebuild spares it.
    const copies = new PartCopies(this.#context, file, isRebuild, (read, request) =>
      this.#read(fetch, isRebuild, read, request),
    );
    try {
      const isCopied = part === 'index' && (await this.#copyIndex(file, copies));
      const damage = isCopied ? [] : await this.#assemble(fetch, await copies.of('data'));
      if (damage.length > 0) return await this.#explain(file, damage, copies);
    } catch (error) {
      return { reason: errorText(error) };
    }
    if (wasDamaged) {
      logger.warn({ file: file.name, part }, 'damaged archive file repaired');
      onRepaired?.();
    }
    return null;
  }

  /** @returns whether a source had an intact copy */
  async #copyIndex(file: ArchiveFileInfo, copies: PartCopies): Promise<boolean> {
    const { archive, limits } = this.#context;
    for (const read of await copies.of('index')) {
      const chunks = chunksOf(read, file.index.sizeBytes, limits.chunkBytes);
      if (
        await archive.receive(file, 'index', chunks).then(
          () => true,
          () => false,
        )
      )
        return true;
    }
    return false;
  }

  /** @returns the ranges that no copy has; none if the part was stored */
  async #assemble({ file, part }: Fetch, copies: readonly ReadCopy[]): Promise<DataDamage[]> {
    const { repair } = this.#context.archive;
    const known = await repair.findDamage(file, copies, this.#failures.get(file)?.damage ?? []);
    if (known.length > 0) return known;
    try {
      await repair.assemble(file, part, copies);
      return [];
    } catch (error) {
      if (!(error instanceof MissingBlock)) throw error;
      const rest = { at: error.at, sizeBytes: file.data.sizeBytes - error.at };
      const damage = await repair.findDamage(file, copies, [rest]);
      if (damage.length === 0) throw error;
      return damage;
    }
  }

  /** If its log and older files, or those of other replicas, have the live records, the leader also replaces the file. */
  async #explain(
    file: ArchiveFileInfo,
    damage: DataDamage[],
    copies: PartCopies,
  ): Promise<Problem> {
    const { archive, archiver, driver } = this.#context;
    const block = `the block at offset ${damage[0]!.at}`;
    if (copies.silence !== '') return { reason: `cannot get ${block}; ${copies.silence}`, damage };
    if (isInBucket(file)) archive.onRemoteDamage.emit(file);
    const problem = { reason: `no intact copy of ${block}`, damage, readBytes: copies.readBytes };
    if (!driver.status().writable) return problem;
    const loss = await lossOf(this.#context, file, damage);
    const inputs = loss === null ? [] : await peerInputsOf(this.#context, file);
    // Block headers have no positions, so only the job can look for their records in the log.
    const isCertain =
      archive.holds(file.name, 'index') || (loss?.isListed === false && !this.#mayCover(file));
    // Only the job can look into an older file that has no index part.
    const hasInputs =
      inputs.length > 0 ||
      archive.unindexed().some((one) => one.name !== file.name && overlaps([file], one));
    if (loss !== null && isCertain && !hasInputs) return { ...problem, isLost: true };
    try {
      await this.#unlessClosed(archiver.repair(file.name, await copies.of('data'), false, inputs));
      return problem;
    } catch (error) {
      // An error of the job crosses a thread, which does not keep its class.
      if (loss === null || (error as Partial<ArchiveInputError>).input === undefined) throw error;
      const readBytes = Math.max(problem.readBytes, file.data.sizeBytes);
      return { ...problem, readBytes, isLost: true };
    }
  }

  /** Whether the log or an older file has the start of the range of a file, and so maybe all of it. */
  #mayCover({ name, fromPosition }: ArchiveFileInfo): boolean {
    const { archive, log } = this.#context;
    return (
      log.firstPosition <= fromPosition ||
      [...archive.local()].some(
        (one) => one.name !== name && one.info?.fromPosition === fromPosition,
      )
    );
  }

  #hasSpace(sizeBytes: number, isRebuild: boolean): boolean {
    const { disk, settings } = this.#context;
    const spareBytes = disk.totalBytes * (1 - settings.diskRefusePercent / 100);
    const reserveBytes = isRebuild
      ? spareBytes * REBUILD_RESERVE
      : Math.min(spareBytes * REPLACEMENT_RESERVE, REPLACEMENT_RESERVE_MAX_BYTES);
    return disk.totalBytes === 0 || disk.freeBytes - sizeBytes >= reserveBytes;
  }

  async #read(
    fetch: Fetch,
    isRebuild: boolean,
    read: () => Promise<Buffer>,
    { sizeBytes, isRemote }: Parameters<Supervise>[1],
  ): Promise<Buffer> {
    const { settings, clock } = this.#context;
    // The log and the other queue use the same disk.
    if (!this.#hasSpace(sizeBytes, isRebuild)) throw new Error('the local disk is full');
    const startedAtMs = clock.monotonicMs();
    const chunk = this.#isWanted(fetch) ? await this.#unlessClosed(read()) : null;
    if (chunk === null) throw new Error('the file is no longer needed');
    if (!isRemote) return chunk;
    this.fetchedBytes += chunk.length;
    const dueAtMs = startedAtMs + (1000 * chunk.length) / settings.archiveFetchBytesPerSecond;
    if (isRebuild) await this.#pause(dueAtMs - clock.monotonicMs());
    return chunk;
  }

  #noteFailure({ file, part }: Fetch, problem: Problem): void {
    const { reason, damage = [], readBytes = 0 } = problem;
    const { clock, driver, limits, logger } = this.#context;
    const nowMs = clock.monotonicMs();
    const last = this.#failures.get(file);
    const delayMs = Math.min(limits.retryMaxMs, 2 * (last?.delayMs ?? FAILURE_PAUSE_MS));
    const damagedBytes = damage.reduce((total, one) => total + one.sizeBytes, 0);
    const readMs = Math.min(damagedBytes, readBytes) / RETRY_BYTES_PER_MS;
    this.#failures.set(file, { ...problem, delayMs, retryAtMs: nowMs + Math.max(delayMs, readMs) });
    this.failedFetches++;
    // A follower that catches up asks for files that the leader has replaced already. For a new
    // replica, that lasts as long as it copies the log.
    const isNew = driver.status().recovery === 'lost-disk' && !this.#context.isExpected(file.name);
    const mayBeReplaced = isNew && this.#isBehind && problem.readBytes !== undefined;
    if (delayMs === limits.retryMaxMs && !mayBeReplaced && this.#logLimiter.pass(nowMs) !== null)
      logger.warn({ file: file.name, part, reason }, 'archive file cannot be fetched; retrying');
  }

  async #pause(delayMs: number): Promise<void> {
    if (delayMs > 0 && !this.#isClosed)
      await this.#unlessClosed(sleep(this.#context.clock, delayMs));
  }

  #unlessClosed<T>(work: Promise<T>): Promise<T | null> {
    return new Promise((resolve, reject) => {
      const interrupt = (): void => resolve(null);
      this.#interrupts.add(interrupt);
      work.finally(() => this.#interrupts.delete(interrupt)).then(resolve, reject);
    });
  }
}
