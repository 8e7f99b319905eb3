import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger, type Disk } from '@raftmq/base';
import { PeerRegistry, type PeerRegistryOptions } from './peer-registry.js';
import { type PeerEpoch } from './peer-record.js';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const open = (options: Partial<PeerRegistryOptions> = {}): Promise<PeerRegistry> =>
  PeerRegistry.open({
    disk: nodeDisk,
    directory: join(root, 'raft'),
    logger: silentLogger,
    mustExist: false,
    peers: [1, 2],
    incarnation: () => 'me',
    session: 'now',
    onFailure: (error) => {
      throw error;
    },
    ...options,
  });

/** Closes the book, as the process ends, and opens it again. */
async function again(peerRegistry: PeerRegistry): Promise<PeerRegistry> {
  await peerRegistry.close();
  return open({ mustExist: true });
}

/** Whether the peer is known as what it says it is. */
async function meets(
  peerRegistry: PeerRegistry,
  id: number,
  peerEpoch: PeerEpoch,
): Promise<boolean> {
  const registered = peerRegistry.registerPeer(id, peerEpoch);
  await registered;
  return registered !== null;
}

/** The participation changes that peer responses caused; with `close`, all writes have ended. */
async function told(
  peerRegistry: PeerRegistry,
  responses: readonly {
    readonly id: number;
    readonly known?: boolean;
    readonly hasLog?: boolean;
  }[],
): Promise<boolean[]> {
  const heard: boolean[] = [];
  for (const { id, known = true, hasLog = false } of responses)
    peerRegistry.responded(id, known, hasLog, (participates) => heard.push(participates));
  await peerRegistry.close();
  return heard;
}

/** A disk whose syncs wait from `hold` until `release`. */
class HeldDisk {
  #gate: Promise<void> | null = null;
  release: () => void = () => undefined;

  hold(): void {
    this.#gate = new Promise((resolve) => (this.release = resolve));
  }

  readonly disk: Disk = {
    ...nodeDisk,
    open: async (path, options) => {
      const file = await nodeDisk.open(path, options);
      const sync = file.sync.bind(file);
      file.sync = async () => {
        await this.#gate;
        await sync();
      };
      return file;
    },
  };
}

/** Long enough for everything that waits for nothing. */
async function aMoment(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
}

const peerEpoch: PeerEpoch = { incarnation: 'first', admittedAt: 0, starts: 3, session: 's3' };

test('a group keeps its initial replicas until its log names others', async () => {
  await (await open({ peers: [1, 2] })).close();
  const withMore = await open({ peers: [1, 2, 3, 4], mustExist: true });
  expect(withMore.founders).toEqual([1, 2]);
  await withMore.close();
  await expect(open({ peers: [1, 3], mustExist: true })).rejects.toMatchObject({
    code: 'DATA_DIRECTORY_MISMATCH',
    message: expect.stringContaining('are 1, 2, and the configuration names 1, 3.'),
  });
  await expect(open({ peers: [], mustExist: true })).rejects.toThrow('names none.');
});

describe('the identity of a peer', () => {
  test('survives a restart of this replica', async () => {
    let peerRegistry = await open();
    expect(await meets(peerRegistry, 1, peerEpoch)).toBe(true);
    peerRegistry = await again(peerRegistry);
    expect(await meets(peerRegistry, 1, peerEpoch)).toBe(true);
    expect(await meets(peerRegistry, 1, { ...peerEpoch, incarnation: 'second' })).toBe(false);
    expect(await meets(peerRegistry, 2, { ...peerEpoch, incarnation: 'of another' })).toBe(true);
    await peerRegistry.close();
  });

  test('is the same after the peer restarts, but differs for an old copy of its data', async () => {
    let peerRegistry = await open();
    expect(await meets(peerRegistry, 1, peerEpoch)).toBe(true);
    expect(await meets(peerRegistry, 1, { ...peerEpoch, starts: 4, session: 's4' })).toBe(true);
    peerRegistry = await again(peerRegistry);
    expect(await meets(peerRegistry, 1, peerEpoch)).toBe(false);
    expect(
      await meets(peerRegistry, 1, { ...peerEpoch, starts: 4, session: 'a copy of then' }),
    ).toBe(false);
    expect(await meets(peerRegistry, 1, { ...peerEpoch, starts: 5, session: 's5' })).toBe(true);
    await peerRegistry.close();
  });

  test('changes only with an admission, after which the previous one no longer matches', async () => {
    let peerRegistry = await open();
    const second: PeerEpoch = { incarnation: 'second', admittedAt: 0, starts: 1, session: 't1' };
    expect(await meets(peerRegistry, 1, peerEpoch)).toBe(true);
    expect(await meets(peerRegistry, 1, second)).toBe(false);
    expect(await meets(peerRegistry, 1, { ...second, admittedAt: 40 })).toBe(true);
    peerRegistry = await again(peerRegistry);
    expect(await meets(peerRegistry, 1, { ...peerEpoch, starts: 9, session: 's9' })).toBe(false);
    expect(await meets(peerRegistry, 1, { ...second, admittedAt: 40, starts: 2 })).toBe(true);
    expect(await meets(peerRegistry, 1, { ...second, admittedAt: 30, starts: 8 })).toBe(false);
    await peerRegistry.close();
  });
});

describe('this replica', () => {
  test('participates only when all peers know it, also after a restart', async () => {
    const peerRegistry = await open();
    expect(peerRegistry.participates).toBe(false);
    expect(await told(peerRegistry, [{ id: 1 }, { id: 1 }])).toEqual([]);
    const second = await open({ mustExist: true });
    expect(second.participates).toBe(false);
    expect(await told(second, [{ id: 2 }])).toEqual([true]);
    const third = await open({ mustExist: true });
    expect(third.participates).toBe(true);
    await third.close();
  });

  test.each([
    ['one peer reports an identity mismatch', { id: 2, known: false }],
    ['one peer has a log already', { id: 2, hasLog: true }],
  ])('recovers when it is new and %s, whatever comes later', async (_name, response) => {
    expect(await told(await open(), [{ id: 1 }, response, { id: 2 }, { id: 1 }])).toEqual([]);
    const peerRegistry = await open({ mustExist: true });
    expect(peerRegistry.participates).toBe(false);
    expect(await told(peerRegistry, [{ id: 1 }, { id: 2 }])).toEqual([]);
  });

  test('stops participating when a peer reports an identity mismatch, until a leader admits it', async () => {
    expect(await told(await open(), [{ id: 1 }, { id: 2, hasLog: false }])).toEqual([true]);
    const old = await open({ mustExist: true });
    expect(
      await told(old, [
        { id: 1, hasLog: true },
        { id: 2, known: false },
      ]),
    ).toEqual([false]);
    const peerRegistry = await open({ mustExist: true });
    expect(peerRegistry.participates).toBe(false);
    let announced = 0;
    peerRegistry.onAdmitted.add(() => void announced++);
    await peerRegistry.admitted(17);
    expect(announced).toBe(1);
    expect(peerRegistry.participates).toBe(true);
    const next = await again(peerRegistry);
    expect(next.participates).toBe(true);
    expect(next.peerEpoch).toEqual({
      incarnation: 'me',
      session: 'now',
      admittedAt: 17,
      starts: 4,
    });
    // A majority lost power and entries: the index is one that was there before, and peers must see something newer.
    await next.admitted(9);
    expect(next.peerEpoch.admittedAt).toBe(18);
    await next.close();
  });

  test('participates from the start when it has no peers', async () => {
    const peerRegistry = await open({ peers: [] });
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
  });
});

describe('while the disk is busy', () => {
  test('a peer that reconnects is not known until its first registration is durable', async () => {
    const held = new HeldDisk();
    const peerRegistry = await open({ disk: held.disk });
    held.hold();
    const known: string[] = [];
    const calls = ['first', 'again'].map(async (call) => {
      await peerRegistry.registerPeer(1, peerEpoch);
      known.push(call);
    });
    await aMoment();
    expect(known).toEqual([]);
    held.release();
    await Promise.all(calls);
    expect(known).toHaveLength(2);
    await peerRegistry.close();
  });

  test('a replica does not start to participate if a peer reports an identity mismatch meanwhile', async () => {
    const held = new HeldDisk();
    const peerRegistry = await open({ disk: held.disk });
    const heard: boolean[] = [];
    const notify = (participates: boolean): void => void heard.push(participates);
    peerRegistry.responded(1, true, false, notify);
    held.hold();
    peerRegistry.responded(2, true, false, notify);
    peerRegistry.responded(1, false, false, notify);
    held.release();
    await peerRegistry.close();
    expect(peerRegistry.participates).toBe(false);
    expect(heard).not.toContain(true);
  });
});

test('refuses missing and damaged files, and survives one that is damaged', async () => {
  await expect(open({ mustExist: true })).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
  const peerRegistry = await open();
  await meets(peerRegistry, 1, peerEpoch);
  await peerRegistry.close();
  const path = join(root, 'raft', 'peers-a');
  const bytes = readFileSync(path);
  bytes[100]! ^= 1;
  writeFileSync(path, bytes);
  const second = await open({ mustExist: true });
  expect(await meets(second, 1, { ...peerEpoch, incarnation: 'second' })).toBe(false);
  await second.close();
  writeFileSync(path, bytes);
  writeFileSync(join(root, 'raft', 'peers-b'), bytes);
  await expect(open({ mustExist: true })).rejects.toMatchObject({
    code: 'LOG_CORRUPTED',
    message: expect.stringContaining('could vote for a replica that lost its disk'),
  });
});

describe('a copy of the data directory', () => {
  const all = [{ id: 1 }, { id: 2 }];
  /** The directory is replaced by a copy of itself, and opened. */
  const openCopy = (options: Partial<PeerRegistryOptions> = {}): Promise<PeerRegistry> => {
    cpSync(join(root, 'raft'), join(root, 'copy'), { recursive: true, preserveTimestamps: true });
    // Both exist at a time, or the file system would give the same inodes again.
    renameSync(join(root, 'raft'), join(root, `before ${Math.random()}`));
    renameSync(join(root, 'copy'), join(root, 'raft'));
    return open({ mustExist: true, ...options });
  };

  test('does not participate until a leader admits it, even after a restart, and then counts as the original', async () => {
    let peerRegistry = await open();
    await told(peerRegistry, all);
    peerRegistry = await open({ mustExist: true });
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
    peerRegistry = await openCopy();
    expect(peerRegistry.participates).toBe(false);
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(false);
    await peerRegistry.admitted(7);
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
  });

  test('is not detected on a volume without stable inodes', async () => {
    await told(await open(), all);
    let peerRegistry = await openCopy({ hasStableInodes: false });
    expect(peerRegistry.participates).toBe(true);
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
  });

  test('of a single replica participates, and is reported once', async () => {
    let reports = 0;
    const alone = { peers: [], onSoleCopy: () => Promise.resolve(void reports++) };
    await (await open(alone)).close();
    const peerRegistry = await openCopy(alone);
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
    await (await open({ ...alone, mustExist: true })).close();
    expect(reports).toBe(1);
  });

  test('is noticed when it was written over later files, also one of the same run', async () => {
    const directory = join(root, 'raft');
    const copy = join(root, 'copy');
    await told(await open(), all);
    let peerRegistry = await open({ mustExist: true });
    cpSync(directory, copy, { recursive: true, preserveTimestamps: true });
    peerRegistry.advanceCopyMarker();
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
    for (const name of readdirSync(copy))
      writeFileSync(join(directory, name), readFileSync(join(copy, name)));
    peerRegistry = await open({ mustExist: true });
    expect(peerRegistry.participates).toBe(false);
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(false);
    await peerRegistry.admitted(7);
    peerRegistry = await again(peerRegistry);
    expect(peerRegistry.participates).toBe(true);
    await peerRegistry.close();
  });

  test('is noticed when a tool replaced only the files that had changed since, also in the same run', async () => {
    const file = join(root, 'raft', 'peers-a');
    await told(await open(), all);
    let peerRegistry = await open({ mustExist: true });
    const copy = readFileSync(file);
    utimesSync(file, 1, 1);
    peerRegistry.advanceCopyMarker();
    await peerRegistry.close();
    expect(statSync(file).mtimeMs).toBeGreaterThan(1_000);
    writeFileSync(`${file}.new`, copy);
    renameSync(`${file}.new`, file);
    peerRegistry = await open({ mustExist: true });
    expect(peerRegistry.participates).toBe(false);
    await peerRegistry.close();
  });

  test('is detected by file creation times if the inodes are equal', async () => {
    const createdAt = (createdAtMs: number): Disk => ({
      ...nodeDisk,
      origin: async (path) => ({ ...(await nodeDisk.origin(path)), createdAtMs }),
    });
    await told(await open({ disk: createdAt(4) }), all);
    const here = await open({ mustExist: true, disk: createdAt(4) });
    expect(here.participates).toBe(true);
    await here.close();
    const elsewhere = await open({ mustExist: true, disk: createdAt(5) });
    expect(elsewhere.participates).toBe(false);
    await elsewhere.close();
  });
});
