import { expect, it } from '@jest/globals';
import { createPrng, silentLogger } from '@raftmq/base';
import { FileHardStateStore, type HardState } from '@raftmq/raft';
import { MemoryDisk } from './memory-disk.js';

const SEEDS = 300;

it(`never loses a saved vote, over ${SEEDS} seeds of failed syncs, power losses and bit rot`, async () => {
  let highestTerm = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = createPrng(seed);
    const disk = new MemoryDisk(random.fork('disk'));
    let acknowledged: HardState = { term: 0, votedFor: null };
    let term = 0;
    for (let run = 0; run < 6; run++) {
      const store = new FileHardStateStore({ disk, directory: '/raft', logger: silentLogger });
      disk.failedSyncs = 0;
      const found = await disk.drive(store.load());
      if (found.term < acknowledged.term)
        throw new Error(`seed ${seed}: ${found.term} after ${acknowledged.term}`);
      acknowledged = found;
      disk.failedSyncs = 0.05;
      for (let save = random.integer(0, 3); save > 0; save--) {
        const next = { term: ++term, votedFor: random.integer(0, 2) };
        const saved = store.save(next).then(
          () => void (acknowledged = next),
          () => undefined,
        );
        // The last one is interrupted anywhere.
        if (save > 1) await disk.drive(saved);
        else for (let step = random.integer(0, 4); step > 0; step--) await tick(disk);
      }
      const power = random.withProbability(0.5);
      await disk.crash(power);
      // One copy may rot: the other one has to be on disk, and not only in the cache.
      if (power) disk.rot(`/raft/vote-${random.pick(['a', 'b'])}`, 20, 1);
    }
    highestTerm = Math.max(highestTerm, acknowledged.term);
  }
  expect(highestTerm).toBeGreaterThan(10);
});

async function tick(disk: MemoryDisk): Promise<void> {
  disk.step();
  await new Promise((resolve) => setImmediate(resolve));
}
