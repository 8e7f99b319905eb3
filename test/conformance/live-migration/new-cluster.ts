/*
 * A cluster from the files of `raftmq init`, prepared as the migration guide says. Its hosts are
 * addresses of this network namespace, and its services are child processes.
 */
import { type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { launch as launchServer } from '../../bench/peers/systems.js';
import { type CommandResult, RAFTMQ, raftmqInProcess } from '../../harness/index.js';
import { launch, type Running } from '../remoting/java.js';
import { CLUSTER } from './old-cluster.js';

export const NEW_HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
export const NEW_GROUP = 'raftmq-a';
const READY_TIMEOUT_MS = 120_000;

/** Runs a command with the context that `raftmq init` has saved. */
export function cli(...words: string[]): Promise<CommandResult> {
  return raftmqInProcess(words, process.env as Record<string, string>);
}

/** @returns the output of a command that must succeed */
export async function ok(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await cli(...words);
  if (code !== 0)
    throw new Error(`raftmq ${words.join(' ')} exited with ${code}:\n${stdout}${stderr}`);
  return stdout;
}

/** Starts a command as a process, which a test can kill. */
export function spawnCli(...words: string[]): Running {
  return launch(process.execPath, [RAFTMQ, ...words], '', process.cwd());
}

export class NewCluster {
  readonly hosts: readonly string[];
  readonly #brokers = new Map<string, ChildProcess>();
  #starts = 0;

  constructor(replicas: 1 | 3) {
    this.hosts = NEW_HOSTS.slice(0, replicas);
  }

  async init(clients: 'anonymous' | 'authenticated'): Promise<void> {
    const names = ['--cluster', CLUSTER, '--broker-group', NEW_GROUP];
    await ok('init', '--hosts', this.hosts.join(), ...names, '--migration', clients);
  }

  async start(): Promise<void> {
    for (const host of this.hosts) await this.startNameserver(`${host}:9876`, host);
    await Promise.all(this.hosts.map((host) => this.startBroker(host)));
    await this.ready();
  }

  /** Starts a NameServer with the settings and secrets of one host. */
  async startNameserver(address: string, like = this.hosts[0]!): Promise<void> {
    const [host, port] = address.split(':');
    await this.#start(like, 'namesrv', '--host', host!, '--port', port!);
  }

  async startBroker(host: string, ...flags: string[]): Promise<void> {
    this.#brokers.set(host, await this.#start(host, 'broker', '--host', host, ...flags));
  }

  /** @returns when a broker that the signal ends has exited */
  async signal(host: string, signal: NodeJS.Signals): Promise<void> {
    const child = this.#brokers.get(host)!;
    child.kill(signal);
    if (signal !== 'SIGSTOP' && signal !== 'SIGCONT') await once(child, 'exit');
  }

  /** Waits until all replicas run and one leads, and returns the host of that one. */
  ready(): Promise<string> {
    const leader = async (): Promise<string | undefined> => {
      const { code, stdout } = await cli('raft', 'status');
      const roles: string[] = stdout.match(/ (leader|follower)(?= +\d)/g) ?? [];
      return code === 0 && roles.length === this.hosts.length
        ? this.hosts[roles.indexOf(' leader')]
        : undefined;
    };
    return waitFor(leader, 'RaftMQ is ready', READY_TIMEOUT_MS);
  }

  /** All that the brokers have logged. */
  logs(): string[] {
    const files = readdirSync('.').filter((name) => /^broker-10\..*\.log$/.test(name));
    return files.flatMap((name) => readFileSync(name, 'utf8').split('\n'));
  }

  /** The file in which the guide has the operator edit the settings of a host. */
  settingsFile(host: string, program: 'broker' | 'namesrv'): string {
    return resolve('raftmq-cluster', 'hosts', host, `${program}.yaml`);
  }

  #start(host: string, program: 'broker' | 'namesrv', ...flags: string[]): Promise<ChildProcess> {
    const name = `${program}-${host}-${this.#starts++}`;
    const installed = readFileSync(this.settingsFile(host, program), 'utf8')
      .replaceAll('/etc/raftmq', resolve('raftmq-cluster', 'hosts', host))
      .replace('/var/lib/raftmq', resolve(`data-${host}`));
    writeFileSync(`${name}.yaml`, installed);
    const words = [process.execPath, RAFTMQ, program, '--config', `${name}.yaml`, ...flags];
    return launchServer(name, words, /"ready":true/);
  }
}
