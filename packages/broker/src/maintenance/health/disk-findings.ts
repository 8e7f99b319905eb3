import { formatDuration } from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import {
  backlogRemedy,
  backlogText,
  refusalRemedy,
  refusedText,
  unreachableText,
  type DiskOutlook,
  type Holder,
} from '../../leader/retention/disk-outlook.js';
import { type DiskLatency } from './disk-latency.js';
import { type Level } from './disk-watermark.js';
import { INODE_REMEDY } from './inode-wait.js';

/** The alert rules in `deploy/prometheus` have the same limits. */
const SLOW_SYNC_MS = 200;
export const HANGING_MS = 5_000;

/** What the findings about disk space are based on. */
export interface DiskVitals extends DiskOutlook {
  readonly diskRetention: string;
  /** The other replicas for which this leader refuses sends. */
  readonly fullReplicas: readonly number[];
  /** The topics to which this leader refuses sends. */
  readonly refused: readonly Holder[];
  /** Whether this slave copies nothing for lack of space. */
  readonly isSlavePaused: boolean;
  /** See `DiskWatermark`. */
  readonly inodes?: Level;
  readonly lacksOnlyInodes?: boolean;
}

/** The remedy for a disk that is full or nearly full. */
export function diskRemedy(disk: DiskVitals | undefined, isFull = false): string {
  if (disk?.lacksOnlyInodes === true) return INODE_REMEDY;
  if (disk?.isFilledByOthers === true)
    return 'enlarge the disk, or delete other files on it: the stored messages are too small to free enough space';
  if (disk?.diskRetention === 'off')
    return 'enlarge the disk, or let retention delete consumed messages with "raftmq config set diskRetention consumed"';
  if (disk?.diskRetention === 'all')
    return 'enlarge the disk, or reduce the send rate; retention is already deleting the oldest messages';
  if (!isFull)
    return 'enlarge the disk, or let the consumers catch up, so that retention can free space';
  return 'enlarge the disk, or consume or purge the oldest messages. To delete them even if they are unconsumed, run "raftmq config set diskRetention all"';
}

/** Why the disk fills, when it will be full, and what was lost. */
export function* diskFindings(disk: DiskVitals, isFull: boolean): Iterable<HealthFinding> {
  const { fullInMs, largest, lostTopics, fullReplicas, diskRetention } = disk;
  if (disk.inodes?.isLow === true) {
    const usedPercent = Math.floor(disk.inodes.usedPercent);
    const what = `${usedPercent} % of the inodes of the disk are in use`;
    yield finding('inodes-low', { usedPercent }, what, INODE_REMEDY);
  }
  if (fullReplicas.length > 0 && !isFull) {
    const nodeIds = fullReplicas.join(', ');
    yield finding(
      'replica-disk-full',
      { nodeIds },
      `sends are refused, because the disk of replica ${nodeIds} is full`,
      'enlarge that disk, or free space as the findings of that replica describe',
      true,
    );
  }
  if (disk.isSlavePaused)
    yield finding(
      'slave-paused',
      {},
      'this slave has stopped copying from its master, because its disk is full',
      "enlarge its disk, or delete other files on it. Otherwise stop it, and start it with an empty data directory when the master's log fits",
    );
  if (disk.unreachable.length > 0)
    yield finding(
      'readers-unknown',
      { brokerGroups: disk.unreachable.join(', ') },
      unreachableText(disk.unreachable),
      'start those brokers, finish their upgrade, or repair the network. If another broker group is permanently lost, remove it with "raftmq cluster forget"',
    );
  yield* holderFindings(disk);
  if (fullInMs !== null && !isFull) {
    // Rounded, so that the findings of similar replicas merge.
    const time = formatDuration(roundTime(fullInMs));
    const outcome =
      diskRetention === 'all' ? 'unconsumed messages are deleted' : 'sends are refused';
    const cause = diskRetention === 'off' ? null : largest;
    yield finding(
      'disk-full-soon',
      { time },
      `at the current rate the disk is full in about ${time}, and then ${outcome}${cause === null ? '' : `: ${backlogText(cause)}`}`,
      cause === null ? diskRemedy(disk) : `enlarge the disk, or ${backlogRemedy(cause)}`,
    );
  }
  if (lostTopics.length > 0) {
    const topics = lostTopics.join(', ');
    yield finding(
      'unconsumed-deleted',
      { topics },
      `unconsumed messages were deleted in the last hour to free disk space, in topic ${topics}`,
      'speed up the consumers, or enlarge the disk. To refuse sends instead, run "raftmq config set diskRetention consumed"',
    );
  }
}

function* holderFindings(disk: DiskVitals): Iterable<HealthFinding> {
  const parameters = ({ topic, groups }: Holder) => ({ topic, groups: groups.join(', ') });
  for (const one of disk.refused)
    yield finding(
      'topic-refused',
      parameters(one),
      refusedText(one),
      `enlarge the disk, or ${refusalRemedy(one)}. To delete the oldest messages whenever the disk fills, run "raftmq config set diskRetention all"`,
      true,
    );
  for (const one of disk.isFilledByOthers ? [] : disk.holders)
    if (!disk.refused.some(({ topic }) => topic === one.topic))
      yield finding(
        'disk-held',
        parameters(one),
        `retention cannot free disk space, because ${backlogText(one)}`,
        backlogRemedy(one),
      );
}

/** Whether the disk hangs or is slow. */
export function* latencyFindings(
  { syncMs, waitMs }: Pick<DiskLatency, 'syncMs' | 'waitMs'>,
  leads: boolean,
): Iterable<HealthFinding> {
  if (waitMs >= HANGING_MS) {
    const seconds = Math.floor(waitMs / 1000);
    yield finding(
      'disk-hanging',
      { seconds },
      `its disk has not finished a write or sync for ${seconds} s`,
      'check the volume and the kernel log, or replace the replica; stop no other replica meanwhile',
      leads,
    );
  } else if (syncMs >= SLOW_SYNC_MS) {
    // Rounded, so that the findings of similar replicas merge.
    const roundedMs = Math.round(syncMs / 100) * 100;
    yield finding(
      'disk-slow',
      { syncMs: roundedMs },
      `its disk needs about ${roundedMs} ms for a sync`,
      'check the volume for throttling and for other load, or move the replica to a faster disk',
    );
  }
}

/** Whole hours, or whole minutes below two hours. */
function roundTime(ms: number): number {
  const unitMs = ms >= 7_200_000 ? 3_600_000 : 60_000;
  return Math.max(1, Math.round(ms / unitMs)) * unitMs;
}
