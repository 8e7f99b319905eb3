import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseHostPort } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator, V8_THREADS, type BrokerPorts } from '@raftmq/cli';
import { AdminClient } from '@raftmq/client';

export const RAFTMQ = join(dirname(require.resolve('@raftmq/cli')), '..', 'bin', 'raftmq.js');
const HOST = '127.0.0.1';
const OUTPUT_LENGTH_MAX = 20_000;

/** Ports and a data directory, on which one process at a time runs. */
export class Machine {
  readonly id: number;
  readonly directory = mkdtempSync(join(tmpdir(), 'raftmq-machine-'));
  /** Where clients reach it. */
  readonly endpoint: string;
  /** Its line in `peers`. */
  readonly line: string;
  /** The end of what the last process wrote. */
  output = '';
  /** The `bin/raftmq.js` of the build that the next start runs. */
  launcher = RAFTMQ;
  readonly #words: readonly string[];
  #child: ChildProcess | null = null;

  /** @param words what follows `raftmq` */
  constructor(
    id: number,
    ports: BrokerPorts,
    words: (directory: string) => readonly string[],
    host = HOST,
  ) {
    this.id = id;
    this.endpoint = `${host}:${ports.grpc}`;
    this.line = `${id}@${host}:${ports.raft}@${this.endpoint}`;
    this.#words = [...words(this.directory), `--host=${host}`, `--metrics-port=${ports.metrics}`];
  }

  /** Resolves when the process listens, or has ended. */
  async start(...flags: readonly string[]): Promise<this> {
    const child = spawn(process.execPath, [V8_THREADS, this.launcher, ...this.#words, ...flags]);
    this.#child = child;
    this.output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data: Buffer) => {
        this.output = (this.output + data.toString()).slice(-OUTPUT_LENGTH_MAX);
      });
    const { host, port } = parseHostPort(this.endpoint);
    await waitFor(async () => !this.#runs || (await listens(host, port)), `${this.line} listens`);
    return this;
  }

  /** Waits for the end of the process, by a signal or by itself. @returns its exit code */
  async end(signal?: NodeJS.Signals): Promise<number | null> {
    if (signal !== undefined) this.#child?.kill(signal);
    await waitFor(() => !this.#runs, `${this.line} ends`);
    return this.#child?.exitCode ?? null;
  }

  /** Pauses or continues the process. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child?.kill(signal);
  }

  get #runs(): boolean {
    return (
      this.#child?.stderr?.closed === false ||
      (this.#child?.exitCode === null && this.#child.signalCode === null)
    );
  }
}

function listens(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
}

/** Machines for a broker group whose replicas come and go. */
export class Machines {
  readonly #allocator = new PortAllocator(loopbackPortIsFree, Math.random);
  readonly #all: Machine[] = [];
  readonly #flags: string[];

  /** @param flags of all brokers */
  constructor(...flags: readonly string[]) {
    this.#flags = [...flags];
  }

  /** Starts one, for the brokers that are created from now on. */
  async startNameserver(): Promise<Machine> {
    const machine = await this.#make(-1, ({ grpc }) => ['namesrv', `--port=${grpc}`]);
    this.#flags.push(`--namesrv-addr=${(await machine.start()).endpoint}`);
    return machine;
  }

  /** A machine at a new address, on which nothing runs yet. */
  broker(id: number): Promise<Machine> {
    return this.#make(id, ({ grpc, raft }, directory) => [
      'broker',
      ...this.#flags,
      `--node-id=${id}`,
      `--grpc-port=${grpc}`,
      `--raft-port=${raft}`,
      `--data-dir=${directory}`,
    ]);
  }

  /** A broker that waits to be added, or to succeed another. */
  async newcomer(id: number): Promise<Machine> {
    return (await this.broker(id)).start('--join=true');
  }

  /**
   * Waits until the group has just these replicas, each with a vote and the same state.
   * @returns the one that leads
   */
  async agree(...group: readonly Machine[]): Promise<Machine> {
    const admin = new AdminClient({ endpoints: group[0]!.endpoint });
    const ids = group.map(({ id }) => id).sort((a, b) => a - b);
    let seen = '';
    const leader = async (): Promise<Machine | undefined> => {
      const [status] = await admin.cluster.raftStatus().catch(() => []);
      const replicas = status?.replicas ?? [];
      seen = JSON.stringify(status);
      const agree =
        replicas.map(({ id }) => id).join() === ids.join() &&
        replicas.every(({ up, recovery, learner }) => up && (recovery ?? learner) === undefined) &&
        new Set(replicas.map((one) => `${one.appliedIndex} ${one.digest}`)).size === 1;
      return agree ? group.find(({ id }) => id === status!.leader) : undefined;
    };
    return waitFor(leader, `replicas ${ids.join(', ')} agree`)
      .catch((cause: unknown) => {
        throw new Error(`they are ${seen}\n${this.output}`, { cause });
      })
      .finally(() => admin.close());
  }

  /** The last output of the processes, for diagnosing a failure. */
  get output(): string {
    return this.#all.map(({ line, output }) => `--- ${line}\n${output.slice(-2_000)}`).join('');
  }

  /** Ends all processes, and removes their data. */
  async close(): Promise<void> {
    await Promise.all(this.#all.map((machine) => machine.end('SIGKILL')));
    for (const { directory } of this.#all) rmSync(directory, { recursive: true, force: true });
  }

  async #make(
    id: number,
    words: (ports: BrokerPorts, directory: string) => readonly string[],
  ): Promise<Machine> {
    const ports = await this.#allocator.brokerPorts(0);
    const machine = new Machine(id, ports, (directory) => words(ports, directory));
    this.#all.push(machine);
    return machine;
  }
}
