/*
 * Checks for the fields of administrative requests, by the field table of `@raftmq/protocol`.
 *
 * Invariant: a field takes effect, or the request is refused with the name of the field and what to
 * do. RocketMQ's default value of a field is always accepted, and so is what a read request returned.
 * test/integration/admin/admin-fields.test.ts has a row for each field.
 */

import { MqError, nearest } from '@raftmq/base';
import {
  byFieldName,
  checkRefusal,
  refusalsOf,
  valueText,
  type FieldRules,
  Values,
} from '@raftmq/protocol';

const NAME_LENGTH_MAX = 64;

/** @throws MqError BAD_REQUEST for a value that the field table refuses */
export function requireAcceptedValues(values: Values, rules: FieldRules): void {
  for (const refusal of refusalsOf(rules)) checkRefusal(refusal, values.raw(refusal.name));
}

/** The names in a section of the field table. */
export function fieldNames(rules: FieldRules): string[] {
  return byFieldName(rules).map(([name]) => name);
}

/** @throws MqError BAD_REQUEST for a field of a JSON object that is not in `known` */
export function requireKnownFields(values: Values, known: readonly string[]): void {
  const name = values.unknownName(known);
  if (name !== undefined) throw unknownName('field', name, known);
}

/**
 * Reads the field `attributes`: the text `+name=value,-name`, or an object with such names as keys.
 * The plus sign is optional, because responses omit it.
 * @returns the new values; null for an attribute that is to return to its default
 * @throws MqError BAD_REQUEST for an unknown or repeated attribute, or an unsupported value
 */
export function attributeChanges(
  values: Values,
  rules: FieldRules,
): ReadonlyMap<string, string | null> {
  const known = fieldNames(rules);
  const changes = new Map<string, string | null>();
  for (const [key, value] of attributePairs(values)) {
    const name = key.replace(/^[+-]/, '');
    if (!known.includes(name)) throw unknownName('attribute', name, known);
    const isRemoved = key.startsWith('-');
    if (changes.has(name) || isRemoved !== (value === ''))
      throw new MqError(
        'BAD_REQUEST',
        `write the attribute ${name} once, as +${name}=VALUE to set it or as -${name} to remove it`,
      );
    changes.set(name, isRemoved ? null : value);
  }
  for (const refusal of refusalsOf(rules)) checkRefusal(refusal, changes.get(refusal.name));
  return changes;
}

/**
 * The new value of an integer attribute, from {@link attributeChanges}; undefined if it is unchanged.
 * @throws MqError BAD_REQUEST outside the range
 */
export function integerAttribute(
  changes: ReadonlyMap<string, string | null>,
  name: string,
  { min, max, initial }: Readonly<Record<'min' | 'max' | 'initial', number>>,
): number | undefined {
  if (!changes.has(name)) return undefined;
  return new Values({ [name]: changes.get(name) }).between(name, min, max, initial);
}

function attributePairs(values: Values): (readonly [key: string, value: string])[] {
  const given = values.raw('attributes') ?? '';
  if (typeof given !== 'string')
    return values
      .object('attributes')
      .entries()
      .map(([key, value]) => [key, valueText(value)]);
  return given
    .split(',')
    .filter((pair) => pair.trim() !== '')
    .map((pair) => {
      const [key = '', ...rest] = pair.split('=');
      return [key.trim(), rest.join('=').trim()];
    });
}

function unknownName(kind: string, name: string, known: readonly string[]): MqError {
  const shown = name.slice(0, NAME_LENGTH_MAX);
  return new MqError(
    'BAD_REQUEST',
    `unsupported key: the ${kind} "${shown}" does not exist; did you mean "${nearest(shown, known)}"? Use one of ${known.join(', ')}`,
  );
}
