import {
  type ArchiveFiles,
  type CommitLog,
  type FileConsumeQueueStore,
  type LocalSnapshot,
  type MessageIndex,
  type Verifiable,
  type VerifiedSlice,
} from '@raftmq/broker-store';
import { type ScrubTarget } from './scrub.js';
import { type SnapshotWriter } from './snapshot-writer.js';
import { type StorageFaults } from './storage-faults.js';

type ScrubbedLog = Pick<
  CommitLog,
  'verify' | 'restoreFiles' | 'damage' | 'firstPosition' | 'durablePosition'
>;

/** A file whose whole content is also in memory, and that only a start reads. */
export interface SmallFile {
  /** @returns the number of damaged or missing copies that were written again */
  repair(): Promise<number>;
}

interface Stores {
  readonly smallFiles: readonly SmallFile[];
  readonly log: ScrubbedLog;
  readonly archive: ArchiveFiles;
  readonly stateStore: Verifiable;
  readonly snapshot: LocalSnapshot;
  readonly snapshots: Pick<SnapshotWriter, 'isOutdated'>;
  readonly consumeQueues: FileConsumeQueueStore;
  readonly messageIndex: MessageIndex;
  readonly faults: Pick<StorageFaults, 'record' | 'failed' | 'smallFileRestored'>;
}

/** The log is verified in ranges of this size, each from its start to its end. */
const RANGE_BYTES = 64 * 1024 * 1024;

/**
 * What a pass verifies, in order, by the name of its directory. The log and the local snapshot
 * are first, because the derived stores are rebuilt from them.
 */
export function scrubTargets(stores: Stores, lackedArchiveFiles: () => number): ScrubTarget[] {
  const { log, archive, stateStore, snapshot, snapshots, consumeQueues, messageIndex, faults } =
    stores;
  return [
    {
      name: 'commitlog',
      sizeBytes: () => Math.max(0, log.durablePosition - log.firstPosition),
      verify: (cursor, bytesMax) => verifyLog(log, cursor, bytesMax),
      unrepaired: () => log.damage.length,
    },
    {
      name: 'install',
      sizeBytes: () => snapshot.sizeBytes,
      verify: (cursor, bytesMax) => snapshot.verify(cursor, bytesMax),
      unrepaired: () => Number(snapshots.isOutdated),
    },
    {
      name: 'state',
      sizeBytes: () => 0,
      verify: (cursor, bytesMax) => stateStore.verify(cursor, bytesMax),
      unrepaired: () => Number(faults.record.rebuilding.includes('state')),
    },
    {
      name: 'queues',
      sizeBytes: () => consumeQueues.filesSizeBytes(),
      verify: (cursor, bytesMax) => consumeQueues.verify(cursor, bytesMax),
      unrepaired: () => Number(faults.record.rebuilding.includes('queues')),
    },
    {
      name: 'index',
      sizeBytes: () => messageIndex.filesSizeBytes,
      verify: (cursor, bytesMax) => messageIndex.verify(cursor, bytesMax),
      unrepaired: () => Number(messageIndex.isRepairing),
    },
    { name: 'raft', sizeBytes: () => 0, verify: () => repairSmallFiles(stores) },
    {
      name: 'archive',
      sizeBytes: () => archive.sizeBytes,
      verify: (cursor, bytesMax) => archive.verify(cursor, bytesMax),
      unrepaired: lackedArchiveFiles,
    },
  ];
}

async function repairSmallFiles({ smallFiles, faults }: Stores): Promise<VerifiedSlice> {
  let damaged = 0;
  try {
    for (const file of smallFiles) damaged += await file.repair();
  } catch (error) {
    faults.failed(error);
    throw error;
  }
  if (damaged > 0) faults.smallFileRestored();
  return { next: null, sizeBytes: 0, damaged };
}

/**
 * Verifies the newest range of the log first. In the other direction, a slow pass would stay just
 * ahead of retention, and verify only entries that are about to be deleted.
 * @param cursor a position
 */
export async function verifyLog(
  log: ScrubbedLog,
  cursor: string,
  bytesMax: number,
): Promise<VerifiedSlice> {
  const { firstPosition, durablePosition } = log;
  if (durablePosition <= firstPosition) return { next: null, sizeBytes: 0, damaged: 0 };
  const position = Math.min(cursor === '' ? Infinity : Number(cursor), durablePosition - 1);
  const rangeStart = position - (position % RANGE_BYTES);
  const rangeEnd = Math.min(rangeStart + RANGE_BYTES, durablePosition);
  if (rangeEnd <= firstPosition) return { next: null, sizeBytes: 0, damaged: 0 };
  const from = Math.max(cursor === '' ? rangeStart : position, firstPosition);
  const restored = await log.restoreFiles(from);
  const known = log.damage.map(({ fromPosition }) => fromPosition);
  const end = Math.min(rangeEnd, await log.verify(from, Math.min(bytesMax, rangeEnd - from)));
  // Damage that is already known counts only in the slice in which it starts.
  const found = log.damage
    .filter(({ fromPosition, endPosition }) => fromPosition < end && endPosition > from)
    .filter(({ fromPosition }) => fromPosition >= from || !known.includes(fromPosition));
  const damaged = restored + found.length;
  const sizeBytes = Math.max(0, end - from);
  if (end < rangeEnd) return { next: String(end), sizeBytes, damaged };
  const next = rangeStart > firstPosition ? String(rangeStart - RANGE_BYTES) : null;
  return { next, sizeBytes, damaged };
}
