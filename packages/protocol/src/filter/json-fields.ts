import { type Steps } from '@raftmq/base';

/** Object keys and array indexes, from the root of a JSON text. */
export type FieldPath = readonly (string | number)[];

/** An object or array that is being read. */
interface Container {
  readonly startAt: number;
  /** The paths that lead to it or through it. */
  readonly paths: readonly FieldPath[];
  /** Of the current member; null while an object expects a key. */
  key: string | number | null;
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],]|[^\s{}[\],:"]+/g;
const TOKENS_PER_STEP = 512;

/**
 * Reads fields from the source text, because `JSON.parse` rounds 64-bit IDs.
 * @param json must be valid
 * @returns the value of a string, or the source of any other value; nothing for a field that is
 *   missing or null
 */
export function* readJsonFields(
  json: string,
  wanted: readonly FieldPath[],
): Steps<ReadonlyMap<FieldPath, string>> {
  const values = new Map<FieldPath, string>();
  const open: Container[] = [];
  const note = (paths: readonly FieldPath[], source: string): void => {
    for (const path of paths)
      if (path.length === open.length && source !== 'null') values.set(path, unquoted(source));
  };
  let count = 0;
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    if (++count % TOKENS_PER_STEP === 0) yield;
    const parent = open.at(-1);
    if (token === ',') parent!.key = typeof parent!.key === 'number' ? parent!.key + 1 : null;
    else if (token === '}' || token === ']')
      note(open.pop()!.paths, json.slice(parent!.startAt, index + 1));
    else if (parent?.key === null) parent.key = unquoted(token);
    else {
      const paths = parent?.paths.filter((path) => path[open.length - 1] === parent.key) ?? wanted;
      // The last of two equal keys wins.
      for (const path of paths) values.delete(path);
      if (token === '{' || token === '[')
        open.push({ startAt: index, paths, key: token === '[' ? 0 : null });
      else note(paths, token);
    }
  }
  return values;
}

function unquoted(source: string): string {
  if (!source.startsWith('"')) return source;
  return source.includes('\\') ? (JSON.parse(source) as string) : source.slice(1, -1);
}
