import { errorText, LogRateLimiter, Slicer } from '@raftmq/base';
import {
  SEGMENT_HEAD_SIZE_BYTES,
  type ArchiveCatalog,
  type SegmentRange,
} from '@raftmq/broker-store';
import { type NodeId, type PeerStatus } from '@raftmq/raft';
import { spareLogPercent } from '../leader/retention/disk-levels.js';
import { isCovered } from './fetch/inventory.js';
import { laterCatalog } from './later-catalog.js';
import { usedPercent, type SyncContext } from './fetch/options.js';

/**
 * Only whole segments are deleted, so a segment is closed at these fractions of the disk, of
 * `retentionBytes` and of `archiveAfterMs`.
 */
const DISK_FRACTION = 1 / 32;
const BYTES_FRACTION = 1 / 8;
const ARCHIVE_FRACTION = 1 / 2;
const SEGMENT_LIMIT_MIN_BYTES = 1024 * 1024;
/**
 * Without space for the head of a new segment, the write would stop the process. A larger reserve
 * would keep a full disk from closing the segment whose deletion frees it.
 */
const ROLL_FREE_MIN_BYTES = 2 * SEGMENT_HEAD_SIZE_BYTES;

/** Decides when the active segment is closed, and which segments other tasks still need. */
export class Segments {
  readonly #context: SyncContext;
  readonly #ignoredFollowers = new Set<NodeId>();
  readonly #logLimiter = new LogRateLimiter(30_000);
  /** See {@link readAhead}. It is valid while `#readAheadKey` returns `key`. */
  #later: { readonly key: string; readonly catalog: ArchiveCatalog } | null = null;

  constructor(context: SyncContext) {
    this.#context = context;
  }

  /** Adapts the size of new segments to the disk and the settings. */
  limitSize(): void {
    const { log, settings } = this.#context;
    log.segmentLimitBytes = Math.min(settings.segmentSizeBytes, this.#limitBytes());
  }

  async rollIfDue(): Promise<void> {
    const { log, state, disk, settings, clock } = this.#context;
    const { start, sizeBytes, firstStoreTimestampMs } = log.activeSegment;
    this.limitSize();
    if (sizeBytes === 0 || disk.freeBytes < ROLL_FREE_MIN_BYTES) return;
    const isDue =
      sizeBytes > log.segmentLimitBytes ||
      clock.wallMs() - firstStoreTimestampMs > settings.archiveAfterMs * ARCHIVE_FRACTION ||
      state.tables.archive.catalog.endPosition > start;
    if (isDue) await log.roll();
  }

  /**
   * Whether a follower or a snapshot install needs the segment (R15). An unreachable follower is
   * waited for up to a time and size limit while the disk has space, and later installs a snapshot.
   */
  isNeededByPeers({ lastIndex }: SegmentRange): boolean {
    const { driver, stateSource } = this.#context;
    if (this.hasArchivedDamage()) return false;
    return (
      lastIndex >= stateSource.keepFromIndex ||
      driver.status().peers.some((peer) => this.#isWaitedFor(peer) && peer.matchIndex < lastIndex)
    );
  }

  /** Whether a restart would read the segment to rebuild the deduplication window. */
  isInDedupWindow({ end, lastStoreTimestampMs }: SegmentRange): boolean {
    const { log, state, settings, clock } = this.#context;
    const { sendDedupWindowMs, sendDedupRebuildBytes, archiveAfterMs } = settings;
    if (this.hasArchivedDamage()) return false;
    return (
      end > state.tables.archive.catalog.startPosition &&
      clock.wallMs() - lastStoreTimestampMs < Math.min(sendDedupWindowMs, archiveAfterMs) &&
      log.endPosition - end < Math.min(sendDedupRebuildBytes, this.#limitBytes()) &&
      !this.#isSpaceShort()
    );
  }

  /** Whether a rebuild of the state store would replay the log before `endPosition`. */
  async isNeededForState(endPosition: number): Promise<boolean> {
    const isUrgent = this.#isSpaceShort() || this.hasArchivedDamage();
    return !(await this.#context.snapshots.covers(endPosition, isUrgent));
  }

  /** Only deletion ends such damage, and no follower can be sent the log across it. */
  hasArchivedDamage(): boolean {
    const { archive, driver, log, state } = this.#context;
    const [first] = log.damage;
    if (first === undefined) return false;
    const silentPeers = driver.status().repair?.silentPeers ?? null;
    if (silentPeers === null) return false;
    const { catalog } = state.tables.archive;
    if (isCovered(archive, catalog, first)) return true;
    const { endPosition } = this.laterCatalog ?? catalog;
    return silentPeers.length === 0 && first.endPosition <= endPosition && this.blocksOnlyVoter();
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
      this.blocksOnlyVoter();
    return isNeeded ? JSON.stringify([state.tablesIndex, log.damage]) : null;
  }

  /** Whether the group has no leader for as long as this log has damage. */
  blocksOnlyVoter(): boolean {
    const { driver, log, state } = this.#context;
    if (!state.filling && !log.isIncomplete) return false;
    const { id, members } = driver.status();
    const voters = members.filter(({ voter }) => voter);
    return voters.length === 1 && voters[0]!.id === id;
  }

  #limitBytes(): number {
    const { disk, settings } = this.#context;
    const limitBytes = Math.min(
      (disk.totalBytes || Infinity) * DISK_FRACTION,
      (settings.retentionBytes || Infinity) * BYTES_FRACTION,
    );
    return Math.max(SEGMENT_LIMIT_MIN_BYTES, Math.floor(limitBytes));
  }

  #isSpaceShort(): boolean {
    const { disk, log, settings } = this.#context;
    const logBytes = log.endPosition - log.firstPosition;
    return usedPercent(disk) >= spareLogPercent(settings, logBytes, disk.totalBytes);
  }

  #isWaitedFor({ id, state, contactMs, matchIndex }: PeerStatus): boolean {
    const { clock, log, limits, logger } = this.#context;
    const { absentReplicaMs, absentReplicaBytes } = this.#context.settings;
    // This follower needs a snapshot anyway.
    if (state === 'needs-install') return false;
    const silentMs = clock.monotonicMs() - contactMs;
    const logBytes = log.endPosition - log.firstPosition;
    const isPresent = silentMs < limits.presentMs;
    if (isPresent) this.#ignoredFollowers.delete(id);
    const isAffordable = logBytes <= absentReplicaBytes && !this.#isSpaceShort();
    if (isPresent || (silentMs < absentReplicaMs && isAffordable)) return true;
    if (!this.#ignoredFollowers.has(id)) {
      this.#ignoredFollowers.add(id);
      logger.warn(
        { peer: id, matchIndex, silentMs: Math.round(silentMs), logBytes },
        'old log files are no longer kept for an unreachable replica; it will install a snapshot when it returns',
      );
    }
    return false;
  }
}
