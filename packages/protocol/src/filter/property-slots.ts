import { propertyNameHash } from '../stored/properties.js';
import { storedProperties } from '../stored/stored-fields.js';
import { type Evaluation, type Expression } from './evaluation.js';
import { parseNumber } from './numbers.js';

const NO_RECORD = Buffer.alloc(0);
const NOT_PARSED = 0;
const PARSED = 1;

/**
 * The properties that a filter refers to, as byte ranges in one stored message at a time. One pass
 * finds them all, and strings are created only when a condition needs them.
 */
export class PropertySlots {
  readonly #names: readonly Buffer[];
  readonly #hashes: Int32Array;
  readonly #starts: Int32Array;
  readonly #ends: Int32Array;
  readonly #numbers: Float64Array;
  readonly #numberStates: Uint8Array;
  /** Decoded once for each message, because hundreds of conditions may name one long value. */
  readonly #texts: (string | null)[];
  #record: Buffer = NO_RECORD;
  #evaluation: Evaluation | null = null;

  /** @param names ASCII, each once */
  constructor(names: readonly string[]) {
    this.#names = names.map((name) => Buffer.from(name, 'latin1'));
    this.#hashes = Int32Array.from(names, propertyNameHash);
    this.#starts = new Int32Array(names.length);
    this.#ends = new Int32Array(names.length);
    this.#numbers = new Float64Array(names.length);
    this.#numberStates = new Uint8Array(names.length);
    this.#texts = names.map(() => null);
  }

  /** Selects the message at the start of `record`, which must not change until {@link release}. */
  bind(record: Buffer, evaluation: Evaluation): void {
    this.#evaluation = evaluation;
    this.#record = record;
    this.#starts.fill(-1);
    this.#numberStates.fill(NOT_PARSED);
    const hashes = this.#hashes;
    const count = hashes.length;
    if (count === 0) return;
    const cursor = storedProperties(record);
    while (cursor.next()) {
      for (let slot = 0; slot < count; slot++) {
        if (hashes[slot] !== cursor.nameHash) continue;
        if (!cursor.nameIs(this.#names[slot]!, cursor.nameHash)) continue;
        // For duplicate names the last value wins, as in every other reader.
        this.#starts[slot] = cursor.valueStart;
        this.#ends[slot] = cursor.valueEnd;
        break;
      }
    }
  }

  /** Selects the given value for each name instead of a message; null = missing. */
  bindValues(values: readonly (Buffer | null)[]): void {
    this.#record = Buffer.concat(values.filter((value) => value !== null));
    this.#numberStates.fill(NOT_PARSED);
    let end = 0;
    for (const [slot, value] of values.entries()) {
      this.#starts[slot] = value === null ? -1 : end;
      this.#ends[slot] = end += value?.length ?? 0;
    }
  }

  /** Lets go of the message, which may be a view of a large log entry. */
  release(): void {
    this.#record = NO_RECORD;
    this.#evaluation = null;
    for (let slot = 0; slot < this.#texts.length; slot++) this.#texts[slot] = null;
  }

  missing(slot: number): boolean {
    return this.#starts[slot]! < 0;
  }

  /** null when the message has no such property. */
  text(slot: number): string | null {
    if (this.missing(slot)) return null;
    return (this.#texts[slot] ??= this.#record.toString(
      'utf8',
      this.#starts[slot],
      this.#ends[slot],
    ));
  }

  /** NaN when it is missing or no number. */
  number(slot: number): number {
    if (this.#numberStates[slot] === PARSED) return this.#numbers[slot]!;
    this.#numberStates[slot] = PARSED;
    const start = this.#starts[slot]!;
    const value = start < 0 ? NaN : parseNumber(this.#record, start, this.#ends[slot]!);
    this.#numbers[slot] = value;
    return value;
  }

  /** Whether the value is exactly these bytes; the property must not be missing. */
  equals(slot: number, bytes: Buffer): boolean {
    const start = this.#starts[slot]!;
    if (this.#ends[slot]! - start !== bytes.length) return false;
    return this.#sameAt(start, bytes);
  }

  startsWith(slot: number, bytes: Buffer): boolean {
    const start = this.#starts[slot]!;
    return this.#ends[slot]! - start >= bytes.length && this.#sameAt(start, bytes);
  }

  endsWith(slot: number, bytes: Buffer): boolean {
    const at = this.#ends[slot]! - bytes.length;
    return at >= this.#starts[slot]! && this.#sameAt(at, bytes);
  }

  /** Returns a test for whether the value contains a text. For a message, it can be interrupted first. */
  searchFor(slot: number, text: string): () => boolean {
    const bytes = Buffer.from(text);
    const test = (): boolean =>
      this.#record.subarray(this.#starts[slot], this.#ends[slot]).includes(bytes);
    // No expression starts with this character, and no name contains it.
    const search: Expression = {
      text: `\0${this.#names[slot]!.toString('latin1')}\0${text}`,
      test,
    };
    return () => (this.#evaluation === null ? test() : this.#evaluation.run(search, this.#record));
  }

  #sameAt(at: number, bytes: Buffer): boolean {
    const record = this.#record;
    for (let i = 0; i < bytes.length; i++) if (record[at + i] !== bytes[i]) return false;
    return true;
  }
}
