import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, fstatSync, mkdirSync, openSync, readSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname } from 'node:path';
import { assert, STOP_WITH_PARENT, stopChild } from '@raftmq/base';
import { type NodePlan, type ProcessPlan } from './plan.js';

/** Why a node process ended. */
export interface NodeExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const TAIL_BYTES = 16 * 1024;
/**
 * glibc malloc tuning. It must be set before a process starts; other C libraries ignore it. By
 * default each thread has its own arena, and freeing a large block raises the mmap threshold, so
 * the arenas fragment and a broker can stay up to 100 MiB larger after a burst.
 */
const MALLOC_SETTINGS = {
  MALLOC_ARENA_MAX: '2',
  MALLOC_MMAP_THRESHOLD_: String(128 * 1024),
  MALLOC_TRIM_THRESHOLD_: String(4 * 1024 * 1024),
};

/** Limits V8's four background threads, which otherwise starve the main thread on few cores. */
const V8_THREADS = `--v8-pool-size=${Math.min(4, Math.max(1, availableParallelism() - 1))}`;

/** One child process of the development cluster. The supervisor starts, stops and restarts it. */
export class NodeProcess<Plan extends ProcessPlan = NodePlan> {
  readonly plan: Plan;
  readonly #launcher: string;
  readonly #variables: Readonly<Record<string, string | undefined>>;
  readonly #onExit: (node: NodeProcess<ProcessPlan>, exit: NodeExit) => void;
  #child: ChildProcess | null = null;
  /** Size of the log file at the latest start. */
  #logFromBytes = 0;
  #exited: Promise<void> = Promise.resolve();

  /**
   * @param launcher path of the script that takes `plan.args`
   * @param variables environment of the process; it overrides the malloc tuning
   * @param onExit called once for every start, also when the process could not be started at all
   */
  constructor(
    plan: Plan,
    launcher: string,
    variables: Readonly<Record<string, string | undefined>>,
    onExit: (node: NodeProcess<ProcessPlan>, exit: NodeExit) => void,
  ) {
    this.plan = plan;
    this.#launcher = launcher;
    this.#variables = variables;
    this.#onExit = onExit;
  }

  /** The process id of the latest start; 0 before the first. */
  pid = 0;

  get running(): boolean {
    return this.#child !== null;
  }

  /** Starts the process; its output is appended to the log file. */
  start(): void {
    assert(this.#child === null, 'the process runs already');
    mkdirSync(dirname(this.plan.logFile), { recursive: true });
    const log = openSync(this.plan.logFile, 'a');
    this.#logFromBytes = fstatSync(log).size;
    try {
      const child = spawn(process.execPath, [V8_THREADS, this.#launcher, ...this.plan.args], {
        // A separate process group, so that Ctrl-C reaches only the supervisor, which stops the
        // nodes in order. If the supervisor dies, stdin closes and the launcher stops the node.
        detached: true,
        stdio: ['pipe', log, log],
        env: {
          ...MALLOC_SETTINGS,
          // A local cluster stops without waiting for remoting clients.
          RAFTMQ_MAX_DRAIN_MS: '0',
          ...this.#variables,
          ...STOP_WITH_PARENT,
          // This variable configures `raftmq dev`, which runs one process per replica.
          RAFTMQ_GROUPS: undefined,
        },
      });
      this.#child = child;
      this.pid = child.pid ?? 0;
      this.#exited = new Promise((resolve) => {
        let ended = false;
        const end = (exit: NodeExit): void => {
          if (ended) return;
          ended = true;
          this.#child = null;
          resolve();
          this.#onExit(this, exit);
        };
        child.once('exit', (code, signal) => end({ code, signal }));
        child.once('error', () => end({ code: null, signal: null }));
      });
      child.stdin?.on('error', () => undefined);
    } finally {
      closeSync(log);
    }
  }

  /** Starts a graceful shutdown, if the process is running. */
  requestStop(): void {
    if (this.#child !== null) stopChild(this.#child);
  }

  /** Asks the process to stop, kills it after `deadlineMs`; resolves when it is gone. */
  async stop(deadlineMs: number): Promise<'clean' | 'killed'> {
    const child = this.#child;
    if (child === null) return 'clean';
    let killed = false;
    const timer = setTimeout(() => {
      killed = true;
      child.kill('SIGKILL');
    }, deadlineMs);
    this.requestStop();
    await this.#exited;
    clearTimeout(timer);
    return killed ? 'killed' : 'clean';
  }

  /** The last lines that the latest start left in the log file. */
  lastLines(linesMax: number): readonly string[] {
    let file: number;
    try {
      file = openSync(this.plan.logFile, 'r');
    } catch {
      return [];
    }
    try {
      const size = fstatSync(file).size;
      const tail = Buffer.alloc(Math.min(Math.max(0, size - this.#logFromBytes), TAIL_BYTES));
      readSync(file, tail, 0, tail.length, size - tail.length);
      return tail.toString('utf8').trimEnd().split('\n').slice(-linesMax);
    } finally {
      closeSync(file);
    }
  }
}
