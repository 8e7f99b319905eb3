import { crc32, type Disk, type DiskFile } from '@raftmq/base';
import { isMediaError } from '../commitlog/media-errors.js';
import { type ArchivePart, type PartInfo } from './ports.js';

export const PARTS = ['data', 'index'] as const;
export const TEMPORARY_SUFFIX = '.tmp';

/** A range of a part, and its CRC-32. */
export interface Section extends PartInfo {
  readonly at: number;
}

/** Synchronous access to the bytes of a part. */
export interface PartReader {
  readonly sizeBytes: number;
  readSync(at: number, sizeBytes: number): Buffer;
  /** Reports damage. @returns the error to throw */
  damaged(problem: string): Error;
}

export function partPath(directory: string, name: string, part: ArchivePart): string {
  return `${directory}/${name}.${part}`;
}

export function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}

/** Whether an I/O error shows that the stored bytes are gone or unreadable. */
export function isDamage(error: unknown): boolean {
  return isMissing(error) || isMediaError(error);
}

/** @returns null if the file is missing, or has a media error */
export function openIfReadable(disk: Disk, path: string): Promise<DiskFile | null> {
  return disk.open(path, { create: false }).catch((error: unknown) => {
    if (isDamage(error)) return null;
    throw error;
  });
}

export function isSamePart(a: PartInfo, b: PartInfo): boolean {
  return a.sizeBytes === b.sizeBytes && a.checksum === b.checksum;
}

/**
 * Reads as many bytes as a part has, and compares them with its checksum.
 * @param read is never asked for bytes after the part; null or fewer bytes mean that the copy is too short
 * @throws the error of `read`
 */
export async function matchesPart(
  expected: PartInfo,
  read: (at: number, sizeBytes: number) => Promise<Buffer | null>,
  chunkBytes: number,
): Promise<boolean> {
  let checksum = 0;
  for (let at = 0; at < expected.sizeBytes; at += chunkBytes) {
    const sizeBytes = Math.min(chunkBytes, expected.sizeBytes - at);
    const bytes = await read(at, sizeBytes);
    if (bytes?.length !== sizeBytes) return false;
    checksum = crc32(bytes, checksum);
  }
  return checksum === expected.checksum;
}

/** Reads a copy of a part from its start. It ends early if a read returns nothing. */
export async function* chunksOf(
  read: (at: number, sizeBytes: number) => Promise<Buffer>,
  sizeBytes: number,
  chunkBytes: number,
): AsyncIterable<Buffer> {
  for (let at = 0; at < sizeBytes;) {
    const chunk = await read(at, Math.min(chunkBytes, sizeBytes - at));
    if (chunk.length === 0) return;
    at += chunk.length;
    yield chunk;
  }
}

/** @throws the error of `part.damaged`, unless `bytes` are the contents of the section */
export function verified(
  bytes: Buffer,
  section: Section,
  part: Pick<PartReader, 'damaged'>,
): Buffer {
  if (bytes.length === section.sizeBytes && crc32(bytes) === section.checksum) return bytes;
  throw part.damaged(`checksum mismatch in the ${section.sizeBytes} bytes at offset ${section.at}`);
}

export function readSection(part: PartReader, section: Section): Buffer {
  return verified(part.readSync(section.at, section.sizeBytes), section, part);
}

/** Syncing this often keeps the syncs of the log from waiting for one large write. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;

/** Writes a part sequentially, under a temporary name. */
export class PartWriter implements PartInfo {
  sizeBytes = 0;
  checksum = 0;
  readonly #disk: Disk;
  readonly #path: string;
  #file: DiskFile | null = null;
  #buffers: Buffer[] = [];
  #writtenBytes = 0;
  #syncedBytes = 0;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  /** Whether the caller should await {@link flush} before it appends more. */
  get isFull(): boolean {
    return this.sizeBytes - this.#writtenBytes >= 1024 * 1024;
  }

  /** The bytes must not change until they are flushed. */
  append(bytes: Buffer): Section {
    const at = this.sizeBytes;
    this.#buffers.push(bytes);
    this.sizeBytes += bytes.length;
    this.checksum = crc32(bytes, this.checksum);
    return { at, sizeBytes: bytes.length, checksum: crc32(bytes) };
  }

  async flush(): Promise<void> {
    if (this.#file === null) {
      this.#file = await this.#disk.open(this.#path + TEMPORARY_SUFFIX, { create: true });
      if (this.#file.sizeBytes() > 0) await this.#file.truncate(0);
    }
    if (this.sizeBytes === this.#writtenBytes) return;
    await this.#file.write(this.#buffers, this.#writtenBytes);
    this.#buffers = [];
    this.#writtenBytes = this.sizeBytes;
    if (this.sizeBytes - this.#syncedBytes < UNSYNCED_BYTES_MAX) return;
    await this.#file.sync();
    this.#syncedBytes = this.sizeBytes;
  }

  /** Replaces the first bytes of the part, and corrects its checksum. */
  async overwrite(old: Buffer, bytes: Buffer): Promise<void> {
    await this.flush();
    await this.#file!.write([bytes], 0);
    // A CRC is linear, so the change does not depend on the bytes that follow.
    const zeros = Buffer.alloc(Math.min(this.sizeBytes, 1024 * 1024));
    for (let checksum of [crc32(old), crc32(bytes)]) {
      for (let rest = this.sizeBytes - bytes.length; rest > 0; rest -= zeros.length)
        checksum = crc32(zeros.subarray(0, rest), checksum);
      this.checksum = (this.checksum ^ checksum) >>> 0;
    }
  }

  /** Makes the contents durable. */
  async finish(): Promise<PartInfo> {
    await this.flush();
    await this.#file!.sync();
    await this.#close();
    return { sizeBytes: this.sizeBytes, checksum: this.checksum };
  }

  /** Gives a finished part its name. The caller syncs the directory. */
  rename(): Promise<void> {
    return this.#disk.rename(this.#path + TEMPORARY_SUFFIX, this.#path);
  }

  /** Never rejects. If the temporary file remains, the next startup deletes it. */
  async discard(): Promise<void> {
    await this.#close().catch(() => {});
    await this.#disk.unlink(this.#path + TEMPORARY_SUFFIX).catch(() => {});
  }

  async #close(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.close();
  }
}
