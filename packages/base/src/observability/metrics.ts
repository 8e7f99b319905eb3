import { collectDefaultMetrics, Counter, Gauge, type Metric, Registry } from 'prom-client';
import { type DurationHistogram } from './duration-histogram.js';

/** All metrics of one process. */
export type MetricsRegistry = Registry;

/** Creates a registry with the Node.js metrics: CPU, memory, garbage collection, event loop lag. */
export function createMetricsRegistry(): MetricsRegistry {
  const registry = new Registry();
  // Each sample wakes the process. The default of 10 ms would dominate an idle broker's CPU use.
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: 500 });
  return registry;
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

/** A histogram of durations per label set. */
export interface ProbedHistogram extends MetricHead {
  readonly kind: 'histogram';
  readonly read: () => readonly {
    readonly labels: Readonly<Record<string, string>>;
    readonly durations: DurationHistogram;
  }[];
}

/** A metric whose values are plain fields of some component, read only during a scrape. */
export type ProbedMetric = ProbedNumber | ProbedHistogram;

interface ProbedNumber extends MetricHead {
  readonly kind: 'counter' | 'gauge';
  /** Returns the current value, or one per label set. Counters must never decrease. */
  readonly read: () => number | readonly Sample[] | Promise<readonly Sample[]>;
}

/** Registers metrics that cost nothing between scrapes. Throws if a name is already registered. */
export function exposeMetrics(registry: MetricsRegistry, metrics: readonly ProbedMetric[]): void {
  for (const metric of metrics) {
    if (metric.kind === 'histogram') {
      registry.registerMetric(histogram(metric));
      continue;
    }
    const { name, help, kind, labels = [], read } = metric;
    const samples = async (): Promise<readonly Sample[]> => {
      const now = await read();
      return typeof now === 'number' ? [{ labels: {}, value: now }] : now;
    };
    const common = { name, help, labelNames: [...labels], registers: [registry] };
    if (kind === 'counter') {
      new Counter({
        ...common,
        async collect() {
          const now = await samples();
          this.reset();
          for (const sample of now) this.inc({ ...sample.labels }, sample.value);
        },
      });
    } else {
      new Gauge({
        ...common,
        async collect() {
          const now = await samples();
          this.reset();
          for (const sample of now) this.set({ ...sample.labels }, sample.value);
        },
      });
    }
  }
}

/**
 * Bypasses prom-client's histogram, which is costly per observation. A registry needs only `get`.
 */
function histogram({ name, help, read }: ProbedHistogram): Metric {
  const get = (): Promise<unknown> => {
    const values = read().flatMap(({ labels, durations }) => {
      const buckets = durations.buckets();
      return [
        ...buckets.map(({ le, count }) => ({
          metricName: `${name}_bucket`,
          labels: { ...labels, le },
          value: count,
        })),
        { metricName: `${name}_sum`, labels, value: durations.sumSeconds },
        { metricName: `${name}_count`, labels, value: buckets.at(-1)!.count },
      ];
    });
    return Promise.resolve({ name, help, type: 'histogram', values, aggregator: 'sum' });
  };
  return { name, get } as unknown as Metric;
}
