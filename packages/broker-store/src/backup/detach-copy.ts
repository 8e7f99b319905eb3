import { randomBytes } from 'node:crypto';
import { errorText, MqError, type Disk } from '@raftmq/base';
import { IDENTITY_FILE_NAME, storedIdentity, type Identity } from '../identity.js';
import { requireSupportedData } from '../install/stored-format.js';
import { NAME_CONFLICT_FILE_NAME } from '../name-conflict.js';
import { REJOIN } from '../superseded.js';
import { writeRestored } from './restored.js';

/**
 * Checks that {@link detachCopy} can give this directory to `cluster`.
 * @throws MqError DATA_DIRECTORY_MISMATCH, VERSION_UNSUPPORTED
 */
export async function checkDetachable(
  disk: Disk,
  dataDir: string,
  cluster: string,
): Promise<Identity> {
  // Without permission, the identity would appear to be absent, as in a detached directory.
  await disk.list(dataDir).catch((error: unknown) => {
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} cannot be read (${errorText(error)}); run the command as the user that owns the directory`,
    );
  });
  await requireSupportedData(disk, dataDir);
  const identity = await storedIdentity(disk, dataDir);
  if (identity === null)
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} has no ${IDENTITY_FILE_NAME}: it is not the data directory of a broker, or it is detached already`,
    );
  if (identity.cluster === cluster)
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} belongs to the cluster ${cluster} already; give the copy another cluster name`,
    );
  return identity;
}

/**
 * Turns a copied data directory into a restored backup of another cluster (ADR 0103). Its first start
 * then forgets the replicas, the other broker groups and the S3 objects of the original. Call it with
 * the directory locked, and again if it was interrupted.
 * @throws MqError as {@link checkDetachable}
 */
export async function detachCopy(disk: Disk, dataDir: string, cluster: string): Promise<void> {
  const { group } = await checkDetachable(disk, dataDir, cluster);
  // The first start replaces the 0 with the last index. Two copies may have different logs.
  const beginning = `0.${randomBytes(4).toString('hex')}`;
  await writeRestored(disk, dataDir, { cluster, group, beginning });
  const raft = `${dataDir}/raft`;
  for (const name of await disk.list(raft))
    if (!name.startsWith('vote-')) await disk.unlink(`${raft}/${name}`);
  await disk.syncDirectory(raft);
  for (const name of [NAME_CONFLICT_FILE_NAME, REJOIN, IDENTITY_FILE_NAME]) {
    if (await disk.exists(`${dataDir}/${name}`)) await disk.unlink(`${dataDir}/${name}`);
    await disk.syncDirectory(dataDir);
  }
}
