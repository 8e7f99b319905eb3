import { checkFormatVersion, type Disk, type DiskFile } from '@raftmq/base';
import { storedIdentity } from '../identity.js';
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

/**
 * Checks the format version of a data directory, without writing to it. A restored directory has no
 * identity before its first start, so its staged snapshot decides.
 * @throws MqError VERSION_UNSUPPORTED; DATA_DIRECTORY_MISMATCH if the identity is corrupted
 */
export async function requireSupportedData(disk: Disk, dataDirectory: string): Promise<void> {
  if ((await storedIdentity(disk, dataDirectory)) !== null) return;
  const snapshot = `${dataDirectory}/install/received`;
  if (!(await disk.exists(snapshot))) return;
  const file = await disk.open(snapshot, { create: false });
  await checkSnapshotFormat(snapshot, file).finally(() => file.close());
}
