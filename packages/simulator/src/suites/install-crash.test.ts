import { describe, expect, it } from '@jest/globals';
import { createPrng, loadConfig, silentLogger, type Clock } from '@raftmq/base';
import {
  type CommitLog,
  commitLogSettings,
  InstallInbox,
  KvStateStore,
  MemoryKvEngine,
  SavedStateSource,
  type CommitLogOptions,
} from '@raftmq/broker-store';
import { makeEntries, makeEntriesBehind } from '@raftmq/broker-store/testing';
import { type Entry } from '@raftmq/raft';
import { MemoryDisk } from './memory-disk.js';

const clock: Clock = { wallMs: () => 5_000, monotonicMs: () => 0, setTimer: () => () => undefined };
const config = loadConfig(commitLogSettings, { flags: { segmentSizeBytes: '64KiB' } });
const plan = { count: 100, payloadBytes: 2_000, term: 1 };

/** One machine: its disk, and its saved state. */
class Machine {
  readonly disk: MemoryDisk;
  state = new KvStateStore(new MemoryKvEngine());
  readonly #options: CommitLogOptions;
  log!: CommitLog;
  inbox!: InstallInbox;

  constructor(seed: number) {
    this.disk = new MemoryDisk(createPrng(seed));
    this.#options = {
      disk: this.disk,
      directory: '/data/commitlog',
      config,
      logger: silentLogger,
      clock,
    };
  }

  async start(): Promise<void> {
    const place = { disk: this.disk, directory: '/data/install', logger: silentLogger };
    this.inbox = await InstallInbox.open(place);
    this.log = await this.inbox.openLog(this.#options);
    await this.inbox.install(this.log, this.state);
  }

  async save(appliedIndex: number, rows: number): Promise<void> {
    const puts = new Map(
      Array.from({ length: rows }, (_, i) => [`topic/${i}`, Buffer.alloc(3_000, appliedIndex)]),
    );
    await this.state.save(appliedIndex, { puts, deletes: new Set() }, NOTHING);
    await this.state.flush();
  }

  async writeSnapshot(): Promise<void> {
    const reader = await new SavedStateSource(this.state, this.log, async () => undefined).open();
    await this.inbox.local.write(reader!, async () => undefined);
  }

  async restartWithoutState(): Promise<void> {
    await this.disk.crash(true);
    this.state = new KvStateStore(new MemoryKvEngine());
    await this.disk.drive(this.start());
  }

  async flipBit(path: string, at: number): Promise<void> {
    const file = await this.disk.open(path, { create: false });
    await file.write([Buffer.from([(await file.read(at, 1))[0]! ^ 1])], at);
    await file.sync();
  }
}

const NOTHING = { puts: new Map<string, Buffer>(), deletes: new Set<string>() };

/** A replica whose log begins behind entry 60 or so, with the state of entry 95 saved. */
async function leader(): Promise<{ readonly machine: Machine; readonly entries: Entry[] }> {
  const machine = new Machine(1);
  const entries = makeEntries(plan);
  await machine.disk.drive(machine.start());
  await machine.disk.drive(machine.log.append(entries));
  await machine.disk.drive(machine.log.compactThrough(70));
  await machine.save(95, 200);
  return { machine, entries };
}

async function transfer(from: Machine, to: Machine): Promise<void> {
  const reader = (await new SavedStateSource(from.state, from.log, async () => undefined).open())!;
  await to.disk.drive(to.inbox.begin());
  for (let block = await reader.next(); block !== null; block = await reader.next())
    await to.disk.drive(to.inbox.write(block));
  await to.disk.drive(to.inbox.finish());
  await reader.close();
}

async function rowsOf({ state }: Machine): Promise<[number, number, number | undefined]> {
  const { appliedIndex, rows, installed } = await state.load();
  return [appliedIndex, rows.size, installed?.term];
}

describe('a snapshot install', () => {
  it("starts the log where the leader's log starts, and replaces all rows", async () => {
    const { machine: from, entries } = await leader();
    const to = new Machine(2);
    await to.disk.drive(to.start());
    await to.disk.drive(to.log.append(entries.slice(0, 20)));
    await to.save(15, 300);
    await transfer(from, to);
    await to.disk.drive(to.log.close());
    await to.disk.drive(to.start());
    expect(to.log.base).toEqual(from.log.base);
    expect([to.log.lastIndex, to.log.endPosition]).toEqual([
      to.log.base.index,
      from.log.firstPosition,
    ]);
    expect(await rowsOf(to)).toEqual([95, 200, 1]);
    // Appends continue from there, and a save ends the ConsumeQueue rebuild.
    await to.disk.drive(to.log.append(entries.slice(to.log.lastIndex)));
    expect(to.log.lastIndex).toBe(100);
    await to.save(96, 1);
    expect(await rowsOf(to)).toEqual([96, 200, undefined]);
  });

  it.each([0, 1])(
    'resets the log only if files replace all of it (%d bytes lacking)',
    async (lacking) => {
      const { machine: from, entries } = await leader();
      const to = new Machine(2);
      await to.disk.drive(to.start());
      await to.disk.drive(to.log.append(entries.slice(0, 20)));
      await to.save(15, 300);
      to.inbox.guard = {
        prepare: () => true,
        mayDiscardLog: async () => true,
        verifyFiles: async () => to.log.endPosition - lacking,
      };
      await transfer(from, to);
      await to.disk.drive(to.log.close());
      await to.disk.drive(to.start());
      const expected = lacking === 0 ? [from.log.base.index, 95] : [20, 15];
      expect([to.log.lastIndex, await to.state.savedIndex()]).toEqual(expected);
    },
  );

  it('keeps a matching log, and a state that continues from that log', async () => {
    const { machine: from, entries } = await leader();
    for (const saved of [0, 99]) {
      const to = new Machine(3);
      await to.disk.drive(to.start());
      await to.disk.drive(to.log.append(entries));
      await to.disk.drive(to.log.compactThrough(40));
      if (saved > 0) await to.save(saved, 7);
      const { base } = to.log;
      await transfer(from, to);
      await to.disk.drive(to.log.close());
      await to.disk.drive(to.start());
      expect([to.log.base, to.log.lastIndex]).toEqual([base, 100]);
      expect(await rowsOf(to)).toEqual(saved > 0 ? [99, 7, undefined] : [95, 200, 1]);
    }
  });

  it('replaces a log that holds another entry there, however long it is', async () => {
    const { machine: from, entries } = await leader();
    const to = new Machine(4);
    const other = makeEntriesBehind(entries[29]!, { ...plan, term: 2 });
    await to.disk.drive(to.start());
    await to.disk.drive(to.log.append([...entries.slice(0, 30), ...other]));
    await transfer(from, to);
    await to.disk.drive(to.log.close());
    await to.disk.drive(to.start());
    expect([to.log.base, to.log.lastIndex]).toEqual([from.log.base, from.log.base.index]);
  });

  it('is abandoned and removed when the disk has no space for it', async () => {
    const { machine: from, entries } = await leader();
    const to = new Machine(5);
    const { disk } = to;
    disk.failCode = 'ENOSPC';
    await disk.drive(to.start());
    await disk.drive(to.log.append(entries.slice(0, 20)));
    const incoming = '/data/install/incoming';
    const cases = [
      `write ${incoming}`,
      `sync ${incoming}`,
      `rename ${incoming}`,
      'sync /data/install',
    ];
    for (const label of cases) {
      disk.failNext = label;
      await expect(transfer(from, to)).rejects.toMatchObject({
        code: 'DISK_FULL',
        message: expect.stringMatching(
          /disk of \/data\/install .* \d+ bytes are free, more than \d+/,
        ),
      });
      expect(await disk.list('/data/install')).toEqual([]);
    }
    // The replica's own votes and entries also need space.
    disk.freeBytes = 64 * 1024 ** 2;
    await expect(transfer(from, to)).rejects.toMatchObject({ code: 'DISK_FULL' });
    disk.freeBytes = 1024 ** 3;
    disk.failCode = 'EIO';
    disk.failNext = `write ${incoming}`;
    await expect(transfer(from, to)).rejects.toMatchObject({ code: 'EIO' });
    await transfer(from, to);
    await disk.drive(to.log.close());
    await disk.drive(to.start());
    expect(to.log.base).toEqual(from.log.base);
  });

  it('is atomic, wherever the power loss occurs', async () => {
    const { machine: from, entries } = await leader();
    let kept = 0;
    let replaced = 0;
    for (let seed = 1; seed <= 120; seed++) {
      const random = createPrng(seed);
      const to = new Machine(seed);
      await to.disk.drive(to.start());
      await to.disk.drive(to.log.append(entries.slice(0, 20)));
      await to.save(15, 3);
      // Crash during the transfer or the following startup, possibly several times.
      const steps = random.integer(0, 40);
      const work = random.withProbability(0.3)
        ? transfer(from, to)
        : transfer(from, to).then(() => to.start());
      void work.catch(() => undefined);
      for (let i = 0; i < steps; i++) await oneStep(to.disk);
      for (let crashes = random.integer(1, 3); crashes > 0; crashes--) {
        await to.disk.crash(random.withProbability(0.7));
        void to.start().catch(() => undefined);
        for (let i = random.integer(0, 25); i > 0; i--) await oneStep(to.disk);
      }
      await to.disk.crash(true);
      await to.disk.drive(to.start());
      const [appliedIndex, rows] = await rowsOf(to);
      if (appliedIndex === 15) {
        kept++;
        expect([to.log.firstIndex, to.log.lastIndex, rows]).toEqual([1, 20, 3]);
      } else {
        replaced++;
        expect([appliedIndex, rows]).toEqual([95, 200]);
        expect(to.log.base).toEqual(from.log.base);
        expect(to.inbox.local.index).toBe(95);
      }
    }
    expect(Math.min(kept, replaced)).toBeGreaterThan(10);
  });

  it('is refused when a block is damaged, missing or out of place', async () => {
    const { machine: from } = await leader();
    const to = new Machine(5);
    await to.disk.drive(to.start());
    const reader = (await new SavedStateSource(
      from.state,
      from.log,
      async () => undefined,
    ).open())!;
    const blocks: Buffer[] = [];
    for (let block = await reader.next(); block !== null; block = await reader.next())
      blocks.push(block);
    expect(blocks.length).toBeGreaterThan(3);
    const damaged = Buffer.from(blocks[1]!);
    damaged[100]! ^= 1;
    const wrong = [
      [blocks[1]!],
      [blocks[0]!, blocks[0]!],
      [blocks[0]!, damaged],
      [blocks[0]!, blocks[1]!, blocks.at(-1)!],
    ];
    for (const sent of wrong) {
      await to.disk.drive(to.inbox.begin());
      for (const block of sent.slice(0, -1)) await to.disk.drive(to.inbox.write(block));
      await expect(to.inbox.write(sent.at(-1)!)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
      await expect(to.inbox.finish()).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    }
  });
});

describe('the local snapshot', () => {
  const SNAPSHOT = '/data/install/snapshot';

  it('is the received one after an install, and replaces a state that is lost later', async () => {
    const to = new Machine(2);
    await to.disk.drive(to.start());
    await transfer((await leader()).machine, to);
    await to.disk.drive(to.start());
    await to.restartWithoutState();
    expect(await rowsOf(to)).toEqual([95, 200, 1]);
  });

  it('replaces an older state, and leaves a newer one', async () => {
    const { machine } = await leader();
    await machine.disk.drive(machine.writeSnapshot());
    for (const [saved, expected] of [
      [99, [99, 200, undefined]],
      [90, [95, 200, 1]],
    ] as const) {
      await machine.save(saved, 1);
      await machine.disk.drive(machine.start());
      expect(await rowsOf(machine)).toEqual(expected);
    }
  });

  it('is the old or the new one, wherever the power loss occurs', async () => {
    const indexes = new Set<number>();
    for (let steps = 0; steps < 30; steps++) {
      const { machine } = await leader();
      await machine.disk.drive(machine.writeSnapshot());
      await machine.save(99, 200);
      let isWritten = false;
      void machine.writeSnapshot().then(() => (isWritten = true));
      for (let i = 0; i < steps; i++) await oneStep(machine.disk);
      const allowed = isWritten ? [99] : [95, 99];
      await machine.restartWithoutState();
      const [index, rows] = await rowsOf(machine);
      expect([allowed.includes(index), rows]).toEqual([true, 200]);
      expect(await machine.disk.list('/data/install')).toEqual(['snapshot']);
      indexes.add(index);
    }
    expect([...indexes]).toEqual([95, 99]);
  });

  it.each([20, 400_000])('restores nothing with a flipped bit in byte %i', async (at) => {
    const { machine } = await leader();
    await machine.disk.drive(machine.writeSnapshot());
    await machine.disk.drive(machine.flipBit(SNAPSHOT, at));
    await machine.save(90, 1);
    await machine.disk.drive(machine.start());
    expect([await rowsOf(machine), machine.inbox.local.index]).toEqual([[90, 200, undefined], 0]);
  });

  it('is verified in slices, and reported when it is damaged', async () => {
    const { machine } = await leader();
    const { disk, inbox } = machine;
    let losses = 0;
    inbox.local.onLost.add(() => void losses++);
    await disk.drive(machine.writeSnapshot());
    await disk.drive(machine.flipBit(SNAPSHOT, 400_000));
    const first = await disk.drive(inbox.local.verify('', 100_000));
    expect([first.damaged, losses]).toEqual([0, 0]);
    const second = await disk.drive(inbox.local.verify(first.next!, 100_000));
    expect([second.damaged, second.next, losses, inbox.local.index]).toEqual([1, null, 1, 0]);
  });

  it('is reported as removed even if the next one replaces it first', async () => {
    const { machine } = await leader();
    const { disk, inbox } = machine;
    let losses = 0;
    inbox.local.onLost.add(() => void losses++);
    await disk.drive(machine.writeSnapshot());
    await disk.drive(disk.unlink(SNAPSHOT));
    await disk.drive(machine.writeSnapshot());
    expect([losses, inbox.local.index]).toEqual([1, 95]);
  });

  it('is not replaced by a file that reads back differently, or that does not fit', async () => {
    const { machine } = await leader();
    const { disk, inbox } = machine;
    await disk.drive(machine.writeSnapshot());
    await machine.save(99, 200);
    const blocks = [Buffer.alloc(100)];
    const garbage = { next: async () => blocks.pop() ?? null };
    await expect(disk.drive(inbox.local.write(garbage, async () => undefined))).rejects.toThrow(
      'does not contain what was written',
    );
    disk.freeBytes = 300_000;
    await expect(disk.drive(machine.writeSnapshot())).rejects.toThrow(/needs 7\d{5} bytes/);
    // The second attempt only measures the state.
    disk.failNext = `write ${SNAPSHOT}.next`;
    await expect(disk.drive(machine.writeSnapshot())).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect([await disk.list('/data/install'), inbox.local.index]).toEqual([['snapshot'], 95]);
    disk.failNext = null;
    disk.freeBytes = 800_000;
    await disk.drive(machine.writeSnapshot());
    expect(inbox.local.index).toBe(99);
  });
});

/** Lets promises run until the disk has something to do, and does it. */
async function oneStep(disk: MemoryDisk): Promise<void> {
  for (let i = 0; i < 20 && disk.waitingCount === 0; i++)
    await new Promise((resolve) => setImmediate(resolve));
  disk.step();
}

it('a cut of the log within a segment is atomic, wherever the power loss occurs', async () => {
  const entries = makeEntries(plan);
  const firstIndexes = new Set<number>();
  for (let seed = 0; seed < 40; seed++) {
    const machine = new Machine(seed);
    const { disk } = machine;
    await disk.drive(machine.start());
    await disk.drive(machine.log.append(entries));
    const cut = machine.log.cutAtReopen(entries[44]!.position);
    void cut.then(() => machine.start()).catch(() => undefined);
    for (let i = 0; i < seed; i++) await oneStep(disk);
    await disk.crash(true);
    await disk.drive(machine.start());
    const { log } = machine;
    firstIndexes.add(log.firstIndex);
    const read: Entry[] = [];
    for (let index = log.firstIndex; index <= 100; index++) read.push(...log.read(index, index, 1));
    const expected = entries.slice(log.firstIndex - 1);
    expect(read.every(({ frame }, i) => frame.equals(expected[i]!.frame))).toBe(true);
    expect((await disk.list('/data/commitlog')).join()).not.toContain('.cut');
  }
  expect(firstIndexes).toEqual(new Set([1, 45]));
});
