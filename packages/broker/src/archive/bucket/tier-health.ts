import { counter, formatDuration, gauge, samplesBy, type ProbedMetric } from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type BucketTable } from '../../state/tables/bucket-table.js';
import { type ArchiveTier } from './archive-tier.js';
import { type ObjectHealth } from './object-health.js';
import { type RemoteArchive } from './remote-archive.js';

const BACKLOG_WAIT_MAX_MS = 3_600_000;

interface TierParts {
  readonly tier: ArchiveTier;
  readonly remote: RemoteArchive;
  readonly health: ObjectHealth;
}

/** Why this replica's requests to S3 fail, or null. */
function failureOf({ tier, remote, health }: TierParts): string | null {
  const changes = [...tier.failures.values()];
  return remote.readError ?? remote.accessError ?? health.doubt ?? changes[0]?.reason ?? null;
}

/** What an operator should know, although nothing is wrong. */
export function* tierNotices({ foreign }: ArchiveTier): Iterable<HealthFinding> {
  if (foreign.length === 0) return;
  const count = foreign.length;
  const path = foreign[0]!.location;
  yield finding(
    's3-foreign-objects',
    { count, path },
    `archive files that are still read from the backup, or from the objects of the original cluster: ${count}, such as ${path}`,
    'keep those objects until this note is gone; with archiveBucket set, the leader copies them',
  );
}

/** What is wrong with the S3 tier, as one replica sees it. */
export function* tierFindings(parts: TierParts, brokerGroup: string): Iterable<HealthFinding> {
  const { tier, health } = parts;
  const reason = failureOf(parts);
  if (reason !== null)
    yield finding(
      's3-failing',
      { reason },
      `its requests to S3 fail, so uploads or reads of old messages wait (${reason})`,
      'check the S3 server, and the endpoint, credentials and permissions of this replica',
    );
  const missing = health.damaged;
  if (missing.length > 0)
    yield finding(
      's3-object-missing',
      { count: missing.length, path: missing[0]! },
      `objects of the archive that are missing or damaged in S3: ${missing.length}, such as ${missing[0]}`,
      `start all replicas, because a copy on any disk repairs an object; otherwise check the lifecycle rules of the bucket, and put the objects back; if no copy exists, run "raftmq raft accept-loss ${brokerGroup}"`,
      true,
    );
  const { files, waitMs } = tier.backlog;
  if (waitMs < BACKLOG_WAIT_MAX_MS) return;
  const age = formatDuration(waitMs);
  yield finding(
    's3-backlog',
    { count: files, age },
    `archive files that wait for their upload to S3: ${files}, the first for ${age}`,
    'if the number does not fall, check the bandwidth to S3, and watch the disk space',
  );
}

export function tierMetrics(parts: TierParts, table: BucketTable): ProbedMetric[] {
  const { tier, remote, health } = parts;
  return [
    gauge('raftmq_s3_failing', '1 while requests of this replica to S3 fail.', () =>
      Number(failureOf(parts) !== null),
    ),
    gauge(
      'raftmq_s3_missing_objects',
      'Objects of the archive that are recorded as missing or damaged in S3, or that this replica has yet to report.',
      () => health.damaged.length,
    ),
    gauge(
      'raftmq_s3_upload_backlog_bytes',
      'Size of the archive files that are due for an upload; 0 on a follower.',
      () => tier.backlog.sizeBytes,
    ),
    gauge(
      'raftmq_s3_upload_wait_seconds',
      'The longest time that a due archive file has waited for its upload under this leader.',
      () => tier.backlog.waitMs / 1000,
    ),
    gauge(
      'raftmq_s3_obsolete_files',
      'Replaced files and abandoned uploads that wait for their deletion from S3.',
      () => table.obsolete.size,
    ),
    gauge(
      'raftmq_s3_foreign_files',
      'Archive files that a restored broker group still reads from objects that it does not own.',
      () => tier.foreign.length,
    ),
    counter(
      'raftmq_s3_uploaded_bytes_total',
      'Bytes of the archive files that this replica has uploaded and verified.',
      () => tier.counts.uploadedBytes,
    ),
    counter('raftmq_s3_reads_total', 'Reads of archive files in S3.', () => remote.counts.reads),
    counter(
      'raftmq_s3_read_bytes_total',
      'Bytes read from archive files in S3.',
      () => remote.counts.readBytes,
    ),
    counter(
      'raftmq_s3_failures_total',
      'Reads, uploads and deletions in S3 that failed, or were refused at a limit.',
      () =>
        samplesBy(
          'operation',
          Object.entries({ read: remote.counts.failedReads, ...tier.counts.failures }),
        ),
      ['operation'],
    ),
  ];
}
