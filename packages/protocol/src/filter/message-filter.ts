/*
 * Message filtering by tag expression or SQL92 expression.
 *
 * Equal filters have equal keys, and a filter can be rebuilt from its key. Filters read the
 * stored record directly. They are evaluated only in slices (filter-slice.ts).
 * Brokers call it for every subscription and delivery.
 */

import { MqError } from '@raftmq/base';
import { storedTag } from '../stored/stored-fields.js';
import { javaStringHashCode } from '../model/fifo-queue.js';
import { type Evaluation } from './evaluation.js';
import { compileSqlFilter, type SqlFilter } from './sql-filter.js';
import { parseTagExpression } from './tags.js';

/** Numbers of the wire enum FilterType; unspecified means TAG. */
export const filterType = { UNSPECIFIED: 0, TAG: 1, SQL: 2 } as const;

/** Which messages of a topic a consumer asks for. */
export interface MessageFilter {
  /** Equal for filters that ask for the same; readable: `*`, `TAG a || b`, `SQL a > 5`. */
  readonly key: string;
  /** Null = the tag does not matter. */
  readonly tags: readonly string[] | null;
  /** The tag hashes as stored in the ConsumeQueue. A message with another hash cannot match. */
  readonly tagHashes: ReadonlySet<number> | null;
  readonly sql: SqlFilter | null;
}

export const ALL_MESSAGES: MessageFilter = { key: '*', tags: null, tagHashes: null, sql: null };

/** Cached per compiled expression, so that a long key is not rebuilt for every call. */
const sqlFilters = new WeakMap<SqlFilter, MessageFilter>();

/**
 * Reads a filter as clients send it.
 * @param type wire number of FilterType; unspecified means TAG
 * @param allowsBar see {@link parseTagExpression}
 * @throws MqError ILLEGAL_FILTER_EXPRESSION
 */
export function parseMessageFilter(
  type: number,
  expression: string,
  allowsBar = false,
): MessageFilter {
  if (type === filterType.SQL) {
    const sql = compileSqlFilter(expression);
    let filter = sqlFilters.get(sql);
    if (filter === undefined) {
      filter = { key: `SQL ${sql.expression}`, tags: null, tagHashes: null, sql };
      sqlFilters.set(sql, filter);
    }
    return filter;
  }
  if (type !== filterType.TAG && type !== filterType.UNSPECIFIED) {
    throw new MqError(
      'ILLEGAL_FILTER_EXPRESSION',
      `the filter type ${type} is unknown; use TAG or SQL`,
    );
  }
  return tagFilter(parseTagExpression(expression, allowsBar));
}

/** The filter that lets these tags through; null = all messages. */
export function tagFilter(tags: readonly string[] | null): MessageFilter {
  if (tags === null) return ALL_MESSAGES;
  return {
    key: `TAG ${[...tags].sort().join(' || ')}`,
    tags,
    tagHashes: new Set(tags.map(javaStringHashCode)),
    sql: null,
  };
}

/** The filter that has this key. */
export function filterOfKey(key: string): MessageFilter {
  if (key.startsWith('SQL ')) return parseMessageFilter(filterType.SQL, key.slice(4));
  return key === ALL_MESSAGES.key ? ALL_MESSAGES : tagFilter(key.slice(4).split(' || '));
}

/** The estimated time to compare a message's tag with one tag of a filter. */
export const NS_PER_TAG = 5;

/** Whether a stored message passes; `record` starts with it. For use in a `Question`. */
export function passesFilter(
  { sql, tags }: MessageFilter,
  record: Buffer,
  evaluation: Evaluation,
): boolean {
  if (sql !== null) return sql.matches(record, evaluation);
  if (tags === null) return true;
  evaluation.countScan(record, tags.length * NS_PER_TAG);
  return hasTag(tags, record);
}

export function hasTag(tags: readonly string[], record: Buffer): boolean {
  const tag = storedTag(record);
  return tag !== null && tags.includes(tag);
}
