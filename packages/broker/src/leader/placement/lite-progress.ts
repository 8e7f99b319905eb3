/*
 * What a former owner publishes about the lite topics that it has lost: a set of marks, split over
 * several records. A mark of ALL_GROUPS means that it stores messages of the lite topic before a
 * fence. A mark of a consumer group means that the group has finished them. See ADR 0070.
 */

import { createHash } from 'node:crypto';
import { LITE_MARK_BYTES, type MetadataVersion } from '@raftmq/broker-store/schema';
import { ALL_GROUPS } from './placement-records.js';

/** The most records per topic and broker group. */
export const LITE_PARTS_MAX = 256;

/** Replaces the consumer group name in the key of a `finished` record. */
export const litePartName = (index: number): string => `${ALL_GROUPS}${index}`;

/** A 48-bit hash of its arguments. */
export function liteMark(move: MetadataVersion, group: string, liteTopic: string): number {
  const text = `${move.counter}/${move.brokerGroup}/${group}/${liteTopic}`;
  return createHash('sha256').update(text).digest().readUIntBE(0, LITE_MARK_BYTES);
}
