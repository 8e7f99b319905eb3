import {
  closeSync,
  existsSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { type Prng } from '@raftmq/base';

/** The size of `struct record` in shim.c. */
const RECORD_BYTES = 40;
const SECTOR_BYTES = 512;

interface Write {
  /** The position of the record in the concatenation of all journals. */
  readonly notedAt: number;
  readonly position: number;
  readonly sizeBytes: number;
  readonly oldSizeBytes: number;
  readonly old: Buffer;
}

/** Paths of all regular files in a directory and below. */
export function filesBelow(directory: string): string[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
    .sort();
}

/**
 * Undoes the unsynced writes of a dead process. Renames, deletions and truncations are kept.
 * @param journals the journals of all processes since the machine started, oldest first
 * @param tear null drops all unsynced writes; otherwise each file keeps its writes up to a random
 *   sector (a torn write)
 * @returns the number of bytes dropped
 */
export function dropUnsynced(
  directory: string,
  journals: readonly string[],
  tear: Prng | null,
): number {
  const unsynced = unsyncedWrites(journals);
  let droppedBytes = 0;
  for (const path of filesBelow(directory)) {
    const { ino, size } = statSync(path, { bigint: true });
    const writes = unsynced.get(ino) ?? [];
    if (writes.length === 0) continue;
    const lost = writes.slice(tear?.integer(0, writes.length - 1) ?? 0);
    const fd = openSync(path, 'r+');
    let fileBytes = Number(size);
    for (const write of lost.toReversed()) {
      const { position, sizeBytes, oldSizeBytes, old } = write;
      const tornAt = position + (write === lost[0] ? (tear?.integer(0, sizeBytes - 1) ?? 0) : 0);
      const keptBytes = Math.max(0, tornAt - (tornAt % SECTOR_BYTES) - position);
      if (keptBytes < old.length)
        writeSync(fd, old, keptBytes, old.length - keptBytes, position + keptBytes);
      fileBytes = Math.min(
        fileBytes,
        Math.max(oldSizeBytes, keptBytes > 0 ? position + keptBytes : 0),
      );
      droppedBytes += sizeBytes - keptBytes;
    }
    ftruncateSync(fd, fileBytes);
    closeSync(fd);
  }
  return droppedBytes;
}

function unsyncedWrites(journals: readonly string[]): Map<bigint, Write[]> {
  const byInode = new Map<bigint, Write[]>();
  let base = 0;
  // A process may be killed before it has a journal, and in the middle of a record.
  for (const path of journals.filter((one) => existsSync(one))) {
    const journal = readFileSync(path);
    for (let at = 0; at + RECORD_BYTES <= journal.length;) {
      const field = (i: number): number => Number(journal.readBigInt64LE(at + i * 8));
      const inode = journal.readBigUInt64LE(at);
      const position = field(1);
      const sizeBytes = field(2);
      const oldSizeBytes = field(3);
      const end = at + RECORD_BYTES + field(4);
      if (end > journal.length) break;
      let writes = byInode.get(inode) ?? [];
      if (sizeBytes === 0) {
        writes = writes.filter(({ notedAt }) => notedAt >= base + position);
      } else {
        // An empty file has no earlier writes: its inode number may have been reused.
        if (oldSizeBytes === 0) writes = [];
        writes.push({
          notedAt: base + at,
          position,
          sizeBytes,
          oldSizeBytes,
          old: journal.subarray(at + RECORD_BYTES, end),
        });
      }
      byInode.set(inode, writes);
      at = end;
    }
    base += journal.length;
  }
  return byInode;
}
