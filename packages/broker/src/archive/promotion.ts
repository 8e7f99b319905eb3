import { errorText, MqError } from '@raftmq/base';
import { type ArchiveFileInfo } from '@raftmq/broker-store';
import { isWrittenAfter } from './write/jobs.js';
import { shortfallOf } from './completeness.js';
import { differences, lackedFiles, type LackedFile } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';

/**
 * Why a promotion of this slave would lose messages that its master confirmed; null if nothing is
 * known of such a loss. A synchronous master confirms nothing while its slave is behind.
 */
function lossOfPromotion(context: SyncContext): string | null {
  const { archive, driver, log, objects } = context;
  const { id, members, recovery, lastIndex, leaderCommitIndex } = driver.status();
  const shortfall = shortfallOf(context);
  if (shortfall !== null && shortfall.kind !== 'behind') return shortfall.detail;
  // Only a master records the damage of an object, which makes it a shortfall.
  const isOnlyInBucket = ({ name, fromPosition }: ArchiveFileInfo): boolean =>
    fromPosition < log.firstPosition && !archive.holds(name, 'data');
  if (objects.suspectedFiles().some(isOnlyInBucket))
    return 'has found missing or damaged objects in S3';
  // A file that was fetched for a snapshot lacks the messages that the master has deleted since.
  const isReplacedByLater = ({ file }: LackedFile): boolean =>
    archive.sourcesOf(file).some(({ name }) => isWrittenAfter(name, file.name));
  if (lackedFiles(context).some(isReplacedByLater))
    return 'has replaced some of its data with newer archive files, and needs a snapshot';
  if (recovery === 'log-unverified') return 'may have lost the end of its log';
  const isSynchronous = members.some((member) => member.id === id && member.slave === 'sync');
  const isBehind = shortfall !== null || leaderCommitIndex > lastIndex;
  return isBehind && !isSynchronous ? 'is behind its asynchronous master' : null;
}

/**
 * Durably deletes the files that were fetched for a snapshot. After a promotion, their positions are reused.
 * @throws MqError ARCHIVE_UNAVAILABLE if the disk fails
 */
export async function removeFilesAfterLog({ archive, state, log }: SyncContext): Promise<void> {
  const table = state.tables.archive;
  const indexed = differences(archive, table.catalog).unlisted.flatMap(({ info }) => info ?? []);
  try {
    for (const { name, endPosition } of [...indexed, ...archive.unindexed()])
      if (endPosition > log.endPosition && table.file(name) === undefined)
        await archive.remove(name);
    await archive.syncRemovals();
  } catch (error) {
    throw new MqError(
      'ARCHIVE_UNAVAILABLE',
      `the slave was not promoted, because it cannot clean up its archive directory (${errorText(error)}): check its disk, and run the command again`,
    );
  }
}

/** @throws MqError PRECONDITION_FAILED if {@link lossOfPromotion} finds a loss */
export function requireNoLoss(context: SyncContext): void {
  const loss = lossOfPromotion(context);
  if (loss === null) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `slave ${context.driver.status().id} ${loss}, so a promotion would lose confirmed messages: start the master. If the master is lost, add --allow-message-loss`,
  );
}
