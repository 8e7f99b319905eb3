import { crc32 } from '@raftmq/base';

/** Smaller blocks make an entry's first read more expensive; larger blocks, each partial read. */
export const BLOCK_BYTES_MIN = 4 * 1024;
/** A very large entry has larger blocks, so that its checksums take at most 2 KiB. */
const BLOCKS_MAX = 512;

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
  readonly #blockBytes: number;

  /** @param sizeBytes the size of the payload */
  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#blockBytes = Math.max(BLOCK_BYTES_MIN, Math.ceil(sizeBytes / BLOCKS_MAX));
    this.#checksums = new Uint32Array(Math.ceil(sizeBytes / this.#blockBytes) + 1);
  }

  /**
   * Computes the block checksums.
   * @returns the CRC-32 of the whole payload
   */
  compute(payload: Buffer): number {
    const checksums = this.#checksums;
    for (let block = 1, at = 0; block < checksums.length; block++)
      checksums[block] = crc32(
        payload.subarray(at, (at += this.#blockBytes)),
        checksums[block - 1],
      );
    return checksums.at(-1)!;
  }

  /** Expands a range of the payload to block boundaries. Returns null if it is out of bounds. */
  alignRange(
    at: number,
    sizeBytes: number,
  ): { readonly from: number; readonly end: number } | null {
    if (at < 0 || at + sizeBytes > this.#sizeBytes) return null;
    const end = Math.ceil((at + sizeBytes) / this.#blockBytes) * this.#blockBytes;
    return { from: at - (at % this.#blockBytes), end: Math.min(end, this.#sizeBytes) };
  }

  /** Verifies `bytes` against a range returned by {@link alignRange}. */
  verify(bytes: Buffer, from: number, end: number): boolean {
    const checksum = crc32(bytes, this.#checksums[from / this.#blockBytes]);
    return (
      bytes.length === end - from && checksum === this.#checksums[Math.ceil(end / this.#blockBytes)]
    );
  }
}
