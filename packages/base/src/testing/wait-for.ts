import { setTimeout as sleep } from 'node:timers/promises';

/** Long enough for an overloaded machine, and shorter than Jest's timeout for the whole test. */
const DEFAULT_TIMEOUT_MS = 120_000;
const SYNC_POLL_MS = 2;
/** An asynchronous condition usually sends a request, so it is polled less often. */
const ASYNC_POLL_MS = 20;

/**
 * Polls in real time until `read` returns something other than `undefined` or `false`.
 *
 * @param what names the condition in the timeout error; the default is the source text of `read`
 * @returns the value that `read` returned
 * @throws Error after `timeoutMs`, or at once with the error that `read` throws
 */
export async function waitFor<T>(
  read: () => Promise<T | undefined | false> | T | undefined | false,
  what?: string,
  timeoutMs = DEFAULT_TIMEOUT_MS,
): Promise<T> {
  const deadlineMs = Date.now() + timeoutMs;
  for (;;) {
    const result = read();
    const value = await result;
    if (value !== undefined && value !== false) return value;
    if (Date.now() > deadlineMs)
      throw new Error(`timed out after ${timeoutMs} ms waiting for: ${what ?? String(read)}`);
    await sleep(value === result ? SYNC_POLL_MS : ASYNC_POLL_MS);
  }
}
