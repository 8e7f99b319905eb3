import { type KvBatch, type KvEngine, type KvPair, type KvSnapshot } from '../ports.js';

/** An in-memory engine for tests and the simulator. `flush` marks what survives a crash. */
export class MemoryKvEngine implements KvEngine {
  #rows = new Map<string, Buffer>();
  #flushed = new Map<string, Buffer>();

  async get(key: Buffer): Promise<Buffer | null> {
    const value = this.#rows.get(key.toString('latin1'));
    return value === undefined ? null : Buffer.from(value);
  }

  async scan(prefix: Buffer, visit: (pair: KvPair) => void): Promise<void> {
    const start = prefix.toString('latin1');
    const keys = [...this.#rows.keys()].filter((key) => key.startsWith(start)).sort();
    for (const key of keys)
      visit({ key: Buffer.from(key, 'latin1'), value: Buffer.from(this.#rows.get(key)!) });
  }

  async range(
    from: Buffer,
    before: Buffer,
    countMax: number,
    bytesMax = Infinity,
  ): Promise<readonly KvPair[]> {
    const first = from.toString('latin1');
    const end = before.toString('latin1');
    const keys = [...this.#rows.keys()].filter((key) => key >= first && key < end).sort();
    const pairs: KvPair[] = [];
    let bytesLeft = bytesMax;
    for (const key of keys.slice(0, countMax)) {
      const value = this.#rows.get(key)!;
      bytesLeft -= value.length;
      if (bytesLeft < 0 && pairs.length > 0) break;
      pairs.push({ key: Buffer.from(key, 'latin1'), value: Buffer.from(value) });
    }
    return pairs;
  }

  async write(batch: KvBatch): Promise<void> {
    for (const { key, value } of batch.puts)
      this.#rows.set(key.toString('latin1'), Buffer.from(value));
    for (const key of batch.deletes) this.#rows.delete(key.toString('latin1'));
  }

  snapshot(): KvSnapshot {
    const copy = new MemoryKvEngine();
    copy.#rows = new Map(this.#rows);
    return copy;
  }

  async flush(): Promise<void> {
    this.#flushed = new Map(this.#rows);
  }

  async close(): Promise<void> {
    return undefined;
  }

  /** Simulates a power loss by reverting to the rows of the last flush. */
  loseUnflushed(): void {
    this.#rows = new Map(this.#flushed);
  }
}
