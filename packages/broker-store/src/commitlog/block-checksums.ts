import { crc32 } from '@raftmq/base';

/** Smaller blocks make an entry's first read more expensive; larger blocks, each partial read. */
export const BLOCK_SIZE_BYTES = 4 * 1024;

/**
 * Running CRC-32 checksums of an entry's payload, one at the end of each block, which allow
 * verified partial reads. Once the last value has matched the entry's checksum, any range of blocks
 * can be verified alone: the CRC before the range, continued over its bytes, must equal the CRC
 * after it. Crash recovery verifies whole entries instead; see `scan.ts`.
 */
export class BlockChecksums {
  /** Element i is the CRC-32 of the first i blocks. */
  readonly #checksums: Uint32Array;
  readonly #sizeBytes: number;

  /** @param sizeBytes the size of the payload */
  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#checksums = new Uint32Array(Math.ceil(sizeBytes / BLOCK_SIZE_BYTES) + 1);
  }

  /**
   * Computes the block checksums.
   * @returns the CRC-32 of the whole payload
   */
  compute(payload: Buffer): number {
    const checksums = this.#checksums;
    for (let block = 1, at = 0; block < checksums.length; block++)
      checksums[block] = crc32(
        payload.subarray(at, (at += BLOCK_SIZE_BYTES)),
        checksums[block - 1],
      );
    return checksums.at(-1)!;
  }

  /**
   * Expands a range of the payload to block boundaries. Returns null if it is out of bounds.
   * @param aheadBytes read-ahead to include, up to the end of the payload
   */
  alignRange(
    at: number,
    sizeBytes: number,
    aheadBytes = 0,
  ): { readonly from: number; readonly end: number } | null {
    if (at < 0 || at + sizeBytes > this.#sizeBytes) return null;
    const end = Math.ceil((at + sizeBytes + aheadBytes) / BLOCK_SIZE_BYTES) * BLOCK_SIZE_BYTES;
    return { from: at - (at % BLOCK_SIZE_BYTES), end: Math.min(end, this.#sizeBytes) };
  }

  /** Verifies `bytes` against a range returned by {@link alignRange}. */
  verify(bytes: Buffer, from: number, end: number): boolean {
    const checksum = crc32(bytes, this.#checksums[from / BLOCK_SIZE_BYTES]);
    return (
      bytes.length === end - from && checksum === this.#checksums[Math.ceil(end / BLOCK_SIZE_BYTES)]
    );
  }
}
