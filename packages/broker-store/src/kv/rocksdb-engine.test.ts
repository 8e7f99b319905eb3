import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, jest, test } from '@jest/globals';
import { nodeDisk, systemClock, within } from '@raftmq/base';
import { type KvEngine } from '../ports.js';
import { openRocksDb } from './rocksdb-engine.js';

const KEY = Buffer.from('k');
let path: string;
afterEach(() => rmSync(path, { recursive: true }));

/** The value fills a block of its own, which opening the engine does not read. */
async function writeTable(engine: KvEngine): Promise<void> {
  await engine.write({ puts: [{ key: KEY, value: randomBytes(20_000) }], deletes: [] });
  await engine.flush();
}

const operations: Record<string, (engine: KvEngine) => Promise<unknown>> = {
  get: (engine) => engine.get(KEY),
  range: (engine) => engine.range(KEY, Buffer.from('z'), 1),
  scan: (engine) => engine.scan(KEY, () => undefined),
  snapshot: (engine) => engine.snapshot().get(KEY),
  async compaction(engine) {
    await expect(
      (async (): Promise<void> => {
        for (let i = 0; i < 100; i++) await writeTable(engine);
      })(),
    ).rejects.toThrow();
    // All writes fail from then on.
    await writeTable(engine);
  },
};

test.each(Object.keys(operations))(
  'damage found by a %s is reported, and remembered at the next start',
  async (operation) => {
    path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
    const first = await openRocksDb(path);
    await writeTable(first);
    await first.close();
    const table = `${path}/${readdirSync(path).find((name) => name.endsWith('.sst'))!}`;
    const bytes = readFileSync(table);
    bytes[100]! ^= 1;
    writeFileSync(table, bytes);
    const named = { code: 'LOG_CORRUPTED', message: expect.stringContaining(table) };
    const reported: unknown[] = [];
    const onReadFailure = (failure: unknown): void => void reported.push(failure);
    const second = await openRocksDb(path, { onReadFailure });
    await expect(operations[operation]!(second)).rejects.toMatchObject(named);
    expect(reported.splice(0)[0]).toMatchObject({ ...named, store: 'state', isDamage: true });
    await second.close().catch(() => undefined);
    await expect(openRocksDb(path, { onReadFailure })).rejects.toMatchObject(named);
    expect(reported).toMatchObject([named]);
  },
);

test.each([0, 1])(
  'a MANIFEST that ends after %i of 2 tables is damage if later writes exist',
  async (tables) => {
    path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
    const live = join(path, 'live');
    const killed = join(path, 'killed');
    const engine = await openRocksDb(live);
    const name = readdirSync(live).find((one) => one.startsWith('MANIFEST'))!;
    const manifests = [];
    for (let i = 0; i < 2; i++) {
      manifests.push(readFileSync(join(live, name)));
      await writeTable(engine);
    }
    await engine.write({ puts: [{ key: KEY, value: KEY }], deletes: [] });
    // Windows lets no one read the lock file of an open database.
    cpSync(live, killed, { recursive: true, filter: (file) => !file.endsWith('LOCK') });
    await engine.close();
    writeFileSync(join(killed, name), manifests[tables]!);
    await expect(openRocksDb(killed)).rejects.toThrow('writes before batch 3 are missing');
    await (await openRocksDb(live)).close();
  },
);

test('a read that meets the shutdown is not taken for damage', async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  const reported: unknown[] = [];
  const engine = await openRocksDb(path, { onReadFailure: (one) => void reported.push(one) });
  await writeTable(engine);
  const snapshot = engine.snapshot();
  const readAll = (): Promise<unknown> =>
    Promise.allSettled([
      ...['get', 'range', 'scan'].map(async (name) => operations[name]!(engine)),
      snapshot.range(KEY, Buffer.from('z'), 1),
    ]);
  await Promise.all([readAll(), engine.close(), readAll()]);
  await readAll();
  expect(reported).toEqual([]);
  await (await openRocksDb(path)).close();
});

test('a burst of 24 MiB becomes one table, so it starts no compaction', async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  const engine = await openRocksDb(path);
  const value = randomBytes(64 * 1024);
  const tables = (): string[] => readdirSync(path).filter((name) => name.endsWith('.sst'));
  for (let i = 0; i < 384; i++)
    await engine.write({ puts: [{ key: randomBytes(8), value }], deletes: [] });
  const beforeFlush = tables();
  await engine.flush();
  await engine.close();
  expect(beforeFlush).toEqual([]);
  expect(tables()).toHaveLength(1);
});

test("RocksDB's diagnostic logs of earlier starts are deleted", async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  for (let i = 0; i < 4; i++) await (await openRocksDb(path)).close();
  expect(readdirSync(path).filter((name) => name.startsWith('LOG'))).toHaveLength(2);
});

test("RocksDB's current diagnostic log takes bounded space", async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  const intervals = jest.spyOn(globalThis, 'setInterval');
  const engine = await openRocksDb(path);
  const log = join(path, 'LOG');
  appendFileSync(log, randomBytes(2_000_000));
  intervals.mock.lastCall![0]();
  intervals.mockRestore();
  while ((await stat(log)).size > 2_000_000);
  await writeTable(engine);
  await engine.close();
  expect(readFileSync(log, 'latin1')).toContain('flush_finished');
  expect((await stat(log)).blocks * 512).toBeLessThan(500_000);
});

test('on a small disk, the write-ahead log preallocates less than 1% of it', async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  const usage = { totalBytes: 500e6, freeBytes: 500e6, usedBytes: 0 };
  jest.spyOn(nodeDisk, 'usage').mockResolvedValueOnce(usage);
  const engine = await openRocksDb(path);
  await engine.write({ puts: [{ key: KEY, value: KEY }], deletes: [] });
  const name = readdirSync(path).find((one) => one.endsWith('.log'))!;
  const { blocks } = await stat(join(path, name));
  await engine.close();
  expect(blocks * 512).toBeLessThan(5e6);
});

test('on Windows, a database is opened as soon as its files are free', async () => {
  path = mkdtempSync(join(tmpdir(), 'raftmq-rocksdb-'));
  const holder = await openRocksDb(path);
  const platform = jest.replaceProperty(process, 'platform', 'win32');
  try {
    const opening = openRocksDb(path);
    expect(await within(systemClock, 300, opening)).toBeNull();
    await holder.close();
    await (await opening).close();
  } finally {
    platform.restore();
  }
});
