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

/** For the start of a child, and for each request. */
const RESPONSE_TIMEOUT_MS = 900_000;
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
export interface Isolated<Question, Response> {
  /** Sends one request at a time. If the child ends or hangs, stops it and rejects. */
  readonly request: (question: Question) => Promise<Response>;
  /** Ends all its processes, and deletes its directory. */
  readonly stop: () => Promise<void>;
}

/**
 * Restarts this program with further arguments, in new Linux namespaces and a temporary directory.
 * Its ports are not reachable from the host, and none of its processes outlives this process. The
 * child calls {@link respondIsolated}.
 *
 * @throws if the child ends or hangs before it is ready
 */
export async function startIsolated<Question extends object, Response>(
  ...words: string[]
): Promise<Isolated<Question, Response>> {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-peers-'));
  const child = spawn('unshare', [...NAMESPACES, ...process.argv, ...words], {
    cwd,
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  const fail = (): never => process.exit(1);
  const cleanUp = (): void => {
    child.kill('SIGKILL');
    remove(cwd);
  };
  process.on('SIGINT', fail).on('SIGTERM', fail).on('exit', cleanUp);
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
    process.off('SIGINT', fail).off('SIGTERM', fail).off('exit', cleanUp);
    cleanUp();
  };
  const response = async (): Promise<Response> => {
    const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
    const message = await Promise.race([
      once(child, 'message', { signal }).catch(() => `no response in ${RESPONSE_TIMEOUT_MS} ms`),
      exited.then(() => 'its process ended; see the output above'),
    ]);
    if (typeof message !== 'string') return message[0] as Response;
    await stop();
    throw new Error(message);
  };
  await response();
  return {
    request: (question) => {
      // A send fails only if the child has ended, which `response` reports.
      child.send(question, () => undefined);
      return response();
    },
    stop,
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
