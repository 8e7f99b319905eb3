/*
 * The monotonic clock, polling and timeouts for all processes of a chaos run. History times must
 * come from `nowMs`, so that events of different processes can be compared.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';

const POLL_INTERVAL_MS = 100;

/** The machine's monotonic clock, which all its processes share. */
export function nowMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

/**
 * Polls until `ask` returns something other than false or null, without throwing.
 * @param what completes the sentence "timed out waiting for"
 * @throws Error after `timeoutMs`, including the last error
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
      throw new Error(`timed out after ${timeoutMs / 1000} s waiting for ${what}${reason}`);
    await sleep(POLL_INTERVAL_MS);
  }
}

/**
 * Reports each time that this process ran no timer for more than `minMs`.
 * @returns a function that stops the reports
 */
export function watchForStalls(
  minMs: number,
  report: (stall: { fromMs: number; toMs: number }) => void,
): () => void {
  let toMs = nowMs();
  const timer = setInterval(() => {
    const fromMs = toMs;
    toMs = nowMs();
    if (toMs - fromMs > minMs) report({ fromMs, toMs });
  }, POLL_INTERVAL_MS);
  return () => clearInterval(timer);
}

/** @throws Error when `work` takes longer than `limitMs`; the work is not canceled */
export function within<T>(limitMs: number, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no response within ${limitMs} ms`)), limitMs);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
