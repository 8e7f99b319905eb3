import { crc32, isMqError, MqError, type Disk } from '@raftmq/base';
import { readText, writeText } from '../text-files.js';

const FORMAT_VERSION = 1;
const FILE_NAME = 'manifest.json';

/**
 * `<backup>/<group>/manifest.json`, which describes a backup and exists only once it is complete.
 */
export interface BackupManifest {
  readonly formatVersion: number;
  readonly cluster: string;
  readonly group: string;
  /** The replica that it was taken from. */
  readonly nodeId: number;
  /** The version of the command that took the backup. */
  readonly raftmqVersion: string;
  /** Completion time, in Unix milliseconds. */
  readonly takenAtMs: number;
  /** The last entry of the backup. All earlier entries are covered, and no later entry is. */
  readonly index: number;
  readonly term: number;
  /** Store timestamp of that entry, and the position after it. */
  readonly storeTimestampMs: number;
  readonly endPosition: number;
  /** The backup's log starts at or before this position. */
  readonly fromPosition: number;
  /** SHA-256 digest of the state file, in lowercase hex. */
  readonly stateSha256: string;
}

/** The paths within a broker group's backup. */
export const logDirectoryOf = (directory: string): string => `${directory}/commitlog`;
export const stateFileOf = (directory: string, index: number): string =>
  `${directory}/state-${index}`;

/**
 * Reads the manifest in `directory`; null when there is none.
 * @throws MqError BACKUP_DAMAGED, VERSION_UNSUPPORTED
 */
export async function readManifest(disk: Disk, directory: string): Promise<BackupManifest | null> {
  const path = `${directory}/${FILE_NAME}`;
  if (!(await disk.exists(path))) return null;
  const text = await readText(disk, path);
  try {
    const { checksum, ...manifest } = JSON.parse(text) as BackupManifest & { checksum: string };
    if (manifest.formatVersion > FORMAT_VERSION)
      throw new MqError(
        'VERSION_UNSUPPORTED',
        `${path} has format ${manifest.formatVersion}, and this program reads ${FORMAT_VERSION}: use RaftMQ ${manifest.raftmqVersion}`,
      );
    if (checksum === checksumOf(manifest)) return manifest;
  } catch (error) {
    if (isMqError(error)) throw error;
    // Invalid JSON is reported like a checksum mismatch.
  }
  throw damaged(path, 'the file does not match its checksum');
}

/** Replaces the manifest; durable when it resolves. */
export async function writeManifest(
  disk: Disk,
  directory: string,
  contents: Omit<BackupManifest, 'formatVersion'>,
): Promise<BackupManifest> {
  const manifest = { formatVersion: FORMAT_VERSION, ...contents };
  const text = JSON.stringify({ ...manifest, checksum: checksumOf(manifest) }, null, 2);
  await writeText(disk, directory, FILE_NAME, `${text}\n`);
  return manifest;
}

/** CRC-32 of the values as JSON, in the order of the file. */
function checksumOf(manifest: object): string {
  return crc32(Buffer.from(JSON.stringify(manifest), 'utf8'))
    .toString(16)
    .padStart(8, '0');
}

/** Creates the error for a corrupted backup, with the fix. */
export function damaged(path: string, what: string): MqError {
  return new MqError(
    'BACKUP_DAMAGED',
    `${path}: ${what}. Nothing was restored. Use another copy of this backup, or an older one; if the cluster still runs, take a ` +
      'new one into an empty folder.',
  );
}
