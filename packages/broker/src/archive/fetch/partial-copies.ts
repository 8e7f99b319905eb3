import { constants, copyFile, link } from 'node:fs/promises';
import { basename } from 'node:path';
import { nodeDisk } from '@raftmq/base';
import { type ArchiveFiles, type CommitLog, type PositionRange } from '@raftmq/broker-store';
import { overlaps } from './inventory.js';

/**
 * Links the local archive files and segments that overlap the ranges into `<data>/archive.damaged`,
 * where the broker never deletes them.
 * @param ranges in log order, without overlaps
 * @throws the errors of the disk
 */
export async function keepPartialCopies(
  archive: Pick<ArchiveFiles, 'directory' | 'local'>,
  log: Pick<CommitLog, 'segmentsIn' | 'firstPosition' | 'endPosition'>,
  ranges: readonly PositionRange[],
): Promise<void> {
  const paths: string[] = [];
  // A file without its index part may have any range.
  for (const { name, info } of archive.local())
    if (info === null || overlaps(ranges, info))
      paths.push(`${archive.directory}/${name}.data`, `${archive.directory}/${name}.index`);
  for (const { path, start, end } of log.segmentsIn(log.firstPosition, log.endPosition))
    if (overlaps(ranges, { fromPosition: start, endPosition: end })) paths.push(path);
  if (paths.length === 0) return;
  const directory = `${archive.directory}.damaged`;
  await nodeDisk.makeDirectory(directory);
  for (const path of paths) await keep(path, `${directory}/${basename(path)}`);
  await nodeDisk.syncDirectory(directory);
}

async function keep(path: string, target: string): Promise<void> {
  try {
    // Some file systems have no hard links, and a directory can be on another one.
    await link(path, target).catch(() => copyFile(path, target, constants.COPYFILE_EXCL));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'EEXIST') throw error;
  }
}
