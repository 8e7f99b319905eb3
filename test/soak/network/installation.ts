/* Machines that run what `raftmq init` writes for them: a broker, a NameServer and keepalived, or a witness. */
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { RAFTMQ } from '../programs.js';
import { Machine, SCRATCH, until, type Process } from './machines.js';

export const FLOATING_ADDRESS = '10.0.0.200';

const COMMAND_ENV = { ...process.env, XDG_CONFIG_HOME: SCRATCH };

type Service = 'namesrv' | 'broker' | 'witness' | 'keepalived';

/** A machine with its services. */
export class Host {
  readonly machine: Machine;
  readonly brokerGroup: string;
  /** It runs the witness of its broker group, and nothing else. */
  readonly isWitness: boolean;
  readonly running: Partial<Record<Service, Process>> = {};
  readonly #files: string;
  readonly #launcher: string;

  constructor(machine: Machine, brokerGroup: string, directory: string, launcher: string) {
    this.machine = machine;
    this.brokerGroup = brokerGroup;
    this.#launcher = launcher;
    this.#files = `${directory}/hosts/${machine.address}`;
    this.isWitness = existsSync(`${this.#files}/witness.yaml`);
    for (const name of readdirSync(this.#files).filter((one) => /\.(yaml|conf)$/.test(one))) {
      const text = readFileSync(`${this.#files}/${name}`, 'utf8')
        .replaceAll('/etc/raftmq', this.#files)
        .replace('/var/lib/raftmq', `${this.#files}/data`)
        // The Go client has no TLS.
        .replace('tlsMode: enforcing', 'tlsMode: permissive\ntlsOutgoing: true')
        .replace('script_user raftmq', 'script_user root')
        // In a user namespace, the shell does not belong to root.
        .replace('enable_script_security', '');
      writeFileSync(`${this.#files}/${name}`, text);
    }
  }

  /** Starts the services that do not run. */
  boot(variables: NodeJS.ProcessEnv = {}): void {
    const server = (name: string): string[] => [
      process.execPath,
      this.#launcher,
      name,
      '--config',
      `${this.#files}/${name}.yaml`,
    ];
    if (this.isWitness) {
      // All machines have the same host name.
      const machineName = { RAFTMQ_MACHINE_NAME: this.machine.name };
      this.running.witness ??= this.machine.start(server('witness'), machineName);
      return;
    }
    if (existsSync(`${this.#files}/namesrv.yaml`))
      this.running.namesrv ??= this.machine.start(server('namesrv'));
    this.running.broker ??= this.machine.start(server('broker'), variables);
    const config = `${this.#files}/keepalived.conf`;
    if (!existsSync(config) || this.running.keepalived !== undefined) return;
    const run = mkdtempSync(`${SCRATCH}/keepalived-`);
    const options = [
      '--dont-fork',
      '--vrrp',
      '--no-syslog',
      '--log-console',
      '-f',
      config,
      '-p',
      `${run}/pid`,
      '-r',
      `${run}/vrrp`,
    ];
    // A PID namespace ends its child process together with it.
    this.running.keepalived = this.machine.start([
      'unshare',
      '--pid',
      '--kill-child',
      'keepalived',
      ...options,
    ]);
  }

  /** Resolves when the service has exited. */
  async stop(service: Service, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const { child } = this.running[service] ?? {};
    delete this.running[service];
    if (child?.kill(signal) === true) await once(child, 'exit');
  }

  async powerOff(): Promise<void> {
    await Promise.all(
      (['broker', 'namesrv', 'witness', 'keepalived'] as const).map((name) => this.stop(name)),
    );
  }
}

/** A cluster with TLS and access control. */
export class Installation {
  /** The first three have `broker-a` and the NameServers. */
  hosts: readonly Host[];
  readonly admin: AdminClient;
  /** For `Flow`. */
  readonly clientVariables: NodeJS.ProcessEnv;
  readonly #directory: string;
  readonly #launcher: string;
  readonly #hasWitnesses: boolean;

  /**
   * @param flags for `raftmq init`
   * @param launcher the `raftmq` command of the build to install
   * @param hasWitnesses whether the last machine of each broker group of three runs only a witness
   */
  constructor(
    name: string,
    flags: readonly string[] = [],
    launcher = RAFTMQ,
    hasWitnesses = false,
  ) {
    const machines = [0, 1, 2].map((id) => new Machine(`${name}-${id}`));
    const directory = (this.#directory = `${SCRATCH}/${name}`);
    this.#launcher = launcher;
    this.#hasWitnesses = hasWitnesses;
    const args = [launcher, 'init', ...this.#memberFlags(machines), '--dir', directory, ...flags];
    execFileSync(process.execPath, args, { env: COMMAND_ENV });
    this.hosts = machines.map((machine) => new Host(machine, 'broker-a', directory, launcher));
    const namesrv = this.#brokerHosts.map(({ machine }) => `${machine.address}:9876`).join(';');
    const secretKey = readFileSync(`${directory}/admin-password`, 'utf8').trim();
    const tls = { rootCertificatesFile: `${directory}/ca.crt` };
    this.admin = new AdminClient({ namesrv, tls, credentials: { accessKey: 'admin', secretKey } });
    const javaOptions = readFileSync(`${directory}/clients/java.options`, 'utf8').match(
      /^-Dtls.*/gm,
    )!;
    this.clientVariables = {
      NAMESRV_ADDR: namesrv,
      ACCESS_KEY: 'admin',
      SECRET_KEY: secretKey,
      JDK_JAVA_OPTIONS: javaOptions.join(' ').replace('ca.crt', tls.rootCertificatesFile),
    };
  }

  /** Runs `raftmq` as the administrator of the newest installation. @returns its output */
  async run(...args: string[]): Promise<string> {
    const words = [this.#launcher, ...args];
    return (await promisify(execFile)(process.execPath, words, { env: COMMAND_ENV })).stdout;
  }

  /** Installs a further broker group on new machines. {@link boot} starts it. */
  async addBrokerGroup(name: string, replicas: number, ...flags: string[]): Promise<void> {
    const machines = Array.from({ length: replicas }, (_, id) => new Machine(`${name}-${id}`));
    await this.run(
      'init',
      'add',
      ...this.#memberFlags(machines),
      '--broker-group',
      name,
      '--dir',
      this.#directory,
      ...flags,
    );
    const added = machines.map((one) => new Host(one, name, this.#directory, this.#launcher));
    this.hosts = [...this.hosts, ...added];
  }

  /** Powers off the hosts of a broker group for good. */
  async removeBrokerGroup(name: string): Promise<void> {
    await Promise.all(this.hostsOf(name).map((host) => host.powerOff()));
    this.hosts = this.hosts.filter(({ brokerGroup }) => brokerGroup !== name);
  }

  /** The hosts of a broker group, by node ID. */
  hostsOf(name: string): Host[] {
    return this.hosts.filter(({ brokerGroup }) => brokerGroup === name);
  }

  /** Starts what does not run, and waits until `raftmq doctor` finds all replicas and witnesses ready. */
  async boot(variables: NodeJS.ProcessEnv = {}): Promise<void> {
    for (const host of this.hosts) host.boot(variables);
    await until(async () => {
      const { nodes, findings } = await this.admin.cluster.diagnose();
      const isStarting = findings.some(
        ({ code, failing }) =>
          failing || /catching-up|recovering|behind|witness-inactive|sole-copy/.test(code),
      );
      return nodes.filter(({ up }) => up).length === this.#brokerHosts.length && !isStarting;
    }, 'the cluster serves requests');
  }

  /** Makes the holder of the floating address the leader, if there is one. @returns the leader */
  leader(name = 'broker-a'): Promise<Host> {
    const hosts = this.hostsOf(name);
    return until(async () => {
      const groups = await this.admin.cluster.raftStatus({ digest: false });
      const { leader, replicas } = groups.find(({ group }) => group === name)!;
      const to = replicas.find(({ heldAddress }) => heldAddress !== undefined)?.id;
      if (to === undefined && hosts[0]!.running.keepalived !== undefined) return false;
      if ((to ?? leader) === leader) return hosts[leader] ?? false;
      await this.admin.brokerGroups.transferLeadership(name, { to: to! });
      return false;
    }, 'the holder of the floating address leads');
  }

  get #brokerHosts(): Host[] {
    return this.hosts.filter(({ isWitness }) => !isWitness);
  }

  /** The flags of `raftmq init` that name the machines of a broker group. */
  #memberFlags(machines: readonly Machine[]): string[] {
    const addresses = machines.map(({ address }) => address);
    const witness =
      this.#hasWitnesses && addresses.length === 3 ? ['--witness', addresses.pop()!] : [];
    return ['--hosts', addresses.join(), ...witness];
  }
}
