import { crc32 as zlibCrc32 } from 'node:zlib';
import { errorText } from './errors.js';

type Crc32 = (bytes: Buffer, seed: number) => number;

/** Below it the call of the library costs more than it saves. */
const LIBRARY_BYTES_MIN = 512;

let fastest: Crc32 | undefined;

/** CRC-32 (IEEE) of `bytes`, as an unsigned 32-bit number; `seed` continues an earlier sum. */
export function crc32(bytes: Buffer, seed = 0): number {
  if (bytes.length < LIBRARY_BYTES_MIN) return zlibCrc32(bytes, seed);
  return (fastest ??= library() ?? zlibCrc32)(bytes, seed);
}

/** Uses the processor's own instructions (ADR 0025). @returns null, after a warning, where it does not load */
function library(): Crc32 | null {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- optional, and loaded when first needed
    return (require('@node-rs/crc32') as { crc32: Crc32 }).crc32;
  } catch (error) {
    process.emitWarning(
      'checksums take up to six times as long, as @node-rs/crc32 did not load; install RaftMQ with its optional dependencies',
      { detail: errorText(error) },
    );
    return null;
  }
}
