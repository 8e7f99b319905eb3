/* The levels of disk usage at which a broker group archives, trims and refuses. */

import { type peerProto } from '@raftmq/rpc';

/** The disk of one replica, with the thresholds of that replica. */
export type DiskSpace = peerProto.DiskSpace;

/** The broker's settings from which all levels follow. They may change at any time. */
export interface DiskSettings {
  readonly retentionDiskPercent: number;
  readonly diskRefusePercent: number;
}

/** Usage must fall this far below a level to clear it, which prevents flapping. */
export const HYSTERESIS_PERCENT = 1;
/** Archiving starts early this far below the cleanup. */
const ARCHIVE_MARGIN_PERCENT = 10;
/** Backlogs are refused or deleted this far below the refusal of all sends. */
export const BACKLOG_MARGIN_PERCENT = 5;

/** The disk usage in percent from which retention frees space. */
export function cleanupPercent(settings: DiskSettings): number {
  return Math.min(settings.retentionDiskPercent, settings.diskRefusePercent - HYSTERESIS_PERCENT);
}

/** The disk usage in percent from which backlogs are refused or deleted. */
export function backlogPercent(space: DiskSpace): number {
  return Math.max(space.cleanupPercent, space.refusePercent - BACKLOG_MARGIN_PERCENT);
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
  return Math.min(1024 ** 3, totalBytes / 128);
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

/** Whether the disk would be full even without the log and the archive. */
export function isFilledByOthers(space: DiskSpace): boolean {
  return capacityBytes(space, space.refusePercent - HYSTERESIS_PERCENT) <= 0;
}

/** Whether the log and the archive take at least half of the used space. */
export function isFilledByStore({ storeBytes, usedBytes }: DiskSpace): boolean {
  return storeBytes * 2 >= usedBytes;
}
