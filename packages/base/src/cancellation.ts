import { InFlightMap } from './in-flight-map.js';
import { type Scheduler } from './scheduler.js';

/** Called once on cancellation. */
type CancelListener = (() => void) | { handleEvent(): void };

/** Signals that the caller no longer waits for a result. A subset of `AbortSignal`. */
export interface CancelSignal {
  readonly aborted: boolean;
  /** A listener added after the cancellation is never called: check `aborted` first. */
  addEventListener(type: 'abort', listener: CancelListener): void;
  removeEventListener(type: 'abort', listener: CancelListener): void;
}

/**
 * A lightweight `AbortController` and signal for per-call use. In Node.js 20, each `AbortSignal`
 * allocates about a kilobyte, much of which only a full collection frees. It also scans all its
 * listeners on every add or remove, and a remoting connection may have thousands.
 */
export class Cancellation implements CancelSignal {
  aborted = false;
  /**
   * Not a `Set`: a long-lived `Set` retains removed calls and their messages until a full
   * collection.
   */
  #listeners: InFlightMap<CancelListener, CancelListener> | null = null;

  addEventListener(_type: 'abort', listener: CancelListener): void {
    if (!this.aborted) (this.#listeners ??= new InFlightMap()).set(listener, listener);
  }

  removeEventListener(_type: 'abort', listener: CancelListener): void {
    this.#listeners?.delete(listener);
  }

  /**
   * Like {@link abort}, for a connection that has ended: thousands can end at once, or one with thousands
   * of calls. `aborted` is set at once, but the listeners are called within the time for `clients`.
   * One that is removed before its turn is not called.
   */
  abortInJobs(scheduler: Scheduler): void {
    if (this.aborted) return;
    this.aborted = true;
    const listeners = this.#listeners;
    if (listeners === null) return;
    for (const listener of listeners.values())
      scheduler.run('clients', () => {
        if (listeners.get(listener) === undefined) return;
        listeners.delete(listener);
        call(listener);
      });
  }

  /** Calls the current listeners in the order they were added. Later calls do nothing. */
  abort(): void {
    const listeners = this.#listeners?.values() ?? [];
    this.aborted = true;
    this.#listeners = null;
    for (const listener of listeners) call(listener);
  }
}

function call(listener: CancelListener): void {
  if (typeof listener === 'function') listener();
  else listener.handleEvent();
}
