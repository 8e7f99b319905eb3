import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, type Disk } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { DATA_HEADER_BYTES } from './data-format.js';
import { readDataPart } from './data-reader.js';
import { MissingBlock } from './part-repair.js';
import { type ArchiveFileInfo } from './ports.js';
import { ArchiveFixture, copyOf, type LoggedRecord } from './testing/archive-fixture.js';

let f: ArchiveFixture;
/** Each has a block of its own. */
let records: LoggedRecord[];
let file: ArchiveFileInfo;
/** The file that each test starts with, and its data part. */
let first: ArchiveFileInfo;
let intact: Buffer;

beforeEach(async () => {
  f = new ArchiveFixture();
  f.limits = { blockBytes: 2048 };
  await f.open();
  records = [0, 1, 2, 3].flatMap(() =>
    f.append([{ topic: 't', queueId: 0, body: randomBytes(5000) }]),
  );
  file = first = await f.archive();
  intact = readFileSync(f.path(file, 'data'));
});
afterEach(() => f.remove());

/** A copy with a flipped bit in the payload of each of these blocks, or `offset` bytes into it. */
async function damaged(part: Buffer, blocks: readonly number[], offset = 1000): Promise<Buffer> {
  const copy = Buffer.from(part);
  const { name } = part === intact ? first : file;
  for await (const piece of readDataPart(name, copyOf(part), part.length))
    if (piece.kind === 'block' && blocks.includes(piece.fromOffset)) copy[piece.at + offset]! ^= 1;
  return copy;
}

function damageLocally(bytes: Buffer, target = file): void {
  writeFileSync(f.path(target, 'data'), bytes);
  f.store.markDamaged(target.name, 'data');
}

const localCopies = () => f.store.repair.localCopies(file.name, 'data');
const readable = async (): Promise<number[]> => {
  const found = await Promise.all(records.map(({ position }) => f.store.recordAt(position)));
  return records
    .filter(({ record }, i) => found[i]?.record.equals(record))
    .map(({ offset }) => offset);
};

async function lostOffsets(isInLog = (_: number) => false): Promise<string> {
  const { repair } = f.store;
  const damage = await repair.findDamage(file, await localCopies());
  const { runs, isComplete } = await repair.lostRecords(file, damage, async (at) => isInLog(at));
  return runs.map((run) => `${run.fromOffset}..${run.endOffset}`).join() + (isComplete ? '' : '?');
}

test('assembles a data part from copies that are each damaged, short or of another file', async () => {
  const other = readFileSync(f.path(await f.write({ files: [file] }), 'data'));
  damageLocally((await damaged(intact, [0, 1, 3], 3)).fill(0, 0, DATA_HEADER_BYTES));
  const short = (await damaged(intact, [1])).subarray(0, -1);
  const copies = [other, short, await damaged(intact, [0, 2])].map(copyOf);
  await f.store.repair.assemble(file, 'data', [...(await localCopies()), ...copies]);
  expect(readFileSync(f.path(file, 'data')).equals(intact)).toBe(true);
  expect(f.store.holds(file.name, 'data')).toBe(true);
});

test('replaces a part after the job that reads it, and serves its intact blocks until then', async () => {
  damageLocally(await damaged(intact, [1]));
  const { repair } = f.store;
  let repairing!: Promise<void>;
  await repair.postponeDuring([file], async () => {
    repairing = repair.assemble(file, 'data', [copyOf(intact)]);
    const temporary = `${f.path(file, 'data')}.tmp`;
    await waitFor(() => statSync(temporary, { throwIfNoEntry: false })?.size === intact.length);
    await f.store.add(await f.write({ fromPosition: file.fromPosition }));
    expect((await f.store.recordAt(records[0]!.position))?.record).toEqual(records[0]!.record);
    expect(f.store.holds(file.name, 'data')).toBe(false);
  });
  await repairing;
  expect(await readable()).toEqual([0, 1, 2, 3]);
});

test('reads a later copy only where the earlier ones fail', async () => {
  damageLocally(await damaged(intact, [2]));
  const offsets: number[] = [];
  const peer = (at: number, sizeBytes: number) => (offsets.push(at), copyOf(intact)(at, sizeBytes));
  await f.store.repair.assemble(file, 'data', [...(await localCopies()), peer]);
  expect([Math.min(...offsets) > 10_000, Math.max(...offsets) < 17_000]).toEqual([true, true]);
});

test('uses a copy that was set aside under the name of its object', async () => {
  damageLocally(await damaged(intact, [1]));
  mkdirSync(`${f.root}/archive.damaged`);
  writeFileSync(`${f.root}/archive.damaged/${file.name}-5f0c2e91d3b7a846.data`, intact);
  expect(await f.store.repair.findDamage(file, await localCopies())).toEqual([]);
});

test('uses the copies that were set aside, and the readable pages of its own', async () => {
  for (const [directory, blocks] of [
    ['archive.damaged', [0, 2, 3]],
    ['superseded/archive', [1, 2, 3]],
  ] as const) {
    mkdirSync(`${f.root}/${directory}`, { recursive: true });
    writeFileSync(`${f.root}/${directory}/${file.name}.data`, await damaged(intact, blocks));
  }
  const disk: Disk = {
    ...nodeDisk,
    open: async (path, options) => {
      const opened = await nodeDisk.open(path, options);
      const read = opened.read.bind(opened);
      const mediaError = Object.assign(new Error('I/O error'), { code: 'EIO' });
      if (path === f.path(file, 'data'))
        opened.read = (at, sizeBytes) =>
          at < 8192 ? Promise.reject(mediaError) : read(at, sizeBytes);
      return opened;
    },
  };
  const { repair } = await f.open({ disk });
  expect(await repair.findDamage(file, (await localCopies()).slice(0, 2))).toHaveLength(1);
  expect(await repair.findDamage(file, await localCopies())).toEqual([]);
  expect(await repair.localCopies(`../archive/${file.name}`, 'data')).toEqual([]);
});

test.each(['data', 'index'] as const)(
  'changes no %s part if a block has no intact copy',
  async (part) => {
    const own = await damaged(intact, [1, 2]);
    damageLocally(own);
    const copies = [...(await localCopies()), copyOf(await damaged(intact, [2, 3]))];
    await expect(f.store.repair.assemble(file, part, copies)).rejects.toThrow(MissingBlock);
    expect(readFileSync(f.path(file, 'data')).equals(own)).toBe(true);
    expect(readdirSync(f.directory).filter((name) => name.endsWith('.tmp'))).toEqual([]);
    expect(await f.store.repair.findDamage(file, copies)).toMatchObject([
      { header: { fromOffset: 2 } },
    ]);
  },
);

test('damage that is found at startup does not disturb the repair that follows', async () => {
  const path = f.path(file, 'index');
  const index = readFileSync(path);
  writeFileSync(path, index.subarray(0, -1));
  let listings = 0;
  let written!: () => void;
  const isWritten = new Promise<void>((resolve) => (written = resolve));
  const disk: Disk = {
    ...nodeDisk,
    // A further listing would take the output of the repair for the leftover of a crash.
    async list(directory) {
      if (directory === f.directory && ++listings > 1) await isWritten;
      return nodeDisk.list(directory);
    },
    open: (path, options) =>
      nodeDisk.open(path, options).finally(() => path.endsWith('.tmp') && written()),
  };
  await f.open({ disk });
  await f.store.repair.assemble(file, 'index', await localCopies());
  expect(readFileSync(path).equals(index)).toBe(true);
});

test('rebuilds a missing index part from a data part that is not local', async () => {
  const index = readFileSync(f.path(file, 'index'));
  await f.store.remove(file.name);
  await f.store.repair.assemble(file, 'index', [copyOf(intact)]);
  expect(readFileSync(f.path(file, 'index')).equals(index)).toBe(true);
});

test('an accepted loss drops only the blocks that no copy has, also without an index part', async () => {
  damageLocally(await damaged(intact, [1, 2]));
  await f.store.remove(file.name, 'index');
  expect(await lostOffsets()).toBe('1..2,2..3');
  const copies = [...(await localCopies()), copyOf(await damaged(intact, [0, 2], 3))];
  await f.store.repair.withRemains(file, copies, async (remains) => {
    await expect(f.combine([file], { remains })).rejects.toThrow('no intact copy');
    expect(await f.combine([file], { remains, acceptsLoss: true })).toMatchObject({
      hasLoss: true,
    });
  });
  expect(await readable()).toEqual([0, 1, 3]);
});

test('damage without an index part and a block header cannot be listed', async () => {
  damageLocally(await damaged(intact, [1], 3));
  expect(await lostOffsets()).toBe('1..2');
  await f.store.remove(file.name, 'index');
  expect(await lostOffsets()).toBe('?');
});

test('combines a damaged file with a damaged older file and a part of the log', async () => {
  const older = file;
  file = await f.archive({ files: [older] });
  damageLocally(await damaged(readFileSync(f.path(file, 'data')), [1, 2, 3]));
  damageLocally(await damaged(intact, [0, 2, 3]), older);
  expect(await lostOffsets()).toBe('2..4');
  const { position, record } = records[1]!;
  const log = { fromPosition: position + record.length, endPosition: file.endPosition };
  expect(await lostOffsets((at) => at >= log.fromPosition)).toBe('');
  expect(await f.combine([file, older], { logRanges: [log] })).toMatchObject({ hasLoss: false });
  for (const { name } of [file, older]) await f.store.remove(name);
  expect(await readable()).toEqual([0, 1, 2, 3]);
});

test('a data part that arrives without its index part can serve as an older file', async () => {
  await f.store.remove(file.name);
  await f.store.repair.assemble(file, 'data', [copyOf(intact)]);
  const { name, fromPosition, endPosition } = file;
  expect(f.store.unindexed()).toMatchObject([{ name, fromPosition, endPosition }]);
});

test('combines a damaged file with an older file that has lost its index part', async () => {
  const older = file;
  file = await f.archive({ files: [older] });
  await f.store.remove(older.name, 'index');
  await f.open();
  damageLocally(await damaged(readFileSync(f.path(file, 'data')), [1]));
  expect(await f.combine([file, ...f.store.unindexed()])).toMatchObject({ hasLoss: false });
  expect(await readable()).toEqual([0, 1, 2, 3]);
});

test.each([1, 3])(
  'without an index part, block %d is replaced from a log that starts at block 2',
  async (block) => {
    damageLocally(await damaged(intact, [block]));
    await f.store.remove(file.name, 'index');
    const { position, record } = records[1]!;
    const logRanges = [{ fromPosition: position + record.length, endPosition: file.endPosition }];
    const output = f.store.repair.withRemains(file, await localCopies(), (remains) =>
      f.combine([file], { remains, logRanges }),
    );
    if (block === 1) await expect(output).rejects.toThrow('no intact copy');
    else expect([(await output).hasLoss, await readable()]).toEqual([false, [0, 1, 2, 3]]);
  },
);

test.each([
  ['live', 'in the log'],
  ['live', 'nowhere else'],
  ['expired', 'in the log'],
  ['expired', 'nowhere else'],
])(
  'without an index part, only live commands of a block need a copy: %s, %s',
  async (age, place) => {
    const isInLog = place === 'in the log';
    const [command] = f.append([{ topic: 't', queueId: -1 }]);
    const older = file;
    file = await f.archive({ files: [older], endPosition: f.endPosition });
    await f.store.remove(older.name);
    const bytes = readFileSync(f.path(file, 'data'));
    for await (const piece of readDataPart(file.name, copyOf(bytes), bytes.length))
      if (piece.kind === 'block' && piece.queueId === -1)
        bytes[piece.at + piece.sizeBytes - 1]! ^= 1;
    damageLocally(bytes);
    await f.store.remove(file.name, 'index');
    f.setTopic('t', { commandsFromPosition: command!.position + Number(age === 'expired') });
    const log = { fromPosition: older.endPosition, endPosition: file.endPosition };
    const output = f.store.repair.withRemains(file, await localCopies(), (remains) =>
      f.combine([file], { remains, logRanges: isInLog ? [log] : [] }),
    );
    if (isInLog || age === 'expired') expect((await output).hasLoss).toBe(false);
    else await expect(output).rejects.toThrow('no intact copy');
  },
);

test('the output of a failed job stays known if it cannot be deleted', async () => {
  const name = '0000000000000000-9-x-1';
  // A directory cannot be unlinked.
  mkdirSync(f.path({ ...file, name }, 'index'));
  await expect(f.store.remove(name)).rejects.toThrow();
  expect([...f.store.local()].map((one) => one.name)).toContain(name);
  expect(f.store.holds(name, 'index')).toBe(false);
});

test('damage in deleted messages is no loss', async () => {
  damageLocally(await damaged(intact, [0]));
  f.setTopic('t', { startOffsets: [1] });
  expect(await f.combine([file])).toMatchObject({ hasLoss: false });
  expect(await readable()).toEqual([1, 2, 3]);
});
