import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, nodeDisk } from '@raftmq/base';
import { FileConsumeQueueStore, topicDirectory } from './consumequeue/consume-queue-store.js';
import { openRocksDb } from './kv/rocksdb-engine.js';
import { type MessageIndex } from './messageindex/message-index.js';
import { IndexedLog } from './messageindex/testing/indexed-log.js';
import { type Verifiable } from './ports.js';
import { KvStateStore } from './state-store/kv-state-store.js';

let directory: string;
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'raftmq-verify-'))));
afterEach(() => rmSync(directory, { recursive: true, force: true }));

async function verifyAll(store: Verifiable, bytesMax: number, from = '') {
  const total = { sizeBytes: 0, damaged: 0, largestBytes: 0 };
  for (let cursor: string | null = from; cursor !== null;) {
    const { next, sizeBytes, damaged } = await store.verify(cursor, bytesMax);
    total.sizeBytes += sizeBytes;
    total.damaged += damaged;
    total.largestBytes = Math.max(total.largestBytes, sizeBytes);
    cursor = next;
  }
  return total;
}

/** @param at counts from the end if it is negative */
function flipBit(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes[at < 0 ? bytes.length + at : at]! ^= 1;
  writeFileSync(path, bytes);
}

test('the state store verifies every row from the disk, also one that was read before', async () => {
  const store = new KvStateStore(await openRocksDb(directory));
  const rows = Array.from({ length: 600 }, (_, i) => [`${1000 + i}`, randomBytes(94)] as const);
  const none = { puts: new Map(), deletes: new Set<string>() };
  await store.save(1, none, { ...none, puts: new Map(rows) });
  await store.flush();
  const metaBytes = 13;
  expect(await verifyAll(store, 9_400)).toMatchObject({
    sizeBytes: 600 * 100 + metaBytes,
    largestBytes: 100 * 100,
  });
  const table = readdirSync(directory).find((name) => name.endsWith('.sst'))!;
  flipBit(join(directory, table), 50_000);
  await expect(verifyAll(store, 9_400)).rejects.toThrow();
  await store.close();
});

describe('the ConsumeQueues', () => {
  let store: FileConsumeQueueStore;
  let damagedFiles: string[];
  const fileOf = (topic: string, queueId: number, start: number): string =>
    `${directory}/${topicDirectory(topic)}/${queueId}/${String(start).padStart(20, '0')}`;

  beforeEach(async () => {
    damagedFiles = [];
    const onReadFailure = ({ path }: { path: string }): void => void damagedFiles.push(path);
    const options = { disk: nodeDisk, directory, entriesPerFile: 8, onReadFailure };
    store = await FileConsumeQueueStore.open(options);
    for (const topic of ['B', 'C', 'A'])
      for (const queueId of [10, 2])
        for (let i = 0; i < 20; i++) store.append(topic, queueId, i, 1000 + 100 * i, 100, 0);
    // The second flush releases the entries that the first has written.
    await store.flush();
    await store.flush();
  });
  afterEach(() => store.close());

  test('verify every entry of every file once', async () => {
    expect(store.filesSizeBytes()).toBe(6 * 20 * 20);
    expect(await verifyAll(store, 100)).toEqual({ sizeBytes: 2400, damaged: 0, largestBytes: 100 });
  });

  test.each([
    ['a flipped bit', (path: string) => flipBit(path, -1)],
    ['a deleted file', rmSync],
  ])('report %s that their caches hide from consumers', async (_, damage) => {
    store.read('B', 10, 16, 1);
    damage(fileOf('B', 10, 16));
    await expect(verifyAll(store, 100)).rejects.toThrow();
    expect(damagedFiles).toEqual([fileOf('B', 10, 16)]);
  });

  test('do not take the deletion of files during a slice for damage', async () => {
    const expiring = store.verify('', 100);
    atOnce(store.dropBelow(2000));
    await Promise.all([expiring, store.flush()]);
    const deleting = store.verify('', 100);
    await store.deleteTopic('A');
    const { sizeBytes } = await verifyAll(store, 100, (await deleting).next!);
    expect([sizeBytes, damagedFiles]).toEqual([4 * 10 * 20, []]);
  });
});

describe('the message index', () => {
  let index: MessageIndex;
  const lastFile = (): string => join(directory, readdirSync(directory).sort().at(-1)!);

  beforeEach(async () => {
    const log = new IndexedLog();
    index = await log.open(directory, 0, { runPairs: 600 });
    for (let i = 0; i < 1_200; i++)
      log.append({ messages: [{ messageId: `id-${i}`, topic: 'T', keys: [] }], ranges: [] });
    log.applyTo(index, 0);
    await index.idle();
  });
  afterEach(() => index.close());

  test('verifies every block of every file once', async () => {
    expect(index.filesSizeBytes).toBe(1_200 * 12);
    expect(await verifyAll(index, 1)).toEqual({
      sizeBytes: 1_200 * 12,
      damaged: 0,
      largestBytes: 512 * 12,
    });
  });

  test.each([
    ['a damaged header', () => flipBit(lastFile(), 9)],
    ['a damaged sparse index', () => flipBit(lastFile(), 65)],
    ['a damaged last block', () => flipBit(lastFile(), -1)],
    ['a missing file', () => rmSync(lastFile())],
  ])('finds and rebuilds %s', async (_, damage) => {
    damage();
    expect((await verifyAll(index, 1)).damaged).toBe(1);
    await index.idle();
    expect(index.isRepairing).toBe(false);
    expect(await verifyAll(index, 1)).toMatchObject({ sizeBytes: 1_200 * 12, damaged: 0 });
  });
});
