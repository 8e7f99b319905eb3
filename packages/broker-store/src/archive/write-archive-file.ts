import { assert, atOnce, type Disk } from '@raftmq/base';
import { DataBuilder, WRITE_LIMITS, type ArchiveWriteLimits } from './data-builder.js';
import { fileIdOf } from './data-format.js';
import { FileInput } from './file-input.js';
import { IndexBuilder } from './index-builder.js';
import { LogInput } from './log-input.js';
import { partPath, PARTS, PartWriter } from './part.js';
import { type ArchiveFileInfo, type ArchiveJob, type SelectRecords } from './ports.js';

/**
 * Runs a job: writes both parts durably. After a failure, it leaves no file. It blocks the calling
 * thread for long periods.
 *
 * @throws ArchiveInputError for a missing or damaged input; the errors of the disk, such as ENOSPC
 */
export async function writeArchiveFile(
  disk: Disk,
  job: ArchiveJob,
  selectRecords: SelectRecords,
  limits: Partial<ArchiveWriteLimits> = {},
): Promise<ArchiveFileInfo> {
  const { name, directory, fromPosition } = job;
  const paths = PARTS.map((part) => partPath(directory, name, part));
  await disk.makeDirectory(directory);
  for (const path of paths) assert(!(await disk.exists(path)), `the name of ${path} is new`);
  const data = new PartWriter(disk, paths[0]!);
  const index = new PartWriter(disk, paths[1]!);
  try {
    const all = { ...WRITE_LIMITS, ...limits };
    const output = new DataBuilder(
      data,
      fileIdOf(name),
      new IndexBuilder(index, all.pageRows, atOnce),
      all,
    );
    const copied = await copyInputs(disk, job, selectRecords, output);
    const file = {
      name,
      fromPosition,
      ...copied,
      data: await output.finish({ fromPosition, ...copied }),
    };
    await output.index.write(file);
    const info = { ...file, index: await index.finish(), location: '' };
    // The index part comes first, because it tells the range of a file that a crash left behind.
    await index.rename();
    await data.rename();
    await disk.syncDirectory(directory);
    return info;
  } catch (error) {
    await data.discard();
    await index.discard();
    for (const path of paths) await disk.unlink(path).catch(() => {});
    throw error;
  }
}

async function copyInputs(
  disk: Disk,
  job: ArchiveJob,
  selectRecords: SelectRecords,
  output: DataBuilder,
): Promise<Pick<ArchiveFileInfo, 'endPosition' | 'fromMs' | 'throughMs' | 'hasLoss'>> {
  const { files, segments } = job;
  let { endPosition } = job;
  let position = job.fromPosition;
  let hasLoss = false;
  const cover = (from: number, end: number): void => {
    assert(
      from === position || (job.salvage && from > position),
      `the inputs of ${job.name} continue at position ${position}`,
    );
    hasLoss ||= from > position;
    position = end;
  };
  for (const file of files) {
    cover(file.fromPosition, file.endPosition);
    if (await new FileInput(disk, job, file, output).copy()) hasLoss = true;
  }
  const log = new LogInput(output, job, selectRecords);
  for (const [i, segment] of segments.entries()) {
    const from = Math.max(position, segment.start);
    const end = Math.min(endPosition, segments[i + 1]?.start ?? Infinity);
    if (from >= end) continue;
    cover(from, end);
    await log.copy(disk, segment, from, end);
    if (log.earlyEnd !== undefined) position = endPosition = log.earlyEnd;
  }
  cover(endPosition, endPosition);
  return {
    endPosition,
    fromMs: files[0]?.fromMs ?? log.fromMs ?? 0,
    throughMs: log.throughMs ?? files.at(-1)?.throughMs ?? 0,
    hasLoss: hasLoss || log.hasLoss,
  };
}
