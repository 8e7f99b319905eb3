import { afterAll, expect, test } from '@jest/globals';
import { createPrng, nodeDisk } from '@raftmq/base';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { mergeRuns } from './merge.js';
import { RunCache } from './run-cache.js';
import { RunFile } from './run-file.js';
import { blockCountOf, PAIR_SIZE_BYTES } from './run-layout.js';
import { RunWriter } from './run-writer.js';

type Pair = [high: number, low: number, position: number];

const SPAN_BYTES = 10_000;
const directory = mkdtempSync(join(tmpdir(), 'raftmq-merge-'));
afterAll(() => rmSync(directory, { recursive: true }));

const inOrder = (a: Pair, b: Pair): number => a[0] - b[0] || a[1] - b[1] || a[2] - b[2];

async function opened(path: string | null): Promise<RunFile> {
  return (await RunFile.open(nodeDisk, directory, basename(path!)))!;
}

async function written(from: number, pairs: readonly Pair[]): Promise<RunFile> {
  const writer = await RunWriter.open(nodeDisk, directory, from, from + SPAN_BYTES, pairs.length);
  for (const [high, low, position] of pairs)
    if (writer.add(high, low, position - from)) await writer.flush();
  return opened(await writer.finish(false));
}

test('a merged run has all pairs by both halves and then by position, from runs of any length', async () => {
  const random = createPrng(1);
  const half = (): number => [0, 1, 2 ** 31, 2 ** 32 - 1][random.integer(0, 3)]!;
  const pairs = [3, 0, 9_000, 1, 4_096, 700].map((length, run) =>
    Array.from({ length }, (_, i): Pair => [half(), half(), run * SPAN_BYTES + i]).sort(inOrder),
  );
  const runs = await Promise.all(pairs.map((ofRun, run) => written(run * SPAN_BYTES, ofRun)));
  const cache = new RunCache();
  const merged = await opened(await mergeRuns(nodeDisk, directory, runs, cache, () => true));
  const bytes = await cache.use(merged, () => merged.readBlocks(0, blockCountOf(merged.pairCount)));
  await cache.close();
  const found = Array.from({ length: merged.pairCount }, (_, i) =>
    [0, 4, 8].map((at) => bytes.readUInt32BE(i * PAIR_SIZE_BYTES + at)),
  );
  expect(found).toEqual(pairs.flat().sort(inOrder));
});
