import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { silentLogger, systemClock, type DiskUsage, type Steps } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type RecoveryKind, type RoleStatus } from '@raftmq/raft';
import { FakeClock } from '../testing/api-fixture.js';
import { DiskWatermark } from './disk-watermark.js';
import { ApiProbe } from '../api/common/api-probe.js';
import { Readiness } from './readiness.js';
import { isRetentionDue, RetentionLoop } from './retention-loop.js';

const leader: RoleStatus = { role: 'leader', term: 1, leaderId: 0, writable: true };
const follower: RoleStatus = { role: 'follower', term: 1, leaderId: 1, writable: false };

function* noneWaits(): Steps<null> {
  return null;
}

const unexpected = (error: unknown): never => {
  throw error;
};

it('per-topic counts are deleted with their topics', () => {
  const api = new ApiProbe({ wallMs: () => 0 });
  for (const topic of ['kept', 'gone']) {
    api.sent(topic, 1, 10);
    api.received(topic, 'group', 1, 10);
  }
  api.keepTopics((topic) => topic === 'kept');
  expect([...api.inByTopic, ...api.outByTopic]).toEqual([
    ['kept', 1],
    ['kept', 1],
  ]);
  expect(api.traffic.sent.messages).toBe(2);
  expect(api.traffic.topic('gone')).toBeUndefined();
});

describe('the disk watermark', () => {
  const clock = new FakeClock();
  let percent = 10;
  let failing = false;
  const usage = async (): Promise<DiskUsage> => {
    if (failing) throw new Error('EIO');
    return { usedBytes: percent, totalBytes: 100, freeBytes: 100 - percent };
  };
  const disk = new DiskWatermark({
    path: '/data',
    usage,
    settings: { diskWarnPercent: 75, diskRefusePercent: 90 },
    intervalMs: 3_000,
    clock,
    logger: silentLogger,
  });
  afterEach(() => {
    failing = false;
  });

  it('refuses above the mark with a text that says what to do, and recovers by itself', async () => {
    await disk.start();
    expect(disk.refusal).toBeNull();
    percent = 91;
    await clock.advance(3_000);
    expect(disk.refusal).toMatchObject({ code: 'DISK_FULL' });
    for (const part of ['/data', '91.0 %', '90 %', 'free space'])
      expect(disk.refusal?.message).toContain(part);
    percent = 89.5;
    await clock.advance(3_000);
    expect(disk.refusing).toBe(true);
    percent = 88;
    await clock.advance(3_000);
    expect([disk.refusal, disk.usedPercent, disk.freeBytes]).toEqual([null, 88, 12]);
  });

  it('keeps its last state while the usage cannot be read, and stops when closed', async () => {
    percent = 95;
    await clock.advance(3_000);
    failing = true;
    await clock.advance(9_000);
    expect(disk.refusing).toBe(true);
    disk.close();
    failing = false;
    percent = 10;
    await clock.advance(9_000);
    expect(disk.refusing).toBe(true);
  });
});

describe('readiness', () => {
  let role: RoleStatus = follower;
  let recovery: RecoveryKind = 'none';
  let missing: number[] = [];
  let installedBytes: number | null = null;
  let installObstacle: string | null = null;
  let commitIndex = 0;
  let appliedIndex = 0;
  let joinsAfter: string | null = null;
  let full = false;
  let draining = false;
  const readiness = new Readiness({
    role: () => role,
    recovery: () => recovery,
    isVoter: () => true,
    missing: () => missing,
    installedBytes: () => installedBytes,
    installObstacle: () => installObstacle,
    commitIndex: () => commitIndex,
    appliedIndex: () => appliedIndex,
    joinsAfter: () => joinsAfter,
    diskRefusing: () => full,
    draining: () => draining,
    lagEntriesMax: 10,
  });
  const reasons = () => readiness.reasons().map(({ reason }) => reason);

  it('needs a leader and an initial catch-up, and is lost for each unready reason', () => {
    role = { ...follower, leaderId: null };
    expect(reasons()).toEqual(['no-leader', 'catching-up']);
    role = follower;
    [commitIndex, appliedIndex] = [5, 3];
    expect(reasons()).toEqual(['catching-up']);
    appliedIndex = 5;
    expect(reasons()).toEqual([]);
    commitIndex = 15;
    expect(reasons()).toEqual([]);
    commitIndex = 16;
    expect(reasons()).toEqual(['behind']);
    appliedIndex = 16;
    [full, draining] = [true, true];
    expect(reasons()).toEqual(['disk-full', 'draining']);
    [full, draining] = [false, false];
    joinsAfter = 'no response from broker-a';
    expect(reasons()).toEqual(['joining']);
    joinsAfter = null;
    role = { ...leader, writable: false };
    expect(reasons()).toEqual(['no-leader']);
    role = leader;
    expect(reasons()).toEqual([]);
  });

  it('reports the progress of a snapshot install, or what blocks it', () => {
    installedBytes = 4096;
    expect(readiness.reasons()).toEqual([
      { reason: 'installing', detail: expect.stringContaining('4096 bytes') },
    ]);
    [installedBytes, installObstacle] = [0, 'no room for the state'];
    expect(readiness.reasons()).toEqual([
      { reason: 'disk-full', detail: 'no room for the state' },
      { reason: 'installing', detail: expect.stringContaining('waiting for disk space') },
    ]);
    [installedBytes, installObstacle] = [null, null];
  });

  it('reports what a recovering replica waits for', () => {
    const [known, details] = [role, () => readiness.reasons().map(({ detail }) => detail)];
    recovery = 'log-unverified';
    role = follower;
    expect(reasons()).toEqual(['recovering']);
    expect(details()[0]).toContain('the leader brings this replica up to date');
    [role, missing] = [{ ...follower, leaderId: null }, [2, 3]];
    expect(reasons()).toEqual(['no-leader', 'recovering']);
    expect(details()[1]).toContain('when all replicas are there (not there: 2, 3)');
    missing = [];
    expect(details()[1]).toContain('(all are there)');
    [role, recovery] = [follower, 'lost-disk'];
    expect(details()).toEqual([expect.stringContaining('it waits for a leader to admit it')]);
    [role, recovery] = [known, 'none'];
  });
});

describe('retention', () => {
  const settings = {
    settings: {
      retentionMs: 1,
      retentionBytes: 0,
      segmentSizeBytes: 1e9,
      absentReplicaMs: 60_000,
      absentReplicaBytes: 1_000,
      waitingMessagesBytes: 1_000,
    },
    logger: silentLogger,
    mayDelete: () => true,
    machineClock: systemClock,
    saveDurably: () => Promise.resolve(),
    keepForInstalls: () => Infinity,
    findWaiting: () => noneWaits(),
    space: {
      disk: { usedPercent: 0, totalBytes: 1e12, freeBytes: 1e12, check: () => Promise.resolve() },
      isShort: false,
      isHeld: false,
      plan: () => Promise.resolve(null),
      noteLoss: () => undefined,
    },
  };
  const positions = {
    firstPosition: 0,
    endPosition: 1_000,
    segmentLimitBytes: 0,
    oldestSegment: { start: 0, end: 0, lastIndex: 0 },
    activeSegment: { start: 0, sizeBytes: 0, firstStoreTimestampMs: 0 },
    roll: () => Promise.resolve(),
  };

  it('keeps what the next start and the slowest follower need', async () => {
    const clock = new FakeClock();
    const calls: number[] = [];
    const loop = new RetentionLoop({
      ...settings,
      log: {
        ...positions,
        retain: async ({ keepFromIndex }) => {
          calls.push(keepFromIndex);
          return calls.length === 1 ? 'age' : null;
        },
      },
      status: () =>
        ({
          peers: [70, 60].map((matchIndex) => ({ matchIndex, contactMs: clock.monotonicMs() })),
        }) as never,
      savedIndex: () => (calls.length === 0 ? 50 : 100),
      clock,
      onFatal: unexpected,
    });
    loop.start();
    await clock.advance(2_000);
    expect([calls, loop.deletedFiles]).toEqual([[51, 61], 1]);
    await loop.close();
    await clock.advance(20_000);
    expect(calls).toHaveLength(2);
  });

  it('keeps files with a message that waits for its next attempt, unless the log is too large', async () => {
    const clock = new FakeClock();
    const log = { ...positions, retain: jest.fn<CommitLog['retain']>(async () => null) };
    const logger = { ...silentLogger, info: jest.fn(), error: jest.fn() };
    const waiting = { group: 'g', topic: 't', queueId: 0, offset: 7 };
    const calls: number[][] = [];
    const loop = new RetentionLoop({
      ...settings,
      log,
      logger,
      status: () => ({ peers: [] }) as never,
      savedIndex: () => 100,
      findWaiting: function* (endPosition, sinceMs) {
        calls.push([endPosition, sinceMs]);
        yield;
        return endPosition > 300 ? waiting : null;
      },
      clock,
      onFatal: unexpected,
    });
    loop.start();
    await clock.advance(10_000);
    const { isNeeded } = log.retain.mock.lastCall![0];
    const needed = [];
    for (const endPosition of [300, 400, 400]) needed.push(await isNeeded(endPosition, 9_000_000));
    expect(needed).toEqual([false, true, true]);
    // Its consumers have an hour at least, however short the retention is.
    expect(calls[0]).toEqual([300, 5_400_000]);
    const logFields = { ...waiting, waitingMessagesBytes: 1_000 };
    expect([logger.info.mock.calls, logger.error.mock.calls]).toEqual([
      [[logFields, expect.stringContaining('are kept')]],
      [],
    ]);
    log.endPosition = 1_001;
    expect(await isNeeded(400, 9_000_000)).toBe(false);
    expect(logger.error).toHaveBeenCalledWith(
      logFields,
      expect.stringContaining('waitingMessagesBytes'),
    );
    await loop.close();
  });

  it('requests a checkpoint each time an oversized log grows by an eighth of its limit', async () => {
    const clock = new FakeClock();
    const log = { ...positions, endPosition: 800, retain: async () => null };
    let saves = 0;
    const loop = new RetentionLoop({
      ...settings,
      settings: { ...settings.settings, retentionBytes: 800 },
      log,
      status: () => ({ peers: [] }) as never,
      savedIndex: () => 100,
      saveDurably: async () => void saves++,
      clock,
      onFatal: unexpected,
    });
    loop.start();
    const savesWith = async (endPosition: number): Promise<number> => {
      log.endPosition = endPosition;
      await clock.advance(4_000);
      return saves;
    };
    expect([await savesWith(800), await savesWith(801)]).toEqual([0, 1]);
    expect([await savesWith(900), await savesWith(901)]).toEqual([1, 2]);
    await loop.close();
  });

  it('deletes expired files only in retentionHours, or when the disk fills', async () => {
    const clock = new FakeClock();
    const log = { ...positions, retain: jest.fn<CommitLog['retain']>(async () => null) };
    const limits = { retentionHours: '04;14', retentionDiskPercent: 95, diskRefusePercent: 90 };
    let [hour, usedPercent] = [0, 0];
    const loop = new RetentionLoop({
      ...settings,
      log,
      status: () => ({ peers: [] }) as never,
      savedIndex: () => 100,
      isDue: () => isRetentionDue(limits, new Date(2026, 0, 1, hour).getTime(), usedPercent),
      clock,
      onFatal: unexpected,
    });
    const deletesAt = async (...state: [number, number]): Promise<boolean> => {
      [hour, usedPercent] = state;
      await clock.advance(4_000);
      return log.retain.mock.lastCall![0].maxAgeMs !== Infinity;
    };
    loop.start();
    expect([await deletesAt(4, 10), await deletesAt(5, 10)]).toEqual([true, false]);
    expect([await deletesAt(5, 88), await deletesAt(5, 89)]).toEqual([false, true]);
    limits.retentionDiskPercent = 50;
    expect([await deletesAt(5, 49), await deletesAt(5, 50)]).toEqual([false, true]);
    limits.retentionHours = '';
    expect(await deletesAt(5, 10)).toBe(true);
    await loop.close();
  });

  it('waits for a silent follower for a time, while the log is small, and not once its log cannot help', async () => {
    const clock = new FakeClock();
    const log = { ...positions, retain: jest.fn<CommitLog['retain']>(async () => null) };
    const peer = { id: 2, state: 'replicate', matchIndex: 10, contactMs: clock.monotonicMs() };
    let keepForInstalls = Infinity;
    const loop = new RetentionLoop({
      ...settings,
      log,
      status: () => ({ peers: [peer] }) as never,
      savedIndex: () => 100,
      keepForInstalls: () => keepForInstalls,
      clock,
      onFatal: unexpected,
    });
    const keptFrom = async (passMs: number): Promise<number | undefined> => {
      await clock.advance(passMs);
      return log.retain.mock.lastCall?.[0].keepFromIndex;
    };
    loop.start();
    expect(await keptFrom(50_000)).toBe(11);
    log.endPosition = 1_001;
    expect(await keptFrom(10_000)).toBe(101);
    peer.contactMs = clock.monotonicMs();
    expect(await keptFrom(10_000)).toBe(101);
    log.endPosition = 1_000;
    expect(await keptFrom(10_000)).toBe(11);
    expect(await keptFrom(60_000)).toBe(101);
    Object.assign(peer, { contactMs: clock.monotonicMs(), state: 'needs-install' });
    expect(await keptFrom(10_000)).toBe(101);
    keepForInstalls = 42;
    expect(await keptFrom(10_000)).toBe(42);
    peer.state = 'probe';
    expect(await keptFrom(10_000)).toBe(11);
    await loop.close();
  });

  it('stops the process when a deletion fails', async () => {
    const clock = new FakeClock();
    let isUpToDate = false;
    const fatal: unknown[] = [];
    const loop = new RetentionLoop({
      ...settings,
      mayDelete: () => isUpToDate,
      log: { ...positions, retain: () => Promise.reject(new Error('EIO')) },
      status: () => ({ peers: [] }) as never,
      savedIndex: () => 0,
      clock,
      onFatal: (error) => fatal.push(error),
    });
    loop.start();
    await clock.advance(30_000);
    expect(fatal).toHaveLength(0);
    isUpToDate = true;
    await clock.advance(30_000);
    expect(fatal).toHaveLength(1);
  });
});
