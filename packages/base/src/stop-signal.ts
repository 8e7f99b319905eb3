/** The signals that request a shutdown: Ctrl-C, a service manager, a closed terminal. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
/** Under npm, one Ctrl-C or hangup can arrive twice: from the terminal and from npm. */
const SAME_REQUEST_MS = 500;

/**
 * Resolves at the first signal that requests a graceful shutdown. A later signal exits immediately
 * with code 1.
 * @param program the process; replaceable in tests
 */
export function stopSignal(
  program: Pick<NodeJS.Process, 'on' | 'exit'> = process,
): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    let firstAtMs: number | null = null;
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
