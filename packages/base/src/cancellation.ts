import { InFlightMap } from './in-flight-map.js';

/** Hears of a cancellation, once. */
type CancelListener = (() => void) | { handleEvent(): void };

/** Tells that nobody waits for an outcome any more: the part of an `AbortSignal` that is needed for it. */
export interface CancelSignal {
  readonly aborted: boolean;
  /** Who comes after the cancellation hears nothing: look at `aborted` first. */
  addEventListener(type: 'abort', listener: CancelListener): void;
  removeEventListener(type: 'abort', listener: CancelListener): void;
}

/**
 * A signal and its controller for what there is one of with every call. In Node.js 20 each `AbortSignal` comes with two
 * maps and hidden classes of its own: about a kilobyte, much of which only a full collection takes away. And it goes
 * through all its listeners for each that comes or leaves, of which a classic connection may have thousands.
 */
export class Cancellation implements CancelSignal {
  aborted = false;
  /** No `Set`: that of a connection grows old, and would keep each call that has left, with its messages, until a full collection. */
  #listeners: InFlightMap<CancelListener, CancelListener> | null = null;

  addEventListener(_type: 'abort', listener: CancelListener): void {
    if (!this.aborted) (this.#listeners ??= new InFlightMap()).set(listener, listener);
  }

  removeEventListener(_type: 'abort', listener: CancelListener): void {
    this.#listeners?.delete(listener);
  }

  /** Tells those who listen now, in the order in which they came; later calls do nothing. */
  abort(): void {
    const listeners = this.#listeners?.values() ?? [];
    this.aborted = true;
    this.#listeners = null;
    for (const listener of listeners) {
      if (typeof listener === 'function') listener();
      else listener.handleEvent();
    }
  }
}
