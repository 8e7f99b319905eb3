/*
 * Local servers with fault injection that needs no root access. Each server is an unmodified child
 * process; a preloaded library (shim.c) intercepts its disk, clock and network calls.
 *
 * An exit that no fault explains is recorded as a crash. Targets create the machines, and faults
 * act on them.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { type Prng } from '@raftmq/base';
import { type NodeState } from '../history/events.js';
import { type Server, type Environment } from './server.js';
import { nowMs, within } from '../util/time.js';
import { dropUnsynced } from './power-loss.js';
import { Switches } from './shim.js';

/** A server that runs as a child process, with its own simulated disk, clock and power. */
export class Machine implements Server {
  readonly name: string;
  /** The ports that other servers connect to. The first is the replication port. */
  readonly ports: readonly number[];
  readonly directory: string;
  readonly dataDirectory: string;
  readonly bootIdFile: string;
  readonly switches: Switches;
  /** Whether the current fault justifies an exit with code 1. */
  mayExit = false;
  /** Files that a fault has corrupted. An exit is expected if the last log line names one. */
  readonly damagedFiles: string[] = [];
  /** The process exited on such a file, and was restarted immediately. */
  detectedCorruption = false;
  /** Additional environment variables. */
  variables: Readonly<Record<string, string>> = {};
  readonly #env: Environment;
  readonly #command: (machine: Machine) => readonly string[];
  readonly #logFile: string;
  #journals: string[] = [];
  #child: ChildProcess | null = null;
  #ended: Promise<void> = Promise.resolve();
  #isEnding = false;

  constructor(
    env: Environment,
    name: string,
    ports: readonly number[],
    command: (machine: Machine) => readonly string[],
  ) {
    this.#env = env;
    this.name = name;
    this.ports = ports;
    this.#command = command;
    this.directory = join(env.machinesDirectory, name);
    this.dataDirectory = join(this.directory, 'data');
    this.bootIdFile = join(this.directory, 'boot-id');
    this.#logFile = join(env.logDirectory, `${name}.log`);
    mkdirSync(this.directory, { recursive: true });
    writeFileSync(this.bootIdFile, randomUUID());
    this.switches = new Switches(join(this.directory, 'switches'));
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  /** null while the process is down. Requires Linux. */
  get usage(): { readonly residentMiB: number; readonly openFiles: number } | null {
    try {
      const directory = `/proc/${this.#child?.pid}`;
      const [, sizeKiB] = /VmRSS:\s*(\d+)/.exec(readFileSync(`${directory}/status`, 'utf8'))!;
      const openFiles = readdirSync(`${directory}/fd`).length;
      return { residentMiB: Math.round(Number(sizeKiB) / 1024), openFiles };
    } catch {
      return null;
    }
  }

  /** The last log line that is not part of a stack trace. */
  get lastLogLine(): string {
    const lines = readFileSync(this.#logFile, 'utf8').split('\n');
    // The lines of a stack are indented.
    return (lines.findLast((line) => /^\S/.test(line)) ?? '').slice(0, 500);
  }

  /** @returns a function that returns what the server has logged since this call */
  watchLog(): () => string {
    const { size } = statSync(this.#logFile);
    return () => readFileSync(this.#logFile).toString('utf8', size);
  }

  async start(): Promise<void> {
    if (this.#child !== null) return;
    const [program, ...args] = this.#command(this);
    const log = openSync(this.#logFile, 'a');
    // Detached, so that Ctrl-C reaches only the test runner.
    const child = spawn(program!, args, {
      cwd: this.directory,
      env: this.#environment(),
      stdio: ['pipe', log, log],
      detached: true,
    });
    closeSync(log);
    this.#child = child;
    this.#isEnding = false;
    this.#note('up');
    this.#ended = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.#child = null;
        this.#note('down');
        // A JVM exits with code 143 on SIGTERM.
        const isExpected =
          this.#isEnding && ['SIGKILL', 'SIGTERM', 0, 143].includes(signal ?? code!);
        if (!isExpected && !(this.mayExit && code === 1)) this.#onUnexpectedExit(signal ?? code);
        resolve();
      });
    });
    await new Promise((resolve, reject) => child.once('spawn', resolve).once('error', reject));
  }

  kill(): Promise<void> {
    return this.#end('SIGKILL');
  }

  stop(): Promise<void> {
    return within(this.#env.timeoutMs, this.#end('SIGTERM'));
  }

  async pause(): Promise<void> {
    if (this.#child?.kill('SIGSTOP') === true) this.#note('paused');
  }

  async resume(): Promise<void> {
    if (this.#child?.kill('SIGCONT') === true) this.#note('up');
  }

  /** Empties the data directory. The process must be down. */
  wipe(): void {
    // The directory itself may be a mount point.
    for (const name of existsSync(this.dataDirectory) ? readdirSync(this.dataDirectory) : [])
      rmSync(join(this.dataDirectory, name), { recursive: true, force: true });
    this.damagedFiles.length = 0;
    this.detectedCorruption = false;
    this.clearJournals();
  }

  /**
   * Drops unsynced writes, as a power loss would. The process must have been killed.
   * @returns the number of bytes lost
   */
  losePower(tear: Prng | null): number {
    const droppedBytes = dropUnsynced(this.dataDirectory, this.#journals, tear);
    this.clearJournals();
    writeFileSync(this.bootIdFile, randomUUID());
    return droppedBytes;
  }

  /** Treats all writes so far as durable. The process must be down. */
  clearJournals(): void {
    for (const journal of this.#journals.splice(0)) rmSync(journal, { force: true });
  }

  #onUnexpectedExit(exitStatus: string | number | null): void {
    const { lastLogLine } = this;
    if (exitStatus === 1 && this.damagedFiles.some((path) => lastLogLine.includes(path))) {
      this.detectedCorruption = true;
      // This prefix means that the broker refused to start.
      if (lastLogLine.startsWith('raftmq broker: ')) this.wipe();
      if (!this.#isEnding) void this.start();
      return;
    }
    const text = `${this.name} exited with ${exitStatus}: ${lastLogLine}`;
    this.#env.history.add({ op: 'trouble', atMs: nowMs(), rule: 'crashed', text });
  }

  #end(signal: NodeJS.Signals): Promise<void> {
    this.#isEnding = true;
    this.#child?.kill(signal);
    return this.#ended;
  }

  /** Excludes the user's RaftMQ, RocketMQ and AWS variables, which could point to a real cluster. */
  #environment(): NodeJS.ProcessEnv {
    const { shim, injectsPowerLoss } = this.#env;
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(RAFTMQ_|ROCKETMQ_|AWS_|NAMESRV_ADDR)/.test(name),
    );
    const plain = {
      ...Object.fromEntries(inherited),
      ...this.variables,
      RAFTMQ_STOP_WITH_PARENT: '1',
    };
    if (shim === null) return plain;
    // With io_uring, Node.js would bypass the C library and therefore the shim.
    const shimmed = {
      ...plain,
      LD_PRELOAD: shim,
      CHAOS_SWITCHES: this.switches.path,
      UV_USE_IO_URING: '0',
    };
    if (!injectsPowerLoss) return shimmed;
    this.#journals.push(join(this.directory, `journal-${this.#journals.length}`));
    return { ...shimmed, CHAOS_JOURNAL: this.#journals.at(-1) };
  }

  #note(state: NodeState['state']): void {
    this.#env.history.add({ op: 'node', atMs: nowMs(), node: this.name, state });
  }
}
