/** Runs work at the end of the current event loop turn. The simulator provides its own. */
export interface Scheduler {
  /** Calls `run` once, after the events that are already due have been handled. */
  defer(run: () => void): void;
}

/** The Node.js event loop: `setImmediate` runs after the socket events of the same turn. */
export const loopScheduler: Scheduler = {
  defer: (run) => {
    setImmediate(run);
  },
};
