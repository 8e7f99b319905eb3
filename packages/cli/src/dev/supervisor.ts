/*
 * The process supervisor of `raftmq dev`: starts a local cluster, waits until it is ready, restarts
 * nodes that exit, and stops them in order. A node keeps its ports and data directory across
 * restarts, and never outlives the supervisor. `commands/dev.ts` is the caller.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { assert, errorText } from '@raftmq/base';
import { type Output } from '../output.js';
import { type NodeExit, NodeProcess } from './node-process.js';
import { type ClusterPlan, type ConsolePlan, type NodePlan, type ProcessPlan } from './plan.js';
import { readyFileText, writeAtomically } from './ready-file.js';

export interface SupervisorOptions {
  /** Path of the script that starts a node from its plan's `args`. */
  readonly launcher: string;
  /** Environment of the nodes. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly plan: ClusterPlan;
  /** '' = none. */
  readonly readyFile: string;
  /** Whether to restart a node that exits. */
  readonly restart: boolean;
  readonly output: Output;
  /** The readiness probe; polled until it returns true. */
  readonly serves: (plan: ClusterPlan) => Promise<boolean>;
  /** The readiness probe of `plan.console`. */
  readonly consoleServes?: (plan: ConsolePlan) => Promise<boolean>;
  /** Log entries left to apply. The startup deadline is extended while this number falls. */
  readonly entriesToApply: (plan: ClusterPlan) => Promise<number>;
  readonly timing?: Partial<SupervisorTiming>;
}

type Process = NodeProcess<ProcessPlan>;

/** Milliseconds. */
interface SupervisorTiming {
  /** The interval of the readiness probe. */
  readonly probeMs: number;
  /** The interval of progress messages during a slow startup. */
  readonly progressMs: number;
  /** The longest time without readiness or progress. */
  readonly startDeadlineMs: number;
  /** The delay before a restart. */
  readonly restartDelayMs: number;
  /** Longest pause between starts of a node that keeps failing. */
  readonly restartDelayMaxMs: number;
  /** From SIGTERM to SIGKILL. */
  readonly stopDeadlineMs: number;
}

const DEFAULT_TIMING: SupervisorTiming = {
  probeMs: 40,
  progressMs: 5_000,
  startDeadlineMs: 30_000,
  restartDelayMs: 1_000,
  restartDelayMaxMs: 30_000,
  stopDeadlineMs: 10_000,
};

const LINES_SHOWN = 12;
/** Exit code of a node with wrong settings. */
const NODE_EXIT_USAGE = 2;

/** A node failed during startup, or the cluster did not become ready in time. */
export class ClusterStartError extends Error {
  override readonly name = 'ClusterStartError';
  /** A node refused its settings. */
  readonly wrongUsage: boolean;

  constructor(message: string, wrongUsage = false) {
    super(message);
    this.wrongUsage = wrongUsage;
  }
}

/**
 * Keeps the processes of a development cluster running. After `start` has resolved, a node that
 * exits is restarted and the ready file is rewritten.
 */
export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #timing: SupervisorTiming;
  readonly #namesrv: NodeProcess;
  readonly #brokers: readonly NodeProcess[];
  readonly #witnesses: readonly NodeProcess[];
  /** Null if there is none, or it failed to start. The cluster runs without it. */
  #console: NodeProcess<ConsolePlan> | null = null;
  readonly #restarts = new Map<Process, NodeJS.Timeout>();
  readonly #failures = new Map<Process, number>();
  #state: 'idle' | 'starting' | 'serving' | 'stopping' = 'idle';
  #readyFileWrite = Promise.resolve();
  #startFailure: ClusterStartError | null = null;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#timing = { ...DEFAULT_TIMING, ...options.timing };
    const onExit = (node: Process, exit: NodeExit): void => this.#onExit(node, exit);
    const { launcher, variables } = options;
    this.#namesrv = new NodeProcess(options.plan.namesrv, launcher, variables, onExit);
    const processOf = (plan: NodePlan): NodeProcess =>
      new NodeProcess(plan, launcher, variables, onExit);
    this.#brokers = options.plan.brokers.map(processOf);
    this.#witnesses = options.plan.witnesses?.map(processOf) ?? [];
    if (options.plan.console === undefined) return;
    // The console needs no password, and no context may point it at another cluster.
    const own = { ...variables, RAFTMQ_ADMIN_PASSWORD: undefined, RAFTMQ_CONTEXT: undefined };
    this.#console = new NodeProcess(options.plan.console, launcher, own, onExit);
  }

  get consoleUrl(): string | null {
    return this.#console?.plan.url ?? null;
  }

  /** The processes of the cluster, the NameServer first. */
  get nodes(): readonly NodeProcess[] {
    return [this.#namesrv, ...this.#brokers, ...this.#witnesses];
  }

  /**
   * Starts all nodes at once and waits until the cluster serves; then writes the ready file.
   * @throws ClusterStartError when a node ends before, or the deadline passes; call `stop` then
   */
  async start(signal: AbortSignal): Promise<void> {
    assert(this.#state === 'idle', 'a supervisor starts once');
    this.#state = 'starting';
    let movedAtMs = performance.now();
    let polledAtMs = movedAtMs;
    let entriesBefore = Infinity;
    for (const node of this.nodes) node.start();
    this.#console?.start();
    while (!signal.aborted) {
      if (this.#startFailure !== null) throw this.#startFailure;
      if (await this.#options.serves(this.#options.plan)) {
        await this.#awaitConsole(signal);
        if (this.#startFailure !== null) throw this.#startFailure as ClusterStartError;
        this.#state = 'serving';
        await this.#writeReadyFile();
        return;
      }
      const nowMs = performance.now();
      if (nowMs - polledAtMs >= this.#timing.progressMs) {
        polledAtMs = nowMs;
        const entries = await this.#options.entriesToApply(this.#options.plan);
        if (entries > 0 && entries < entriesBefore) {
          movedAtMs = nowMs;
          this.#options.output.note(
            `the brokers are replaying their logs: ${entries} entries are left`,
          );
        }
        entriesBefore = entries;
      }
      if (nowMs - movedAtMs > this.#timing.startDeadlineMs) {
        throw new ClusterStartError(
          `the cluster was not ready within ${this.#timing.startDeadlineMs} ms\n` +
            this.nodes.map((node) => this.#tail(node)).join('\n'),
        );
      }
      await pause(this.#timing.probeMs);
    }
  }

  /** A console that is slow to start delays readiness, but never fails it. */
  async #awaitConsole(signal: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + this.#timing.startDeadlineMs;
    while (this.#console !== null && !signal.aborted && performance.now() < deadlineMs) {
      if ((await this.#options.consoleServes?.(this.#console.plan)) !== false) return;
      await pause(this.#timing.probeMs);
    }
  }

  /** Stops all nodes, brokers first. A node that does not exit in time is killed. */
  async stop(): Promise<void> {
    this.#state = 'stopping';
    for (const timer of this.#restarts.values()) clearTimeout(timer);
    this.#restarts.clear();
    const first = [...this.#brokers, ...(this.#console === null ? [] : [this.#console])];
    await Promise.all(first.map((node) => this.#stopNode(node)));
    await Promise.all([this.#namesrv, ...this.#witnesses].map((node) => this.#stopNode(node)));
  }

  async #stopNode(node: Process): Promise<void> {
    if ((await node.stop(this.#timing.stopDeadlineMs)) === 'killed') {
      this.#options.output.note(
        `${node.plan.name} did not stop within ${this.#timing.stopDeadlineMs} ms and was killed`,
      );
    }
  }

  #onExit(node: Process, exit: NodeExit): void {
    if (this.#state === 'stopping') return;
    const exitStatus = exit.signal === null ? `exit code ${exit.code}` : exit.signal;
    if (this.#state !== 'serving' && node === this.#console) {
      this.#console = null;
      this.#options.output.note(
        `the cluster runs without a console (${exitStatus})\n${this.#tail(node)}`,
      );
      return;
    }
    if (this.#state !== 'serving') {
      this.#startFailure ??= new ClusterStartError(
        `${node.plan.name} failed to start (${exitStatus})\n${this.#tail(node)}`,
        exit.code === NODE_EXIT_USAGE,
      );
      return;
    }
    if (!this.#options.restart) {
      this.#options.output.note(
        `${node.plan.name} (pid ${node.pid}) ended: ${exitStatus}; it stays down`,
      );
      return;
    }
    // A killed process restarts after the base delay; repeated failures back off exponentially.
    const failures = exit.signal === null ? (this.#failures.get(node) ?? 0) + 1 : 1;
    this.#failures.set(node, failures);
    const delayMs = Math.min(
      this.#timing.restartDelayMs * 2 ** Math.max(0, failures - 3),
      this.#timing.restartDelayMaxMs,
    );
    this.#options.output.note(
      `${node.plan.name} (pid ${node.pid}) ended: ${exitStatus}; starting it again in ${delayMs} ms`,
    );
    if (exit.signal === null && exit.code !== 0) this.#options.output.note(this.#tail(node));
    this.#restarts.set(
      node,
      setTimeout(() => {
        this.#restarts.delete(node);
        node.start();
        this.#writeReadyFile().catch((error: unknown) => {
          // For example, the disk is full. Keep the cluster running anyway.
          this.#options.output.note(`cannot write the ready file: ${errorText(error)}`);
        });
        this.#options.output.note(`${node.plan.name} started again, pid ${node.pid}`);
      }, delayMs),
    );
  }

  /** Writes run in sequence, because one can wait for a reader of the file on Windows. */
  #writeReadyFile(): Promise<void> {
    const { readyFile } = this.#options;
    if (readyFile === '') return Promise.resolve();
    const write = (): Promise<void> =>
      writeAtomically(
        readyFile,
        readyFileText(this.#namesrv, this.#brokers.concat(this.#witnesses), this.#console),
      );
    return (this.#readyFileWrite = this.#readyFileWrite.then(write, write));
  }

  #tail(node: Process): string {
    const lines = node.lastLines(LINES_SHOWN);
    return [
      `last lines of ${node.plan.logFile}:`,
      ...(lines.length === 0 ? ['  (empty)'] : lines.map((line) => `  ${line}`)),
    ].join('\n');
  }
}
