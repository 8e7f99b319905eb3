/*
 * The only ways to test a stored message against a filter (ADR 0117).
 *
 * Invariants:
 * - The cost is counted where an expression runs, so no caller estimates it.
 * - A slice that is used up tests no further message, and a costly message is interrupted between two
 *   expressions, or before a `CONTAINS` condition. `sqlFilterLimits` bounds the rest of an expression.
 */

import {
  schedulerOf,
  SLICE_MS,
  type SchedulingClock,
  type Steps,
  type WorkClass,
} from '@raftmq/base';
import { Evaluation, FILTER_SLICE_NS, type Question } from './evaluation.js';
import { hasTag, NS_PER_TAG, type MessageFilter } from './message-filter.js';

/** The minimum cost of a message whose properties are tested. */
const MESSAGE_NS_MIN = 2_000;

/** The filtering that one piece of synchronous work may do: about 4 ms, by estimate. */
export class FilterSlice {
  #spentNs = 0;
  #evaluation: Evaluation | null = null;

  /** The estimated time of all tests so far. */
  get spentNs(): number {
    return this.#spentNs;
  }

  /**
   * Whether a stored message passes; `record` starts with it.
   * @returns undefined if it needs another slice. Pass the same `record` object to that one.
   */
  passes({ sql, tags }: MessageFilter, record: Buffer): boolean | undefined {
    if (sql !== null) return this.ask(record, sql.matches);
    if (tags === null) return true;
    if (this.#spentNs >= FILTER_SLICE_NS) return undefined;
    this.#spentNs += tags.length * NS_PER_TAG;
    return hasTag(tags, record);
  }

  /** Like {@link passes}, for a question that combines filters. */
  ask<T>(record: Buffer, question: Question<T>): T | undefined {
    if (this.#spentNs >= FILTER_SLICE_NS) return undefined;
    const evaluation = (this.#evaluation ??= new Evaluation());
    const result = evaluation.ask(record, question);
    this.#spentNs += Math.max(MESSAGE_NS_MIN, evaluation.costNs);
    return result;
  }
}

/** Tests messages in as many slices as they need. A method returns a promise only if it must pause. */
export class FilterSlicer {
  /** How often it has paused. */
  pauses = 0;
  readonly #clock: SchedulingClock;
  readonly #workClass: WorkClass;
  #slice = new FilterSlice();
  /** A slice also ends by the clock, which covers what the caller does between two messages. */
  #endsAtMs: number | null = null;

  constructor(clock: SchedulingClock, workClass: WorkClass) {
    this.#clock = clock;
    this.#workClass = workClass;
  }

  passes(filter: MessageFilter, record: Buffer): boolean | Promise<boolean> {
    if (filter.sql !== null) return this.ask(record, filter.sql.matches);
    return this.#slice.passes(filter, record) ?? this.#later(() => this.passes(filter, record));
  }

  ask<T>(record: Buffer, question: Question<T>): T | Promise<T> {
    const nowMs = this.#clock.monotonicMs();
    const isOver = nowMs >= (this.#endsAtMs ??= nowMs + SLICE_MS);
    const result = isOver ? undefined : this.#slice.ask(record, question);
    if (result !== undefined) return result;
    return this.#later(() => this.ask(record, question));
  }

  async #later<T>(repeat: () => T | Promise<T>): Promise<T> {
    await schedulerOf(this.#clock).wait(this.#workClass);
    this.pauses++;
    this.#slice = new FilterSlice();
    this.#endsAtMs = null;
    return repeat();
  }
}

/** For work that a `Slicer` runs. The caller yields after each message. */
export function* askInSteps<T>(record: Buffer, question: Question<T>): Steps<T> {
  for (;;) {
    const result = new FilterSlice().ask(record, question);
    if (result !== undefined) return result;
    yield;
  }
}
