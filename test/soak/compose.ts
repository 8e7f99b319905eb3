/*
 * Runs `deploy/compose.yaml`. The official Node.js SDK sends from the host and from a container
 * while the leader of one broker group is killed, and then the leader of the other is disconnected
 * from the network. Then one broker group loses two of its three volumes, and is recovered as
 * `raftmq doctor` says. Afterwards each side receives what the other side sent.
 *
 *   npm run soak -- compose [--fault-seconds 10] [--image NAME] [--dashboard | --witness]
 *
 * Needs Linux, Docker with Compose, and the ports of that file. Without `--image`, it builds
 * `deploy/Dockerfile`. `--dashboard` also starts and checks Prometheus and Perses, whose images it
 * pulls; with `REWRITE=1`, it regenerates the Perses dashboard. `--witness` adds
 * `deploy/compose.witness.yaml`. Exits with code 0 only if no acknowledged message is missing.
 *
 * The containers need a third of a core to start within the `start_period` of their health checks.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import { buildImage, composeUp, containerOf, docker, NETWORK } from './docker/containers.js';
import { checkDashboard } from './docker/dashboard.js';
import { checkImage } from './docker/image.js';
import { compareReplicas, output, secondsSince, verdict } from './programs.js';
import { say } from '../say.js';

const ENDPOINTS = [8081, 8082, 8083, 8084, 8085, 8086].map((port) => `127.0.0.1:${port}`);

const { values } = parseArgs({
  options: {
    'fault-seconds': { type: 'string', default: '10' },
    image: { type: 'string' },
    dashboard: { type: 'boolean', default: false },
    witness: { type: 'boolean', default: false },
  },
});

/** A place where the SDK runs. It sends to the topic of the same name. */
class Side {
  readonly name: string;
  readonly acknowledged: string[] = [];
  readonly #node: readonly [string, ...string[]];
  readonly #endpoint: string;

  constructor(name: string, node: readonly [string, ...string[]], endpoint: string) {
    this.name = name;
    this.#node = node;
    this.#endpoint = endpoint;
  }

  /** Returns a function that stops the sender. */
  send(): () => Promise<unknown> {
    const [command, ...args] = this.#program('send.cjs', this.name);
    const child = spawn(command, [...args, '--senders', '4'], {
      cwd: CHECKOUT,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const ended = once(child, 'close');
    createInterface(child.stdout).on('line', (line) => this.acknowledged.push(line));
    return () => {
      child.stdin.end();
      return ended;
    };
  }

  async goesOn(): Promise<void> {
    const enough = this.acknowledged.length + 200;
    await waitFor(() => this.acknowledged.length >= enough, `the ${this.name} sends`);
  }

  async receiveFrom({ name, acknowledged }: Side): Promise<void> {
    const received = new Set((await output(...this.#program('drain.cjs', name))).split('\n'));
    const missing = acknowledged.filter((body) => !received.has(body)).length;
    verdict(
      missing === 0,
      `${name} to ${this.name}: ${acknowledged.length} acknowledged, ${missing} missing`,
    );
  }

  #program(file: string, topic: string): readonly [string, ...string[]] {
    return [
      ...this.#node,
      `test/conformance/node-sdk/${file}`,
      '--endpoints',
      this.#endpoint,
      '--topic',
      topic,
    ];
  }
}

/** Waits until a service other than `former` leads the group, and returns that service. */
function leaderOf(admin: AdminClient, group: string, former = ''): Promise<string> {
  return waitFor(async () => {
    const status = (await admin.cluster.raftStatus().catch(() => [])).find(
      (one) => one.group === group,
    );
    const leaders = status?.replicas.filter(({ up, role }) => up && role === 'leader');
    return leaders?.map(({ id }) => `${group}-${id}`).find((service) => service !== former);
  }, `${group} has a leader`);
}

/** Waits until `doctor` advises a recovery, and runs the command that it prints. */
async function recoverAsAdvised(service: string): Promise<void> {
  const run = (script: string): Promise<string> =>
    docker('exec', containerOf(service), 'bash', '-c', script);
  const [report, command] = await waitFor(async () => {
    const printed = await run('raftmq doctor 2>&1 || true');
    const advised = /To do: run "(raftmq raft recover .*?)"/i.exec(printed)?.[1];
    return advised !== undefined && [printed, advised];
  }, 'doctor advises a recovery');
  say(report);
  say(await run(`${command} --yes`));
}

async function main(): Promise<void> {
  const image = values.image ?? (await buildImage());
  say(
    `the image has ${(Number(await docker('image', 'inspect', '--format', '{{.Size}}', image)) / 1e6).toFixed(0)} MB`,
  );
  await checkImage(image);
  const startMs = performance.now();
  const brokers = ['a', 'b'].flatMap((group) => [0, 1, 2].map((id) => `broker-${group}-${id}`));
  const overrides = values.witness ? ['deploy/compose.witness.yaml'] : [];
  const loseVolumes = await composeUp(
    image,
    values.dashboard ? [] : [...brokers, 'console'],
    ...overrides,
  );
  say(`all containers are healthy after ${secondsSince(startMs).toFixed(1)} s`);
  await docker('exec', containerOf('broker-a-0'), 'raftmq', 'quickstart');

  const run = [
    'run',
    '--rm',
    '-i',
    '--network',
    NETWORK,
    '-v',
    `${CHECKOUT}:/checkout:ro`,
    '-w',
    '/checkout',
  ];
  const host = new Side('host', [process.execPath], ENDPOINTS[0]!);
  const container = new Side(
    'container',
    ['docker', ...run, '--entrypoint', 'node', image],
    'broker-a-0:8081',
  );
  const admin = new AdminClient({ endpoints: ENDPOINTS.join(';') });
  for (const { name } of [host, container])
    await docker('exec', containerOf('broker-a-0'), 'raftmq', 'topic', 'create', name);
  const stops = [host.send(), container.send()];
  const bothGoOn = (): Promise<unknown> => Promise.all([host.goesOn(), container.goesOn()]);
  const without = async (
    group: string,
    what: string,
    away: string[],
    back: (service: string) => string[],
  ): Promise<void> => {
    const leader = await leaderOf(admin, group);
    await docker(...away, containerOf(leader));
    const faultMs = performance.now();
    const [next] = await Promise.all([
      leaderOf(admin, group, leader),
      bothGoOn(),
      pause(Number(values['fault-seconds']) * 1_000),
    ]);
    say(
      `${leader} was ${what} for ${secondsSince(faultMs).toFixed(0)} s: ${next} leads, both sides went on sending`,
    );
    await docker(...back(leader), containerOf(leader));
    await bothGoOn();
  };
  await bothGoOn();
  await without('broker-a', 'killed', ['kill'], () => ['start']);
  await without('broker-b', 'cut off', ['network', 'disconnect', NETWORK], (name) => [
    'network',
    'connect',
    '--alias',
    name,
    NETWORK,
  ]);
  await Promise.all(stops.map((stop) => stop()));
  admin.close();

  await compareReplicas(ENDPOINTS.join(';'));
  await loseVolumes(['broker-a-1', 'broker-a-2']);
  await recoverAsAdvised('broker-a-0');
  await compareReplicas(ENDPOINTS.join(';'));
  await Promise.all([host.receiveFrom(container), container.receiveFrom(host)]);
  if (values.dashboard) await checkDashboard();
}

void main();
