import { type KvPair, type KvSnapshot, type StateSnapshot } from '../ports.js';

const ROWS_MAX = 1024;
const AFTER_ALL = Buffer.from([0xff]);

/** Reads the rows of a saved state sequentially, one key prefix at a time. */
export class KvStateSnapshot implements StateSnapshot {
  readonly appliedIndex: number;
  readonly #pairs: KvSnapshot;
  readonly #prefixes: string[];
  /** The next key to read; null at the start of a prefix. */
  #from: Buffer | null = null;

  constructor(pairs: KvSnapshot, appliedIndex: number, prefixes: readonly string[]) {
    this.appliedIndex = appliedIndex;
    this.#pairs = pairs;
    this.#prefixes = [...prefixes];
  }

  async next(bytesMax: number): Promise<readonly KvPair[]> {
    for (let prefix = this.#prefixes[0]; prefix !== undefined; prefix = this.#prefixes[0]) {
      const from = this.#from ?? Buffer.from(prefix);
      const before = Buffer.concat([Buffer.from(prefix), AFTER_ALL]);
      const rows = await this.#pairs.range(from, before, ROWS_MAX, bytesMax);
      if (rows.length > 0) {
        this.#from = keyAfter(rows[rows.length - 1]!.key);
        return rows;
      }
      this.#prefixes.shift();
      this.#from = null;
    }
    return [];
  }

  close(): Promise<void> {
    return this.#pairs.close();
  }
}

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.alloc(1)]);
}
