import { type ProbedMetric } from '@raftmq/base';
import { type DiskRetention } from '../../maintenance/disk-retention.js';
import { counter, gauge } from './metric-kinds.js';

/** Metrics of retention by disk usage. */
export function retentionMetrics(retention: DiskRetention): ProbedMetric[] {
  return [
    gauge(
      'raftmq_disk_held',
      '1 while the disk is above retentionDiskPercent and unconsumed messages keep the oldest segment.',
      () => (retention.isHeld ? 1 : 0),
    ),
    gauge(
      'raftmq_disk_full_in_seconds',
      'Predicted time until sends are refused or unconsumed messages are deleted. +Inf beyond 24 hours.',
      () => (retention.outlook.fullInMs ?? Infinity) / 1_000,
    ),
    counter(
      'raftmq_disk_unconsumed_segments_deleted_total',
      'Segments that were deleted with unconsumed messages to free disk space (diskRetention=all).',
      () => retention.unconsumedDeleted,
    ),
  ];
}
