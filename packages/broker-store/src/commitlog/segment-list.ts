import { type Gap } from './gaps.js';
import { type Segment } from './segment.js';

/** The positions, the last index and the store timestamps of a segment. */
export type SegmentRange = Readonly<
  Pick<Segment, 'start' | 'end' | 'lastIndex' | 'firstStoreTimestampMs' | 'lastStoreTimestampMs'>
>;

export type SegmentExtent = Pick<Segment, 'path' | 'start' | 'end'> & { isActive: boolean };

/** The segments of a log, oldest first, never empty. The last one is the one that grows. */
export class SegmentList {
  readonly #segments: Segment[];

  /** Takes ownership of `segments`. */
  constructor(segments: Segment[]) {
    this.#segments = segments;
  }

  get count(): number {
    return this.#segments.length;
  }

  get oldest(): Segment {
    return this.#segments[0]!;
  }

  get newest(): Segment {
    return this.#segments[this.#segments.length - 1]!;
  }

  get gaps(): Gap[] {
    return this.#segments.flatMap(({ gaps }) => gaps);
  }

  at(number: number): Segment | undefined {
    return this.#segments[number];
  }

  /** The segment that holds `index`, which must be in the log. */
  ofIndex(index: number): Segment {
    return this.#segments[this.#lastWhere((segment) => segment.firstIndex <= index)]!;
  }

  /** The segment that holds `position`, which must be in the log. */
  ofPosition(position: number): Segment {
    return this.#segments[this.#lastWhere((segment) => segment.start <= position)]!;
  }

  within(fromPosition: number, endPosition: number): SegmentExtent[] {
    return this.#segments
      .filter(({ start, end }) => Math.max(start, fromPosition) < Math.min(end, endPosition))
      .map(({ path, start, end }) => ({ path, start, end, isActive: start === this.newest.start }));
  }

  push(segment: Segment): void {
    this.#segments.push(segment);
  }

  shift(): Segment {
    return this.#segments.shift()!;
  }

  /** Removes and returns the segments after `keep`. */
  removeAfter(keep: Segment): Segment[] {
    return this.#segments.splice(this.#segments.indexOf(keep) + 1);
  }

  #lastWhere(holds: (segment: Segment) => boolean): number {
    let low = 0;
    let high = this.#segments.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(this.#segments[middle]!)) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
