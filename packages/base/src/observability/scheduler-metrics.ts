import { systemScheduler, WORK_CLASSES, type WorkStatistics } from '../scheduler.js';
import { counter, gauge, histogram, samplesBy } from './metric-kinds.js';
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
    histogram(
      'raftmq_scheduler_wait_seconds',
      'How long a job has waited for the time of its class. Work that runs at once is not counted.',
      () =>
        WORK_CLASSES.map((workClass) => ({
          labels: { class: workClass },
          values: systemScheduler.statistics(workClass).waits,
        })),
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
