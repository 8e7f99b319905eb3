/* Three machines that run what `raftmq init` writes for them: a broker, a NameServer, and keepalived. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { AdminClient, type RaftGroupStatus } from '@raftmq/client';
import { RAFTMQ } from '../programs.js';
import { Machine, SCRATCH, until, type Process } from './machines.js';

export const FLOATING_ADDRESS = '10.0.0.200';

type Service = 'namesrv' | 'broker' | 'keepalived';

/** A machine with its services. */
export class Host {
  readonly machine: Machine;
  readonly running: Partial<Record<Service, Process>> = {};
  readonly #files: string;

  constructor(machine: Machine, directory: string) {
    this.machine = machine;
    this.#files = `${directory}/hosts/${machine.address}`;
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
      RAFTMQ,
      name,
      '--config',
      `${this.#files}/${name}.yaml`,
    ];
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
      (['broker', 'namesrv', 'keepalived'] as const).map((name) => this.stop(name)),
    );
  }
}

/** A cluster with TLS and access control. */
export class Installation {
  readonly hosts: readonly Host[];
  readonly admin: AdminClient;
  /** For `Flow`. */
  readonly clientVariables: NodeJS.ProcessEnv;

  /** @param flags for `raftmq init` */
  constructor(name: string, ...flags: string[]) {
    const machines = [0, 1, 2].map((id) => new Machine(`${name}-${id}`));
    const directory = `${SCRATCH}/${name}`;
    const hosts = machines.map(({ address }) => address);
    execFileSync(
      process.execPath,
      [RAFTMQ, 'init', '--hosts', hosts.join(), '--dir', directory, ...flags],
      {
        env: { ...process.env, XDG_CONFIG_HOME: SCRATCH },
      },
    );
    this.hosts = machines.map((machine) => new Host(machine, directory));
    const namesrv = hosts.map((host) => `${host}:9876`).join(';');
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

  /** Starts what does not run, and waits until `raftmq doctor` finds all replicas ready. */
  async boot(variables: NodeJS.ProcessEnv = {}): Promise<void> {
    for (const host of this.hosts) host.boot(variables);
    await until(async () => {
      const { nodes, findings } = await this.admin.cluster.diagnose();
      const isStarting = findings.some(
        ({ code, failing }) => failing || /catching-up|recovering|behind/.test(code),
      );
      return nodes.filter(({ up }) => up).length === 3 && !isStarting;
    }, 'the cluster serves requests');
  }

  /** The end of each running service's log. */
  logs(): string {
    return this.hosts
      .flatMap(({ machine, running }) =>
        Object.entries(running).map(([name, { lines }]) =>
          [`== ${machine.name} ${name}`, ...lines.slice(-25)].join('\n'),
        ),
      )
      .join('\n');
  }

  /** Makes the holder of the floating address the leader, if there is one. @returns the leader */
  leader(): Promise<Host> {
    return until(async () => {
      const [{ leader, replicas }] = (await this.admin.cluster.raftStatus({ digest: false })) as [
        RaftGroupStatus,
      ];
      const to = replicas.find(({ heldAddress }) => heldAddress !== undefined)?.id;
      if (to === undefined && this.hosts[0]!.running.keepalived !== undefined) return false;
      if ((to ?? leader) === leader) return this.hosts[leader] ?? false;
      await this.admin.brokerGroups.transferLeadership('broker-a', { to: to! });
      return false;
    }, 'the holder of the floating address leads');
  }
}
