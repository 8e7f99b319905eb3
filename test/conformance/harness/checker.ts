/* Types and assertions for checking the results ("facts") that an SDK program prints as JSON. */
export type Facts = Readonly<Record<string, unknown>>;

/**
 * How a scenario was run. `killed`: the leader was killed halfway. A message that the program
 * resent may then be stored twice, and a message whose ack was lost may be redelivered.
 */
export interface Circumstances {
  readonly killed: boolean;
}

/** Collects the failed checks of one run. */
export class Verdict {
  readonly complaints: string[] = [];

  check(condition: boolean, complaint: string): void {
    if (!condition) this.complaints.push(complaint);
  }

  equal(actual: unknown, expected: unknown, what: string): void {
    const is = JSON.stringify(actual);
    const wanted = JSON.stringify(expected);
    this.check(is === wanted, `${what} is ${is}, not ${wanted}`);
  }

  /** Checks that exactly `expected` arrived, each item once. `again` allows duplicates. */
  cameOnce<T>(came: readonly T[], expected: readonly T[], what: string, again = false): void {
    const list = again ? [...new Set(came)] : [...came];
    const order = (a: T, b: T): number => (a < b ? -1 : a > b ? 1 : 0);
    this.equal(list.sort(order), [...expected].sort(order), what);
  }
}

export const numbers = (from: number, end: number): number[] =>
  Array.from({ length: end - from }, (_, i) => from + i);
