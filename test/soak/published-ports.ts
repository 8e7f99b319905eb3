/*
 * Runs the brokers and NameServers of `deploy/compose.yaml` without Docker: each in a network
 * namespace, with the command, variables and published ports of that file. The brokers cannot reach
 * the addresses that they advertise, and the Docker host cannot reach a container, as with Docker
 * Desktop or NAT. A Java client of each protocol runs on the host and in a container, while the
 * leaders of both broker groups are killed.
 *
 *   npm run soak -- published-ports
 */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect, type Server } from 'node:net';
import { AdminClient } from '@raftmq/client';
import { javaSdk } from '../conformance/harness/java.js';
import { say } from '../say.js';
import { servicesWith } from './docker/compose-file.js';
import { Flow, flowClassPath } from './network/flow.js';
import { Machine, runOnSwitch, SCRATCH, until, type Process } from './network/machines.js';
import { RAFTMQ, verdict } from './programs.js';

const PASSWORD = 'a-dummy-password';
const GROUPS = ['broker-a', 'broker-b'];
const MESSAGES = 200;

/** Like Docker's proxy, connects a port of the host's loopback interface with a container. */
async function publish(host: Machine, mapping: string, container: Machine): Promise<void> {
  const [address, port, containerPort] = mapping.split(':');
  const listen = `const server = require('net').createServer();
    server.listen(${port}, '${address}', () => process.send('', server, () => setTimeout(process.exit, 1000)));`;
  const { child } = host.start([process.execPath, '-e', listen], {}, true);
  const [[, server]] = await Promise.all([once(child, 'message'), once(child, 'exit')]);
  (server as Server).on('connection', (outer) => {
    const inner = connect(Number(containerPort), container.address);
    for (const [from, to] of [
      [outer, inner],
      [inner, outer],
    ] as const)
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .pipe(to);
  });
}

async function startServices(host: Machine): Promise<Map<string, Process>> {
  mkdirSync('/run/raftmq');
  writeFileSync('/run/raftmq/cluster-secret', '0123456789abcdef'.repeat(4), { mode: 0o600 });
  writeFileSync('/run/raftmq/admin-password', PASSWORD, { mode: 0o600 });
  const services = Object.entries(servicesWith())
    .filter(([name]) => /^(namesrv|broker)-/.test(name))
    .map(([name, service]) => ({ ...service, container: new Machine(name) }));
  await Promise.all(services.map(({ ports, container }) => publish(host, ports![0]!, container)));
  return new Map(
    services.map(({ command, environment, container }) => [
      container.name,
      container.start([process.execPath, RAFTMQ, ...command.split(' ')], {
        ...environment,
        // Nine servers and four JVMs share this machine.
        RAFTMQ_ELECTION_TIMEOUT_MS: '5000',
        RAFTMQ_DATA_DIR: `${SCRATCH}/${container.name}`,
      }),
    ]),
  );
}

/** The clients and tools of one network. */
class Side {
  readonly #machine: Machine;
  readonly #endpoints: string;
  readonly #variables: NodeJS.ProcessEnv;
  #clients: { readonly grpc: Process; readonly remoting: Flow } | null = null;

  constructor(machine: Machine, endpoints: string, namesrv: string) {
    this.#machine = machine;
    this.#endpoints = endpoints;
    this.#variables = { NAMESRV_ADDR: namesrv, ACCESS_KEY: 'admin', SECRET_KEY: PASSWORD };
  }

  /** Checks that `doctor` finds all replicas, from the NameServers and from one broker. */
  async checkTools(): Promise<void> {
    const variables = { RAFTMQ_USER: 'admin', RAFTMQ_PASSWORD: PASSWORD };
    for (const flag of [
      `--namesrv=${this.#variables['NAMESRV_ADDR']}`,
      `--endpoints=${this.#endpoints}`,
    ]) {
      const { child, lines } = this.#machine.start(
        [process.execPath, RAFTMQ, 'doctor', '--json', flag],
        variables,
      );
      await once(child, 'close');
      const text = lines.join('\n');
      const isComplete = text.includes('"replicas":6') && !/-down|-unreachable/.test(text);
      verdict(isComplete, `${this.#machine.name}: doctor ${flag}${isComplete ? '' : `: ${text}`}`);
    }
  }

  /** Resolves when both clients send, and the gRPC client waits for the failover. */
  async start(admin: AdminClient): Promise<void> {
    const { name } = this.#machine;
    for (const topic of [name, `${name}-grpc`])
      await admin.topics.create({ name: topic, type: 'NORMAL', queues: 2, permission: 6 });
    const { command, args } = javaSdk.program('normal');
    const options = `--halt --endpoints ${this.#endpoints} --topic ${name}-grpc --group ${name}-grpc --timeout 180000`;
    const words = [
      command,
      ...args.filter((one) => one !== '--tls'),
      ...javaSdk.scenarioOptions!,
      ...options.split(' '),
    ];
    const grpc = this.#machine.start(words, this.#variables);
    this.#clients = { grpc, remoting: new Flow(this.#machine, this.#variables, [name]) };
    await until(() => grpc.lines.includes('{"mark":"middle"}'), `${name} sends over gRPC`);
    await this.#sendsToAll(0);
  }

  #sendsToAll(afterMs: number): Promise<unknown> {
    const { name } = this.#machine;
    const isUsed = (group: string): boolean =>
      this.#clients!.remoting.events('sent', name).some(
        ({ atMs, brokerGroup }) => atMs > afterMs && brokerGroup === group,
      );
    return until(() => GROUPS.every(isUsed), `${name} sends to both broker groups`);
  }

  async finish(failoverMs: number): Promise<void> {
    const { name } = this.#machine;
    const { grpc, remoting } = this.#clients!;
    grpc.child.stdin!.write('\n');
    await once(grpc.child, 'close');
    const result = grpc.lines.slice(-30).join('\n');
    verdict(
      [`"simple":${MESSAGES}`, `"push":${MESSAGES}`, '"wrong":[]'].every((part) =>
        result.includes(part),
      ),
      `${name}, gRPC: ${result}`,
    );
    await this.#sendsToAll(failoverMs);
    const endMs = Date.now();
    await until(() => remoting.missing(name, endMs).length === 0, `${name} receives everything`);
    say(
      `ok     ${name}, remoting: ${remoting.events('sent', name).length} acknowledged, none missing`,
    );
    remoting.stop();
  }
}

async function main(): Promise<void> {
  const host = new Machine('host', false);
  const services = await startServices(host);
  const credentials = { accessKey: 'admin', secretKey: PASSWORD };
  const admin = new AdminClient({ namesrv: 'namesrv-0:9876', credentials });
  await until(async () => {
    const { replicas, findings } = await admin.cluster.diagnose();
    return (
      replicas === 6 && !findings.some(({ failing, code }) => failing || code === 'replica-down')
    );
  }, 'the cluster serves requests');
  const sides = [
    new Side(host, '127.0.0.1:8081', '127.0.0.1:9876;127.0.0.1:9877'),
    new Side(new Machine('container'), 'broker-a-0:8081', 'namesrv-0:9876;namesrv-1:9876'),
  ];
  // The only endpoint of the gRPC clients is replica 0, which must survive.
  const electReplica1 = (group: string): Promise<unknown> =>
    until(
      () => admin.brokerGroups.transferLeadership(group, { to: 1 }).then(() => true),
      `replica 1 leads ${group}`,
    );
  for (const group of GROUPS) await electReplica1(group);
  for (const side of sides) await side.checkTools();
  await Promise.all(sides.map((side) => side.start(admin)));
  for (const group of GROUPS) {
    await electReplica1(group);
    services.get(`${group}-1`)!.child.kill('SIGKILL');
    say(`killed the leader of ${group}`);
  }
  const failoverMs = Date.now() + 1_000;
  await Promise.all(sides.map((side) => side.finish(failoverMs)));
}

runOnSwitch(() => {
  flowClassPath();
  javaSdk.program('normal');
}, main);
