import { type WallMs } from '@raftmq/base';
import { type DerivedStore, type FaultRecord } from '@raftmq/broker-store';
import { finding, type HealthFinding } from '@raftmq/protocol';

/** How long a repair or a disk error is mentioned. */
const NOTICE_MS = 24 * 3_600_000;
const CHECK_DISK = 'check the kernel log and the health of the disk, and replace it if this recurs';

interface StorageVitals {
  readonly rebuilding: readonly DerivedStore[];
  readonly isLeader: boolean;
}

/** The damage to derived stores that is not resolved yet. */
export function* storageFindings(vitals: StorageVitals): Iterable<HealthFinding> {
  const { rebuilding, isLeader } = vitals;
  for (const store of rebuilding)
    yield finding(
      'rebuilding',
      { store },
      `it is rebuilding its "${store}" directory after damage`,
      'keep the other replicas of its broker group running, and start those that are down; if all of them keep reporting this, see the guide "Disk faults"',
      isLeader,
    );
}

/** The recent faults that are over. */
export function* storageNotices(record: FaultRecord, nowMs: WallMs): Iterable<HealthFinding> {
  const { lastRepair, lastError, lastLossAtMs, lastPossibleLossAtMs } = record;
  const timeOf = (atMs: WallMs): string => new Date(atMs).toISOString().replace(/\.\d+/, '');
  if (lastLossAtMs !== undefined && nowMs - lastLossAtMs < NOTICE_MS) {
    const time = timeOf(lastLossAtMs);
    yield finding(
      'loss-accepted',
      { time },
      `it gave up lost log entries or archive files at ${time}, because an operator accepted the loss`,
      'run "raftmq audit" to see the lost offsets, and take a new backup',
    );
  }
  if (lastPossibleLossAtMs !== undefined && nowMs - lastPossibleLossAtMs < NOTICE_MS) {
    const time = timeOf(lastPossibleLossAtMs);
    yield finding(
      'loss-possible',
      { time },
      `it became the leader at ${time} after a recovery, or after a majority had lost the end of its log, so the last acknowledged messages may be lost`,
      'compare the last messages before that failure with the records of your producers, and send the missing ones again',
    );
  }
  if (lastRepair !== null && nowMs - lastRepair.atMs < NOTICE_MS) {
    const store = lastRepair.store;
    const time = timeOf(lastRepair.atMs);
    const what = `damage in its "${store}" directory was resolved at ${time}`;
    yield finding('damage-resolved', { store, time }, what, CHECK_DISK);
  }
  if (lastError !== null && nowMs - lastError.atMs < NOTICE_MS) {
    const reason = lastError.reason;
    const time = timeOf(lastError.atMs);
    const what = `a disk operation failed at ${time} (${reason})`;
    yield finding('disk-error', { reason, time }, what, CHECK_DISK);
  }
}
