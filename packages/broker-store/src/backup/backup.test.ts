import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import {
  crc32,
  FORMAT_VERSION_MIN,
  defaultsOf,
  nodeDisk,
  silentLogger,
  systemClock,
} from '@raftmq/base';
import { filesBelow } from '@raftmq/base/testing';
import { FileHardStateStore, type Entry } from '@raftmq/raft';
import { validMarks } from '../commitlog/segment-head.js';
import { commitLogSettings } from '../commitlog/settings.js';
import { sharedBackupIndex } from '../identity.js';
import { InstallInbox } from '../install/install-inbox.js';
import { encodeEnd, encodeHead, encodeRows } from '../install/state-blocks.js';
import { MemoryKvEngine } from '../kv/memory-engine.js';
import { KvStateStore } from '../state-store/kv-state-store.js';
import { makeEntries, makeEntriesBehind } from '../testing/entries.js';
import { diskBackupStore, type BackupStore } from './backup-store.js';
import { checkBackup } from './check-backup.js';
import { generationAt, listGenerations, type BackupManifest } from './manifest.js';
import { restoreBackup, type RestoreOptions } from './restore-backup.js';
import { readRestoredBackupId } from './restored.js';
import { expireGenerations } from './retention.js';
import { takeBackup, type CopiedReplica, type TakeBackupOptions } from './take-backup.js';

const SEGMENT_BYTES = 64 * 1024;
const ME = { cluster: 'c', group: 'g', nodeId: 2 };
const HOUR_MS = 3_600_000;
const store = diskBackupStore(nodeDisk);

let root: string;
let directory: string;
let nowMs: number;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'raftmq-backup-'));
  directory = join(root, 'backup');
  nowMs = Date.UTC(2026, 0, 31);
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const varint = (n: number): number[] =>
  n < 128 ? [n] : [128 + (n % 128), ...varint(Math.floor(n / 128))];

function fileRow(name: string, number: number, location: string): { key: Buffer; value: Buffer } {
  const parts = [`${name}.data`, `${name}.index`].flatMap((text) => [
    text.length,
    crc32(Buffer.from(text)),
  ]);
  const fields = [
    10 * number,
    10 * number + 10,
    0,
    0,
    ...parts,
    0,
    location.length,
    ...Buffer.from(location),
    // Neither object is damaged.
    ...[0, 0],
  ];
  const value = Buffer.from([1, name.length, ...Buffer.from(name), ...fields].flatMap(varint));
  return { key: Buffer.from(`r/archive-file/${name}`), value };
}

/** A replica whose log begins behind `gone` entries. */
class FakeReplica implements CopiedReplica {
  log: Entry[];
  gone = 0;
  secret = 1;
  /** The positions of the divergences. */
  restoredAt: number[] = [];
  /** Reads that still work. */
  readsLeft = Infinity;
  readonly askedAfter: number[] = [];
  /** The names of the listed archive files. Each covers ten positions, and contains its own name. */
  archive: string[] = [];
  readonly copiedParts: string[] = [];

  constructor(log: Entry[]) {
    this.log = log;
  }

  async *state(): AsyncGenerator<Buffer> {
    const last = this.log.at(-1)!;
    const before = this.log[this.gone - 1];
    const at = ({ term, storeTimestampMs }: Entry) => ({ term, storeTimestampMs });
    const endPosition = this.log[this.gone]!.position;
    const base =
      before === undefined
        ? { index: 0, term: 0, endPosition: 0, storeTimestampMs: 0, membership: null }
        : { index: before.index, endPosition, ...at(before), membership: null };
    yield encodeHead({ appliedIndex: last.index, at: at(last), base });
    const divergences = [
      1,
      0,
      this.restoredAt.length,
      ...this.restoredAt.flatMap((n) => [n, n, 0]),
    ];
    yield encodeRows([
      { key: Buffer.from('r/shared/divergences'), value: Buffer.from(divergences.flatMap(varint)) },
      {
        key: Buffer.from('r/shared/values'),
        value: Buffer.of(FORMAT_VERSION_MIN, ...varint(last.index), 1, this.secret),
      },
      { key: Buffer.from('r/topic/T'), value: Buffer.from(`as of ${last.index}`) },
      ...this.archive.map((name, i) => fileRow(name, i, `s3://bucket/old/folder/${name}`)),
    ]);
    yield encodeEnd(3 + this.archive.length);
  }

  async archived(name: string, part: string, at: number): Promise<Buffer | null> {
    if (!this.archive.includes(name)) return null;
    if (at === 0) this.copiedParts.push(`${name}.${part}`);
    return Buffer.from(`${name}.${part}`).subarray(at, at + 4);
  }

  async entries(afterIndex: number, afterTerm: number): Promise<Buffer | null> {
    this.askedAfter.push(afterIndex);
    if (this.readsLeft-- <= 0) throw new Error('the connection broke');
    const known = afterIndex === 0 ? 0 : this.log[afterIndex - 1]?.term;
    if (known !== afterTerm || afterIndex < this.gone) return null;
    return Buffer.concat(this.log.slice(afterIndex, afterIndex + 300).map(({ frame }) => frame));
  }
}

/** Each run starts an hour after the previous run. */
const backup = (
  from: FakeReplica,
  more: Partial<TakeBackupOptions> = {},
): Promise<BackupManifest> =>
  takeBackup({
    store,
    directory,
    from,
    clock: { wallMs: () => nowMs },
    about: { ...ME, raftmqVersion: '1', generation: generationAt((nowMs += HOUR_MS)) },
    committedIndex: from.log.length,
    segmentSizeBytes: SEGMENT_BYTES / 2,
    progress: () => undefined,
    ...more,
  });

const expire = (keep: number, keepForMs = 0, at = store): Promise<readonly string[]> =>
  expireGenerations(at, directory, { keep, keepForMs }, nowMs);

const files = (): string[] => filesBelow(directory).filter((name) => name !== 'commitlog');

async function newest(): Promise<BackupManifest | null> {
  const generation = (await listGenerations(store, directory)).at(-1);
  if (generation?.error) throw generation.error;
  return generation?.manifest ?? null;
}

const restore = async (...names: string[]): Promise<void> => restoreFrom((await newest())!, names);

async function restoreFrom(
  manifest: BackupManifest,
  names: readonly string[],
  more: Partial<RestoreOptions> = {},
): Promise<void> {
  await restoreBackup({
    disk: nodeDisk,
    store,
    directory,
    manifest,
    logger: silentLogger,
    segments: await checkBackup(store, directory, manifest),
    segmentSizeBytes: 2 * SEGMENT_BYTES,
    dataDirectories: names.map((name) => join(root, name)),
    archiveBucket: null,
    openBucket: () => Promise.reject(new Error('the bucket does not respond')),
    progress: () => undefined,
    ...more,
  });
}

/** What the first start of a replica finds. */
async function opened(name: string) {
  const dataDir = join(root, name);
  const inbox = await InstallInbox.open({
    disk: nodeDisk,
    directory: `${dataDir}/install`,
    logger: silentLogger,
  });
  const log = await inbox.openLog({
    disk: nodeDisk,
    clock: systemClock,
    logger: silentLogger,
    directory: `${dataDir}/commitlog`,
    config: { ...defaultsOf(commitLogSettings), segmentSizeBytes: SEGMENT_BYTES },
  });
  const states = new KvStateStore(new MemoryKvEngine());
  await inbox.install(log, states);
  await inbox.close();
  const votes = new FileHardStateStore({
    disk: nodeDisk,
    directory: `${dataDir}/raft`,
    logger: silentLogger,
  });
  const { term } = await votes.load();
  await votes.close();
  const frames = log.read(log.firstIndex, log.lastIndex, Infinity).map(({ frame }) => frame);
  await log.close();
  return { frames, term, state: await states.load(), firstIndex: log.firstIndex };
}

const grow = (replica: FakeReplica, count: number, term = 1): void => {
  replica.log = [...replica.log, ...makeEntriesBehind(replica.log.at(-1)!, { count, term })];
};

test('a replica restored from a backup has the log and the state as of the backup', async () => {
  const replica = new FakeReplica(makeEntries({ count: 2_000 }));
  grow(replica, 10, 3);
  await backup(replica);
  await restore('a', 'b');
  for (const name of ['a', 'b']) {
    const { frames, term, state } = await opened(name);
    expect(Buffer.concat(frames).equals(Buffer.concat(replica.log.map(({ frame }) => frame)))).toBe(
      true,
    );
    expect(term).toBe(3);
    expect(state.appliedIndex).toBe(2_010);
    expect(state.rows.get('topic/T')!.toString()).toBe('as of 2010');
  }
  const [a, b] = await Promise.all(
    ['a', 'b'].map((name) => readRestoredBackupId(nodeDisk, join(root, name), ME)),
  );
  expect(sharedBackupIndex(`0123/${a}`, `4567/${b}`)).toBe(2_010);
  expect(sharedBackupIndex(`0123/${a}`, '4567')).toBe(0);
  expect(sharedBackupIndex('0123', '4567')).toBe(0);
  const other = { ...ME, group: 'h' };
  await expect(readRestoredBackupId(nodeDisk, join(root, 'a'), other)).rejects.toThrow(/group "g"/);
});

test('an interrupted backup is incomplete, and resumes where it stopped', async () => {
  const replica = new FakeReplica(makeEntries({ count: 2_000 }));
  replica.readsLeft = 3;
  await expect(backup(replica)).rejects.toThrow('the connection broke');
  expect(await newest()).toBeNull();
  replica.readsLeft = Infinity;
  replica.askedAfter.length = 0;
  expect((await backup(replica)).index).toBe(2_000);
  expect(replica.askedAfter[0]).toBe(900);
  await restore('a');
  expect((await opened('a')).frames.length).toBe(2_000);
});

test('a later backup is incremental, and the earlier one stays valid until it completes', async () => {
  const replica = new FakeReplica(makeEntries({ count: 1_000 }));
  await backup(replica);
  grow(replica, 1_000);
  replica.askedAfter.length = 0;
  replica.readsLeft = 2;
  await expect(backup(replica)).rejects.toThrow('the connection broke');
  expect(replica.askedAfter[0]).toBe(1_000);
  await restore('a');
  const { frames, state } = await opened('a');
  expect([frames.length, state.appliedIndex]).toEqual([1_000, 1_000]);

  // The group has deleted old files meanwhile: so does the backup.
  replica.readsLeft = Infinity;
  replica.gone = 1_500;
  await backup(replica);
  await restore('b');
  const later = await opened('b');
  expect(later.state.appliedIndex).toBe(2_000);
  expect(later.firstIndex).toBeGreaterThan(1);
  expect(later.firstIndex).toBeLessThanOrEqual(1_501);
});

test('a complete backup is not replaced by one of another history', async () => {
  const replica = new FakeReplica(makeEntries({ count: 1_000 }));
  await backup(replica);
  replica.log = makeEntries({ count: 1_200, term: 2 });
  await expect(backup(replica)).rejects.toThrow(/into an empty folder/);
  replica.log = makeEntries({ count: 10 });
  await expect(backup(replica)).rejects.toThrow(/into an empty folder/);
  expect((await newest())!.index).toBe(1_000);
  await restore('a');
});

test('another history is also refused if its log starts after the last generation', async () => {
  const replica = new FakeReplica(makeEntries({ count: 10 }));
  const { endPosition } = await backup(replica);
  const before = files();
  grow(replica, 20);
  replica.gone = 20;
  for (const change of [{ secret: 2 }, { secret: 1, restoredAt: [endPosition - 1] }])
    await expect(backup(Object.assign(replica, change))).rejects.toThrow(/into an empty folder/);
  expect(files()).toEqual(before);
  replica.restoredAt = [endPosition];
  await backup(replica);
  grow(replica, 20);
  replica.gone = 40;
  expect((await backup(replica)).index).toBe(50);
});

describe('damage is found before anything is written', () => {
  const parts = ['manifest-', 'state-', 'commitlog/00000000000000000000'];
  test.each([...parts, 'the last file', 'a missing file', 'a missing first file'])(
    '%s',
    async (name) => {
      await backup(new FakeReplica(makeEntries({ count: 2_000 })));
      const segments = readdirSync(`${directory}/commitlog`);
      expect(segments.length).toBeGreaterThan(3);
      const path = (number: number): string => `${directory}/commitlog/${segments.at(number)!}`;
      if (name === 'a missing file') rmSync(path(1));
      else if (name === 'a missing first file') rmSync(path(0));
      else {
        const damaged =
          name === 'the last file'
            ? path(-1)
            : `${directory}/${files().find((one) => one.startsWith(name))!}`;
        const bytes = readFileSync(damaged);
        const at = bytes.length - 40;
        bytes[at] = bytes[at]! ^ 1;
        writeFileSync(damaged, bytes);
      }
      await expect(restore('a')).rejects.toMatchObject({ code: 'BACKUP_DAMAGED' });
      expect(existsSync(join(root, 'a'))).toBe(false);
    },
  );
});

test('a restore needs empty directories, and one that was interrupted is done again', async () => {
  await backup(new FakeReplica(makeEntries({ count: 2_000 })));
  await restore('a');
  await expect(restore('a')).rejects.toThrow(/is not empty/);
  writeFileSync(join(root, 'a', 'restoring'), '');
  await expect(readRestoredBackupId(nodeDisk, join(root, 'a'), ME)).rejects.toThrow(/run the same/);
  await restore('a');
  expect((await opened('a')).frames.length).toBe(2_000);
});

describe('archive files', () => {
  let replica: FakeReplica;
  beforeEach(() => {
    replica = new FakeReplica(makeEntries({ count: 20 }));
    replica.archive = ['a', 'b'];
  });
  const copies = (): string[] => readdirSync(`${directory}/archive`);

  async function expectRestored(manifest: BackupManifest, names: string): Promise<void> {
    await restoreFrom(manifest, [manifest.generation]);
    const archive = join(root, manifest.generation, 'archive');
    const parts = [...names].flatMap((name) => [`${name}.data`, `${name}.index`]);
    expect(readdirSync(archive)).toEqual(parts);
    expect(parts.map((part) => readFileSync(join(archive, part), 'utf8'))).toEqual(parts);
  }

  test('are copied once, and deleted with the last generation that needs them', async () => {
    const first = await backup(replica);
    replica.archive = ['b', 'c'];
    const second = await backup(replica);
    expect(replica.copiedParts).toHaveLength(6);
    await expectRestored(first, 'ab');
    nowMs += 25 * HOUR_MS;
    await expire(1);
    expect(copies()).toHaveLength(4);
    await expectRestored(second, 'bc');
  });

  test('a restore to the disk does not refer to the bucket of the original', async () => {
    await backup(replica);
    await restore('a');
    const { state, firstIndex, frames } = await opened('a');
    expect(state.rows.get('archive-file/b')).toEqual(fileRow('b', 1, '').value);
    // No replica can derive the original locations from the log.
    expect([firstIndex, frames]).toEqual([2, replica.log.slice(1).map(({ frame }) => frame)]);
  });

  test.each([
    ['s3://bucket/old', 'old', ['a.index', 'b.data', 'b.index']],
    ['s3://bucket/new', 'new', ['a.data', 'a.index', 'b.data', 'b.index']],
  ])('a restore to "%s" needs no disk for data in S3', async (archiveBucket, prefix, uploads) => {
    const pathOf = (object: string): string => join(root, object.slice('s3://'.length));
    const written: string[] = [];
    const bucket: Awaited<ReturnType<RestoreOptions['openBucket']>> = {
      read: async (object) => (existsSync(pathOf(object)) ? readFileSync(pathOf(object)) : null),
      write: (object, chunks) => (written.push(object), store.write(pathOf(object), chunks)),
    };
    await store.write(pathOf('s3://bucket/old/folder/a.data'), [Buffer.from('a.data')]);
    await store.write(pathOf('s3://bucket/old/folder/b.data'), [Buffer.from('x.data')]);
    const manifest = await backup(replica);
    await expect(restoreFrom(manifest, ['a'], { archiveBucket })).rejects.toThrow(
      /does not respond.*--archive-bucket none/,
    );
    const openBucket = async () => bucket;
    await expect(restoreFrom(manifest, ['a'], { archiveBucket: '', openBucket })).rejects.toThrow(
      'only --archive-bucket allows an upload',
    );
    expect(written).toEqual([]);
    await restoreFrom(manifest, ['a'], { archiveBucket, openBucket });
    if (prefix === 'old')
      await restoreFrom(manifest, ['intact'], { archiveBucket: '', openBucket });

    const folder = `s3://bucket/${prefix}/folder`;
    expect(written).toEqual(uploads.map((name) => `${folder}/${name}`));
    expect(readFileSync(pathOf(`${folder}/b.data`), 'utf8')).toBe('b.data');
    expect(readdirSync(join(root, 'a/archive'))).toEqual(['a.index', 'b.index']);
    const { rows } = (await opened('a')).state;
    expect(rows.get('archive-file/b')).toEqual(fileRow('b', 1, `${folder}/b`).value);
    await restore('b');
    const idOf = (name: string) => readRestoredBackupId(nodeDisk, join(root, name), ME);
    expect(await idOf('a')).not.toBe(await idOf('b'));
  });

  test('a failed read of the backup is not blamed on the bucket', async () => {
    const openBucket: RestoreOptions['openBucket'] = async () => ({
      read: async () => null,
      write: (_, chunks) => store.write(join(root, 'object'), chunks),
    });
    const manifest = await backup(replica);
    const more = { archiveBucket: 's3://bucket/old', openBucket, store: { ...store } };
    more.store.open = async (path) => (path.includes('.data') ? null : store.open(path));
    await expect(restoreFrom(manifest, ['a'], more)).rejects.toMatchObject({
      code: 'BACKUP_DAMAGED',
    });
  });

  test('the restored segments have intact heads', async () => {
    await restoreFrom(await backup(replica), ['a']);
    const [name] = readdirSync(join(root, 'a/commitlog'));
    expect(validMarks(readFileSync(join(root, 'a/commitlog', name!)))).toHaveLength(2);
  });

  test('a file that is replaced during the backup leads to a new snapshot', async () => {
    const progress = (): void => {
      if (replica.copiedParts.includes('b.data')) replica.archive = ['a', 'c'];
    };
    await expectRestored(await backup(replica, { progress }), 'ac');
    expect(replica.copiedParts).toHaveLength(6);
  });

  test.each<[string, Partial<FakeReplica>]>([
    ['a file stays missing', { archived: async () => null }],
    ['a file is truncated', { archived: async () => Buffer.alloc(0) }],
    ['a file is damaged', { archived: async () => Buffer.from('x') }],
    ['the log is deleted', { entries: async () => null }],
    ['the log starts after the archive ends', { gone: 10 }],
  ])('the backup fails if %s', async (_, fault) => {
    await expect(backup(Object.assign(replica, fault))).rejects.toMatchObject({
      code: 'HA_NOT_AVAILABLE',
    });
    expect(await newest()).toBeNull();
    expect(files().filter((name) => name.startsWith('archive/'))).toEqual([]);
  });

  test.each(['missing', 'damaged'])('a %s copy is found, and can be replaced', async (why) => {
    await backup(replica);
    const path = `${directory}/archive/${copies()[0]!}`;
    if (why === 'missing') rmSync(path);
    else writeFileSync(path, 'x.data');
    await expect(restore('a')).rejects.toThrow(path);
    await backup(replica, { isFull: why === 'damaged' });
    await expectRestored(await backup(replica), 'ab');
  });
});

describe('a backup that was changed together with its checksums', () => {
  let manifest: BackupManifest;
  beforeEach(async () => {
    const replica = new FakeReplica(makeEntries({ count: 1_000 }));
    replica.archive = ['a', 'b'];
    manifest = await backup(replica);
  });

  function forge(contents: object): void {
    const checksum = crc32(Buffer.from(JSON.stringify(contents)))
      .toString(16)
      .padStart(8, '0');
    writeFileSync(
      `${directory}/manifest-${manifest.generation}.json`,
      JSON.stringify({ ...contents, checksum }),
    );
  }

  async function expectRefused(what: string): Promise<void> {
    const error = await restore('a').catch((error: unknown) => error);
    expect([what, error]).toMatchObject([what, { code: 'BACKUP_DAMAGED' }]);
    expect(readdirSync(root)).toEqual(['backup']);
  }

  /** Yields copies of a JSON value in which one part is replaced, each with the path to that part. */
  function* variants(json: unknown, replacement: unknown): Iterable<[string, unknown]> {
    yield ['', replacement];
    if (typeof json !== 'object' || json === null) return;
    for (const [key, member] of Object.entries(json))
      for (const [path, changed] of variants(member, replacement))
        yield [
          `/${key}${path}`,
          Object.assign(Array.isArray(json) ? [] : {}, json, { [key]: changed }),
        ];
  }

  test.each(['../a', '/a', 'a/../../b', 'a\n', -1, 0.5, 2 ** 53, null, {}])(
    'is refused with %j in any field of the manifest, and nothing is written',
    async (value) => {
      for (const [path, changed] of variants(manifest, value)) {
        // Another version is refused as unsupported.
        if (path === '' || path === '/formatVersion') continue;
        forge(changed as object);
        await expectRefused(path);
      }
      forge(manifest);
      await restore('a');
    },
  );

  test('is refused if valid fields contradict each other or the state', async () => {
    const { archive, segments } = manifest;
    const moved = archive.map((file) => ({ ...file, location: `s3://other/folder/${file.name}` }));
    for (const [what, change] of Object.entries<Partial<BackupManifest>>({
      'another location': { archive: moved },
      'a repeated file': { archive: [archive[0]!, ...archive] },
      'a missing file': { archive: archive.slice(1) },
      'a gap in the log': { segments: segments.toSpliced(1, 1) },
      'a repeated segment': { segments: [segments[0]!, ...segments] },
      'another generation': { generation: generationAt(0) },
    })) {
      forge({ ...manifest, ...change });
      await expectRefused(what);
    }
  });

  test('is refused if its state is invalid', async () => {
    const path = `${directory}/state-${manifest.generation}`;
    const original = readFileSync(path);
    const head = original.subarray(0, original.readUInt32BE(0));
    const withRow = (row: { key: Buffer; value: Buffer }) => [
      head,
      encodeRows([row]),
      encodeEnd(1),
    ];
    const { key } = fileRow('a', 0, '');
    for (const [what, blocks] of Object.entries({
      'a path as a name': withRow(fileRow('../a', 0, '')),
      'a path as a location': withRow(fileRow('a', 0, 's3://bucket/../other/a')),
      'a text after the end': withRow({ key, value: Buffer.from([1, ...varint(2 ** 40)]) }),
      'an endless number': withRow({ key, value: Buffer.alloc(100_000, 0xff) }),
      'no end': [original.subarray(0, -encodeEnd(0).length)],
      'two heads': [head, original],
    })) {
      const state = Buffer.concat(blocks);
      writeFileSync(path, state);
      const archive = what.startsWith('a') ? [] : manifest.archive;
      forge({
        ...manifest,
        archive,
        stateSha256: createHash('sha256').update(state).digest('hex'),
      });
      await expectRefused(what);
    }
  });

  test('is not taken from a server that lists a path as an archive file', async () => {
    const before = files();
    const replica = Object.assign(new FakeReplica(makeEntries({ count: 1_000 })), {
      archive: ['../a'],
    });
    await expect(backup(replica)).rejects.toThrow('not the name of an archive file');
    expect(files()).toEqual(before);
  });
});

describe('generations', () => {
  let restores = 0;

  /** Restores every listed generation, compares its log with the replica's, and returns its index. */
  async function restorable({ log }: FakeReplica): Promise<number[]> {
    const indexes = [];
    for (const { manifest } of await listGenerations(store, directory)) {
      const name = `restored-${restores++}`;
      await restoreFrom(manifest!, [name]);
      const { frames, firstIndex, state } = await opened(name);
      const wanted = log.slice(firstIndex - 1, manifest!.index).map(({ frame }) => frame);
      expect(Buffer.concat(frames).equals(Buffer.concat(wanted))).toBe(true);
      indexes.push(state.appliedIndex);
    }
    return indexes;
  }

  /** Backs up after 500, 1000, ... entries. */
  async function backedUp(count: number): Promise<FakeReplica> {
    const replica = new FakeReplica(makeEntries({ count: 500 }));
    for (let i = 0; i < count; i++) {
      if (i > 0) grow(replica, 500, i);
      await backup(replica);
    }
    return replica;
  }

  /** A store that fails from its nth change on, as if the process were killed. */
  function failingAfter(changes: number): BackupStore {
    const step = (): void => {
      if (changes-- <= 0) throw new Error('killed');
    };
    return {
      ...store,
      write: async (path, chunks) => (step(), store.write(path, chunks)),
      remove: async (path) => (step(), store.remove(path)),
    };
  }

  test('share their log, and retention deletes only what no kept generation needs', async () => {
    const replica = await backedUp(3);
    const { segments } = (await newest())!;
    expect(readdirSync(`${directory}/commitlog`)).toEqual(segments.map(({ name }) => name));
    replica.gone = 1_000;
    const last = await backup(replica);
    expect(await restorable(replica)).toEqual([500, 1_000, 1_500, 1_500]);
    writeFileSync(`${directory}/notes.txt`, '');

    expect(await expire(5)).toEqual([]);
    expect(await expire(1, 2.5 * HOUR_MS)).toEqual(['20260131T010000.000Z']);
    expect(await expire(2)).toEqual(['20260131T020000.000Z']);
    expect(await restorable(replica)).toEqual([1_500, 1_500]);
    await expire(1);
    expect(last.segments.length).toBeLessThan(segments.length);
    expect(files()).toEqual([
      ...last.segments.map(({ name }) => `commitlog/${name}`),
      `manifest-${last.generation}.json`,
      'notes.txt',
      `state-${last.generation}`,
    ]);
    expect(await restorable(replica)).toEqual([1_500]);
  });

  test('a run that is killed at any step leaves only complete generations', async () => {
    for (let changes = 0, isDone = false; !isDone; changes++) {
      rmSync(directory, { recursive: true, force: true });
      const replica = await backedUp(1);
      grow(replica, 700);
      replica.gone = 500;
      const failing = failingAfter(changes);
      isDone = await backup(replica, { store: failing })
        .then(() => expire(1, 0, failing))
        .then(
          () => true,
          () => false,
        );
      expect([[500], [500, 1_200], [1_200]]).toContainEqual(await restorable(replica));

      // A day later, nothing of the killed run is left over.
      nowMs += 25 * HOUR_MS;
      const { segments } = await backup(replica);
      await expire(1);
      expect(files()).toHaveLength(segments.length + 2);
      expect(await restorable(replica)).toEqual([1_200]);
    }
  });

  test('a backup that is older than the retained log is followed by a full one', async () => {
    const replica = await backedUp(1);
    grow(replica, 1_000);
    replica.gone = 900;
    await backup(replica);
    expect(await restorable(replica)).toEqual([500, 1_500]);
  });

  test.each(['missing', 'damaged', 'full'])(
    'a new generation avoids a shared file: %s',
    async (why) => {
      const replica = await backedUp(2);
      const { segments } = (await newest())!;
      const path = `${directory}/commitlog/${segments.at(why === 'damaged' ? -1 : 0)!.name}`;
      if (why === 'missing') rmSync(path);
      else writeFileSync(path, readFileSync(path).fill(7, 13_000, 13_010));
      await backup(replica, { isFull: why === 'full' });
      await expire(1);
      expect(await restorable(replica)).toEqual([1_000]);
    },
  );

  test('a damaged manifest does not take the place of a good generation', async () => {
    const replica = await backedUp(2);
    writeFileSync(`${directory}/manifest-${(await newest())!.generation}.json`, '{');
    await backup(replica);
    const before = files();
    nowMs += 25 * HOUR_MS;
    expect(await expire(2)).toEqual([]);
    expect(files()).toEqual(before);
    expect(await expire(1)).toHaveLength(2);
    expect(await restorable(replica)).toEqual([1_000]);
  });

  test('a clock that went back does not make retention delete the newest generation', async () => {
    const replica = await backedUp(1);
    grow(replica, 100);
    nowMs -= 100 * HOUR_MS;
    await backup(replica);
    await expire(1);
    expect(await restorable(replica)).toEqual([600]);
  });

  function writeFormat1Manifest(): void {
    const manifest = { formatVersion: 1, ...ME, raftmqVersion: '0.0.1' };
    const checksum = crc32(Buffer.from(JSON.stringify(manifest)))
      .toString(16)
      .padStart(8, '0');
    mkdirSync(directory, { recursive: true });
    writeFileSync(`${directory}/manifest.json`, JSON.stringify({ ...manifest, checksum }));
  }

  test('a backup of format 1 is refused, and is not continued', async () => {
    writeFormat1Manifest();
    const refusal =
      'has format 1, and this program reads only format 4: restore it with RaftMQ 0.0.1';
    await expect(listGenerations(store, directory)).rejects.toThrow(refusal);
    await expect(backup(new FakeReplica(makeEntries({ count: 9 })))).rejects.toThrow(refusal);
    expect(readdirSync(directory)).toEqual(['manifest.json']);
  });
});
