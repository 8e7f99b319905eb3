/** The last result of a computation, kept while its inputs are identical. */
export class Cached<T> {
  #last: { readonly inputs: readonly unknown[]; readonly value: T } | null = null;

  /** @param inputs immutable objects or version numbers for all that `compute` reads */
  get(inputs: readonly unknown[], compute: () => T): T {
    const last = this.#last;
    if (last !== null && inputs.every((input, i) => input === last.inputs[i])) return last.value;
    return (this.#last = { inputs, value: compute() }).value;
  }
}
