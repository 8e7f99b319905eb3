import { expect, test } from '@jest/globals';
import { crc32, defaultsOf, silentLogger } from '@raftmq/base';
import {
  type InstallGuard,
  MissingBlock,
  type ReadCopy,
  type ArchiveFileInfo,
  type ArchivePart,
  type PositionRange,
} from '@raftmq/broker-store';
import { ENTRY_HEADER_SIZE_BYTES, entryType } from '@raftmq/raft';
import { brokerSettings } from '../config/settings.js';
import { encodeCommand } from '../state/commands/index.js';
import { ArchiveTable } from '../state/tables/archive-table.js';
import { ManualClock } from '../testing/single-node.js';
import { archiveFindings, keptNotices } from './archive-findings.js';
import { ArchiveSync } from './archive-sync.js';
import { type ArchiveSyncOptions, type PartRequest, type VerifiedLog } from './fetch/options.js';

const CONTENT = Buffer.alloc(1_000);

function fileOf(
  name: string,
  fromPosition: number,
  endPosition: number,
  location = '',
): ArchiveFileInfo {
  const part = { sizeBytes: CONTENT.length, checksum: crc32(CONTENT) };
  const rest = { fromMs: 0, throughMs: 0, data: part, index: part, hasLoss: false };
  return { name, fromPosition, endPosition, location, ...rest };
}

async function hasBlock(copies: readonly ReadCopy[]): Promise<boolean> {
  for (const read of copies) if ((await read(0, CONTENT.length)).length > 0) return true;
  return false;
}

class FakeArchive {
  /** By `NAME.PART`, in the order of arrival. */
  readonly parts = new Map<string, ArchiveFileInfo>();
  readonly damaged = new Set<string>();
  readRemote: (() => Promise<Buffer>) | null = null;
  content = CONTENT;
  /** The number of times that a part was looked up. */
  visits = 0;
  local = () => {
    this.visits += this.parts.size;
    return [...new Set(this.parts.values())].map((info) => ({ name: info.name, info }));
  };
  holds = (name: string, part: string) =>
    ++this.visits > 0 && this.parts.has(`${name}.${part}`) && !this.damaged.has(name);
  isDamaged = (name: string) => this.damaged.has(name);
  markDamaged = (name: string) => this.damaged.add(name);
  readPart = async (_: string, _part: string, at: number, size: number) =>
    this.content.subarray(at, at + size);
  verifyData = async ({ name }: ArchiveFileInfo) => {
    if (!this.content.equals(CONTENT)) this.markDamaged(name);
    return this.holds(name, 'data');
  };
  dataRange = async (name: string) => this.parts.get(`${name}.data`) ?? null;
  sourcesOf = () => this.local().map(({ info }) => info);

  /** A file has one block. */
  repair = {
    localCopies: async () => [],
    assemble: async (file: ArchiveFileInfo, part: ArchivePart, copies: readonly ReadCopy[]) => {
      if (!(await hasBlock(copies))) throw new MissingBlock(0);
      this.#store(file, part);
    },
    findDamage: async (_: unknown, copies: readonly ReadCopy[], within: readonly unknown[]) =>
      within.length === 0 || (await hasBlock(copies)) ? [] : [{ at: 0, sizeBytes: CONTENT.length }],
    lostRecords: async () => ({ runs: [], isComplete: this.hasOtherSources }),
  };
  hasOtherSources = false;
  unindexed = () => [];
  /** The parts that a power loss would leave. */
  durableParts: string[] = [];
  syncRemovals = async () => void (this.durableParts = [...this.parts.keys()]);

  get version() {
    return [...this.parts.keys(), '', ...this.damaged].join();
  }

  add(file: ArchiveFileInfo): ArchiveFileInfo {
    for (const part of ['index', 'data']) this.parts.set(`${file.name}.${part}`, file);
    return file;
  }

  async receive(file: ArchiveFileInfo, part: ArchivePart, chunks: AsyncIterable<Buffer>) {
    let sizeBytes = 0;
    for await (const chunk of chunks) sizeBytes += chunk.length;
    if (sizeBytes < CONTENT.length) throw new Error('wrong size');
    this.#store(file, part);
  }

  #store(file: ArchiveFileInfo, part: ArchivePart) {
    this.damaged.delete(file.name);
    this.parts.set(`${file.name}.${part}`, file);
  }

  async remove(name: string, only?: ArchivePart) {
    for (const part of only ? [only] : ['index', 'data']) this.parts.delete(`${name}.${part}`);
  }
}

/** Entries have one byte, and segments have 100. */
class FakeLog {
  firstPosition = 0;
  endPosition = 1_000;
  lastIndex = 1_000;
  storedAtMs = 0;
  damage: PositionRange[] = [];
  isIncomplete = false;
  segmentsIn = (from: number) => [{ end: from - (from % 100) + 100, isActive: false }];
  activeSegment = { start: 900, sizeBytes: 100, firstStoreTimestampMs: Infinity };
  termAt = (index: number) => (expect(index + 1).toBeGreaterThanOrEqual(this.firstIndex), 1);
  roll = async () => Object.assign(this.activeSegment, { start: 1_000, sizeBytes: 0 });
  compactThrough = async (index: number) => (this.firstPosition = index);

  get firstIndex() {
    return this.firstPosition + 1;
  }

  get oldestSegment() {
    const end = this.firstPosition + 100;
    return { start: end - 100, end, lastIndex: end, lastStoreTimestampMs: this.storedAtMs };
  }
}

function start() {
  const clock = new ManualClock();
  const archive = new FakeArchive();
  const log = new FakeLog();
  const table = new ArchiveTable({ changed: () => undefined, dropped: () => undefined });
  const world = {
    saves: true,
    sources: [2],
    inUse: '',
    repaired: '',
    leaderId: 0,
    fatal: 0,
    reopened: 0,
    isPromoted: false,
    verifyObject: async () => true,
    suspects: [] as ArchiveFileInfo[],
  };
  /** The files of the other replicas, and those that they fetch on request. */
  const others = {
    files: [] as ArchiveFileInfo[],
    holds: false,
    logs: new Map<number, VerifiedLog>(),
  };
  const gaps = new Map<number, PositionRange[]>();
  const fileGaps = new Map<number, PositionRange[]>([[2, []]]);
  const peerOf = (id: number) => ({
    id,
    state: 'replicate',
    recovery: 'none',
    matchIndex: 1_000,
    contactMs: clock.monotonicMs(),
  });
  const status = {
    id: 0,
    term: 1,
    leaderId: 0,
    writable: true,
    commitIndex: 1_000,
    peersConnected: [1, 2],
    members: [0, 1, 2].map((id) => ({ id, voter: true })),
    peers: [1, 2].map(peerOf),
    installObstacle: null,
    oneCopy: 'no',
    slaveId: null as number | null,
  };
  const state = { tables: { archive: table }, appliedIndex: 1_000, filling: false };
  const checkpoints = {
    savedIndex: 0,
    saveDurably: async () => void (world.saves && (checkpoints.savedIndex = state.appliedIndex)),
  };
  const options = {
    clock,
    archive,
    log,
    state,
    checkpoints,
    logger: silentLogger,
    settings: { ...defaultsOf(brokerSettings) },
    disk: { totalBytes: 1e9, freeBytes: 1e9, check: async () => undefined },
    stateSource: { keepFromIndex: Infinity },
    snapshots: { covers: async (_endPosition: number, _isUrgent: boolean) => true },
    inbox: { guard: null as InstallGuard | null },
    driver: {
      promote: (dryRun: boolean) => ((world.isPromoted ||= !dryRun), null),
      status: () => status,
      transferLeadership: async (id: number) => (world.leaderId = id),
    },
    peers: {
      read: async (id: number, { at }: PartRequest) =>
        world.sources.includes(id) ? CONTENT.subarray(at) : gaps.has(id) ? Buffer.alloc(0) : null,
      gaps: async (id: number, filesOnly = false) => (filesOnly ? fileGaps : gaps).get(id) ?? null,
      files: async () => {
        const endPosition = others.files.at(-1)!.endPosition;
        return { files: others.files, endPosition, logPosition: endPosition };
      },
      verifyLog: async (id: number) => others.logs.get(id) ?? null,
      inputs: async () => ({ files: [], logRanges: [] }),
      hold: async () => others.holds,
    },
    objects: {
      verifyData: (_: ArchiveFileInfo) => world.verifyObject(),
      suspectedFiles: () => world.suspects,
    },
    archiver: {
      isInUse: (name: string) => name === world.inUse,
      repair: async (name: string) => void (world.repaired = name),
      copyLog: async ({ fromPosition, endPosition }: PositionRange) =>
        archive.add(fileOf(`${fromPosition}-${endPosition}`, fromPosition, endPosition)),
    },
    reopen: () => void ((log.damage = []), world.reopened++),
    onFatal: () => world.fatal++,
  };
  const sync = new ArchiveSync(options as unknown as ArchiveSyncOptions);
  sync.start();
  return {
    ...options,
    sync,
    world,
    others,
    status,
    gaps,
    fileGaps,
    list: (file: ArchiveFileInfo, ...remove: string[]) => table.replace(remove, file, 0),
    /** Lets time pass, and returns the start of the log and the local files. */
    after: async (durationMs = 1_000) => {
      await clock.advance(durationMs);
      return [log.firstPosition, ...archive.local().map(({ name }) => name)].join(' ');
    },
    codes: async (count = 0) => {
      const failures = [{ file: '', error: 'EIO', count }];
      const findings = await archiveFindings(sync, { brokerGroup: 'a', isLeader: true, failures });
      return findings.map(({ code }) => code).join(' ');
    },
  };
}

test('keeps segments and older files until it holds their replacement intact', async () => {
  const { archive, world, list, after, codes, sync } = start();
  world.sources = [];
  list(archive.add(fileOf('a', 0, 250)));
  expect(await after()).toBe('200 a');
  const replacement = fileOf('b', 0, 500);
  list(replacement, 'a');
  expect([await after(), await codes(), sync.condition]).toEqual(['200 a', '', '']);
  expect([await after(60_000), await codes()]).toEqual(['200 a', 'archive-under-replicated']);
  archive.markDamaged(archive.add(replacement).name);
  expect([await after(), await codes()]).toEqual(['200 a b', 'archive-damaged']);
  world.sources = [2];
  expect([await after(6_000), await codes()]).toEqual(['500 b', '']);
});

test('keeps a segment until a majority of the voters or the bucket has its files', async () => {
  const { archive, status, fileGaps, list, after } = start();
  list(archive.add(fileOf('a', 0, 100, 's3://bucket/a')));
  list(archive.add(fileOf('b', 100, 250)));
  list(archive.add(fileOf('c', 250, 400)));
  status.members[2]!.voter = false;
  expect(await after()).toBe('100 a b c');
  fileGaps.set(1, [fileOf('', 250, 400)]);
  expect(await after()).toBe('200 a b c');
  status.members[2]!.voter = true;
  expect(await after()).toBe('400 a b c');
});

test.each([
  ['lost its disk', { recovery: 'lost-disk' }],
  ['is a slave', { members: [{ id: 0, voter: false }], slaveId: 0 }],
])('a replica that %s copies the log before the files', async (_, change) => {
  const { log, status, list, after } = start();
  log.firstPosition = 200;
  Object.assign(status, change, { leaderId: 1, writable: false, leaderCommitIndex: 1_001 });
  list(fileOf('a', 0, 100));
  expect(await after()).toBe('200');
  log.lastIndex++;
  expect(await after()).toBe('200 a');
});

test.each([
  ['only itself', [{ id: 0, voter: true }]],
  ['only the others', [1, 2].map((id) => ({ id, voter: true }))],
  ['it as a learner', [0, 1, 2].map((id) => ({ id, voter: id > 0 }))],
])('a new replica whose log names %s fetches files while it catches up', async (_, members) => {
  const { log, status, list, after } = start();
  log.firstPosition = 200;
  Object.assign(status, { members, recovery: 'lost-disk' });
  Object.assign(status, { leaderId: 1, writable: false, leaderCommitIndex: 1_001 });
  list(fileOf('a', 0, 100));
  expect(await after()).toBe('200 a');
});

test('tells what another replica lacks, and that it is unknown for a silent one', async () => {
  const { archive, sync, gaps, list } = start();
  list(archive.add(fileOf('a', 0, 100)));
  list(archive.add(fileOf('b', 100, 200, 's3://bucket/b')));
  list(archive.add(fileOf('c', 200, 300)));
  gaps.set(1, [fileOf('', 0, 200)]);
  gaps.delete(2);
  expect(await sync.copies.lackedAt(1)).toEqual({ files: 2, sizeBytes: 3 * CONTENT.length });
  expect(await sync.copies.lackedAt(2)).toBeNull();
});

test('confirms only the files that it has, and that its durable catalog lists', async () => {
  const { archive, world, sync, list, after } = start();
  const starts = () => after().then(() => sync.gaps(true).map((gap) => gap.fromPosition));
  [world.saves, world.sources] = [false, []];
  list(archive.add(fileOf('a', 0, 100)));
  list(fileOf('b', 100, 200));
  expect(await starts()).toEqual([0]);
  world.saves = true;
  expect(await starts()).toEqual([100, 200]);
});

test('keeps the log that a rebuild of the state would replay', async () => {
  const { archive, snapshots, list, after } = start();
  snapshots.covers = async (endPosition) => endPosition <= 250;
  list(archive.add(fileOf('a', 0, 500)));
  expect(await after()).toBe('200 a');
});

test('neither fetches nor deletes by a catalog that the replay of its log may change', async () => {
  const { archive, state, list, after } = start();
  state.appliedIndex = 600;
  list(archive.add(fileOf('a', 0, 100)));
  list(fileOf('merged since', 100, 200));
  expect(await after()).toBe('0 a');
  state.appliedIndex = 1_000;
  expect(await after()).toBe('200 a merged since');
});

test('keeps what the next start and the slowest follower need', async () => {
  const { archive, world, status, stateSource, settings, list, after } = start();
  archive.add(fileOf('old', 0, 100));
  list(archive.add(fileOf('a', 0, 1_000)));
  world.saves = false;
  expect(await after()).toBe('0 old a');
  [world.saves, stateSource.keepFromIndex, status.peers[0]!.matchIndex] = [true, 200, 399];
  expect(await after()).toBe('100 a');
  [stateSource.keepFromIndex, settings.absentReplicaMs] = [Infinity, 20_000];
  expect(await after(15_000)).toBe('300 a');
  expect(await after(5_000)).toBe('1000 a');
});

test.each([
  ['in-use', '1000 a'],
  ['allowed', '0 a'],
])('if one copy is %s, files that no other replica has leave "%s"', async (oneCopy, kept) => {
  const { archive, status, fileGaps, list, after } = start();
  status.oneCopy = oneCopy;
  fileGaps.clear();
  list(archive.add(fileOf('a', 0, 1_000)));
  expect(await after()).toBe(kept);
});

test.each([
  ['a sole copy', { oneCopy: 'in-use' }, true, '1000 a'],
  ['a master', { slaveId: 1 }, true, '1000 a'],
  ['a master whose slave keeps up', { slaveId: 1 }, false, '300 a'],
])('%s keeps log for a slow follower only while it has space', async (_, role, isSlow, kept) => {
  const { archive, status, disk, list, after } = start();
  Object.assign(status, role);
  Object.assign(status.peers[0]!, { matchIndex: 399, isSlow });
  list(archive.add(fileOf('a', 0, 1_000)));
  expect(await after()).toBe('300 a');
  disk.freeBytes = 0.15 * disk.totalBytes;
  expect(await after()).toBe(kept);
});

test.each<[string, (f: ReturnType<typeof start>) => unknown, boolean]>([
  ['nothing needs it', () => null, false],
  ['a job uses it', (f) => (f.world.inUse = 'a'), true],
  ['its proposal is undecided', (f) => f.status.term++, true],
  ['the log is replayed', (f) => f.state.appliedIndex--, true],
  ['the log lacks its range', (f) => (f.log.firstPosition = 100), true],
  ['the log is damaged', (f) => f.log.damage.push(fileOf('', 5, 6)), true],
  ['a snapshot is incomplete', (f) => (f.state.filling = true), true],
])('an unlisted file while %s', async (_, change, isKept) => {
  const f = start();
  f.archive.add(fileOf('a', 0, 300));
  change(f);
  expect((await f.after()).endsWith('a')).toBe(isKept);
});

type Fixture = ReturnType<typeof start>;

test.each<[string, (f: Fixture) => unknown]>([
  ['a backup starts', (f) => f.sync.holdings.hold('a', { files: new Set(), fromIndex: 1 }, 9_000)],
  ['a follower falls back', (f) => (f.status.peers[0]!.matchIndex = 0)],
  ['the replica stops', (f) => void f.sync.close()],
])('keeps a segment if %s while its file is verified', async (_, change) => {
  const f = start();
  f.archive.verifyData = async () => (change(f), true);
  f.list(f.archive.add(fileOf('a', 0, 100)));
  expect(await f.after()).toBe('0 a');
});

test('deletes nothing while its state precedes its log', async () => {
  const { archive, log, state, world, list, after } = start();
  [log.firstPosition, state.appliedIndex, log.damage] = [200, 100, [fileOf('', 950, 951)]];
  archive.add(fileOf('old', 0, 100));
  list(archive.add(fileOf('a', 0, 500)));
  expect([await after(), world.fatal]).toEqual(['200 old a', 0]);
});

const notesOf = ({ sync }: Fixture): string[] =>
  [...keptNotices(sync.cleaner.keptReason)].map(({ what, remedy }) => `${what}: ${remedy}`);

test.each<[string, (f: Fixture) => unknown]>([
  ['its followers have the entries: start the replica', (f) => (f.status.peers[0]!.matchIndex = 0)],
  [
    'a backup has read it: wait',
    (f) => f.sync.holdings.hold('a', { files: new Set(), fromIndex: 1 }, 90_000),
  ],
  ['sendDedupWindowMs has passed', (f) => (f.log.storedAtMs = f.clock.wallMs())],
  ['its state is complete and saved', (f) => (f.world.saves = false)],
  ['its state is complete and saved: wait for the rebuild', (f) => (f.state.filling = true)],
  ['it writes a local snapshot', (f) => (f.snapshots.covers = async () => false)],
  ['it has the archive files', (f) => ((f.world.sources = []), f.archive.markDamaged('a'))],
  ['a majority has the archive files: start all replicas', (f) => f.fileGaps.clear()],
  ['it has verified the archive files', (f) => (f.archive.verifyData = async () => false)],
])('notes after a minute that it keeps a segment until %s', async (text, change) => {
  const f = start();
  f.list(f.archive.add(fileOf('a', 0, 100)));
  change(f);
  expect([await f.after(59_000), notesOf(f)]).toEqual(['0 a', []]);
  await f.after(2_000);
  expect(notesOf(f)).toEqual([expect.stringContaining(`archived log segment until ${text}`)]);
});

test.each<[string, (f: Fixture) => unknown]>([
  ['is not archived', (f) => (f.status.peers[0]!.matchIndex = 0)],
  ['is partly archived', (f) => f.list(f.archive.add(fileOf('a', 0, 50)))],
  [
    'is the empty active one',
    (f) => {
      f.list(f.archive.add(fileOf('a', 0, 1_100)));
      [f.log.firstPosition, f.world.saves] = [1_000, false];
    },
  ],
  [
    'was deleted after a long wait',
    (f) => {
      f.list(f.archive.add(fileOf('a', 0, 100)));
      f.log.storedAtMs = f.clock.wallMs() - 50_000;
    },
  ],
])('has no note about a segment that %s', async (_, change) => {
  const f = start();
  change(f);
  await f.after(75_000);
  expect(notesOf(f)).toEqual([]);
});

test.each(['time', 'disk'])('a hold and the deduplication window end with the %s', async (end) => {
  const { archive, log, disk, clock, sync, list, after } = start();
  log.storedAtMs = clock.wallMs() - 115_000;
  sync.holdings.hold(
    'backup',
    { files: new Set([archive.add(fileOf('old', 0, 9)).name]), fromIndex: 300 },
    9_000,
  );
  list(archive.add(fileOf('a', 0, 500)));
  expect(await after()).toBe('0 old a');
  if (end === 'disk') disk.freeBytes = 0.19e9;
  else expect(await after(5_000)).toBe('200 old a');
  expect(await after(end === 'disk' ? 1_000 : 4_000)).toBe('500 a');
});

test('fetches the file for damage that no replica repairs, and deletes the log through it', async () => {
  const { log, clock, world, status, stateSource, sync, list, after } = start();
  [log.storedAtMs, stateSource.keepFromIndex, status.peers[0]!.matchIndex] = [clock.wallMs(), 1, 0];
  log.damage = [fileOf('', 150, 151)];
  log.compactThrough = async (index) => {
    if (index > 150) log.damage = [];
    return (log.firstPosition = index);
  };
  world.sources = [];
  list(fileOf('a', 0, 500));
  expect([await after(), sync.progress().missingFiles]).toEqual(['0', 1]);
  world.sources = [2];
  expect(await after(6_000)).toBe('0 a');
  Object.assign(status, { repair: { silentPeers: [] } });
  expect(await after()).toBe('200 a');
});

test.each(['filling', 'incomplete'])(
  'the only voter copies its %s log before it deletes it without the files',
  async (kind) => {
    const { archive, log, state, world, status, sync, list, after } = start();
    [state.filling, log.isIncomplete] = [kind === 'filling', kind === 'incomplete'];
    [log.damage, world.sources] = [[fileOf('', 150, 151)], []];
    Object.assign(status, { writable: false, leaderId: null, repair: { silentPeers: [] } });
    list(fileOf('a', 0, 120));
    list(archive.add(fileOf('b', 120, 140)));
    list(fileOf('c', 140, 500));
    expect([await after(), sync.replacesDamagedLog]).toEqual(['0 b', false]);
    status.members = [{ id: 0, voter: true }];
    Object.assign(status, { repair: { silentPeers: [1] } });
    expect(await after()).toBe('0 b');
    Object.assign(status, { repair: { silentPeers: [] } });
    expect(sync.replacesDamagedLog).toBe(true);
    expect([await after(), world.reopened]).toEqual(['200 b 0-120 140-150 151-200', 1]);
  },
);

test('the only voter cuts its log after damage whose file only a later entry lists', async () => {
  const { archive, log, state, snapshots, world, status, sync, after } = start();
  const add = archive.add(fileOf('a', 0, 500));
  const command = encodeCommand({ kind: 'replace-files', term: 1, remove: [], add, dropBefore: 0 });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), command]);
  let cutAt = 0;
  let snapshotFailure = 'the disk is full' as string | null;
  Object.assign(log, {
    damage: [{ fromPosition: 150, endPosition: 151, fromIndex: 151, throughIndex: 151 }],
    read: () => [{ type: entryType.records, term: 1, storeTimestampMs: 0, frame }],
    cutAtReopen: async (position: number) => (cutAt = position) > 0,
  });
  Object.assign(state, { filling: true, appliedIndex: 150, tablesIndex: 999 });
  Object.assign(snapshots, { saveThrough: async () => snapshotFailure });
  Object.assign(status, { writable: false, repair: { silentPeers: [] } });
  expect([await after(), sync.replacesDamagedLog]).toEqual(['0 a', false]);
  status.members = [{ id: 0, voter: true }];
  expect([await after(), sync.replacesDamagedLog, cutAt]).toEqual(['0 a', true, 0]);
  snapshotFailure = null;
  expect([await after(), cutAt, world.reopened]).toEqual(['0 a 0-150', 151, 1]);
});

test('a rebuild is limited, starts with the indexes, and does not delay new files', async () => {
  const { archive, log, settings, sync, list, after } = start();
  [log.firstPosition, settings.archiveFetchBytesPerSecond] = [200, 500];
  for (const file of [fileOf('a', 0, 100), fileOf('b', 100, 200)]) list(file);
  expect([await after(), sync.condition]).toEqual(['200', 'rebuilding']);
  list(fileOf('c', 200, 300));
  expect([await after(100), sync.progress().missingBytes]).toEqual(['300 c', 4_000]);
  await after(7_000);
  expect([...archive.parts.keys()].join()).toBe('c.index,c.data,b.index,a.index,b.data,a.data');
});

test('a full follower fetches only the files that free space', async () => {
  const { log, disk, sync, list, after } = start();
  [log.firstPosition, disk.freeBytes] = [100, 0.001e9];
  for (const file of [fileOf('a', 0, 100), fileOf('b', 100, 200)]) list(file);
  expect([await after(), sync.progress().failure]).toEqual(['100', expect.stringMatching('space')]);
  disk.freeBytes = 0.01e9;
  expect(await after(6_000)).toBe('200 b');
});

test('a large full disk reserves little space', async () => {
  const { disk, list, after } = start();
  disk.totalBytes = 1e12;
  list(fileOf('a', 0, 100));
  expect(await after()).toBe('100 a');
});

test('a leader that has lost the start of its log reports that, and hands over', async () => {
  const { archive, log, world, gaps, sync, list, after, codes } = start();
  list(archive.add(fileOf('a', 0, 100)));
  log.firstPosition = 200;
  gaps.set(1, sync.gaps()).set(2, []);
  await after(2_000);
  expect([await codes(), sync.condition, world.leaderId]).toEqual([
    'archive-missing',
    'rebuilding',
    2,
  ]);
});

const LOCATION = 's3://bucket/owner/a';

function startWithBucket() {
  const all = start();
  const table = all.state.tables.archive;
  table.bucket.startUpload('owner', '', 0);
  all.archive.readRemote = async () => CONTENT;
  return { ...all, table };
}

test('keeps a segment and an older file if their replacement has unnoticed damage', async () => {
  const { archive, world, list, after, codes } = start();
  world.sources = [];
  list(archive.add(fileOf('a', 0, 100)));
  await after();
  archive.content = Buffer.alloc(CONTENT.length, 1);
  list(archive.add(fileOf('b', 0, 200)), 'a');
  expect([await after(), await codes()]).toEqual(['100 a b', 'archive-damaged']);
});

test('keeps a segment until it has verified the object that replaces it', async () => {
  const { world, list, after } = startWithBucket();
  world.verifyObject = async () => false;
  list(fileOf('a', 0, 100, LOCATION));
  expect(await after()).toBe('0 a');
  world.verifyObject = async () => true;
  expect(await after(6_000)).toBe('100 a');
});

test('verifies an object again after it had to wait for another one', async () => {
  const { archive, objects, list, after } = startWithBucket();
  const intact = new Set(['a']);
  objects.verifyData = async (file) => intact.has(file.name);
  for (const file of [fileOf('a', 0, 50, `${LOCATION}a`), fileOf('b', 50, 100, `${LOCATION}b`)]) {
    archive.parts.set(`${file.name}.index`, file);
    list(file);
  }
  expect(await after(600_000)).toBe('0 a b');
  intact.add('b').delete('a');
  expect(await after(60_000)).toBe('0 a b');
  intact.add('a');
  expect(await after(6_000)).toBe('100 a b');
});

test('verifies all objects that replace a segment without a pass for each', async () => {
  const { archive, world, list, after } = startWithBucket();
  let downloads = 0;
  world.verifyObject = async () => ++downloads > 0;
  for (let at = 0; at < 100; at++) {
    const file = fileOf(`f${at}`, at, at + 1, `${LOCATION}${at}`);
    archive.parts.set(`${file.name}.index`, file);
    list(file);
  }
  expect([parseInt(await after(100)), downloads]).toEqual([100, 100]);
});

test('deletes an unlisted file without an index after it has verified only that range', async () => {
  const { archive, log, world, list, after } = startWithBucket();
  let downloads = 0;
  world.verifyObject = async () => ++downloads > 0;
  log.firstPosition = 900;
  for (let at = 0; at < 900; at += 100) {
    const file = fileOf(`f${at}`, at, at + 100, `${LOCATION}${at}`);
    archive.parts.set(`${file.name}.index`, file);
    list(file);
  }
  const { local } = archive;
  archive.local = () =>
    local().map(({ name, info }) => ({ name, info: name === 'old' ? null! : info }));
  archive.parts.set('old.data', fileOf('old', 100, 300));
  expect([(await after()).includes('old'), downloads]).toEqual([false, 2]);
});

test('a hanging bucket keeps the uploaded data, and delays nothing else', async () => {
  const { archive, world, list, after } = startWithBucket();
  let respond = (_: boolean): void => undefined;
  world.verifyObject = () => new Promise((resolve) => (respond = resolve));
  list(archive.add(fileOf('a', 0, 100, LOCATION)));
  await after();
  list(fileOf('b', 100, 200));
  expect([await after(), archive.holds('a', 'data')]).toEqual(['200 a b', true]);
  respond(true);
  expect([await after(), archive.holds('a', 'data')]).toEqual(['200 a b', false]);
});

test.each(['fails its verification', 'is foreign', 'is recorded as damaged meanwhile'])(
  'uploaded data is kept if the object %s',
  async (fault) => {
    const { archive, world, table, list, after } = startWithBucket();
    const file = fileOf('a', 0, 100, fault === 'is foreign' ? 's3://bucket/other/a' : LOCATION);
    world.sources = [];
    archive.receive = async () => undefined;
    world.verifyObject = async () => {
      if (fault.includes('recorded')) table.markObject(file, 'data', true);
      return !fault.includes('fails');
    };
    list(archive.add(file));
    expect([await after(), archive.holds('a', 'data')]).toEqual(['100 a', true]);
  },
);

test('the data of a damaged object is fetched from another replica', async () => {
  const { archive, table, list, after } = startWithBucket();
  list(archive.add(fileOf('a', 0, 100, LOCATION)));
  expect([await after(), archive.holds('a', 'data')]).toEqual(['100 a', false]);
  table.markObject(table.file('a')!, 'data', true);
  await after();
  expect(archive.holds('a', 'data')).toBe(true);
});

test('a leader that lacks a file finds the replica with the only copy', async () => {
  const { log, world, gaps, sync, list, after, codes } = start();
  const file = fileOf('a', 0, 100);
  [log.firstPosition, world.sources] = [100, []];
  list(file);
  gaps.set(1, [file]);
  expect(await codes()).toBe('archive-missing');
  const silent = sync.copies.checkRemoval(2, false).catch(String);
  await after(6_000);
  expect(await silent).toMatch(/may have the only intact copy.*--allow-message-loss/);
  expect(await sync.copies.checkRemoval(2, true)).toMatch('may have the only intact copy');
  gaps.set(2, [file]);
  await after(6_000);
  expect([world.leaderId, await codes()]).toEqual([0, 'archive-lost archive-missing']);
  gaps.set(2, []);
  await after(6_000);
  expect([world.leaderId, await sync.copies.checkRemoval(1, false)]).toEqual([2, '']);
  const refusal = sync.copies.checkRemoval(2, false).catch(String);
  await after(6_000);
  expect(await refusal).toMatch('has the only intact copy');
});

test('a leader replaces a file whose missing blocks cost nothing, once every source has responded', async () => {
  const { archive, log, world, gaps, list, after, codes } = start();
  const file = fileOf('a', 0, 100);
  [log.firstPosition, world.sources, archive.hasOtherSources] = [100, [], true];
  list(file);
  gaps.set(1, [file]);
  await after(6_000);
  expect(world.repaired).toBe('');
  gaps.set(2, [file]);
  await after(6_000);
  expect([world.repaired, await codes()]).toEqual(['a', 'archive-missing']);
});

test.each([
  [1_000, [1, '']],
  [6_000, [expect.stringMatching('cannot read 1'), expect.stringMatching('only intact copy')]],
])('a transfer and a removal wait a limited time for a fetch of %d ms', async (fetchMs, ends) => {
  const { archive, gaps, sync, list, after } = start();
  const file = archive.add(fileOf('a', 0, 100));
  list(file);
  gaps.set(1, [file]);
  const checks = [sync.copies.checkTarget(1), sync.copies.checkRemoval(0, false)];
  const results = Promise.all(checks.map((check) => check.catch(String)));
  await after(fetchMs);
  gaps.set(1, []);
  await after();
  expect(await results).toEqual(ends);
});

test.each([0, 1])('a replica verifies the part that it serves (%d damaged)', async (count) => {
  const { archive, sync, list } = start();
  list(archive.add(fileOf('a', 0, 100)));
  archive.content = Buffer.from(CONTENT).fill(count, 0, 1);
  for (const at of [0, 600])
    await sync.serve({ name: 'a', part: 'data', at, bytesMax: 600, copy: 0 });
  expect(archive.damaged.size).toBe(count);
});

test('a replica verifies its part when another one has found no use for it', async () => {
  const { archive, sync, list } = start();
  list(archive.add(fileOf('a', 0, 100)));
  archive.content = Buffer.from(CONTENT).fill(1, 700, 701);
  const request = { name: 'a', part: 'data', at: 600, bytesMax: 200 } as const;
  await sync.serve({ ...request, copy: 0 });
  expect(archive.damaged.size).toBe(0);
  await sync.serve({ ...request, copy: 1 });
  expect(archive.damaged.size).toBe(1);
});

test('reports archiving that keeps failing or is overdue', async () => {
  const { log, clock, after, codes } = start();
  log.endPosition = 1e7;
  await after();
  clock.nowMs += 89 * 60_000;
  expect(await codes(2)).toBe('');
  clock.nowMs += 2 * 60_000;
  expect(await codes(3)).toBe('archive-failing archive-overdue');
});

test('a failed deletion is fatal', async () => {
  const { log, archive, world, list, after } = start();
  log.compactThrough = () => Promise.reject(new Error('EIO'));
  list(archive.add(fileOf('a', 0, 500)));
  expect([await after(5_000), world.fatal]).toEqual(['0 a', 1]);
});

test('an idle replica does not visit its files, and still notices damage', async () => {
  const { archive, list, after, clock, sync } = start();
  for (let i = 0; i < 100; i++) list(archive.add(fileOf(`f${i}`, i * 10, i * 10 + 10)));
  await after();
  archive.visits = 0;
  await clock.advance(10_000);
  expect([sync.condition, sync.gaps().length, sync.gaps(true).length]).toEqual(['', 1, 1]);
  expect(archive.visits).toBe(0);
  archive.damaged.add('f7');
  expect(sync.condition).toBe('damaged');
});

test('the log through damage waits for a majority, which fetches the files on request', async () => {
  const { archive, log, others, status, fileGaps, list, after } = start();
  log.damage = [fileOf('', 50, 51)];
  Object.assign(status, { repair: { silentPeers: [] } });
  fileGaps.set(2, [fileOf('', 0, Infinity)]);
  list(archive.add(fileOf('a', 0, 100)));
  expect(await after()).toBe('0 a');
  others.holds = true;
  expect(await after()).toBe('100 a');
});

test('fetches the files that another replica asks it to hold', async () => {
  const { sync, after } = start();
  const files = [fileOf('a', 900, 2_000)];
  expect([sync.holdFiles(files), await after(), sync.holdFiles(files)]).toEqual([
    false,
    '0 a',
    true,
  ]);
});

/** A replica whose leader, replica 2, has archived three files and deleted its log. */
function behind(slave?: 'sync' | 'async') {
  const f = start();
  f.others.files = [fileOf('a', 0, 600), fileOf('b', 600, 1_200), fileOf('c', 1_200, 2_000)];
  f.gaps.set(2, []);
  Object.assign(f.status, { writable: false, leaderId: 2, peers: [], leaderCommitIndex: 2_000 });
  if (slave) {
    const members = [
      { id: 0, voter: false, slave },
      { id: 2, voter: true },
    ];
    Object.assign(f.status, { members, slaveId: 0, lastIndex: 1_000 });
  }
  const promote = (allowsMessageLoss = false) =>
    f.sync.promote({ dryRun: false, allowsMessageLoss });
  return { ...f, guard: f.inbox.guard!, promote };
}

test('the active segment is closed on a disk that has space for little more than a new one', async () => {
  const { log, disk, settings, after } = start();
  Object.assign(log.activeSegment, { start: 900, sizeBytes: settings.segmentSizeBytes + 1 });
  disk.freeBytes = 32 * 1024;
  await after();
  expect(log.activeSegment.sizeBytes).toBe(0);
});

test('an install waits for the files that replace the log, and for no others', async () => {
  const { guard, world, sync, after } = behind();
  world.sources = [];
  expect([guard.prepare(2), await after(), guard.prepare(2)]).toEqual([false, '0', false]);
  expect([await guard.verifyFiles(), sync.condition]).toEqual([0, 'rebuilding']);
  expect(sync.replacesDamagedLog).toBe(true);
  world.sources = [2];
  expect([await after(6_000), guard.prepare(2)]).toEqual(['0 a b', true]);
  expect(await guard.verifyFiles()).toBe(1_200);
});

test.each([
  ['another log has it all', [700, true], [1_000, false], true],
  ['the other logs end earlier', [700, false], [800, false], true],
  ['its only other copy is damaged', [700, false], [800, true], false],
  ['a replica that may have it does not respond', null, [800, false], false],
] as const)('the log after the archive may be discarded, or not: %s', async (_, one, two, may) => {
  const { others, guard, after } = behind();
  others.files.length = 1;
  for (const [i, log] of [one, two].entries())
    if (log !== null) others.logs.set(i + 1, { endPosition: log[0], hasGap: log[1] });
  expect([await guard.mayDiscardLog(2), await after()]).toEqual([false, '0 a']);
  expect(await guard.mayDiscardLog(2)).toBe(may);
});

test.each([
  ['none', false],
  ['log-unverified', true],
])('the end of a log with recovery %s may hide entries: %s', async (recovery, hasGap) => {
  const { log, status, sync } = start();
  Object.assign(log, { verify: async (fromPosition: number) => fromPosition });
  Object.assign(status, { recovery });
  const verified = await sync.verifyLog({ fromPosition: 1_000, endPosition: 1_100 });
  expect(verified).toEqual({ endPosition: 1_000, hasGap });
});

test.each(['', LOCATION])(
  'a log is kept if the file at "%s" that replaces it was damaged during the wait',
  async (location) => {
    const { archive, others, guard, world, after } = behind();
    archive.readRemote = async () => CONTENT;
    others.files[0] = fileOf('a', 0, 600, location);
    guard.prepare(2);
    await after(6_000);
    expect([await guard.mayDiscardLog(2), await guard.verifyFiles()]).toEqual([true, 1_200]);
    if (location === '') archive.content = Buffer.alloc(CONTENT.length, 1);
    else world.verifyObject = async () => false;
    expect([await guard.verifyFiles(), await guard.mayDiscardLog(2)]).toEqual([0, false]);
  },
);

test('an object that fails in the old catalog does not delay an install', async () => {
  const { archive, objects, others, guard, list, after } = behind();
  archive.readRemote = async () => CONTENT;
  const old = fileOf('old', 0, 600, `${LOCATION}old`);
  archive.parts.set('old.index', old);
  list(old);
  objects.verifyData = async (file) => file !== old;
  others.files[0] = fileOf('a', 0, 600, LOCATION);
  guard.prepare(2);
  await after(20_000);
  for (let i = 0; i < 20; i++) expect([await after(), guard.prepare(2)][1]).toBe(true);
});

test('an install waits until the objects that replace the log are verified', async () => {
  const { archive, others, guard, world, after } = behind();
  archive.readRemote = async () => CONTENT;
  others.files[0] = fileOf('a', 0, 600, LOCATION);
  world.verifyObject = async () => false;
  guard.prepare(2);
  expect([await after(), guard.prepare(2), await guard.verifyFiles()]).toEqual(['0 a b', false, 0]);
  world.verifyObject = async () => true;
  expect([await after(6_000), guard.prepare(2)]).toEqual(['0 a b', true]);
});

test.each([
  ['all files', () => null, '0 a b c'],
  ['no file that its master lacks', (f) => f.gaps.set(2, [f.others.files[2]!]), '0 a b'],
] as [string, (f: ReturnType<typeof behind>) => unknown, string][])(
  'the install of a slave waits for %s',
  async (_, change, expected) => {
    const f = behind('sync');
    change(f);
    f.guard.prepare(2);
    expect([(await f.after()).split(' ').sort().join(' '), f.guard.prepare(2)]).toEqual([
      expected,
      true,
    ]);
  },
);

test('a full replica deletes the segments of each file that it has fetched for an install', async () => {
  const { guard, disk, after } = behind('sync');
  disk.freeBytes = 0.02e9;
  guard.prepare(2);
  expect([await after(2_000), guard.prepare(2)]).toEqual(['600 a b', true]);
});

test.each([
  ['a follower deletes', undefined, '600 a b'],
  ['a slave keeps', 'sync', '0 a b'],
] as const)('with a full disk, %s the log that only an object replaces', async (_, slave, left) => {
  const { archive, others, guard, disk, after } = behind(slave);
  archive.readRemote = async () => CONTENT;
  others.files[0] = fileOf('a', 0, 600, LOCATION);
  disk.freeBytes = 0.02e9;
  guard.prepare(2);
  expect([await after(6_000), guard.prepare(2)]).toEqual([left, true]);
});

test('a synchronous slave that waits for an install is promoted with its own log', async () => {
  const { archive, guard, world, sync, promote, after } = behind('sync');
  guard.prepare(2);
  await after();
  await archive.syncRemovals();
  await promote();
  expect(archive.durableParts.toSorted()).toEqual(['a.data', 'a.index']);
  expect([world.isPromoted, await after(0), sync.condition]).toEqual([true, '0 a', '']);
});

test('a promotion that the disk fails says what to do, and can be repeated', async () => {
  const { archive, world, promote } = behind('sync');
  const { syncRemovals } = archive;
  archive.syncRemovals = () => Promise.reject(new Error('EIO'));
  await expect(promote()).rejects.toThrow(/not promoted.*EIO.*check its disk/);
  expect(world.isPromoted).toBe(false);
  archive.syncRemovals = syncRemovals;
  await promote();
  expect(world.isPromoted).toBe(true);
});

test.each<['sync' | 'async', string, (f: ReturnType<typeof behind>) => unknown]>([
  ['sync', 'cannot read 1 of', (f) => ((f.log.firstPosition = 100), f.list(fileOf('x', 0, 100)))],
  ['sync', 'damaged log entries', (f) => f.log.damage.push(fileOf('', 5, 6))],
  [
    'sync',
    'objects in S3',
    (f) => {
      const file = fileOf('x', 0, 100, LOCATION);
      f.archive.readRemote = async () => CONTENT;
      f.archive.parts.set('x.index', file);
      f.log.firstPosition = 100;
      f.list(file);
      f.world.suspects.push(file);
    },
  ],
  [
    'sync',
    'newer archive files',
    (f) => {
      f.log.firstPosition = 100;
      f.list(fileOf('0-1-x-7', 0, 100));
      f.archive.add(fileOf('0-2-x-1', 0, 100));
    },
  ],
  ['sync', 'end of its log', (f) => Object.assign(f.status, { recovery: 'log-unverified' })],
  ['async', 'is behind', () => null],
])('the promotion of a %s slave needs consent: %s', async (mode, reason, change) => {
  const f = behind(mode);
  change(f);
  await expect(f.promote()).rejects.toThrow(new RegExp(`${reason}.*--allow-message-loss`));
  expect(f.world.isPromoted).toBe(false);
  await f.promote(true);
  expect(f.world.isPromoted).toBe(true);
});

test('a replica waits to be complete only while another one may have what it lacks', async () => {
  const { log, world, status, gaps, sync, list, after } = start();
  const file = fileOf('a', 0, 100);
  [log.firstPosition, world.sources, status.peersConnected] = [100, [], [1]];
  const kind = () => after().then(() => sync.completeness.awaited()?.kind);
  list(file);
  expect(sync.completeness.awaited()?.kind).toBe('missing');
  gaps.set(1, [file]);
  expect(await kind()).toBe('missing');
  Object.assign(status, { role: 'leader' });
  expect(await kind()).toBeUndefined();
  gaps.set(2, []);
  expect(await kind()).toBe('missing');
  Object.assign(status, { role: 'follower' });
  gaps.set(2, [file]);
  expect(await kind()).toBeUndefined();
});
