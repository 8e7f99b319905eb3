/* Reads the YAML files of `raftmq apply`. Errors give the file and line, and quote no source. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import {
  type Document,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  parseAllDocuments,
} from 'yaml';
import { errorText, isMqError, MqError, nearest } from '@raftmq/base';

interface Source {
  readonly name: string;
  /** Relative paths in the document start here. */
  readonly directory: string;
  readonly document: Document;
  readonly lines: LineCounter;
}

/** A value in a YAML document. Its methods throw MqError CONFIG_INVALID with its position. */
export class Value {
  readonly raw: unknown;
  readonly #source: Source;
  readonly #path: readonly (string | number)[];

  constructor(raw: unknown, source: Source, path: readonly (string | number)[] = []) {
    this.raw = raw;
    this.#source = source;
    this.#path = path;
  }

  get directory(): string {
    return this.#source.directory;
  }

  /** `FILE:LINE`. A value inside an alias has the position of the alias. */
  get position(): string {
    const { name, document, lines } = this.#source;
    let node: unknown = document.contents;
    let offset = document.contents?.range?.[0] ?? 0;
    for (const step of this.#path) {
      const pair = isMap(node)
        ? node.items.find(({ key }) => isScalar(key) && String(key.value) === step)
        : undefined;
      node = isSeq(node) ? node.items[step as number] : pair?.value;
      const start = pair?.key ?? node;
      if (isNode(start)) offset = start.range![0];
    }
    return `${name}:${lines.linePos(offset).line}`;
  }

  fail(problem: string): never {
    const path = this.#path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`));
    const subject = path.join('').slice(1) || 'the document';
    throw new MqError('CONFIG_INVALID', `${this.position}: ${subject}: ${problem}`);
  }

  /** Runs a validation that brokers share, and adds the position to its error. */
  checked<T>(check: () => T): T {
    try {
      return check();
    } catch (error) {
      if (!isMqError(error) || error.code === 'CONFIG_INVALID') throw error;
      return this.fail(error.message);
    }
  }

  text(): string {
    if (typeof this.raw === 'string') return this.raw;
    return this.fail('must be text; put a number in quotes');
  }

  boolean(): boolean {
    return typeof this.raw === 'boolean' ? this.raw : this.fail('must be true or false');
  }

  integer(min: number, max: number): number {
    const number = this.raw as number;
    if (Number.isInteger(number) && number >= min && number <= max) return number;
    return this.fail(`must be an integer from ${min} to ${max}`);
  }

  /** Ignores case. */
  choice<const T extends string>(words: readonly T[]): T {
    const word = words.find((one) => one.toLowerCase() === String(this.raw).toLowerCase());
    return word ?? this.fail(`must be one of ${words.join(', ')}`);
  }

  list(): Value[] {
    if (!Array.isArray(this.raw)) return this.fail('must be a list');
    return this.raw.map((item, index) => this.#child(item, index));
  }

  /** Refuses other keys than `known`, and requires the keys in `required`. */
  mapping(known: readonly string[], required: readonly string[] = []): ReadonlyMap<string, Value> {
    if (!(this.raw instanceof Map))
      return this.fail(`must be a mapping with the keys ${known.join(', ')}`);
    const values = new Map<string, Value>();
    for (const [given, raw] of this.raw) {
      // Without a space after the colon, the value is part of the key, and may be a password.
      const key = String(given).replace(/([:=\s]).+/s, '$1...');
      const value = this.#child(raw, key);
      if (!known.includes(key))
        value.fail(
          `unknown key; did you mean "${nearest(key, known)}"? The keys are ${known.join(', ')}`,
        );
      values.set(key, value);
    }
    for (const key of required) if (!values.has(key)) this.fail(`the key "${key}" is missing`);
    return values;
  }

  #child(raw: unknown, step: string | number): Value {
    return new Value(raw, this.#source, [...this.#path, step]);
  }
}

/**
 * Returns the documents of a YAML text, without the empty ones.
 * @throws MqError CONFIG_INVALID for a syntax error
 */
export function documentsOf(name: string, text: string, directory = '.'): Value[] {
  const lines = new LineCounter();
  const options = { lineCounter: lines, prettyErrors: false, merge: true };
  return [...parseAllDocuments(text, options)].flatMap((document) => {
    const [problem] = [...document.errors, ...document.warnings];
    if (problem !== undefined) {
      // What follows a colon in the parser's message is a quotation.
      const [reason] = problem.message.split(': ');
      const { line } = lines.linePos(problem.pos[0]);
      throw new MqError('CONFIG_INVALID', `${name}:${line}: invalid YAML: ${reason}`);
    }
    const raw = readable(name, (): unknown =>
      document.toJS({ mapAsMap: true, maxAliasCount: 100_000 }),
    );
    return raw === null ? [] : [new Value(raw, { name, directory, document, lines })];
  });
}

/**
 * Reads a file, the YAML and JSON files below a directory, or standard input for `-`.
 * @throws MqError CONFIG_INVALID
 */
export async function readDocuments(path: string): Promise<Value[]> {
  if (path === '-') return documentsOf('stdin', await readAll(process.stdin));
  const files = readable(path, () => (statSync(path).isDirectory() ? filesIn(path) : [path]));
  if (files.length === 0)
    throw new MqError('CONFIG_INVALID', `${path} has no .yaml, .yml or .json file`);
  return files.flatMap((file) =>
    documentsOf(
      file,
      readable(file, () => readFileSync(file, 'utf8')),
      dirname(file),
    ),
  );
}

/** Skips hidden names, under which a mounted ConfigMap has each file a second time. */
function filesIn(directory: string): string[] {
  const names = readdirSync(directory).filter((name) => !name.startsWith('.'));
  return names.sort().flatMap((name) => {
    const path = join(directory, name);
    if (statSync(path).isDirectory()) return filesIn(path);
    return /\.(ya?ml|json)$/.test(name) ? [path] : [];
  });
}

function readable<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new MqError(
      'CONFIG_INVALID',
      `cannot read ${path}: ${errorText(error).replace(/(?<=alias.*): .*/, '')}`,
    );
  }
}
