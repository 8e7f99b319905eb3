/* Decides which archive files to drop, rewrite and merge. It is pure: time and space are inputs. */

import { eachInSteps, type Steps, type GroupMs } from '@raftmq/base';
import { type ArchiveFileInfo } from '@raftmq/broker-store';
import { type ArchiverLimits } from './options.js';

/** The compressed sizes of the records in a file. */
export interface FileUsage {
  /** 0 only if no record is live. */
  readonly liveBytes: number;
  readonly deadBytes: number;
  /** The part of `liveBytes` that is commands. */
  readonly commandBytes: number;
  /** The age at which most of the live messages expire; Infinity if they never do. */
  readonly retentionMs: number;
}

export interface FileFacts {
  readonly file: ArchiveFileInfo;
  /** null if it is not known. */
  readonly usage: FileUsage | null;
  /** Whether a job may read the file now, if necessary after a download. */
  readonly isUsable: boolean;
  /** Whether a queue may have offsets that were lost in the file. Readers skip them only while it is listed. */
  readonly hasLostOffsets: boolean;
}

export interface Conditions {
  readonly nowMs: GroupMs;
  readonly isDiskShort: boolean;
  /** Of the leader's disk. */
  readonly freeBytes: number;
  /** Of the smallest reported disk. */
  readonly totalBytes: number;
  readonly limits: ArchiverLimits;
}

/** Adjacent files to delete, or to replace with one file. */
export interface FilePlan {
  readonly kind: 'drop' | 'rewrite' | 'merge';
  readonly files: readonly ArchiveFileInfo[];
}

const DROPPED_FILES_MAX = 256;
const INPUT_FILES_MAX = 32;
/** A job keeps its tables in memory, where they are five to six times as large as in the index part. */
const TABLE_BYTES_PER_INDEX_BYTE = 6;
/** The dead fraction from which a file is rewritten. */
const DEAD_FRACTION = { local: 1 / 4, diskShort: 1 / 16, remote: 3 / 4 };
/** Disk pressure causes rewrites only if together they free this fraction of the disk. */
const WORTHWHILE_DISK_FRACTION = 1 / 200;
/** A file is about to expire in this last fraction of its retention. */
const EXPIRY_FRACTION = 1 / 8;
/** It stays so for this long afterward, until trims have caught up. */
const TRIM_DELAY_MS = 60_000;
/** Sizes below this fraction of a full job count as equal. */
const TINY_FRACTION = 1 / 2048;
/** S3 files above this fraction of a full job are not merged. */
const REMOTE_MERGE_FRACTION = 1 / 64;

/** The most bytes that a job of freely chosen size writes. It shrinks with the free space. */
export function jobBytesMax({ freeBytes, totalBytes, limits }: Conditions): number {
  return Math.floor(Math.min(limits.maxJobBytes, totalBytes / 32, freeBytes / 4));
}

/** Whether an output of this size leaves enough space for the log, which must never fail to grow. */
export function fits(sizeBytes: number, { freeBytes }: Conditions): boolean {
  return sizeBytes <= freeBytes / 2;
}

/** @param files the whole catalog, in order */
export function* planFiles(
  files: readonly FileFacts[],
  conditions: Conditions,
): Steps<FilePlan | null> {
  const dropped = runFrom(files, 0, DROPPED_FILES_MAX, (one) => isDead(one) && !one.hasLostOffsets);
  if (dropped.length > 0) return planOf('drop', dropped);
  return (
    (yield* planEmptying(files)) ??
    (yield* planRewrite(files, conditions)) ??
    (yield* planMerge(files, conditions))
  );
}

/**
 * The earliest time at which {@link planFiles} can find work that it does not find now, if nothing else
 * changes; Infinity if never.
 */
export function* nextPlanMs(files: readonly FileFacts[], conditions: Conditions): Steps<GroupMs> {
  let nextMs = Infinity;
  yield* eachInSteps(files, (one) => {
    const { file, usage } = one;
    if (usage === null || (usage.deadBytes === 0 && !hasMergeableSize(one, conditions))) return;
    for (const ageMs of [conditions.limits.mergeAfterMs, usage.retentionMs + TRIM_DELAY_MS])
      if (file.throughMs + ageMs > conditions.nowMs)
        nextMs = Math.min(nextMs, file.throughMs + ageMs);
  });
  return nextMs;
}

/** Replaces dead neighbors with one empty file, which reads nothing. */
function* planEmptying(files: readonly FileFacts[]): Steps<FilePlan | null> {
  for (let i = 0; i < files.length; i++) {
    yield;
    const run = runFrom(files, i, INPUT_FILES_MAX, (one) => one.isUsable && isDead(one));
    if (run.length > 1 || run.some(({ usage }) => usage!.deadBytes > 0))
      return planOf('rewrite', run);
  }
  return null;
}

function* planRewrite(files: readonly FileFacts[], conditions: Conditions): Steps<FilePlan | null> {
  const candidates: FileFacts[] = [];
  yield* eachInSteps(files, (one) => {
    if (one.isUsable && (one.usage?.deadBytes ?? 0) > 0 && fits(spaceFor(one), conditions))
      candidates.push(one);
  });
  const local = candidates.filter(
    (one) => !isRemote(one) && deadFraction(one) >= DEAD_FRACTION.diskShort,
  );
  const deadBytes = local.reduce((total, { usage }) => total + usage!.deadBytes, 0);
  const isUrgent =
    conditions.isDiskShort && deadBytes >= conditions.totalBytes * WORTHWHILE_DISK_FRACTION;
  const due = isUrgent
    ? local
    : candidates.filter(
        (one) =>
          deadFraction(one) >= DEAD_FRACTION[isRemote(one) ? 'remote' : 'local'] &&
          !isAboutToExpire(one, conditions),
      );
  if (due.length === 0) return null;
  return planOf('rewrite', [
    due.reduce((a, b) => (b.usage!.deadBytes > a.usage!.deadBytes ? b : a)),
  ]);
}

/**
 * A merge multiplies the size of the file that a byte is in by at least `minMergeFiles / 2`, so each
 * byte is copied a logarithmic number of times.
 */
function* planMerge(files: readonly FileFacts[], conditions: Conditions): Steps<FilePlan | null> {
  const { minMergeFiles, maxTableBytes } = conditions.limits;
  const bytesMax = jobBytesMax(conditions);
  const sizes: number[] = [];
  yield* eachInSteps(files, (one) => {
    sizes.push(
      isMergeable(one, conditions)
        ? Math.max(
            spaceFor(one),
            bytesMax * TINY_FRACTION,
            bytesMax * ((one.file.index.sizeBytes * TABLE_BYTES_PER_INDEX_BYTE) / maxTableBytes),
          )
        : Infinity,
    );
  });
  for (let from = 0; from < files.length; from++) {
    yield;
    let totalBytes = 0;
    let largestBytes = 0;
    let count = 0;
    for (let taken = 1; taken <= INPUT_FILES_MAX; taken++) {
      const sizeBytes = sizes[from + taken - 1] ?? Infinity;
      if ((totalBytes += sizeBytes) > bytesMax) break;
      largestBytes = Math.max(largestBytes, sizeBytes);
      if (largestBytes * minMergeFiles <= totalBytes * 2) count = taken;
    }
    if (count >= minMergeFiles) return planOf('merge', files.slice(from, from + count));
  }
  return null;
}

function isMergeable(one: FileFacts, conditions: Conditions): boolean {
  if (!one.isUsable || one.usage === null || isAboutToExpire(one, conditions)) return false;
  if (conditions.nowMs - one.file.throughMs < conditions.limits.mergeAfterMs) return false;
  return hasMergeableSize(one, conditions);
}

function hasMergeableSize(one: FileFacts, conditions: Conditions): boolean {
  return (
    !isRemote(one) || one.file.data.sizeBytes <= jobBytesMax(conditions) * REMOTE_MERGE_FRACTION
  );
}

function isAboutToExpire({ file, usage }: FileFacts, { nowMs }: Conditions): boolean {
  const leftMs = file.throughMs + usage!.retentionMs - nowMs;
  return leftMs > -TRIM_DELAY_MS && leftMs < usage!.retentionMs * EXPIRY_FRACTION;
}

/** The local space that a job needs for one input: its live part, and its download. */
function spaceFor(one: FileFacts): number {
  const { data, index } = one.file;
  return (
    (data.sizeBytes + index.sizeBytes) * (1 - deadFraction(one)) +
    (isRemote(one) ? data.sizeBytes : 0)
  );
}

function deadFraction({ usage }: FileFacts): number {
  return usage!.deadBytes / (usage!.deadBytes + usage!.liveBytes || 1);
}

function isDead({ usage }: FileFacts): boolean {
  return usage?.liveBytes === 0;
}

function isRemote({ file }: FileFacts): boolean {
  return file.location !== '';
}

function runFrom(
  files: readonly FileFacts[],
  from: number,
  countMax: number,
  holds: (one: FileFacts) => boolean,
): readonly FileFacts[] {
  let end = from;
  while (end < Math.min(files.length, from + countMax) && holds(files[end]!)) end++;
  return files.slice(from, end);
}

function planOf(kind: FilePlan['kind'], inputs: readonly FileFacts[]): FilePlan {
  return { kind, files: inputs.map(({ file }) => file) };
}
