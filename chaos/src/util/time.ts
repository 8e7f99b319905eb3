import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';

const POLL_INTERVAL_MS = 100;

/** The machine's monotonic clock: the same in all its processes. */
export function nowMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

/**
 * Asks until the answer is neither false, nor null, nor an error.
 * @param what completes "waited in vain for"
 * @throws Error after `timeoutMs`, with the last error
 */
export async function until<T>(
  what: string,
  timeoutMs: number,
  ask: () => Promise<T | false | null> | T | false | null,
): Promise<T> {
  const endMs = nowMs() + timeoutMs;
  for (;;) {
    let reason = '';
    try {
      const response = await ask();
      if (response !== false && response !== null) return response;
    } catch (error) {
      reason = `: ${errorText(error)}`;
    }
    if (nowMs() > endMs)
      throw new Error(`waited ${timeoutMs / 1000} s in vain for ${what}${reason}`);
    await sleep(POLL_INTERVAL_MS);
  }
}

/** @throws Error when `work` takes longer; it goes on then */
export function within<T>(limitMs: number, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no answer in ${limitMs} ms`)), limitMs);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
