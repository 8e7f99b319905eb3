import {
  createMetricsRegistry,
  debugInfo,
  exposeMetrics,
  Lifecycle,
  ObservabilityServer,
  Slicer,
  systemClock,
  PeriodicTask,
  type Clock,
  type Logger,
} from '@raftmq/base';
import {
  checkTlsSettings,
  Health,
  NodeTls,
  MethodMemory,
  newWrongPortResponder,
  SMALL_REQUEST_BYTES,
  type RpcStream,
} from '@raftmq/rpc';
import { Authorizer, checkNamesrvAccess, GuardedServer, type Policy } from '@raftmq/auth';
import { NAMESRV_SERVICE, type BrokerRegistration, type RegistrationAck } from '@raftmq/protocol';
import { AnnouncedQueues } from './announced-queues.js';
import { BrokerChecks } from './broker-checks.js';
import { refusingUnsignedChanges } from './change-policy.js';
import { ClientNetworks } from './client-networks.js';
import { KvConfig } from './kv-config.js';
import { namesrvMetrics, NamesrvProbe } from './probe.js';
import { RouteTable, type Network } from './route-table.js';
import { namesrvApi, namesrvMethods } from './service.js';
import { type NamesrvConfig } from './settings.js';
import { ShareReport } from './share-report.js';
import { remotingApi } from './remoting-api.js';

const MIB = 1024 * 1024;
/** The buffers for registrations, which only brokers can use. 50,000 topics take about 5 MiB. */
const REGISTRATION_BYTES_MAX = 64 * MIB;
/** The limits for all other requests. With the registrations, the buffers fit in 256 MiB. */
const CLIENT_LIMITS = {
  receiveBytesMax: MIB / 4,
  frameBytesMax: MIB / 4,
  uncountedBytesMax: SMALL_REQUEST_BYTES,
  callsPerConnectionMax: 1_024,
  // Above the limit on `Watch` calls of health checks.
  anonymousCallsMax: 12_288,
  partialBytesMax: 16 * MIB,
  partialBytesPerAddressMax: 12 * MIB,
  partialBytesPerConnectionMax: MIB,
  pendingBytesMax: 32 * MIB,
  pendingBytesPerConnectionMax: 16 * MIB,
};
/** The share of `maxConnections` that one address may use. */
const ONE_ADDRESS_SHARE = 0.75;
/** The number of broker addresses in the wrong-port hint. */
const BROKERS_NAMED_MAX = 5;

/** One NameServer: the route table, its gRPC and remoting port, and the metrics port. */
export class Namesrv {
  readonly probe = new NamesrvProbe();
  readonly #config: NamesrvConfig;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #lifecycle: Lifecycle;
  readonly #table: RouteTable;
  readonly #streams = new Set<RpcStream<BrokerRegistration, RegistrationAck>>();
  readonly #server: GuardedServer['rpc'];
  readonly #health: Health;
  readonly #observability: ObservabilityServer;
  #stopping = false;

  /**
   * @param anyMetricsPort the metrics port was not configured, so the next free port may be used
   * @param policy authorizes every call; see `AuthorizerOptions.policy`
   * @throws MqError CONFIG_INVALID
   */
  constructor(
    config: NamesrvConfig,
    logger: Logger,
    anyMetricsPort = false,
    clock: Clock = systemClock,
    policy?: Policy,
  ) {
    checkNamesrvAccess(config);
    // A copy, because `mqadmin updateNamesrvConfig` modifies it.
    this.#config = { ...config };
    this.#clock = clock;
    this.#logger = logger;
    this.#lifecycle = new Lifecycle(logger);
    this.#table = new RouteTable(this.#config);
    const kv = new KvConfig();
    const shares = new ShareReport(clock, kv.userShares);
    const checks = new BrokerChecks(clock, shares);
    const authorizer = new Authorizer({
      settings: config,
      policy: refusingUnsignedChanges(config, policy, checks),
      audit: { file: config.auditLogFile, node: { node: 'namesrv' } },
      clock,
      logger,
    });
    this.#lifecycle.opened('audit log', () => authorizer.audit.close());
    checkTlsSettings(config, true);
    const fallback = { selfSignedDirectory: null };
    const tls = new NodeTls({ settings: config, fallback, logger, clock });
    this.#lifecycle.opened('TLS files', () => tls.close());
    const networkAt = (localPort: number): Network =>
      localPort !== 0 && localPort === config.internalPort ? 'internal' : 'advertised';
    const clientNetworks = new ClientNetworks(clock);
    const announced = new AnnouncedQueues();
    const apis = new GuardedServer(authorizer, {
      host: config.host,
      port: config.port,
      tls,
      hint: () => this.#hint(),
      remoting: remotingApi({
        table: this.#table,
        clock,
        probe: this.probe,
        config: this.#config,
        kv,
        checks,
        authorizer,
        logger,
        networkAt,
        clientNetworks,
        announced,
        hint: () => this.#hint(),
      }),
      onShareReached: shares.refused,
      trustedProxies: config.trustedProxies,
      logger,
      limits: {
        ...CLIENT_LIMITS,
        maxConnections: config.maxConnections,
        connectionsPerAddressMax: Math.ceil(config.maxConnections * ONE_ADDRESS_SHARE),
      },
    });
    this.#server = apis.rpc;
    const { probe } = this;
    const registry = createMetricsRegistry();
    const memory = new MethodMemory(REGISTRATION_BYTES_MAX);
    const parts = {
      table: this.#table,
      clock,
      logger,
      probe,
      checks,
      shares,
      tls,
      memory,
      networkAt,
      clientNetworks,
      slicer: new Slicer(clock, 'clients'),
      streams: this.#streams,
      debugInfo: () => debugInfo(this.#config, registry),
    };
    apis.open(namesrvApi, namesrvMethods(parts));
    this.#health = new Health({
      ready: () => !this.#stopping,
      onShareReached: shares.refused,
      serviceName: NAMESRV_SERVICE,
      clock,
    });
    apis.openHealth(this.#health);
    exposeMetrics(registry, [
      ...namesrvMetrics(probe, this.#table, kv, this.#server, memory),
      ...announced.metrics(),
      ...shares.metrics(),
      ...checks.metrics(),
      ...tls.metrics(),
      ...authorizer.metrics(),
    ]);
    this.#observability = new ObservabilityServer({
      host: config.host,
      port: config.metricsPort,
      orNext: anyMetricsPort,
      registry,
      notReady: () => (this.#stopping ? ['the NameServer is stopping'] : []),
      tls: tls.port('metrics'),
      unknownPeer: newWrongPortResponder(() => this.#hint(), logger),
      logger,
    });
    exposeMetrics(registry, this.#observability.metrics());
  }

  /** Port of the gRPC service; only after `start`. */
  get port(): number {
    return this.#server.port;
  }

  /** Port of `/metrics` and the health checks; only after `start`. */
  get metricsPort(): number {
    return this.#observability.port;
  }

  /** @throws MqError CONFIG_INVALID if a port is in use; everything is closed again in that case */
  async start(): Promise<void> {
    const { stopTimeoutMs, internalPort } = this.#config;
    await this.#server.start();
    this.#lifecycle.opened('rpc server', () => this.#server.close(stopTimeoutMs));
    this.#lifecycle.opened('health checks', () => this.#health.close());
    this.#lifecycle.opened('registration streams', () => {
      for (const stream of this.#streams) stream.end();
    });
    try {
      if (internalPort !== 0) await this.#server.listenAt(internalPort);
      await this.#observability.start();
    } catch (error) {
      await this.stop();
      throw error;
    }
    this.#lifecycle.opened('metrics port', () => this.#observability.close());
    const scan = new PeriodicTask({
      clock: this.#clock,
      intervalMs: this.#config.scanIntervalMs,
      run: () => this.#expire(),
    });
    scan.start();
    this.#lifecycle.opened('expiry scan', () => scan.stop());
  }

  /** Ends the registration streams, lets queries finish, and closes the ports. */
  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#lifecycle.close(this.#config.stopTimeoutMs + 1_000);
  }

  /** The text for a client that connected to the wrong port. */
  #hint(): string {
    const addresses = this.#table
      .cluster(this.#clock.monotonicMs())
      .flatMap(({ replicas }) => replicas.map(({ grpcAddress }) => grpcAddress));
    // Replicas behind a load balancer have one address.
    const brokers = [...new Set(addresses)].slice(0, BROKERS_NAMED_MAX).join(';');
    return [
      'You reached a RaftMQ NameServer, which is for brokers, tools and remoting clients.',
      `RocketMQ clients (version 5, gRPC) need the endpoints ${brokers === '' ? 'of a broker, port 8081 by default; none is registered here now' : brokers}.`,
      `Remoting clients query routes on port ${this.port}.`,
      `Metrics and health checks are at its HTTP port ${this.metricsPort}.`,
    ].join(' ');
  }

  #expire(): void {
    const expired = this.#table.expire(this.#clock.monotonicMs(), this.#config.brokerExpiryMs);
    this.probe.expiredReplicas += expired;
    if (expired > 0) this.#logger.warn({ expired }, 'replica registrations expired');
  }
}
