import { randomBytes } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { crc32, nodeDisk, silentLogger, type Disk, type Logger } from '@raftmq/base';
import { fileOffsetOf } from '../commitlog/segment-head.js';
import { RecordingDisk } from '../commitlog/testing/recording-disk.js';
import { keyTerm } from '../messageindex/term-collector.js';
import { PartialRunError } from './archive-reads.js';
import { DATA_HEADER_BYTES, payloadOf } from './data-format.js';
import { PARTS } from './part.js';
import { ArchiveFixture, copyOf, type LoggedRecord } from './testing/archive-fixture.js';

const UNAVAILABLE = { code: 'ARCHIVE_UNAVAILABLE' };
const EVERYTHING = { fromPosition: 0, endPosition: Infinity, ascending: true, countMax: 100 };
let f: ArchiveFixture;

beforeEach(async () => {
  f = new ArchiveFixture();
  await f.open();
});
afterEach(() => f.remove());

const send = (count: number, topic = 't') =>
  f.append(Array.from({ length: count }, () => ({ topic, queueId: 0, key: 'k' })));
const read = ({ position, record }: LoggedRecord) => f.store.readRecord(position, record.length);

async function expectReadable(records: readonly LoggedRecord[]): Promise<void> {
  const found = await Promise.all(records.map(read));
  expect(found.map((record) => record?.toString('hex'))).toEqual(
    records.map(({ record }) => record.toString('hex')),
  );
}

async function metric(name: string): Promise<number[]> {
  const samples = await f.store
    .metrics('g')
    .find((m) => m.name === `raftmq_archive_${name}`)!
    .read();
  return Array.from(samples as Iterable<{ value: number }>, ({ value }) => value);
}

async function scrub(cursor: string | null = ''): Promise<number> {
  if (cursor === null) return 0;
  const { next, damaged } = await f.store.verify(cursor, 500);
  return damaged + (await scrub(next));
}

async function* chunksOf(bytes: Buffer): AsyncIterable<Buffer> {
  for (let at = 0; at < bytes.length; at += 300) yield bytes.subarray(at, at + 300);
}

describe('a job', () => {
  test('writes at most 30 bytes of index for a message with an id and a key', async () => {
    f.limits = {};
    f.append(Array.from({ length: 4000 }, (_, i) => ({ topic: 't', queueId: i % 16 })));
    const file = await f.archive();
    expect(file.index.sizeBytes / 4000).toBeLessThan(30);
    expect(file.data.sizeBytes).toBeLessThan(f.endPosition / 4);
  });

  test('stores a large incompressible message', async () => {
    const [logged] = f.append([{ topic: 't', queueId: 0, body: randomBytes(4 * 1024 * 1024) }]);
    await f.archive();
    expect((await read(logged!))!.equals(logged!.record)).toBe(true);
  });

  test('ends within a segment when its tables reach their limit', async () => {
    const body = Buffer.alloc(3 * 1024 * 1024);
    const [first, second] = [1, 2].flatMap(() => f.append([{ topic: 't', queueId: 0, body }]));
    expect((await f.archive({ maxTableBytes: 1 })).endPosition).toBeLessThan(second!.position);
    await f.archive();
    for (const one of [first!, second!]) expect((await read(one))!.equals(one.record)).toBe(true);
  });

  test('copies live blocks without recompression, and joins small ones', async () => {
    send(10);
    const large = await f.archive();
    f.limits = { ...f.limits, codec: 'none' };
    expect((await f.archive({ files: [large] })).data.sizeBytes).toBe(large.data.sizeBytes);
    const records = [];
    for (let i = 0; i < 3; i++) {
      records.push(...send(1));
      await f.archive();
    }
    await f.archive({ files: f.catalog.files.slice(1) });
    await expectReadable(records);
    expect(await metric('block_reads_total')).toEqual([1, 0]);
  });

  test('merges files that span more than 4 GiB', async () => {
    const records = send(3);
    const first = await f.archive();
    f.endPosition += 2 ** 34;
    const missing = {
      ...first,
      name: 'missing',
      fromPosition: first.endPosition,
      endPosition: f.endPosition,
    };
    await f.combine([missing], { acceptsLoss: true });
    f.roll();
    records.push(...send(3));
    await f.archive();
    await f.archive({ files: f.catalog.files });
    await expectReadable(records);
    expect((await f.store.find(keyTerm('t', 'k'), EVERYTHING)).positions).toEqual(
      records.map((r) => r.position),
    );
  });

  test('names its damaged input, and does not read dead data', async () => {
    send(3);
    const file = await f.archive();
    f.flipBit(f.path(file, 'data'), DATA_HEADER_BYTES + 20);
    await expect(f.write({ files: [file] })).rejects.toMatchObject({
      input: { name: file.name, part: 'data' },
    });
    send(1);
    const position = f.endPosition;
    f.flipBit(f.segments[0]!.path, fileOffsetOf(0, send(1)[0]!.position));
    await expect(f.write()).rejects.toMatchObject({ code: 'LOG_CORRUPTED', input: { position } });
    await f.store.remove(file.name, 'data');
    f.topics.clear();
    expect(await f.write({ files: [file] })).toMatchObject({ hasLoss: false });
  });

  test.each(['rename', 'syncDirectory'])('leaves no file when %s fails', async (method) => {
    send(3);
    const disk: Disk = { ...nodeDisk, [method]: () => Promise.reject(new Error('disk full')) };
    await expect(f.write({}, disk)).rejects.toThrow('disk full');
    expect(readdirSync(f.directory)).toEqual([]);
  });
});

describe('the store', () => {
  test('reads a Zstandard file that Node.js 24 wrote, and rebuilds its index part', async () => {
    const records = send(12);
    cpSync(`${__dirname}/testing/zstd`, f.directory, { recursive: true });
    const file = (await f.open()).local()[0]!.info!;
    expect(payloadOf(readFileSync(f.path(file, 'data')).subarray(DATA_HEADER_BYTES))[0]).toBe(2);
    f.list(file);
    await f.open({ limits: { pageRows: 8 } });
    await f.store.repair.assemble(
      file,
      'index',
      await f.store.repair.localCopies(file.name, 'data'),
    );
    await expectReadable(records);
    expect(f.store.readQueue(records[0]!, 0, 32).count).toBe(12);
    expect((await f.store.find(keyTerm('t', 'k'), EVERYTHING)).positions).toHaveLength(12);
  });

  test('describes unlisted files, deletes leftovers, and refuses a newer format', async () => {
    send(3);
    const file = await f.write();
    for (const name of ['x.data.tmp', 'x.index.damaged'])
      writeFileSync(`${f.directory}/${name}`, '');
    expect((await f.open()).local()).toEqual([{ name: file.name, info: file }]);
    expect(readdirSync(f.directory)).toHaveLength(2);
    const bytes = readFileSync(f.path(file, 'index'));
    bytes.writeUInt32BE(2, bytes.length - 8);
    bytes.writeUInt32BE(
      crc32(bytes.subarray(-16 - bytes.readUInt32BE(bytes.length - 16), -4)),
      bytes.length - 4,
    );
    writeFileSync(f.path(file, 'index'), bytes);
    await expect(f.open()).rejects.toMatchObject({ code: 'VERSION_UNSUPPORTED' });
  });

  test('reads adjacent records across blocks, and reports a run that is partly deleted', async () => {
    const records = send(20);
    const run = Buffer.concat(records.map(({ record }) => record));
    const { position } = records[0]!;
    await f.archive();
    expect(f.store.cachedRecord(position, run.length)).toBeNull();
    expect((await f.store.readRecord(position, run.length))!.equals(run)).toBe(true);
    expect(f.store.cachedRecord(position, run.length)!.equals(run)).toBe(true);
    f.setTopic('t', { startOffsets: [1] });
    await f.archive({ files: f.catalog.files });
    await expect(f.store.readRecord(position, run.length)).rejects.toThrow(PartialRunError);
    expect(() => f.store.readQueue(records[0]!, 0, 1)).toThrow('no archive file has offset 0');
  });

  test('reports a missing file as unavailable, even next to a loss', async () => {
    f.append([{ topic: 't', queueId: 0 }], true);
    await f.archive();
    const [missing] = send(1);
    const file = await f.archive();
    const [after] = send(1);
    await f.archive();
    await f.store.remove(file.name);
    await expect(read(missing!)).rejects.toMatchObject(UNAVAILABLE);
    expect(() => f.store.readQueue(missing!, 1, 1)).toThrow(file.name);
    expect(f.store.readQueue(after!, 2, 1).positions).toEqual([after!.position]);
    expect(await f.store.find(keyTerm('t', 'k'), EVERYTHING)).toEqual({
      positions: [after!.position],
      missingBytes: file.endPosition - file.fromPosition,
    });
  });

  test.each(PARTS)('uses older files in place of a damaged %s part', async (part) => {
    const records = send(3);
    const older = await f.archive();
    const file = await f.archive({ files: [older] });
    f.flipBit(f.path(file, part), part === 'data' ? DATA_HEADER_BYTES + 2 : 10);
    await expectReadable(records);
    expect(f.store.sourcesOf(file)).toEqual([older]);
  });

  test('tells the range of a data part that has no index', async () => {
    send(3);
    const { name, fromPosition, endPosition } = await f.archive();
    await f.store.remove(name, 'index');
    expect(await f.store.dataRange(name)).toMatchObject({ fromPosition, endPosition });
    f.flipBit(f.path(f.store.catalog.files[0]!, 'data'), 20);
    expect(await f.store.dataRange(name)).toEqual({ fromPosition: 0, endPosition: Infinity });
    await f.store.remove(name);
    expect(await f.store.dataRange(name)).toBeNull();
  });

  test('uses an intact older file, although an index part alone reaches further', async () => {
    const records = send(3);
    const intact = await f.archive();
    send(3);
    const longer = await f.archive({ files: [intact, await f.archive()] });
    const listed = await f.archive({ files: [longer] });
    await f.store.remove(listed.name);
    await f.store.remove(longer.name, 'data');
    await f.store.remove([...f.store.local()].find(({ info }) => info!.fromPosition > 0)!.name);
    await expectReadable(records);
  });

  test('looks up a queue in an intact older file, although a damaged index reaches further', async () => {
    const records = send(3);
    const intact = await f.archive();
    send(3);
    const second = await f.archive();
    const longer = await f.archive({ files: [intact, second] });
    for (const { name } of [second, await f.archive({ files: [longer] })])
      await f.store.remove(name);
    await f.store.remove(longer.name, 'data');
    writeFileSync(f.path(longer, 'index'), '');
    expect(f.store.readQueue(records[0]!, 0, 3).count).toBe(3);
  });

  test('completes the reads of a file that is replaced', async () => {
    const records = send(200);
    const older = await f.archive();
    const file = await f.write({ files: [older] });
    await f.store.add(file);
    const reads = expectReadable(records);
    f.list(file);
    await Promise.all([reads, f.store.remove(older.name)]);
    expect(await metric('damaged_parts_total')).toEqual([0]);
  });

  test.each(PARTS)('remembers a damaged %s part until it receives an intact copy', async (part) => {
    const records = send(40);
    const file = await f.archive();
    const path = f.path(file, part);
    const intact = (await f.store.readPart(file.name, part, 0, 1e6))!;
    for (const damage of [
      () => f.flipBit(path, 2),
      () => truncateSync(path, 9),
      () => rmSync(path),
    ]) {
      expect(await scrub()).toBe(0);
      damage();
      expect(await scrub()).toBe(1);
      await f.open();
      for (const wrong of [intact.subarray(1), Buffer.alloc(intact.length)])
        await expect(f.store.receive(file, part, chunksOf(wrong))).rejects.toMatchObject(
          UNAVAILABLE,
        );
      expect(f.store.holds(file.name, part)).toBe(false);
      await f.store.receive(file, part, chunksOf(intact));
      expect(f.store.holds(file.name, part)).toBe(true);
      expect(readdirSync(f.directory)).toHaveLength(2);
      await expectReadable(records);
    }
  });

  test('opens if its directory cannot be synced, and reads its files without holding them', async () => {
    const records = send(3);
    const { name } = await f.archive();
    const disk = {
      ...nodeDisk,
      syncDirectory: (): Promise<void> => Promise.reject(new Error('EIO')),
    };
    await f.open({ disk });
    await expectReadable(records);
    await expect(scrub()).rejects.toThrow('EIO');
    expect(f.store.holds(name, 'index')).toBe(false);
    disk.syncDirectory = () => Promise.resolve();
    await scrub();
    expect(PARTS.map((part) => f.store.holds(name, part))).toEqual([true, true]);
  });

  test('keeps a received part whose directory cannot be synced, and repairs it from itself', async () => {
    const records = send(3);
    const file = await f.archive();
    const bytes = readFileSync(f.path(file, 'data'));
    const disk: typeof nodeDisk = { ...nodeDisk };
    await f.open({ disk });
    await f.store.remove(file.name, 'data');
    disk.syncDirectory = () => Promise.reject(new Error('EIO'));
    const { repair } = f.store;
    await expect(repair.assemble(file, 'data', [copyOf(bytes)])).rejects.toThrow('EIO');
    await expect(scrub()).rejects.toThrow('EIO');
    expect(f.store.holds(file.name, 'data')).toBe(false);
    Object.assign(disk, nodeDisk);
    await repair.assemble(file, 'data', await repair.localCopies(file.name, 'data'));
    await expectReadable(records);
  });

  test('opens if its directory cannot be listed, and changes nothing until it can', async () => {
    const records = send(3);
    const file = await f.archive();
    const disk: typeof nodeDisk = { ...nodeDisk, list: () => Promise.reject(new Error('EIO')) };
    await f.open({ disk });
    const fetchNothing = () => f.store.receive(file, 'data', (async function* () {})());
    await expect(fetchNothing()).rejects.toThrow('EIO');
    expect(f.store.holds(file.name, 'data')).toBe(false);
    Object.assign(disk, nodeDisk);
    await expect(fetchNothing()).rejects.toThrow('wrong size');
    await expectReadable(records);
  });

  test('holds a part again when the scrub finds it intact', async () => {
    send(3);
    const { name } = await f.archive();
    f.store.markDamaged(name, 'data');
    expect(f.store.isDamaged(name)).toBe(true);
    await scrub();
    expect((await f.open()).holds(name, 'data')).toBe(true);
  });

  test('reads ahead in the bucket, and caches neither a failure nor wrong bytes', async () => {
    const records = send(40);
    const file = await f.archive();
    const object = readFileSync(f.path(file, 'data'));
    f.list({ ...file, location: 's3://bucket/x' });
    await f.store.remove(file.name, 'data');
    for (const remote of [
      null,
      () => Promise.reject(new Error('down')),
      async () => Buffer.alloc(object.length),
    ]) {
      f.store.readRemote = remote;
      await expect(read(records[0]!)).rejects.toMatchObject(UNAVAILABLE);
      expect(f.store.offsetAt(records[0]!, Infinity)).toBe(40);
    }
    f.store.readRemote = async (_file, _part, at, sizeBytes) => object.subarray(at, at + sizeBytes);
    await expectReadable(records);
    expect(await metric('block_reads_total')).toEqual([0, 3]);
  });

  test('the mark of a suspect object survives a restart, and goes with the file', async () => {
    send(1);
    const { name } = await f.archive();
    for (const one of [name, 'unknown']) f.store.marks.markSuspect(one, true);
    expect([...(await f.open()).marks.suspects]).toEqual([name]);
    await f.store.remove(name);
    expect([...(await f.open()).marks.suspects]).toEqual([]);
  });

  test('a mark that cannot be written is reported, and written by the next call', async () => {
    send(1);
    const { name } = await f.archive();
    const disk = new RecordingDisk();
    const error = jest.fn();
    const logger = Object.assign(Object.create(silentLogger) as Logger, { error });
    await f.open({ disk, logger });
    disk.failAt = (note) => note.endsWith('.suspect');
    f.store.marks.markSuspect(name, true);
    await f.store.syncRemovals();
    expect(error.mock.calls).toEqual([
      [
        { path: `${f.directory}/${name}.suspect`, error: expect.stringContaining('injected') },
        expect.stringContaining('check the disk'),
      ],
    ]);
    disk.failAt = () => false;
    f.store.marks.markSuspect(name, true);
    expect([...(await f.open()).marks.suspects]).toEqual([name]);
  });

  test('a verification notices that an open data part has disappeared', async () => {
    const records = send(4);
    const file = await f.archive();
    await expectReadable(records);
    expect(await f.store.verifyData(file)).toBe(true);
    rmSync(f.path(file, 'data'));
    expect([await f.store.verifyData(file), f.store.isDamaged(file.name)]).toEqual([false, true]);
  });

  test('a read does not wait for the previous object of a file that was uploaded again', async () => {
    const records = send(40);
    const file = await f.archive();
    const object = readFileSync(f.path(file, 'data'));
    f.list({ ...file, location: 's3://bucket/old' });
    await f.store.remove(file.name, 'data');
    const hanging: ((error: Error) => void)[] = [];
    f.store.readRemote = async ({ location }, _part, at, sizeBytes) =>
      location.endsWith('old')
        ? new Promise((_, reject) => hanging.push(reject))
        : object.subarray(at, at + sizeBytes);
    const earlier = read(records[0]!);
    f.list({ ...file, location: 's3://bucket/new' });
    await expectReadable(records);
    hanging[0]!(new Error('no response'));
    expect(await earlier).toEqual(await read(records[0]!));
  });

  test('reads ahead on the disk, and finds damage in a block that it read ahead', async () => {
    f.limits = {};
    const records = f.append(
      [1, 2, 3].map((n) => ({ topic: 't', queueId: 0, body: Buffer.alloc(40_000, n) })),
    );
    const file = await f.archive();
    f.flipBit(f.path(file, 'data'), file.data.sizeBytes - 1);
    await expectReadable(records.slice(0, 2));
    expect(await metric('block_reads_total')).toEqual([1, 0]);
    await expect(read(records[2]!)).rejects.toMatchObject(UNAVAILABLE);
    expect(f.store.isDamaged(file.name)).toBe(true);
  });

  test('limits its caches', async () => {
    const records = send(300);
    await f.archive();
    await f.open({ limits: { blockCacheBytes: 20_000, pageCacheBytes: 20_000 } });
    await expectReadable(records);
    expect(Math.max(...(await metric('memory_bytes')))).toBeLessThanOrEqual(20_000);
  });
});
