import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadConfig, silentLogger, systemClock, type DiskUsage } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Broker, brokerSettings } from '@raftmq/broker';
import { loopbackPortIsFree, PortAllocator, type BrokerPorts } from '@raftmq/cli';

type Flags = Readonly<Record<string, string>>;

const HOST = '127.0.0.1';

/** Simulated disks by data directory: their size, and the bytes that other programs use. */
export const simulatedDisks = new Map<string, { totalBytes: number; otherBytes?: number }>();

function simulatedUsage(dataDir: string): Promise<DiskUsage> {
  const { totalBytes, otherBytes = 0 } = simulatedDisks.get(dataDir)!;
  const log = join(dataDir, 'commitlog');
  const usedBytes = readdirSync(log)
    .map((name) => statSync(join(log, name), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((total, sizeBytes) => total + sizeBytes, otherBytes);
  return Promise.resolve({ usedBytes, totalBytes, freeBytes: totalBytes - usedBytes });
}

/** A broker in this process, on any ports; what would end a process of its own fails the test, by default. */
export function startBroker(
  flags: Flags,
  clock = systemClock,
  onFatal = (error: unknown): void => {
    throw error;
  },
): Promise<Broker> {
  const common = { host: HOST, grpcPort: '0', metricsPort: '0', segmentSizeBytes: '16MiB' };
  return Broker.start({
    settings: loadConfig(brokerSettings, { flags: { ...common, ...flags } }),
    logger: silentLogger,
    clock,
    onFatal,
    ...(simulatedDisks.has(flags['dataDir'] ?? '') && { diskUsage: simulatedUsage }),
  });
}

/** A broker group of three replicas in this process. */
export class LocalGroup {
  static readonly ids = [0, 1, 2] as const;
  readonly #directory = mkdtempSync(join(tmpdir(), 'raftmq-group-'));
  readonly #ports: readonly BrokerPorts[];
  readonly #flags: Flags;
  readonly #brokers = new Map<number, Broker>();

  private constructor(ports: readonly BrokerPorts[], flags: Flags) {
    this.#ports = ports;
    this.#flags = flags;
  }

  /**
   * Starts all replicas.
   * @param prepare gets their data directories before that
   */
  static async start(
    flags: Flags = {},
    prepare: (directories: readonly string[]) => Promise<void> = () => Promise.resolve(),
  ): Promise<LocalGroup> {
    // The replicas have to know each other's ports, and keep their own over a restart.
    const allocator = new PortAllocator(loopbackPortIsFree, Math.random);
    const ports: BrokerPorts[] = [];
    for (const _ of LocalGroup.ids) ports.push(await allocator.brokerPorts(0));
    const group = new LocalGroup(ports, flags);
    await prepare(LocalGroup.ids.map((id) => group.directoryOf(id)));
    await Promise.all(LocalGroup.ids.map((id) => group.start(id)));
    return group;
  }

  /** The address of a replica, for clients. */
  endpointOf(id: number): string {
    return `${HOST}:${this.#ports[id]!.grpc}`;
  }

  get endpoints(): string {
    return LocalGroup.ids.map((id) => this.endpointOf(id)).join(';');
  }

  /** One that runs. */
  broker(id: number): Broker {
    return this.#brokers.get(id)!;
  }

  directoryOf(id: number): string {
    return join(this.#directory, String(id));
  }

  /** The replica that takes writes; waits while there is none. */
  leader(): Promise<number> {
    return waitFor(() => {
      const found = [...this.#brokers].find(([, { role }]) => role.writable);
      return found?.[0];
    }, 'a replica takes writes');
  }

  /** One that runs and does not lead. */
  async follower(): Promise<number> {
    const leader = await this.leader();
    return [...this.#brokers.keys()].find((id) => id !== leader)!;
  }

  /** @param more settings of this start alone */
  async start(id: number, more: Flags = {}): Promise<void> {
    const { grpc, raft, metrics } = this.#ports[id]!;
    const peers = this.#ports.map((port, i) => `${i}@${HOST}:${port.raft}@${this.endpointOf(i)}`);
    const broker = await startBroker({
      ...this.#flags,
      ...more,
      peers: peers.join(';'),
      nodeId: String(id),
      grpcPort: String(grpc),
      raftPort: String(raft),
      metricsPort: String(metrics),
      dataDir: this.directoryOf(id),
    });
    this.#brokers.set(id, broker);
  }

  /** A clean stop. */
  async stop(id: number): Promise<void> {
    const broker = this.#brokers.get(id);
    this.#brokers.delete(id);
    await broker?.stop();
  }

  /** Stops the replicas that run, and removes their data. */
  async close(): Promise<void> {
    await Promise.all(LocalGroup.ids.map((id) => this.stop(id)));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
