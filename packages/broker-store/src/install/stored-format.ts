import { checkFormatVersion, type DiskFile } from '@raftmq/base';
import { readBlocks } from './snapshot-file.js';

/** The row whose first byte is the format version. Only a state without any data lacks it. */
const VERSION_ROW = Buffer.from('r/shared/values');

/**
 * Checks the format version of the state in a snapshot file.
 * @param subject names the snapshot in the error
 * @throws MqError VERSION_UNSUPPORTED
 */
export async function checkSnapshotFormat(
  subject: string,
  file: Pick<DiskFile, 'read' | 'path' | 'sizeBytes'>,
): Promise<void> {
  for await (const block of readBlocks(file)) {
    const row = block.kind === 'rows' && block.rows.find(({ key }) => key.equals(VERSION_ROW));
    if (row) return checkFormatVersion(subject, row.value[0]!);
  }
}
