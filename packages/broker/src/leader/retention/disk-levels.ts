/*
 * All levels of disk usage at which a broker acts. With the default settings:
 *
 * | % | Level | Effect |
 * |---|---|---|
 * | 60 | `isShort` | The log is archived and uploaded early. |
 * | 70 | `cleanupPercent` | Consumed messages are trimmed, and log that only saves work is deleted. |
 * | 80 | `lastCleanupPercent` | Cleanup no longer waits for an upload or a backup. |
 * | 85 | `backlogPercent` | The largest backlogs are refused, or trimmed with `diskRetention=all`. |
 * | 90 | `diskRefusePercent` | All sends are refused. |
 *
 * Two writers continue after that, and stop before a write could fail: delayed messages that are due
 * at `criticalPercent` (95), and a slave at `exhaustedPercent` (98). The slave must stop last, because
 * it copies those messages, and learns of no purge once it has stopped.
 */

import { type peerProto } from '@raftmq/rpc';

/** The disk of one replica, with the thresholds of that replica. */
export type DiskSpace = peerProto.DiskSpace;

/** The broker's settings from which all levels follow. They may change at any time. */
export interface DiskSettings {
  readonly retentionDiskPercent: number;
  readonly diskRefusePercent: number;
}

type Refusal = Pick<DiskSettings, 'diskRefusePercent'>;

/** Usage must fall this far below a level to clear it, which prevents flapping. */
export const HYSTERESIS_PERCENT = 1;
/** Archiving starts early this far below the cleanup. */
const ARCHIVE_MARGIN_PERCENT = 10;
/** Backlogs are refused or deleted this far below the refusal of all sends. */
export const BACKLOG_MARGIN_PERCENT = 5;
/** A trim frees this fraction of the disk more than is needed, so that trims are rare. */
const TRIM_STEP_FRACTION = 1 / 50;
/** Data below this fraction of a disk is not the reason why it is full. */
const NEGLIGIBLE_FRACTION = 1 / 128;

/** The disk usage in percent from which retention frees space. */
export function cleanupPercent(settings: DiskSettings): number {
  return Math.min(settings.retentionDiskPercent, settings.diskRefusePercent - HYSTERESIS_PERCENT);
}

/** The disk usage in percent from which backlogs are refused or deleted. */
export function backlogPercent(space: DiskSpace): number {
  return Math.max(space.cleanupPercent, space.refusePercent - BACKLOG_MARGIN_PERCENT);
}

/** The disk usage in percent from which all that may be deleted is, before any sends are refused. */
export function lastCleanupPercent(refusePercent: number): number {
  return refusePercent - 2 * BACKLOG_MARGIN_PERCENT;
}

/** The disk usage in percent from which consumed messages are trimmed. Uploads get time to free the space. */
export function trimPercent(space: DiskSpace, hasBucket: boolean): number {
  return Math.max(space.cleanupPercent, hasBucket ? lastCleanupPercent(space.refusePercent) : 0);
}

/** The disk usage in percent from which no log is kept for absent replicas or for deduplication. */
export function spareLogPercent(
  settings: DiskSettings,
  logBytes: number,
  totalBytes: number,
): number {
  const lastPercent = lastCleanupPercent(settings.diskRefusePercent);
  if (isNegligible(logBytes, totalBytes)) return lastPercent;
  return Math.min(settings.retentionDiskPercent, lastPercent);
}

/** The disk usage in percent at which half of the space that the refusal of sends reserves is used up. */
export function criticalPercent({ diskRefusePercent }: Refusal): number {
  return (diskRefusePercent + 100) / 2;
}

/** The disk usage in percent at which only a fifth of that space is left. */
export function exhaustedPercent({ diskRefusePercent }: Refusal): number {
  return 100 - (100 - diskRefusePercent) / 5;
}

/** Whether data is too small to be blamed for filling a disk of `totalBytes`. */
export function isNegligible(sizeBytes: number, totalBytes: number): boolean {
  return sizeBytes < totalBytes * NEGLIGIBLE_FRACTION;
}

/** The size of the log and the archive at which the disk has this usage. It can be negative. */
export function capacityBytes(space: DiskSpace, percent: number): number {
  return (space.totalBytes * percent) / 100 - (space.usedBytes - space.storeBytes);
}

/**
 * Less data than this is not deleted early. That would free almost nothing, and would end replay on
 * a workstation whose disk is full of other files.
 */
export function smallStoreBytes({ totalBytes }: DiskSpace): number {
  return Math.min(1024 ** 3, totalBytes * NEGLIGIBLE_FRACTION);
}

/** Whether the disk is above this usage, and the log and the archive are large enough to matter. */
export function isAbove(space: DiskSpace, percent: number): boolean {
  const limitBytes = Math.max(smallStoreBytes(space), capacityBytes(space, percent));
  return space.totalBytes > 0 && space.storeBytes > limitBytes;
}

/** Whether the log should be archived early. */
export function isShort(space: DiskSpace): boolean {
  return isAbove(space, space.cleanupPercent - ARCHIVE_MARGIN_PERCENT);
}

/** The disk on which `sizeBytes` exceed a level the most, and what to trim; null if they fit on all. */
export function excessOf(
  disks: readonly DiskSpace[],
  sizeBytes: number,
  percentOf: (space: DiskSpace) => number,
): { readonly space: DiskSpace; readonly sizeBytes: number } | null {
  const capacity = (space: DiskSpace): number => capacityBytes(space, percentOf(space));
  const [space] = disks
    .filter((one) => isAbove(one, percentOf(one)) && !isFilledByOthers(one))
    .sort((a, b) => capacity(a) - capacity(b));
  if (space === undefined || sizeBytes <= capacity(space)) return null;
  return { space, sizeBytes: sizeBytes - capacity(space) + space.totalBytes * TRIM_STEP_FRACTION };
}

/** Whether the disk would be full even without the log and the archive. */
export function isFilledByOthers(space: DiskSpace): boolean {
  return capacityBytes(space, space.refusePercent - HYSTERESIS_PERCENT) <= 0;
}

/** Whether the log and the archive take at least half of the used space. */
export function isFilledByStore({ storeBytes, usedBytes }: DiskSpace): boolean {
  return storeBytes * 2 >= usedBytes;
}
