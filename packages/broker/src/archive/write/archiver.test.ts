import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import {
  defaultsOf,
  nodeDisk,
  schedulerOf,
  silentLogger as logger,
  systemClock,
} from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import {
  ArchiveStore,
  CommitLog,
  commitLogSettings,
  messageIdTerm,
  writeArchiveFile,
  type ArchiveJob,
} from '@raftmq/broker-store';
import { type TopicConfig } from '../../messaging.js';
import { CombinedLog } from '../../state/combined-log.js';
import { TrimmedQueues } from '../../state/trimmed-queues.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { Archiver } from './archiver.js';
import { selectRecords } from './select-records.js';

const HOUR_MS = 3_600_000;
let f: ServiceFixture;
let root: string;
let log: CommitLog;
let archive: ArchiveStore;
let archiver: Archiver;
let disk: { isShort: boolean; freeBytes: number; totalBytes: number; usedBytes: number };
/** Called before each job is written. It may change the job. */
let beforeJob: (job: ArchiveJob) => ArchiveJob | void;

beforeEach(async () => {
  f = await ServiceFixture.start();
  const { clock, state, node, consumeQueues } = f;
  root = mkdtempSync(`${tmpdir()}/raftmq-archiver-`);
  Object.assign(clock, { scheduler: schedulerOf(systemClock) });
  const common = { disk: nodeDisk, clock, logger };
  log = await CommitLog.open({
    ...common,
    directory: `${root}/log`,
    config: defaultsOf(commitLogSettings),
  });
  await log.append([...node.log.entries]);
  node.log.append = (entries) => (node.log.entries.push(...entries), log.append(entries));
  archive = await ArchiveStore.open({ ...common, directory: `${root}/archive`, catalog });
  disk = { isShort: false, freeBytes: 1e9, totalBytes: 1e9, usedBytes: 0 };
  beforeJob = () => undefined;
  const checkpoints = {
    savedIndex: 0,
    saveDurably: () =>
      log.makeDurable().then(() => void (checkpoints.savedIndex = state.appliedIndex)),
  };
  archiver = new Archiver({
    ...common,
    state,
    log,
    archive,
    consumeQueues,
    checkpoints,
    proposer: node,
    disk: { usage: async () => disk },
    runJob: (job) => {
      expect(checkpoints.savedIndex).toBe(state.appliedIndex);
      return writeArchiveFile(nodeDisk, beforeJob(job) ?? job, selectRecords);
    },
    settings: { archiveAfterMs: HOUR_MS, retentionMs: 72 * HOUR_MS },
    isDiskShort: () => disk.isShort,
    limits: { minJobBytes: 8_000, maxJobBytes: 64_000, maxLogBytes: 100_000, minMergeFiles: 4 },
  });
  await f.service.cluster.open('broker-a', true);
  for (const name of ['T', 'U']) await create(name);
});
afterEach(async () => {
  f.service.stop();
  for (const part of [archiver, archive, log]) await part.close();
  rmSync(root, { recursive: true });
});

const catalog = () => f.state.tables.archive.catalog;
const create = (name: string, type: TopicConfig['type'] = 'NORMAL') =>
  f.service.metadata.putTopic({ name, type, queues: 1, permission: 6 });
const purge = (topic: string, beforeMs = Infinity) =>
  f.service.retention.purge(topic, beforeMs, false);
const errors = () =>
  archiver
    .status()
    .failures.map(({ error }) => error)
    .join();

/** Sends a message of 1 KB to the topic of each letter. */
async function send(topics: string, fields = {}): Promise<void> {
  for (const topic of topics)
    await f.publish(
      testMessage(randomBytes(8).toString('hex'), { body: randomBytes(1_000), ...fields }),
      topic,
    );
}

/** Lets time pass and the archiver finish. Describes each file by its offsets, and `*` for commands. */
async function after(durationMs = 2 * HOUR_MS): Promise<string[]> {
  f.clock.nowMs += durationMs;
  for (let passes = 0; await archiver.runNow(); passes++) expect(passes).toBeLessThan(20);
  return catalog().files.map(({ name }) =>
    [...(archive.extents(name) ?? [])]
      .map(
        ({ topic, queueId, fromOffset, count }) =>
          topic + (queueId < 0 ? '*' : `${fromOffset}+${count}`),
      )
      .sort()
      .join(' '),
  );
}

async function deleteLog(): Promise<void> {
  await log.roll();
  await log.compactThrough(log.lastIndex);
}

/** Archives these messages in one file, and deletes their segment. */
async function archiveOnly(topics: string): Promise<string> {
  await send(topics);
  const { lastIndex } = log;
  await log.roll();
  await after();
  await log.compactThrough(lastIndex);
  return catalog().files.at(-1)!.name;
}

test('messages are archived in batches after their age, and an idle leader then writes nothing', async () => {
  expect([await after(), catalog().endPosition]).toEqual([[], 0]);
  await send('TTU');
  expect(await after(1.1 * HOUR_MS)).toEqual([]);
  await send('T');
  expect(await after(0.2 * HOUR_MS)).toEqual(['T0+2 U0+1']);
  expect(await after()).toEqual(['T0+2 U0+1', 'T2+1']);
  const { lastIndex } = log;
  await after();
  expect([log.lastIndex, errors()]).toEqual([lastIndex, '']);
});

test('nothing is archived by a follower', async () => {
  await send('T');
  beforeJob = () =>
    f.state.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
  expect([await after(), errors()]).toEqual([[], '']);
});

test('a short disk and a large log are archived at once, in jobs that fit', async () => {
  await send('T'.repeat(30));
  expect(await after(0)).toEqual([]);
  disk = { ...disk, isShort: true, freeBytes: 60_000 };
  expect(await after(0)).toHaveLength(2);
  disk = { ...disk, isShort: false, freeBytes: 1e9 };
  await send('T'.repeat(90));
  expect(await after(0)).toHaveLength(3);
});

test.each([
  ['purged', () => purge('T')],
  ['deleted', () => f.service.metadata.deleteTopic('T')],
])('the log of a %s topic is archived early', async (_, remove) => {
  await send('U' + 'T'.repeat(20));
  expect(await after(0)).toEqual([]);
  await remove();
  expect(await after(5_000)).toEqual(['U0+1']);
});

test.each([0, 20])(
  'a closed segment that retention has begun to delete waits until most of it is dead, after %i more commands',
  async (commands) => {
    for (const name of ['V', 'W']) await create(name);
    for (let i = 0; i < commands; i++) await create(`empty-${i}`);
    await send('T'.repeat(20) + 'U'.repeat(17) + 'V'.repeat(3));
    await log.roll();
    await send('W'.repeat(20));
    await purge('T');
    expect(await after(5_000)).toEqual([]);
    await purge('U');
    expect(await after(5_000)).toEqual(['V0+3']);
  },
);

test('a recreated topic gets neither the messages nor the commands of the earlier one', async () => {
  await send('TTT');
  await f.receive();
  const { metadata } = f.service;
  await Promise.allSettled([send('T'), metadata.deleteTopic('T'), create('T')]);
  await send('T');
  expect(await after()).toEqual(['T0+1']);
});

test('a message that the state machine dropped after a lost entry is left out', async () => {
  await send('T');
  const { config } = f.state.tables.topics.get('T')!;
  f.state.tables.topics.get('T')!.config = { ...config, queues: 0 };
  await expect(send('T')).rejects.toThrow('was deleted');
  expect([await after(), errors()]).toEqual([['T0+1'], '']);
});

test('files are rewritten, emptied and dropped as messages die; traces stay while theirs live', async () => {
  await archiveOnly('UTT');
  await f.receive();
  await archiveOnly('');
  expect(await after()).toEqual(['T0+2 U0+1', 'T*']);
  await purge('T');
  expect(await after(0)).toEqual(['U0+1', '']);
  await purge('U');
  expect([await after(0), errors()]).toEqual([[], '']);
});

test('a file ends early when its tables reach their limit, and the next one continues it', async () => {
  beforeJob = (job) => ({ ...job, maxTableBytes: job.maxTableBytes && 1 });
  await send('TU');
  await log.roll();
  await send('T');
  expect([await after(), errors()]).toEqual([['T0+1 U0+1', 'T1+1'], '']);
});

test('small files are merged', async () => {
  for (let i = 0; i < 4; i++) await archiveOnly('TU');
  expect(await after()).toEqual(['T0+4 U0+4']);
});

test.each([
  ['its retention ends', () => (f.clock.nowMs += 72 * HOUR_MS)],
  ['commands fill a short disk', () => (disk = { ...disk, isShort: true, totalBytes: 10_000 })],
])('the command of a pending delayed message stays until %s', async (_, end) => {
  await create('D', 'DELAY');
  await send('D', { deliveryTimestampMs: f.clock.wallMs() + 100 * HOUR_MS });
  expect(await after()).toEqual(['D*']);
  end();
  expect(await after()).toEqual([]);
});

describe.each(['DELAY', 'TRANSACTION'] as const)('the bodies of a %s topic', (type) => {
  const ids = ['a', 'early', 'b', 'c', 'late', 'd'];
  /** Each delivers a pending message. */
  let ends: Map<string, () => Promise<unknown>>;

  beforeEach(async () => {
    await create('D', type);
    ends = new Map();
    for (const id of ids) {
      const message = testMessage(id, { messageId: id, body: randomBytes(1_000) });
      if (type === 'DELAY') {
        const hours = { early: 10, late: 20 }[id] ?? 0;
        const dueMs = f.clock.wallMs() + 1_000 + hours * HOUR_MS;
        await f.service.sends.send('D', [{ ...message, delayMs: dueMs - f.clock.wallMs() }]);
        ends.set(id, () => {
          f.clock.nowMs += Math.max(0, dueMs - f.clock.wallMs());
          return f.clock.advance(2_000);
        });
        continue;
      }
      const { transactions } = f.service;
      const { config } = f.state.tables.topics.get('D')!;
      const halves = [{ ...message, transactionRecoveryMs: null }];
      const [sent] = await transactions.send(config, halves, 'p');
      ends.set(id, () => transactions.end('D', sent!.transactionId, true, 1));
      await f.clock.advance(1);
    }
    await deliver('a', 'b', 'c', 'd');
  });

  async function deliver(...delivered: string[]): Promise<void> {
    const endOffset = f.consumeQueues.maxOffset('D', 0) + delivered.length;
    for (const id of delivered) await ends.get(id)!();
    expect(f.consumeQueues.maxOffset('D', 0)).toBe(endOffset);
  }

  /** Each id once for every archived record in which a lookup finds it. */
  async function found(): Promise<string> {
    await after();
    const all = { fromPosition: 0, endPosition: Infinity, ascending: true, countMax: 9 };
    const hits = await Promise.all(ids.map((id) => archive.find(messageIdTerm(id), all)));
    return hits.flatMap(({ positions }, i) => positions.map(() => ids[i])).join(' ');
  }

  test('are freed by a purge, except while they are pending', async () => {
    expect(await found()).toBe('a a early b b c c late d d');
    await purge('D');
    expect(await found()).toBe('early late');
    await deliver('early');
    // The message in the queue has replaced its command.
    expect(await found()).toBe('early late');
    await deliver('late');
    await purge('D');
    expect([await found(), catalog().files, errors()]).toEqual(['', [], '']);
  });

  test('are not archived after a purge, except while they are pending', async () => {
    await purge('D');
    expect([await found(), errors()]).toEqual(['early late', '']);
  });

  test('count toward its size limit', async () => {
    await f.service.retention.limit('D', { retentionMs: 0, retentionBytes: 5_000 });
    await f.service.retention.enforce(true);
    expect(f.service.queues.minOffset('D', 0)).toBe(2);
  });
});

test('a segment that was deleted by hand becomes a missing file, and the archive stays', async () => {
  await archiveOnly('T');
  await send('T');
  const position = log.endPosition - 1;
  await deleteLog();
  await send('T');
  expect(await after()).toEqual(['T0+1']);
  const combined = new CombinedLog(log, archive);
  expect(combined.firstPosition).toBe(0);
  await expect(combined.readRecord(position, 1)).rejects.toMatchObject({
    code: 'ARCHIVE_UNAVAILABLE',
  });
  expect([await after(30_000), errors()]).toEqual([['T0+1', '', 'T2+1'], '']);
  await archiver.repair(catalog().files[1]!.name, [], true);
  expect(catalog().files.map(({ hasLoss }) => hasLoss)).toEqual([false, true, false]);
  expect(f.state.tables.topics.get('T')!.queues[0]!.startOffset).toBe(0);
});

test('a segment that was deleted by hand is not taken for retention while the catalog is empty', async () => {
  await send('TT');
  await deleteLog();
  await send('T');
  const queues = new TrimmedQueues(f.consumeQueues, f.state.tables, new CombinedLog(log, archive));
  expect(() => queues.rangeAt('T', 0, 1)).toThrow('has lost the log');
  expect([await after(), await after(30_000), errors()]).toEqual([[], ['', 'T2+1'], '']);
  expect(queues.minOffset('T', 0)).toBe(0);
});

test('a segment that does not fit leaves free space, and is archived after a purge', async () => {
  for (let i = 0; i < 400; i++) await send('T', { body: randomBytes(4_000) });
  const listedBytes = () => catalog().files.reduce((sum, { data }) => sum + data.sizeBytes, 0);
  Object.defineProperty(disk, 'freeBytes', { get: () => 400_000 - listedBytes() });
  await after(0);
  expect(disk.freeBytes).toBeGreaterThan(30_000);
  expect(errors()).toContain('the rest of a log segment');
  await purge('T');
  f.clock.nowMs += 5_000;
  while (await archiver.runNow());
  expect([catalog().startPosition > 1_500_000, errors()]).toEqual([true, '']);
});

test('an output that lacks a message is discarded, and retried after a pause', async () => {
  const omitU = (job: ArchiveJob) => ({
    ...job,
    topics: new Map([...job.topics].filter(([name]) => name !== 'U')),
  });
  await send('TU');
  beforeJob = omitU;
  expect([await after(), [...archive.local()]]).toEqual([[], []]);
  expect(errors()).toContain('has no messages of queue U/0, instead of 1');
  beforeJob = () => undefined;
  expect([await after(0), await after(1_000), errors()]).toEqual([[], ['T0+1 U0+1'], '']);
  beforeJob = omitU;
  await purge('T');
  await send('T');
  expect(await after()).toEqual(['T0+1 U0+1', 'T1+1']);
  expect(archiver.status().failures).toMatchObject([{ file: catalog().files[0]!.name }]);
});

test('the output of a proposal that timed out is in use until it is decided', async () => {
  let name = '';
  beforeJob = (job) => void (name = job.name);
  await send('T');
  f.node.hold = true;
  const done = after();
  await waitFor(() => f.node.waiting > 0, 'the proposal');
  f.node.expire();
  expect([await done, await after(), archiver.isInUse(name)]).toEqual([[], [], true]);
  f.node.commit();
  expect([await after(), archiver.isInUse(name), errors()]).toEqual([['T0+1'], false, '']);
});

test('a job that meets a damaged entry reports it to the log', async () => {
  await f.send('the-damaged-body');
  await log.makeDurable();
  const { path } = log.segmentsIn(0, 1)[0]!;
  writeFileSync(path, readFileSync(path, 'latin1').replace('damaged', 'DAMAGED'), 'latin1');
  expect([await after(), log.damage.length]).toEqual([[], 1]);
});

test('a missing file is regenerated from older files and the log', async () => {
  for (let i = 0; i < 3; i++) await archiveOnly('T');
  await send('T');
  await after();
  await archive.remove(catalog().files[0]!.name);
  expect([await after(0), await after(30_000)]).toEqual([[''], ['T0+4']]);
});

test('a missing file that keeps the log from being deleted is regenerated within seconds', async () => {
  await send('T');
  await after();
  await archive.remove(catalog().files[0]!.name);
  expect([await after(0), await after(3_000)]).toEqual([[''], ['T0+1']]);
});

test('a file without a source stays listed until it is salvaged', async () => {
  await archiveOnly('T');
  const name = await archiveOnly('T');
  await archive.remove(name);
  await archiveOnly('T');
  await after();
  expect(catalog().files[1]!.name).toBe(name);
  await archiver.repair(name, [], true);
  expect(await after()).toEqual(['T0+1', '', 'T2+1']);
  expect(catalog().files[1]!.hasLoss).toBe(true);
});

test('a file with lost messages is dropped only after their offsets are trimmed', async () => {
  const name = await archiveOnly('T');
  await archive.remove(name);
  await archiver.repair(name, [], true);
  expect(await after()).toEqual(['']);
  await purge('T');
  expect(await after()).toEqual([]);
});

test('a job that meets a damaged file marks it, so that it is fetched again', async () => {
  const name = await archiveOnly('TU');
  const path = `${archive.directory}/${name}.data`;
  writeFileSync(path, readFileSync(path).fill(0, 100));
  await purge('T');
  expect([await after(), archive.isDamaged(name)]).toEqual([['T0+1 U0+1'], true]);
});

test('the small rest of a closed segment is archived early', async () => {
  await send('T'.repeat(10));
  await after();
  await send('U');
  expect(await after(0)).toEqual(['T0+10']);
  await log.roll();
  expect(await after(0)).toEqual(['T0+10', 'U0+1']);
});

test('a repair keeps the intact blocks of a copy, and drops the others only if that is accepted', async () => {
  const name = await archiveOnly('TU');
  const data = (await archive.readPart(name, 'data', 0, 1e6))!.fill(0, 100, 200);
  await archive.remove(name, 'data');
  const copy = async (at: number, sizeBytes: number) => data.subarray(at, at + sizeBytes);
  await expect(
    archiver.repair(name, [() => Promise.reject(new Error('outage'))], true),
  ).rejects.toThrow('outage');
  await expect(archiver.repair(name, [copy])).rejects.toThrow('no intact copy');
  await archiver.repair(name, [copy], true);
  expect((await after()).join()).toMatch(/^[TU]0\+1$/);
  expect(catalog().files[0]!.hasLoss).toBe(true);
});

test('a file in S3 is downloaded for a rewrite, and a stalled bucket blocks no other job', async () => {
  const name = await archiveOnly('UTTTTTTT');
  const data = (await archive.readPart(name, 'data', 0, 1e6))!;
  f.state.tables.archive.replace([name], { ...catalog().files[0]!, location: 'x' }, 0);
  await archive.remove(name, 'data');
  let respond = (_: Buffer): void => undefined;
  archive.readRemote = () => new Promise((resolve) => (respond = resolve));
  await purge('T');
  await send('U');
  expect([await after(), archiver.isInUse(name)]).toEqual([['T0+7 U0+1', 'U1+1'], true]);
  respond(data);
  await waitFor(() => archive.holds(name, 'data'), 'the download');
  expect([await after(), archiver.isInUse(name)]).toEqual([['U0+1', 'U1+1'], false]);
});

test('with many topics, passes without work are less frequent', async () => {
  let passes = 0;
  archiver.runNow = async () => (passes++, false);
  Object.defineProperty(f.state.tables.topics, 'size', { value: 10_000 });
  archiver.start();
  await f.clock.advance(12_000);
  expect(passes).toBe(3);
});

test.each([false, true])('a pass without work visits no file (short disk: %s)', async (isShort) => {
  for (const topics of ['T', 'U', 'TU']) await archiveOnly(topics);
  disk.isShort = isShort;
  await after();
  let visits = 0;
  const files = catalog().files as unknown[];
  for (const [i, file] of files.entries())
    Object.defineProperty(files, i, { get: () => (visits++, file) });
  for (let pass = 0; pass < 30; pass++) {
    await send('T', { body: Buffer.of(1) });
    f.clock.nowMs += 1_000;
    disk.freeBytes -= 1_000;
    await archiver.runNow();
  }
  expect(visits).toBe(0);
});

test('small files are merged when they are old enough, although nothing else changes', async () => {
  for (let i = 0; i < 4; i++) {
    await send('T'.repeat(8));
    disk = { ...disk, isShort: true, freeBytes: 60_000 };
    await after(0);
  }
  disk = { ...disk, isShort: false, freeBytes: 1e9 };
  expect(await after(0)).toHaveLength(4);
  expect(await after(HOUR_MS / 4)).toEqual(['T0+32']);
});
