import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const RESULT_FILE = 'result.json';
export const NAMESPACES = [
  '--map-root-user',
  '--net',
  '--uts',
  '--pid',
  '--mount-proc',
  '--kill-child',
];

/**
 * Restarts this program with further arguments, in new Linux namespaces and a temporary directory.
 * Its ports are not reachable from the host, and none of its processes outlives it.
 *
 * @returns the result of its {@link workIsolated}
 */
export function runIsolated<T>(...words: string[]): T {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
  try {
    execFileSync('unshare', [...NAMESPACES, ...process.argv, ...words], { cwd, stdio: 'inherit' });
    return JSON.parse(readFileSync(join(cwd, RESULT_FILE), 'utf8')) as T;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/**
 * Like {@link runIsolated}, but the child calls {@link respondIsolated} and runs until this process
 * exits.
 *
 * @returns a function that sends the child one request at a time
 */
export async function startIsolated<Question extends object, Response>(
  ...words: string[]
): Promise<(question: Question) => Promise<Response>> {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
  const child = spawn('unshare', [...NAMESPACES, ...process.argv, ...words], {
    cwd,
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
  });
  process.on('SIGINT', () => process.exit(1));
  process.on('exit', () => {
    child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, maxRetries: 10 });
  });
  child.on('exit', () => process.exit(1));
  await once(child, 'message');
  return async (question) => {
    child.send(question);
    return ((await once(child, 'message')) as [Response])[0];
  };
}

/** Reports that the child is ready, then serves requests forever. */
export async function respondIsolated<Question>(
  respond: (question: Question) => Promise<unknown>,
): Promise<never> {
  for (let said: unknown = 'ready'; ;) {
    process.send!(said);
    said = await respond(((await once(process, 'message')) as [Question])[0]);
  }
}

/** The child's side of {@link runIsolated}. */
export function workIsolated(work: () => Promise<unknown>): void {
  process.on('SIGINT', () => process.exit(1));
  execFileSync('sh', ['-ec', 'ip link set lo up; hostname localhost']);
  void work().then((result) => {
    writeFileSync(RESULT_FILE, JSON.stringify(result));
    process.exit();
  });
}
