import { type WallMs } from '@raftmq/base';
import { type DecodedMessage } from './message.js';

/** A request takes less time than this, so a larger difference means clock skew. */
export const CLOCKS_DIFFER_MS = 5_000;

/**
 * How long a delayed message waits from now; 0 or less = not at all.
 *
 * Clients send an absolute time, usually computed from their own clock. If that clock clearly
 * differs from the broker's (clock skew), the delay is measured from the message's born timestamp
 * instead. A born timestamp of 0 is unknown.
 */
export function deliveryDelayMs(
  { bornTimestampMs }: Pick<DecodedMessage, 'bornTimestampMs'>,
  deliveryTimestampMs: WallMs,
  nowMs: WallMs,
): number {
  const differ = bornTimestampMs > 0 && Math.abs(bornTimestampMs - nowMs) > CLOCKS_DIFFER_MS;
  return deliveryTimestampMs - (differ ? bornTimestampMs : nowMs);
}
