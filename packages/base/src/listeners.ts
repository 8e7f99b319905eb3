/**
 * The listeners of one event, for an object that exists before those that observe it. A callback on
 * whose call or result an object depends belongs in its constructor instead.
 */
export class Listeners<Args extends readonly unknown[] = []> {
  readonly #listeners: ((...args: Args) => void)[] = [];

  /** The listener stays for the life of the object that has the event. */
  add(listener: (...args: Args) => void): void {
    this.#listeners.push(listener);
  }

  /** Calls the listeners synchronously, in the order of {@link add}. An error reaches the caller. */
  emit(...args: Args): void {
    for (const listener of this.#listeners) listener(...args);
  }
}
