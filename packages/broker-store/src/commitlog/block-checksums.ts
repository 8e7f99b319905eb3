import { crc32 } from '@raftmq/base';

/** Smaller ones make the first read of an entry dearer, larger ones the reads of its parts. */
export const BLOCK_SIZE_BYTES = 4 * 1024;

/**
 * The checksum of an entry's payload as it stands at the end of each block. Once the last one has matched the entry's own, any
 * run of blocks can be checked by itself: the sum before it, carried on over its bytes, has to be the sum behind it.
 */
export class BlockChecksums {
  /** Of nothing, of one block, of two … */
  readonly #checksums: Uint32Array;
  readonly #sizeBytes: number;

  /** @param sizeBytes of the payload */
  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#checksums = new Uint32Array(Math.ceil(sizeBytes / BLOCK_SIZE_BYTES) + 1);
  }

  /** Fills them in. @returns the CRC-32 of all of it */
  take(payload: Buffer): number {
    const checksums = this.#checksums;
    for (let block = 1, at = 0; block < checksums.length; block++)
      checksums[block] = crc32(
        payload.subarray(at, (at += BLOCK_SIZE_BYTES)),
        checksums[block - 1],
      );
    return checksums.at(-1)!;
  }

  /**
   * The blocks that hold these bytes of the payload, as a range of its bytes; null when it does not have them.
   * @param aheadBytes so many behind them too, as far as the payload goes
   */
  around(
    at: number,
    sizeBytes: number,
    aheadBytes = 0,
  ): { readonly from: number; readonly end: number } | null {
    if (at < 0 || at + sizeBytes > this.#sizeBytes) return null;
    const end = Math.ceil((at + sizeBytes + aheadBytes) / BLOCK_SIZE_BYTES) * BLOCK_SIZE_BYTES;
    return { from: at - (at % BLOCK_SIZE_BYTES), end: Math.min(end, this.#sizeBytes) };
  }

  /** Whether `bytes` are those of a range that {@link around} gave. */
  match(bytes: Buffer, from: number, end: number): boolean {
    const checksum = crc32(bytes, this.#checksums[from / BLOCK_SIZE_BYTES]);
    return (
      bytes.length === end - from && checksum === this.#checksums[Math.ceil(end / BLOCK_SIZE_BYTES)]
    );
  }
}
