import { Heap, readUInt32, type Disk, type HeapItem } from '@raftmq/base';
import { type RunCache } from './run-cache.js';
import { type RunFile } from './run-file.js';
import { blockCountOf, PAIR_SIZE_BYTES } from './run-layout.js';
import { RunWriter } from './run-writer.js';

/** The number of adjacent runs that triggers a merge (compaction). */
const MERGE_RUNS_MIN = 16;
/** Blocks of each run that are in memory at a time: 48 KiB. */
const READ_BLOCKS = 8;
/** Maximum pairs in a merged run (48 MiB). */
const MERGED_PAIRS_MAX = 4 * 1024 * 1024;
/** Maximum log bytes that a merged run spans, so that it is deleted soon after its messages. */
const MERGED_SPAN_MAX = 1024 * 1024 * 1024;

/**
 * Returns adjacent runs to merge, oldest first, or an empty array. Runs above half the maximum size
 * are skipped, so each pair is rewritten only a few times.
 * @param runs ascending
 */
export function mergeCandidates(runs: readonly RunFile[]): readonly RunFile[] {
  let group: RunFile[] = [];
  let pairs = 0;
  for (const run of runs) {
    const previous = group[group.length - 1];
    const fits =
      previous?.end === run.from &&
      pairs + run.pairCount <= MERGED_PAIRS_MAX &&
      run.end - group[0]!.from <= MERGED_SPAN_MAX;
    if (isFinal(run) || !fits) {
      if (group.length >= MERGE_RUNS_MIN || (group.length > 1 && previous?.end === run.from))
        return group;
      group = [];
      pairs = 0;
    }
    if (isFinal(run)) continue;
    group.push(run);
    pairs += run.pairCount;
  }
  return group.length >= MERGE_RUNS_MIN ? group : [];
}

function isFinal(run: RunFile): boolean {
  return run.pairCount * 2 > MERGED_PAIRS_MAX || (run.end - run.from) * 2 > MERGED_SPAN_MAX;
}

/**
 * Merges `runs` into one run, which is fsynced before it is renamed. Works in small pieces and
 * yields to other work between them.
 * @param wanted checked between pieces; false cancels the merge, which then returns null
 * @throws RunDamaged or a disk error; the partial file is then deleted
 */
export async function mergeRuns(
  disk: Disk,
  directory: string,
  runs: readonly RunFile[],
  cache: RunCache,
  wanted: () => boolean,
): Promise<string | null> {
  const from = runs[0]!.from;
  const end = runs[runs.length - 1]!.end;
  const pairCount = runs.reduce((sum, run) => sum + run.pairCount, 0);
  const writer = await RunWriter.open(disk, directory, from, end, pairCount);
  try {
    const sources = new SmallestFirst();
    for (const run of runs) {
      const source = new Source(run, run.from - from, cache);
      if (await source.next()) sources.push(source);
    }
    for (let left = pairCount; left > 0; left--) {
      const source = sources.peek()!;
      if (writer.add(source.high, source.low, source.relative)) await writer.flush();
      if (source.step()) sources.moved(source);
      else if (!wanted()) {
        await writer.abandon();
        return null;
      } else if (await source.next()) sources.moved(source);
      else sources.remove(source);
    }
    return await writer.finish(true);
  } catch (error) {
    await writer.abandon();
    throw error;
  }
}

/** Walks over the pairs of one run. */
class Source implements HeapItem {
  high = 0;
  low = 0;
  /** The position, relative to the merged run. */
  relative = 0;
  heapIndex = -1;
  readonly #run: RunFile;
  readonly #shift: number;
  readonly #cache: RunCache;
  #block = 0;
  #bytes: Buffer = Buffer.alloc(0);
  #at = 0;

  constructor(run: RunFile, shift: number, cache: RunCache) {
    this.#run = run;
    this.#shift = shift;
    this.#cache = cache;
  }

  /** Advances within the loaded blocks. Returns false if {@link next} is needed. */
  step(): boolean {
    if (this.#at === this.#bytes.length) return false;
    const at = this.#at;
    this.high = readUInt32(this.#bytes, at);
    this.low = readUInt32(this.#bytes, at + 4);
    this.relative = readUInt32(this.#bytes, at + 8) + this.#shift;
    this.#at = at + PAIR_SIZE_BYTES;
    return true;
  }

  /** Loads the next blocks and advances to their first pair. Returns false at the end. */
  async next(): Promise<boolean> {
    if (this.#block === blockCountOf(this.#run.pairCount)) return false;
    const block = this.#block;
    this.#block = Math.min(block + READ_BLOCKS, blockCountOf(this.#run.pairCount));
    this.#bytes = await this.#cache.use(this.#run, () => this.#run.readBlocks(block, READ_BLOCKS));
    this.#at = 0;
    return this.step();
  }
}

/** Orders equal hashes by position, so the pair of the earlier run comes first. */
class SmallestFirst extends Heap<Source> {
  protected override isBefore(a: Source, b: Source): boolean {
    if (a.high !== b.high) return a.high < b.high;
    return a.low === b.low ? a.relative < b.relative : a.low < b.low;
  }
}
