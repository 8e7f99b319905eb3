/* Decides when the active segment is closed. */

import { SEGMENT_HEAD_SIZE_BYTES } from '@raftmq/broker-store';
import { type SyncContext } from './fetch/options.js';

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

/** The size of a segment that suits the disk and `retentionBytes`. */
export function segmentLimitBytes({ disk, settings }: SyncContext): number {
  const limitBytes = Math.min(
    (disk.totalBytes || Infinity) * DISK_FRACTION,
    (settings.retentionBytes || Infinity) * BYTES_FRACTION,
  );
  return Math.max(SEGMENT_LIMIT_MIN_BYTES, Math.floor(limitBytes));
}

/** Adapts the size of new segments to the disk and the settings. */
export function limitSegmentSize(context: SyncContext): void {
  const { log, settings } = context;
  log.segmentLimitBytes = Math.min(settings.segmentSizeBytes, segmentLimitBytes(context));
}

export async function rollIfDue(context: SyncContext): Promise<void> {
  const { log, state, disk, settings, clock } = context;
  const { start, sizeBytes, firstStoreTimestampMs } = log.activeSegment;
  limitSegmentSize(context);
  if (sizeBytes === 0 || disk.freeBytes < ROLL_FREE_MIN_BYTES) return;
  const isDue =
    sizeBytes > log.segmentLimitBytes ||
    clock.wallMs() - firstStoreTimestampMs > settings.archiveAfterMs * ARCHIVE_FRACTION ||
    state.tables.archive.catalog.endPosition > start;
  if (isDue) await log.roll();
}
