import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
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

const REMOVE_ATTEMPTS = 50;
const REMOVE_PAUSE_MS = 200;

/** Processes in a killed namespace can still create files, which `maxRetries` would not delete. */
function remove(directory: string): void {
  for (let attempt = 1; ; attempt++) {
    try {
      rmSync(directory, { recursive: true, force: true });
      return;
    } catch (error) {
      if (attempt === REMOVE_ATTEMPTS) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVE_PAUSE_MS);
    }
  }
}

/** A child that {@link startIsolated} has started. */
interface Isolated<Question, Response> {
  /** Sends one request at a time. */
  readonly request: (question: Question) => Promise<Response>;
  /** Ends all its processes, and deletes its directory. */
  readonly stop: () => Promise<void>;
}

/**
 * Restarts this program with further arguments, in new Linux namespaces and a temporary directory.
 * Its ports are not reachable from the host, and none of its processes outlives this process. The
 * child calls {@link respondIsolated}. If it ends by itself, this process exits with code 1.
 */
export async function startIsolated<Question extends object, Response>(
  ...words: string[]
): Promise<Isolated<Question, Response>> {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
  const child = spawn('unshare', [...NAMESPACES, ...process.argv, ...words], {
    cwd,
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
  });
  const fail = (): never => process.exit(1);
  const cleanUp = (): void => {
    child.kill('SIGKILL');
    remove(cwd);
  };
  process.on('SIGINT', fail).on('SIGTERM', fail).on('exit', cleanUp);
  child.on('exit', fail);
  await once(child, 'message');
  return {
    request: async (question) => {
      child.send(question);
      return ((await once(child, 'message')) as [Response])[0];
    },
    stop: async () => {
      child.off('exit', fail).kill('SIGKILL');
      await once(child, 'exit');
      process.off('SIGINT', fail).off('SIGTERM', fail).off('exit', cleanUp);
      cleanUp();
    },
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

/** Sets up the network in new {@link NAMESPACES}, and writes the result of `work` to a file. */
export function workIsolated(work: () => Promise<unknown>): void {
  process.on('SIGINT', () => process.exit(1));
  execFileSync('sh', ['-ec', 'ip link set lo up; hostname localhost']);
  void work().then((result) => {
    writeFileSync(RESULT_FILE, JSON.stringify(result));
    process.exit();
  });
}
