import { crc32, MqError } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchivePart } from '../archive/ports.js';
import { readBlocks } from '../install/snapshot-file.js';
import { encodeEnd, encodeHead, encodeRows } from '../install/state-blocks.js';
import { type KvPair } from '../ports.js';
import { ROWS } from '../schema/index.js';
import { ROW_PREFIX } from '../state-store/kv-state-store.js';
import { type BackupFile, type BackupStore } from './backup-store.js';
import {
  archiveBytesOf,
  archiveDirectoryOf,
  decoded,
  type ArchiveCopy,
  type BackupManifest,
} from './manifest.js';

const FILE_ROW = ROW_PREFIX + ROWS.prefix('archive-file');

/** Decodes the rows of the catalog among the rows of a snapshot. */
export function listedFiles(rows: readonly KvPair[], path: string): ArchiveFileInfo[] {
  return rows.filter(isFileRow).map(({ value }) => {
    const { damagedObjects: _, ...file } = decoded(path, () => ROWS.decode('archive-file', value));
    return file;
  });
}

/** Yields a snapshot whose catalog has other locations in S3. */
export async function* withLocations(
  state: BackupFile,
  relocate: (location: string) => string,
): AsyncGenerator<Buffer> {
  const relocated = ({ key, value }: KvPair): KvPair => {
    const file = decoded(state.path, () => ROWS.decode('archive-file', value));
    const location = relocate(file.location);
    return { key, value: ROWS.encode('archive-file', { ...file, location }) };
  };
  for await (const block of readBlocks(state))
    if (block.kind === 'head') yield encodeHead(block.head);
    else if (block.kind === 'end') yield encodeEnd(block.rowCount);
    else yield encodeRows(block.rows.map((row) => (isFileRow(row) ? relocated(row) : row)));
}

function isFileRow({ key }: KvPair): boolean {
  return key.toString('latin1', 0, FILE_ROW.length) === FILE_ROW;
}

export interface ArchiveSource {
  /**
   * Returns some bytes of a part from `at` on; null if the file was replaced or deleted.
   * @throws MqError HA_NOT_AVAILABLE
   */
  archived(name: string, part: ArchivePart, at: number): Promise<Buffer | null>;
}

interface CopyOptions {
  readonly store: BackupStore;
  readonly directory: string;
  readonly from: ArchiveSource;
  readonly about: Pick<BackupManifest, 'generation'>;
  readonly isFull?: boolean;
  readonly progress: (newBytes: number, fraction: number) => void;
}

class FileGone extends Error {}

/**
 * Copies the parts that no earlier or interrupted run has copied.
 * @returns null if the broker group has deleted a file meanwhile; the others are still copied
 */
export async function copyArchive(
  options: CopyOptions,
  files: readonly ArchiveFileInfo[],
  earlier: readonly BackupManifest[],
): Promise<ArchiveCopy[] | null> {
  const { store, directory, from, about, progress } = options;
  const stored = await reusableCopies(options, earlier);
  const allBytes = archiveBytesOf({ archive: files });
  let doneBytes = 0;
  const copy = async (file: ArchiveFileInfo, part: ArchivePart): Promise<string> => {
    const stem = `${file.name}-${file[part].checksum.toString(16).padStart(8, '0')}.${part}`;
    const name = stored.get(stem) ?? `${stem}-${about.generation}`;
    if (stored.has(stem)) doneBytes += file[part].sizeBytes;
    else
      await store.write(
        `${archiveDirectoryOf(directory)}/${name}`,
        verifiedChunks(from, file, part, (bytes) =>
          progress(bytes, (doneBytes += bytes) / allBytes),
        ),
      );
    return name;
  };
  const copied: ArchiveCopy[] = [];
  // The newest files are the most likely to be replaced soon.
  for (const file of files.toReversed())
    try {
      copied.push({
        ...file,
        copies: { index: await copy(file, 'index'), data: await copy(file, 'data') },
      });
    } catch (error) {
      if (!(error instanceof FileGone)) throw error;
    }
  return copied.length === files.length ? copied.reverse() : null;
}

/** The newest complete copy of each part, by its name without the generation. */
async function reusableCopies(
  { store, directory, isFull = false }: CopyOptions,
  earlier: readonly BackupManifest[],
): Promise<Map<string, string>> {
  const shared = new Set(
    (isFull ? earlier : []).flatMap(({ archive }) =>
      archive.flatMap(({ copies }) => Object.values(copies)),
    ),
  );
  const stored = new Map<string, string>();
  for (const name of await store.list(archiveDirectoryOf(directory))) {
    const stem = name.slice(0, name.lastIndexOf('-'));
    if (shared.has(name)) stored.delete(stem);
    else if (name.endsWith('Z')) stored.set(stem, name);
  }
  return stored;
}

/** Throws before it ends if the checksum differs, so that the store keeps no damaged copy. */
async function* verifiedChunks(
  from: ArchiveSource,
  file: ArchiveFileInfo,
  part: ArchivePart,
  progress: (newBytes: number) => void,
): AsyncGenerator<Buffer> {
  let at = 0;
  let checksum = 0;
  while (at < file[part].sizeBytes) {
    const bytes = await from.archived(file.name, part, at);
    if (bytes === null) throw new FileGone();
    if (bytes.length === 0) break;
    at += bytes.length;
    checksum = crc32(bytes, checksum);
    progress(bytes.length);
    yield bytes;
  }
  if (at !== file[part].sizeBytes || checksum !== file[part].checksum)
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `the archive file ${file.name}.${part} arrived damaged: run "raftmq raft scrub", and then this command again`,
    );
}
