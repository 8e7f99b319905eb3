/*
 * Validates JSON that was stored, or that another server sent. The shape of an object needs a rule for
 * each field of its type, so a new field cannot be forgotten. Fields that the type lacks are ignored.
 */

/** What is wrong with a value, and the path to it. */
interface Problem {
  readonly path: readonly (string | number)[];
  readonly expected: string;
  readonly found: unknown;
}

/** The rule for values of type `T`. */
export interface Shape<T> {
  (value: unknown): Problem | null;
  /** Never set. It ties the rule to its type. */
  readonly type?: T;
}

type Fields<T> = { readonly [Name in keyof T]-?: Shape<T[Name]> };

const SHOWN_LENGTH_MAX = 80;

/** @param expected completes "is not ..." */
function rule<T>(expected: string, isValid: (value: unknown) => boolean): Shape<T> {
  return (found) => (isValid(found) ? null : { path: [], expected, found });
}

function integer(min: number, max: number): Shape<number> {
  return rule(
    `a whole number from ${min} to ${max}`,
    (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max,
  );
}

function matching(expected: string, pattern: RegExp): Shape<string> {
  return rule(expected, (value) => typeof value === 'string' && pattern.test(value));
}

function optional<T>(present: Shape<T>): Shape<T | undefined> {
  return (value) => (value === undefined || value === null ? null : present(value));
}

function firstProblem(
  members: Iterable<readonly [key: string | number, value: unknown]>,
  shapeOf: (key: string | number) => Shape<unknown>,
): Problem | null {
  for (const [key, value] of members) {
    const problem = shapeOf(key)(value);
    if (problem !== null) return { ...problem, path: [key, ...problem.path] };
  }
  return null;
}

const anyList = rule('a list', Array.isArray);
const anyObject = rule(
  'an object',
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
);

function list<T>(item: Shape<T>): Shape<readonly T[]> {
  return (value) => anyList(value) ?? firstProblem((value as unknown[]).entries(), () => item);
}

/** An object whose field names are data. */
function table<T>(item: Shape<T>): Shape<Readonly<Record<string, T>>> {
  return (value) => anyObject(value) ?? firstProblem(Object.entries(value as object), () => item);
}

function object<T>(fields: Fields<T>): Shape<T> {
  const shapes = new Map<string | number, Shape<unknown>>(Object.entries(fields));
  return (value) =>
    anyObject(value) ??
    firstProblem(
      Array.from(shapes.keys(), (name) => [name, (value as Record<string, unknown>)[name]]),
      (name) => shapes.get(name)!,
    );
}

/** The rules from which shapes are built. `optional` also accepts null. */
export const shape = {
  rule,
  integer,
  matching,
  optional,
  list,
  table,
  object,
  count: integer(0, Number.MAX_SAFE_INTEGER),
  text: rule<string>('a text', (value) => typeof value === 'string'),
  flag: rule<boolean>('true or false', (value) => typeof value === 'boolean'),
};

/**
 * Returns `value` if it has the shape.
 * @param refusal creates the error to throw from a text such as `files.0.name is "../a", not a file name`
 */
export function checked<T>(
  value: unknown,
  wanted: Shape<T>,
  refusal: (problem: string) => Error,
): T {
  const problem = wanted(value);
  if (problem === null) return value as T;
  const { path, expected, found } = problem;
  const shown = JSON.stringify(found)?.slice(0, SHOWN_LENGTH_MAX) ?? 'missing';
  throw refusal(`${path.join('.') || 'the value'} is ${shown}, not ${expected}`);
}
