import { nearest } from '@raftmq/base';
import { KindGuard, type TProperties, type TSchema, Type } from '@sinclair/typebox';
import { Value, type ValueError, ValueErrorType } from '@sinclair/typebox/value';
import { HttpError } from '../errors.js';

type Part = 'path parameter' | 'query parameter' | 'field';

/**
 * Validates one part of a request, and fills in defaults. Nothing is dropped or rounded.
 * @throws HttpError `BAD_REQUEST` that names the first invalid value
 */
export function checkInput(part: Part, declared: TProperties, given: unknown): object {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalid('the request body must be a JSON object');
  const names = Object.keys(declared);
  const entries = Object.entries(given).map(([name, value]: [string, unknown]) => {
    if (!Object.hasOwn(declared, name)) {
      const hint =
        names.length === 0
          ? 'this route has none'
          : `did you mean "${nearest(name.slice(0, 100), names)}"?`;
      throw invalid(`unknown ${part} "${name}"; ${hint}`);
    }
    const converted = part === 'field' ? value : fromText(declared[name]!, value);
    if (hasRoundedNumber(converted))
      throw invalid(`${part} "${name}" has a number that is too large to be exact`);
    return [name, converted];
  });
  const schema = Type.Object(declared);
  const values = Value.Default(schema, Object.fromEntries(entries)) as object;
  const error = Value.Errors(schema, values).First();
  if (error !== undefined) throw invalid(`${part} "${error.path.slice(1)}" ${describe(error)}`);
  const unknown = unknownField(schema, values);
  if (unknown !== null) throw invalid(`unknown ${part} "${unknown}"`);
  return values;
}

const invalid = (message: string): HttpError => new HttpError(400, 'BAD_REQUEST', message);

/** Converts the text of a URL. Text that does not fit is left for validation to reject. */
function fromText(schema: TSchema, text: unknown): unknown {
  if (KindGuard.IsArray(schema)) return [text].flat().map((one) => fromText(schema.items, one));
  if (typeof text !== 'string' || Value.Check(schema, text)) return text;
  if (/^-?\d+(\.\d+)?$/.test(text)) return Number(text);
  if (text === 'true' || text === '') return true;
  return text === 'false' ? false : text;
}

function hasRoundedNumber(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  // No schema is this deep, so validation rejects the value.
  if (typeof value !== 'object' || value === null || depth > 8) return false;
  return Object.values(value).some((one) => hasRoundedNumber(one, depth + 1));
}

/** The path of the first field in a valid value that the schema does not declare, or null. */
function unknownField(schema: TSchema, value: unknown): string | null {
  if (typeof value !== 'object' || value === null) return null;
  if (KindGuard.IsUnion(schema)) {
    const found = schema.anyOf
      .filter((one) => Value.Check(one, value))
      .map((one) => unknownField(one, value));
    return found.includes(null) ? null : (found[0] ?? null);
  }
  if (!KindGuard.IsObject(schema) && !KindGuard.IsArray(schema)) return null;
  for (const [name, one] of Object.entries(value)) {
    if (KindGuard.IsObject(schema) && !Object.hasOwn(schema.properties, name)) return name;
    const inner = KindGuard.IsObject(schema) ? schema.properties[name]! : schema.items;
    const path = unknownField(inner, one);
    if (path !== null) return `${name}/${path}`;
  }
  return null;
}

/** The value itself is left out, because it may be a password. */
function describe({ type, schema, message }: ValueError): string {
  if (type === ValueErrorType.ObjectRequiredProperty) return 'is missing';
  const words = schema['enum'] as readonly string[] | undefined;
  if (words !== undefined) return `must be one of ${words.join(', ')}`;
  return `is invalid: ${message.replace(/^Expected/, 'expected')}`;
}
