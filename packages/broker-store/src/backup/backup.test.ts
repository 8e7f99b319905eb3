import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { defaultsOf, nodeDisk, silentLogger, systemClock } from '@raftmq/base';
import { FileHardStateStore, type Entry } from '@raftmq/raft';
import { commitLogSettings } from '../commitlog/settings.js';
import { sharedBackupIndex } from '../identity.js';
import { InstallInbox } from '../install/install-inbox.js';
import { encodeEnd, encodeHead, encodeRows } from '../install/state-blocks.js';
import { MemoryKvEngine } from '../kv/memory-engine.js';
import { KvStateStore } from '../state-store/kv-state-store.js';
import { makeEntries, makeEntriesBehind } from '../testing/entries.js';
import { checkBackup } from './check-backup.js';
import { readManifest, type BackupManifest } from './manifest.js';
import { restoreBackup } from './restore-backup.js';
import { readRestoredBackupId } from './restored.js';
import { takeBackup, type CopiedReplica } from './take-backup.js';

const SEGMENT_BYTES = 64 * 1024;
const ME = { cluster: 'c', group: 'g', nodeId: 2 };

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'raftmq-backup-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** A replica whose log begins behind `gone` entries. */
class FakeReplica implements CopiedReplica {
  log: Entry[];
  gone = 0;
  /** Reads that still work. */
  readsLeft = Infinity;
  readonly askedAfter: number[] = [];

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
    yield encodeRows([
      { key: Buffer.from('r/topic/T'), value: Buffer.from(`as of ${last.index}`) },
    ]);
    yield encodeEnd(1);
  }

  async entries(afterIndex: number, afterTerm: number): Promise<Buffer | null> {
    this.askedAfter.push(afterIndex);
    if (this.readsLeft-- <= 0) throw new Error('the connection broke');
    const known = afterIndex === 0 ? 0 : this.log[afterIndex - 1]?.term;
    if (known !== afterTerm || afterIndex < this.gone) return null;
    return Buffer.concat(this.log.slice(afterIndex, afterIndex + 300).map(({ frame }) => frame));
  }
}

const backup = (from: FakeReplica): Promise<BackupManifest> =>
  takeBackup({
    ...{ disk: nodeDisk, clock: systemClock, logger: silentLogger, from },
    directory: join(root, 'backup'),
    about: { ...ME, raftmqVersion: '1' },
    committedIndex: from.log.length,
    segmentSizeBytes: SEGMENT_BYTES,
    progress: () => undefined,
  });

async function restore(...names: string[]): Promise<void> {
  const directory = join(root, 'backup');
  const manifest = (await readManifest(nodeDisk, directory))!;
  await restoreBackup({
    ...{ disk: nodeDisk, directory, manifest, logger: silentLogger },
    segments: await checkBackup(nodeDisk, directory, manifest),
    dataDirectories: names.map((name) => join(root, name)),
    progress: () => undefined,
  });
}

/** What the first start of a replica finds. */
async function opened(name: string) {
  const dataDir = join(root, name);
  const directory = `${dataDir}/install`;
  const inbox = await InstallInbox.open({ disk: nodeDisk, directory, logger: silentLogger });
  const log = await inbox.openLog({
    ...{ disk: nodeDisk, clock: systemClock, logger: silentLogger },
    directory: `${dataDir}/commitlog`,
    config: { ...defaultsOf(commitLogSettings), segmentSizeBytes: SEGMENT_BYTES },
  });
  const store = new KvStateStore(new MemoryKvEngine());
  await inbox.install(log, store);
  await inbox.close();
  const votes = new FileHardStateStore({
    ...{ disk: nodeDisk, directory: `${dataDir}/raft`, logger: silentLogger },
  });
  const { term } = await votes.load();
  await votes.close();
  const frames = log.read(log.firstIndex, log.lastIndex, Infinity).map(({ frame }) => frame);
  await log.close();
  return { frames, term, state: await store.load(), firstIndex: log.firstIndex };
}

const grow = (replica: FakeReplica, count: number, term = 1): void => {
  replica.log = [...replica.log, ...makeEntriesBehind(replica.log.at(-1)!, { count, term })];
};

test('a replica that begins with a backup has the log and the state as of the cut', async () => {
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

test('an interrupted backup is incomplete, and goes on where it was', async () => {
  const replica = new FakeReplica(makeEntries({ count: 2_000 }));
  replica.readsLeft = 3;
  await expect(backup(replica)).rejects.toThrow('the connection broke');
  expect(await readManifest(nodeDisk, join(root, 'backup'))).toBeNull();
  replica.readsLeft = Infinity;
  replica.askedAfter.length = 0;
  expect((await backup(replica)).index).toBe(2_000);
  expect(replica.askedAfter[0]).toBe(900);
  await restore('a');
  expect((await opened('a')).frames.length).toBe(2_000);
});

test('a later backup takes what is new; until it is complete the earlier one stands', async () => {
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
  expect((await readManifest(nodeDisk, join(root, 'backup')))!.index).toBe(1_000);
  await restore('a');
});

describe('damage is found before anything is written', () => {
  const files = ['manifest.json', 'state-2000', 'commitlog/00000000000000000000'];
  test.each([...files, 'the last file', 'a missing file', 'a missing first file'])(
    '%s',
    async (name) => {
      await backup(new FakeReplica(makeEntries({ count: 2_000 })));
      const directory = join(root, 'backup');
      const segments = readdirSync(`${directory}/commitlog`).filter((one) => /^\d+$/.test(one));
      expect(segments.length).toBeGreaterThan(3);
      const path = (number: number): string => `${directory}/commitlog/${segments.at(number)!}`;
      if (name === 'a missing file') rmSync(path(1));
      else if (name === 'a missing first file') rmSync(path(0));
      else {
        const damaged = name === 'the last file' ? path(-1) : `${directory}/${name}`;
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
