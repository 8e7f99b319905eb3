import { type ProbedMetric, counter, gauge } from '@raftmq/base';
import { type GuardedServer } from '@raftmq/auth';
import { type KvConfig } from './kv-config.js';
import { type RouteTable } from './route-table.js';

/** The counters of a NameServer, read when metrics are scraped. */
export class NamesrvProbe {
  registrations = 0;
  refusedRegistrations = 0;
  expiredReplicas = 0;
  topicQueries = 0;
  clusterQueries = 0;
}

/** The full list of a NameServer's own metrics. */
export function namesrvMetrics(
  probe: NamesrvProbe,
  table: RouteTable,
  kv: KvConfig,
  server: GuardedServer['rpc'],
  registrations: { readonly usedBytes: number },
): ProbedMetric[] {
  return [
    counter(
      'raftmq_namesrv_registrations_total',
      'Registrations received.',
      () => probe.registrations,
    ),
    counter(
      'raftmq_namesrv_registrations_refused_total',
      'Registrations rejected.',
      () => probe.refusedRegistrations,
    ),
    counter(
      'raftmq_namesrv_replicas_expired_total',
      'Replicas removed because their registration expired.',
      () => probe.expiredReplicas,
    ),
    counter(
      'raftmq_namesrv_topic_queries_total',
      'Route queries by topic.',
      () => probe.topicQueries,
    ),
    counter(
      'raftmq_namesrv_cluster_queries_total',
      'Queries for the whole cluster.',
      () => probe.clusterQueries,
    ),
    gauge('raftmq_namesrv_groups', 'Broker groups known.', () => table.groupCount),
    gauge('raftmq_namesrv_replicas', 'Replicas known.', () => table.replicaCount),
    gauge('raftmq_namesrv_topics', 'Topics known, counted per group.', () => table.topicCount),
    gauge(
      'raftmq_namesrv_topics_omitted',
      'Topics that have no route because of maxTopics.',
      () => table.omittedTopicCount,
    ),
    gauge(
      'raftmq_namesrv_kv_used_ratio',
      'Fraction of the key-value configuration capacity in use.',
      () => kv.usedFraction,
    ),
    gauge('raftmq_namesrv_connections', 'Open connections.', () => server.connections),
    gauge(
      'raftmq_namesrv_registration_buffered_bytes',
      'Bytes of registrations that are partially received, or not yet applied.',
      () => registrations.usedBytes,
    ),
    counter(
      'raftmq_namesrv_calls_refused_memory_total',
      'gRPC calls rejected because unfinished requests had used up their memory budget.',
      () => server.connectionProbe.refusedMemory,
    ),
    counter(
      'raftmq_namesrv_calls_refused_limit_total',
      'gRPC calls rejected because their connection, or all anonymous clients together, had too many open calls.',
      () => server.connectionProbe.refusedCalls,
    ),
    counter(
      'raftmq_namesrv_connections_refused_total',
      'Connections rejected because of maxConnections.',
      () => server.listenerProbe.refusedOverLimit,
    ),
    ...server.metrics(),
  ];
}
