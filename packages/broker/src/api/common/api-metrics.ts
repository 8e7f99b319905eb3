import { counter, histogram, type ProbedMetric, type Sample } from '@raftmq/base';
import { statusCodeName } from '@raftmq/protocol';
import { type RpcServerProbe } from '@raftmq/rpc';
import { type MessagingService } from '../../leader/messaging-service.js';
import { apiCounterMetrics, type ApiProbe } from './api-probe.js';

/** The metrics of the requests of all APIs. */
export function apiMetrics(
  api: ApiProbe,
  rpc: RpcServerProbe,
  { transactions }: MessagingService,
): ProbedMetric[] {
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
          values: durations,
        })),
      ['method'],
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
    ...apiCounterMetrics(api),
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
