import { randomBytes } from 'node:crypto';
import {
  checkFormatVersion,
  crc32,
  FORMAT_VERSION_MIN,
  FORMAT_VERSION_UNSET,
  MqError,
  type Disk,
} from '@raftmq/base';
import { REBUILD_ADVICE } from '@raftmq/raft';
import { readText, writeText } from './text-files.js';

export const IDENTITY_FILE_NAME = 'identity.json';

/** Identifies the node that owns a data directory. */
export interface Identity {
  readonly cluster: string;
  readonly group: string;
  readonly nodeId: number;
  /**
   * A random ID, generated with the directory, so that a wiped directory gets a new incarnation
   * (R22). A restored directory also names its backup: `<random>/<last index>.<checksum>`.
   */
  readonly incarnation: string;
  /** Creation time, in Unix milliseconds. */
  readonly createdAtMs: number;
  /** The format version of the whole directory. A build that does not know it refuses to start. */
  readonly formatVersion: number;
}

/** The identity according to the configuration. */
export type ExpectedIdentity = Pick<Identity, 'cluster' | 'group' | 'nodeId'>;

/**
 * Reads `<data>/identity.json`. Returns null if the file does not exist.
 * @throws MqError DATA_DIRECTORY_MISMATCH if the file is corrupted or names another cluster, group
 *   or node; VERSION_UNSUPPORTED if this build cannot read the directory
 */
export async function readIdentity(
  disk: Disk,
  dataDirectory: string,
  expected: ExpectedIdentity,
): Promise<Identity | null> {
  const identity = await storedIdentity(disk, dataDirectory);
  if (identity === null) return null;
  for (const key of ['cluster', 'group', 'nodeId'] as const) {
    if (identity[key] === expected[key]) continue;
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDirectory} belongs to ${describe(identity)}, this process is ${describe(expected)}: ${key} differs. ` +
        'Point dataDir to the right directory, or correct the configuration. If it is a copy, a further ' +
        'replica or broker group needs an empty directory instead, and a separate cluster needs ' +
        `"raftmq detach --data-dir ${dataDirectory} --cluster NAME".`,
    );
  }
  return identity;
}

/**
 * Like {@link readIdentity}, whatever node the file names.
 * @throws MqError VERSION_UNSUPPORTED; DATA_DIRECTORY_MISMATCH if the file is corrupted
 */
export async function storedIdentity(disk: Disk, dataDirectory: string): Promise<Identity | null> {
  const path = `${dataDirectory}/${IDENTITY_FILE_NAME}`;
  return (await disk.exists(path)) ? decodeIdentity(path, await readText(disk, path)) : null;
}

/**
 * Durably creates the identity of a new data directory. Create the log and the hard state first: a
 * directory with an identity must have both.
 * @param beginning the ID of the backup that the directory was restored from; '' if none
 * @param random returns that many random bytes; a seeded source makes simulations repeatable
 */
export async function createIdentity(
  disk: Disk,
  dataDirectory: string,
  expected: ExpectedIdentity,
  nowWallMs: number,
  beginning = '',
  random: (sizeBytes: number) => Buffer = randomBytes,
): Promise<Identity> {
  const identity: Identity = {
    cluster: expected.cluster,
    group: expected.group,
    nodeId: expected.nodeId,
    incarnation: random(8).toString('hex') + (beginning === '' ? '' : `/${beginning}`),
    createdAtMs: nowWallMs,
    formatVersion: FORMAT_VERSION_MIN,
  };
  await disk.makeDirectory(dataDirectory);
  await writeIdentity(disk, dataDirectory, identity);
  return identity;
}

/** Marks the data directory with the format version of its contents, so that older builds refuse it. */
export class DataFormat {
  readonly #write: (formatVersion: number) => Promise<void>;
  readonly #read: () => Promise<Identity | null>;
  #version: number;
  #writing = Promise.resolve();

  constructor(disk: Disk, dataDirectory: string, identity: Identity) {
    this.#version = identity.formatVersion;
    this.#read = () => readIdentity(disk, dataDirectory, identity);
    this.#write = (formatVersion) =>
      writeIdentity(disk, dataDirectory, { ...identity, formatVersion });
  }

  /** The version that is durably in `identity.json`. */
  get version(): number {
    return this.#version;
  }

  /** A lower or equal version has no effect. */
  raise(version: number): Promise<void> {
    return (this.#writing = this.#writing.then(async () => {
      if (version <= this.#version) return;
      await this.#write(version);
      this.#version = version;
    }));
  }

  /**
   * Writes `identity.json` again if it is damaged or missing.
   * @returns the number of files that were written
   */
  repair(): Promise<number> {
    const repaired = this.#writing.then(async () => {
      if ((await this.#read().catch(() => null)) !== null) return 0;
      await this.#write(this.#version);
      return 1;
    });
    this.#writing = Promise.allSettled([repaired]).then(() => undefined);
    return repaired;
  }

  /** Waits for a write in progress, whose error goes to the caller of {@link raise}. */
  close(): Promise<void> {
    return this.#writing.catch(() => undefined);
  }
}

function writeIdentity(disk: Disk, dataDirectory: string, identity: Identity): Promise<void> {
  const text = JSON.stringify({ ...identity, checksum: checksumOf(identity) }, null, 2);
  return writeText(disk, dataDirectory, IDENTITY_FILE_NAME, `${text}\n`);
}

/**
 * Returns the last index of the backup that both incarnations were restored from, or 0 if they
 * share none. Entries after that index were written by the running group.
 */
export function sharedBackupIndex(incarnation: string, other: string): number {
  const [, beginning = ''] = incarnation.split('/');
  return beginning === (other.split('/')[1] ?? '') ? Number(beginning.split('.')[0]) : 0;
}

/** The file's content before validation. */
type WrittenIdentity = Partial<Record<keyof Identity | 'checksum', unknown>>;

function decodeIdentity(path: string, written: string): Identity {
  let value: WrittenIdentity | null = null;
  try {
    value = JSON.parse(written) as WrittenIdentity | null;
  } catch {
    // Rejected below, like any other JSON that is not an identity.
  }
  if (typeof value !== 'object' || value === null) throw damaged(path);
  const { cluster, group, nodeId, incarnation, createdAtMs, formatVersion, checksum } = value;
  // `requireSupportedData` decides about a broker without a version. Every witness is supported.
  if (typeof formatVersion === 'number' && formatVersion !== FORMAT_VERSION_UNSET)
    checkFormatVersion(path, formatVersion);
  if (typeof cluster !== 'string' || typeof group !== 'string' || typeof nodeId !== 'number')
    throw damaged(path);
  if (
    typeof incarnation !== 'string' ||
    typeof createdAtMs !== 'number' ||
    typeof formatVersion !== 'number'
  ) {
    throw damaged(path);
  }
  const identity = { cluster, group, nodeId, incarnation, createdAtMs, formatVersion };
  if (checksum !== checksumOf(identity)) throw damaged(path);
  return identity;
}

/** CRC-32 of the values in a fixed order, as eight hexadecimal digits. */
function checksumOf(identity: Identity): string {
  const { cluster, group, nodeId, incarnation, createdAtMs, formatVersion } = identity;
  const text = JSON.stringify([cluster, group, nodeId, incarnation, createdAtMs, formatVersion]);
  return crc32(Buffer.from(text, 'utf8')).toString(16).padStart(8, '0');
}

function describe({ cluster, group, nodeId }: ExpectedIdentity): string {
  return `node ${nodeId} of group "${group}" in cluster "${cluster}"`;
}

function damaged(path: string): MqError {
  return new MqError(
    'DATA_DIRECTORY_MISMATCH',
    `${path} is damaged or was edited, so the owner of this data is unknown. Restore a ` +
      `copy of this file if you have one. ${REBUILD_ADVICE}`,
  );
}
