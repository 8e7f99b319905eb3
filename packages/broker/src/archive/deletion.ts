/*
 * Decides about every segment, file and part that the cleaner may delete. See ADR 0076. This file is pure.
 *
 * Invariant: nothing is deleted until what replaces it is verified by checksum, and any replica that
 * can become the leader can find it. cleaner.ts asserts the verification before it deletes, and
 * deletion.test.ts checks each condition.
 */

import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type PositionRange,
  type SegmentRange,
} from '@raftmq/broker-store';
import { firstEndingAfter } from '../state/combined-log.js';
import { hasData, isCovered, overlapping, overlaps } from './fetch/inventory.js';
import { type Holdings, type Step } from './holdings.js';
import { hasRequiredParts } from './write/repairs.js';

export type Item =
  | { readonly kind: 'segment'; readonly segment: SegmentRange }
  /** The log through damage that neither a rebuild of the ConsumeQueues nor the start of Raft can pass. */
  | { readonly kind: 'damaged-log'; readonly damage: Damage; readonly isCatalogLater: boolean }
  | { readonly kind: 'unlisted'; readonly name: string; readonly info: ArchiveFileInfo | null }
  /** The local data part of an uploaded file. */
  | { readonly kind: 'data'; readonly file: ArchiveFileInfo };

type ItemOf<Kind> = Extract<Item, { kind: Kind }>;
type Damage = Holdings['log']['damage'][number];

/** Why an item is kept: a step has failed, or a condition is not met. */
export type Reason = Step['what'] | Need | 'unreplaced' | 'undecided' | 'foreign' | 'changed';
type Need = 'stopping' | 'active' | 'unapplied' | 'follower' | 'backup' | 'dedup' | 'in-use';

/** A damaged log is deleted up to `endPosition`, which `isCut` within a segment. */
export type Deletion = { action: 'delete'; endPosition?: number; isCut?: boolean };
export type Decision = { action: 'keep'; reason: Reason } | Step | Deletion;

const DELETE = { action: 'delete' } as const;
const keep = (reason: Reason): Decision => ({ action: 'keep', reason });

/** Keeps an item, deletes it, or names the next step. After a step, the caller must decide again. */
export function decide(holdings: Holdings, item: Item): Decision {
  const { catalog } = holdings;
  if (holdings.isClosed) return keep('stopping');
  if (catalog === null) return keep('checkpoint');
  if (item.kind === 'segment') return decideSegment(holdings, catalog, item.segment);
  if (item.kind === 'damaged-log') return decideDamagedLog(holdings, catalog, item);
  const { name } = item.kind === 'unlisted' ? item : item.file;
  if (holdings.isInUse(name)) return keep('in-use');
  if (holdings.holds.some(({ files }) => files.has(name))) return keep('backup');
  if (item.kind === 'unlisted') return decideUnlisted(holdings, catalog, item);
  return decideUploadedData(holdings, item.file);
}

function decideSegment(held: Holdings, catalog: ArchiveCatalog, segment: SegmentRange): Decision {
  const { start, end, lastIndex: index, lastStoreTimestampMs } = segment;
  const range = { fromPosition: start, endPosition: end };
  // Only a deletion ends archived damage, and no follower can be sent the log across it.
  const mayWait = !held.hasArchivedDamage;
  if (start === held.log.activeSegment.start) return keep('active');
  if (index > held.appliedIndex) return keep('unapplied');
  if (mayWait && index >= held.followerIndex) return keep('follower');
  if (held.holds.some(({ fromIndex }) => fromIndex <= index)) return keep('backup');
  const snapshot = pending(held, { action: 'save', what: 'snapshot', range });
  if (snapshot !== null) return snapshot;
  const files = senderFiles(held, end);
  if (files !== null) {
    // The sender has deleted the segment, so a majority has had its files.
    const decision =
      pending(held, { action: 'save', what: 'checkpoint', index }) ??
      pending(held, { action: 'verify', what: 'files', files });
    const areFilesBad = decision?.action === 'keep' && decision.reason === 'files';
    if (!areFilesBad) return decision ?? DELETE;
  }
  const { afterPosition, afterMs } = held.dedupWindow;
  if (mayWait && end > afterPosition && lastStoreTimestampMs > afterMs) return keep('dedup');
  return pendingCopies(held, catalog, range) ?? DELETE;
}

/** The files of a snapshot's sender that replace the log before `end`, if the install lacks space. */
function senderFiles({ fullInstall, archive, log }: Holdings, end: number) {
  const install = fullInstall();
  if (install === null || end > install.logPosition) return null;
  const listed = install.files.slice(0, firstEndingAfter(install.files, end - 1) + 1);
  const listedEnd = listed.at(-1)?.endPosition ?? 0;
  // A promotion deletes a file that ends after the log.
  if (listedEnd < end || listedEnd > log.endPosition) return null;
  if (!listed.every((file) => hasRequiredParts(archive, file))) return null;
  const files = listed.filter(({ endPosition }) => endPosition > log.firstPosition);
  // Only the catalog of the sender has the locations of the objects. A slave can be promoted without it.
  const isLocal = files.every(({ name }) => archive.holds(name, 'data'));
  return install.isPromotable && !isLocal ? null : files;
}

function decideDamagedLog(held: Holdings, catalog: ArchiveCatalog, item: ItemOf<'damaged-log'>) {
  const { log, blocksOnlyVoter } = held;
  const { damage, isCatalogLater } = item;
  const isFirst = log.damage[0]?.fromPosition === damage.fromPosition;
  if (!held.hasArchivedDamage || !isFirst) return keep('changed');
  const last = log.segmentsIn(damage.fromPosition, damage.endPosition).at(-1);
  if (last === undefined || last.isActive) return keep('active');
  // A later catalog can reach beyond the entries that the state reflects, which must be replayed.
  const archivedEnd = isCatalogLater ? damage.endPosition : catalog.endPosition;
  // No leader will archive the rest of the segment for the only voter.
  const endPosition = blocksOnlyVoter ? Math.min(archivedEnd, last.end) : last.end;
  const range = { fromPosition: log.firstPosition, endPosition };
  const state = isCatalogLater
    ? pending(held, { action: 'save', what: 'state', index: damage.throughIndex })
    : pending(held, { action: 'save', what: 'snapshot', range });
  const copies = blocksOnlyVoter
    ? pending(held, { action: 'save', what: 'entries', range })
    : pendingCopies(held, catalog, range);
  return state ?? copies ?? { ...DELETE, endPosition, isCut: endPosition < last.end };
}

function decideUnlisted(held: Holdings, catalog: ArchiveCatalog, item: ItemOf<'unlisted'>) {
  const { archive, log } = held;
  const { name, info } = item;
  if (held.table.file(name) !== undefined) return keep('changed');
  // A file without its index part may have any range.
  const range = info ?? { fromPosition: 0, endPosition: catalog.endPosition + 1 };
  if (range.endPosition > catalog.startPosition) {
    // A replay or an old proposal may list the file again, and other replicas may have counted this copy.
    if (held.isReplaying || !held.areOldProposalsDecided) return keep('undecided');
    const listed = { ...range, endPosition: Math.min(range.endPosition, catalog.endPosition) };
    const rest = { ...range, fromPosition: Math.max(range.fromPosition, catalog.endPosition) };
    const isRestInLog =
      rest.fromPosition >= log.firstPosition &&
      rest.endPosition <= log.endPosition &&
      !overlaps(log.damage, rest);
    const hasRest = range.endPosition > catalog.endPosition;
    if (!isCovered(archive, catalog, listed) || (hasRest && !isRestInLog))
      return keep('unreplaced');
  }
  if (!archive.holds(name, 'data') && !archive.isDamaged(name)) return DELETE;
  if (info === null) return pending(held, { action: 'verify', what: 'unindexed', name }) ?? DELETE;
  const files = overlapping(catalog.files, info);
  return pending(held, { action: 'verify', what: 'files', files }) ?? DELETE;
}

/** The object may have changed since its upload, and this may be the last copy. */
function decideUploadedData(held: Holdings, file: ArchiveFileInfo): Decision {
  if (held.table.file(file.name) !== file || !hasData(held.archive, file)) return keep('changed');
  if (!isInBucket(file)) return keep('object');
  if (!held.table.bucket.owns(file.location)) return keep('foreign');
  // A restored catalog seems to own the locations of the original until it has caught up with a leader.
  if (!held.areOldProposalsDecided) return keep('undecided');
  return pending(held, { action: 'verify', what: 'object', file }) ?? DELETE;
}

/** What is left until this replica has verified the files for a range, and a majority or the bucket has them. */
function pendingCopies(held: Holdings, catalog: ArchiveCatalog, range: PositionRange) {
  if (!isCovered(held.archive, catalog, range)) return keep('unreplaced');
  const files = overlapping(catalog.files, range);
  const onDisks = files.filter((file) => !isInBucket(file));
  const majority = { action: 'verify', what: 'majority', files: onDisks } as const;
  return (
    (onDisks.length === 0 ? null : pending(held, majority)) ??
    pending(held, { action: 'verify', what: 'files', files })
  );
}

/** The step if it is yet to be done, a reason to keep the item if it has failed, and otherwise null. */
function pending({ steps }: Holdings, step: Step): Decision | null {
  const done = steps.findLast((one) => isSameStep(one.step, step));
  if (done === undefined) return step;
  if (!done.hasSucceeded) return keep(step.what);
  // A file can be damaged at any time, so no other step may follow its verification.
  const isOutdated = step.what === 'files' && done !== steps.at(-1);
  return isOutdated ? step : null;
}

/** Whether two steps do the same to the same data, so that the result of one holds for the other. */
function isSameStep(a: Step, b: Step): boolean {
  switch (a.what) {
    case 'checkpoint':
    case 'state':
      return b.what === a.what && b.index === a.index;
    case 'snapshot':
    case 'entries':
      return b.what === a.what && isSameRange(a.range, b.range);
    case 'majority':
    case 'files':
      return b.what === a.what && areSameFiles(a.files, b.files);
    case 'object':
      return b.what === a.what && isSameFile(a.file, b.file);
    case 'unindexed':
      return b.what === a.what && b.name === a.name;
  }
}

function isSameRange(a: PositionRange, b: PositionRange): boolean {
  return a.fromPosition === b.fromPosition && a.endPosition === b.endPosition;
}

function areSameFiles(a: readonly ArchiveFileInfo[], b: readonly ArchiveFileInfo[]): boolean {
  return a.length === b.length && a.every((file, i) => isSameFile(file, b[i]!));
}

/** A name is never reused, so only the copy in the bucket can differ between files of one name. */
function isSameFile(a: ArchiveFileInfo, b: ArchiveFileInfo): boolean {
  return (
    a.name === b.name &&
    a.location === b.location &&
    isInBucket(a, 'data') === isInBucket(b, 'data') &&
    isInBucket(a, 'index') === isInBucket(b, 'index')
  );
}
