import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

const TICK_US = 10_000;

interface Use {
  cpuUs: number;
  /** Without mapped files, which the system takes back at will; and with them. */
  memoryMb: number;
  residentMb: number;
}

/** What these processes have used so far. */
export function useOf(pids: readonly string[]): Use {
  const use = { cpuUs: 0, memoryMb: 0, residentMb: 0 };
  for (const pid of readdirSync('/proc').filter((name) => pids.includes(name))) {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    use.cpuUs += (Number(stat[11]) + Number(stat[12])) * TICK_US;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const mb = (line: RegExp): number => (Number(line.exec(status)?.[1] ?? 0) * 1024) / 1e6;
    use.memoryMb += mb(/RssAnon:\s*(\d+)/);
    use.residentMb += mb(/VmRSS:\s*(\d+)/);
  }
  return use;
}

/**
 * The size of these files and directories without preallocated space: neither the holes of a sparse
 * file nor the blocks that are reserved after the end of a file count.
 */
export function writtenBytes(paths: readonly string[]): number {
  return paths.reduce((total, path) => {
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat === undefined) return total;
    if (!stat.isDirectory()) return total + Math.min(stat.size, stat.blocks * 512);
    return total + writtenBytes(readdirSync(path).map((name) => join(path, name)));
  }, 0);
}

/** Returns the server processes. The caller must be the first process of a PID namespace. */
export async function started(start: () => Promise<unknown>): Promise<string[]> {
  await start();
  return readdirSync('/proc').filter((name) => Number(name) > process.pid);
}

/** Pauses or continues those of the processes that still exist. */
export function signalAll(pids: readonly string[], signal: 'SIGSTOP' | 'SIGCONT'): void {
  for (const pid of pids) if (existsSync(`/proc/${pid}`)) process.kill(Number(pid), signal);
}
