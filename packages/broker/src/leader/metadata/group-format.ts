import { type Logger } from '@raftmq/base';
import { hasFormat, requireFormat, type FormatFeature } from '../../state/common/format.js';
import { type Tables } from '../../state/tables/tables.js';
import { type RecordsProposer } from '../common/proposals.js';

export interface GroupFormatOptions {
  readonly tables: Tables;
  readonly proposer: RecordsProposer;
  readonly logger: Logger;
}

/** The replicated format version of this broker group. Any replica can read it. */
export class GroupFormat {
  readonly #options: GroupFormatOptions;

  constructor(options: GroupFormatOptions) {
    this.#options = options;
  }

  get version(): number {
    return this.#options.tables.shared.formatVersion;
  }

  has(feature: FormatFeature): boolean {
    return hasFormat(this.#options.tables.shared, feature);
  }

  /** @throws MqError PRECONDITION_FAILED, with the command to run */
  require(feature: FormatFeature): void {
    requireFormat(this.#options.tables.shared, feature);
  }

  /** Raises the version, irreversibly. The caller has checked that the replicas support it. */
  async raise(version: number): Promise<void> {
    const { proposer, logger } = this.#options;
    const from = this.version;
    if (version <= from) return;
    await proposer.command({ kind: 'set-format', version });
    logger.info({ from, to: version }, 'format version raised');
  }
}
