import { crc32, MqError, type Disk } from '@raftmq/base';
import { type ExpectedIdentity } from '../identity.js';
import { type BackupManifest } from './manifest.js';
import { readText, writeText } from '../text-files.js';

/** A marker that exists while a restore is in progress, and the directory is incomplete. */
export const RESTORING = 'restoring';
/** Written when a restore completes. Ignored once the first start has created the identity. */
const RESTORED = 'restored.json';

/** The backup that a data directory was restored from. */
interface Restored extends Omit<ExpectedIdentity, 'nodeId'> {
  readonly beginning: string;
}

/** Durably records the broker group that the first start of the directory founds. */
export function writeRestored(
  disk: Disk,
  dataDirectory: string,
  restored: Restored,
): Promise<void> {
  return writeText(disk, dataDirectory, RESTORED, `${JSON.stringify(restored)}\n`);
}

/**
 * Completes a restore by recording which backup the directory contains.
 * @param locations of the archive files in S3. Replicas that differ in them have different states.
 */
export async function markRestored(
  disk: Disk,
  dataDirectory: string,
  { cluster, group, index, term, stateSha256, endPosition }: BackupManifest,
  locations: readonly string[],
): Promise<void> {
  const checksum = crc32(
    Buffer.from([cluster, group, term, endPosition, stateSha256, ...locations].join('/'), 'utf8'),
  );
  const beginning = `${index}.${checksum.toString(16).padStart(8, '0')}`;
  await writeRestored(disk, dataDirectory, { cluster, group, beginning });
  await disk.unlink(`${dataDirectory}/${RESTORING}`);
  await disk.syncDirectory(dataDirectory);
}

/**
 * Returns the ID of the backup that a directory without an identity was restored from, or ''.
 * @throws MqError DATA_DIRECTORY_MISMATCH if a restore was interrupted, or the backup belongs to
 *   another group
 */
export async function readRestoredBackupId(
  disk: Disk,
  dataDirectory: string,
  expected: ExpectedIdentity,
): Promise<string> {
  if (await disk.exists(`${dataDirectory}/${RESTORING}`))
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `the restore into ${dataDirectory} is incomplete: run the same \`raftmq restore\` again`,
    );
  const path = `${dataDirectory}/${RESTORED}`;
  if (!(await disk.exists(path))) return '';
  const { cluster, group, beginning } = JSON.parse(await readText(disk, path)) as Restored;
  if (cluster === expected.cluster && group === expected.group) return beginning;
  throw new MqError(
    'DATA_DIRECTORY_MISMATCH',
    `${dataDirectory} has a backup of group "${group}" in cluster "${cluster}", and this process is of group ` +
      `"${expected.group}" in cluster "${expected.cluster}": point dataDir to the right directory, or correct the names`,
  );
}
