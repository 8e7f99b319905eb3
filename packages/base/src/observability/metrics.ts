import { collectDefaultMetrics, Registry } from 'prom-client';
import { assert } from '../assert.js';
import { droppedLines } from '../line-output.js';
import { systemClock } from '../os/system-clock.js';
import { Slicer } from '../steps.js';
import { type Histogram } from './histogram.js';

/** All metrics of one process. It formats them itself, because prom-client does not yield. */
export class MetricsRegistry {
  readonly contentType = Registry.PROMETHEUS_CONTENT_TYPE;
  readonly #ofNode = new Registry();
  readonly #probed = new Map<string, ProbedMetric>();

  constructor() {
    // Each sample wakes the process. The default of 10 ms would dominate an idle broker's CPU use.
    collectDefaultMetrics({ register: this.#ofNode, eventLoopMonitoringPrecision: 500 });
    this.add({
      kind: 'counter',
      name: 'raftmq_log_dropped_lines_total',
      help: 'Lines that an output did not take in time, by kind: log, audit, or essential, such as a fatal error. Every process exports it.',
      labels: ['output', 'kind'],
      read: () =>
        [...droppedLines].flatMap(([output, counts]) =>
          Object.entries(counts).map(([kind, value]) => ({ labels: { output, kind }, value })),
        ),
    });
  }

  add(metric: ProbedMetric): void {
    assert(!this.#probed.has(metric.name), `metric ${metric.name} is registered once`);
    this.#probed.set(metric.name, metric);
  }

  /** The Prometheus text format, in UTF-8. */
  async metrics(): Promise<Buffer> {
    const chunks: Buffer[] = [Buffer.from(await this.#ofNode.metrics())];
    const slicer = new Slicer(systemClock, 'monitoring');
    for (const metric of this.#probed.values()) {
      if (slicer.isDue) await slicer.pause();
      chunks.push(...(await chunksOf(metric, slicer)));
    }
    return Buffer.concat(chunks);
  }
}

/** Creates a registry with the Node.js metrics: CPU, memory, garbage collection, event loop lag. */
export function createMetricsRegistry(): MetricsRegistry {
  return new MetricsRegistry();
}

/** One value of a metric with its labels; a metric's values all carry the same label names. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

interface MetricHead {
  /** Base units in the name; counters end in `_total`, histograms in `_seconds`. */
  readonly name: string;
  readonly help: string;
  /**
   * Labels must have low cardinality: topic, group, role, outcome. Never client ids, keys or
   * message ids.
   */
  readonly labels?: readonly string[];
}

/** A histogram per label set. */
export interface ProbedHistogram extends MetricHead {
  readonly kind: 'histogram';
  readonly read: () => readonly {
    readonly labels: Readonly<Record<string, string>>;
    readonly values: Histogram;
  }[];
}

/** A metric whose values are plain fields of some component, read only during a scrape. */
export type ProbedMetric = ProbedNumber | ProbedHistogram;

interface ProbedNumber extends MetricHead {
  readonly kind: 'counter' | 'gauge';
  /**
   * Returns the current value, or one per label set. Counters must never decrease. A generator
   * keeps a large metric from creating all its samples in one turn of the event loop.
   */
  readonly read: () => number | Iterable<Sample> | Promise<Iterable<Sample>>;
}

/** Registers metrics that cost nothing between scrapes. Throws if a name is already registered. */
export function exposeMetrics(registry: MetricsRegistry, metrics: readonly ProbedMetric[]): void {
  for (const metric of metrics) registry.add(metric);
}

async function chunksOf(metric: ProbedMetric, slicer: Slicer): Promise<Buffer[]> {
  const { name, help, kind } = metric;
  const read = kind === 'histogram' ? histogramSamples(metric) : await metric.read();
  const samples: Iterable<NamedSample> =
    typeof read === 'number' ? [{ labels: {}, value: read }] : read;
  const values = new Map<string, number>();
  for (const { suffix = '', labels, value } of samples) {
    const series = name + suffix + labelsText(labels);
    values.set(series, kind === 'counter' ? value + (values.get(series) ?? 0) : value);
    if (slicer.isDue) await slicer.pause();
  }
  // Encoded lines are outside the heap, so the garbage collector need not trace or copy them.
  const chunks: Buffer[] = [];
  const lines = [`\n# HELP ${name} ${escaped(help)}\n# TYPE ${name} ${kind}\n`];
  for (const [series, value] of values) {
    lines.push(`${series} ${value === Infinity ? '+Inf' : value === -Infinity ? '-Inf' : value}\n`);
    if (!slicer.isDue) continue;
    chunks.push(Buffer.from(lines.splice(0).join('')));
    await slicer.pause();
  }
  return [...chunks, Buffer.from(lines.join(''))];
}

function labelsText(labels: Sample['labels']): string {
  const pairs: string[] = [];
  for (const label in labels) {
    const text = String(labels[label]);
    pairs.push(`${label}="${/["\\\n]/.test(text) ? escaped(text).replaceAll('"', '\\"') : text}"`);
  }
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

interface NamedSample extends Sample {
  /** Follows the name of the metric. */
  readonly suffix?: string;
}

function* histogramSamples({ read }: ProbedHistogram): Iterable<NamedSample> {
  for (const { labels, values } of read()) {
    // The histogram can change between two samples.
    const buckets = values.buckets();
    const { sum } = values;
    for (const { le, count } of buckets)
      yield { suffix: '_bucket', labels: { ...labels, le: String(le) }, value: count };
    yield { suffix: '_sum', labels, value: sum };
    yield { suffix: '_count', labels, value: buckets.at(-1)!.count };
  }
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
}
