import { parseDurationMs } from '@raftmq/base';

/** Property by which a sender says how long a message is worth reading; ours, RocketMQ has none. */
export const TTL_PROPERTY = 'RAFTMQ_TTL';

/** Stricter than other durations: all broker versions must read a stored message the same way. */
const TTL = /^[0-9]{1,9}[a-z]+$/;

/** Parses a time to live such as `500ms`, `2s` or `7d`. Returns null if the text is invalid. */
export function parseTtlMs(text: string): number | null {
  return TTL.test(text) ? parseDurationMs(text) : null;
}
