import { MqError } from '@raftmq/base';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { REQUEST_HEADERS } from '../fields/remoting-fields.js';
import { byFieldName, defaultsOf } from '../fields/rules.js';
import { checkGroupName, checkTopicName, TRACE_TOPIC } from '../model/names.js';
import { requestCode, responseCode } from './codes.js';
import { checkJsonShape, SMALL_JSON_BYTES_MAX } from './json-shape.js';
import { joinedText, type TextPieces } from './long-response.js';

/** The group in whose name `mqadmin` reads messages. */
export const TOOLS_GROUP = 'TOOLS_CONSUMER';
/** The most queues that a remoting producer may request for an auto-created topic. */
export const TEMPLATE_QUEUES = 8;

/** Parsing blocks the event loop. A heartbeat with 5,000 subscriptions fits. */
const JSON_BODY_BYTES_MAX = 1024 * 1024;
const LABEL_LENGTH_MAX = 255;
const SETTING_BYTES_MAX = 1_024;

type HeaderDefaults = ReturnType<typeof defaultsOf>;

/** By the request code as a binary header has it, in 16 bits. */
const HEADER_DEFAULTS: ReadonlyMap<number, HeaderDefaults> = new Map(
  byFieldName(REQUEST_HEADERS).map(([name, rules]) => [
    requestCode[name as keyof typeof requestCode] & 0xffff,
    defaultsOf(rules),
  ]),
);

/** The permission check, the handler and the audit log each read the body of a request. */
let lastLarge: { readonly body: Buffer; readonly values: Values } | null = null;

/**
 * Typed access to the fields of a remoting header or of an object in a JSON body. The methods throw
 * MqError BAD_REQUEST for a value of the wrong type, or a missing value without a default.
 *
 * As in RocketMQ, the names of a header match exactly, and those of a JSON body in any case, also snake case.
 * Only {@link raw} finds a field, so the permission check, the handler and the audit log read the same one.
 */
export class Values {
  readonly #values: Readonly<Record<string, unknown>>;
  readonly #source: 'header' | 'body';
  readonly #defaults: HeaderDefaults | undefined;

  constructor(values: unknown, source: 'header' | 'body' = 'header', defaults?: HeaderDefaults) {
    // A list would have a field for each item. Some encoders write an empty object as `[]`.
    if (
      typeof values !== 'object' ||
      values === null ||
      (Array.isArray(values) && values.length > 0)
    )
      throw new MqError('BAD_REQUEST', 'a JSON object is missing in the body');
    this.#values = values as Record<string, unknown>;
    this.#source = source;
    this.#defaults = defaults;
  }

  /** The header of a request. A missing field has its `missing` value of the field table. */
  static ofHeader({ code, fields }: Pick<Frame, 'code' | 'fields'>): Values {
    return new Values(fields, 'header', HEADER_DEFAULTS.get(code & 0xffff));
  }

  static ofJson(body: Buffer): Values {
    if (body.length > JSON_BODY_BYTES_MAX)
      throw new MqError(
        'BAD_REQUEST',
        `the body has ${body.length} bytes; the limit is ${JSON_BODY_BYTES_MAX}`,
      );
    if (lastLarge?.body === body) return lastLarge.values;
    checkJsonShape(body);
    try {
      const values = new Values(JSON.parse(body.toString()), 'body');
      if (body.length > SMALL_JSON_BYTES_MAX) lastLarge = { body, values };
      return values;
    } catch {
      throw new MqError('BAD_REQUEST', 'the body is not a JSON object');
    }
  }

  text(name: string, otherwise?: string): string {
    const value = this.raw(name) ?? otherwise;
    if (typeof value === 'string') return value;
    throw wrong(name, 'a text');
  }

  /** A string of limited length, for values that the server keeps, such as a client id. */
  label(name: string, otherwise?: string): string {
    const value = this.text(name, otherwise);
    if (value.length <= LABEL_LENGTH_MAX) return value;
    throw wrong(name, `at most ${LABEL_LENGTH_MAX} characters`);
  }

  /** An enum value, which clients send by name or by number. In upper case; '' if missing. */
  word(name: string, byNumber: readonly string[]): string {
    const value = this.raw(name);
    return typeof value === 'number' ? (byNumber[value] ?? '') : this.label(name, '').toUpperCase();
  }

  /** An integer, clamped to the safe range: clients send Java's `Long.MAX_VALUE`. */
  integer(name: string, otherwise?: number): number {
    const given = this.raw(name) ?? otherwise;
    const value = typeof given === 'string' && given !== '' ? Number(given) : given;
    if (typeof value !== 'number' || !Number.isInteger(value)) throw wrong(name, 'a whole number');
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /** An integer from `min` through `max`. */
  between(name: string, min: number, max: number, otherwise?: number): number {
    const value = this.integer(name, otherwise);
    if (value >= min && value <= max) return value;
    throw wrong(name, `a number from ${min} to ${max}`);
  }

  flag(name: string, otherwise = false): boolean {
    const value = this.raw(name) ?? otherwise;
    return value === true || value === 'true';
  }

  /** Like {@link flag}, but refuses other values than true and false. */
  boolean(name: string, otherwise: boolean): boolean {
    const value = this.raw(name) ?? otherwise;
    if (value === true || value === 'true') return true;
    if (value === false || value === 'false') return false;
    throw wrong(name, 'true or false');
  }

  /**
   * The value without a check; undefined if it is missing or null. Of the names in a body that differ
   * only in case, the last one counts, however `name` is written.
   */
  raw(name: string): unknown {
    let found = name;
    if (this.#source === 'body')
      for (const given in this.#values) if (isSameName(given, name)) found = given;
    return this.#values[found] ?? this.#defaults?.[name];
  }

  /** The first field that is not null and has none of these names. */
  unknownName(known: readonly string[]): string | undefined {
    const isKnown = (given: string): boolean =>
      this.#source === 'body' ? known.some((one) => isSameName(given, one)) : known.includes(given);
    return this.entries().find(([given]) => !isKnown(given))?.[0];
  }

  /** The members of a map that are not null. Their keys are data: do not look for a field in them. */
  entries(): [name: string, value: unknown][] {
    return Object.entries(this.#values).filter(([, value]) => value !== null);
  }

  object(name: string, otherwise?: object): Values {
    return new Values(this.raw(name) ?? otherwise, this.#source);
  }

  /** Missing = none. */
  objects(name: string): Values[] {
    const list = this.raw(name) ?? [];
    if (Array.isArray(list)) return list.map((item) => new Values(item, this.#source));
    throw wrong(name, 'a list');
  }

  /** Missing = none. */
  texts(name: string): string[] {
    const list = this.raw(name) ?? [];
    if (Array.isArray(list) && list.every((item) => typeof item === 'string')) return list;
    throw wrong(name, 'a list of texts');
  }

  /**
   * A topic name. Allows the two reserved topics that RocketMQ's own programs send to.
   *
   * @throws MqError ILLEGAL_TOPIC
   */
  topic(name = 'topic'): string {
    const topic = this.text(name);
    if (topic !== TRACE_TOPIC && topic !== 'BenchmarkTest') checkTopicName(topic);
    return topic;
  }

  /** @throws MqError ILLEGAL_CONSUMER_GROUP */
  group(name = 'consumerGroup'): string {
    const group = this.text(name);
    if (group !== TOOLS_GROUP) checkGroupName(group);
    return group;
  }
}

/** Ignores the case, and the underscores of a name in snake case. */
function isSameName(given: string, name: string): boolean {
  if (given === name) return true;
  const mayBeSnake = given.length > name.length && given.length < 2 * name.length;
  const joined = mayBeSnake && given.includes('_') ? given.replaceAll('_', '') : given;
  return joined.length === name.length && joined.toLowerCase() === name.toLowerCase();
}

function wrong(name: string, kind: string): MqError {
  return new MqError('BAD_REQUEST', `the request needs ${kind} as ${name}`);
}

/** A successful response with a JSON body, without whitespace: the Go client parses it as text. */
export function jsonResponse(body: object): FrameContent {
  return { code: responseCode.SUCCESS, body: Buffer.from(JSON.stringify(body)) };
}

/** A value for one queue of a broker group. */
export type OffsetTableRow = readonly [topic: string, queueId: number, value: unknown];

/**
 * Writes fastjson's map format, whose keys are objects. It is not valid JSON, but clients and tools
 * require it.
 * @param rows null is skipped
 */
export function offsetTableText(
  brokerName: string,
  rows: Iterable<OffsetTableRow | null>,
  rates: Readonly<Record<string, number>> = {},
): TextPieces {
  const member = ([topic, queueId, value]: OffsetTableRow): string =>
    `${JSON.stringify({ brokerName, queueId, topic })}:${JSON.stringify(value)}`;
  const head = Object.entries(rates).map(([name, rate]) => `"${name}":${rate},`);
  return joinedText(`{${head.join('')}"offsetTable":{`, rows, (row) => row && member(row), '}}');
}

/** {@link offsetTableText} at once, for the queues of one topic. */
export function offsetTableBody(brokerName: string, rows: readonly OffsetTableRow[]): Buffer {
  return Buffer.from([...offsetTableText(brokerName, rows)].join(''));
}

/** Success, with these fields. */
export function fieldsResponse(
  values: Readonly<Record<string, string | number | boolean>>,
): FrameContent {
  const fields: Record<string, string> = {};
  for (const name in values) fields[name] = String(values[name]);
  return { code: responseCode.SUCCESS, fields };
}

/** The body of a request that changes settings: `name=value` lines. @throws MqError BAD_REQUEST */
export function settingsIn(body: Buffer): { name: string; value: string }[] {
  const lines = (body.length > SETTING_BYTES_MAX ? '' : body.toString()).trimEnd().split(/\r?\n/);
  return lines.map((line) => {
    const [, name, value] = /^(\w+)=(.+)$/.exec(line) ?? [];
    if (name !== undefined && value !== undefined) return { name, value };
    throw new MqError(
      'BAD_REQUEST',
      `write each setting as a line name=value, in at most ${SETTING_BYTES_MAX} bytes altogether`,
    );
  });
}

/** Like {@link settingsIn}, for exactly one setting. */
export function settingIn(body: Buffer): { name: string; value: string } {
  const [first, second] = settingsIn(body);
  if (second !== undefined)
    throw new MqError('BAD_REQUEST', 'change one setting at a time, as name=value');
  return first!;
}

/** Success, with lines of `name=value`. */
export function settingsResponse(settings: object): FrameContent {
  const lines = Object.entries(settings).map(
    ([name, value]) => `${name}=${[value].flat().join(';')}\n`,
  );
  return { code: responseCode.SUCCESS, body: Buffer.from(lines.join('')) };
}
