import { checkFormatVersion, FORMAT_VERSION_UNSET, type Disk, type DiskFile } from '@raftmq/base';
import { segmentFileName } from '../commitlog/segment-head.js';
import { IDENTITY_FILE_NAME, storedIdentity } from '../identity.js';
import { ROWS } from '../schema/index.js';
import { ROW_PREFIX } from '../state-store/kv-state-store.js';
import { readBlocks } from './snapshot-file.js';

type Readable = Pick<DiskFile, 'read' | 'path' | 'sizeBytes'>;

/** The row whose first byte is the format version. Only a state without any data lacks it. */
const VERSION_ROW = Buffer.from(ROW_PREFIX + ROWS.key('shared/values'));
/** The command `set-format 11`. */
const FIRST_SET_FORMAT = Buffer.from('0000000a524d513f010b', 'hex');
/** Only metadata precedes that command in the log of a new broker group. */
const LOG_START_BYTES = 64 * 1024 ** 2;

/**
 * Checks the format version of the state in a snapshot file.
 * @param subject names the snapshot in the error
 * @throws MqError VERSION_UNSUPPORTED
 */
export async function checkSnapshotFormat(subject: string, file: Readable): Promise<void> {
  const version = await snapshotVersion(file);
  if (version !== null) checkFormatVersion(subject, version);
}

/**
 * Checks the format version of a broker's data directory, without writing to it. A restored directory
 * has no identity before its first start, so its staged snapshot decides.
 * @throws MqError VERSION_UNSUPPORTED; DATA_DIRECTORY_MISMATCH if the identity is corrupted
 */
export async function requireSupportedData(disk: Disk, dataDirectory: string): Promise<void> {
  const identity = await storedIdentity(disk, dataDirectory);
  const staged = `${dataDirectory}/install/received`;
  if (identity === null)
    await readIfExists(disk, staged, (file) => checkSnapshotFormat(staged, file));
  else if (identity.formatVersion === FORMAT_VERSION_UNSET)
    checkFormatVersion(
      `${dataDirectory}/${IDENTITY_FILE_NAME}`,
      await versionOfContents(disk, dataDirectory),
    );
}

/**
 * The first builds with version 11 created an identity without a version, and could stop after the
 * version had arrived in the log or in a snapshot, but before they raised the identity.
 */
async function versionOfContents(disk: Disk, dataDirectory: string): Promise<number> {
  const versions = [
    await readIfExists(disk, `${dataDirectory}/install/received`, snapshotVersion),
    await readIfExists(disk, `${dataDirectory}/install/snapshot`, snapshotVersion),
    await readIfExists(disk, `${dataDirectory}/commitlog/${segmentFileName(0)}`, async (file) =>
      (await file.read(0, LOG_START_BYTES)).includes(FIRST_SET_FORMAT) ? 11 : null,
    ),
  ];
  return Math.max(...versions.map((version) => version ?? FORMAT_VERSION_UNSET));
}

async function snapshotVersion(file: Readable): Promise<number | null> {
  for await (const block of readBlocks(file)) {
    const row = block.kind === 'rows' && block.rows.find(({ key }) => key.equals(VERSION_ROW));
    if (row) return row.value[0]!;
  }
  return null;
}

async function readIfExists<T>(
  disk: Disk,
  path: string,
  read: (file: Readable) => Promise<T>,
): Promise<T | null> {
  if (!(await disk.exists(path))) return null;
  const file = await disk.open(path, { create: false });
  return read(file).finally(() => file.close());
}
