import { setImmediate } from 'node:timers/promises';
import {
  createMetricsRegistry,
  errorText,
  exposeMetrics,
  inTurns,
  Lifecycle,
  nodeDisk,
  ObservabilityServer,
  systemClock,
  type Clock,
  type DiskUsage,
  type Logger,
} from '@raftmq/base';
import { parseDelayLevels } from '@raftmq/protocol';
import { GroupClock, type RoleStatus } from '@raftmq/raft';
import { Health, HEALTH_SERVICE, newSignpost, RpcServer } from '@raftmq/rpc';
import { adminMethods } from '../doors/admin/admin-service.js';
import { type AdminSource } from '../doors/admin/admin-source.js';
import { GroupAddresses } from '../cluster/nameservers/addresses.js';
import { brokerRegistration, TopicLists } from '../cluster/nameservers/broker-registration.js';
import { configuredPeers, joinHostPort, type Peer } from '../cluster/node-settings.js';
import { openEdge, type Edge } from './edge.js';
import { LiveSettings } from '../cluster/live-settings.js';
import { PEER_SERVICE } from '../cluster/peers/peer-calls.js';
import { ReplicaChanges } from '../doors/admin/replica-changes.js';
import { messagingServiceMethods } from '../doors/grpc/methods.js';
import { peerHandlers } from '../doors/grpc/peer-service.js';
import { MESSAGING_SERVICE } from '../doors/grpc/pipeline.js';
import { type EdgeServices } from '../doors/grpc/services.js';
import { MessagingService } from '../leader/messaging-service.js';
import { DiskWatermark } from './operations/disk-watermark.js';
import { v8Heap } from './operations/heap-keeper.js';
import { memoryLimit, MemoryWatermark } from './operations/memory-watermark.js';
import { brokerMetrics } from './metrics/metrics.js';
import { type MetricsSource } from './metrics/metrics-source.js';
import { operatorMethods } from './operator-methods.js';
import { Readiness, type UnreadyReason } from './operations/readiness.js';
import { ConsumerProgress, queueStats } from './metrics/replica-stats.js';
import { RetentionLoop } from './operations/retention-loop.js';
import { findWaiting } from './operations/waiting-messages.js';
import { MessageQueries } from '../leader/query/message-queries.js';
import { MessageTraces } from '../leader/query/message-trace.js';
import { RegistrationClient } from '../cluster/nameservers/registration-client.js';
import { type MetadataSync } from '../cluster/metadata/metadata-sync.js';
import { openMetadataSync } from './open-metadata-sync.js';
import { openReplica, type Replica } from './replica.js';
import { checkBrokerSettings, type BrokerSettings } from '../cluster/settings.js';
import { endTelemetry, pushGroupSettings } from '../doors/grpc/telemetry.js';
import { QueueOwners } from '../cluster/classic/queue-owners.js';
import { RemotingDoor } from '../doors/remoting/door.js';

export interface BrokerOptions {
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  /** Called once when the process has to stop: a disk failed, or an assertion. Nothing is acknowledged afterwards. */
  readonly onFatal: (error: unknown) => void;
  /** Nobody chose the metrics port: the next free one will do. */
  readonly anyMetricsPort?: boolean;
  /**
   * Called once when the replica has received the state of another one, since the log could not bring it up to date: stop it,
   * and start a new one with the same settings. Left out: it stays behind until somebody does.
   */
  readonly onInstalled?: () => void;
  /** Called once when the replica was removed from its group, or replaced. It has begun to stop by then. */
  readonly onDismissed?: () => void;
  readonly clock?: Clock;
  /** How full a disk is; the system's answer when left out. */
  readonly diskUsage?: (path: string) => Promise<DiskUsage>;
}

/** Part of the clean stop that open calls get to finish. */
const CLOSE_GRACE_MS = 1_000;
const SUCCESSOR_WAIT_MS = 250;
/** Of all connections: those from one address, which may be that of a load balancer, leave room for others. */
const ONE_ADDRESS_SHARE = 0.75;

/** One replica of a broker group, serving. The only place where its parts are put together. */
export class Broker {
  readonly #settings: BrokerSettings;
  readonly #live: LiveSettings;
  readonly #logger: Logger;
  /** This machine's: for calls and their deadlines. */
  readonly #clock: Clock;
  /** The group's: for everything that the log keeps, and when it is due. */
  readonly #groupClock: GroupClock;
  readonly #options: BrokerOptions;
  readonly #lifecycle: Lifecycle;
  readonly #peers: readonly Peer[];
  readonly #addresses: GroupAddresses;
  readonly #startedAtMs: number;
  #serves = false;
  #draining = false;
  #unready!: () => readonly UnreadyReason[];
  #stopping: Promise<void> | null = null;

  #replica!: Replica;
  #messaging!: MessagingService;
  #server!: RpcServer;
  #observability!: ObservabilityServer;
  #services!: Edge;
  #registration: RegistrationClient | null = null;
  #metadataSync: MetadataSync | null = null;

  private constructor(options: BrokerOptions) {
    const { settings, logger } = options;
    checkBrokerSettings(settings);
    this.#options = options;
    this.#live = new LiveSettings(settings, logger);
    this.#settings = this.#live.current;
    this.#logger = logger;
    this.#clock = options.clock ?? systemClock;
    this.#groupClock = new GroupClock(this.#clock, logger);
    this.#lifecycle = new Lifecycle(logger);
    this.#peers = configuredPeers(settings);
    this.#addresses = new GroupAddresses(
      settings,
      this.#peers,
      () => this.#server?.port ?? settings.grpcPort,
    );
    this.#startedAtMs = this.#clock.wallMs();
    this.#warnOfPorts();
  }

  /**
   * Opens everything in order and serves. It may be a follower, or have no leader yet, when this resolves.
   * @throws MqError CONFIG_INVALID, DATA_DIRECTORY_LOCKED, DATA_DIRECTORY_MISMATCH, LOG_CORRUPTED, …; what was opened is
   *   closed again then
   */
  static async start(options: BrokerOptions): Promise<Broker> {
    const broker = new Broker(options);
    try {
      await broker.#start();
    } catch (error) {
      await broker.#lifecycle.close(options.settings.shutdownTimeoutMs);
      throw error;
    }
    return broker;
  }

  get grpcPort(): number {
    return this.#server.port;
  }

  get metricsPort(): number {
    return this.#observability.port;
  }

  get role(): RoleStatus {
    return this.#messaging.role;
  }

  /** What `/readyz` says. */
  get isReady(): boolean {
    return this.#unready().length === 0;
  }

  #isUnready(why: UnreadyReason['reason']): boolean {
    return this.#unready().some(({ reason }) => reason === why);
  }

  /** What clients are told to connect to. */
  get grpcAddress(): string {
    const { host, port } = this.#addresses.own;
    return joinHostPort(host, port);
  }

  /**
   * Leaves cleanly: out of the routes, leadership handed over, open calls finished, state saved, files closed. Calling it
   * again gives the same promise.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Another port than in `peers` is right behind a port mapping, and a mistake everywhere else. */
  #warnOfPorts(): void {
    const { nodeId, grpcPort, raftPort } = this.#settings;
    const own = this.#peers.find((peer) => peer.nodeId === nodeId);
    if (own === undefined || (own.grpcPort === grpcPort && own.raftPort === raftPort)) return;
    this.#logger.warn(
      { grpcPort, raftPort, peersGrpcPort: own.grpcPort, peersRaftPort: own.raftPort },
      'this replica listens on other ports than peers says',
    );
  }

  async #start(): Promise<void> {
    const settings = this.#settings;
    const disk = new DiskWatermark({
      path: settings.dataDir,
      usage: this.#options.diskUsage ?? ((path) => nodeDisk.usage(path)),
      settings,
      intervalMs: settings.diskCheckIntervalMs,
      clock: this.#clock,
      logger: this.#logger,
    });
    this.#replica = await openReplica({
      settings,
      peers: this.#peers,
      addresses: this.#addresses,
      clock: this.#groupClock,
      logger: this.#logger,
      lifecycle: this.#lifecycle,
      onFatal: this.#options.onFatal,
      changed: () => {
        if (this.#serves) this.#services.leaderWatch.look();
        this.#registration?.changed();
        this.#registerOnce();
        this.#metadataSync?.changed();
      },
      dismissed: (reason) => {
        this.#logger.warn(
          { reason },
          'this replica ends for good; its data directory can be deleted',
        );
        this.stop().catch(this.#options.onFatal);
        this.#options.onDismissed?.();
      },
      installed: this.#options.onInstalled ?? ((): void => undefined),
    });
    this.#live.follow(this.#replica.state.tables.metadata);
    this.#messaging = this.#openMessaging();
    await disk.start();
    this.#lifecycle.opened('disk watermark', () => disk.close());
    const memory = new MemoryWatermark({
      limitBytes: memoryLimit(settings.memoryLimitBytes),
      residentBytes: () => process.memoryUsage.rss(),
      heap: v8Heap(),
      clock: this.#clock,
      logger: this.#logger,
    });
    memory.start();
    this.#lifecycle.opened('memory watermark', () => memory.close());
    const services = openEdge({
      settings,
      addresses: this.#addresses,
      messaging: this.#messaging,
      disk,
      memory,
      clock: this.#clock,
      logger: this.#logger,
      lifecycle: this.#lifecycle,
      draining: () => this.#draining,
    });
    this.#services = services;
    this.#messaging.transactions.connect(services.classic.producersWith(services.producers));
    const metadataSync = openMetadataSync({
      settings,
      addresses: this.#addresses,
      messaging: this.#messaging,
      tables: this.#replica.state.tables,
      edge: services,
      clock: this.#clock,
      logger: this.#logger,
      lifecycle: this.#lifecycle,
    });
    this.#metadataSync = metadataSync;
    this.#messaging.watchGroups((groups) => {
      pushGroupSettings(services.registry, groups);
      metadataSync.changed();
    });
    await this.#openServers(services, disk, memory);
    await this.#replica.driver.start();
    this.#startLoops();
    this.#serves = true;
    this.#registerOnce();
    metadataSync.start();
  }

  #openMessaging(): MessagingService {
    const { state, driver, queueIndex, log } = this.#replica;
    const messaging = new MessagingService({
      state,
      proposer: driver,
      confirmLeading: () => driver.readIndex(),
      queueIndex,
      log,
      clock: this.#groupClock,
      logger: this.#logger,
      settings: this.#settings,
      timerSettings: this.#settings,
      brokerGroup: this.#settings.group,
      storeHost: this.#addresses.storeHost,
    });
    this.#lifecycle.opened('messaging', () => messaging.stop());
    return messaging;
  }

  async #openServers(services: Edge, disk: DiskWatermark, memory: MemoryWatermark): Promise<void> {
    const settings = this.#settings;
    const { tlsCertFile, tlsKeyFile, dataDir } = settings;
    const progress = new ConsumerProgress(
      { ...this.#replica, queueIndex: this.#messaging.queues },
      services.subscriptions,
    );
    const admin = this.#adminSource(progress);
    const remoting = this.#remotingDoor(services, admin);
    const server = new RpcServer({
      host: settings.host,
      port: settings.grpcPort,
      tls:
        tlsCertFile === ''
          ? { selfSignedDirectory: `${dataDir}/tls` }
          : { certificateFile: tlsCertFile, keyFile: tlsKeyFile },
      directions: () => this.#directions(),
      remoting: remoting.handler,
      logger: this.#logger,
      limits: {
        receiveBytesMax: settings.receiveFrameBytesMax,
        connectionsMax: settings.connectionsMax,
        connectionsPerAddressMax: Math.ceil(settings.connectionsMax * ONE_ADDRESS_SHARE),
        partialBytesMax: memory.shareBytes,
        pendingBytesMax: memory.shareBytes,
      },
    });
    this.#server = server;
    for (const method of messagingServiceMethods(services)) server.register(method);
    for (const method of adminMethods(services, admin)) server.register(method);
    server.registerProto(PEER_SERVICE, { ...peerHandlers(services), ...remoting.peerHandlers() });
    const readiness = this.#readiness(disk);
    const ready = (): boolean => readiness.reasons().length === 0;
    this.#unready = () => readiness.reasons();
    const health = new Health({ ready, serviceName: MESSAGING_SERVICE, clock: this.#clock });
    server.registerProto(HEALTH_SERVICE, health.handlers);
    const registry = createMetricsRegistry();
    const metrics = this.#metrics(services, disk, memory, progress, ready);
    exposeMetrics(registry, [...brokerMetrics(metrics), ...server.remotingMetrics()]);
    const forOperators = operatorMethods({
      settings: this.#live,
      messaging: this.#messaging,
      services,
      metrics,
      readiness,
      replica: this.#replica,
      groupClock: this.#groupClock,
      unregistered: () => this.#registration?.unregistered ?? [],
    });
    for (const method of forOperators) server.register(method);
    this.#observability = new ObservabilityServer({
      host: settings.metricsHost === '' ? settings.host : settings.metricsHost,
      port: settings.metricsPort,
      orNext: this.#options.anyMetricsPort ?? false,
      registry,
      notReady: () => readiness.reasons().map(({ reason, detail }) => `${reason}: ${detail}`),
      stranger: newSignpost(() => this.#directions(), this.#logger),
      logger: this.#logger,
    });
    await server.start();
    this.#lifecycle.opened('gRPC server', () => server.close(CLOSE_GRACE_MS));
    const { remotingPort } = this.#addresses;
    if (remotingPort !== null) await server.listenAt(remotingPort);
    this.#lifecycle.opened('health checks', () => health.close());
    await this.#observability.start();
    this.#lifecycle.opened('metrics server', () => this.#observability.close());
  }

  #remotingDoor(edge: Edge, admin: AdminSource): RemotingDoor {
    return new RemotingDoor({
      ...edge,
      admin,
      startedAtMs: this.#startedAtMs,
      settings: this.#settings,
      messaging: this.#messaging,
      stored: this.#querySource().messages,
      owners: new QueueOwners(this.#clock, edge.peers),
      storeHost: this.#addresses.storeHost,
      delayLevelsMs: parseDelayLevels(this.#settings.messageDelayLevel),
      directions: () => this.#directions(),
    });
  }

  /** What somebody reads who looks for something at a port that does not have it. */
  #directions(): string {
    const nameservers = this.#settings.namesrvAddr.join(';');
    return [
      `You reached a RaftMQ broker. RocketMQ clients (version 5, gRPC) need the endpoints ${this.grpcAddress}.`,
      `Metrics and health checks are at its HTTP port ${this.metricsPort}.`,
      ...(nameservers === '' ? [] : [`NameServers are at ${nameservers}.`]),
    ].join(' ');
  }

  #readiness(disk: DiskWatermark): Readiness {
    const { driver } = this.#replica;
    return new Readiness({
      role: () => this.#messaging.role,
      recovery: () => driver.status().recovery,
      isVoter: () => this.#addresses.voters.includes(this.#settings.nodeId),
      missing: () => {
        const { peersConnected } = driver.status();
        const ids = this.#addresses.voters;
        return ids.filter((id) => id !== this.#settings.nodeId && !peersConnected.includes(id));
      },
      installedBytes: () => driver.status().installedBytes,
      installObstacle: () => driver.status().installObstacle,
      commitIndex: () => driver.status().commitIndex,
      appliedIndex: () => driver.status().appliedIndex,
      joinsAfter: () => this.#metadataSync!.waitsFor,
      diskRefusing: () => disk.refusing,
      draining: () => this.#draining,
      lagEntriesMax: this.#settings.readyLagEntriesMax,
    });
  }

  #metrics(
    services: EdgeServices,
    disk: DiskWatermark,
    memory: MemoryWatermark,
    progress: ConsumerProgress,
    ready: () => boolean,
  ): MetricsSource {
    const { driver, state, log, messageIndex } = this.#replica;
    return {
      cluster: this.#settings.cluster,
      group: this.#settings.group,
      nodeId: this.#settings.nodeId,
      edge: services.probe,
      hasTopic: (topic) => state.tables.topics.has(topic),
      rpc: this.#server.probe,
      door: () => this.#server.doorProbe,
      certificateExpiresAtMs: () => this.#server.certificateExpiresAtMs,
      clientConnections: this.#server.connectionProbe,
      connections: () => this.#server.connections,
      registry: services.registry,
      subscriptions: services.subscriptions,
      forwarder: services.forwarder,
      disk,
      memory,
      clock: this.#groupClock,
      raft: driver.probe,
      raftStatus: () => driver.status(),
      state: state.probe,
      messaging: this.#messaging.probe,
      waitingPolls: () => this.#messaging.waitingPolls,
      consumerLag: () => (this.#messaging.role.writable ? progress.lag() : Promise.resolve([])),
      transactions: this.#messaging.transactions,
      lite: () => state.tables.lite.stats(),
      timers: {
        probe: this.#messaging.timers.probe,
        pending: () => state.tables.timers.pending,
        loaded: () => this.#messaging.timers.loaded,
        loadedBytes: () => this.#messaging.timers.loadedBytes,
      },
      metadata: state.tables.metadata,
      metadataProbe: this.#metadataSync!.probe,
      rememberedSends: () => this.#messaging.rememberedSends,
      log,
      messageIndex,
      ready,
    };
  }

  #adminSource(progress: ConsumerProgress): AdminSource {
    const { driver, state } = this.#replica;
    const queueIndex = this.#messaging.queues;
    const { cluster, group, nodeId } = this.#settings;
    return {
      cluster,
      group,
      nodeId,
      voters: () => this.#addresses.voters,
      changes: new ReplicaChanges({
        settings: this.#settings,
        driver,
        transport: this.#replica.transport,
        removed: () => this.#replica.log.membership?.removed ?? [],
        addresses: this.#addresses,
        grpcPort: () => this.#server.port,
        peers: this.#services.peers,
        channel: this.#services.channel,
        clock: this.#groupClock,
      }),
      replicas: () =>
        this.#addresses.forClients().map(({ nodeId: id, host, port }) => ({
          nodeId: id,
          grpcAddress: joinHostPort(host, port),
          raftAddress: this.#addresses.raft(id),
        })),
      messaging: this.#messaging,
      raft: {
        status: () => driver.status(),
        get appliedIndex() {
          return state.appliedIndex;
        },
        digest: () => inTurns(state.digestSteps(), () => setImmediate()),
        transferLeadership: (target) => driver.transferLeadership(target),
      },
      queueStats: (topic) =>
        queueStats(state.tables, queueIndex, topic, this.#messaging.metadata.readQueues(topic)),
      deadLetterResend: this.#messaging.deadLetterResend,
      groupProgress: (name) => progress.of(name),
      queries: this.#querySource(),
      moves: this.#messaging.moves,
      needMoves: () => this.#metadataSync!.needMoves(),
      metadataExchange: this.#metadataSync!.exchange,
      copies: { state: this.#replica.stateSource, log: this.#replica.log },
    };
  }

  #querySource(): { messages: MessageQueries; traces: MessageTraces } {
    const { state, log, messageIndex } = this.#replica;
    const queueIndex = this.#messaging.queues;
    const { tables } = state;
    const source = { tables, queueIndex, log, messageIndex, settings: this.#settings };
    const messages = new MessageQueries(source);
    return { messages, traces: new MessageTraces(source, messages) };
  }

  #startLoops(): void {
    const { checkpoints, log, driver, stateSource, state, queueIndex } = this.#replica;
    checkpoints.start();
    const retention = new RetentionLoop({
      log,
      status: () => driver.status(),
      savedIndex: () => checkpoints.savedIndex,
      saveDurably: () => checkpoints.saveDurably(),
      keepForInstalls: () => stateSource.keepFromIndex,
      findWaiting: (endPosition, sinceMs) =>
        findWaiting(state.tables, queueIndex, endPosition, sinceMs),
      settings: this.#settings,
      // Retention may have been made longer while this replica was away.
      mayDelete: () => !this.#isUnready('catching-up') || this.#isUnready('disk-full'),
      clock: this.#groupClock,
      machineClock: this.#clock,
      logger: this.#logger,
      onFatal: this.#options.onFatal,
    });
    retention.start();
    this.#lifecycle.opened('retention', () => retention.close());
  }

  /** Clients are not sent to a replica that is still to join. */
  #registerOnce(): void {
    if (!this.#serves || this.#draining || this.#registration !== null) return;
    const { nodeId, join } = this.#settings;
    if (!this.#addresses.voters.includes(nodeId)) return;
    if (join && this.#replica.driver.status().recovery === 'lost-disk') return;
    const lists = new TopicLists(this.#replica.state);
    const registration = new RegistrationClient({
      addresses: this.#settings.namesrvAddr,
      registration: (knownVersion) =>
        brokerRegistration({
          knownVersion,
          settings: this.#settings,
          addresses: this.#addresses,
          messaging: this.#messaging,
          startedAtMs: this.#startedAtMs,
          metricsPort: this.metricsPort,
          lists,
        }),
      logger: this.#logger,
      clock: this.#clock,
    });
    registration.start();
    this.#registration = registration;
    this.#lifecycle.opened('registration', () => registration.close());
  }

  async #stop(): Promise<void> {
    this.#draining = true;
    this.#registration?.close();
    await this.#handOver();
    this.#services.forwarder.drain();
    this.#messaging.stop();
    endTelemetry(this.#services.registry);
    await this.#lifecycle.close(this.#settings.shutdownTimeoutMs);
  }

  /** Gives leadership to the best follower, for as long as the settings allow. */
  async #handOver(): Promise<void> {
    const { driver } = this.#replica;
    if (this.#addresses.voters.length <= 1 || driver.role.role !== 'leader') return;
    let cancel = (): void => undefined;
    const tooLate = new Promise<void>((resolve) => {
      cancel = this.#clock.setTimer(this.#settings.handoverTimeoutMs, resolve);
    });
    const done = driver.transferLeadership(null).then(
      () => this.#logger.info({}, 'leadership handed over'),
      (error: unknown) =>
        this.#logger.warn({ error: errorText(error) }, 'leadership could not be handed over'),
    );
    await Promise.race([done, tooLate]);
    cancel();
    // Calls that wait for the successor are passed on to it, not refused.
    if (driver.role.leaderId === null)
      await this.#services.leaderWatch.changed(this.#clock.monotonicMs() + SUCCESSOR_WAIT_MS);
  }
}
