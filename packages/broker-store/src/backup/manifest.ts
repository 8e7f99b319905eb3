import { BROKER_NAME_PATTERN } from '@raftmq/protocol';
import {
  checked,
  crc32,
  errorText,
  isMqError,
  MqError,
  shape,
  type GroupMs,
  type WallMs,
} from '@raftmq/base';
import { PARTS } from '../archive/part.js';
import { type ArchiveFileInfo, type ArchivePart } from '../archive/ports.js';
import { type BackupFile, type BackupStore } from './backup-store.js';
import { FILE_FIELDS } from '../archive/file-info.js';

const FORMAT_VERSION = 4;
/** Also matches the names of unsupported formats, so that they are reported. */
const MANIFEST_NAME = /^manifest(-\d{8}T\d{6}\.\d{3}Z)?\.json$/;
const GENERATION = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d\.\d{3})Z/;
/** Enough for several hundred thousand archive files. */
const MANIFEST_BYTES_MAX = 256 * 1024 ** 2;
/** The last time that a `Date` can have. */
const DATE_MS_MAX = 8.64e15;

/** A file in `commitlog/`. Its name starts with the position of its first entry, in 20 digits. */
export interface SegmentFile {
  readonly name: string;
  /** Position after the last entry that belongs to the backup. */
  readonly end: number;
}

/** An archive file of the state's catalog. */
export interface ArchiveCopy extends Omit<ArchiveFileInfo, 'damagedObjects'> {
  /** The names of its parts in `archive/`. */
  readonly copies: Readonly<Record<ArchivePart, string>>;
}

/** Describes one generation of a broker group's backup. It exists only once that is complete. */
export interface BackupManifest {
  readonly formatVersion: number;
  /** The start time of the run, such as `20260131T120000.000Z`. */
  readonly generation: string;
  readonly cluster: string;
  readonly group: string;
  /** The replica that it was taken from. */
  readonly nodeId: number;
  /** The version of the command that took the backup. */
  readonly raftmqVersion: string;
  /** Completion time, in Unix milliseconds. */
  readonly takenAtMs: WallMs;
  /** The last entry of the backup. All earlier entries are covered, and no later entry is. */
  readonly index: number;
  readonly term: number;
  /** Store timestamp of that entry, and the position after it. */
  readonly storeTimestampMs: GroupMs;
  readonly endPosition: number;
  /** The backup's log starts at or before this position. */
  readonly fromPosition: number;
  /** SHA-256 digest of the state file, in lowercase hex. */
  readonly stateSha256: string;
  /** `History.idAt(endPosition)`. */
  readonly historyId: string;
  /** The log, oldest first. Generations share these files. */
  readonly segments: readonly SegmentFile[];
  /** The older messages, oldest first. Generations share these files, and the log can overlap them. */
  readonly archive: readonly ArchiveCopy[];
}

/** It is appended to the path of a directory of the backup. */
const FILE_IN_BACKUP = shape.matching('the name of a file', /^\w[\w.-]{0,254}$/);
const BROKER_NAME = shape.matching('a valid name', BROKER_NAME_PATTERN);

const MANIFEST = shape.object<BackupManifest>({
  formatVersion: shape.count,
  generation: shape.matching('a generation', new RegExp(`^${GENERATION.source}$`)),
  cluster: BROKER_NAME,
  group: BROKER_NAME,
  nodeId: shape.count,
  raftmqVersion: shape.matching('a version', /^[\w.+-]{1,64}$/),
  takenAtMs: shape.integer(0, DATE_MS_MAX),
  index: shape.count,
  term: shape.count,
  storeTimestampMs: shape.count,
  endPosition: shape.count,
  fromPosition: shape.count,
  stateSha256: shape.matching('a SHA-256 digest', /^[0-9a-f]{64}$/),
  historyId: shape.matching('a SHA-256 digest', /^([0-9a-f]{64})?$/),
  segments: shape.list(
    shape.object<SegmentFile>({
      name: shape.matching('the name of a segment', /^\d{20}-[\w.]{1,64}$/),
      end: shape.count,
    }),
  ),
  archive: shape.list(
    shape.object<ArchiveCopy>({
      ...FILE_FIELDS,
      copies: shape.object({ data: FILE_IN_BACKUP, index: FILE_IN_BACKUP }),
    }),
  ),
});

/** The size of the archive files of a generation. */
export function archiveBytesOf({
  archive,
}: {
  readonly archive: readonly ArchiveFileInfo[];
}): number {
  return archive.reduce((total, { data, index }) => total + data.sizeBytes + index.sizeBytes, 0);
}

/** The size of the log and the archive files of a generation; at least 1. */
export function backupBytesOf(manifest: BackupManifest): number {
  return Math.max(1, manifest.endPosition - manifest.fromPosition + archiveBytesOf(manifest));
}

/** A manifest file, which may be damaged. */
export type Generation = { readonly id: string; readonly path: string } & (
  | { readonly manifest: BackupManifest; readonly error: null }
  | { readonly manifest: null; readonly error: MqError }
);

/** The ID of the generation that starts at a time in Unix milliseconds. */
export function generationAt(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]/g, '');
}

/** The start time of the run that wrote a file, in Unix milliseconds; 0 if its name has none. */
export function writtenAtMs(path: string): number {
  const [id] = GENERATION.exec(path.slice(path.lastIndexOf('/') + 1)) ?? [];
  return Date.parse(id?.replace(GENERATION, '$1-$2-$3T$4:$5:$6Z') ?? '') || 0;
}

/** The paths within a broker group's backup. */
export const logDirectoryOf = (directory: string): string => `${directory}/commitlog`;
export const archiveDirectoryOf = (directory: string): string => `${directory}/archive`;
export const copyPathOf = (directory: string, file: ArchiveCopy, part: ArchivePart): string =>
  `${archiveDirectoryOf(directory)}/${file.copies[part]}`;
export const stateFileOf = (directory: string, of: Pick<BackupManifest, 'generation'>): string =>
  `${directory}/state-${of.generation}`;

/** The paths of all files that a generation needs. */
export function pathsOf(
  directory: string,
  manifest: Pick<BackupManifest, 'generation' | 'segments' | 'archive'>,
): string[] {
  return [
    stateFileOf(directory, manifest),
    ...manifest.segments.map(({ name }) => `${logDirectoryOf(directory)}/${name}`),
    ...manifest.archive.flatMap((file) => PARTS.map((part) => copyPathOf(directory, file, part))),
  ];
}

/** The position of the first entry of a segment file. */
export const startOf = (name: string): number => Number(name.slice(0, 20));

/** @throws MqError BACKUP_DAMAGED if the file is missing */
export async function openPart(store: BackupStore, path: string): Promise<BackupFile> {
  const file = await store.open(path);
  if (file === null) throw damaged(path, 'the file is missing');
  return file;
}

/** Opens a file of a backup for the duration of `use`. */
export async function withPart<T>(
  store: BackupStore,
  path: string,
  use: (file: BackupFile) => T | Promise<T>,
): Promise<T> {
  const file = await openPart(store, path);
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

/**
 * Lists the generations in the backup directory of a broker group, oldest first.
 * @throws MqError VERSION_UNSUPPORTED
 */
export async function listGenerations(
  store: BackupStore,
  directory: string,
): Promise<readonly Generation[]> {
  const generations: Generation[] = [];
  const names = (await store.list(directory)).filter((name) => MANIFEST_NAME.test(name));
  for (const name of names) {
    const path = `${directory}/${name}`;
    try {
      const bytes = await withPart(store, path, (file) => {
        if (file.sizeBytes() <= MANIFEST_BYTES_MAX) return file.read(0, file.sizeBytes());
        throw damaged(path, `a manifest has at most ${MANIFEST_BYTES_MAX} bytes`);
      });
      const manifest = decodeManifest(path, bytes.toString('utf8'));
      generations.push({ id: manifest.generation, path, manifest, error: null });
    } catch (error) {
      if (!isMqError(error) || error.code !== 'BACKUP_DAMAGED') throw error;
      generations.push({ id: generationAt(writtenAtMs(name)), path, manifest: null, error });
    }
  }
  generations.sort((a, b) => (a.id < b.id ? -1 : 1));
  // The log decides between intact generations, because a clock can be wrong.
  const intact = generations.filter(({ manifest }) => manifest !== null);
  intact.sort((a, b) => a.manifest!.index - b.manifest!.index);
  return generations.map((one) => (one.manifest === null ? one : intact.shift()!));
}

function decodeManifest(path: string, text: string): BackupManifest {
  try {
    const { checksum, ...manifest } = JSON.parse(text) as BackupManifest & { checksum: string };
    const isIntact = checksum === checksumOf(manifest);
    if (isIntact && manifest.formatVersion === FORMAT_VERSION) return validated(path, manifest);
    if (isIntact || manifest.formatVersion > FORMAT_VERSION)
      throw new MqError(
        'VERSION_UNSUPPORTED',
        `${path} has format ${manifest.formatVersion}, and this program reads only format ${FORMAT_VERSION}: restore it with RaftMQ ${manifest.raftmqVersion}, and take new backups into an empty location`,
      );
  } catch (error) {
    if (isMqError(error)) throw error;
    // Invalid JSON is reported like a checksum mismatch.
  }
  throw damaged(path, 'the file does not match its checksum');
}

/** A checksum detects only damage. Anyone who can write to the backup can also compute a new one. */
function validated(path: string, json: unknown): BackupManifest {
  const manifest = checked(json, MANIFEST, (problem) => damaged(path, problem));
  const { generation, segments, endPosition } = manifest;
  if (!path.endsWith(`/manifest-${generation}.json`))
    throw damaged(path, `the file describes the generation ${generation}`);
  for (const [i, { name, end }] of segments.entries()) {
    const next = segments[i + 1];
    const nextPosition = next === undefined ? endPosition : startOf(next.name);
    if (end !== nextPosition || end <= startOf(name))
      throw damaged(path, `the segment ${name} ends at position ${end}, not at ${nextPosition}`);
  }
  return manifest;
}

/** Completes a generation; durable when it resolves. */
export async function writeManifest(
  store: BackupStore,
  directory: string,
  contents: Omit<BackupManifest, 'formatVersion'>,
): Promise<BackupManifest> {
  const manifest = { formatVersion: FORMAT_VERSION, ...contents };
  const text = JSON.stringify({ ...manifest, checksum: checksumOf(manifest) }, null, 2);
  await store.write(`${directory}/manifest-${manifest.generation}.json`, [
    Buffer.from(`${text}\n`, 'utf8'),
  ]);
  return manifest;
}

/** CRC-32 of the values as JSON, in the order of the file. */
function checksumOf(manifest: object): string {
  return crc32(Buffer.from(JSON.stringify(manifest), 'utf8'))
    .toString(16)
    .padStart(8, '0');
}

/** Runs a decoder that does no I/O, and reports its failure as damage of the file at `path`. */
export function decoded<T>(path: string, decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    throw damaged(path, errorText(error));
  }
}

/** Creates the error for a corrupted backup, with the fix. */
export function damaged(path: string, what: string): MqError {
  return new MqError(
    'BACKUP_DAMAGED',
    `${path}: ${what}. Use another copy of this backup, or an older --generation; if the ` +
      'cluster still runs, take a new backup with --full.',
  );
}
