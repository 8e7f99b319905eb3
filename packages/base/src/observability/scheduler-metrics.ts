import { systemScheduler, WORK_CLASSES, type WorkStatistics } from '../scheduler.js';
import { counter, gauge, samplesBy } from './metric-kinds.js';
import { type ProbedMetric, type Sample } from './metrics.js';

function byClass(read: (statistics: WorkStatistics) => number): () => Sample[] {
  return () =>
    samplesBy(
      'class',
      WORK_CLASSES.map((workClass) => [workClass, read(systemScheduler.statistics(workClass))]),
    );
}

/** The metrics of this thread's scheduler. */
export function schedulerMetrics(): ProbedMetric[] {
  return [
    counter(
      'raftmq_scheduler_busy_seconds_total',
      'Time of the event loop that each class of work has used: sends, deliveries, clients or background. Replication counts for none.',
      byClass(({ totalMs }) => totalMs / 1000),
      ['class'],
    ),
    counter(
      'raftmq_scheduler_jobs_total',
      'Jobs that have waited for the time of their class. Work that runs at once is not counted.',
      byClass(({ jobsRun }) => jobsRun),
      ['class'],
    ),
    counter(
      'raftmq_scheduler_wait_seconds_total',
      'Time that those jobs have waited.',
      byClass(({ waitedMs }) => waitedMs / 1000),
      ['class'],
    ),
    gauge(
      'raftmq_scheduler_waiting_jobs',
      'Jobs that wait for the time of their class.',
      byClass(({ waitingJobs }) => waitingJobs),
      ['class'],
    ),
  ];
}
