/*
 * The broker's Prometheus metrics, and the consumer lag computation that the admin API shares.
 *
 * The hot path only increments plain fields ("probes"); they are read here when `/metrics` is
 * scraped. Metrics named `rocketmq_*` keep RocketMQ's names and labels. `node/servers.ts` registers
 * them.
 */

import { type ProbedMetric } from '@raftmq/base';
import { clockMetrics } from './clock-metrics.js';
import { compatibilityMetrics, apiMetrics } from './api-metrics.js';
import { consumeQueueMetrics } from './consume-queue-metrics.js';
import { messageIndexMetrics } from './message-index-metrics.js';
import { metadataMetrics } from './metadata-metrics.js';
import { type MetricsSource } from './metrics-source.js';
import { deliveryMetrics, raftMetrics, storeMetrics } from './replica-metrics.js';
import { timerMetrics } from './timer-metrics.js';
import { transactionMetrics } from './transaction-metrics.js';

/** All metrics of a broker. Rates, ratios and averages are left to the query. */
export function brokerMetrics(source: MetricsSource): readonly ProbedMetric[] {
  return [
    ...apiMetrics(source),
    ...raftMetrics(source),
    ...clockMetrics(source),
    ...storeMetrics(source),
    ...consumeQueueMetrics(source),
    ...messageIndexMetrics(source),
    ...deliveryMetrics(source),
    ...transactionMetrics(source),
    ...timerMetrics(source),
    ...metadataMetrics(source),
    ...compatibilityMetrics(source),
  ];
}
