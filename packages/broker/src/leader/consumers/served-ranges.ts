/** For each group and queue. At the limit the lowest range is dropped, so a commit in it is refused. */
const RANGES_MAX = 16;

type Range = readonly [fromOffset: number, toOffset: number];

/** The messages of one queue that a leader has served to a consumer group since the last change. */
export class ServedRanges {
  /** Ascending, with a gap between any two. */
  #ranges: readonly Range[] = [];

  /** Records a pull that began at `fromOffset`, and continues at `toOffset`. */
  add(fromOffset: number, toOffset: number): void {
    const before = this.#ranges.filter(([, to]) => to < fromOffset);
    const after = this.#ranges.filter(([from]) => from > toOffset);
    const joined = this.#ranges.slice(before.length, this.#ranges.length - after.length);
    const range: Range = [
      Math.min(fromOffset, joined[0]?.[0] ?? Infinity),
      Math.max(toOffset, joined.at(-1)?.[1] ?? 0),
    ];
    this.#ranges = [...before, range, ...after].slice(-RANGES_MAX);
  }

  has(offset: number): boolean {
    return this.#ranges.some(([from, to]) => from <= offset && offset < to);
  }
}
