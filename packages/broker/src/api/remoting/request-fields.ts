/*
 * Checks for the fields of administrative requests.
 *
 * Invariant: a field takes effect, or the request is refused with the name of the field and what to
 * do. RocketMQ's default value of a field is always accepted, and so is what a read request returned.
 * test/integration/admin/admin-fields.test.ts has a row for each field.
 */

import { MqError, nearest } from '@raftmq/base';
import { Values } from '@raftmq/protocol';

/** Fields or attributes that RaftMQ supports only with RocketMQ's default value. */
export type FixedValues = Readonly<Record<string, readonly [only: string, advice: string]>>;

const QUOTED_LENGTH_MAX = 64;

/** The error for a value that RaftMQ cannot apply. */
export function unsupportedValue(name: string, value: unknown, advice: string): MqError {
  return new MqError('BAD_REQUEST', `${name}=${quoted(value)} is not supported: ${advice}`);
}

/** @throws MqError BAD_REQUEST for a field that has another value than its default */
export function requireFixedValues(values: Values, fixed: FixedValues): void {
  for (const [name, value] of values.entries()) requireFixedValue(name, textOf(value), fixed);
}

/** @throws MqError BAD_REQUEST for a field of a JSON object that is not in `known` */
export function requireKnownFields(values: Values, known: readonly string[]): void {
  for (const [name] of values.entries())
    if (!known.includes(name)) throw unknownName('field', name, known);
}

/**
 * Reads the field `attributes`: the text `+name=value,-name`, or an object with such names as keys.
 * The plus sign is optional, because responses omit it.
 * @param applied the attributes that the caller applies
 * @returns the new values; null for an attribute that is to return to its default
 * @throws MqError BAD_REQUEST for an unknown or repeated attribute, or an unsupported value
 */
export function attributeChanges(
  values: Values,
  applied: readonly string[],
  fixed: FixedValues,
): ReadonlyMap<string, string | null> {
  const known = [...applied, ...Object.keys(fixed)];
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
    if (!isRemoved) requireFixedValue(name, value, fixed);
    changes.set(name, isRemoved ? null : value);
  }
  return changes;
}

/**
 * The new value of an integer attribute, from {@link attributeChanges}; undefined if it is unchanged.
 * @throws MqError BAD_REQUEST outside the range
 */
export function integerAttribute(
  changes: ReadonlyMap<string, string | null>,
  name: string,
  { min, max, unset }: Readonly<Record<'min' | 'max' | 'unset', number>>,
): number | undefined {
  if (!changes.has(name)) return undefined;
  return new Values({ [name]: changes.get(name) }).between(name, min, max, unset);
}

function attributePairs(values: Values): (readonly [key: string, value: string])[] {
  const given = values.raw('attributes') ?? '';
  if (typeof given !== 'string')
    return values
      .object('attributes')
      .entries()
      .map(([key, value]) => [key, textOf(value)]);
  return given
    .split(',')
    .filter((pair) => pair.trim() !== '')
    .map((pair) => {
      const [key = '', ...rest] = pair.split('=');
      return [key.trim(), rest.join('=').trim()];
    });
}

function requireFixedValue(name: string, value: string, fixed: FixedValues): void {
  if (!Object.hasOwn(fixed, name)) return;
  const [only, advice] = fixed[name]!;
  if (value !== only) throw unsupportedValue(name, value, `${advice}; use ${only}`);
}

function unknownName(kind: string, name: string, known: readonly string[]): MqError {
  const shown = quoted(name);
  return new MqError(
    'BAD_REQUEST',
    `unsupported key: the ${kind} "${shown}" does not exist; did you mean "${nearest(shown, known)}"? Use one of ${known.join(', ')}`,
  );
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

function quoted(value: unknown): string {
  return textOf(value).slice(0, QUOTED_LENGTH_MAX);
}
