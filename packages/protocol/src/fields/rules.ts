/*
 * The field table: what RaftMQ does with each system property, flag, request field and attribute of
 * RocketMQ 5.5.1. The other files of this folder are its sections.
 *
 * Invariant: a field is honored, is refused by name, or has no effect for a stated reason. What the
 * official clients and tools send by default is never refused.
 *
 * The APIs take their refusals from the table, and docs/reference/fields.md is generated from it.
 * test/compat/fields.test.ts and test/architecture/fields.test.ts check that it is complete.
 */

import { MqError, type ErrorCode } from '@raftmq/base';

/** Why a field is refused, and what to do. The text becomes part of the error. */
interface RefusedRule {
  readonly refused: string;
  /** The one value that is accepted, which is RocketMQ's default. Otherwise, only an empty one is. */
  readonly except?: string;
  /** For a flag: its value. */
  readonly bits?: number;
}

interface HonoredRule {
  readonly honored: string;
  /** For a header field that RocketMQ does not require: its value if a client leaves it out. */
  readonly missing?: number;
}

/** The treatment of a field. The texts of `honored` and `noEffect` are Markdown. */
export type FieldRule = HonoredRule | { readonly noEffect: string } | RefusedRule;

/** A key is the names of the fields that share a rule, separated by spaces. */
export type FieldRules = Readonly<Record<string, FieldRule>>;

/** A refused field. */
export interface Refusal extends RefusedRule {
  readonly name: string;
}

const QUOTED_LENGTH_MAX = 64;

/** The rows of a section, with one entry for each name in a key. */
export function byFieldName<T>(rows: Readonly<Record<string, T>>): [name: string, row: T][] {
  return Object.entries(rows).flatMap(([names, row]) =>
    names.split(' ').map((name): [string, T] => [name, row]),
  );
}

/** The refused fields of a section. On the message path, compute them once. */
export function refusalsOf(rules: FieldRules): Refusal[] {
  return byFieldName(rules).flatMap(([name, rule]) => ('refused' in rule ? { name, ...rule } : []));
}

/** The values of the missing fields of a section. */
export function defaultsOf(rules: FieldRules): Readonly<Record<string, number>> {
  return Object.fromEntries(
    byFieldName(rules).flatMap(([name, rule]) => ('missing' in rule ? [[name, rule.missing]] : [])),
  );
}

/** @throws MqError with `code`, unless the value is missing or accepted */
export function checkRefusal(
  { name, refused, except }: Refusal,
  value: unknown,
  code?: ErrorCode,
): void {
  if (value === undefined || value === null || valueText(value) === (except ?? '')) return;
  const advice = except === undefined ? refused : `${refused}; use ${except}`;
  throw unsupportedValue(name, value, advice, code);
}

/** @throws MqError BAD_REQUEST if `flags` has a refused flag */
export function checkFlags(refusals: readonly Refusal[], flags: number): void {
  for (const { name, bits, refused } of refusals)
    if ((flags & bits!) === bits)
      throw unsupportedValue('sysFlag', flags, `it has ${name}, and ${refused}`);
}

/** The error for a value that RaftMQ cannot apply. */
export function unsupportedValue(
  name: string,
  value: unknown,
  advice: string,
  code: ErrorCode = 'BAD_REQUEST',
): MqError {
  const quoted = valueText(value).slice(0, QUOTED_LENGTH_MAX);
  return new MqError(code, `${name}=${quoted} is not supported: ${advice}`);
}

/** A string as it is, and any other value as JSON. */
export function valueText(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}
