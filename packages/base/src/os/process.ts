import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';
import { operatingSystem } from './system.js';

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
    if (operatingSystem() !== 'linux') return;
    // On Linux, each thread has its own priority, which counts only within its session: see
    // "The autogroup feature" in sched(7). A session that a shell leads is left unchanged.
    for (const thread of readdirSync('/proc/self/task')) setPriority(Number(thread), NICE);
    const [, , , session] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ');
    if (Number(session) === process.pid) writeFileSync('/proc/self/autogroup', `${NICE}`);
  } catch {
    // For example, /proc is read-only, or the kernel has no autogroups.
  }
}

/** The limit of open files on Linux; Infinity on other systems. */
export function openFilesLimit(): number {
  return Number(/^Max open files +(\d+)/m.exec(procFile('limits'))?.[1] ?? Infinity);
}

/**
 * The memory of this process that a container's limit counts and the kernel cannot reclaim. The
 * resident size, which is the result on other systems than Linux, also has some 50 MiB of mapped
 * program files.
 */
export function unreclaimableBytes(): number {
  const sizes = [...procFile('status').matchAll(/^Rss(?:Anon|Shmem):\s*(\d+)/gm)];
  if (sizes.length === 0) return process.memoryUsage.rss();
  return 1024 * sizes.reduce((totalKib, [, kib]) => totalKib + Number(kib), 0);
}

/** A file in `/proc/self`; empty on other systems than Linux, or if no file descriptor is free. */
function procFile(name: string): string {
  try {
    return operatingSystem() === 'linux' ? readFileSync(`/proc/self/${name}`, 'latin1') : '';
  } catch {
    return '';
  }
}
