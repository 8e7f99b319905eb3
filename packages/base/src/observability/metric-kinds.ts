import { type ProbedHistogram, type ProbedMetric, type Sample } from './metrics.js';

type Read = Exclude<ProbedMetric, ProbedHistogram>['read'];

/** A number that only grows while the process runs. */
export function counter(
  name: string,
  help: string,
  read: Read,
  labels: string[] = [],
): ProbedMetric {
  return { name, help, kind: 'counter', labels, read };
}

/** Counters that are plain fields of a probe: the name and the help text of each field's metric. */
export type CounterTable = Readonly<Record<string, readonly [name: string, help: string]>>;

/** The fields of a table's counters, at 0. */
export function countersOf<T extends CounterTable>(table: T): Record<keyof T & string, number> {
  return Object.fromEntries(Object.keys(table).map((field) => [field, 0])) as Record<
    keyof T & string,
    number
  >;
}

/** The metrics that read the fields of a table's counters. */
export function counterMetrics<T extends CounterTable>(
  table: T,
  probe: Readonly<Record<keyof NoInfer<T> & string, number>>,
): ProbedMetric[] {
  return Object.entries(table).map(([field, [name, help]]) =>
    counter(name, help, () => probe[field as keyof T & string]),
  );
}

/** A number that goes up and down. */
export function gauge(name: string, help: string, read: Read, labels: string[] = []): ProbedMetric {
  return { name, help, kind: 'gauge', labels, read };
}

/** A distribution of values. */
export function histogram(
  name: string,
  help: string,
  read: ProbedHistogram['read'],
  labels: string[] = [],
): ProbedMetric {
  return { name, help, kind: 'histogram', labels, read };
}

/** One sample for each entry, with its key as the value of `label`. */
export function samplesBy(label: string, values: Iterable<readonly [string, number]>): Sample[] {
  return Array.from(values, ([key, value]) => ({ labels: { [label]: key }, value }));
}

/** Adds constant labels to every sample of the metrics, before their own labels. */
export function withLabels(constant: Sample['labels'], metrics: ProbedMetric[]): ProbedMetric[] {
  const add = <T extends Pick<Sample, 'labels'>>(sample: T): T => ({
    ...sample,
    // Several times as fast as two spreads.
    labels: Object.assign({}, constant, sample.labels),
  });
  function* addToEach(samples: Iterable<Sample>): Iterable<Sample> {
    for (const sample of samples) yield add(sample);
  }
  return metrics.map((metric) => {
    const labels = [...Object.keys(constant), ...(metric.labels ?? [])];
    if (metric.kind === 'histogram')
      return { ...metric, labels, read: () => metric.read().map(add) };
    const read = async (): Promise<Iterable<Sample>> => {
      const value = await metric.read();
      return typeof value === 'number' ? [{ labels: constant, value }] : addToEach(value);
    };
    return { ...metric, labels, read };
  });
}
