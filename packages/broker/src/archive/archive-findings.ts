import { formatDuration } from '@raftmq/base';
import { type ArchiveFiles } from '@raftmq/broker-store';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type ArchiverFailure } from './write/failures.js';
import { cleanupPercent, type DiskSettings } from '../leader/retention/disk-levels.js';
import { type DiskWatermark } from '../maintenance/health/disk-watermark.js';
import { type ArchiveProgress, type ArchiveSync } from './archive-sync.js';
import { type Reason } from './deletion.js';

interface ArchiveVitals {
  readonly brokerGroup: string;
  readonly isLeader: boolean;
  readonly failures: readonly ArchiverFailure[];
}

/** A job may fail once or twice because its inputs changed. */
const FAILURES_MIN = 3;
/** Index parts below this fraction of the disk are not blamed for filling it. */
const INDEX_DISK_FRACTION = 1 / 10;
const KEEP_OTHERS =
  'keep the other replicas of its broker group running, and start those that are down';

/** What a segment waits for, and the remedy. The other reasons concern files, or end at once. */
const KEPT_UNTIL: Partial<Record<Reason, readonly [string, string]>> = {
  follower: ['its followers have the entries', 'start the replica that is down, or wait for it'],
  backup: ['a backup has read it', 'wait for the backup, or stop it'],
  dedup: ['sendDedupWindowMs has passed', 'wait, or lower that setting'],
  checkpoint: ['its state is complete and saved', 'wait for the rebuild, or check its disk'],
  snapshot: ['it writes a local snapshot', 'wait: a large state is written less often'],
  unreplaced: ['it has the archive files', KEEP_OTHERS],
  majority: ['a majority has the archive files', 'start all replicas, and check their gRPC ports'],
  files: ['it has verified the archive files', 'check its disk, and its access to S3'],
};

/** Says why a segment is kept although it is archived. That is often normal, so this is only a note. */
export function* keptNotices(reason: Reason | null): Iterable<HealthFinding> {
  const [until, remedy] = (reason && KEPT_UNTIL[reason]) ?? [];
  const what = `it keeps an archived log segment until ${until}`;
  if (until && remedy) yield finding('segment-kept', { until }, what, remedy);
}

/** What `raftmq doctor` reports about the archive of one replica. */
export async function archiveFindings(
  sync: ArchiveSync,
  vitals: ArchiveVitals,
): Promise<HealthFinding[]> {
  const { brokerGroup, isLeader } = vitals;
  const progress = sync.progress();
  const findings = [...lackFindings(progress, isLeader)];
  if (!isLeader) return findings;
  findings.push(...jobFindings(vitals.failures, sync.overdueMs));
  const { files: unreadable, silent } = await sync.copies.lostWithout(null);
  const files = unreadable.filter((one) => sync.isLost(one));
  if (files.length === 0 || silent.length > 0) return findings;
  const count = files.length;
  const file = files[0]!.name;
  const lost = finding(
    'archive-lost',
    { count, file },
    `no replica has an intact copy of a block of ${filesText(count)} (the first is ${file})`,
    `run "raftmq raft accept-loss ${brokerGroup}" to see which messages are lost, and to continue without them`,
    true,
  );
  return [lost, ...findings];
}

/** Names the index parts if they are a main reason for a short disk. Uploads do not free them. */
export function* indexFindings(
  { indexBytes, sizeBytes }: Pick<ArchiveFiles, 'indexBytes' | 'sizeBytes'>,
  { totalBytes, usedPercent }: Pick<DiskWatermark, 'totalBytes' | 'usedPercent'>,
  settings: DiskSettings,
): Iterable<HealthFinding> {
  const isLarge = indexBytes * 2 >= sizeBytes && indexBytes >= totalBytes * INDEX_DISK_FRACTION;
  if (!isLarge || usedPercent < cleanupPercent(settings)) return;
  const percent = Math.floor((100 * indexBytes) / totalBytes);
  yield finding(
    'archive-index-large',
    { percent },
    `the index parts of archive files take ${percent} % of the disk, and stay on it when their messages move to S3`,
    'enlarge the disk, add a broker group, or keep fewer messages with "raftmq topic retention TOPIC" or "raftmq topic purge TOPIC"',
  );
}

function* lackFindings(progress: ArchiveProgress, isLeader: boolean): Iterable<HealthFinding> {
  const { missingFiles, damagedFiles, overdueFiles, failure } = progress;
  const cause = failure === '' ? '' : ` (${failure})`;
  const size = `${Math.ceil(progress.missingBytes / 1024 ** 2)} MiB`;
  if (missingFiles > 0)
    yield finding(
      'archive-missing',
      { count: missingFiles, size },
      `it has yet to fetch ${filesText(missingFiles)} of ${size}${cause}`,
      KEEP_OTHERS,
      isLeader,
    );
  if (damagedFiles > 0)
    yield finding(
      'archive-damaged',
      { count: damagedFiles },
      `damage in ${filesText(damagedFiles)} is not repaired yet${cause}`,
      KEEP_OTHERS,
      isLeader,
    );
  if (overdueFiles > 0)
    yield finding(
      'archive-under-replicated',
      { count: overdueFiles },
      `it has lacked ${filesText(overdueFiles)} for over a minute, and keeps its log and older files instead${cause}`,
      'check its free disk space, and that it reaches the gRPC ports of the other replicas',
    );
}

function* jobFindings(
  failures: readonly ArchiverFailure[],
  overdueMs: number,
): Iterable<HealthFinding> {
  const reason = failures.find(({ count }) => count >= FAILURES_MIN)?.error;
  if (reason !== undefined)
    yield finding(
      'archive-failing',
      { reason },
      `it cannot write an archive file, so disk space is not freed (${reason})`,
      'remove the cause, or move the leadership with "raftmq raft transfer"',
    );
  const age = formatDuration(overdueMs);
  if (overdueMs > 0)
    yield finding(
      'archive-overdue',
      { age },
      `archiving is at least ${age} behind archiveAfterMs, so the log grows`,
      'read its log for failed archive jobs; if there are none, give it more CPU or a faster disk',
    );
}

function filesText(count: number): string {
  return `${count} archive ${count === 1 ? 'file' : 'files'}`;
}
