import { type ArchiveFileInfo, type DataDamage } from '@raftmq/broker-store';
import { isTombstone } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { type SyncContext } from './options.js';

/** What giving up the damaged ranges of a file would lose. */
export interface FileLoss {
  /** The live messages, in offset order for each queue. */
  readonly queues: readonly adminProto.LostOffsets[];
  /** Whether `queues` has all of them. */
  readonly isListed: boolean;
}

/**
 * @param damage the ranges that no copy of the data part has
 * @returns null if their records are deleted, or are in the log or in older files of this replica
 */
export async function lossOf(
  { archive, log, state }: Pick<SyncContext, 'archive' | 'log' | 'state'>,
  file: ArchiveFileInfo,
  damage: readonly DataDamage[],
): Promise<FileLoss | null> {
  const isInLog = async (position: number): Promise<boolean> => {
    const entry = await log.entryAt(position).catch(() => null);
    return entry !== null && !isTombstone(entry);
  };
  const { runs, isComplete } = await archive.repair.lostRecords(file, damage, isInLog);
  const queues: adminProto.LostOffsets[] = [];
  let hasCommands = false;
  for (const { topic, topicEpoch, queueId, endOffset, ...run } of runs) {
    const row = state.tables.topics.get(topic);
    if (row?.epoch !== topicEpoch) continue;
    hasCommands ||= queueId < 0;
    const fromOffset = Math.max(run.fromOffset, row.queues[queueId]?.startOffset ?? 0);
    if (queueId >= 0 && fromOffset < endOffset)
      queues.push({ topic, queueId, fromOffset, endOffset });
  }
  return queues.length > 0 || hasCommands || !isComplete ? { queues, isListed: isComplete } : null;
}
