import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const RESULT_FILE = 'result.json';

/**
 * Runs this program once more, with these further words, in Linux namespaces and a directory of its own: no port of it is open
 * to the machine, and no process outlives it. @returns what its {@link workIsolated} gave
 */
export function runIsolated<T>(...words: string[]): T {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
  const namespaces = ['--map-root-user', '--net', '--uts', '--pid', '--mount-proc', '--kill-child'];
  try {
    execFileSync('unshare', [...namespaces, ...process.argv, ...words], { cwd, stdio: 'inherit' });
    return JSON.parse(readFileSync(join(cwd, RESULT_FILE), 'utf8')) as T;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** The inside of {@link runIsolated}. */
export function workIsolated(work: () => Promise<unknown>): void {
  process.on('SIGINT', () => process.exit(1));
  execFileSync('sh', ['-ec', 'ip link set lo up; hostname localhost']);
  void work().then((result) => {
    writeFileSync(RESULT_FILE, JSON.stringify(result));
    process.exit();
  });
}
