/* Machines on one switch, emulated with network namespaces. Only keepalived needs root. */
import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { NAMESPACES } from '../../bench/peers/isolated.js';
import { toolEnv } from '../../tools.js';

/** A file system in memory, which disappears with the namespaces. */
export const SCRATCH = '/run/scratch';
const HOSTS_FILE = `${SCRATCH}/hosts`;
const POLL_MS = 500;
const WAIT_MS_MAX = 600_000;
const IS_ISOLATED = 'TEST_IS_ISOLATED';

const shell = (script: string): void =>
  void execFileSync('sh', ['-ec', script], { env: toolEnv() });

/** A process on a machine. */
export interface Process {
  readonly child: ChildProcess;
  /** Its standard output and standard error so far. */
  readonly lines: readonly string[];
}

/**
 * Restarts this program in its own namespaces, and runs `main` there, on the switch. No process
 * outlives it.
 * @param prepare work that needs the real network, such as a build
 */
export function runOnSwitch(prepare: () => void, main: () => Promise<void>): void {
  if (process.env[IS_ISOLATED] === undefined) {
    prepare();
    const env = toolEnv({ [IS_ISOLATED]: '1' });
    // In a user namespace, keepalived cannot run its checks, and takes them for passed.
    const namespaces = NAMESPACES.filter((one) => process.getuid!() !== 0 || !one.includes('user'));
    const args = ['--pdeathsig=KILL', 'unshare', ...namespaces, ...process.argv];
    const { status } = spawnSync('setpriv', args, { env, stdio: 'inherit' });
    process.exit(status ?? 1);
  }
  createSwitch();
  void main().then(() => process.exit());
}

/** Creates the switch and {@link SCRATCH}. The process must be in new {@link NAMESPACES}. */
export function createSwitch(): void {
  shell(`mount -t tmpfs none /run; mkdir ${SCRATCH}`);
  writeFileSync(HOSTS_FILE, '127.0.0.1 localhost\n');
  shell(`mount --bind ${HOSTS_FILE} /etc/hosts
    mount --bind /dev/null /etc/resolv.conf
    hostname localhost
    ip link set lo up
    ip link add name switch address 02:00:00:00:00:01 up type bridge
    ip address add 10.0.0.1/24 dev switch`);
}

/** Like `waitFor`, but polls rarely, waits for minutes, and takes a failed request for "not yet". */
export function until<T>(read: () => Promise<T | false> | T | false, what: string): Promise<T> {
  return waitFor(
    () =>
      pause(POLL_MS)
        .then(read)
        .catch(() => false as const),
    what,
    WAIT_MS_MAX,
  );
}

/** Makes a name resolve to an address on all machines. A name can have several. */
export function addHostName(name: string, address: string): void {
  appendFileSync(HOSTS_FILE, `${address} ${name}\n`);
}

/** A network namespace. Its name resolves to its address. */
export class Machine {
  static #lastNumber = 1;
  readonly name: string;
  readonly address: string;
  readonly #number = ++Machine.#lastNumber;
  #logFile: string | undefined;

  /** @param isConnected false = it has only a loopback interface */
  constructor(name: string, isConnected = true) {
    this.name = name;
    this.address = `10.0.0.${this.#number}`;
    shell(`ip netns add ${name}; ip -n ${name} link set lo up`);
    if (!isConnected) return;
    shell(`ip link add name port${this.#number} up master switch type veth peer name eth0 address ${this.#mac} netns ${name}
      ip -n ${name} address add ${this.address}/24 dev eth0
      ip -n ${name} link set eth0 up`);
    addHostName(name, this.address);
  }

  /** Appends the further output of its processes to a file. */
  logTo(file: string): void {
    this.#logFile = file;
  }

  get #mac(): string {
    return `02:00:00:00:01:${this.#number.toString(16).padStart(2, '0')}`;
  }

  /** Drops all its packets. As behind a router, `observer` gets no error from ARP either. */
  disappear(observer: Machine): void {
    shell(`ip -n ${observer.name} neighbor replace ${this.address} lladdr ${this.#mac} dev eth0 nud permanent
      ip link set port${this.#number} down`);
  }

  /** Ends {@link disappear}. As after a reboot, the machine no longer has `lostAddress`. */
  reappear(lostAddress: string): void {
    shell(
      `ip -n ${this.name} address flush to ${lostAddress}/32; ip link set port${this.#number} up`,
    );
  }

  /** Starts or stops dropping all packets between this machine and others. */
  isolate(isIsolated: boolean, others: readonly Machine[]): void {
    // Packets go to a MAC address that no machine has, so that their sender gets no error.
    const entry = (from: Machine, to: Machine): string =>
      `ip -n ${from.name} neighbor ${isIsolated ? 'replace' : 'delete'} ${to.address} dev eth0 lladdr 02:00:00:00:ff:ff nud permanent`;
    shell(others.flatMap((other) => [entry(this, other), entry(other, this)]).join('\n'));
  }

  /** Makes this machine send the packets for `address` to `holder`, as a gratuitous ARP does. */
  learnAddress(address: string, holder: Machine): void {
    shell(
      `ip -n ${this.name} neighbor replace ${address} dev eth0 lladdr ${holder.#mac} nud reachable`,
    );
  }

  /** @param hasIpc whether the command, which must be Node.js, can send messages */
  start(command: readonly string[], variables: NodeJS.ProcessEnv = {}, hasIpc = false): Process {
    const child = spawn('nsenter', [`--net=/run/netns/${this.name}`, ...command], {
      env: toolEnv(variables),
      // Linux shares the processors equally among process sessions (autogroups), instead of among
      // threads. Otherwise a JVM that starts on one machine would stall the brokers on the others.
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe', hasIpc ? 'ipc' : 'ignore'],
    });
    const lines: string[] = [];
    for (const input of [child.stdout!, child.stderr!])
      createInterface({ input }).on('line', (line) => {
        lines.push(line);
        if (this.#logFile !== undefined) appendFileSync(this.#logFile, `${line}\n`);
      });
    return { child, lines };
  }
}
