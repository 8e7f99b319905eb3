import { type Prng } from '@raftmq/base';
import { MemoryKvEngine, type KvBatch, type KvEngine } from '@raftmq/broker-store';
import { type SimDisk } from '../disk.js';
import { type SimProcess } from '../event-heap.js';

/**
 * The key-value engine of one machine. Batches are atomic and survive a process kill. A power loss
 * keeps a prefix of the unflushed batches, as a write-ahead log does.
 */
export class SimKv {
  readonly #disk: SimDisk;
  readonly #random: Prng;
  #engine = new MemoryKvEngine();
  #unflushed: KvBatch[] = [];

  constructor(disk: SimDisk, random: Prng) {
    this.#disk = disk;
    this.#random = random;
  }

  /** To be called after the process died. */
  powerLoss(): void {
    const kept = this.#unflushed.slice(0, this.#random.integer(0, this.#unflushed.length));
    this.#engine.loseUnflushed();
    this.#unflushed = [];
    for (const batch of kept) this.#write(batch);
  }

  /** Simulates the removal of the directory. */
  wipe(): void {
    this.#engine = new MemoryKvEngine();
    this.#unflushed = [];
  }

  /** The engine as one process sees it. */
  attach(simProcess: SimProcess): KvEngine {
    const operate = (kind: 'write' | 'sync', effect: () => void): Promise<void> =>
      this.#disk.operate(simProcess, kind, `kv ${kind}`, effect);
    // As slow as a write.
    const read = (): Promise<void> =>
      this.#disk.operate(simProcess, 'write', 'kv read', () => undefined);
    const engine = this.#engine;
    return {
      get: async (key) => {
        await read();
        return engine.get(key);
      },
      scan: (prefix, visit) => engine.scan(prefix, visit),
      range: async (from, before, countMax, bytesMax) => {
        await read();
        return engine.range(from, before, countMax, bytesMax);
      },
      snapshot: () => {
        const pairs = engine.snapshot();
        return {
          get: async (key) => {
            await read();
            return pairs.get(key);
          },
          range: async (from, before, countMax, bytesMax) => {
            await read();
            return pairs.range(from, before, countMax, bytesMax);
          },
          close: () => pairs.close(),
        };
      },
      write: (batch) => operate('write', () => this.#write(batch)),
      flush: () => {
        const count = this.#unflushed.length;
        return operate('sync', () => this.#flush(count));
      },
      close: () => Promise.resolve(),
    };
  }

  /** The engine's own methods take effect before they return. */
  #write(batch: KvBatch): void {
    void this.#engine.write(batch);
    this.#unflushed.push(batch);
  }

  /** Only the batches written before the flush call become durable. */
  #flush(count: number): void {
    const late = this.#unflushed.slice(count);
    this.#engine.loseUnflushed();
    for (const batch of this.#unflushed.slice(0, count)) void this.#engine.write(batch);
    void this.#engine.flush();
    this.#unflushed = [];
    for (const batch of late) this.#write(batch);
  }
}
