/* What a replica has, and who still needs it: the input of deletion.ts. */

import { BoundedMap, errorText, LogRateLimiter, Slicer, type GroupMs } from '@raftmq/base';
import {
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type PositionRange,
} from '@raftmq/broker-store';
import { type PeerStatus } from '@raftmq/raft';
import { lastCleanupPercent, spareLogPercent } from '../leader/retention/disk-levels.js';
import { type ExpectedFiles } from './fetch/expected-files.js';
import { isCovered, lackedFiles, overlaps } from './fetch/inventory.js';
import { usedPercent, type SyncContext } from './fetch/options.js';
import { laterCatalog } from './later-catalog.js';
import { segmentLimitBytes } from './segments.js';

/** What a backup has yet to read. */
export interface HeldData {
  readonly files: ReadonlySet<string>;
  /** The first log entry; Infinity for none. */
  readonly fromIndex: number;
}

/**
 * What must succeed before a deletion. The local snapshot must have the `state` at an index, or be a
 * `snapshot` whose catalog covers a range. `entries` copies the intact log into files. `unindexed`
 * verifies what replaces a file whose range only its data part has.
 */
export type Step =
  | { action: 'save'; what: 'checkpoint' | 'state'; index: number }
  | { action: 'save'; what: 'snapshot' | 'entries'; range: PositionRange }
  | { action: 'verify'; what: 'majority' | 'files'; files: readonly ArchiveFileInfo[] }
  | { action: 'verify'; what: 'object'; file: ArchiveFileInfo }
  | { action: 'verify'; what: 'unindexed'; name: string };

/** Valid until the next `await`. Reading it has no effect. */
export interface Holdings extends Pick<SyncContext, 'log' | 'archive' | 'isInUse'> {
  /** A restart loads this catalog or a later one, or reaches it in the log. Null if none is durable. */
  readonly catalog: ArchiveCatalog | null;
  /** The steps that were taken for the item, in order. */
  readonly steps: readonly { readonly step: Step; readonly hasSucceeded: boolean }[];
  /** The applied catalog, which can be newer than `catalog`. */
  readonly table: SyncContext['state']['tables']['archive'];
  readonly appliedIndex: number;
  /** The first entry that a follower or a snapshot install needs (R15); Infinity for none. */
  readonly followerIndex: number;
  /** A restart reads the log that follows both to rebuild the deduplication window. */
  readonly dedupWindow: { readonly afterPosition: number; readonly afterMs: GroupMs };
  readonly holds: readonly HeldData[];
  readonly fullInstall: ExpectedFiles['fullInstall'];
  /** Until then, a file that this replica proposed before a restart or as a former leader may be listed. */
  readonly areOldProposalsDecided: boolean;
  readonly isReplaying: boolean;
  readonly hasArchivedDamage: boolean;
  readonly blocksOnlyVoter: boolean;
  readonly isClosed: boolean;
}

const HOLDS_MAX = 16;

export class HoldingsReader {
  isClosed = false;
  readonly #context: SyncContext;
  readonly #expected: ExpectedFiles;
  readonly #lastIndexAtStart: number;
  readonly #holds = new BoundedMap<string, HeldData & { readonly untilMs: number }>(HOLDS_MAX);
  readonly #logLimiter = new LogRateLimiter(30_000);
  /** See {@link readAhead}. It is valid while `#readAheadKey` returns `key`. */
  #later: { readonly key: string; readonly catalog: ArchiveCatalog } | null = null;

  constructor(context: SyncContext, expected: ExpectedFiles) {
    this.#context = context;
    this.#expected = expected;
    this.#lastIndexAtStart = context.log.lastIndex;
  }

  read(catalog: Holdings['catalog'], steps: Holdings['steps']): Holdings {
    const { archive, log, state, driver, disk, settings, clock, isInUse } = this.#context;
    const { appliedIndex, tables } = state;
    const { leaderId, term, peers, oneCopy, slaveId } = driver.status();
    const commitsAlone = oneCopy === 'in-use' || slaveId !== null;
    const isInLog = appliedIndex + 1 >= log.firstIndex && appliedIndex <= log.lastIndex;
    const isFull = usedPercent(disk) >= lastCleanupPercent(settings.diskRefusePercent);
    for (const [key, { untilMs }] of this.#holds)
      if (untilMs <= clock.monotonicMs()) this.#holds.delete(key);
    const dedupBytes = Math.min(settings.sendDedupRebuildBytes, segmentLimitBytes(this.#context));
    const dedupMs = Math.min(settings.sendDedupWindowMs, settings.archiveAfterMs);
    return {
      catalog,
      steps,
      log,
      archive,
      isInUse,
      appliedIndex,
      table: tables.archive,
      followerIndex: Math.min(
        this.#context.stateSource.keepFromIndex,
        ...peers
          .filter((peer) => this.#isWaitedFor(peer, commitsAlone))
          .map(({ matchIndex }) => matchIndex + 1),
      ),
      dedupWindow: {
        afterPosition: Math.max(tables.archive.catalog.startPosition, log.endPosition - dedupBytes),
        afterMs: this.isSpaceShort ? Infinity : clock.wallMs() - dedupMs,
      },
      holds: isFull ? [] : [...this.#holds.values()],
      fullInstall: () => this.#expected.fullInstall(),
      areOldProposalsDecided: leaderId !== null && isInLog && log.termAt(appliedIndex) === term,
      isReplaying: this.isReplaying,
      hasArchivedDamage: this.hasArchivedDamage,
      blocksOnlyVoter: this.blocksOnlyVoter,
      isClosed: this.isClosed,
    };
  }

  /**
   * Keeps files and log entries for `durationMs`, unless the disk is almost full. Another call with
   * the same key replaces the hold; a duration of 0 releases it.
   */
  hold(key: string, data: HeldData, durationMs: number): void {
    this.#holds.renew(key, { ...data, untilMs: this.#context.clock.monotonicMs() + durationMs });
  }

  /** Whether entries that the log had at the start are not applied yet. */
  get isReplaying(): boolean {
    const { state, log } = this.#context;
    return state.appliedIndex < Math.min(this.#lastIndexAtStart, log.lastIndex);
  }

  get isSpaceShort(): boolean {
    const { disk, log, settings } = this.#context;
    const logBytes = log.endPosition - log.firstPosition;
    return usedPercent(disk) >= spareLogPercent(settings, logBytes, disk.totalBytes);
  }

  /** Whether the first damage of the log is archived, and no replica has repaired it. */
  get hasArchivedDamage(): boolean {
    const { archive, driver, log, state } = this.#context;
    const [first] = log.damage;
    if (first === undefined) return false;
    const silentPeers = driver.status().repair?.silentPeers ?? null;
    if (silentPeers === null) return false;
    const { catalog } = state.tables.archive;
    if (isCovered(archive, catalog, first)) return true;
    if (!this.blocksOnlyVoter) return false;
    const { endPosition } = this.laterCatalog ?? catalog;
    if (silentPeers.length === 0) return first.endPosition <= endPosition;
    // Older files are enough for a promotion, so they must not leave the replica waiting for the old master.
    const lacked = lackedFiles(this.#context).filter(({ file }) => overlaps([first], file));
    return first.endPosition <= catalog.endPosition && lacked.every(({ isReadable }) => isReadable);
  }

  /** Whether the group has no leader for as long as this log has damage. */
  get blocksOnlyVoter(): boolean {
    const { driver, log, state } = this.#context;
    if (!state.filling && !log.isIncomplete) return false;
    const { id, members } = driver.status();
    const voters = members.filter(({ voter }) => voter);
    return voters.length === 1 && voters[0]!.id === id;
  }

  /**
   * The only voter can have the effects of a damaged entry in its state, while the entry that lists the
   * file for it is not applied yet. It cannot get there, so this reads the rest of the log. Never rejects.
   */
  async readAhead(): Promise<void> {
    const { clock, logger } = this.#context;
    const key = this.#readAheadKey();
    if (key === null || key === this.#later?.key) return;
    try {
      this.#later = { key, catalog: await new Slicer(clock).run(laterCatalog(this.#context)) };
    } catch (error) {
      if (this.#logLimiter.pass(clock.monotonicMs()) !== null)
        logger.error({ error: errorText(error) }, 'the log after a damaged entry cannot be read');
    }
  }

  /** The result of {@link readAhead}; null if the applied catalog decides. */
  get laterCatalog(): ArchiveCatalog | null {
    return this.#later?.key === this.#readAheadKey() ? this.#later.catalog : null;
  }

  #readAheadKey(): string | null {
    const { log, state } = this.#context;
    const [first] = log.damage;
    const isNeeded =
      first !== undefined &&
      first.throughIndex <= state.tablesIndex &&
      first.endPosition > state.tables.archive.catalog.endPosition &&
      this.blocksOnlyVoter;
    return isNeeded ? JSON.stringify([state.tablesIndex, log.damage]) : null;
  }

  /**
   * An unreachable follower is waited for up to a time and size limit while the disk has space. A
   * slow one must not fill the disk of a leader that commits without it either.
   */
  #isWaitedFor({ state, contactMs, isSlow }: PeerStatus, commitsAlone: boolean): boolean {
    const { clock, log, limits, settings } = this.#context;
    // This follower needs a snapshot anyway.
    if (state === 'needs-install') return false;
    if (commitsAlone && isSlow && this.isSpaceShort) return false;
    const silentMs = clock.monotonicMs() - contactMs;
    const logBytes = log.endPosition - log.firstPosition;
    const isAffordable = logBytes <= settings.absentReplicaBytes && !this.isSpaceShort;
    return silentMs < limits.presentMs || (silentMs < settings.absentReplicaMs && isAffordable);
  }
}
