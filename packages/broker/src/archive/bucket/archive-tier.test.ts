import { buffer } from 'node:stream/consumers';
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { crc32, isMqError, silentLogger, type MqError } from '@raftmq/base';
import { type ArchiveBucket, type ArchiveFileInfo } from '@raftmq/broker-store';
import { forceMembership, type Entry, type LogStorage } from '@raftmq/raft';
import { applyCommand, type ApplyContext, type Command } from '../../state/commands/index.js';
import { Tables } from '../../state/tables/tables.js';
import { ManualClock, MemoryStateStore, settle } from '../../testing/single-node.js';
import { ArchiveTier } from './archive-tier.js';
import { ObjectMissing } from './bucket-calls.js';
import { BucketScrub } from './bucket-scrub.js';
import { ObjectHealth } from './object-health.js';
import { RemoteArchive } from './remote-archive.js';
import { tierFindings, tierNotices } from './tier-health.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const UNAVAILABLE = { code: 'ARCHIVE_UNAVAILABLE' };
const never = (): Promise<never> => new Promise(() => undefined);

class Fixture {
  tables = new Tables(new MemoryStateStore());
  role = { writable: true, term: 1 };
  readonly pair = { slaveId: null as number | null, lastIndex: 9, slaveIndex: 0 };
  isDiskShort = false;
  readonly clock = new ManualClock();
  readonly settings = { brokerGroup: 'a', archiveBucket: 's3://one/mq/', localRetentionMs: 0 };
  readonly local = new Map<string, Buffer>();
  readonly objects = new Map<string, Buffer>();
  readonly markers = new Map<string, Buffer>();
  readonly bucket: ArchiveBucket = {
    write: async (path, chunks) => void this.#mapOf(path).set(path, await buffer(chunks)),
    read: async (path, at, sizeBytes) => {
      const bytes = this.#mapOf(path)
        .get(path)
        ?.subarray(at, at + sizeBytes);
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
  /** The connected replicas, by node ID. They share the tables, and the first leads. */
  readonly replicas: ReturnType<Fixture['join']>[] = [];
  readonly leader = this.join(this.bucket);
  readonly remote = this.leader.remote;
  readonly tier = new ArchiveTier({
    ...this.#common,
    ...this.leader,
    files: {
      holds: (name, part) => this.local.has(`${name}.${part}`),
      readPart: async (name, part, at, size) =>
        this.local.get(`${name}.${part}`)?.subarray(at, at + size) ?? null,
      markDamaged: () => undefined,
    },
    role: () => this.role,
    status: () => ({ ...this.pair, peers: [{ id: 1, matchIndex: this.pair.slaveIndex }] as never }),
    propose: (command) => this.propose(command),
    isDiskShort: () => this.isDiskShort,
    newId: () => String(++this.#ids),
    limits: { smallFileBytes: 1_000, minEarlyBytes: 200, chunkBytes: 300, maxObsolete: 3 },
  });

  constructor() {
    this.tier.start();
  }

  #mapOf(path: string): Map<string, Buffer> {
    return path.endsWith('/folder-marker') ? this.markers : this.objects;
  }

  /** Starts a replica that reaches the bucket through `bucket`. */
  join(
    bucket: ArchiveBucket = { ...this.bucket },
    suspects = new Set<string>(),
  ): {
    bucket: ArchiveBucket;
    remote: RemoteArchive;
    health: ObjectHealth;
    scrub: BucketScrub;
  } {
    const id = this.replicas.length;
    const limits = { maxReads: 8, maxWaitingReads: 8 };
    const remote = new RemoteArchive({ ...this.#common, bucket, replicaId: String(id), limits });
    const status = () => ({
      id,
      leaderId: 0,
      writable: id === 0 && this.role.writable,
      members: this.replicas.map((_, other) => ({ id: other, voter: true })) as never,
      peersConnected: [...this.replicas.keys()].filter((other) => other !== id),
    });
    const health = new ObjectHealth({
      ...this.#common,
      remote,
      status,
      limits: { chunkBytes: 300 },
      marks: { suspects, markSuspect: (name, isSet) => suspects[isSet ? 'add' : 'delete'](name) },
      propose: (command) => this.propose(command),
      ask: (other, check) => this.replicas[other]!.health.serve(check),
    });
    const scrub = new BucketScrub({ ...this.#common, remote, status, health });
    remote.start();
    health.start();
    this.replicas.push({ bucket, remote, health, scrub });
    return this.replicas[id]!;
  }

  /** The recorded damage, as `NAME.PART`. */
  get recorded(): string[] {
    return [...this.tables.archive.damaged.values()].flatMap(({ name, damagedObjects }) =>
      damagedObjects!.map((part) => `${name}.${part}`),
    );
  }

  /** Uploads files, and deletes their local data. */
  async addUploaded(...names: string[]): Promise<void> {
    for (const name of names) await this.add(name);
    await this.after();
    for (const name of names) this.local.delete(`${name}.data`);
  }

  flipBit(name: string): void {
    this.objects.get(`${this.file(name).location}.data`)![500]! ^= 1;
  }

  /** Runs a pass at each replica. @returns the damaged objects that they found */
  async scrub(): Promise<number> {
    let found = 0;
    for (const { scrub } of this.replicas)
      for (let cursor: string | null = ''; cursor !== null;) {
        const slice = await scrub.verify(cursor, 300);
        [cursor, found] = [slice.next, found + slice.damaged];
      }
    await this.after();
    return found;
  }

  get uploaded(): string[] {
    return this.tables.archive.catalog.files.flatMap(({ name, location }) =>
      location ? name : [],
    );
  }

  get findings(): string[] {
    return [...tierFindings({ ...this.leader, tier: this.tier }, 'broker-a')].map(
      ({ code }) => code,
    );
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
  await forceMembership(log as unknown as LogStorage, {
    term: 2,
    members: [],
    removed: [],
    followsLoss: true,
  });
  f.local.delete('b.data');
  expect([...tierNotices(f.tier)]).toMatchObject([{ code: 's3-foreign-objects' }]);
  await f.after();
  expect([...tierNotices(f.tier)]).toEqual([]);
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

test('a large purge does not stop uploads, but many deletions that fail do', async () => {
  await f.addUploaded('a', 'b', 'c', 'd');
  await f.replace(['a', 'b', 'c', 'd'], null, 4);
  await f.add('e');
  expect([f.uploaded, f.findings]).toEqual([['e'], []]);
  const remove = jest.spyOn(f.bucket, 'remove').mockRejectedValue(new Error('denied'));
  await f.after(DAY_MS);
  await f.add('f');
  expect([f.uploaded, f.findings]).toEqual([['e'], ['s3-failing']]);
  remove.mockRestore();
  await f.after(HOUR_MS);
  await f.after(HOUR_MS);
  expect([f.uploaded, f.objects.size]).toEqual([['e', 'f'], 4]);
});

test('a master keeps obsolete objects that its absent slave still lists', async () => {
  f.pair.slaveId = 1;
  await f.addUploaded('a');
  await f.replace(['a'], null, 1);
  await f.after(7 * DAY_MS);
  expect(f.objects.size).toBe(2);
  Object.assign(f.pair, { lastIndex: 20, slaveIndex: 9 });
  await f.after();
  expect(f.objects.size).toBe(0);
});

test('obsolete objects are deleted by their age, also after a restart', async () => {
  await f.addUploaded('b', 'a');
  await f.replace(['b'], null, 1);
  await f.after(HOUR_MS);
  const { location } = f.file('a');
  await f.replace(['a'], null, 2);
  const rows = [...f.tables.rows()].sort((a, b) => a.key.localeCompare(b.key));
  f.tables = new Tables(new MemoryStateStore());
  f.tables.load(new Map(rows.map((row) => [row.key, row.encode()])));
  await f.after(23 * HOUR_MS);
  expect([...f.tables.archive.bucket.obsolete.keys()]).toEqual([location]);
});

test('idle passes visit neither the files nor the obsolete locations', async () => {
  await f.addUploaded('a', 'b');
  await f.replace(['a'], null, 1);
  await f.after();
  const { catalog, bucket } = f.tables.archive;
  const files = jest.fn(() => []);
  Object.defineProperty(catalog, 'files', { get: files });
  bucket.release(`${f.file('b').location}-later`, f.clock.wallMs());
  const sinceMs = jest.fn(() => Infinity);
  Object.defineProperty([...bucket.obsolete.values()][1], 'sinceMs', { get: sinceMs });
  await f.after(HOUR_MS);
  expect([files.mock.calls, sinceMs.mock.calls]).toEqual([[], []]);
});

describe('reads', () => {
  const read = (name: string) =>
    f.remote.read(f.file(name), 'data', 0, 1).then(String, ({ code }: MqError) => code);

  beforeEach(() => f.addUploaded('a', 'b'));

  test('of a hanging object leave slots for the others, and then fail at once', async () => {
    const respond = f.bucket.read.bind(f.bucket);
    const request = jest
      .spyOn(f.bucket, 'read')
      .mockImplementation((path, ...rest) =>
        path.includes('/a-1/a-') ? never() : respond(path, ...rest),
      );
    const reads = Array.from({ length: 20 }, () => read('a'));
    expect([await reads[4], await read('b')]).toEqual([UNAVAILABLE.code, 'b']);
    await f.clock.advance(5_000);
    expect(await Promise.all(reads)).toEqual(Array(20).fill(UNAVAILABLE.code));
    await f.after();
    expect([await read('a'), await read('b')]).toEqual([UNAVAILABLE.code, 'b']);
    expect([f.findings, f.recorded]).toEqual([['s3-failing'], []]);
    expect(f.leader.scrub.skip('')).toBe('0 a index 0 0');
    request.mockRestore();
    await f.after();
    await f.after();
    expect([f.findings, await read('a')]).toEqual([[], 'a']);
  });

  test('all fail at once during an outage, and recover without a reader', async () => {
    const request = jest.spyOn(f.bucket, 'read').mockImplementation(never);
    const reads = [read('a'), read('a'), read('a')];
    await f.clock.advance(6_000);
    expect(await Promise.all([...reads, read('b')])).toEqual(Array(4).fill(UNAVAILABLE.code));
    expect([f.findings, f.recorded, f.leader.scrub.skip('')]).toEqual([['s3-failing'], [], null]);
    request.mockRestore();
    await f.after();
    await f.after();
    expect([f.findings, await read('a'), await read('b')]).toEqual([[], 'a', 'b']);
  });

  test('recover from an outage while the access check hangs', async () => {
    const request = jest.spyOn(f.bucket, 'read').mockImplementation(never);
    const failed = read('a');
    await f.clock.advance(4_000);
    jest.spyOn(f.bucket, 'checkAccess').mockImplementation(never);
    f.leader.remote.writeFailed();
    await f.clock.advance(2_000);
    expect([await failed, await read('b')]).toEqual([UNAVAILABLE.code, UNAVAILABLE.code]);
    request.mockRestore();
    await f.clock.advance(8_000);
    expect(await read('b')).toBe('b');
  });
});

describe('the health of an object', () => {
  const useWrongEndpoint = ({ bucket }: { bucket: ArchiveBucket }) =>
    jest.spyOn(bucket, 'read').mockResolvedValue(null);
  const confirmLoss = () => f.leader.health.confirmLoss([f.file('a')]);

  beforeEach(() => f.addUploaded('a', 'b', 'c', 'd'));

  test('is verified by the scrub, in which each byte is read by one replica', async () => {
    const followers = [f.join(), f.join()];
    await f.after();
    const readBytes = () =>
      f.replicas.reduce((sum, { remote }) => sum + remote.counts.readBytes, 0);
    expect([await f.scrub(), readBytes()]).toEqual([0, 8_000]);
    expect(followers.some(({ scrub }) => scrub.sizeBytes() > 0)).toBe(true);
    for (const name of f.uploaded) f.flipBit(name);
    expect(await f.scrub()).toBe(4);
    expect(f.recorded.sort()).toEqual(['a.data', 'b.data', 'c.data', 'd.data']);
  });

  test('survives a restart, and is cleared only when the whole object is intact', async () => {
    f.flipBit('a');
    f.join().health.suspect(f.file('a'), 'data');
    await f.after();
    f.reload();
    await f.remote.read(f.file('a'), 'data', 0, 100);
    await f.after(DAY_MS);
    expect([f.findings, f.join().scrub.unrepaired()]).toEqual([['s3-object-missing'], 1]);
    await confirmLoss();
    f.flipBit('a');
    await expect(confirmLoss()).rejects.toThrow('intact at replica 0');
    await f.after(HOUR_MS);
    expect([f.findings, f.recorded]).toEqual([[], []]);
  });

  test('stays known to a follower until it has applied the record', async () => {
    const { health } = f.join();
    jest.spyOn(f.leader.health, 'serve').mockResolvedValue('damaged');
    f.flipBit('a');
    health.suspect(f.file('a'), 'data');
    for (const delayMs of [1, 2_000, 10_000]) {
      await f.clock.advance(delayMs);
      expect(health.damaged).toEqual([`${f.file('a').location}.data`]);
    }
  });

  test('stays known to a follower that restarts without a leader', async () => {
    const marks = new Set<string>();
    const { health } = f.join(undefined, marks);
    f.role.writable = false;
    f.flipBit('a');
    health.suspect(f.file('a'), 'data');
    health.close();
    expect(f.join(undefined, marks).health.suspectedFiles()).toEqual([f.file('a')]);
    f.role.writable = true;
    await f.after();
    expect([f.recorded, [...marks]]).toEqual([['a.data'], []]);
  });

  test('is not recorded after one wrong response', async () => {
    f.leader.health.suspect(f.file('a'), 'data');
    await f.after();
    expect([f.findings, f.recorded]).toEqual([[], []]);
  });

  test('is verified again before a local copy is deleted', async () => {
    expect(await f.leader.health.verifyData(f.file('a'))).toBe(true);
    f.flipBit('a');
    expect(await f.leader.health.verifyData(f.file('a'))).toBe(false);
    await f.after();
    expect(f.recorded).toEqual(['a.data']);
  });

  test('replaces nothing at a follower whose catalog is older than its replacement', async () => {
    const follower = f.join();
    const file = f.file('a');
    expect(await follower.health.verifyData(file)).toBe(true);
    f.tables.archive.bucket.release(file.location, f.clock.wallMs());
    expect(await follower.health.verifyData(file)).toBe(false);
  });

  test.each(['s3://one/mq', ''])(
    'is restored by an upload to a new location, with archiveBucket "%s"',
    async (archiveBucket) => {
      f.settings.archiveBucket = archiveBucket;
      const a = f.file('a');
      const b = f.file('b');
      f.flipBit('a');
      f.objects.delete(`${b.location}.index`);
      await expect(f.remote.read(b, 'index', 0, 1)).rejects.toThrow(ObjectMissing);
      await f.scrub();
      await f.after(2 * DAY_MS);
      expect([f.recorded, f.objects.has(`${a.location}.data`)]).toEqual([['a.data'], true]);
      f.write('a', 0);
      await f.after();
      await f.after(DAY_MS);
      expect([f.findings, f.objects.has(`${a.location}.data`)]).toEqual([[], false]);
      expect([await f.scrub(), f.objects.size]).toEqual([0, 8]);
    },
  );

  test.each([
    ['the leader', 3, 0],
    ['a follower', 3, 1],
    ['a single broker', 1, 0],
  ])('is not changed by a wrong endpoint of %s', async (_, count, id) => {
    while (f.replicas.length < count) f.join();
    const { health, remote } = f.replicas[id]!;
    const request = useWrongEndpoint(f.replicas[id]!);
    await expect(remote.read(f.file('a'), 'data', 0, 1)).rejects.toMatchObject(UNAVAILABLE);
    await f.after(HOUR_MS);
    expect([f.recorded, health.doubt]).toEqual([[], expect.stringContaining('endpoint')]);
    await expect(confirmLoss()).rejects.toThrow('no message is given up');
    request.mockRestore();
    for (let i = 0; i < 3; i++) await f.after();
    expect([health.damaged, health.doubt]).toEqual([[], null]);
  });

  test('lets no intact block be given up through a wrong endpoint, or during an outage', async () => {
    const follower = f.join();
    f.flipBit('a');
    await f.scrub();
    const request = useWrongEndpoint(f.leader);
    await expect(confirmLoss()).rejects.toThrow('missing at replica 0, damaged at replica 1');
    request.mockRestore();
    jest.spyOn(follower.bucket, 'read').mockRejectedValue(new Error('503'));
    await expect(confirmLoss()).rejects.toThrow('unknown at replica 1');
  });

  test('of all objects is recorded by a single broker that finds the marker of its folder', async () => {
    f.objects.clear();
    await f.scrub();
    expect(f.recorded.length).toBe(8);
  });

  test('in an empty bucket is recorded by a single broker once the operator confirms it', async () => {
    f.objects.clear();
    f.markers.clear();
    await f.scrub();
    await f.add('e');
    expect([f.recorded, f.objects.size]).toEqual([[], 0]);
    f.markers.set('s3://one/mq/a-1/folder-marker', Buffer.from('x'));
    await f.after();
    expect([f.recorded.length, f.uploaded.at(-1)]).toEqual([8, 'e']);
    await confirmLoss();
  });
});
