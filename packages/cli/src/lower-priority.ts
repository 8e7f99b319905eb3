import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';

/** Under contention, this leaves about a tenth of the CPU time of a normal process. */
const NICE = constants.priority.PRIORITY_BELOW_NORMAL;

/**
 * Lets brokers on the same machine run before this process. Where the system refuses, the process
 * keeps its priority.
 */
export function lowerPriority(): void {
  try {
    if (getPriority() >= NICE) return;
    setPriority(NICE);
    if (process.platform !== 'linux') return;
    // On Linux, each thread has its own priority, which counts only within its session: see
    // "The autogroup feature" in sched(7). A session that a shell leads is left unchanged.
    for (const thread of readdirSync('/proc/self/task')) setPriority(Number(thread), NICE);
    const [, , , session] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ');
    if (Number(session) === process.pid) writeFileSync('/proc/self/autogroup', `${NICE}`);
  } catch {
    // For example, /proc is read-only, or the kernel has no autogroups.
  }
}
