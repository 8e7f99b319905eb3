/*
 * The core of deterministic simulation testing: virtual time and the event queue. The simulated
 * clock, disk and network in this folder all schedule their work here.
 *
 * All randomness comes from the seed. Changing a `fork` label or the order of random draws changes
 * the run of every seed, including the regression seeds in test/sim.
 */
import { EventHeap, type SimProcess, type SimEvent } from './event-heap.js';

/** An invariant does not hold: what the simulator is looking for. */
export class Violation extends Error {
  override readonly name = 'Violation';
  readonly invariant: string;

  constructor(invariant: string, message: string) {
    super(message);
    this.invariant = invariant;
  }
}

const RECENT_MAX = 80;

/**
 * The discrete-event scheduler. Events run one at a time in virtual time, and all promises settle
 * between two events. No real clock is read, so a run is deterministic.
 */
export class World {
  readonly #heap = new EventHeap();
  readonly #recent: string[] = [];
  readonly #trace: ((line: string) => void) | null;
  #nowMs = 0;
  #sequence = 0;
  #steps = 0;
  #hash = 0x811c9dc5;
  #violation: Error | null = null;

  /** @param trace receives a line per event and note; null disables tracing */
  constructor(trace: ((line: string) => void) | null) {
    this.#trace = trace;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Events run so far. */
  get steps(): number {
    return this.#steps;
  }

  /** A hash of all events so far. Two runs of one seed must produce the same hash. */
  get hash(): number {
    return this.#hash >>> 0;
  }

  /** The last events and notes, oldest first. */
  get recent(): readonly string[] {
    return this.#recent;
  }

  /** Runs `run` after `delayMs`. Dropped if the process exits; deferred while it is paused. */
  schedule(
    delayMs: number,
    simProcess: SimProcess | null,
    label: string,
    run: () => void,
    mark = 0,
  ): SimEvent {
    const event: SimEvent = {
      atMs: this.#nowMs + Math.max(0, delayMs),
      sequence: this.#sequence++,
      simProcess,
      label,
      mark,
      run,
      heapIndex: -1,
    };
    this.#heap.push(event);
    return event;
  }

  /**
   * Ends the run with a violation, and throws to stop the faulty code. The first violation counts.
   */
  violate(invariant: string, message: string): never {
    const violation = new Violation(invariant, message);
    this.#violation ??= violation;
    throw violation;
  }

  /** Like {@link violate}, but does not throw: the run ends before the next event. */
  report(invariant: string, message: string): void {
    this.#violation ??= new Violation(invariant, message);
  }

  /** Writes a line for the reader of a trace or a failure report. */
  note(node: number | null, text: string): void {
    const nodeLabel = node === null ? '  ' : `n${node}`;
    const line = `${this.#nowMs.toFixed(3).padStart(11)} ${nodeLabel} ${text}`;
    this.#recent.push(line);
    if (this.#recent.length > RECENT_MAX) this.#recent.shift();
    this.#trace?.(line);
  }

  /**
   * Runs events until `done`, which is checked before each event, returns true.
   * @throws Violation when an invariant is violated, or any error thrown by an event
   */
  run(done: () => boolean): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      const pump = (): void => {
        try {
          if (this.#violation !== null) throw this.#violation;
          if (done()) return resolve();
          const event = this.#heap.pop();
          if (event === undefined) return resolve();
          this.#execute(event);
        } catch (error) {
          return reject(this.#violation ?? (error as Error));
        }
        queueMicrotask(again);
      };
      // A tick queued from a microtask runs after all microtasks, so all promises have settled.
      const again = (): void => process.nextTick(pump);
      // Also before the first event: outside a microtask, ticks would run before pending
      // microtasks.
      queueMicrotask(again);
    });
  }

  #execute(event: SimEvent): void {
    this.#nowMs = Math.max(this.#nowMs, event.atMs);
    const { simProcess, run } = event;
    if (run === null || (simProcess !== null && !simProcess.alive)) return;
    if (simProcess !== null && simProcess.pausedUntilMs > this.#nowMs) {
      this.#heap.push({ ...event, atMs: simProcess.pausedUntilMs });
      return;
    }
    this.#steps++;
    this.#mix(Math.round(this.#nowMs * 1000));
    this.#mix(event.mark ^ ((simProcess?.node ?? 31) << 24) ^ (event.label.length << 16));
    if (this.#trace !== null && event.label !== 'timer')
      this.note(simProcess?.node ?? null, event.label);
    run();
  }

  #mix(value: number): void {
    this.#hash = Math.imul(this.#hash ^ value, 0x01000193);
    this.#hash ^= this.#hash >>> 15;
  }
}
