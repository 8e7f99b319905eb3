import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import {
  entryEnd,
  entryType,
  sealEntry,
  sealTombstone,
  type Entry,
  type EntryId,
} from '@raftmq/raft';
import { makeEntries, makeEntriesBehind } from '../testing/entries.js';
import { type CommitLog } from './commit-log.js';
import { HEADER_COPY_OFFSET, SEGMENT_HEAD_SIZE_BYTES as HEAD } from './segment-head.js';
import { frames, LogFixture, readAll } from './testing/log-fixture.js';
import { RecordingDisk } from './testing/recording-disk.js';

let fixture: LogFixture;
/** The argument of each call of `tailLost`. */
let lostTails: (EntryId | null)[];
beforeEach(() => {
  fixture = new LogFixture();
  lostTails = [];
  fixture.peers = { hasPeers: () => true, tailLost: async (last) => void lostTails.push(last) };
});
afterEach(() => fixture.remove());

/** Three segments of five entries. The term changes after the 7th and after the 12th. */
const ENTRIES = [7, 5, 3].reduce<Entry[]>((before, count, i) => {
  const plan = { count, payloadBytes: 12_000, term: i + 1 };
  return [...before, ...(i === 0 ? makeEntries(plan) : makeEntriesBehind(before.at(-1)!, plan))];
}, []);
const entry = (index: number): Entry => ENTRIES[index - 1]!;
const startOf = (index: number): number => entry(index - ((index - 1) % 5)).position;
const pathOf = (index: number): string => fixture.segment(startOf(index));
const offsetOf = (index: number): number => HEAD + entry(index).position - startOf(index);
const indexes = ({ damage }: CommitLog): string =>
  damage.map(({ fromIndex, throughIndex }) => `${fromIndex}-${throughIndex}`).join();

async function writeAll(): Promise<void> {
  const log = await fixture.open();
  await log.append(ENTRIES);
  await log.close();
}

function zero(path: string, fromOffset: number, endOffset = fromOffset + 1): void {
  fs.writeFileSync(path, fs.readFileSync(path).fill(0, fromOffset, endOffset), { flag: 'r+' });
}
const damagePayload = (index: number): void => zero(pathOf(index), offsetOf(index) + 100);

async function scrub(log: CommitLog): Promise<void> {
  for (let at = 0; at < log.durablePosition;) at = await log.verify(at, 30_000);
}

/** Supplies every damaged entry, and checks the log that the next start finds. */
async function expectRepair(log: CommitLog, throughIndex = ENTRIES.length): Promise<void> {
  for (const range of log.damage) {
    for (let index = range.fromIndex; index <= range.throughIndex;) {
      const count = await log.repair(ENTRIES.slice(index - 1, range.throughIndex));
      expect(count).toBeGreaterThan(0);
      index += count;
    }
  }
  expect(log.damage).toEqual([]);
  await log.close();
  const reopened = await fixture.open();
  expect(reopened.isIncomplete).toBe(false);
  expect(frames(readAll(reopened))).toEqual(frames(ENTRIES.slice(0, throughIndex)));
  await reopened.close();
}

it('finds a hole again after its segment was closed', async () => {
  await writeAll();
  zero(pathOf(12), offsetOf(12), offsetOf(13) + 100);
  const log = await fixture.open();
  await log.roll();
  await log.close();
  const reopened = await fixture.open();
  expect([indexes(reopened), reopened.isIncomplete]).toEqual(['12-13', true]);
  await reopened.close();
});

it('writes an entry again whose unreadable page holds only zeros, which pass the checksum', async () => {
  const meta = { ...entry(1), recordCount: 1 };
  const entries = [sealEntry(Buffer.alloc(entry(1).frame.length), meta), entry(2)];
  let log = await fixture.open();
  await log.append(entries);
  await log.close();
  const disk = new RecordingDisk();
  log = await fixture.open({}, disk);
  disk.unreadableOffset = offsetOf(1) + 6_000;
  // A write makes the disk replace the sector.
  disk.failAt = (note) => {
    if (note.startsWith('write ')) disk.unreadableOffset = -1;
    return false;
  };
  await scrub(log);
  expect(indexes(log)).toBe('1-1');
  await scrub(log);
  expect([log.damage, frames(log.read(1, 2, Infinity))]).toEqual([[], frames(entries)]);
  await log.close();
});

describe('damage in an open log', () => {
  beforeEach(writeAll);

  it.each<[string, (log: CommitLog) => unknown]>([
    ['a read of entries', (log) => log.read(3, 5, Infinity)],
    ['a read of a record', (log) => log.readRecord(entry(3).position + 56, 200)],
    ['a lookup by position', (log) => log.entryAt(entry(3).position + 60)],
  ])('is recorded by %s, and repaired in place', async (_, read) => {
    const log = await fixture.open();
    damagePayload(3);
    await expect(async () => read(log)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
    expect([indexes(log), log.isIncomplete]).toEqual(['3-3', false]);
    await expectRepair(log);
  });

  it('ends a read after the intact entries before it', async () => {
    const log = await fixture.open();
    damagePayload(3);
    expect(frames(log.read(1, 5, Infinity))).toEqual(frames(ENTRIES.slice(0, 2)));
    await log.close();
  });

  it('is found by verify, which joins neighbors across segments', async () => {
    const log = await fixture.open();
    for (const index of [2, 5, 6, 15]) damagePayload(index);
    await scrub(log);
    expect(indexes(log)).toBe('2-2,5-6,15-15');
    await expectRepair(log);
  });

  it('includes a page that the disk cannot read, until a later read succeeds', async () => {
    const disk = new RecordingDisk();
    const log = await fixture.open({}, disk);
    disk.unreadableOffset = offsetOf(3) + 6_000;
    expect(frames(log.read(1, 5, Infinity))).toEqual(frames(ENTRIES.slice(0, 2)));
    await scrub(log);
    expect(indexes(log)).toBe('3-3,8-8,13-13');
    disk.unreadableOffset = -1;
    await scrub(log);
    expect(log.damage).toEqual([]);
    await log.close();
  });

  it('is not overwritten by an entry of another term or size, or where the log is intact', async () => {
    const log = await fixture.open();
    damagePayload(3);
    await scrub(log);
    const before = fs.readFileSync(pathOf(3));
    expect(
      await log.repair(makeEntriesBehind(entry(2), { count: 1, payloadBytes: 12_000, term: 2 })),
    ).toBe(0);
    expect(await log.repair(makeEntriesBehind(entry(2), { count: 1, payloadBytes: 12_001 }))).toBe(
      0,
    );
    expect(
      await log.repair(makeEntriesBehind(entry(3), { count: 1, payloadBytes: 12_000, seed: 2 })),
    ).toBe(0);
    expect(fs.readFileSync(pathOf(3)).equals(before)).toBe(true);
    await log.close();
  });

  it('is forgotten when its entries are deleted or replaced', async () => {
    const log = await fixture.open();
    for (const index of [2, 8, 14]) damagePayload(index);
    zero(pathOf(12), offsetOf(12));
    await scrub(log);
    await log.compactThrough(5);
    await log.append(makeEntriesBehind(entry(12), { count: 1, term: 4 }));
    expect(indexes(log)).toBe('8-8,12-12');
    await log.close();
  });

  it('in the head of a segment is repaired by verify', async () => {
    const log = await fixture.open();
    await log.compactThrough(5);
    for (const index of [6, 11]) zero(pathOf(index), 0, HEAD);
    await scrub(log);
    await log.close();
    fixture.peers = undefined;
    const reopened = await fixture.open();
    expect(frames(readAll(reopened))).toEqual(frames(ENTRIES.slice(5)));
    await reopened.close();
  });
});

describe('damage at startup', () => {
  beforeEach(writeAll);

  it.each<[string, () => void, string, nextKnownIndex: number]>([
    ['a payload', () => damagePayload(12), '12-12', 12],
    ['the last payload', () => damagePayload(15), '15-15', 15],
    ['a header', () => zero(pathOf(12), offsetOf(12)), '12-12', 13],
    ['headers of two terms', () => zero(pathOf(11), offsetOf(11), offsetOf(13) + 9), '11-13', 14],
    ['a truncated segment', () => fs.truncateSync(pathOf(8), offsetOf(7) + 99), '7-10', 10],
    ['a missing segment', () => fs.rmSync(pathOf(8)), '6-10', 10],
  ])('to %s is a hole, which peers can fill', async (_, damage, expected, nextKnownIndex) => {
    damage();
    const log = await fixture.open();
    expect([indexes(log), log.isIncomplete, log.lastIndex]).toEqual([expected, true, 15]);
    const { fromIndex } = log.damage[0]!;
    expect(log.nextKnownIndex(fromIndex)).toBe(nextKnownIndex);
    expect(log.termAt(fromIndex)).toBe(entry(nextKnownIndex).term);
    await expectRepair(log);
    expect(lostTails).toEqual([]);
  });

  it('shrinks when only a part of a hole is repaired', async () => {
    zero(pathOf(11), offsetOf(11), offsetOf(13) + 9);
    const log = await fixture.open();
    expect(await log.repair([entry(12)])).toBe(1);
    await log.close();
    const reopened = await fixture.open();
    expect(indexes(reopened)).toBe('11-11,13-13');
    await expectRepair(reopened);
  });

  it('can be discarded with all later entries', async () => {
    fs.rmSync(pathOf(8));
    const log = await fixture.open();
    await log.discardFrom(6);
    await expectRepair(log, 5);
  });

  it.each<[string, () => void, lastIndex: number]>([
    ['the last header', () => zero(pathOf(15), offsetOf(15)), 14],
    ['a truncated last segment', () => fs.truncateSync(pathOf(13), offsetOf(13)), 12],
    ['an empty last segment', () => fs.truncateSync(pathOf(13), 0), 10],
    ['a missing last segment', () => fs.rmSync(pathOf(13)), 10],
    ['both marks', () => zero(pathOf(15), 4096, HEAD), 15],
  ])('to %s is reported as a loss of unknown extent', async (_, damage, lastIndex) => {
    damage();
    await expectRepair(await fixture.open(), lastIndex);
    expect(lostTails).toEqual([null]);
  });

  it('is an error, and changes no entry, if the membership has no other replica', async () => {
    fixture.peers = { ...fixture.peers!, hasPeers: () => false };
    zero(pathOf(15), offsetOf(15));
    const before = fs.readFileSync(pathOf(15));
    await expect(fixture.open()).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
    expect(fs.readFileSync(pathOf(15)).equals(before)).toBe(true);
  });

  it.each([
    ['finished', 6, []],
    ['last', 11, [null]],
  ])(
    'to the start of a %s segment, by a misdirected write, is repaired',
    async (_, index, lost) => {
      const foreign = fs.readFileSync(pathOf(1)).subarray(0, HEAD + 4096);
      fs.writeFileSync(pathOf(index), foreign, { flag: 'r+' });
      const log = await fixture.open();
      await scrub(log);
      expect(indexes(log)).toBe(`${index}-${index}`);
      await expectRepair(log);
      expect(lostTails).toEqual(lost);
    },
  );

  it('after the last entry of a finished segment is truncated', async () => {
    fs.appendFileSync(pathOf(6), Buffer.alloc(4096));
    await expectRepair(await fixture.open());
  });

  it('to a segment header and its copy is repaired from the previous segment, without peers', async () => {
    fixture.peers = undefined;
    for (const index of [1, 6, 11]) {
      zero(pathOf(index), 0, 4096);
      zero(pathOf(index), HEADER_COPY_OFFSET, HEAD);
    }
    await expectRepair(await fixture.open());
  });

  it('to the header of the oldest segment is repaired from its copy, which the scrub renews', async () => {
    fixture.peers = undefined;
    const before = await fixture.open();
    await before.compactThrough(5);
    const { base } = before;
    zero(pathOf(6), HEADER_COPY_OFFSET, HEAD);
    await before.verify(0, 1);
    await before.close();
    zero(pathOf(6), 0, 4096);
    const log = await fixture.open();
    expect([base.index, log.base, log.lastIndex, log.damage]).toEqual([5, base, 15, []]);
    await log.close();
  });
});

describe('the last batch before a crash', () => {
  /** @returns the segment before and after the batch of entries 3 and 4 was synced */
  async function crash(): Promise<[before: Buffer, after: Buffer]> {
    const log = await fixture.open();
    await log.append(ENTRIES.slice(0, 2));
    const before = fs.readFileSync(pathOf(1));
    await log.append(ENTRIES.slice(2, 4));
    const after = fs.readFileSync(pathOf(1));
    await log.close();
    return [before, after];
  }

  it.each<[string, (bytes: Buffer) => Buffer]>([
    ['damaged', (bytes) => bytes.fill(0, offsetOf(3) + 100, offsetOf(3) + 101)],
    ['missing', (bytes) => bytes.subarray(0, offsetOf(3))],
  ])('may have been acknowledged if it is %s and its mark exists', async (_, damage) => {
    const bytes = damage((await crash())[1]);
    fs.writeFileSync(pathOf(1), bytes);
    const { tailLost } = fixture.peers!;
    fixture.peers = {
      hasPeers: () => true,
      tailLost: (last) => {
        expect(fs.readFileSync(pathOf(1)).equals(bytes)).toBe(true);
        return tailLost(last);
      },
    };
    await expectRepair(await fixture.open(), 2);
    expect(lostTails).toEqual([{ index: 4, term: 1 }]);
  });

  it('was never acknowledged if its mark was not written', async () => {
    const [before, after] = await crash();
    const torn = after.subarray(HEAD, HEAD + entryEnd(entry(3)) - 1);
    fs.writeFileSync(pathOf(1), Buffer.concat([before.subarray(0, HEAD), torn]));
    await expectRepair(await fixture.open(), 2);
    expect(lostTails).toEqual([]);
  });

  it('may have been acknowledged if a mark is damaged too', async () => {
    const [, after] = await crash();
    for (const page of [1, 2]) {
      fs.writeFileSync(pathOf(1), after);
      zero(pathOf(1), page * 4096);
      damagePayload(3);
      await expectRepair(await fixture.open(), 2);
    }
    expect(lostTails).toEqual([null, null]);
  });

  it('is not truncated because a read fails, if the log has no other copy', async () => {
    const [, after] = await crash();
    fs.writeFileSync(pathOf(1), after);
    fixture.peers = undefined;
    const disk = new RecordingDisk();
    disk.unreadableOffset = offsetOf(4) + 6_000;
    await expect(fixture.open({}, disk)).rejects.toThrow('a read failed with EIO');
    await expectRepair(await fixture.open(), 4);
  });
});

describe('an accepted loss', () => {
  const facts = { appliedIndex: 3, recordsTerm: 3 };
  const identity = ({ index, term, position, frame }: Entry) => [
    index,
    term,
    position,
    frame.length,
  ];

  it('leaves tombstones without records in the place of the entries, and keeps their bytes', async () => {
    await writeAll();
    const log = await fixture.open();
    for (const index of [3, 4]) damagePayload(index);
    const damaged = fs.readFileSync(pathOf(3)).subarray(offsetOf(3), offsetOf(5));
    await scrub(log);
    expect(await log.acceptLoss(log.damage[0]!, facts)).toBe(true);
    expect(log.damage).toEqual([]);
    const tombstones = log.read(3, 4, Infinity);
    expect(tombstones.map(({ type }) => type)).toEqual([
      entryType.appliedTombstone,
      entryType.skippedTombstone,
    ]);
    expect(readAll(log).map(identity)).toEqual(ENTRIES.map(identity));
    expect(await log.readRecord(entry(3).position + 56, 200)).toBeNull();
    const quarantine = join(dirname(pathOf(3)), 'quarantine');
    const kept = fs.readdirSync(quarantine).map((name) => fs.readFileSync(join(quarantine, name)));
    expect(kept.map((bytes) => bytes.equals(damaged))).toEqual([true]);
    await log.close();
  });

  it('fills a missing segment of a log without other replicas', async () => {
    await writeAll();
    fixture.peers = { ...fixture.peers!, hasPeers: () => false, mayAwaitOperator: true };
    fs.rmSync(pathOf(6));
    const log = await fixture.open();
    expect([indexes(log), log.headerlessCount]).toEqual(['6-10', 5]);
    expect(await log.acceptLoss(log.damage[0]!, facts)).toBe(true);
    await log.close();
    const reopened = await fixture.open();
    expect(reopened.isIncomplete).toBe(false);
    expect(frames(reopened.read(11, 15, Infinity))).toEqual(frames(ENTRIES.slice(10)));
    await reopened.close();
  });

  it('yields no record from a replicated tombstone, whether it is cached or large', async () => {
    const [lost, ...later] = makeEntries({ count: 12, payloadBytes: 70_000 }) as [Entry];
    const tombstone = sealTombstone({ ...lost, sizeBytes: lost.frame.length }, facts);
    const log = await fixture.open({ cacheBytes: '4MiB', segmentSizeBytes: '4MiB' });
    const written = log.append([tombstone, ...later]);
    expect(await log.readRecord(56, 20_000)).toBeNull();
    await written;
    expect([await log.readRecord(56, 20_000), log.damage]).toEqual([null, []]);
    await log.close();
    const reopened = await fixture.open();
    for (const at of [56, 30_000]) expect(await reopened.readRecord(at, 20_000)).toBeNull();
    await reopened.close();
  });

  it('is not needed for an entry that is still in memory', async () => {
    const log = await fixture.open({ cacheBytes: '1MiB' });
    await log.append(ENTRIES);
    for (const index of [3, 4]) damagePayload(index);
    await scrub(log);
    expect(indexes(log)).toBe('3-4');
    await log.verify(entry(3).position, 1);
    expect(log.damage).toEqual([]);
    await expectRepair(log);
  });
});

describe('a segment file that is removed while the log is open', () => {
  let disk: RecordingDisk;
  let log: CommitLog;
  beforeEach(async () => {
    disk = new RecordingDisk();
    log = await fixture.open({}, disk);
    await log.append(ENTRIES.slice(0, 13));
  });

  /** Starts `work` when the first part of the copy is written, and not yet synced. */
  async function restoreDuring(index: number, work: () => Promise<unknown>): Promise<number> {
    let working: Promise<unknown> | undefined;
    disk.failAt = (note) => {
      if (/^sync \d+\.tmp/.test(note)) working ??= work();
      return false;
    };
    fs.rmSync(pathOf(index));
    const count = await log.restoreFiles(entry(index).position);
    expect(working).toBeDefined();
    await working;
    expect(fs.readdirSync(fixture.directory).filter((name) => /\d\.tmp/.test(name))).toEqual([]);
    return count;
  }

  it.each([1, 6, 11])('is restored, with the appends during and after that (%i)', async (index) => {
    expect(await restoreDuring(index, () => log.append([entry(14)]))).toBe(1);
    await log.append([entry(15)]);
    expect(await log.restoreFiles(entry(index).position)).toBe(0);
    await expectRepair(log);
  });

  it('gets its name only when it is durable', async () => {
    await restoreDuring(1, () => Promise.resolve());
    const at = disk.notes.indexOf('rename 0');
    expect(disk.notes.slice(0, at).findLast((note) => note.endsWith(' 0.tmp'))).toBe('sync 0.tmp');
    expect(disk.notes.slice(at)).toContain('syncdir commitlog');
    await log.close();
  });

  it.each([
    [13, 1],
    [8, 0],
  ])('follows a truncation from entry %i during the copy', async (index, count) => {
    expect(await restoreDuring(11, () => log.discardFrom(index))).toBe(count);
    await expectRepair(log, index - 1);
  });

  it('keeps a repair during the copy', async () => {
    damagePayload(3);
    await scrub(log);
    await restoreDuring(1, () => log.repair([entry(3)]));
    await expectRepair(log, 13);
  });

  it('does not outlast its deletion by retention, which also accepts a missing file', async () => {
    fs.rmSync(pathOf(6));
    await restoreDuring(1, () => log.compactThrough(10));
    expect([pathOf(1), pathOf(6)].filter((path) => fs.existsSync(path))).toEqual([]);
    await log.close();
  });

  it.each(['sync 0.tmp', 'rename 0'])('is restored later if "%s" fails', async (failing) => {
    fs.rmSync(pathOf(1));
    disk.failAt = (note) => note === failing;
    await expect(log.restoreFiles(0)).rejects.toThrow('injected');
    disk.failAt = () => false;
    await log.append(ENTRIES.slice(13));
    expect(await log.restoreFiles(0)).toBe(1);
    await expectRepair(log);
  });
});

it('repairs a lost entry header whose position in the index file is damaged too', async () => {
  await writeAll();
  const indexPath = `${pathOf(3)}.idx`;
  const { size } = fs.statSync(indexPath);
  zero(indexPath, size - 8, size);
  zero(pathOf(3), offsetOf(3), offsetOf(3) + 8);
  const log = await fixture.open();
  await scrub(log);
  expect(indexes(log)).toBe('3-3');
  await expectRepair(log);
});

describe('an index file that is damaged while the log is open', () => {
  const facts = { appliedIndex: 0, recordsTerm: 0 };
  const indexPath = (): string => `${pathOf(1)}.idx`;
  const loseHeader = (index: number): void =>
    zero(pathOf(index), offsetOf(index), offsetOf(index) + 8);
  let disk: RecordingDisk;
  let log: CommitLog;
  let intact: Buffer;

  beforeEach(async () => {
    await writeAll();
    log = await fixture.open({}, (disk = new RecordingDisk()));
    intact = fs.readFileSync(indexPath());
    zero(indexPath(), intact.length - 8, intact.length);
  });
  afterEach(() => log.close());

  it.each(['damaged', 'removed'])('is written again by the scrub: %s', async (fault) => {
    if (fault === 'removed') fs.rmSync(indexPath());
    disk.failAt = (note) => note === 'sync 0.idx.tmp';
    for (let i = 0; i < 2; i++) await expect(log.restoreFiles(0)).rejects.toThrow('injected');
    disk.failAt = () => false;
    expect([await log.restoreFiles(0), await log.restoreFiles(0)]).toEqual([1, 0]);
    expect(fs.readFileSync(indexPath())).toEqual(intact);
  });

  it('is written again after a read has met the damage', async () => {
    expect(frames(readAll(log))).toEqual(frames(ENTRIES));
    // It waits for the repair that the read has started, and finds nothing left.
    expect(await log.restoreFiles(0)).toBe(0);
    expect(fs.readFileSync(indexPath())).toEqual(intact);
  });

  it('does not outlast the deletion of its segment', async () => {
    readAll(log);
    await Promise.all([log.restoreFiles(0), log.compactThrough(5)]);
    expect(fs.readdirSync(fixture.directory).filter((name) => /^0+\b/.test(name))).toEqual([]);
  });

  it.each([
    [[1], '1-1'],
    [[2, 4], '2-2,4-4'],
    [[2, 3], '2-3'],
    [[3, 4, 5], '3-5'],
    [[1, 2, 3, 4, 5], '1-5'],
  ])('with the headers of entries %j, costs only those until their repair', async (lost, known) => {
    lost.forEach(loseHeader);
    await scrub(log);
    expect([indexes(log), log.isIncomplete]).toEqual([known, false]);
    for (const { index, frame } of ENTRIES.filter(({ index }) => !lost.includes(index)))
      expect(log.read(index, index, 1)[0]!.frame.equals(frame)).toBe(true);
    for (const index of lost.toReversed()) expect(await log.repair([entry(index)])).toBe(1);
    expect([indexes(log), log.headerlessCount]).toEqual(['', 0]);
    expect(frames(readAll(log))).toEqual(frames(ENTRIES));
    await log.restoreFiles(0);
    expect(fs.readFileSync(indexPath())).toEqual(intact);
  });

  it('with a header, makes a read report the entries that it cannot locate', async () => {
    loseHeader(2);
    await expect(log.entryAt(entry(2).position)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
    expect([indexes(log), log.headerlessCount]).toEqual(['2-5', 4]);
    await expectRepair(log);
  });

  it('with a header, lets no accepted loss take the intact entries after it', async () => {
    loseHeader(2);
    expect(() => log.read(2, 2, 1)).toThrow('entry 2');
    expect([await log.acceptLoss(log.damage[0]!, facts), indexes(log)]).toEqual([false, '2-2']);
    expect(await log.acceptLoss(log.damage[0]!, facts)).toBe(true);
    expect(frames(log.read(3, 15, Infinity))).toEqual(frames(ENTRIES.slice(2)));
  });

  it('with a page that is unreadable for a moment, leaves no damage', async () => {
    disk.unreadableOffset = offsetOf(2);
    expect(() => log.read(2, 2, 1)).toThrow('entry 2');
    disk.unreadableOffset = -1;
    await log.verify(log.damage[0]!.fromPosition, 1);
    expect(log.damage).toEqual([]);
  });

  it('with several headers, lets a leader replace the entries from one of them on', async () => {
    [2, 3, 4].forEach(loseHeader);
    const fresh = makeEntriesBehind(entry(3), { count: 9, payloadBytes: 9_000, term: 4 });
    await log.append(fresh);
    await scrub(log);
    expect([indexes(log), await log.repair(ENTRIES.slice(1, 3))]).toEqual(['2-3', 2]);
    await log.close();
    log = await fixture.open();
    expect(frames(readAll(log))).toEqual(frames([...ENTRIES.slice(0, 3), ...fresh]));
  });
});

it('repairs entries of different sizes in any block of a damaged index', async () => {
  const entries = makeEntries({ count: 1, payloadBytes: 24 });
  while (entries.length < 9_000)
    entries.push(
      ...makeEntriesBehind(entries.at(-1)!, { count: 3, payloadBytes: 24 + (entries.length % 7) }),
    );
  const flags = { segmentSizeBytes: '1MiB' };
  let log = await fixture.open(flags);
  await log.append(entries);
  await log.roll();
  await log.close();
  log = await fixture.open(flags);
  const path = fixture.segment(0);
  const intact = fs.readFileSync(`${path}.idx`);
  fs.rmSync(`${path}.idx`);
  // From the end of the first block into the second one.
  zero(path, HEAD + entries[4_090]!.position, HEAD + entries[4_100]!.position);
  await scrub(log);
  expect(indexes(log)).toBe('4091-4100');
  for (const [from, end] of [
    [4_094, 4_098],
    [4_090, 4_094],
    [4_098, 4_100],
  ] as const)
    expect(await log.repair(entries.slice(from, end))).toBe(end - from);
  expect(frames(readAll(log))).toEqual(frames(entries));
  await log.restoreFiles(0);
  expect(fs.readFileSync(`${path}.idx`).equals(intact)).toBe(true);
  await log.close();
});

it('returns no other entry for a position whose entry it cannot locate', async () => {
  const small = makeEntries({ count: 2, payloadBytes: 24 });
  const entries = [...small, ...makeEntriesBehind(small[1]!, { count: 1, payloadBytes: 9_000 })];
  let log = await fixture.open();
  await log.append(entries);
  await log.roll();
  await log.close();
  const disk = new RecordingDisk();
  log = await fixture.open({}, disk);
  fs.rmSync(`${fixture.segment(0)}.idx`);
  // The first header is unreadable only while the index is rebuilt.
  disk.unreadableOffset = HEAD;
  log.indexAt(0);
  disk.unreadableOffset = -1;
  const { position } = entries[1]!;
  await expect(log.entryAt(position)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
  await scrub(log);
  expect([(await log.entryAt(position))?.index, log.damage]).toEqual([2, []]);
  await log.close();
});
