import { Scheduler, type EventLoop } from '../scheduler.js';

/** An event loop whose time and turns a test controls. */
export class SteppedLoop implements EventLoop {
  nowMs = 0;
  readonly scheduler = new Scheduler(this);
  #atTurnEnd: (() => void)[] = [];

  monotonicMs(): number {
    return this.nowMs;
  }

  atTurnEnd(run: () => void): void {
    this.#atTurnEnd.push(run);
  }

  afterJob(run: () => void): void {
    run();
  }

  /** @returns whether the scheduler has asked for another turn */
  endTurn(): boolean {
    const due = this.#atTurnEnd;
    this.#atTurnEnd = [];
    for (const run of due) run();
    return this.#atTurnEnd.length > 0;
  }
}
