import { storedBodySizeBytes } from '../stored/stored-fields.js';

/** The estimated time after which an evaluation starts no further expression. */
export const FILTER_SLICE_NS = 4_000_000;
const NS_PER_EXPRESSION_CHARACTER = 25;
/** For one scan of a message's properties. */
const NS_PER_PROPERTY_BYTE = 4;

const INTERRUPTED = new Error('the evaluation of a message continues in another slice');
/** For the records whose evaluation was interrupted: the result of each expression since then. */
const results = new WeakMap<Buffer, Map<string, boolean>>();

/** An SQL expression of a client, or one of its `CONTAINS` conditions. Each scans the properties once. */
export interface Expression {
  /** Equal texts have equal results. */
  readonly text: string;
  readonly test: (record: Buffer, evaluation: Evaluation) => boolean;
}

/**
 * Combines the results of filters for one message. It may be interrupted by an exception and called
 * again, so it must neither change anything nor catch errors.
 */
export type Question<T> = (record: Buffer, evaluation: Evaluation) => T;

/**
 * Runs the expressions for one message, and counts their cost. Every test of a filter needs one. The
 * package exports only its type, so other code gets one only from a `FilterSlice`.
 */
export class Evaluation {
  #costNs = 0;
  /** The part of the cost that a repetition does not have again. */
  #expressionsNs = 0;
  #results: Map<string, boolean> | undefined;

  /** The estimated time of the last {@link ask}. */
  get costNs(): number {
    return this.#costNs;
  }

  /** @returns undefined if it was interrupted. A call with the same `record` object gets further. */
  ask<T>(record: Buffer, question: Question<T>): T | undefined {
    this.#costNs = this.#expressionsNs = 0;
    this.#results = results.get(record);
    try {
      return question(record, this);
    } catch (error) {
      if (error !== INTERRUPTED) throw error;
      if (this.#results === undefined) results.set(record, new Map());
      return undefined;
    }
  }

  /** Counts one scan of the properties, and `extraNs`, for a test that is not an expression. */
  countScan(record: Buffer, extraNs = 0): void {
    this.#costNs += scanNs(record) + extraNs;
  }

  run({ text, test }: Expression, record: Buffer): boolean {
    const known = this.#results?.get(text);
    if (known !== undefined) return known;
    if (this.#expressionsNs >= FILTER_SLICE_NS) throw INTERRUPTED;
    const costNs = text.length * NS_PER_EXPRESSION_CHARACTER + scanNs(record);
    this.#expressionsNs += costNs;
    this.#costNs += costNs;
    const passes = test(record, this);
    this.#results?.set(text, passes);
    return passes;
  }
}

function scanNs(record: Buffer): number {
  return (record.length - storedBodySizeBytes(record)) * NS_PER_PROPERTY_BYTE;
}
