/* What a response with messages costs the event loop, for the scheduler's class `deliveries`. */

/** A smaller response costs little more than its request, so it never waits for the scheduler. */
export const LARGE_DELIVERY_BYTES = 16 * 1024;
/** Encoding and writing a response of that size takes about this long, and so does each further part. */
const RESPONSE_MS = 1 / 64;

/** An estimate for a response that is encoded and written after the code that has selected its messages. */
export function responseMs(sizeBytes: number): number {
  return RESPONSE_MS * Math.max(1, sizeBytes / LARGE_DELIVERY_BYTES);
}
