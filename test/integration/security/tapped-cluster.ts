/*
 * A NameServer and three brokers as processes that a test restarts with other settings. Every
 * connection to a node passes through a relay that records the bytes in both directions.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { RAFTMQ } from '@raftmq/simulator';

const HOST = '127.0.0.1';
type Settings = Readonly<Record<string, unknown>>;

/** The settings that a rolling restart applies. */
export interface Step {
  readonly all?: Settings;
  readonly brokers?: Settings;
}

interface TappedNode {
  readonly name: string;
  readonly program: 'namesrv' | 'broker';
  readonly settings: Settings;
  readonly metricsPort: number;
  child: ChildProcess | null;
}

/** Starts with {@link TappedCluster.start}, and must be stopped. */
export class TappedCluster {
  /** The relayed addresses that clients use. */
  readonly endpoints: string[] = [];
  namesrv = '';
  /** Every port that a node listens on, except the metrics ports. */
  readonly ports: { readonly role: 'broker' | 'namesrv' | 'raft'; readonly address: string }[] = [];
  /** The bytes of each connection and direction. */
  readonly captured: Buffer[][] = [];
  readonly #directory: string;
  readonly #nodes: TappedNode[] = [];
  readonly #relays: Server[] = [];

  constructor(directory: string) {
    this.#directory = directory;
  }

  get metricsAddresses(): readonly string[] {
    return this.#nodes.map(({ metricsPort }) => `${HOST}:${metricsPort}`);
  }

  /** The command lines of the nodes. */
  get commandLines(): readonly string[] {
    return this.#nodes.map(({ child }) => child!.spawnargs.join(' '));
  }

  async start(): Promise<void> {
    mkdirSync(this.#directory, { recursive: true });
    const ports = new PortAllocator(loopbackPortIsFree, Math.random);
    const port = await ports.any();
    this.namesrv = await this.#relay(port);
    this.ports.push({ role: 'namesrv', address: `${HOST}:${port}` });
    this.#add('namesrv', 'namesrv', await ports.any(), { port });
    const peers: string[] = [];
    for (const nodeId of [0, 1, 2]) {
      const { grpc, raft, remoting, metrics } = await ports.brokerPorts(0);
      this.endpoints.push(await this.#relay(grpc));
      peers.push(`${nodeId}@${await this.#relay(raft)}@${this.endpoints[nodeId]}`);
      for (const one of [grpc, remoting, remoting - 2])
        this.ports.push({ role: 'broker', address: `${HOST}:${one}` });
      this.ports.push({ role: 'raft', address: `${HOST}:${raft}` });
      this.#add('broker', `broker-${nodeId}`, metrics, {
        ...{ nodeId, peers, grpcPort: grpc, raftPort: raft, remotingPort: remoting },
        namesrvAddr: [this.namesrv],
        dataDir: join(this.#directory, `broker-${nodeId}`),
        segmentSizeBytes: '16MiB',
      });
    }
    await Promise.all(this.#nodes.map((node) => this.#launch(node, {})));
  }

  /** Restarts one node at a time, and waits until it is ready. */
  async rollingRestart(step: Step): Promise<void> {
    for (const node of this.#nodes) {
      await end(node, 'SIGTERM');
      await this.#launch(node, step);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => end(node, 'SIGKILL')));
    for (const relay of this.#relays) relay.close();
  }

  #add(program: TappedNode['program'], name: string, metricsPort: number, own: Settings): void {
    const settings = { host: HOST, metricsPort, logLevel: 'debug', ...own };
    this.#nodes.push({ program, name, metricsPort, settings, child: null });
  }

  async #launch(node: TappedNode, { all, brokers }: Step): Promise<void> {
    const config = join(this.#directory, `${node.name}.json`);
    const added = { ...all, ...(node.program === 'broker' ? brokers : {}) };
    writeFileSync(config, JSON.stringify({ ...node.settings, ...added }));
    const logFile = join(this.#directory, `${node.name}.log`);
    const log = openSync(logFile, 'a');
    const child = spawn(process.execPath, [RAFTMQ, node.program, '--config', config], {
      stdio: ['ignore', log, log],
    });
    closeSync(log);
    node.child = child;
    await waitFor(async () => {
      if (child.exitCode !== null)
        throw new Error(`${node.name} exited: ${readFileSync(logFile, 'utf8').slice(-1_000)}`);
      const response = await fetch(`http://${HOST}:${node.metricsPort}/readyz`).catch(() => null);
      await response?.text();
      return response?.ok;
    }, `${node.name} is ready`);
  }

  /** @returns the address of the relay */
  async #relay(port: number): Promise<string> {
    const relay = createServer({ noDelay: true }, (client) => {
      const server = connect({ port, host: HOST, noDelay: true });
      for (const [from, to] of [
        [client, server],
        [server, client],
      ] as const) {
        const chunks: Buffer[] = [];
        this.captured.push(chunks);
        from.on('data', (chunk: Buffer) => chunks.push(chunk)).pipe(to);
        from.on('error', () => to.destroy());
      }
    });
    this.#relays.push(relay);
    await once(relay.listen(0, HOST), 'listening');
    return `${HOST}:${(relay.address() as AddressInfo).port}`;
  }
}

async function end({ child }: TappedNode, signal: NodeJS.Signals): Promise<void> {
  if (child === null || child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await once(child, 'exit');
}
