import { type CancelTimer, type Clock, type Logger } from '@raftmq/base';
import { ageKey, decodeAge } from '../../state/tables/half-table.js';
import { type Tables } from '../../state/tables/tables.js';
import { type RecordsProposer } from '../common/proposals.js';
import { type TransactionSettings } from './settings.js';

export interface OutcomeCleanerOptions {
  readonly tables: Tables;
  readonly proposer: RecordsProposer;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly settings: TransactionSettings;
}

const CLEAN_INTERVAL_MS = 10_000;
/** The maximum number of outcomes deleted by one command. */
const FORGET_MAX = 1_000;

/** Deletes transaction outcomes that exceed the age or count limit, oldest first. */
export class OutcomeCleaner {
  readonly #options: OutcomeCleanerOptions;
  #cancel: CancelTimer = () => undefined;
  #busy = false;

  constructor(options: OutcomeCleanerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#cancel();
    this.#arm();
  }

  stop(): void {
    this.#cancel();
    this.#cancel = () => undefined;
  }

  #arm(): void {
    this.#cancel = this.#options.clock.setTimer(CLEAN_INTERVAL_MS, () => {
      this.#arm();
      if (!this.#busy) void this.#clean();
    });
  }

  async #clean(): Promise<void> {
    this.#busy = true;
    try {
      while (await this.#forgetSome());
    } catch (error) {
      // The next run, on this leader or the next, tries again. The command is idempotent.
      this.#options.logger.debug(
        { error: String(error) },
        'failed to delete expired transaction outcomes',
      );
    } finally {
      this.#busy = false;
    }
  }

  /** @returns whether there may be more */
  async #forgetSome(): Promise<boolean> {
    const { tables, proposer, clock, settings } = this.#options;
    const { halves, cold } = tables;
    const count = halves.outcomeCount;
    if (count === 0) return false;
    const { firstOutcome } = halves.numbers;
    const end = firstOutcome + Math.min(count, FORGET_MAX);
    const tooMany = count - settings.maxTransactionOutcomes;
    const oldestMs = clock.wallMs() - settings.transactionOutcomeMs;
    const keys: string[] = [];
    for (const row of await cold.range(ageKey(firstOutcome), ageKey(end), FORGET_MAX)) {
      const { key, decidedAtMs } = decodeAge(row.value);
      if (decidedAtMs > oldestMs && keys.length >= tooMany) break;
      keys.push(key);
    }
    if (keys.length === 0) return false;
    await proposer.command({ kind: 'forget-outcomes', firstOutcome, keys });
    return keys.length === FORGET_MAX;
  }
}
