import { gauge, type ProbedMetric, VERSION, FORMAT_VERSION_MAX } from '@raftmq/base';
import { formatRefusal } from '../../state/commands/index.js';
import { type LeaderContext } from '../common/context.js';

/**
 * The replicated format version of this broker group (ADR 0049). Any replica can read it.
 *
 * Invariant: at version N, the log and the rows contain only what the oldest build with version N
 * can read, and every build computes the same rows from that log.
 */
export class GroupFormat {
  readonly #options: LeaderContext;

  constructor(options: LeaderContext) {
    this.#options = options;
  }

  get version(): number {
    return this.#options.tables.shared.formatVersion;
  }

  /**
   * @param action completes "cannot"
   * @throws MqError PRECONDITION_FAILED if this broker group has an older version
   */
  require(version: number, action: string): void {
    const refusal = formatRefusal(this.#options.tables, version, action);
    if (refusal !== null) throw refusal;
  }

  /** Raises the version, irreversibly. The caller has checked that the replicas support it. */
  async raise(version: number): Promise<void> {
    const { proposer, logger } = this.#options;
    const from = this.version;
    if (version <= from) return;
    await proposer.command({ kind: 'set-format', version });
    logger.info({ from, to: version }, 'format version raised');
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_build_info',
        'Always 1; the label is the version of the build.',
        () => [{ labels: { version: VERSION }, value: 1 }],
        ['version'],
      ),
      gauge('raftmq_format_version', 'The format version of the broker group.', () => this.version),
      gauge(
        'raftmq_format_version_max',
        'The newest format version that the build supports. If it is higher than raftmq_format_version, an upgrade is not finalized.',
        () => FORMAT_VERSION_MAX,
      ),
    ];
  }
}
