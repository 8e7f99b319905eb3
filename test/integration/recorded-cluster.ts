import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { once } from 'node:events';
import { loadConfig, silentLogger } from '@raftmq/base';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { loopbackPortIsFree, PortAllocator, type BrokerPorts } from '@raftmq/cli';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { startBroker } from './local-group.js';

type Flags = Readonly<Record<string, string>>;

const HOST = '127.0.0.1';

/**
 * A NameServer and three replicas in this process, with a CA. Every port that nodes and clients
 * connect to is a relay that records the traffic.
 */
export class RecordedCluster {
  static readonly ids = [0, 1, 2];
  readonly directory = mkdtempSync(join(tmpdir(), 'raftmq-tls-'));
  readonly ca = new TestCa(this.directory);
  readonly secretFile = join(this.directory, 'secret');
  readonly brokers: Broker[] = [];
  /** The ports behind the relays. The NameServer has the last entry. */
  readonly ports: BrokerPorts[] = [];
  namesrv: Namesrv | null = null;
  namesrvAddr = '';
  endpoints: string[] = [];
  #peers = '';
  /** The bytes of each direction of each connection since the last `takeTraffic`. */
  readonly #streams: { readonly link: string; readonly chunks: Buffer[] }[] = [];
  readonly #relays: Server[] = [];

  async start(flags: Flags): Promise<void> {
    writeFileSync(this.secretFile, 'a'.repeat(32));
    const allocator = new PortAllocator(loopbackPortIsFree, Math.random);
    while (this.ports.length < 4) this.ports.push(await allocator.brokerPorts(0));
    const peers: string[] = [];
    for (const id of RecordedCluster.ids) {
      const { grpc, raft } = this.ports[id]!;
      this.endpoints.push(await this.#relay('broker', grpc));
      peers.push(`${id}@${await this.#relay('raft', raft)}@${this.endpoints[id]!}`);
    }
    this.#peers = peers.join(';');
    this.namesrvAddr = await this.#relay('namesrv', this.ports[3]!.grpc);
    await this.restartNamesrv(flags);
    await Promise.all(RecordedCluster.ids.map((id) => this.restart(id, flags)));
  }

  async restartNamesrv(more: Flags): Promise<void> {
    await this.namesrv?.stop();
    const { grpc, metrics } = this.ports[3]!;
    const ports = { port: String(grpc), metricsPort: String(metrics) };
    const flags = { host: HOST, clusterSecretFile: this.secretFile, ...ports, ...more };
    this.namesrv = new Namesrv(loadConfig(namesrvSettings, { flags }), silentLogger);
    await this.namesrv.start();
  }

  /** Like {@link replace}, and waits until the replica is ready. */
  async restart(id: number, flags: Flags): Promise<void> {
    const broker = await this.replace(id, flags);
    await waitFor(() => broker.isReady, `replica ${id} is ready`);
  }

  /** Stops a replica if it runs, and starts it with these settings. */
  async replace(id: number, flags: Flags): Promise<Broker> {
    const { grpc, raft, metrics } = this.ports[id]!;
    await this.brokers[id]?.stop();
    const broker = await startBroker({
      ...flags,
      clusterSecretFile: this.secretFile,
      namesrvAddr: this.namesrvAddr,
      peers: this.#peers,
      nodeId: String(id),
      grpcPort: String(grpc),
      raftPort: String(raft),
      metricsPort: String(metrics),
      dataDir: join(this.directory, String(id)),
    });
    this.brokers[id] = broker;
    return broker;
  }

  /** Returns and forgets the recorded bytes, by kind of port. */
  takeTraffic(): Record<string, string> {
    const traffic: Record<string, string> = {};
    for (const { link, chunks } of this.#streams)
      traffic[link] = (traffic[link] ?? '') + Buffer.concat(chunks.splice(0)).toString('latin1');
    return traffic;
  }

  async close(): Promise<void> {
    await Promise.all(this.brokers.map((broker) => broker.stop()));
    await this.namesrv?.stop();
    for (const relay of this.#relays) relay.close();
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #relay(link: string, port: number): Promise<string> {
    const forward = (from: Socket, to: Socket): void => {
      const chunks: Buffer[] = [];
      this.#streams.push({ link, chunks });
      from.on('data', (bytes: Buffer) => chunks.push(bytes)).pipe(to);
      from.on('error', () => to.destroy());
    };
    const relay = createServer({ noDelay: true }, (client) => {
      const server = connect({ host: HOST, port, noDelay: true });
      forward(client, server);
      forward(server, client);
    });
    this.#relays.push(relay);
    await once(relay.listen(0, HOST), 'listening');
    return `${HOST}:${(relay.address() as AddressInfo).port}`;
  }
}
