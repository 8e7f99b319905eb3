import { type PositionRange } from '@raftmq/broker-store';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { type Entry } from '@raftmq/raft';
import { type Row } from './table-rows.js';

/** Beyond this limit, the oldest term is forgotten. */
const TERMS_MAX = 256;

/**
 * Where each Raft term begins in the committed log. It outlives the log, and shows whether an entry
 * in the log of any replica was committed: only one entry ever has a given term and position.
 */
export class TermsRow implements Row {
  readonly key = ROWS.key('shared/terms');
  changed = false;
  /** Oldest first. */
  readonly #starts: { readonly term: number; readonly position: number }[] = [];

  get exists(): boolean {
    return this.#starts.length > 0;
  }

  /** @returns whether the row changed */
  apply({ term, position }: Pick<Entry, 'term' | 'position'>): boolean {
    const starts = this.#starts;
    if (starts[starts.length - 1]?.term === term) return false;
    if (starts.push({ term, position }) > TERMS_MAX) starts.shift();
    return true;
  }

  /**
   * Splits a range of the applied log by the term of its entries.
   * @returns the parts in log order. The term is 0 where it is forgotten.
   */
  split(range: PositionRange): (PositionRange & { readonly term: number })[] {
    return [{ term: 0, position: 0 }, ...this.#starts]
      .map(({ term, position }, i) => ({
        term,
        fromPosition: Math.max(position, range.fromPosition),
        endPosition: Math.min(this.#starts[i]?.position ?? Infinity, range.endPosition),
      }))
      .filter(({ fromPosition, endPosition }) => fromPosition < endPosition);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.#starts.length);
    for (const { term, position } of this.#starts)
      for (const number of [term, position]) writer.varint(number);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    for (let left = reader.count(2); left > 0; left--)
      this.#starts.push({ term: reader.varint(), position: reader.varint() });
    reader.finish();
  }
}
