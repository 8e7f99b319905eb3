/* The constants, the footer and the queue filter of `docs/internals/formats/archive.md`. */

import { ENTRY_SIZE_BYTES_MAX } from '@raftmq/raft';
import { checked, crc32, MqError, shape } from '@raftmq/base';
import { type Term } from '../messageindex/term-collector.js';
import { TermHash, termKind } from '../messageindex/term-hash.js';
import { type TableInfo } from './paged-table.js';
import { type PartReader, type Section } from './part.js';
import { type ArchivedQueue, type ArchiveFileInfo } from './ports.js';
import { DATA_FIELDS, PART_FIELDS } from './file-info.js';

export const FILE_VERSION = 1;
const INDEX_MAGIC = 0x524d5142;
const TRAILER_BYTES = 16;
const FOOTER_BYTES_MAX = 64 * 1024;
const PAGE_ROWS_MAX = 64 * 1024;
/** Before and after compression. The largest block has one command of an entry, and its index terms. */
const BLOCK_BYTES_MAX = 2 * ENTRY_SIZE_BYTES_MAX;

/** A record starts with its size and its magic number. */
export const RECORD_BYTES_MIN = 8;

/** The queue id of the commands about a topic. */
export const COMMANDS = -1;

/** For a command, `TAG_HASH` is the distance from the start of its entry. */
export const recordColumn = { POSITION: 0, SIZE: 1, TAG_HASH: 2, TIME: 3 } as const;
export const RECORD_COLUMNS = 4;
/** `at`, `sizeBytes` and `checksum` describe a block with its header. */
export const BLOCK_COLUMNS = [
  'firstRow',
  'count',
  'recordBytes',
  'at',
  'sizeBytes',
  'checksum',
] as const;
export const EXTENT_COLUMNS = [
  'hash',
  'nameAt',
  'topicEpoch',
  'queueId',
  'fromOffset',
  'count',
  'firstRow',
  'sizeBytes',
  'storedBytes',
] as const;
export type Block = Record<(typeof BLOCK_COLUMNS)[number], number>;
export type Extent = Record<(typeof EXTENT_COLUMNS)[number], number> & { readonly topic: string };

/** Whether a block can have these sizes. They decide how much memory a read takes. */
export function hasValidSizes(block: Pick<Block, 'sizeBytes' | 'recordBytes' | 'count'>): boolean {
  const { sizeBytes, recordBytes, count } = block;
  return (
    sizeBytes > 0 &&
    Math.max(sizeBytes, recordBytes) <= BLOCK_BYTES_MAX &&
    count > 0 &&
    count * RECORD_BYTES_MIN <= recordBytes
  );
}

export interface Footer {
  readonly file: Omit<ArchiveFileInfo, 'index' | 'location' | 'damagedObjects'>;
  readonly names: Section;
  readonly filter: Section;
  readonly extents: TableInfo;
  readonly blocks: TableInfo;
  readonly records: TableInfo;
  readonly messages: TableInfo;
  readonly commands: TableInfo;
  readonly bodies: TableInfo;
  readonly terms: TableInfo;
  /** The CRC-32 of the bytes before the footer. */
  readonly checksum: number;
}

/** Returns the footer and the trailer. */
export function encodeFooter(footer: Footer): Buffer {
  const json = Buffer.from(JSON.stringify(footer));
  const bytes = Buffer.concat([json, Buffer.alloc(TRAILER_BYTES)]);
  let at = json.length;
  for (const word of [json.length, INDEX_MAGIC, FILE_VERSION]) at = bytes.writeUInt32BE(word, at);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, at)), at);
  return bytes;
}

/** @throws MqError VERSION_UNSUPPORTED, and the errors of the part */
export function readFooter(part: PartReader, name: string): [Footer, ArchiveFileInfo] {
  const { sizeBytes } = part;
  const trailer = part.readSync(Math.max(0, sizeBytes - TRAILER_BYTES), TRAILER_BYTES);
  if (trailer.length < TRAILER_BYTES || trailer.readUInt32BE(4) !== INDEX_MAGIC)
    throw part.damaged('the trailer is missing');
  const tailBytes = Math.min(trailer.readUInt32BE(0) + TRAILER_BYTES, sizeBytes, FOOTER_BYTES_MAX);
  const tail = part.readSync(sizeBytes - tailBytes, tailBytes);
  if (crc32(tail.subarray(0, -4)) !== trailer.readUInt32BE(12))
    throw part.damaged('checksum mismatch in the footer');
  if (trailer.readUInt32BE(8) !== FILE_VERSION) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `archive file ${name} has format ${trailer.readUInt32BE(8)}: written by a newer version of RaftMQ`,
    );
  }
  const footer = parseFooter(tail.toString('utf8', 0, tailBytes - TRAILER_BYTES), part);
  if (footer.file.name !== name) throw part.damaged(`it belongs to the file ${footer.file.name}`);
  const index = { sizeBytes, checksum: crc32(tail, footer.checksum) };
  return [footer, { ...footer.file, index, location: '' }];
}

function parseFooter(text: string, part: PartReader): Footer {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    throw part.damaged('the footer is not JSON');
  }
  // Every row takes at least a byte of the part.
  const withinPart = shape.integer(0, part.sizeBytes);
  const section = { ...PART_FIELDS, at: withinPart, sizeBytes: withinPart };
  const table = shape.object<TableInfo>({
    ...section,
    rows: withinPart,
    columns: shape.integer(1, EXTENT_COLUMNS.length),
    pageRows: shape.integer(1, PAGE_ROWS_MAX),
  });
  const footer = shape.object<Footer>({
    file: shape.object(DATA_FIELDS),
    names: shape.object(section),
    filter: shape.object(section),
    extents: table,
    blocks: table,
    records: table,
    messages: table,
    commands: table,
    bodies: table,
    terms: table,
    checksum: PART_FIELDS.checksum,
  });
  return checked(json, footer, (problem) => part.damaged(`in the footer, ${problem}`));
}

/** A queue and its hash. The epoch does not count for commands. */
export interface QueueKey extends ArchivedQueue, Term {}

export function queueKey({ topic, topicEpoch, queueId }: ArchivedQueue): QueueKey {
  const hash = new TermHash();
  hash.start(termKind.queueRange);
  hash.ascii(topic);
  hash.number(queueId + 1);
  hash.number(queueId === COMMANDS ? 0 : topicEpoch);
  hash.finish();
  return { topic, topicEpoch, queueId, high: hash.high, low: hash.low };
}

/** With 16 bits per queue, about 1 lookup in 1,700 is a false positive. */
const FILTER_PROBES = 8;

function filterBit(sizeBytes: number, key: Term, probe: number): number {
  const mixed = (key.high + Math.imul(probe, key.low)) | 0;
  return (Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 2) % (sizeBytes * 8);
}

/** Builds the Bloom filter of the queues of a file. */
export function encodeFilter(keys: readonly Term[]): Buffer {
  const filter = Buffer.alloc(32 + 2 * keys.length);
  for (const key of keys) {
    for (let probe = 0; probe < FILTER_PROBES; probe++) {
      const bit = filterBit(filter.length, key, probe);
      filter[bit >>> 3]! |= 1 << (bit & 7);
    }
  }
  return filter;
}

/** @param halvings how often the filter was halved from its size in the file, `storedBytes` */
export function mayContain(
  filter: Uint8Array,
  key: Term,
  storedBytes: number,
  halvings: number,
): boolean {
  for (let probe = 0; probe < FILTER_PROBES; probe++) {
    const bit = filterBit(storedBytes, key, probe);
    if ((filter[bit >>> (3 + halvings)]! & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}
