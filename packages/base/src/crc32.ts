import { crc32 as zlibCrc32 } from 'node:zlib';
import { errorText } from './errors.js';

type Crc32 = (bytes: Buffer, seed: number) => number;

/** Below this size, calling the native library costs more than it saves. */
const LIBRARY_BYTES_MIN = 512;

let fastest: Crc32 | undefined;

/** The CRC-32 (IEEE) of `bytes`, unsigned. `seed` continues an earlier checksum. */
export function crc32(bytes: Buffer, seed = 0): number {
  if (bytes.length < LIBRARY_BYTES_MIN) return zlibCrc32(bytes, seed);
  return (fastest ??= library() ?? zlibCrc32)(bytes, seed);
}

/**
 * Loads the hardware-accelerated implementation (ADR 0027).
 * @returns null, after a warning, if it cannot be loaded
 */
function library(): Crc32 | null {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- optional, and loaded when first needed
    return (require('@node-rs/crc32') as { crc32: Crc32 }).crc32;
  } catch (error) {
    process.emitWarning(
      'cannot load @node-rs/crc32, so checksums are up to six times slower; install RaftMQ with its optional dependencies',
      { detail: errorText(error) },
    );
    return null;
  }
}

const POLYNOMIAL = 0xedb88320;
const TABLE_SIZE = 256;
/** Table k, from index 256 k, has the CRC of each byte followed by k zero bytes (slicing-by-8). */
const tables = new Int32Array(8 * TABLE_SIZE);
for (let i = 0; i < tables.length; i++) {
  let crc = i < TABLE_SIZE ? i : tables[i - TABLE_SIZE]!;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (POLYNOMIAL & -(crc & 1));
  tables[i] = crc;
}

/**
 * Like {@link crc32}, for `bytes[from, end)`. A short range needs neither a view nor a native call,
 * which would cost more than the computation.
 */
export function crc32OfRange(bytes: Buffer, from: number, end: number, seed = 0): number {
  if (end - from >= LIBRARY_BYTES_MIN)
    return crc32(end - from === bytes.length ? bytes : bytes.subarray(from, end), seed);
  let crc = ~seed;
  let at = from;
  for (; at + 8 <= end; at += 8) {
    crc =
      tables[0x700 + ((crc ^ bytes[at]!) & 0xff)]! ^
      tables[0x600 + (((crc >>> 8) ^ bytes[at + 1]!) & 0xff)]! ^
      tables[0x500 + (((crc >>> 16) ^ bytes[at + 2]!) & 0xff)]! ^
      tables[0x400 + ((crc >>> 24) ^ bytes[at + 3]!)]! ^
      tables[0x300 + bytes[at + 4]!]! ^
      tables[0x200 + bytes[at + 5]!]! ^
      tables[0x100 + bytes[at + 6]!]! ^
      tables[bytes[at + 7]!]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ tables[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}
