import { storedPhysicalOffset } from '@raftmq/protocol';
import { CacheBudget } from '../archive/cache.js';
import { parseBlockHeader } from '../archive/data-format.js';
import { FileIndex } from '../archive/file-index.js';
import { COMMANDS, recordColumn, type Block } from '../archive/layout.js';
import { verified } from '../archive/part.js';
import { type ArchivedQueue } from '../archive/ports.js';
import { type BackupFile, type BackupStore } from './backup-store.js';
import { copyPathOf, damaged, openPart, withPart, type ArchiveCopy } from './manifest.js';
import { messagesIn } from './topic-source.js';

const PAGE_CACHE_BYTES = 32 * 1024 ** 2;
const CONCURRENT_BLOCKS = 16;

/**
 * Yields the messages of some queues from an archive file in a backup, in log order. It keeps the
 * index part and about one block of each queue in memory.
 * @throws MqError BACKUP_DAMAGED
 */
export async function* archivedRecords(
  store: BackupStore,
  directory: string,
  file: ArchiveCopy,
  isWanted: (queue: ArchivedQueue) => boolean,
): AsyncGenerator<Buffer[], void> {
  const index = await loadIndex(store, copyPathOf(directory, file, 'index'), file.name);
  const blocks: (Block & { readonly position: number })[] = [];
  for (const extent of index.allExtents()) {
    if (extent.queueId === COMMANDS || !isWanted(extent)) continue;
    const last = index.blockOf(extent.firstRow + extent.count - 1);
    for (let i = index.blockOf(extent.firstRow); i <= last; i++) {
      const block = index.block(i);
      blocks.push({
        ...block,
        position: index.records.cell(block.firstRow, recordColumn.POSITION),
      });
    }
  }
  blocks.sort((a, b) => a.position - b.position);
  const data = await openPart(store, copyPathOf(directory, file, 'data'));
  try {
    let pending: Buffer[] = [];
    while (blocks.length > 0) {
      const reads = blocks.splice(0, CONCURRENT_BLOCKS).map((one) => readBlock(data, one));
      pending = pending.concat(...(await Promise.all(reads)));
      pending.sort((a, b) => storedPhysicalOffset(a) - storedPhysicalOffset(b));
      // No unread block has a record before this position.
      const endPosition = blocks[0]?.position ?? Infinity;
      const count = pending.findLastIndex((one) => storedPhysicalOffset(one) < endPosition) + 1;
      yield pending.splice(0, count);
    }
  } finally {
    await data.close();
  }
}

async function loadIndex(store: BackupStore, path: string, name: string): Promise<FileIndex> {
  const bytes = await withPart(store, path, (file) => file.read(0, file.sizeBytes()));
  const part = {
    sizeBytes: bytes.length,
    readSync: (at: number, sizeBytes: number) => bytes.subarray(at, at + sizeBytes),
    damaged: (problem: string) => damaged(path, problem),
  };
  return new FileIndex(part, name, new CacheBudget(PAGE_CACHE_BYTES));
}

async function readBlock(data: BackupFile, block: Block): Promise<Buffer[]> {
  const stored = verified(await data.read(block.at, block.sizeBytes), block, {
    damaged: (problem) => damaged(data.path, problem),
  });
  const header = parseBlockHeader(stored, block.at);
  if (header === null)
    throw damaged(data.path, `the block at offset ${block.at} has an invalid header`);
  return messagesIn({ ...header, stored }, data.path);
}
