import { assert, crc32OfRange } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, readEntry, type Entry } from './entry.js';
import { type EntryPart } from './types.js';

/** Reassembles an entry that arrives in parts. */
export class PartialEntry {
  readonly #index: number;
  readonly #term: number;
  readonly #frame: Buffer;
  #fill = 0;
  /** The CRC-32 of the payload so far. */
  #checksum = 0;

  /** @param term the term of the sending leader; the entry's own term may be lower */
  constructor(index: number, term: number, sizeBytes: number) {
    this.#index = index;
    this.#term = term;
    this.#frame = Buffer.allocUnsafeSlow(sizeBytes);
  }

  get isComplete(): boolean {
    return this.#fill === this.#frame.length;
  }

  /** Whether the part belongs to this entry. Within a term, a leader has one entry per index. */
  has(index: number, term: number, part: EntryPart): boolean {
    return (
      index === this.#index && term === this.#term && part.entrySizeBytes === this.#frame.length
    );
  }

  /** Copies a part. Skips it if an earlier part is missing; duplicates are harmless. */
  add({ offset, frame }: EntryPart): void {
    if (offset > this.#fill || offset + frame.length <= this.#fill) return;
    const from = Math.max(this.#fill, ENTRY_HEADER_SIZE_BYTES);
    this.#fill += frame.copy(this.#frame, this.#fill, this.#fill - offset);
    if (this.#fill > from)
      this.#checksum = crc32OfRange(this.#frame, from, this.#fill, this.#checksum);
  }

  /** @returns null if the bytes are not the announced entry, which the leader must then resend */
  read(): Entry | null {
    assert(this.isComplete, 'an entry is read when all of it is here');
    const entry = readEntry(this.#frame, () => this.#checksum);
    const isValid = entry?.frame.length === this.#frame.length && entry.index === this.#index;
    return isValid && entry.term <= this.#term ? entry : null;
  }
}
