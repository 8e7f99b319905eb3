/*
 * The index of a finished segment, whose blocks stay in the sidecar. A damaged block is rebuilt from
 * the entry headers, and the sidecar is then written again. If a header is damaged too, the entries
 * after it are a gap until a search finds the next intact header, or a peer supplies them.
 */

import { assert, errorText, type Disk, type DiskFile, type Logger } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, readEntryHeader, type EntryHeader } from '@raftmq/raft';
import { readSyncOrEmpty } from './disk-reads.js';
import { mayStartAt, splitGap, type Gap } from './gaps.js';
import { readOrZeros } from './media-errors.js';
import { BLOCK_ENTRIES, type BlockSource } from './position-index.js';
import { findEntryHeader } from './scan.js';
import { type Segment } from './segment.js';
import {
  encodeSidecar,
  readSidecarFile,
  sidecarBlocks,
  sidecarPath,
  writeSidecarFile,
  type Sidecar,
} from './sidecar.js';
import { type TermRanges } from './term-ranges.js';

interface LogPlace {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/**
 * Loads the index blocks of a finished segment. The first damaged one starts the repair of the sidecar.
 * @param segmentOf returns the segment, which may be created after its index
 */
export function sealedBlocks(
  place: LogPlace,
  path: string,
  sidecar: Sidecar,
  segmentOf: () => Segment,
): BlockSource {
  /** The blocks that had a gap. They stay in memory, where the segment corrects their placeholders. */
  const kept = new Map<number, Uint32Array>();
  let isReported = false;
  const load = sidecarBlocks(place.disk, path, sidecar, (block, error) => {
    const segment = segmentOf();
    if (!isReported) {
      isReported = true;
      place.logger.warn(
        { file: path, block, error: error === null ? 'checksum' : errorText(error) },
        'commit log index block is unreadable; scanning the segment instead',
      );
      repairSidecar(place, segment).catch((cause: unknown) => writeFailed(place, segment, cause));
    }
    const whole = blockAsGap(sidecar, block);
    const { positions, gaps } = splitGap(whole, whole.fromIndex, followHeaders(segment, whole));
    const relatives = Uint32Array.from(positions, (position) => position - segment.start);
    if (gaps.length > 0) {
      segment.gaps = [...segment.gaps, ...gaps];
      kept.set(block, relatives);
    }
    return relatives;
  });
  return (block) => kept.get(block) ?? load(block);
}

/** Locates the entries of a gap that have an intact header, or that follow one. */
export async function narrowGap(segment: Segment, gap: Gap): Promise<void> {
  for (let rest = segment.gapAt(gap.throughIndex); rest !== undefined && segment.file !== null;) {
    segment.place(rest.fromIndex, followHeaders(segment, rest));
    rest = segment.gapAt(gap.throughIndex);
    if (rest === undefined) return;
    const header = await nextHeader(segment, rest);
    // A repair or a truncation may have changed the gap during the search.
    if (header === null || !segment.gaps.includes(rest)) return;
    segment.place(header.index, [header.position]);
    rest = segment.gapAt(gap.throughIndex);
  }
}

/**
 * Writes the sidecar of a finished segment and seals its index. A failure is only logged: the index
 * stays in memory, and the next startup takes longer.
 */
export async function storeSidecar(
  place: LogPlace,
  segment: Segment,
  terms: TermRanges,
): Promise<void> {
  const { start, end, firstIndex, lastIndex, lastStoreTimestampMs, positions } = segment;
  if (segment.gaps.length > 0) return;
  const entryCount = positions.count;
  const facts = { start, end, firstIndex, lastStoreTimestampMs, entryCount };
  const blocks = positions.firsts.map((_, block) => positions.block(block));
  const bytes = encodeSidecar({ ...facts, terms: terms.within(firstIndex, lastIndex) }, blocks);
  try {
    await writeAndSeal(place, segment, bytes);
  } catch (error) {
    writeFailed(place, segment, error);
  }
}

/**
 * Verifies the sidecar of a sealed segment, and writes it again if it is damaged or missing. That is
 * not possible while the segment has a gap.
 * @returns whether it was written
 * @throws a disk error
 */
export function repairSidecar(place: LogPlace, segment: Segment): Promise<boolean> {
  const repaired = segment.sidecarWork.then(() => rewriteIfDamaged(place, segment));
  segment.sidecarWork = repaired.then(
    () => undefined,
    () => undefined,
  );
  return repaired;
}

async function rewriteIfDamaged(place: LogPlace, segment: Segment): Promise<boolean> {
  const { sidecar } = segment;
  if (sidecar === null) return false;
  const path = sidecarPath(segment.path);
  const stored = await readSidecarFile(place.disk, path);
  if (stored?.blockChecksums.join() === sidecar.blockChecksums.join()) return false;
  const mayWrite = (): boolean => segment.sidecar === sidecar && segment.gaps.length === 0;
  const blocks: Uint32Array[] = [];
  for (const first of sidecar.blockFirsts) {
    // The read ends the turn of the event loop, so that each turn rebuilds only one block.
    await segment.readHeld(segment.start + first, ENTRY_HEADER_SIZE_BYTES);
    if (!mayWrite()) return false;
    blocks.push(segment.positions.block(blocks.length));
  }
  if (!mayWrite() || !(await writeAndSeal(place, segment, encodeSidecar(sidecar, blocks))))
    return false;
  place.logger.warn({ file: path }, 'damaged commit log index file written again');
  return true;
}

/** @returns false if the segment was truncated meanwhile */
async function writeAndSeal(place: LogPlace, segment: Segment, bytes: Buffer): Promise<boolean> {
  const path = sidecarPath(segment.path);
  const { truncations } = segment.positions;
  await writeSidecarFile(place.disk, place.directory, path, bytes);
  const sidecar = await readSidecarFile(place.disk, path);
  if (segment.positions.truncations !== truncations) return false;
  if (sidecar === null) throw new Error(`${path} does not contain what was written to it`);
  // A gap that appeared during the write needs its placeholders.
  if (segment.gaps.length > 0) return true;
  segment.sidecar = sidecar;
  segment.positions.seal(sealedBlocks(place, path, sidecar, () => segment));
  return true;
}

function writeFailed({ logger }: LogPlace, { path }: Segment, error: unknown): void {
  const fields = { file: sidecarPath(path), error: errorText(error) };
  logger.error(fields, 'commit log index file could not be written');
}

function blockAsGap(sidecar: Sidecar, block: number): Gap {
  const { start, end, firstIndex, entryCount, blockFirsts } = sidecar;
  return {
    fromIndex: firstIndex + block * BLOCK_ENTRIES,
    throughIndex: firstIndex + Math.min(entryCount, (block + 1) * BLOCK_ENTRIES) - 1,
    fromPosition: start + blockFirsts[block]!,
    endPosition: block + 1 < blockFirsts.length ? start + blockFirsts[block + 1]! : end,
  };
}

/** The positions of the first entries of a gap, through the first one whose header is damaged. */
function followHeaders(segment: Segment, gap: Gap): number[] {
  assert(segment.file !== null, 'a finished segment has an open file');
  const positions = [gap.fromPosition];
  for (let index = gap.fromIndex; index < gap.throughIndex; index++) {
    const position = positions.at(-1)!;
    const header = readEntryHeader(readSyncOrEmpty(segment, position, ENTRY_HEADER_SIZE_BYTES));
    if (header?.index !== index || header.position !== position) break;
    if (!mayStartAt(gap, index + 1, position + header.sizeBytes)) break;
    positions.push(position + header.sizeBytes);
  }
  return positions;
}

/** Searches a gap for the first intact header after its first entry. */
async function nextHeader(segment: Segment, gap: Gap): Promise<EntryHeader | null> {
  const endOffset = segment.offsetOf(gap.endPosition);
  const search = (file: DiskFile): Promise<EntryHeader | null> =>
    findEntryHeader(
      {
        sizeBytes: () => endOffset,
        read: (offset, lengthBytes) =>
          readOrZeros(file, offset, Math.min(lengthBytes, endOffset - offset)),
      },
      segment.start,
      gap.fromPosition,
      ({ index, position }) => mayStartAt(gap, index, position),
    );
  return segment.withFile(search);
}
