import { expect, test } from '@jest/globals';
import { Listeners, silentLogger } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { SnapshotWriter, type SnapshotWriterOptions } from './snapshot-writer.js';

const MIB = 1024 * 1024;

/** A replica whose state has `stateBytes`, and whose log has entries of 1 MiB. */
function start(stateBytes: number) {
  const clock = new ManualClock();
  const catalog = { endPosition: 0 };
  const state = { tablesIndex: 1, tables: { archive: { catalog } } };
  const log = { firstIndex: 1, firstPosition: 0, damage: [] as object[] };
  const world = { writes: 0, repairs: 0, failure: '' };
  const record: { lastLossAtMs?: number } = {};
  const snapshot = {
    index: 0,
    sizeBytes: 0,
    onLost: new Listeners(),
    reaches: (firstIndex: number) => snapshot.index + 1 >= firstIndex,
    checkPresence: async () => undefined,
    write: async () => {
      if (world.failure !== '') throw new Error(world.failure);
      world.writes++;
      Object.assign(snapshot, { index: state.tablesIndex, sizeBytes: stateBytes });
    },
  };
  const writer = new SnapshotWriter({
    snapshot,
    state,
    log,
    clock,
    logger: silentLogger,
    stateSource: {
      openLocal: async () => ({ appliedIndex: state.tablesIndex, close: async () => undefined }),
    },
    faults: { record, snapshotRepaired: () => world.repairs++ },
  } as unknown as SnapshotWriterOptions);
  writer.start();
  /** Deletes the archived log, if the writer allows it. */
  const clean = async (isUrgent = false): Promise<boolean> => {
    if (!(await writer.covers(catalog.endPosition, isUrgent))) return false;
    Object.assign(log, { firstPosition: catalog.endPosition, firstIndex: state.tablesIndex });
    return true;
  };
  const archive = (sizeMib: number): Promise<boolean> => {
    state.tablesIndex += sizeMib;
    catalog.endPosition += sizeMib * MIB;
    return clean();
  };
  return { writer, snapshot, state, log, world, record, clock, archive, clean };
}

test('a small state is written for each archive file, and for no log that is not archived', async () => {
  const { writer, world, archive } = start(50_000);
  expect([await writer.covers(1, true), world.writes]).toEqual([false, 0]);
  for (let i = 0; i < 10; i++) expect(await archive(1)).toBe(true);
  expect(world.writes).toBe(10);
});

test('a large state is written once for as much log as it is large', async () => {
  const { world, log, archive } = start(300 * MIB);
  for (let i = 0; i <= 300; i++) await archive(10);
  expect([world.writes, log.firstPosition]).toEqual([11, 3_010 * MIB]);
});

test('a large state is written for little log if the disk is short, or after hours', async () => {
  const { clock, archive, clean } = start(100 * MIB);
  expect([await archive(1), await archive(1), await clean(true)]).toEqual([true, false, true]);
  expect(await archive(1)).toBe(false);
  await clock.advance(3_600_000);
  expect(await clean()).toBe(false);
  await clock.advance(3_600_000);
  expect(await clean()).toBe(true);
});

test('a lost snapshot is written again at once', async () => {
  const { snapshot, state, world, clock, archive } = start(300 * MIB);
  await archive(5);
  snapshot.index = 0;
  snapshot.onLost.emit();
  await clock.advance(1);
  expect([snapshot.index, world.repairs]).toEqual([state.tablesIndex, 1]);
});

test('a snapshot that is lost at the end of its write frees no log', async () => {
  const { snapshot, state, clock, archive } = start(1_000);
  const { write } = snapshot;
  snapshot.write = async () => {
    snapshot.write = write;
    await write();
    snapshot.index = 0;
    snapshot.onLost.emit();
  };
  expect(await archive(5)).toBe(false);
  await clock.advance(1_000);
  expect(snapshot.index).toBe(state.tablesIndex);
});

test('damage to an applied entry after the snapshot causes a new one', async () => {
  const { state, log, world, clock, archive } = start(300 * MIB);
  await archive(9);
  state.tablesIndex = 20;
  const writes = [];
  for (const index of [10, 21, 11]) {
    log.damage = [{ fromIndex: index, throughIndex: index }];
    await clock.advance(3_000);
    writes.push(world.writes);
  }
  expect(writes).toEqual([1, 1, 2]);
});

test('a whole log needs a snapshot only after an accepted loss', async () => {
  const { world, record, clock } = start(1_000);
  await clock.advance(3_000);
  expect(world.writes).toBe(0);
  record.lastLossAtMs = 1;
  await clock.advance(3_000);
  expect(world.writes).toBe(1);
});

test('a failed write keeps the log, and is reported until a retry succeeds', async () => {
  const { writer, world, clock, archive, clean } = start(1_000);
  world.failure = 'no space';
  expect([await archive(1), await writer.saveThrough(2)]).toEqual([false, 'no space']);
  expect([...writer.findings()]).toMatchObject([{ code: 'snapshot-failing' }]);
  world.failure = '';
  await clock.advance(3_000);
  expect([[...writer.findings()], await clean()]).toEqual([[], true]);
});
