import { buffer } from 'node:stream/consumers';
import { beforeEach, expect, jest, test } from '@jest/globals';
import { crc32, isMqError, silentLogger } from '@raftmq/base';
import { type ArchiveBucket, type ArchiveFileInfo } from '@raftmq/broker-store';
import { forceMembership, type Entry, type LogStorage } from '@raftmq/raft';
import { applyCommand, type ApplyContext, type Command } from '../../state/commands/index.js';
import { Tables } from '../../state/tables/tables.js';
import { ManualClock, MemoryStateStore, settle } from '../../testing/single-node.js';
import { ArchiveTier } from './archive-tier.js';
import { ObjectMissing } from './bucket-calls.js';
import { RemoteArchive } from './remote-archive.js';
import { tierFindings } from './tier-health.js';

const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];
const UNAVAILABLE = { code: 'ARCHIVE_UNAVAILABLE' };
const never = (): Promise<never> => new Promise(() => undefined);

class Fixture {
  tables = new Tables(new MemoryStateStore());
  role = { writable: true, term: 1 };
  isDiskShort = false;
  readonly clock = new ManualClock();
  readonly settings = { brokerGroup: 'a', archiveBucket: 's3://one/mq/', localRetentionMs: 0 };
  readonly local = new Map<string, Buffer>();
  readonly objects = new Map<string, Buffer>();
  readonly bucket: ArchiveBucket = {
    write: async (path, chunks) => void this.objects.set(path, await buffer(chunks)),
    read: async (path, at, sizeBytes) => {
      const bytes = this.objects.get(path)?.subarray(at, at + sizeBytes);
      return bytes?.length ? bytes : null;
    },
    remove: async (path) => void this.objects.delete(path),
    checkAccess: async () => undefined,
  };
  #ids = 0;
  readonly #common = {
    bucket: this.bucket,
    settings: this.settings,
    clock: this.clock,
    table: () => this.tables.archive,
    logger: silentLogger,
  };
  readonly remote = new RemoteArchive({
    ...this.#common,
    replicaId: '0',
    limits: { maxReads: 2, maxWaitingReads: 2 },
  });
  readonly tier = new ArchiveTier({
    ...this.#common,
    remote: this.remote,
    files: {
      holds: (name, part) => this.local.has(`${name}.${part}`),
      readPart: async (name, part, at, size) =>
        this.local.get(`${name}.${part}`)?.subarray(at, at + size) ?? null,
    },
    role: () => this.role,
    propose: (command) => this.propose(command),
    isDiskShort: () => this.isDiskShort,
    newId: () => String(++this.#ids),
    limits: { smallFileBytes: 1_000, minEarlyBytes: 200, chunkBytes: 300 },
  });

  constructor() {
    this.remote.start();
    this.tier.start();
  }

  get uploaded(): string[] {
    return this.tables.archive.catalog.files.flatMap(({ name, location }) =>
      location ? name : [],
    );
  }

  get findings(): string[] {
    return [...tierFindings(this.tier, this.remote)].map(({ code }) => code);
  }

  file(name: string): ArchiveFileInfo {
    return this.tables.archive.file(name)!;
  }

  async propose(command: Command): Promise<void> {
    const context = { tables: this.tables, term: this.role.term, nowMs: this.clock.wallMs() };
    const result = applyCommand(context as ApplyContext, command, null, 0);
    if (isMqError(result)) throw result;
  }

  replace(remove: string[], add: ArchiveFileInfo | null, dropBefore = 0): Promise<void> {
    return this.propose({ kind: 'replace-files', term: this.role.term, remove, add, dropBefore });
  }

  write(name: string, fromPosition: number, sizeBytes = 1_000): ArchiveFileInfo {
    const partOf = (part: string) => {
      const bytes = Buffer.alloc(sizeBytes, name + part);
      this.local.set(`${name}.${part}`, bytes);
      return { sizeBytes, checksum: crc32(bytes) };
    };
    const range = {
      fromPosition,
      endPosition: fromPosition + 1,
      fromMs: 0,
      throughMs: this.clock.wallMs(),
    };
    return {
      name,
      ...range,
      data: partOf('data'),
      index: partOf('index'),
      hasLoss: false,
      location: '',
    };
  }

  async add(name: string, sizeBytes?: number): Promise<void> {
    await this.replace([], this.write(name, this.tables.archive.catalog.endPosition, sizeBytes));
    await this.clock.advance(1_000);
  }

  /** Skips some time, and then runs the loops for a few seconds. */
  async after(durationMs = 0): Promise<void> {
    this.clock.nowMs += durationMs;
    await this.clock.advance(5_000);
  }

  reload(): void {
    const rows = new Map([...this.tables.rows()].map((row) => [row.key, row.encode()]));
    this.tables = new Tables(new MemoryStateStore());
    this.tables.load(rows);
  }

  expectOnlyObjectsOf(name: string): void {
    const { location } = this.file(name);
    expect([...this.objects.keys()]).toEqual([`${location}.data`, `${location}.index`]);
    expect(this.tables.archive.bucket.obsolete.size).toBe(0);
  }
}

let f: Fixture;
beforeEach(() => void (f = new Fixture()));

test('files move by age, small ones later, and earlier from a short disk; then the tier is idle', async () => {
  f.settings.localRetentionMs = DAY_MS;
  for (const [name, sizeBytes] of Object.entries({ large: 1_000, small: 500, tiny: 100, empty: 1 }))
    await f.add(name, sizeBytes);
  expect(f.uploaded).toEqual([]);
  await f.after(DAY_MS);
  expect(f.uploaded).toEqual(['large']);
  f.isDiskShort = true;
  await f.after();
  expect(f.uploaded).toEqual(['large', 'small']);
  await f.after(3 * DAY_MS);
  expect(f.uploaded).toEqual(['large', 'small', 'tiny']);
  const propose = jest.spyOn(f, 'propose');
  await f.after(DAY_MS);
  expect(propose).not.toHaveBeenCalled();
});

test('an object that was stored wrongly is never listed, and is deleted after a day', async () => {
  jest
    .spyOn(f.bucket, 'write')
    .mockImplementationOnce(async (path) => void f.objects.set(path, Buffer.alloc(1_000)));
  await f.add('a');
  expect([f.uploaded, f.findings]).toEqual([[], ['s3-failing']]);
  await f.after(23 * HOUR_MS);
  expect([f.uploaded, f.findings, f.objects.size]).toEqual([['a'], [], 3]);
  f.reload();
  await f.after(HOUR_MS);
  f.expectOnlyObjectsOf('a');
});

test('a damaged local file is not uploaded, and does not block the others', async () => {
  await f.replace([], f.write('a', 0));
  f.local.get('a.data')![999]! ^= 1;
  await f.add('b');
  await f.after();
  expect([f.uploaded, f.objects.size, f.findings]).toEqual([['b'], 2, ['s3-failing']]);
});

test('the upload of a deposed leader cannot be listed later, and is deleted', async () => {
  jest.spyOn(f.bucket, 'read').mockImplementationOnce(async () => {
    f.role = { writable: false, term: 2 };
    return null;
  });
  await f.add('a');
  f.reload();
  const location = f.tables.archive.bucket.upload;
  expect([...f.objects.keys()]).toEqual([`${location}.data`]);
  f.settings.archiveBucket = '';
  f.role = { writable: true, term: 2 };
  await f.after();
  await expect(f.replace(['a'], { ...f.file('a'), location })).rejects.toThrow('changed');
  await f.after(DAY_MS);
  expect(f.objects.size).toBe(0);
});

test.each([
  ['s3://two', 's3://two/a-1/b-3'],
  ['', 's3://one/mq/a-1/b-3'],
])(
  'with archiveBucket "%s", an older file is read, replaced and deleted',
  async (archiveBucket, location) => {
    await f.add('a');
    f.settings.archiveBucket = archiveBucket;
    expect(String(await f.remote.read(f.file('a'), 'data', 1, 4))).toBe('data');
    await f.tier.replace([f.file('a')], f.write('b', 0), (add) => f.replace(['a'], add));
    expect(f.file('b').location).toBe(location);
    await f.after(DAY_MS);
    f.expectOnlyObjectsOf('b');
  },
);

test('a replacement is uploaded first while the move of its input is undecided', async () => {
  const propose = f.propose.bind(f);
  let commit!: () => void;
  jest.spyOn(f, 'propose').mockImplementation(async (command) => {
    if (command.kind === 'replace-files' && command.add?.location.includes('/a-2'))
      await new Promise<void>((resolve) => (commit = resolve));
    return propose(command);
  });
  await f.add('a');
  const replaced = f.tier.replace([f.file('a')], f.write('b', 0), (add) => f.replace(['a'], add));
  commit();
  await replaced;
  expect(f.uploaded).toEqual(['b']);
});

test('a restored broker group uses its own folder, and leaves the objects of the original', async () => {
  await f.add('a');
  await f.add('b');
  await f.replace(['a'], null, 1);
  const original = [...f.objects.keys()];
  const append = ([entry]: Entry[]) => f.tables.archive.apply(entry!);
  const log = { lastIndex: 1, endPosition: 0, lastStoreTimestampMs: 0, termAt: () => 1, append };
  await forceMembership(log as unknown as LogStorage, 0, { members: [], removed: [] });
  f.local.delete('b.data');
  await f.after();
  expect(f.file('b').location).toBe('s3://one/mq/a-4/b-5');
  await f.replace(['b'], null, 2);
  await f.after(DAY_MS);
  expect([...f.objects.keys()]).toEqual(original);
});

test('wrong credentials are reported before a file is due, and cause no proposals', async () => {
  const check = jest.spyOn(f.bucket, 'checkAccess').mockRejectedValue(new Error('denied'));
  await settle();
  await f.after(HOUR_MS);
  expect(f.findings).toEqual(['s3-failing']);
  await f.add('a');
  await f.after(HOUR_MS);
  expect([f.findings, f.tables.archive.bucket.owner]).toEqual([['s3-failing', 's3-backlog'], '']);
  check.mockRestore();
  await f.after();
  expect([f.findings, f.uploaded]).toEqual([[], ['a']]);
});

test('reads are limited, fail at once after a timeout, and recover without a reader', async () => {
  await f.add('a');
  await f.after();
  const request = jest.spyOn(f.bucket, 'read').mockImplementation(never);
  const read = () => f.remote.read(f.file('a'), 'data', 0, 1).catch((error: unknown) => error);
  const reads = [read(), read(), read(), read()];
  expect(await read()).toMatchObject(UNAVAILABLE);
  await f.clock.advance(5_000);
  expect(await Promise.all([...reads, read()])).toMatchObject(Array(5).fill(UNAVAILABLE));
  expect([request.mock.calls.length, f.findings]).toEqual([2, ['s3-failing']]);
  request.mockRestore();
  await f.after();
  expect([f.findings, String(await read())]).toEqual([[], 'a']);
});

test('the scrub finds missing objects; an index is uploaded again, and data stays unavailable', async () => {
  await f.add('a');
  await f.add('b');
  for (const name of ['a.data', 'b.data']) f.local.delete(name);
  const [a, b] = [f.file('a'), f.file('b')];
  const data = f.objects.get(`${a.location}.data`)!;
  f.objects.delete(`${a.location}.data`);
  f.objects.delete(`${b.location}.index`);
  expect(await f.remote.verify('')).toMatchObject({ damaged: 1, next: '1' });
  expect(await f.remote.verify('1')).toMatchObject({ damaged: 1, next: '2' });
  await f.after();
  expect(await f.remote.verify('1')).toMatchObject({ damaged: 0 });
  await expect(f.remote.read(a, 'data', 0, 1)).rejects.toMatchObject(UNAVAILABLE);
  await expect(f.remote.read(a, 'data', 0, 1)).rejects.toThrow(ObjectMissing);
  expect(f.findings).toEqual(['s3-object-missing']);
  f.objects.set(`${a.location}.data`, data);
  await f.after();
  expect(f.findings).toEqual([]);
});

test('a damaged block is reported until it is intact', async () => {
  await f.add('a');
  f.local.delete('a.data');
  const block = f.objects.get(`${f.file('a').location}.data`)!.subarray(10, 20);
  f.remote.noteDamage(f.file('a'), { at: 10, sizeBytes: 10, checksum: crc32(block) });
  block[0]! ^= 1;
  await f.after(HOUR_MS);
  expect(f.findings).toEqual(['s3-object-missing']);
  block[0]! ^= 1;
  await f.after();
  expect(f.findings).toEqual([]);
});
