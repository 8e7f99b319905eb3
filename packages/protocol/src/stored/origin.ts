/*
 * The origin of a copied message: the id of its progress record, and its offset in the source
 * queue. It is stored in the record's prepared transaction offset, which only has a meaning in the
 * broker group that wrote it, so a copy needs no additional property.
 *
 * The field is -(progressId * 2^38 + offset mod 2^38). Its other uses are never negative.
 */

import { readInt64, writeInt64 } from '@raftmq/base';
import { isChecksum } from './record-checksum.js';
import { storedBodyStart } from './stored-fields.js';

const OFFSET_RANGE = 2 ** 38;
/** The largest id that keeps the field a safe integer. */
export const COPY_PROGRESS_ID_MAX = 2 ** 15 - 1;

/** Where a copy came from. */
export interface CopyOrigin {
  /** The id of a progress record of the copy's topic, from 1. */
  readonly progressId: number;
  /** The source offset. After reading it is modulo 2^38: see {@link originOffset}. */
  readonly offset: number;
}

/** A view of the 8 bytes of a record that hold its origin. */
export function storedOriginField(record: Buffer): Buffer {
  const bodyAt = storedBodyStart(record);
  return record.subarray(bodyAt - 12, bodyAt - 4);
}

/** Reads an origin field; null if the message is not a copy. */
export function decodeOrigin(field: Buffer): CopyOrigin | null {
  if (field.readInt8(0) >= 0) return null;
  const value = -readInt64(field, 0);
  return { progressId: Math.floor(value / OFFSET_RANGE), offset: value % OFFSET_RANGE };
}

/** Writes an origin field. Without an origin, it clears only an earlier origin or record checksum. */
export function writeOrigin(field: Buffer, origin: CopyOrigin | undefined): void {
  if (origin !== undefined)
    writeInt64(field, -(origin.progressId * OFFSET_RANGE + (origin.offset % OFFSET_RANGE)), 0);
  else if (field.readInt8(0) < 0) field.fill(0);
  else if (isChecksum(field.readInt32BE(0))) field.fill(0, 0, 4);
}

/** The full source offset of an origin: of all candidates, the nearest to `nextOffset`. */
export function originOffset({ offset }: CopyOrigin, nextOffset: number): number {
  return offset + Math.max(0, Math.round((nextOffset - offset) / OFFSET_RANGE)) * OFFSET_RANGE;
}
