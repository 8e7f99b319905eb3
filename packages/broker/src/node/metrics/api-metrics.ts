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
  certificateExpiresAtMs,
  clientConnections,
  connections,
  registry,
  subscriptions,
  forwarder,
  memory,
  ready,
}: MetricsSource): ProbedMetric[] {
  return [
    counter(
      'raftmq_rpc_requests_total',
      'Answered calls by method and RocketMQ status code.',
      () => callsByCode(api),
      ['method', 'code'],
    ),
    histogram(
      'raftmq_rpc_request_seconds',
      'Time from arrival to answer, long polls included.',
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
      'Failures that no rule foresaw; each is in the log.',
      () => api.unexpectedErrors + rpc.foreignErrors,
    ),
    counter(
      'raftmq_traffic_unlisted_calls_total',
      'Calls that the statistics of topics and groups for classic tools had no row for.',
      () => api.traffic.unlisted,
    ),
    gauge('raftmq_rpc_connections', 'Open client connections.', connections),
    gauge(
      'raftmq_tls_certificate_expiry_seconds',
      'When the certificate of the gRPC port ends, in seconds since 1970.',
      () => certificateExpiresAtMs() / 1000,
    ),
    counter(
      'raftmq_rpc_connections_ended_total',
      'Connections refused or ended by this side, by reason.',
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
      'Calls that the client took back, or whose deadline passed.',
      () => [
        { labels: { reason: 'client' }, value: clientConnections.resetsReceived },
        { labels: { reason: 'deadline' }, value: clientConnections.deadlinesPassed },
      ],
      ['reason'],
    ),
    gauge(
      'raftmq_api_clients',
      'Clients heard of lately, by the number of their type.',
      () => clientsByType(registry),
      ['protocol', 'type'],
    ),
    gauge(
      'raftmq_api_inconsistent_subscription_groups',
      'Consumer groups whose members subscribe differently, as far as this replica knows; "raftmq group describe" names them.',
      () => subscriptions.dividedGroups,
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
      'Telemetry commands without a meaning here.',
      () => api.telemetryIgnored,
    ),
    counter(
      'raftmq_api_telemetry_refused_total',
      'Telemetry streams ended for what the client sent.',
      () => api.telemetryRefused,
    ),
    counter(
      'raftmq_api_receive_aborted_total',
      'Deliveries given back because the client had gone.',
      () => api.receiveAborted,
    ),
    counter(
      'raftmq_api_receive_lost_total',
      'Answers that did not reach their client, whose messages were given back.',
      () => api.receiveLost,
    ),
    counter(
      'raftmq_forward_requests_total',
      'Requests sent on to a leader.',
      () => forwarder.counts.sentOn,
    ),
    counter(
      'raftmq_forward_held_total',
      'Requests that had to wait for a leader.',
      () => forwarder.counts.held,
    ),
    counter(
      'raftmq_forward_retries_total',
      'Further attempts of such requests.',
      () => forwarder.counts.retries,
    ),
    counter(
      'raftmq_forward_refused_total',
      'Requests refused because too many wait already.',
      () => forwarder.counts.refused,
    ),
    gauge(
      'raftmq_forward_in_flight',
      'Requests at other replicas or waiting for a leader.',
      () => forwarder.inFlight,
    ),
    gauge(
      'raftmq_memory_limit_bytes',
      'Memory that the process may take; process_resident_memory_bytes is what it has.',
      () => memory.limitBytes,
    ),
    gauge(
      'raftmq_memory_request_bytes',
      'Sends that wait for their answer.',
      () => memory.requestBytes,
    ),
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
      'Messages taken in.',
      () => byTopic(api.inByTopic),
      labels,
    ),
    counter(
      'rocketmq_messages_out_total',
      'Messages handed out.',
      () => byTopic(api.outByTopic),
      labels,
    ),
    gauge(
      'rocketmq_consumer_lag_messages',
      'Messages that a consumer group will get, or has not acknowledged yet; told by the leader.',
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
      'Bytes of bodies taken in.',
      () => api.traffic.sent.sizeBytes,
    ),
    counter(
      'rocketmq_throughput_out_total',
      'Bytes of bodies handed out.',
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
