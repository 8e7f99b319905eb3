import { existsSync, readdirSync, readFileSync } from 'node:fs';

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

/** Returns the server processes. The caller must be the first process of a PID namespace. */
export async function started(start: () => Promise<unknown>): Promise<string[]> {
  await start();
  return readdirSync('/proc').filter((name) => Number(name) > process.pid);
}

/** Pauses or continues those of the processes that still exist. */
export function signalAll(pids: readonly string[], signal: 'SIGSTOP' | 'SIGCONT'): void {
  for (const pid of pids) if (existsSync(`/proc/${pid}`)) process.kill(Number(pid), signal);
}
