import { type Steps } from '@raftmq/base';
import { type FieldPath, readJsonFields } from './json-fields.js';
import { PropertySlots } from './property-slots.js';
import { compileCondition, truth } from './sql-compile.js';
import { sqlError } from './sql-error.js';
import { parseSqlExpression } from './sql-parser.js';

/** Validating a body, and evaluating the expression, each take one step that cannot pause. */
const LIMITS = { bodyBytes: 256 * 1024, characters: 1_024, fields: 8, searches: 8 } as const;

/** Whether an uncompressed body matches, or why it cannot be tested. */
type BodyFilter = (body: Buffer) => Steps<boolean | 'notJson' | 'tooLarge'>;

/**
 * Compiles an SQL92 expression whose names are paths in a JSON body, such as `items[0].sku` or
 * `$."order-id"`. The name `$` is the whole body, which need not be JSON.
 * @throws MqError ILLEGAL_FILTER_EXPRESSION
 */
export function compileBodyFilter(expression: string): BodyFilter {
  checkLimit(expression.length, LIMITS.characters, 'characters');
  checkLimit(
    expression.match(/\bcontains\b/gi)?.length ?? 0,
    LIMITS.searches,
    'CONTAINS conditions',
  );
  const { condition, names } = parseSqlExpression(expression, true);
  checkLimit(names.length, LIMITS.fields, 'different fields');
  const paths = names.map(pathOf);
  const fields = paths.filter((path) => path.length > 0);
  const slots = new PropertySlots(names);
  const test = compileCondition(condition, slots);
  return function* (body) {
    if (body.length > LIMITS.bodyBytes) return 'tooLarge';
    const texts =
      fields.length === 0 ? new Map<FieldPath, string>() : yield* fieldsOf(body, fields);
    if (texts === null) return 'notJson';
    yield;
    slots.bindValues(
      paths.map((path) => {
        if (path.length === 0) return body;
        return texts.has(path) ? Buffer.from(texts.get(path)!) : null;
      }),
    );
    const passes = test() === truth.TRUE;
    slots.release();
    return passes;
  };
}

/** @returns null if the body is not JSON */
function* fieldsOf(
  body: Buffer,
  fields: readonly FieldPath[],
): Steps<ReadonlyMap<FieldPath, string> | null> {
  // This also removes a byte order mark.
  const json = body.toString().trimStart();
  try {
    JSON.parse(json);
  } catch {
    return null;
  }
  return yield* readJsonFields(json, fields);
}

function pathOf(name: string): FieldPath {
  const parts = [...name.matchAll(/"([^"]*)"|\[(\d+)\]|[^.["]+/g)];
  return parts
    .slice(parts[0]![0] === '$' ? 1 : 0)
    .map(([word, quoted, index]) => (index === undefined ? (quoted ?? word) : Number(index)));
}

function checkLimit(count: number, max: number, unit: string): void {
  if (count > max) throw sqlError(`it has ${count} ${unit}; a body filter may have at most ${max}`);
}
