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
 * Loads the hardware-accelerated implementation (ADR 0025).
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
