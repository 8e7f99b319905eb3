/* Finds the format version of a snapshot or a data directory. Nothing here writes to a file. */

import { FORMAT_VERSION_UNSET, type Disk, type DiskFile } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { scanInSteps } from '../commitlog/scan.js';
import {
  decodeSegmentHeader,
  SEGMENT_HEAD_SIZE_BYTES,
  segmentFileName,
} from '../commitlog/segment-head.js';
import { markedFormatVersion } from '../identity.js';
import { readBlocks } from './install-inbox.js';

/** The row whose first byte is the format version. */
const VERSION_ROW = Buffer.from('r/shared/values');

/** Returns the format version of the state in a snapshot file. */
export async function snapshotFormatVersion(
  file: Pick<DiskFile, 'read' | 'path' | 'sizeBytes'>,
): Promise<number> {
  for await (const block of readBlocks(file)) {
    const row = block.kind === 'rows' && block.rows.find(({ key }) => key.equals(VERSION_ROW));
    if (row) return row.value[0]!;
  }
  return FORMAT_VERSION_UNSET;
}

/**
 * Returns the format version of a data directory, or null if it is too new to have one. If
 * `identity.json` is not marked yet, the staged snapshot or the start of the log decides.
 * @param versionIn gets the first log entries in order, until it returns a version
 */
export async function directoryFormatVersion(
  disk: Disk,
  dataDirectory: string,
  versionIn: (entry: Entry) => number | null,
): Promise<number | null> {
  const marked = await markedFormatVersion(disk, dataDirectory);
  if (
    marked === null
      ? !(await disk.exists(`${dataDirectory}/restored.json`))
      : marked > FORMAT_VERSION_UNSET
  )
    return marked;
  const snapshot = `${dataDirectory}/install/received`;
  const path = (await disk.exists(snapshot))
    ? snapshot
    : `${dataDirectory}/commitlog/${segmentFileName(0)}`;
  if (!(await disk.exists(path))) return marked;
  const file = await disk.open(path, { create: false });
  try {
    if (path === snapshot) return await snapshotFormatVersion(file);
    const origin = decodeSegmentHeader(await file.read(0, SEGMENT_HEAD_SIZE_BYTES));
    if (origin === null || origin === 'newer') return marked;
    let version = null as number | null;
    const steps = scanInSteps(file, origin, (entry) => (version ??= versionIn(entry)));
    for (let isDone = false; !isDone && version === null;)
      isDone = (await steps.next()).done === true;
    return version;
  } finally {
    await file.close();
  }
}
