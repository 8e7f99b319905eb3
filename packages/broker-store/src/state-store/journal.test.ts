import { expect, test } from '@jest/globals';
import { MemoryKvEngine } from '../kv/memory-engine.js';
import { type KvBatch, type KvEngine, type KvPair } from '../ports.js';
import { Journal } from './journal.js';

/** Counts the pairs that are read between two writes. */
class CountingEngine extends MemoryKvEngine {
  readonly reads = [0];

  override scan(prefix: Buffer, visit: (pair: KvPair) => void): Promise<void> {
    return super.scan(prefix, (pair) => {
      this.reads[0]!++;
      visit(pair);
    });
  }

  override async range(...args: Parameters<KvEngine['range']>): Promise<readonly KvPair[]> {
    const pairs = await super.range(...args);
    this.reads[0]! += pairs.length;
    return pairs;
  }

  override write(batch: KvBatch): Promise<void> {
    this.reads.unshift(0);
    return super.write(batch);
  }
}

test('a replay holds one batch at a time, and leaves only the rows', async () => {
  const kv = new CountingEngine();
  const journal = new Journal(kv);
  const pairs = [...'abcdefghijkl'].map((name) => ({
    key: Buffer.from(name),
    value: Buffer.from(`row ${name}`),
  }));
  await journal.note(pairs.slice(1).map((pair) => ({ puts: [pair], deletes: [] })));
  await journal.replay(pairs[0]!);
  expect(Math.max(...kv.reads)).toBe(1);
  expect(await kv.range(Buffer.from('a'), Buffer.from('z'), 100)).toEqual(pairs);
});
