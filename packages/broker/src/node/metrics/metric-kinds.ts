import { type ProbedHistogram, type ProbedMetric } from '@raftmq/base';

/** Reads a metric: the value now, or one per set of labels. */
export type Read = Exclude<ProbedMetric, ProbedHistogram>['read'];

/** A number that only grows while the process lives. */
export const counter = (
  name: string,
  help: string,
  read: Read,
  labels: readonly string[] = [],
): ProbedMetric => ({
  name,
  help,
  kind: 'counter',
  labels,
  read,
});
/** A number that goes up and down. */
export const gauge = (
  name: string,
  help: string,
  read: Read,
  labels: readonly string[] = [],
): ProbedMetric => ({
  name,
  help,
  kind: 'gauge',
  labels,
  read,
});
/** A histogram of durations. */
export const histogram = (
  name: string,
  help: string,
  read: ProbedHistogram['read'],
  labels: readonly string[],
): ProbedMetric => ({ name, help, kind: 'histogram', labels, read });
