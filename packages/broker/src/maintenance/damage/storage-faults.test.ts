import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { MqError, silentLogger } from '@raftmq/base';
import { FaultFile, ReadFailure, type CommitLog } from '@raftmq/broker-store';
import { ManualClock } from '../../testing/single-node.js';
import { StorageFaults, type WatchedReplica } from './storage-faults.js';

const STATE_DAMAGE = new ReadFailure('state', '/data/state', 'block checksum mismatch');
const NO_FILES = new ReadFailure('state', '/data/state', 'Too many open files', false);

let dataDir = '';
let clock: ManualClock;
let running: Run | null;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'raftmq-faults-'));
  clock = new ManualClock();
  running = null;
});
afterEach(async () => {
  await running?.faults.close();
  rmSync(dataDir, { recursive: true, force: true });
});

/** One run of a leader. */
class Run {
  faults!: StorageFaults;
  readonly events: string[] = [];
  readonly verified: number[] = [];
  completeIndex = 0;
  readonly log = {
    durablePosition: 1_000,
    damage: [] as CommitLog['damage'],
    verify: (position: number) => Promise.resolve((this.verified.push(position), position + 100)),
  };

  get codes(): string[] {
    return [...this.faults.findings(), ...this.faults.notices()].map(({ code }) => code);
  }

  async fail(failure: ReadFailure): Promise<void> {
    this.faults.readFailed(failure);
    await clock.advance(1);
  }
}

/** Stops the previous run. @param prepare does what opening the stores would do */
async function start(
  prepare: (run: Run) => void = () => undefined,
  replica: Partial<WatchedReplica> = {},
): Promise<Run> {
  await running?.faults.close();
  const run = new Run();
  const onFatal = (error: unknown): void => void run.events.push((error as Error).message);
  const file = await FaultFile.open(dataDir, silentLogger);
  run.faults = new StorageFaults({
    file,
    deleteFile: rmSync,
    clock,
    logger: silentLogger,
    onFatal,
  });
  prepare(run);
  await run.faults.watchLog(run.log);
  run.faults.watchReplica({
    status: () => ({ role: 'leader', commitIndex: 100, leaderCommitIndex: 0 }),
    completeIndex: () => run.completeIndex,
    abandonCheckpoints: () => void (run.events.includes('abandon') || run.events.push('abandon')),
    reopen: () => void run.events.push('reopen'),
    ...replica,
  });
  run.faults.start();
  return (running = run);
}

const rebuild = (): Promise<Run> => start(({ faults }) => faults.rebuilds('state'));

test('a damaged state store ends the checkpoints at once, and the data is reopened once', async () => {
  const run = await start();
  run.faults.readFailed(STATE_DAMAGE);
  expect(run.events).toEqual(['abandon']);
  run.faults.failed(STATE_DAMAGE);
  await run.fail(STATE_DAMAGE);
  await run.fail(STATE_DAMAGE);
  expect(run.events).toEqual(['abandon', 'reopen']);
  expect([run.faults.condition, run.codes]).toEqual(['damaged', ['rebuilding']]);
});

test('a damaged ConsumeQueue file is deleted, and one that could not be opened is kept', async () => {
  const path = join(dataDir, 'queue');
  writeFileSync(path, '');
  for (const isDamage of [false, true]) {
    const run = await start();
    await run.fail(new ReadFailure('queues', path, 'a problem', isDamage));
    expect([existsSync(path), run.events]).toEqual([!isDamage, ['abandon', 'reopen']]);
  }
});

test('a damaged index file is only noted', async () => {
  const run = await start();
  await run.fail(new ReadFailure('index', '/data/index/0-1', 'the file is missing'));
  expect([run.events, run.faults.condition, run.codes]).toEqual([[], '', ['damage-resolved']]);
});

test('a rebuild is reported across restarts until it is complete, and noted for a day', async () => {
  await rebuild();
  const run = await start();
  await clock.advance(1_000);
  expect([run.faults.condition, run.codes]).toEqual(['rebuilding', ['rebuilding']]);
  run.completeIndex = 100;
  await clock.advance(1_000);
  const next = await start();
  expect([next.faults.condition, next.codes]).toEqual(['', ['damage-resolved']]);
  await clock.advance(24 * 3_600_000);
  expect(next.codes).toEqual([]);
});

test('the sixth damage in a row stops the process, and the next start is refused', async () => {
  for (let i = 0; i < 5; i++) await (await rebuild()).fail(STATE_DAMAGE);
  expect(running!.events).toEqual(['abandon', 'reopen']);
  await (await rebuild()).fail(STATE_DAMAGE);
  expect(running!.events).toEqual(['abandon', expect.stringContaining('the disk keeps failing')]);
  await expect(start()).rejects.toThrow(`delete ${dataDir}/faults.json`);
});

test('failures that are not damage stop the process too, but it may start again', async () => {
  for (let i = 0; i < 6; i++) await (await start()).fail(NO_FILES);
  expect(running!.events).toEqual(['abandon', NO_FILES.message]);
  expect((await start()).codes).toEqual(['disk-error']);
});

test('a minute without a fault after the rebuild ends the series', async () => {
  for (let i = 0; i < 5; i++) await (await rebuild()).fail(STATE_DAMAGE);
  const run = await rebuild();
  await clock.advance(61_000);
  expect(run.faults.record.reopenings).toBe(5);
  run.completeIndex = 100;
  await clock.advance(61_000);
  await run.fail(STATE_DAMAGE);
  expect(run.events).toEqual(['abandon', 'reopen']);
});

test('a failed read is fatal for a broker that cannot be restarted', async () => {
  const run = await start(undefined, { reopen: undefined });
  await run.fail(STATE_DAMAGE);
  expect(run.events).toEqual(['abandon', STATE_DAMAGE.message]);
});

test.each([
  [new MqError('DISK_FAILED', 'fsync failed'), ['disk-error']],
  [Object.assign(new Error('EIO: i/o error, write'), { syscall: 'write' }), ['disk-error']],
  [new Error('a bug'), []],
])('%s stops the process even during a reopening, and leaves %j', async (error, codes) => {
  const run = await start();
  await run.fail(STATE_DAMAGE);
  await run.faults.close();
  run.faults.failed(error);
  expect(run.events.at(-1)).toBe(error.message);
  expect((await start()).codes).toEqual(codes);
});

test('damage in the log is verified again after a restart, and remembered until it is gone', async () => {
  const damage = [
    { fromIndex: 60, throughIndex: 61, fromPosition: 200, endPosition: 400 },
    { fromIndex: 90, throughIndex: 99, fromPosition: 900, endPosition: 1_500 },
  ];
  const first = await start();
  first.log.damage = damage;
  first.faults.logChanged();
  const second = await start((run) => (run.log.damage = damage));
  expect([second.verified, second.faults.condition]).toEqual([[200, 300, 900], 'damaged']);
  second.log.damage = [];
  second.faults.logChanged();
  const third = await start();
  expect([third.verified, third.faults.condition]).toEqual([[], '']);
  expect(third.codes).toEqual(['damage-resolved']);
});
