/*
 * One broker, NameServer or witness of a test cluster. It keeps its ports and its data directory across
 * restarts, and runs either in the test's process or as a child process.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { assert, flagName, loadConfig, nodeDisk, silentLogger, type DiskUsage } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Broker, brokerSettings } from '@raftmq/broker';
import { NodeProcess, type BrokerPorts, type ProcessPlan } from '@raftmq/cli';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { RAFTMQ, type Variables } from './commands.js';
import { acceptsConnections } from './ports.js';

/** Settings by name. `undefined` removes a setting that the harness would pass. */
export type Settings = Readonly<Record<string, string | number | boolean | undefined>>;

/** How a node runs. */
export interface RunOptions {
  /** Runs child processes, which can be killed and paused. Default: in the test's process. */
  readonly processes?: boolean;
  /** Processes only: restarts a node one second after it was killed or exited by itself. */
  readonly autoRestart?: boolean;
  /** Processes only: the `raftmq` command of another build. */
  readonly launcher?: string;
  /** Processes only: additional environment variables. */
  readonly variables?: Variables;
  /** In-process only: a clock, a logger, a policy. By default, a fatal error fails the test. */
  readonly inject?: Partial<Omit<Parameters<typeof Broker.start>[0], 'settings'>>;
  /** In-process only: broker settings that bypass validation. */
  readonly uncheckedSettings?: object;
  /** For one node: another loopback host, and its ports. Default: new ports on 127.0.0.1. */
  readonly address?: Pick<ClusterNode, 'host' | 'ports'>;
  /** The limit for a start, for nodes that have much data to read. Default: two minutes. */
  readonly startTimeoutMs?: number;
}

type NodeIdentity = Pick<
  ClusterNode,
  | 'kind'
  | 'name'
  | 'group'
  | 'id'
  | 'host'
  | 'ports'
  | 'grpc'
  | 'remoting'
  | 'raft'
  | 'dataDir'
  | 'logFile'
>;

const RESTART_DELAY_MS = 1_000;

export class ClusterNode {
  declare readonly kind: 'broker' | 'namesrv' | 'witness';
  /** Unique in its cluster, such as `broker-a-0`. */
  declare readonly name: string;
  /** The broker group; empty for a NameServer. */
  declare readonly group: string;
  declare readonly id: number;
  declare readonly host: string;
  /** The listening ports. With `recordTraffic`, the addresses below are those of relays. */
  declare readonly ports: BrokerPorts;
  /** The client address, as `host:port`. It serves both protocols. */
  declare readonly grpc: string;
  /** The address in the routes of remoting clients. */
  declare readonly remoting: string;
  declare readonly raft: string;
  declare readonly dataDir: string;
  /** Processes only: the output of all starts. */
  declare readonly logFile: string;

  /** The settings of every later start. */
  settings: Settings;
  /** The `raftmq` command of every later start. */
  launcher: string;
  /** Set before the first start, to run only some nodes of a cluster as processes. */
  isInProcess: boolean;
  /** In-process only, set before a start: a disk that holds the CommitLog and `otherBytes`. */
  disk: { totalBytes: number; otherBytes?: number; inodes?: DiskUsage['inodes'] } | null = null;

  readonly #options: RunOptions;
  #server: Broker | Namesrv | null = null;
  #process: NodeProcess<ProcessPlan> | null = null;
  #exitCode: number | null = null;
  #outputFromBytes = 0;
  #staysDown = true;
  #restartTimer: NodeJS.Timeout | undefined;
  /** A restart that an in-process broker has requested, as after a snapshot install. */
  #reopening: Promise<void> = Promise.resolve();

  constructor(identity: NodeIdentity, settings: Settings, options: RunOptions) {
    Object.assign(this, identity);
    this.settings = settings;
    this.launcher = options.launcher ?? RAFTMQ;
    this.isInProcess = options.processes !== true && this.kind !== 'witness';
    this.#options = options;
  }

  /** The address of `/metrics` and `/readyz`. */
  get metrics(): string {
    return `${this.host}:${this.ports.metrics}`;
  }

  /** Its entry in the `peers` setting. */
  get peer(): string {
    return `${this.id}@${this.raft}@${this.kind === 'witness' ? 'witness' : this.grpc}`;
  }

  get isRunning(): boolean {
    return this.#server !== null || this.#process?.running === true;
  }

  /** In-process only: the running broker. */
  get broker(): Broker {
    assert(this.#server instanceof Broker, `${this.name} is not a broker running in this process`);
    return this.#server;
  }

  /** In-process only: the running NameServer. */
  get namesrv(): Namesrv {
    assert(this.#server instanceof Namesrv, `${this.name} is not a NameServer in this process`);
    return this.#server;
  }

  /** Processes only: the process ID of the latest start. */
  get pid(): number {
    assert(this.#process !== null, `${this.name} has no process; use \`processes: true\``);
    return this.#process.pid;
  }

  /** Processes only: the standard output and standard error of the latest start. */
  get output(): string {
    if (this.#process === null) return '';
    return readFileSync(this.logFile).toString('utf8', this.#outputFromBytes);
  }

  /**
   * Resolves when the node listens. If the start fails, an in-process node throws the error,
   * whereas a process exits: see {@link exited} and {@link output}.
   * @param settings additional settings, for this start only
   */
  async start(settings: Settings = {}): Promise<this> {
    assert(!this.isRunning, `${this.name} is already running`);
    clearTimeout(this.#restartTimer);
    this.#staysDown = false;
    const flags: Record<string, string> = {};
    for (const [name, value] of Object.entries({ ...this.settings, ...settings }))
      if (value !== undefined) flags[name] = String(value);
    if (this.isInProcess) {
      await this.#open(flags);
      return this;
    }
    this.#spawn(flags);
    const address = this.kind === 'witness' ? this.metrics : `${this.host}:${this.ports.grpc}`;
    await waitFor(
      async () => !this.isRunning || (await acceptsConnections(address)),
      `${this.name} listens`,
      this.#options.startTimeoutMs,
    );
    return this;
  }

  /** Waits until `/readyz` succeeds. Fails at once if the node has exited and will not restart. */
  async ready(): Promise<this> {
    let reason = '';
    const isReady = async (): Promise<boolean> => {
      if (!this.isRunning && !this.#restarts) throw new Error('it is not running');
      const response = await this.get('/readyz').catch(() => null);
      reason = response?.body ?? 'no response';
      return response?.status === 200;
    };
    await waitFor(isReady, '/readyz', this.#options.startTimeoutMs).catch((cause: unknown) => {
      const output = this.output.slice(-2_000);
      throw new Error(`${this.name} is not ready: ${reason}\n${output}`, { cause });
    });
    return this;
  }

  /** Stops the node until the next {@link start}: gracefully, unless a process gets a signal. */
  async stop(signal?: NodeJS.Signals): Promise<void> {
    this.#staysDown = true;
    clearTimeout(this.#restartTimer);
    if (this.#process !== null) {
      if (signal === undefined) this.#process.requestStop();
      else this.signal(signal);
      await this.exited();
    }
    await this.#reopening;
    const server = this.#server;
    this.#server = null;
    await server?.stop();
  }

  /** Stops the node gracefully, starts it, and waits until it is ready. */
  async restart(settings: Settings = {}): Promise<this> {
    await this.stop();
    return (await this.start(settings)).ready();
  }

  /** Processes only: sends SIGKILL and waits for the exit. Unlike a stop, `autoRestart` follows. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.exited();
  }

  /** Processes only: kills the node, runs `work`, and starts the node again. */
  async whileDown<T>(work: () => Promise<T> | T): Promise<T> {
    assert(!this.isInProcess, `${this.name} cannot be killed; use \`processes: true\``);
    await this.stop('SIGKILL');
    try {
      return await work();
    } finally {
      await this.start();
    }
  }

  /** Processes only: sends a signal if the node is running. */
  signal(signal: NodeJS.Signals): void {
    const { pid } = this;
    if (this.isRunning) process.kill(pid, signal);
  }

  /** Processes only: waits for the exit, and returns its code, or null if a signal caused it. */
  async exited(): Promise<number | null> {
    const { pid } = this;
    await waitFor(() => !this.isRunning || this.pid !== pid, `${this.name} exits`);
    return this.#exitCode;
  }

  /** Requests a path from the metrics port. */
  async get(path: string): Promise<{ status: number; body: string }> {
    const request = get(`http://${this.metrics}${path}`, { agent: false });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return { status: response.statusCode!, body: await text(response) };
  }

  /** The value of the first sample that starts with `prefix`; NaN if there is none. */
  async metric(prefix: string): Promise<number> {
    const lines = (await this.get('/metrics')).body.split('\n');
    const sample = lines.find((line) => line.startsWith(prefix));
    return Number(sample?.split(' ').at(-1));
  }

  get #restarts(): boolean {
    return this.#options.autoRestart === true && !this.#staysDown;
  }

  async #open(flags: Record<string, string>): Promise<void> {
    const { inject = {} } = this.#options;
    const { logger = silentLogger, clock, policy } = inject;
    if (this.kind === 'namesrv') {
      const settings = loadConfig(namesrvSettings, { flags });
      const namesrv = new Namesrv(settings, logger, false, clock, policy);
      await namesrv.start();
      this.#server = namesrv;
      return;
    }
    this.#server = await Broker.start({
      settings: { ...loadConfig(brokerSettings, { flags }), ...this.#options.uncheckedSettings },
      logger,
      onFatal: (error) => {
        throw error;
      },
      onRestart: () => {
        if (!this.#staysDown) this.#reopening = this.broker.stop().then(() => this.#open(flags));
      },
      diskUsage: (path) => (this.disk === null ? freeSpaceOnly(path) : this.#diskUsage()),
      ...inject,
    });
  }

  #spawn(flags: Record<string, string>): void {
    const { name, logFile } = this;
    const args = Object.entries(flags).map(([flag, value]) => `--${flagName(flag)}=${value}`);
    const plan = { name, logFile, args: [this.kind, ...args] };
    const variables = { ...process.env, ...this.#options.variables };
    this.#outputFromBytes = existsSync(logFile) ? statSync(logFile).size : 0;
    this.#process = new NodeProcess(plan, this.launcher, variables, (_, { code }) => {
      this.#exitCode = code;
      if (this.#restarts)
        this.#restartTimer = setTimeout(() => this.#spawn(flags), RESTART_DELAY_MS);
    });
    this.#process.start();
  }

  async #diskUsage(): Promise<DiskUsage> {
    const { totalBytes, otherBytes = 0, inodes } = this.disk!;
    const usedBytes = ['commitlog', 'archive']
      .map((name) => join(this.dataDir, name))
      .flatMap((path) =>
        existsSync(path) ? readdirSync(path).map((name) => join(path, name)) : [],
      )
      .map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)
      .reduce((total, sizeBytes) => total + sizeBytes, otherBytes);
    return { usedBytes, totalBytes, freeBytes: totalBytes - usedBytes, ...(inodes && { inodes }) };
  }
}

/** A disk without the other files of the machine, whose size must not change a test's result. */
async function freeSpaceOnly(path: string): Promise<DiskUsage> {
  const { freeBytes } = await nodeDisk.usage(path);
  return { usedBytes: 0, totalBytes: freeBytes, freeBytes };
}
