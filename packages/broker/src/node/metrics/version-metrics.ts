import { FORMAT_VERSION_MAX, VERSION, type ProbedMetric } from '@raftmq/base';
import { gauge } from './metric-kinds.js';

/** The build of this broker, and the format version of its broker group. */
export function versionMetrics(shared: { readonly formatVersion: number }): ProbedMetric[] {
  return [
    gauge(
      'raftmq_build_info',
      'Always 1; the label is the version of the build.',
      () => [{ labels: { version: VERSION }, value: 1 }],
      ['version'],
    ),
    gauge(
      'raftmq_format_version',
      'The format version of the broker group.',
      () => shared.formatVersion,
    ),
    gauge(
      'raftmq_format_version_max',
      'The newest format version that the build supports. If it is higher than raftmq_format_version, an upgrade is not finalized.',
      () => FORMAT_VERSION_MAX,
    ),
  ];
}
