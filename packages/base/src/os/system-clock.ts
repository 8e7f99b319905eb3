import { uptime } from 'node:os';
import { type Clock } from '../clock.js';
import { systemScheduler } from '../scheduler.js';
import { operatingSystem } from './system.js';

/** The clock of this machine. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  ...(operatingSystem() === 'linux' ? { sleptMs: () => uptime() * 1_000 - performance.now() } : {}),
  resourceUsage: () => process.resourceUsage(),
  scheduler: systemScheduler,
  setTimer(delayMs, fire) {
    // Node.js polls no sockets while a timer is due, so work that yields through very short timers
    // would starve I/O.
    let immediate: NodeJS.Immediate | undefined;
    const timer = setTimeout(delayMs > 1 ? fire : () => (immediate = setImmediate(fire)), delayMs);
    timer.unref();
    return () => {
      clearTimeout(timer);
      clearImmediate(immediate);
    };
  },
};
