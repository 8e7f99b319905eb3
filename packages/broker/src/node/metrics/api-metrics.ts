import { type ProbedMetric, type Sample } from '@raftmq/base';
import { statusCodeName } from '@raftmq/protocol';
import { type ConnectionProbe, type ListenerProbe } from '@raftmq/rpc';
import { type ClientRegistry } from '../../cluster/clients/client-registry.js';
import { type ApiProbe } from '../../api/common/api-probe.js';
import { counter, gauge, histogram } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/** Metrics of what clients see: calls, connections, forwarding. */
export function apiMetrics({
  api,
  rpc,
  listener,
  clientConnections,
  connections,
  registry,
  subscriptions,
  forwarder,
  memory,
  ready,
  transactions,
}: MetricsSource): ProbedMetric[] {
  return [
    counter(
      'raftmq_rpc_requests_total',
      'Completed calls by method and RocketMQ status code.',
      () => callsByCode(api),
      ['method', 'code'],
    ),
    histogram(
      'raftmq_rpc_request_seconds',
      'Time from arrival to response, long polls included.',
      () =>
        [...api.methods.values()].map(({ method, durations }) => ({
          labels: { method },
          durations,
        })),
      ['method'],
    ),
    counter(
      'raftmq_rpc_failed_calls_total',
      'Calls that ended with a gRPC status other than OK.',
      () => rpc.callsFailed,
    ),
    counter(
      'raftmq_rpc_unexpected_errors_total',
      'Unexpected errors in request handlers; see the log.',
      () => api.unexpectedErrors + rpc.foreignErrors,
    ),
    counter(
      'raftmq_traffic_unlisted_calls_total',
      'Requests missing from the per-topic statistics for RocketMQ tools because of the row limit.',
      () => api.traffic.unlisted,
    ),
    gauge('raftmq_rpc_connections', 'Open client connections.', connections),
    counter(
      'raftmq_rpc_connections_ended_total',
      'Connections rejected or closed by the broker, by reason.',
      () => connectionsEnded(listener(), clientConnections),
      ['reason'],
    ),
    counter(
      'raftmq_rpc_calls_refused_total',
      'Calls that did not reach a method, by reason.',
      () => callsRefused(clientConnections),
      ['reason'],
    ),
    counter(
      'raftmq_rpc_calls_cancelled_total',
      'Calls that the client canceled, or whose deadline passed.',
      () => [
        { labels: { reason: 'client' }, value: clientConnections.resetsReceived },
        { labels: { reason: 'deadline' }, value: clientConnections.deadlinesPassed },
      ],
      ['reason'],
    ),
    gauge(
      'raftmq_api_clients',
      'Registered clients by protocol and ClientType number; a remoting client counts once per group.',
      () => clientsByType(registry),
      ['protocol', 'type'],
    ),
    gauge(
      'raftmq_api_inconsistent_subscription_groups',
      'Consumer groups whose members subscribe differently, as far as this replica knows; "raftmq group describe" names them.',
      () => subscriptions.inconsistentGroups,
    ),
    counter(
      'raftmq_api_subscription_mismatches_total',
      'Times a member of a consumer group was found to subscribe differently from another one.',
      () => subscriptions.mismatches,
    ),
    gauge('raftmq_api_telemetry_streams', 'Open Telemetry streams.', () => registry.grpc.streams),
    counter(
      'raftmq_api_settings_pushed_total',
      'Settings sent to consumers whose group had changed.',
      () => api.settingsPushed,
    ),
    counter(
      'raftmq_api_telemetry_ignored_total',
      'Telemetry commands that were ignored.',
      () => api.telemetryIgnored,
    ),
    counter(
      'raftmq_api_telemetry_refused_total',
      'Telemetry streams closed because of an invalid command or a limit.',
      () => api.telemetryRefused,
    ),
    counter(
      'raftmq_api_receive_aborted_total',
      'Receives whose messages were released because the client had disconnected.',
      () => api.receiveAborted,
    ),
    counter(
      'raftmq_api_receive_lost_total',
      'Receive responses that were lost, whose messages were released.',
      () => api.receiveLost,
    ),
    counter(
      'raftmq_body_conversions_total',
      'Compressed bodies that were converted for a client that does not read the stored format.',
      () => api.bodiesConverted + transactions.probe.bodiesConverted,
    ),
    counter(
      'raftmq_body_conversion_failures_total',
      'Compressed bodies that could not be converted because they are malformed or too large.',
      () => api.bodiesFailed + transactions.probe.bodiesFailed,
    ),
    counter(
      'raftmq_follower_read_messages_total',
      'Messages that this replica delivered from its own disk as a follower or slave.',
      () => api.followerReads,
    ),
    counter(
      'raftmq_forward_requests_total',
      'Requests forwarded to a leader.',
      () => forwarder.counts.forwarded,
    ),
    counter(
      'raftmq_forward_held_total',
      'Requests that had to wait for a leader.',
      () => forwarder.counts.held,
    ),
    counter(
      'raftmq_forward_retries_total',
      'Retries of requests that waited for a leader.',
      () => forwarder.counts.retries,
    ),
    counter(
      'raftmq_forward_refused_total',
      'Requests rejected at the limit maxInflightForwards.',
      () => forwarder.counts.refused,
    ),
    gauge(
      'raftmq_forward_in_flight',
      'Requests at other replicas or waiting for a leader.',
      () => forwarder.inFlight,
    ),
    gauge(
      'raftmq_memory_limit_bytes',
      'Memory limit of the process; compare with process_resident_memory_bytes.',
      () => memory.limitBytes,
    ),
    gauge('raftmq_memory_request_bytes', 'Bytes of in-flight sends.', () => memory.requestBytes),
    counter(
      'raftmq_memory_refused_total',
      'Sends refused for lack of memory.',
      () => memory.refused,
    ),
    gauge('raftmq_ready', '1 while /readyz says ready.', () => (ready() ? 1 : 0)),
  ];
}

/** Names that dashboards made for RocketMQ know; kept verbatim. */
export function compatibilityMetrics(source: MetricsSource): ProbedMetric[] {
  const { api, cluster, nodeId, hasTopic } = source;
  const labels = ['cluster', 'node_type', 'node_id', 'topic'] as const;
  const byTopic = (counts: ReadonlyMap<string, number>): Sample[] => {
    api.keepTopics(hasTopic);
    return [...counts].map(([topic, value]) => ({
      labels: { cluster, node_type: 'broker', node_id: String(nodeId), topic },
      value,
    }));
  };
  return [
    counter(
      'rocketmq_messages_in_total',
      'Messages received from producers.',
      () => byTopic(api.inByTopic),
      labels,
    ),
    counter(
      'rocketmq_messages_out_total',
      'Messages delivered to consumers.',
      () => byTopic(api.outByTopic),
      labels,
    ),
    gauge(
      'rocketmq_consumer_lag_messages',
      'Messages that are undelivered or unacknowledged for a consumer group; reported by the leader.',
      async () =>
        (await source.consumerLag()).map(({ group, topic, messages }) => ({
          labels: {
            cluster,
            node_type: 'broker',
            node_id: String(nodeId),
            consumer_group: group,
            topic,
          },
          value: messages,
        })),
      ['cluster', 'node_type', 'node_id', 'consumer_group', 'topic'],
    ),
    counter(
      'rocketmq_throughput_in_total',
      'Bytes of bodies received from producers.',
      () => api.traffic.sent.sizeBytes,
    ),
    counter(
      'rocketmq_throughput_out_total',
      'Bytes of bodies delivered to consumers.',
      () => api.traffic.received.sizeBytes,
    ),
  ];
}

function callsByCode(api: ApiProbe): Sample[] {
  const samples: Sample[] = [];
  for (const { method, byCode } of api.methods.values()) {
    for (const [code, value] of byCode) {
      samples.push({ labels: { method, code: statusCodeName(code) ?? String(code) }, value });
    }
  }
  return samples;
}

function byReason(values: Readonly<Record<string, number>>): Sample[] {
  return Object.entries(values).map(([reason, value]) => ({ labels: { reason }, value }));
}

function connectionsEnded(api: ListenerProbe, probe: ConnectionProbe): Sample[] {
  return byReason({
    over_limit: api.refusedOverLimit,
    unknown_protocol: api.refusedProtocol,
    protocol_error: probe.protocolErrors,
    flood: probe.floods,
    keepalive_timeout: probe.keepaliveTimeouts,
    idle: probe.idleClosed,
  });
}

function callsRefused(probe: ConnectionProbe): Sample[] {
  return byReason({
    malformed: probe.malformedCalls,
    too_many_calls: probe.refusedCalls,
    slow_reader: probe.refusedSlowReader,
    unfinished_requests: probe.refusedMemory,
  });
}

function clientsByType(registry: ClientRegistry): Sample[] {
  return registry.counts().map(({ protocol, clientType, count }) => ({
    labels: { protocol, type: String(clientType) },
    value: count,
  }));
}
