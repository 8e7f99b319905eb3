import { errorText, LogRateLimiter } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchivePart } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { isRemote, lacksPart, type LackedFile } from './inventory.js';
import { type SyncContext } from './options.js';

type Source = NodeId | 'bucket';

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
  running: Promise<void> | null;
}

interface Failure {
  readonly reason: string;
  readonly delayMs: number;
  readonly retryAtMs: number;
}

/** Keeps a replica from asking for thousands of unavailable files in a tight loop. */
const FAILURE_PAUSE_MS = 50;
const LOG_INTERVAL_MS = 30_000;
/**
 * The shares of the space above `diskRefusePercent` that a fetch leaves free. A file that replaces
 * local data may use most of it, because that is how a full replica frees space.
 */
const [REBUILD_RESERVE, REPLACEMENT_RESERVE] = [0.8, 0.05];
const REPLACEMENT_RESERVE_MAX_BYTES = 256 * 1024 * 1024;

/**
 * Copies parts from other replicas or the bucket. Files that replace local or damaged data have their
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

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const interrupt of this.#interrupts) interrupt();
    for (const { running } of this.#queues) await running;
  }

  /** Until this replica votes, the group tolerates one failure less, so the log has priority. */
  #needsLogToVote(): boolean {
    const { driver, log } = this.#context;
    const { id, members, recovery, leaderId, leaderCommitIndex } = driver.status();
    const votes = recovery !== 'lost-disk' && members.some((one) => one.id === id && one.voter);
    return !votes && leaderId !== null && log.lastIndex < leaderCommitIndex;
  }

  async #drain(queue: FetchQueue): Promise<void> {
    const { clock } = this.#context;
    for (let next = queue.waiting.pop(); next !== undefined; next = queue.waiting.pop()) {
      const { file } = next;
      if (queue.isRebuild && !this.#context.isExpected(file.name) && this.#needsLogToVote())
        continue;
      const isDue = (this.#failures.get(file)?.retryAtMs ?? -Infinity) <= clock.monotonicMs();
      if (!isDue || !this.#isWanted(next) || this.isFetching(file.name)) continue;
      queue.current = next;
      const reason = await this.#fetch(next, queue.isRebuild);
      queue.current = null;
      if (reason === null) {
        this.#failures.delete(file);
        if (!queue.isRebuild) this.#onFetched();
      } else if (this.#isWanted(next)) {
        this.#noteFailure(next, reason);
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
  async #fetch(fetch: Fetch, isRebuild: boolean): Promise<string | null> {
    const { archive, disk, logger, onRepaired } = this.#context;
    const { file, part } = fetch;
    const reasons: string[] = [];
    const wasDamaged = archive.isDamaged(file.name);
    for (const source of this.#sources(file, isRebuild)) {
      await disk.check();
      if (!this.#hasSpace(file[part].sizeBytes, isRebuild))
        return `the disk has no space for ${file[part].sizeBytes} more bytes`;
      try {
        await archive.receive(file, part, this.#chunks(fetch, source, isRebuild));
      } catch (error) {
        reasons.push(`${source === 'bucket' ? source : `replica ${source}`}: ${errorText(error)}`);
        continue;
      }
      if (wasDamaged) {
        logger.warn({ file: file.name, part, source }, 'damaged archive file repaired');
        onRepaired?.();
      }
      return null;
    }
    return reasons.join('; ') || 'no other replica is connected';
  }

  /** The leader has new files first. A rebuild spares it. */
  #sources(file: ArchiveFileInfo, isRebuild: boolean): Source[] {
    const { driver, archive } = this.#context;
    const { peersConnected, leaderId } = driver.status();
    const rank = (id: NodeId): number => Number((id === leaderId) === isRebuild);
    const peers = [...peersConnected].sort((a, b) => rank(a) - rank(b));
    return isRemote(archive, file) ? [...peers, 'bucket'] : peers;
  }

  #hasSpace(sizeBytes: number, isRebuild: boolean): boolean {
    const { disk, settings } = this.#context;
    const spareBytes = disk.totalBytes * (1 - settings.diskRefusePercent / 100);
    const reserveBytes = isRebuild
      ? spareBytes * REBUILD_RESERVE
      : Math.min(spareBytes * REPLACEMENT_RESERVE, REPLACEMENT_RESERVE_MAX_BYTES);
    return disk.totalBytes === 0 || disk.freeBytes - sizeBytes >= reserveBytes;
  }

  async *#chunks(fetch: Fetch, source: Source, isRebuild: boolean): AsyncIterable<Buffer> {
    const { archive, peers, settings, limits, clock } = this.#context;
    const { file, part } = fetch;
    for (let at = 0; at < file[part].sizeBytes;) {
      if (!this.#isWanted(fetch)) throw new Error('the file is no longer needed');
      const bytesMax = Math.min(limits.chunkBytes, file[part].sizeBytes - at);
      // The log and the other queue use the same disk.
      if (!this.#hasSpace(bytesMax, isRebuild)) throw new Error('the local disk is full');
      const startedAtMs = clock.monotonicMs();
      const chunk = await this.#unlessClosed(
        source === 'bucket'
          ? archive.readRemote!(file, part, at, bytesMax)
          : peers.read(source, { name: file.name, part, at, bytesMax }),
      );
      if (chunk === null || chunk.length === 0) throw new Error('no intact copy, or no response');
      at += chunk.length;
      this.fetchedBytes += chunk.length;
      yield chunk;
      const dueAtMs = startedAtMs + (1000 * chunk.length) / settings.archiveFetchBytesPerSecond;
      if (isRebuild) await this.#pause(dueAtMs - clock.monotonicMs());
    }
  }

  #noteFailure({ file, part }: Fetch, reason: string): void {
    const { clock, limits, logger } = this.#context;
    const nowMs = clock.monotonicMs();
    const last = this.#failures.get(file);
    const delayMs = Math.min(limits.retryMaxMs, 2 * (last?.delayMs ?? FAILURE_PAUSE_MS));
    this.#failures.set(file, { reason, delayMs, retryAtMs: nowMs + delayMs });
    this.failedFetches++;
    // A follower that catches up asks for files that the leader has replaced already.
    if (delayMs === limits.retryMaxMs && this.#logLimiter.pass(nowMs) !== null)
      logger.warn({ file: file.name, part, reason }, 'archive file cannot be fetched; retrying');
  }

  async #pause(delayMs: number): Promise<void> {
    if (delayMs <= 0 || this.#isClosed) return;
    let cancel = (): void => undefined;
    await this.#unlessClosed(
      new Promise<void>((resolve) => (cancel = this.#context.clock.setTimer(delayMs, resolve))),
    );
    cancel();
  }

  #unlessClosed<T>(work: Promise<T>): Promise<T | null> {
    return new Promise((resolve, reject) => {
      const interrupt = (): void => resolve(null);
      this.#interrupts.add(interrupt);
      work.finally(() => this.#interrupts.delete(interrupt)).then(resolve, reject);
    });
  }
}
