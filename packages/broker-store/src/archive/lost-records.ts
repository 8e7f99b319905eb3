import { type Slicer } from '@raftmq/base';
import { type DataDamage } from './data-reader.js';
import { type FileIndex } from './file-index.js';
import { recordColumn, type Block } from './layout.js';
import { isHeld, type LocalFile, type LocalFiles } from './local-files.js';
import { isUnavailable } from './local-part.js';
import { firstWhere } from './paged-table.js';
import { verified } from './part.js';
import { type ArchivedQueue, type ArchiveFileInfo } from './ports.js';

/** Consecutive messages of a queue, or commands about a topic, which have queue id -1. */
export interface RecordRun extends ArchivedQueue {
  readonly fromOffset: number;
  endOffset: number;
}

export interface LostRecords {
  /** Those of one queue are in offset order. They include records that retention has deleted. */
  readonly runs: readonly RecordRun[];
  /** False if neither the index part nor a block header describes some of the damage. */
  readonly isComplete: boolean;
}

interface Search {
  readonly isInLog: (position: number) => Promise<boolean>;
  readonly slicer: Slicer;
}

/** See `PartRepair.lostRecords`. */
export async function lostRecords(
  local: LocalFiles,
  file: ArchiveFileInfo,
  damage: readonly DataDamage[],
  { isInLog, slicer }: Search,
): Promise<LostRecords> {
  const own = local.files.get(file.name);
  if (!own?.tables || !isHeld(own.index)) return fromHeaders(damage);
  const { tables } = own;
  const others = [...local.files.values()].filter((one) => isWithin(one, file)).map(recordTest);
  const isElsewhere = async (position: number): Promise<boolean> => {
    for (const has of others) if (await has(position)) return true;
    return isInLog(position);
  };
  const runs: RecordRun[] = [];
  for (const { topic, topicEpoch, queueId, fromOffset, firstRow, count } of tables.allExtents()) {
    let run: RecordRun | undefined;
    for (const block of blocksOfRows(tables, firstRow, count)) {
      if (slicer.isDue) await slicer.pause();
      if (!isHit(damage, block)) continue;
      for (let row = block.firstRow; row < block.firstRow + block.count; row++) {
        if (await isElsewhere(tables.records.cell(row, recordColumn.POSITION))) continue;
        const offset = fromOffset + row - firstRow;
        if (run?.endOffset !== offset)
          runs.push((run = { topic, topicEpoch, queueId, fromOffset: offset, endOffset: offset }));
        run.endOffset++;
      }
    }
  }
  return { runs, isComplete: true };
}

function fromHeaders(damage: readonly DataDamage[]): LostRecords {
  const headers = damage.flatMap(({ header }) => header ?? []);
  const runs = headers.map(({ topic, topicEpoch, queueId, fromOffset, count }) => ({
    topic,
    topicEpoch,
    queueId,
    fromOffset,
    endOffset: fromOffset + count,
  }));
  return { runs, isComplete: headers.length === damage.length };
}

function* blocksOfRows(tables: FileIndex, firstRow: number, count: number): Iterable<Block> {
  const last = tables.blockOf(firstRow + count - 1);
  for (let i = tables.blockOf(firstRow); i <= last; i++) yield tables.block(i);
}

function isHit(damage: readonly DataDamage[], { at }: Block): boolean {
  const next =
    damage[firstWhere(0, damage.length, (i) => damage[i]!.at + damage[i]!.sizeBytes > at)];
  return next !== undefined && next.at <= at;
}

function isWithin({ name, tables }: LocalFile, file: ArchiveFileInfo): boolean {
  const { fromPosition = -1, endPosition = 0 } = tables?.info ?? {};
  return name !== file.name && fromPosition >= file.fromPosition && endPosition <= file.endPosition;
}

/** Tells whether a file has the record at a position in an intact block. */
function recordTest({ tables, data }: LocalFile): (position: number) => Promise<boolean> {
  const intact = new Set<number>();
  return async (position) => {
    try {
      const row = tables!.rowIn(position, position + 1);
      if (row < 0 || data === null) return false;
      const block = tables!.block(tables!.blockOf(row));
      if (!intact.has(block.at)) verified(await data.read(block.at, block.sizeBytes), block, data);
      intact.add(block.at);
      return true;
    } catch (error) {
      if (isUnavailable(error)) return false;
      throw error;
    }
  };
}
