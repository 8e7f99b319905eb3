import { crc32 } from '@raftmq/base';
import { type VerifiedSlice } from '../ports.js';
import { type LocalFile, type LocalFiles } from './local-files.js';
import { type LocalPart } from './local-part.js';
import { firstWhere } from './paged-table.js';
import { isSamePart } from './part.js';
import { type ArchiveCatalog, type ArchivePart, type PartInfo } from './ports.js';

/**
 * Compares the local parts with their checksums, by name. See `Verifiable.verify`.
 * @param cursor `NAME PART OFFSET CHECKSUM`, with the checksum of the bytes before the offset
 */
export async function verifySlice(
  local: LocalFiles,
  catalog: ArchiveCatalog,
  cursor: string,
  bytesMax: number,
): Promise<VerifiedSlice> {
  const [name = '', kind, at = '0', checksum = '0'] = cursor.split(' ');
  const file = kind === 'done' ? undefined : local.files.get(name);
  if (file === undefined) {
    const next = nameAfter(local, name);
    if (next === null) return { next, sizeBytes: 0, damaged: 0 };
    return verifySlice(local, catalog, `${next} index`, bytesMax);
  }
  const part = kind === 'data' ? 'data' : 'index';
  const next = `${name} ${part === 'index' ? 'data' : 'done'}`;
  const copy = file[part];
  if (copy === null) return verifySlice(local, catalog, next, bytesMax);
  const expected = expectedPart(catalog, file, part);
  const before = { sizeBytes: Number(at), checksum: Number(checksum) };
  const read = expected === undefined ? null : await readSlice(copy, before, bytesMax);
  if (read === null) return { next, sizeBytes: 0, damaged: Number(copy.isDamaged) };
  const sizeBytes = read.sizeBytes - before.sizeBytes;
  if (sizeBytes > 0 && read.sizeBytes < copy.sizeBytes)
    return { next: `${name} ${part} ${read.sizeBytes} ${read.checksum}`, sizeBytes, damaged: 0 };
  if (copy.hasChanged) return { next, sizeBytes, damaged: Number(copy.isDamaged) };
  const isIntact = isSamePart(read, expected!);
  if (!isIntact) copy.damaged('it has a wrong size or checksum');
  else if (copy.isDamaged) await local.clearDamage(name, part, copy);
  return { next, sizeBytes, damaged: Number(!isIntact) };
}

function expectedPart(
  catalog: ArchiveCatalog,
  file: LocalFile,
  part: ArchivePart,
): PartInfo | undefined {
  const { files } = catalog;
  const own = file.tables?.info;
  if (own === undefined) return files.find(({ name }) => name === file.name)?.[part];
  const listed =
    files[firstWhere(0, files.length, (i) => files[i]!.endPosition > own.fromPosition)];
  return (listed?.name === file.name ? listed : own)[part];
}

/** Extends the size and the checksum of the bytes read so far; null if the part is unreadable or removed. */
async function readSlice(
  part: LocalPart,
  before: PartInfo,
  bytesMax: number,
): Promise<PartInfo | null> {
  if (before.sizeBytes === 0) part.hasChanged = false;
  try {
    await part.reopen();
    const bytes = await part.read(before.sizeBytes, Math.min(bytesMax, part.sizeBytes));
    return { sizeBytes: before.sizeBytes + bytes.length, checksum: crc32(bytes, before.checksum) };
  } catch (error) {
    if (part.isDamaged || part.isRemoved) return null;
    throw error;
  }
}

function nameAfter({ names }: LocalFiles, previous: string): string | null {
  return names[firstWhere(0, names.length, (i) => names[i]! > previous)] ?? null;
}
