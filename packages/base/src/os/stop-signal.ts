import { type ChildProcess } from 'node:child_process';

/** The signals that request a shutdown: Ctrl-C, a service manager, a closed terminal, Ctrl-Break. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK'] as const;
/** Under npm, one Ctrl-C or hangup can arrive twice: from the terminal and from npm. */
const SAME_REQUEST_MS = 500;
/** The launcher emits this event when the parent process asks for a stop, or exits. */
const STOP_EVENT = 'raftmq:stop';

/**
 * The environment variable that makes the launcher stop when its standard input closes, which also
 * happens when the parent is killed. See {@link stopChild}.
 */
export const STOP_WITH_PARENT = { RAFTMQ_STOP_WITH_PARENT: '1' } as const;

/**
 * Resolves with the cause of the first request for a graceful shutdown. A later signal exits
 * immediately with code 1.
 * @param program the process; replaceable in tests
 */
export function stopSignal(
  program: Pick<NodeJS.Process, 'on' | 'exit'> = process,
): Promise<string> {
  return new Promise((resolve) => {
    let firstAtMs: number | null = null;
    program.on(STOP_EVENT, () => resolve('parent process'));
    for (const signal of STOP_SIGNALS) {
      program.on(signal, () => {
        if (firstAtMs === null) {
          firstAtMs = performance.now();
          resolve(signal);
        } else if (performance.now() - firstAtMs > SAME_REQUEST_MS) {
          program.exit(1);
        }
      });
    }
  });
}

/**
 * Requests the graceful shutdown of a child process that has {@link STOP_WITH_PARENT} and a pipe as
 * its standard input. A signal would not do: on Windows, each one ends the process at once.
 */
export function stopChild(child: ChildProcess): void {
  child.stdin?.destroy();
}
