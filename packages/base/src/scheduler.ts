/*
 * Divides the time of a thread's event loop among classes of work (ADR 0095).
 *
 * Time passes in rounds, in which each class has one slice. Work that arrives while its class has time
 * left runs at once. Other work waits in the queue of its class, which is served at the end of a turn.
 * A round ends when no class that has time left has work, so an unused slice costs the others nothing.
 * This is deficit round robin (Shreedhar and Varghese, SIGCOMM 1995), with time instead of bytes.
 *
 * A send costs about as much again when Raft replicates and applies it, and that work cannot wait.
 * So the slices of the other classes grow to twice the time that sends took in the last round.
 *
 * Invariants:
 * - The jobs of a class run in the order in which they were queued, never within the call that queues them.
 * - A class with waiting jobs runs them for one slice per round, on average, whatever the others do.
 * - A turn runs at most one slice of each queue. Raft's timers and messages belong to no class and
 *   never wait in a queue, so they run in every turn.
 */

import { RingQueue } from './ring-queue.js';

/**
 * In the order in which their queues are served. `clients` are those that connect or disconnect.
 * `monitoring` is the metrics port, which must not wait behind the requests of tenants.
 */
export const WORK_CLASSES = ['sends', 'deliveries', 'clients', 'background', 'monitoring'] as const;
export type WorkClass = (typeof WORK_CLASSES)[number];

/** The minimum slice of the classes other than sends. It is short, because a send waits for several. */
export const SLICE_MS = 1;
/** The slice of sends. It is usually long, because the sends of a round share a log entry and its deliveries. */
const SENDS_SLICE_MS = { usual: 4 * SLICE_MS, short: SLICE_MS / 4 };
/** See {@link Scheduler.shortenRounds}. It covers the round trip of a busy client. */
const SHORT_ROUNDS_MS = 100;
/** The longest slice, and the most that jobs pay back for overrunning one: a stall must not count. */
const SLICE_MS_MAX = 8 * SLICE_MS;

/** After a turn of this length, the jobs wait for one more poll, in which Raft reads its messages. */
const LONG_TURN_MS = 2 * SLICE_MS_MAX;

/** What a scheduler needs from a real or simulated event loop. */
export interface EventLoop {
  /** Milliseconds since some fixed point. */
  monotonicMs(): number;
  /** Calls `run` after the I/O of this turn, or of the next one if that of this turn is over. */
  atTurnEnd(run: () => void): void;
  /** Calls `run` when the promise callbacks that a job has caused have run. */
  afterJob(run: () => void): void;
  /** See {@link Scheduler.stepsPerSlice}. Default: 1,024. */
  readonly stepsPerSlice?: number | undefined;
}

/** The counters of one class, for metrics. */
export interface WorkStatistics {
  readonly totalMs: number;
  /** The jobs that have run, and the total time that they have waited in the queue. */
  readonly jobsRun: number;
  readonly waitedMs: number;
  readonly waitingJobs: number;
}

interface Job {
  readonly run: () => void;
  readonly queuedAtMs: number;
}

/** The time and the queue of one class. */
class Account implements WorkStatistics {
  readonly jobs = new RingQueue<Job>();
  jobsRun = 0;
  waitedMs = 0;
  totalMs = 0;
  sliceMs = SLICE_MS;
  /** The time of this round, and the part of it that jobs took. Both include an earlier overrun. */
  spentMs = 0;
  jobsMs = 0;
  /** See {@link Scheduler.reserve}. */
  reservedMs = 0;
  /** The jobs that may still run in this turn. One that is queued by a job waits for the next turn. */
  dueJobs = 0;
  /** Whether it has worked since the end of the last turn. */
  isActive = false;
  /** Since when each round has begun with waiting jobs. */
  behindSinceMs = Infinity;

  get waitingJobs(): number {
    return this.jobs.size;
  }

  get hasTimeLeft(): boolean {
    return this.spentMs + this.reservedMs < this.sliceMs;
  }

  /** Only jobs are charged for an overrun: work that never waits could otherwise starve the queue. */
  beginRound(nowMs: number, sliceMs: number): void {
    const overrunMs = this.jobs.size === 0 ? 0 : Math.max(0, this.jobsMs - this.sliceMs);
    this.sliceMs = sliceMs;
    this.spentMs = this.jobsMs = Math.min(overrunMs, SLICE_MS_MAX);
    this.behindSinceMs = this.jobs.size === 0 ? Infinity : Math.min(this.behindSinceMs, nowMs);
  }
}

/** Get the one of a thread with `schedulerOf`. Long computations use it through `Slicer`. */
export class Scheduler {
  /** A simulated clock does not advance, so a `Slicer` also pauses after this many steps. */
  readonly stepsPerSlice: number;
  readonly #loop: EventLoop;
  readonly #accounts: Readonly<Record<WorkClass, Account>> = {
    sends: new Account(),
    deliveries: new Account(),
    clients: new Account(),
    background: new Account(),
    monitoring: new Account(),
  };
  readonly #inOrder = WORK_CLASSES.map((workClass) => this.#accounts[workClass]);
  /** The class for which time counts, and since when it has not been added to its account. */
  #current: WorkClass | null = null;
  #sinceMs = 0;
  /** The class whose job is running. The job uses up that class's slice, whatever class it enters. */
  #serving: Account | null = null;
  /** When the first class began to work in this turn. */
  #turnStartMs = Infinity;
  /** The time of this round that counted for no class. */
  #unclassifiedMs = 0;
  /** Whether the last turn ran no jobs because it was long. That never happens twice in a row. */
  #hasPolledAgain = false;
  #shortUntilMs = -Infinity;
  #isTurnEndScheduled = false;

  constructor(loop: EventLoop) {
    this.#loop = loop;
    this.#accounts.sends.sliceMs = SENDS_SLICE_MS.usual;
    this.stepsPerSlice = loop.stepsPerSlice ?? 1_024;
  }

  /** The class that was entered last in this turn. */
  get current(): WorkClass | null {
    return this.#current;
  }

  /** The time since the first class began to work in this turn; 0 while a job runs. */
  get turnMs(): number {
    return Math.max(0, this.#loop.monotonicMs() - this.#turnStartMs);
  }

  /** The slice that sends get in a round that begins now. */
  get sendsSliceMs(): number {
    return this.#loop.monotonicMs() < this.#shortUntilMs
      ? SENDS_SLICE_MS.short
      : SENDS_SLICE_MS.usual;
  }

  /**
   * Gives sends a short slice for a while. Call it for a client that is behind and gets a fixed
   * amount for each request: it cannot use more time, but it catches up with more round trips.
   */
  shortenRounds(): void {
    this.#shortUntilMs = this.#loop.monotonicMs() + SHORT_ROUNDS_MS;
  }

  /** Counts the time from now on for a class, until another one is entered or the turn ends. */
  enter(workClass: WorkClass): void {
    if (this.#current === workClass) return;
    const nowMs = this.#count();
    if (this.#serving === null) this.#turnStartMs = Math.min(this.#turnStartMs, nowMs);
    this.#accounts[workClass].isActive = true;
    this.#scheduleTurnEnd();
    this.#current = workClass;
  }

  /** Counts the time from now on for no class. */
  leave(): void {
    if (this.#current === null || this.#serving !== null) return;
    this.#count();
    this.#current = null;
  }

  /** Whether work of a class may run now: it has time left, and would overtake no waiting job. */
  hasTime(workClass: WorkClass): boolean {
    const account = this.#accounts[workClass];
    if (account.jobs.size > 0 && account !== this.#serving) return false;
    this.#count();
    return account.hasTimeLeft;
  }

  /**
   * Sets time aside for work that was started but runs later in this turn or early in the next one,
   * such as writing a response. Its measured time replaces the estimate at the end of the turn.
   */
  reserve(workClass: WorkClass, estimatedMs: number): void {
    this.#accounts[workClass].reservedMs += estimatedMs;
    this.#scheduleTurnEnd();
  }

  /**
   * Runs a job at the end of a turn, when its class has time. The caller limits the number of its jobs,
   * for example to one for each connection or request. An error of the job is an uncaught exception.
   */
  queue(workClass: WorkClass, run: () => void): void {
    this.#accounts[workClass].jobs.push({ run, queuedAtMs: this.#loop.monotonicMs() });
    this.#scheduleTurnEnd();
  }

  /** Like {@link queue}, for the code that follows an `await`. */
  wait(workClass: WorkClass): Promise<void> {
    return new Promise((resolve) => this.queue(workClass, resolve));
  }

  /** Runs a job at once if its class {@link hasTime}, and queues it otherwise. */
  run(workClass: WorkClass, run: () => void): void {
    if (!this.hasTime(workClass)) return this.queue(workClass, run);
    this.enter(workClass);
    run();
  }

  /** For how long a class has had more work than time in every round; 0 if it keeps up. */
  behindMs(workClass: WorkClass): number {
    return Math.max(0, this.#loop.monotonicMs() - this.#accounts[workClass].behindSinceMs);
  }

  statistics(workClass: WorkClass): WorkStatistics {
    return this.#accounts[workClass];
  }

  /** Adds the time since the last call to the class that has used it. @returns the present time */
  #count(): number {
    const nowMs = this.#loop.monotonicMs();
    const elapsedMs = nowMs - this.#sinceMs;
    this.#sinceMs = nowMs;
    if (this.#current === null) {
      // The event loop can have been idle only while no end of a turn was scheduled.
      if (this.#isTurnEndScheduled) this.#unclassifiedMs += elapsedMs;
      return nowMs;
    }
    const account = this.#accounts[this.#current];
    account.totalMs += elapsedMs;
    account.spentMs += elapsedMs;
    const serving = this.#serving;
    if (serving === null) return nowMs;
    serving.jobsMs += elapsedMs;
    if (serving !== account) serving.spentMs += elapsedMs;
    return nowMs;
  }

  #scheduleTurnEnd(): void {
    if (this.#isTurnEndScheduled) return;
    this.#count();
    this.#isTurnEndScheduled = true;
    this.#loop.atTurnEnd(this.#endTurn);
  }

  #beginRound(nowMs: number): void {
    const { sends } = this.#accounts;
    const sliceMs = Math.min(Math.max(2 * sends.spentMs, SLICE_MS), SLICE_MS_MAX);
    this.#unclassifiedMs = 0;
    for (const account of this.#inOrder)
      account.beginRound(nowMs, account === sends ? this.sendsSliceMs : sliceMs);
  }

  readonly #endTurn = (): void => {
    const nowMs = this.#count();
    const isLong = Math.max(nowMs - this.#turnStartMs, this.#unclassifiedMs) > LONG_TURN_MS;
    this.#current = null;
    this.#turnStartMs = Infinity;
    this.#hasPolledAgain = isLong && !this.#hasPolledAgain;
    if (this.#hasPolledAgain) return this.#loop.atTurnEnd(this.#endTurn);
    // A class that has just worked may have more work that only the next turn shows. Node.js accepts
    // one connection per turn, for example.
    let continuesRound = false;
    let hasJobs = false;
    for (const account of this.#inOrder) {
      account.reservedMs = 0;
      account.dueJobs = account.jobs.size;
      hasJobs ||= account.dueJobs > 0;
      continuesRound ||= account.hasTimeLeft && (account.isActive || account.dueJobs > 0);
      account.isActive = false;
    }
    // Otherwise a little work in each of many long turns would keep the others waiting.
    continuesRound &&= this.#unclassifiedMs < SLICE_MS;
    if (!hasJobs || !continuesRound) this.#beginRound(nowMs);
    if (hasJobs) this.#runNextJob();
    else this.#isTurnEndScheduled = false;
  };

  readonly #runNextJob = (): void => {
    const nowMs = this.#count();
    const index = this.#inOrder.findIndex(({ dueJobs, hasTimeLeft }) => dueJobs > 0 && hasTimeLeft);
    const account = (this.#serving = this.#inOrder[index] ?? null);
    this.#current = WORK_CLASSES[index] ?? null;
    if (account === null) return this.#loop.atTurnEnd(this.#endTurn);
    const { run, queuedAtMs } = account.jobs.shift()!;
    account.dueJobs--;
    account.jobsRun++;
    account.waitedMs += nowMs - queuedAtMs;
    try {
      run();
    } finally {
      this.#loop.afterJob(this.#runNextJob);
    }
  };
}

/** The scheduler of this thread's event loop. */
export const systemScheduler = new Scheduler({
  monotonicMs: () => performance.now(),
  atTurnEnd: (run) => void setImmediate(run),
  // Node.js runs a tick only when no microtask is left. The second tick follows those that the
  // microtasks have queued, which write the responses.
  afterJob: (run) => queueMicrotask(() => process.nextTick(() => process.nextTick(run))),
});
