import { RingQueue } from './ring-queue.js';

export interface TurnBudgetOptions {
  /** In any unit. */
  readonly costPerTurn: number;
  /** Calls `run` once, after the I/O of the present turn of the event loop. */
  readonly atTurnEnd: (run: () => void) => void;
  /** While this returns false, nothing waits. Default: the budget always applies. */
  readonly applies?: () => boolean;
}

/**
 * Spreads work of a known cost over the turns of the event loop, oldest first, so that other
 * requests are served in between. The last item of a turn may exceed the budget, so each has one.
 */
export class TurnBudget {
  readonly #options: TurnBudgetOptions;
  readonly #waiting = new RingQueue<{ readonly cost: number; readonly resolve: () => void }>();
  /** In this turn. While it is above 0, the end of the turn is awaited. */
  #spent = 0;

  constructor(options: TurnBudgetOptions) {
    this.#options = options;
  }

  /** The number of items that wait for a later turn. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * @param cost above 0
   * @returns null if the work may be done now; otherwise resolves when it may
   */
  take(cost = 1): Promise<void> | null {
    if (this.#waiting.size > 0 || this.#isSpent)
      return new Promise((resolve) => this.#waiting.push({ cost, resolve }));
    if (this.#applies) this.#spend(cost);
    return null;
  }

  get #applies(): boolean {
    return this.#options.applies?.() ?? true;
  }

  get #isSpent(): boolean {
    return this.#spent >= this.#options.costPerTurn && this.#applies;
  }

  #spend(cost: number): void {
    if (this.#spent === 0) this.#options.atTurnEnd(this.#beginTurn);
    this.#spent += cost;
  }

  readonly #beginTurn = (): void => {
    this.#spent = 0;
    while (this.#waiting.size > 0 && !this.#isSpent) {
      const { cost, resolve } = this.#waiting.shift()!;
      this.#spend(cost);
      resolve();
    }
  };
}
