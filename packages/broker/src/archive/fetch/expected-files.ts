import { type PositionRange, type ArchiveFileInfo, type InstallGuard } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { hasRequiredParts } from '../write/repairs.js';
import { isCovered, lacksPart, overlaps, type LackedFile } from './inventory.js';
import { usedPercent, type FileListing, type SyncContext } from './options.js';
import { type ReplacementCheck } from './replacement-check.js';

/** The listing of the replica whose snapshot this one needs. */
interface Listing extends FileListing {
  /** The files that it cannot read itself. */
  readonly unreadable: ReadonlySet<ArchiveFileInfo>;
  readonly atMs: number;
}

interface Install {
  source: NodeId;
  /** A replica that applies entries again needs no snapshot. */
  readonly appliedIndex: number;
  listing: Listing | null;
}

/**
 * The files that another replica lists, and that this one fetches before its own catalog has them.
 *
 * A snapshot install discards the log, so it waits for the files that replace the log. A slave also
 * waits for the later files, if they fit: until then it can be promoted with its old log, and
 * afterward it is complete again. The wait can be long, so the files are verified when it ends.
 */
export class ExpectedFiles implements InstallGuard {
  readonly #context: SyncContext;
  readonly #replacements: ReplacementCheck;
  readonly #failureOf: (file: ArchiveFileInfo) => string;
  readonly #wake: () => void;
  /** By name: see {@link hold}. */
  readonly #requested = new Map<string, { file: ArchiveFileInfo; untilMs: number }>();
  #install: Install | null = null;
  #listedNames = new Set<string>();
  #isAsking = false;

  constructor(
    context: SyncContext,
    replacements: ReplacementCheck,
    failureOf: (file: ArchiveFileInfo) => string,
    wake: () => void,
  ) {
    this.#context = context;
    this.#replacements = replacements;
    this.#failureOf = failureOf;
    this.#wake = wake;
  }

  prepare(source: NodeId): boolean {
    const { log, state } = this.#context;
    if (log.endPosition === log.firstPosition && !this.#isPromotable()) return true;
    if (this.#current() === null) this.#wake();
    this.#install ??= { source, appliedIndex: state.appliedIndex, listing: null };
    this.#install.source = source;
    return this.#isPrepared();
  }

  async mayDiscardLog(source: NodeId): Promise<boolean> {
    if (!this.prepare(source)) return false;
    const install = this.#current();
    // The entries that arrive from now on were read intact by their sender.
    const { endPosition } = this.#context.log;
    const fromPosition = Math.min(install?.listing?.endPosition ?? 0, endPosition);
    if (await this.#hasIntactCopies(source, { fromPosition, endPosition }))
      return (await this.verifyFiles()) >= fromPosition;
    // The others may have archived more since the listing.
    if (install !== null) install.listing = null;
    return false;
  }

  async verifyFiles(): Promise<number> {
    const listing = this.#current()?.listing;
    const failed = await this.#replacements.findUnverifiable(this.#replacing());
    if (!listing || listing !== this.#current()?.listing) return 0;
    const first = listing.files.find(
      (file) => file === failed || !hasRequiredParts(this.#context.archive, file),
    );
    return first?.fromPosition ?? listing.endPosition;
  }

  /** The listing for an install that lacks disk space; null if there is no such install. */
  fullInstall(): (FileListing & { readonly isPromotable: boolean }) | null {
    const { log, driver } = this.#context;
    const listing = this.#current()?.listing;
    if (!listing) return null;
    const [next] = this.#unheld(listing.files);
    const isShort =
      driver.status().installObstacle !== null ||
      !this.#fits(next !== undefined && next.fromPosition < log.endPosition ? [next] : []);
    return isShort ? { ...listing, isPromotable: this.#isPromotable() } : null;
  }

  /** What the install waits for, to continue a sentence about this replica; null without an install. */
  wait(): string | null {
    if (this.#current() === null) return null;
    const files = this.#awaited();
    if (files.length === 0 && this.#unverified().length > 0)
      return 'keeps its log until it has verified the objects in S3 that replace it, and then installs a snapshot';
    if (files.length === 0) return 'needs a snapshot from the leader';
    const failure = files.map(this.#failureOf).find((reason) => reason !== '');
    return `keeps its log until it has fetched ${files.length} of the archive files, and then installs a snapshot${failure === undefined ? '' : ` (${failure})`}`;
  }

  /**
   * Fetches files for a replica that must delete its log through a damaged entry. This replica may be
   * unable to learn of them otherwise, because the entries that list them follow the damage.
   * @returns whether it holds them all
   */
  hold(files: readonly ArchiveFileInfo[]): boolean {
    const { clock, limits } = this.#context;
    const untilMs = clock.monotonicMs() + limits.overdueMs;
    for (const file of files)
      this.#requested.set(file.name, {
        file: this.#requested.get(file.name)?.file ?? file,
        untilMs,
      });
    return this.#unheld(files).length === 0;
  }

  has(name: string): boolean {
    return this.#requested.has(name) || (this.#current() !== null && this.#listedNames.has(name));
  }

  /** Call it regularly. @returns the files to fetch */
  check(): LackedFile[] {
    const { archive, clock, log, state } = this.#context;
    const { catalog } = state.tables.archive;
    for (const [name, { file, untilMs }] of this.#requested)
      if (untilMs <= clock.monotonicMs() || isCovered(archive, catalog, file))
        this.#requested.delete(name);
    this.#refreshListing();
    const requested = this.#unheld(Array.from(this.#requested.values(), ({ file }) => file));
    return [...requested, ...this.#awaited()].map((file, i) => ({
      file,
      parts: (['index', 'data'] as const).filter((part) => lacksPart(archive, file, part)),
      isDamaged: archive.isDamaged(file.name),
      replacesLocalData: i < requested.length || file.fromPosition < log.endPosition,
      isReadable: true,
    }));
  }

  /** Forgets the install. */
  cancel(): void {
    this.#install = null;
  }

  #current(): Install | null {
    if (this.#install?.appliedIndex !== this.#context.state.appliedIndex) this.#install = null;
    return this.#install;
  }

  #isPromotable(): boolean {
    const { id, slaveId, recovery } = this.#context.driver.status();
    return id === slaveId && recovery !== 'lost-disk';
  }

  #unheld(files: readonly ArchiveFileInfo[]): ArchiveFileInfo[] {
    return files.filter((file) => !hasRequiredParts(this.#context.archive, file));
  }

  /** The held files of the listing that replace local log. */
  #replacing(): ArchiveFileInfo[] {
    const { archive, log } = this.#context;
    return (this.#current()?.listing?.files ?? []).filter(
      (file) =>
        file.fromPosition < log.endPosition &&
        file.endPosition > log.firstPosition &&
        hasRequiredParts(archive, file),
    );
  }

  /** Those of them whose data is only in an object that this replica has yet to verify. */
  #unverified(): ArchiveFileInfo[] {
    const { archive } = this.#context;
    const remote = this.#replacing().filter(({ name }) => !archive.holds(name, 'data'));
    return this.#replacements.unverifiedObjects(remote);
  }

  #fits(files: readonly ArchiveFileInfo[]): boolean {
    const { disk, settings } = this.#context;
    let { freeBytes } = disk;
    for (const { data, index, location } of files)
      freeBytes -= index.sizeBytes + (location === '' ? data.sizeBytes : 0);
    return usedPercent({ totalBytes: disk.totalBytes, freeBytes }) < settings.diskRefusePercent;
  }

  /** The files of the listing that must be fetched before the install. */
  #awaited(): ArchiveFileInfo[] {
    const listing = this.#current()?.listing ?? null;
    if (listing === null) return [];
    const { endPosition } = this.#context.log;
    const unheld = this.#unheld(listing.files);
    const takesAll = this.#isPromotable() && this.#fits(unheld);
    return unheld.filter(
      (file) => file.fromPosition < endPosition || (takesAll && !listing.unreadable.has(file)),
    );
  }

  #isPrepared(): boolean {
    const listing = this.#current()?.listing ?? null;
    if (listing === null || this.#awaited().length > 0) return false;
    if (this.#unverified().length > 0) return false;
    return listing.endPosition >= Math.min(this.#context.log.endPosition, listing.logPosition);
  }

  /** The source may replace files at any time. A listing is kept for a while, so that it can be completed. */
  #refreshListing(): void {
    const { clock, limits, onFatal } = this.#context;
    const install = this.#current();
    if (install === null || this.#isAsking || this.#isPrepared()) return;
    const ageMs = clock.monotonicMs() - (install.listing?.atMs ?? -Infinity);
    const hasFailed = this.#awaited().some((file) => this.#failureOf(file) !== '');
    if (ageMs < (hasFailed ? limits.intervalMs : limits.retryMaxMs)) return;
    this.#isAsking = true;
    this.#ask(install).then(() => (this.#isAsking = false), onFatal);
  }

  /**
   * Makes the other voters verify their entries of a range. They repair those that fail from this log.
   * Entries that none of them has were never committed.
   */
  async #hasIntactCopies(
    source: NodeId,
    { fromPosition, endPosition }: PositionRange,
  ): Promise<boolean> {
    const { peers, driver } = this.#context;
    const { id: ownId, members } = driver.status();
    let haveAllEnded = true;
    const voters = members.filter(({ id, voter }) => voter && id !== ownId).map(({ id }) => id);
    for (const id of new Set([...voters, source]))
      while (fromPosition < endPosition) {
        const result = await peers.verifyLog(id, { fromPosition, endPosition });
        if (result === null || result.hasGap) haveAllEnded = false;
        if (result === null || result.endPosition <= fromPosition) break;
        fromPosition = result.endPosition;
      }
    return fromPosition >= endPosition || haveAllEnded;
  }

  async #ask(install: Install): Promise<void> {
    const { peers, log, clock } = this.#context;
    const listing = await peers.files(install.source, log.firstPosition);
    if (listing === null) return;
    const gaps = await peers.gaps(install.source);
    if (gaps === null || install !== this.#current()) return;
    // The fetcher remembers its failures by object.
    const known = new Map(install.listing?.files.map((file) => [JSON.stringify(file), file]));
    const files = listing.files.map((file) => known.get(JSON.stringify(file)) ?? file);
    const unreadable = new Set(files.filter((file) => overlaps(gaps, file)));
    install.listing = { ...listing, files, unreadable, atMs: clock.monotonicMs() };
    this.#listedNames = new Set(files.map(({ name }) => name));
    this.#wake();
  }
}
