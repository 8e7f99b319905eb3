import { monitorEventLoopDelay } from 'node:perf_hooks';

/** The resource usage of a process over an interval. */
export interface ProcessUse {
  /** CPU time in milliseconds, of all threads. */
  readonly cpuMs: number;
  /** The longest event loop delay, accurate to about a millisecond. */
  readonly longestPauseMs: number;
}

const RESOLUTION_MS = 1;

/** Measures this process for `durationMs`. Sampling every millisecond costs about 1% of a core. */
export async function measureProcess(durationMs: number): Promise<ProcessUse> {
  const delays = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  const before = process.cpuUsage();
  delays.enable();
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  delays.disable();
  const { user, system } = process.cpuUsage(before);
  return {
    cpuMs: (user + system) / 1_000,
    longestPauseMs: Math.max(0, delays.max / 1e6 - RESOLUTION_MS),
  };
}
