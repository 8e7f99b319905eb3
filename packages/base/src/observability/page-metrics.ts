import { pagePool } from '../page.js';
import { counter, gauge } from './metric-kinds.js';
import { type ProbedMetric } from './metrics.js';

/** The metrics of the process's pool of pages. */
export function pagePoolMetrics(): ProbedMetric[] {
  return [
    gauge(
      'raftmq_page_pool_idle_bytes',
      'Memory that is kept for the responses to consumers, and is not in use.',
      () => pagePool.idleBytes,
    ),
    counter(
      'raftmq_page_pool_allocated_bytes_total',
      'Memory that was allocated for responses because the pool had no idle page of that size.',
      () => pagePool.allocatedBytes,
    ),
  ];
}
