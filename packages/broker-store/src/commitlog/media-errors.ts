import { type DiskFile } from '@raftmq/base';

/** The unit in which Linux reads files. */
const PAGE_SIZE_BYTES = 4096;

/** The errors with which Linux file systems report bytes that they cannot read or verify. */
const MEDIA_ERROR_CODES: ReadonlySet<unknown> = new Set(['EIO', 'EBADMSG', 'EUCLEAN', 'ENODATA']);

/** Whether a read failed because of the stored bytes, so that writing them again may help. */
export function isMediaError(error: unknown): boolean {
  return MEDIA_ERROR_CODES.has((error as { readonly code?: unknown } | null)?.code);
}

/**
 * Like `DiskFile.read`, but returns zeros for the pages that the disk cannot read, which then fail
 * their checksums, unless the pages held only zeros.
 * @param unreadable called for each such page, with the file offsets of the part that was requested
 */
export async function readOrZeros(
  file: DiskFile,
  offset: number,
  lengthBytes: number,
  scratch?: Buffer,
  unreadable?: (error: unknown, fromOffset: number, endOffset: number) => void,
): Promise<Buffer> {
  try {
    return await file.read(offset, lengthBytes, scratch);
  } catch (error) {
    if (!isMediaError(error)) throw error;
  }
  const bytes = Buffer.alloc(Math.max(0, Math.min(lengthBytes, file.sizeBytes() - offset)));
  for (let at = 0; at < bytes.length;) {
    const pageBytes = PAGE_SIZE_BYTES - ((offset + at) % PAGE_SIZE_BYTES);
    try {
      (await file.read(offset + at, Math.min(pageBytes, bytes.length - at))).copy(bytes, at);
    } catch (error) {
      if (!isMediaError(error)) throw error;
      unreadable?.(error, offset + at, offset + at + pageBytes);
    }
    at += pageBytes;
  }
  return bytes;
}
