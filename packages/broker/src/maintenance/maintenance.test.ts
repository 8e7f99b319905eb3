import { afterEach, describe, expect, it } from '@jest/globals';
import { silentLogger, type DiskUsage } from '@raftmq/base';
import { type RecoveryKind, type RoleStatus, type RaftStatus } from '@raftmq/raft';
import { DiskWatermark } from './health/disk-watermark.js';
import { ApiProbe } from '../api/common/api-probe.js';
import { publicText, Readiness } from './health/readiness.js';
import { ManualClock } from '../testing/single-node.js';

const leader: RoleStatus = { role: 'leader', term: 1, leaderId: 0, writable: true };
const follower: RoleStatus = { role: 'follower', term: 1, leaderId: 1, writable: false };

it('per-topic counts are deleted with their topics', () => {
  const api = new ApiProbe({ wallMs: () => 0 });
  for (const topic of ['kept', 'gone']) {
    api.sent(topic, 1, 10);
    api.received(topic, 'group', 1, 10);
  }
  api.traffic.keepTopics((topic) => topic === 'kept');
  for (const counts of [api.stored, api.delivered]) {
    counts.keep(({ topic }) => topic === 'kept');
    expect(counts.keep(() => true)).toMatchObject([{ topic: 'kept', messages: 1, sizeBytes: 10 }]);
  }
  expect(api.traffic.sent.messages).toBe(2);
  expect(api.traffic.topic('gone')).toBeUndefined();
});

describe('the disk watermark', () => {
  const clock = new ManualClock();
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

  it('exports its warning, so that the alert follows diskWarnPercent', async () => {
    const filling = disk.metrics().find(({ name }) => name === 'raftmq_disk_filling')!;
    expect(filling.read()).toBe(1);
    percent = 73;
    await clock.advance(3_000);
    expect(filling.read()).toBe(0);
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
  let advice: { reason: string; remedy: string } | null = null;
  let installedBytes: number | null = null;
  let installObstacle: string | null = null;
  let commitIndex = 0;
  let appliedIndex = 0;
  let joinsAfter: string | null = null;
  let full = false;
  let draining = false;
  const raft = (indexes = { commitIndex, leaderCommitIndex: commitIndex, appliedIndex }) =>
    ({ recovery, installedBytes, installObstacle, ...indexes }) as RaftStatus;
  const source = {
    role: () => role,
    raft,
    isVoter: () => true,
    advice: () => advice,
    joinsAfter: () => joinsAfter,
    diskRefusing: () => full,
    draining: () => draining,
    lagEntriesMax: 10,
  };
  const readiness = new Readiness(source);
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
    expect(readiness.reasons().map(publicText).join()).not.toContain(joinsAfter);
    joinsAfter = null;
    role = { ...leader, writable: false };
    expect(reasons()).toEqual(['no-leader']);
    role = leader;
    expect(reasons()).toEqual([]);
  });

  it('waits after a restart for the entries that the leader has committed meanwhile', () => {
    let own = 32;
    let leaders = 0;
    const restarted = new Readiness({
      ...source,
      role: () => follower,
      raft: () => raft({ commitIndex: own, leaderCommitIndex: leaders, appliedIndex: own }),
    });
    const details = () => restarted.reasons().map(({ detail }) => detail);
    expect(details()).toEqual(['no leader has sent its commit index since startup']);
    leaders = 100;
    expect(details()).toEqual([expect.stringContaining('68 committed entries')]);
    [own, leaders] = [100, 105];
    expect(details()).toEqual([]);
  });

  it('reports the progress of a snapshot install, or what blocks it', () => {
    installedBytes = 4096;
    expect(readiness.reasons()).toEqual([
      { reason: 'installing', detail: expect.stringContaining('4096 bytes') },
    ]);
    [installedBytes, installObstacle] = [0, 'no room for the state'];
    expect(readiness.reasons()).toEqual([
      { reason: 'disk-full', detail: 'no room for the state', publicDetail: expect.any(String) },
      { reason: 'installing', detail: expect.stringContaining('waiting for disk space') },
    ]);
    expect(readiness.reasons().map(publicText).join()).not.toContain(installObstacle);
    [installedBytes, installObstacle] = [null, null];
  });

  it('reports what a recovering replica waits for', () => {
    const known = role;
    const details = () => readiness.reasons().map(({ detail }) => detail);
    recovery = 'log-unverified';
    role = follower;
    expect(reasons()).toEqual(['recovering']);
    expect(details()[0]).toContain('the leader brings this replica up to date');
    advice = { reason: 'it waits for member 2', remedy: 'start member 2' };
    expect(reasons()).toEqual(['no-leader', 'recovering']);
    expect(publicText(readiness.reasons()[0]!)).toMatch(
      /waits for member 2. To do: start member 2$/,
    );
    advice = null;
    [role, recovery] = [follower, 'lost-disk'];
    expect(details()).toEqual([expect.stringContaining('it waits for a leader to admit it')]);
    [role, recovery] = [known, 'none'];
  });
});
