/** V8 decides the size of a class's instances when it creates the seventh. */
const DECIDING_INSTANCES = 7;

/**
 * Keeps the instances of a class with many fields fast (ADR 0061).
 *
 * V8 sizes instances by the hidden classes that exist when it creates the seventh. If a major
 * garbage collection has just freed them, it reserves no space for fields. Every later instance
 * with more than about 12 private fields then becomes a hash table, for the life of the process.
 * A keeper prevents that by retaining the first instance until the size is decided.
 *
 * Use one for each such class whose instances are short-lived.
 */
export class LayoutKeeper {
  readonly #kept: object[] = [];
  #count = 0;

  /** Call it in the constructor, with `this`. */
  created(instance: object): void {
    if (this.#count > DECIDING_INSTANCES) return;
    if (this.#count === 0) this.#kept.push(instance);
    if (++this.#count > DECIDING_INSTANCES) this.#kept.pop();
  }
}
