/* Compares the metrics of RaftMQ and of Apache RocketMQ 5.5.1 after the same requests. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { install } from '../bench/peers/install.js';
import { CHECKOUT } from '../checkout.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { runInNamespaces } from '../conformance/remoting/with-rocketmq.js';
import { describeWith } from '../with-tools.js';

interface Metric {
  readonly kind: string;
  readonly series: { readonly labels: Record<string, string>; readonly value: number }[];
}

function metricsOf(page: string): Map<string, Metric> {
  const metrics = new Map<string, Metric>();
  for (const [, name, kind] of page.matchAll(/^# TYPE (rocketmq_\w+) (\w+)$/gm))
    metrics.set(name!, { kind: kind!, series: [] });
  for (const [, name, text, value] of page.matchAll(/^(\w+)\{(.*)\} (\S+)/gm)) {
    // OpenTelemetry adds labels that name the library.
    const pairs = [...text!.matchAll(/\b(?!otel_)(\w+)="([^"]*)"/g)];
    const labels = Object.fromEntries(pairs.map(([, label, own]) => [label!, own!]));
    if (labels['le'] !== undefined)
      labels['le'] = String(Number(labels['le'].replace('Inf', 'Infinity')));
    // The buckets stand for a histogram.
    metrics.get(name!.replace(/_bucket$/, ''))?.series.push({ labels, value: Number(value) });
  }
  return metrics;
}

describeWith(
  'jdk',
  'maven',
  'namespaces',
)('the metrics of RaftMQ and of Apache RocketMQ', () => {
  let raftMq: Map<string, Metric>;
  let rocketMq: Map<string, Metric>;
  beforeAll(async () => {
    install('Remoting');
    const { lines, result } = await runInNamespaces<[string, string]>(
      'conformance/remoting/metrics.ts',
    );
    if (result === undefined) throw new Error(`the program failed:\n${lines.join('\n')}`);
    [raftMq, rocketMq] = [metricsOf(result[0]), metricsOf(result[1])];
  }, SUITE_TIMEOUT_MS);

  test("each of RocketMQ's names is exported, or the reference says why not", () => {
    const page = readFileSync(join(CHECKOUT, 'docs', 'reference', 'metrics.md'), 'utf8');
    const section = page
      .split(/^#+ /m)
      .find((text) => text.startsWith('Metrics that only RocketMQ'))!;
    const omitted = section
      .match(/^\|[^|]+/gm)!
      .join()
      .match(/rocketmq_\w+/g)!;
    // Only a proxy exports this one.
    expect([...raftMq.keys(), ...omitted].sort()).toEqual(
      [...rocketMq.keys(), 'rocketmq_proxy_up'].sort(),
    );
  });

  test('each has the same type, labels and buckets', () => {
    const shapes = (metrics: Map<string, Metric>): string[] =>
      [...raftMq.keys()].map((name) => {
        const { kind, series } = metrics.get(name)!;
        const labels = new Set(series.flatMap((one) => Object.keys(one.labels)));
        const bounds = new Set(series.map((one) => one.labels['le']));
        return `${name} ${kind} ${[...labels].sort().join()} ${[...bounds].join()}`;
      });
    expect(shapes(raftMq)).toEqual(shapes(rocketMq));
  });

  test.each<[string, Record<string, string>, number]>([
    ['consumer_lag_messages', { topic: 'pulled' }, 8],
    ['consumer_inflight_messages', { topic: 'pulled' }, 3],
    ['consumer_ready_messages', { topic: 'pulled' }, 5],
    ['messages_in_total', { topic: 'pulled' }, 10],
    ['messages_out_total', { topic: 'pulled' }, 5],
    ['send_to_dlq_messages_total', { topic: 'pulled' }, 1],
    ['consumer_connections', { consumer_group: 'pulled' }, 1],
    ['producer_connections', {}, 1],
    ['commit_messages_total', { topic: 'decided' }, 1],
    ['rollback_messages_total', { topic: 'decided' }, 1],
    ['half_messages', { topic: 'decided' }, 1],
    ['timer_enqueue_total', { topic: 'delayed' }, 3],
    ['timer_dequeue_total', { topic: 'delayed' }, 1],
    ['timing_messages', { topic: 'delayed' }, 2],
    ['broker_permission', {}, 6],
    ['message_size', { topic: 'pulled', le: '1024' }, 10],
    ['delay_message_latency_seconds', { topic: 'delayed', le: '60' }, 1],
    ['delay_message_latency_seconds', { topic: 'delayed', le: '3600' }, 3],
    ['finish_message_latency_milliseconds', { topic: 'decided', le: '60' }, 1],
    ['rpc_latency_milliseconds', { request_code: 'heart_beat', le: 'Infinity' }, 2],
    ['topic_create_execution_time_milliseconds', { le: 'Infinity' }, 4],
    ['consumer_group_create_execution_time_milliseconds', { le: 'Infinity' }, 4],
  ])('rocketmq_%s has the same label values and the same value', (name, wanted, value) => {
    const [own, original] = [raftMq, rocketMq].map((metrics) =>
      metrics
        .get(`rocketmq_${name}`)!
        .series.find(({ labels }) =>
          Object.entries(wanted).every(([label, text]) => labels[label] === text),
        ),
    );
    expect(own).toMatchObject({ labels: original!.labels, value });
    expect(original!.value).toBe(value);
  });
});
