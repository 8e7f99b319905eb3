import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { MqError } from '@raftmq/base';

/** The numbers that continue a listing, by broker group. */
export type Positions = Map<string, readonly number[]>;

const DECODED_BYTES_MAX = 1024 * 1024;

/** Encodes positions as text for a URL. It is compressed, because a topic may have 1,024 queues. */
export function encodeCursor(positions: Positions): string {
  return deflateRawSync(JSON.stringify([...positions])).toString('base64url');
}

/** @throws MqError BAD_REQUEST unless {@link encodeCursor} made the text */
export function decodeCursor(cursor: string | undefined): Positions {
  if (cursor === undefined || cursor === '') return new Map();
  try {
    const bytes = Buffer.from(cursor, 'base64url');
    const text = inflateRawSync(bytes, { maxOutputLength: DECODED_BYTES_MAX }).toString();
    const positions: Positions = new Map(JSON.parse(text) as [string, number[]][]);
    if ([...positions.values()].every((numbers) => numbers.every(Number.isSafeInteger)))
      return positions;
  } catch {
    // Reported below.
  }
  throw new MqError('BAD_REQUEST', 'the cursor is not valid; use the cursor of the previous page');
}
