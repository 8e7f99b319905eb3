/*
 * What a former owner publishes about the lite topics that it has lost: a set of marks, split over
 * several records. A mark of ALL_GROUPS means that it stores messages of the lite topic before a
 * fence. A mark of a consumer group means that the group has finished them. See ADR 0070.
 */

import { createHash } from 'node:crypto';
import { VALUE_BYTES_MAX, type MetadataVersion } from '../../state/tables/metadata-table.js';
import { ALL_GROUPS, decodeMove, encodeMove } from './placement-records.js';

/** The most records per topic and broker group. */
export const LITE_PARTS_MAX = 256;
const MARK_BYTES = 6;

/** One record. It holds the marks that leave its index when divided by `parts`. */
export interface LitePart {
  /** The newest move that the marks cover. */
  readonly move: MetadataVersion;
  readonly parts: number;
  readonly marks: ReadonlySet<number>;
}

/** Replaces the consumer group name in the key of a `finished` record. */
export const litePartName = (index: number): string => `${ALL_GROUPS}${index}`;

/** A 48-bit hash of its arguments. */
export function liteMark(move: MetadataVersion, group: string, liteTopic: string): number {
  const text = `${move.counter}/${move.brokerGroup}/${group}/${liteTopic}`;
  return createHash('sha256').update(text).digest().readUIntBE(0, MARK_BYTES);
}

/** @returns null if the marks do not fit in a record */
export function encodeLitePart({ move, parts, marks }: LitePart): Buffer | null {
  const list = Buffer.alloc(marks.size * MARK_BYTES);
  let at = 0;
  for (const mark of marks) at = list.writeUIntBE(mark, at, MARK_BYTES);
  const value = Buffer.concat([encodeMove(move), Buffer.of(parts - 1), list]);
  return value.length > VALUE_BYTES_MAX ? null : value;
}

const decoded = new WeakMap<Buffer, LitePart>();

export function decodeLitePart(value: Buffer): LitePart {
  let part = decoded.get(value);
  if (part !== undefined) return part;
  const move = decodeMove(value);
  const start = encodeMove(move).length;
  const marks = new Set<number>();
  for (let at = start + 1; at + MARK_BYTES <= value.length; at += MARK_BYTES)
    marks.add(value.readUIntBE(at, MARK_BYTES));
  decoded.set(value, (part = { move, parts: (value[start] ?? 0) + 1, marks }));
  return part;
}
