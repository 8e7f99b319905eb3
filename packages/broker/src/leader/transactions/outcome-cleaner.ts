import { PeriodicTask } from '@raftmq/base';
import { ageKey, decodeAge } from '../../state/tables/half-table.js';
import { type TransactionSettings } from './settings.js';
import { type LeaderContext } from '../common/context.js';

export interface OutcomeCleanerOptions extends Omit<LeaderContext, 'settings'> {
  readonly settings: TransactionSettings;
}

const CLEAN_INTERVAL_MS = 10_000;
/** The maximum number of outcomes deleted by one command. */
const FORGET_MAX = 1_000;

/** Deletes transaction outcomes that exceed the age or count limit, oldest first. */
export class OutcomeCleaner {
  readonly #options: OutcomeCleanerOptions;
  readonly task: PeriodicTask;

  constructor(options: OutcomeCleanerOptions) {
    this.#options = options;
    this.task = new PeriodicTask({
      clock: options.clock,
      intervalMs: CLEAN_INTERVAL_MS,
      run: async () => {
        while (await this.#forgetSome());
      },
      // The next run, on this leader or the next, tries again. The command is idempotent.
      onError: (error) =>
        options.logger.debug(
          { error: String(error) },
          'failed to delete expired transaction outcomes',
        ),
    });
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
