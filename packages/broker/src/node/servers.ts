import {
  createMetricsRegistry,
  debugInfo,
  errorText,
  exposeMetrics,
  formatHostPort,
  MqError,
  nodeDisk,
  ObservabilityServer,
  pagePoolMetrics,
  type DebugInfo,
  type ProbedMetric,
  shareMetrics,
  type UserShares,
  schedulerMetrics,
  tryParseHostPort,
  type WallMs,
} from '@raftmq/base';
import { GuardedServer, type Authorizer } from '@raftmq/auth';
import { adviceOf, parseDelayLevels, type HealthFinding } from '@raftmq/protocol';
import { supersededDirectories } from '@raftmq/broker-store';
import { isPairRole, raftMetrics } from '@raftmq/raft';
import {
  Health,
  newWrongPortResponder,
  type NodeTls,
  type peerProto,
  type RawMethod,
} from '@raftmq/rpc';
import {
  adminMethods,
  adminApi,
  onlyAtAdminPort,
  syncMetadataMethod,
} from '../api/admin/admin-service.js';
import { type LiveSettings } from '../config/live-settings.js';
import { BUNDLE_PATH } from '../cluster/forwarding/bundle.js';
import { PEER_SERVICE } from '../cluster/peers/peer-calls.js';
import { type FailoverCheck } from '../cluster/replicas/failover-check.js';
import { type MemberReports } from '../cluster/replicas/member-reports.js';
import { type GroupRecovery } from '../cluster/replicas/group-recovery.js';
import { type NameGuard } from '../cluster/replicas/name-guard.js';
import { type PairChanges } from '../cluster/replicas/pair-changes.js';
import { WitnessWatch } from '../cluster/replicas/witness-watch.js';
import { ReplicaChanges } from '../cluster/replicas/replica-changes.js';
import { messagingServiceMethods } from '../api/grpc/methods.js';
import { messagingApi } from '../api/grpc/permissions.js';
import { settingsRefused } from '../api/grpc/telemetry.js';
import { formatHandlers } from '../cluster/peers/replica-formats.js';
import { peerHandlers } from '../api/grpc/peer-service.js';
import { MESSAGING_SERVICE } from '../api/grpc/pipeline.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { type ClientDrain } from '../maintenance/stopping/client-drain.js';
import { type DiskWatermark } from '../maintenance/health/disk-watermark.js';
import { archiveHandlers } from '../archive/peer-calls.js';
import { type ArchiveLoops } from './open-archive.js';
import { type Scrub } from '../maintenance/damage/scrub.js';
import { type MemoryWatermark } from '../maintenance/health/memory-watermark.js';
import { Summaries } from '../api/admin/summaries/summaries.js';
import {
  refusalFindings,
  shareFindings,
  tlsFindings,
  wrongPortFindings,
  userFindings,
} from '../maintenance/health/access-findings.js';
import { HANGING_MS } from '../maintenance/health/disk-findings.js';
import { findings, type Vitals } from '../maintenance/health/findings.js';
import { LossAcceptance } from '../maintenance/damage/loss-acceptance.js';
import { migrationFindings, migrationMetrics } from '../maintenance/health/migration-findings.js';
import { nodeFacts } from '../maintenance/health/node-facts.js';
import { publicText, Readiness } from '../maintenance/health/readiness.js';
import { type Retention } from './open-retention.js';
import { ConsumerProgress } from '../api/common/consumer-progress.js';
import { MessageQueries } from '../leader/query/message-queries.js';
import { MessageTraces } from '../leader/query/message-trace.js';
import { type MetadataSync } from '../cluster/metadata/metadata-sync.js';
import { type StopCheck } from '../maintenance/stopping/stop-check.js';
import { openStopCheck, quorumEndpoints } from './quorum-endpoints.js';
import { type Replica } from './replica.js';
import { OrderlyLocks } from '../cluster/peers/orderly-locks.js';
import { RemotingApi } from '../api/remoting/remoting-api.js';
import { apiMetrics } from '../api/common/api-metrics.js';
import { balancerMetrics, type LeaderBalancer } from '../cluster/nameservers/leader-balancer.js';
import { stateMetrics } from '../state/probe.js';
import { messagingMetrics, outcomeMetrics } from '../leader/metrics.js';
import { timerMetrics } from '../leader/timers/probe.js';
import { transactionMetrics } from '../leader/transactions/probe.js';
import { type AdminServices } from '../api/admin/operation.js';
import { TrafficHistory } from '../api/admin/summaries/traffic-history.js';
import { BackupReader } from '../api/admin/backup-reader.js';
import { QuotaChanges } from '../api/quota/quota-changes.js';
import { type ApiServices, type Users } from '../api/common/services.js';
import { DeadLetterCounts } from '../leader/dead-letters/counts.js';
import { DelayedMessages } from '../leader/query/delayed-messages.js';
import { peerMethods } from '../cluster/peers/long-messages.js';
import { ConnectionShares } from '../api/quota/connection-shares.js';
import { rocketMqMetrics } from '../api/admin/rocketmq-metrics.js';
import { type NodeContext } from './context.js';
import { Isolation } from '../cluster/peers/isolation.js';
import { probePort } from '../cluster/peers/probe-port.js';
import { FloatingAddress } from '../cluster/floating-address/floating-address.js';
import { LeaderLink } from '../cluster/floating-address/leader-link.js';
import { OwnSettings } from '../cluster/nameservers/own-settings.js';
import { drainFindings, drainNotices } from '../api/common/drain.js';
import { type RegistrationClient } from '../cluster/nameservers/registration-client.js';
import { withTopicRemedies } from '../api/common/refusal-remedies.js';
import { workClassOf } from './work-classes.js';

/** How long open calls may take to finish at shutdown. */
const CLOSE_GRACE_MS = 1_000;
/** Of all connections. Each call can hold 64 KiB of its request. */
const UNAUTHENTICATED_CALLS_MAX = 1_024;
/** The share of `maxConnections` that one address, such as a load balancer, may use. */
const ONE_ADDRESS_SHARE = 0.75;
const MINUTE_MS = 60_000;

/** What a broker has opened before it listens. */
interface ServedParts extends NodeContext {
  readonly live: LiveSettings;
  readonly tls: NodeTls;
  readonly authorizer: Authorizer;
  readonly startedAtMs: WallMs;
  readonly replica: Replica;
  readonly messaging: MessagingService;
  readonly services: ApiServices;
  readonly metadataSync: MetadataSync;
  readonly users: Users;
  readonly nameGuard: NameGuard;
  readonly pairChanges: PairChanges;
  readonly reports: MemberReports;
  readonly recovery: GroupRecovery;
  readonly failover: FailoverCheck;
  /** See `PairSupervisor.obstacle`. */
  readonly pairObstacle: () => string | null;
  /** See `WitnessWatchOptions`. */
  readonly witnessMachine: () => string;
  readonly disk: DiskWatermark;
  readonly archive: ArchiveLoops;
  readonly retention: Retention;
  readonly memory: MemoryWatermark;
  readonly scrub: Scrub;
  readonly drain: ClientDrain;
  readonly anyMetricsPort: boolean;
  readonly draining: () => boolean;
  /** null while this replica is not in the routes. */
  readonly registration: () => RegistrationClient | null;
  readonly balancer: LeaderBalancer | null;
}

/** The listeners of a broker: the gRPC, remoting and admin APIs, metrics and health checks. */
export class Servers {
  readonly readiness: Readiness;
  readonly stopCheck: StopCheck;
  readonly floating: FloatingAddress;
  readonly #replicaChanges: ReplicaChanges;
  readonly #witness: WitnessWatch;
  readonly #isolation: Isolation;
  readonly #orderlyLocks: OrderlyLocks;
  readonly #ownSettings: OwnSettings;
  readonly #parts: ServedParts;
  #server!: GuardedServer['rpc'];
  #stored!: MessageQueries;
  readonly #connections = new ConnectionShares(() => this.#server.maxConnections);
  #observability!: ObservabilityServer;

  constructor(parts: ServedParts) {
    this.#parts = parts;
    this.#orderlyLocks = new OrderlyLocks({ ...parts, peers: parts.services.peers });
    this.#ownSettings = new OwnSettings({ ...parts.services, ...parts });
    const removed = (): readonly number[] => parts.replica.log.membership?.removed ?? [];
    this.#replicaChanges = new ReplicaChanges({
      ...parts.services,
      ...parts.replica,
      copies: parts.archive.sync.copies,
      formatVersion: () => parts.messaging.format.version,
      removed,
      addresses: parts.addresses,
      clock: parts.groupClock,
    });
    this.#witness = new WitnessWatch({
      ...parts,
      status: () => parts.replica.driver.status(),
      lacksReplicas: () => parts.replica.driver.lacksReplicas,
      removed,
      add: (replica) =>
        this.#replicaChanges.advance({ kind: 'add', replica, allowMessageLoss: false }),
    });
    this.#isolation = new Isolation({
      ...parts,
      witness: () => {
        const witness = parts.replica.log.membership?.witness;
        if (witness?.voter !== true) return null;
        return tryParseHostPort(parts.replica.transport.addressOf(witness.id) ?? '');
      },
      hasLeader: () => parts.messaging.role.leaderId !== null,
      probePort,
      clients: {
        turnAway: () => this.#server.turnAway(MESSAGING_SERVICE),
        admitAll: () => this.#server.admitAll(),
      },
    });
    this.floating = new FloatingAddress({
      ...parts,
      peers: parts.services.peers,
      resets: () => this.#server.resets,
      probePort,
      isIsolated: () => this.#isolation.isIsolated,
      leaderLink: new LeaderLink({
        status: () => parts.replica.driver.status(),
        connectedIds: () => parts.replica.transport.connectedIds,
        reportOf: (nodeId) => parts.reports.ask(nodeId, false),
        clock: parts.clock,
      }),
      onRouteChanged: () => parts.registration()?.changed(),
    });
    this.readiness = this.#readiness();
    this.stopCheck = openStopCheck(parts);
  }

  get grpcPort(): number {
    return this.#server?.port ?? this.#parts.settings.grpcPort;
  }

  get metricsPort(): number {
    return this.#observability.port;
  }

  /** Begins to listen; the lifecycle closes what was opened. */
  async open(): Promise<void> {
    const { settings, authorizer, services, memory, tls, clock, logger } = this.#parts;
    const registry = createMetricsRegistry();
    const admin = this.#adminServices(() => debugInfo(settings, registry));
    const remoting = this.#remotingApi(admin);
    const apis = new GuardedServer(authorizer, {
      host: settings.host,
      port: settings.grpcPort,
      tls,
      hint: () => this.#hint(),
      remoting: (request, connection, caller, signal) => {
        this.#parts.drain.noteRequest(request.code, connection.signal);
        return remoting.handler(request, connection, caller, signal);
      },
      calls: { calls: services.calls, acks: services.acks },
      trustedProxies: settings.trustedProxies,
      workClassOf,
      timelyBytes: () => services.overload.timelyBytes,
      logger,
      limits: {
        receiveBytesMax: settings.maxReceiveFrameBytes,
        unauthenticatedMs: authorizer.isEnforced ? settings.unauthenticatedTimeoutMs : undefined,
        anonymousCallsMax: authorizer.isEnforced ? UNAUTHENTICATED_CALLS_MAX : Infinity,
        maxConnections: settings.maxConnections,
        connectionsPerAddressMax: Math.ceil(settings.maxConnections * ONE_ADDRESS_SHARE),
        partialBytesMax: memory.shareBytes,
        pendingBytesMax: memory.shareBytes,
        readAheadBytesMax: memory.shareBytes / 2,
      },
    });
    this.#server = apis.rpc;
    apis.open(
      { ...messagingApi, messageRefused: settingsRefused(services) },
      messagingServiceMethods(services),
    );
    apis.open(adminApi, adminMethods(admin));
    apis.open({ name: 'peer', needOf: () => 'broker' }, this.#peerMethods(admin, remoting));
    apis.openBundles(BUNDLE_PATH);
    const { readiness } = this;
    const ready = (): boolean => readiness.reasons().length === 0;
    const health = new Health({ ready, serviceName: MESSAGING_SERVICE, clock });
    apis.openHealth(health);
    exposeMetrics(registry, this.#metrics(admin));
    this.#observability = new ObservabilityServer({
      host: settings.metricsHost === '' ? settings.host : settings.metricsHost,
      port: settings.metricsPort,
      orNext: this.#parts.anyMetricsPort,
      registry,
      notReady: () => readiness.reasons().map(publicText),
      endpoints: quorumEndpoints(this.#parts, this.stopCheck),
      tls: tls.port('metrics'),
      unknownPeer: newWrongPortResponder(() => this.#hint(), logger),
      logger,
    });
    exposeMetrics(registry, this.#observability.metrics());
    if (authorizer.isEnforced) authorizer.observe(this.#connections);
    if (settings.adminPort !== 0) authorizer.observe(onlyAtAdminPort(settings.adminPort));
    await this.#ownSettings.open();
    await this.#listen(health);
  }

  async #listen(health: Health): Promise<void> {
    const { settings, addresses, lifecycle } = this.#parts;
    const server = this.#server;
    await server.start();
    lifecycle.opened('gRPC server', () => server.close(CLOSE_GRACE_MS));
    const { remotingPort, vipPort } = addresses;
    if (settings.adminPort !== 0) await server.listenAt(settings.adminPort);
    if (remotingPort !== null) await server.listenAt(remotingPort);
    if (vipPort !== null)
      await server.listenAt(vipPort).catch((error: unknown) => {
        const hint =
          'it is the VIP port, 2 below remotingPort, which vipChannel=false leaves closed';
        throw new MqError('CONFIG_INVALID', `${errorText(error)}; ${hint}`, { cause: error });
      });
    if (remotingPort !== null || settings.floatingAddress !== '')
      void server.resets.enable([
        remotingPort ?? server.port,
        ...(vipPort === null ? [] : [vipPort]),
      ]);
    this.#isolation.start();
    lifecycle.opened('isolation check', () => this.#isolation.stop());
    this.#witness.start();
    lifecycle.opened('witness watch', () => this.#witness.stop());
    this.floating.start();
    lifecycle.opened('floating address', () => this.floating.stop());
    lifecycle.opened('health checks', () => health.close());
    await this.#observability.start();
    lifecycle.opened('metrics server', () => this.#observability.close());
  }

  #peerMethods(admin: AdminServices, remoting: RemotingApi): RawMethod[] {
    const { services, replica, users, retention, pairChanges, metadataSync } = this.#parts;
    return [
      ...peerMethods(services.clock, PEER_SERVICE, {
        ...peerHandlers(services),
        ...formatHandlers(() => replica.dataFormat.version),
        ...remoting.peerHandlers(),
        ...users.sync.peerHandlers(),
        ...users.catchUp.peerHandlers(),
        ...archiveHandlers(this.#parts.archive),
        ...admin.losses.peerHandlers(),
        ...this.#parts.nameGuard.peerHandlers(),
        ...this.#ownSettings.peerHandlers(),
        ...this.floating.peerHandlers(),
        ...retention.peerHandlers,
        NoteFilters: {
          unary: (report: peerProto.NoteFiltersRequest) => services.filterReports.take(report),
        },
        NoteSample: {
          unary: (sample: peerProto.NoteSampleRequest) => {
            admin.history.samples.add(sample);
            return {};
          },
        },
        AttachSlave: {
          unary: async (request: peerProto.AttachSlaveRequest) => ({
            refused: await pairChanges.attach(request),
          }),
        },
      }),
      syncMetadataMethod(admin, metadataSync.exchange),
    ];
  }

  #remotingApi(admin: AdminServices): RemotingApi {
    const { services, settings, addresses, replica, archive } = this.#parts;
    const { state, checkpoints, consumeQueues } = replica;
    return new RemotingApi({
      ...services,
      ...admin,
      disk: services.disk,
      raftStatus: () => replica.driver.status(),
      startedAtMs: this.#parts.startedAtMs,
      tables: state.tables,
      clean: {
        log: async () => {
          await this.#parts.retention.loop.runNow();
          await archive.archiver.runNow();
          await archive.sync.runNow();
        },
        // A checkpoint drops the entries of deleted segments, and the flush waits for their files.
        queues: () => checkpoints.saveDurably().then(() => consumeQueues.flush()),
      },
      orderlyLocks: this.#orderlyLocks,
      ownSettings: this.#ownSettings,
      storeHost: addresses.storeHost,
      delayLevelsMs: parseDelayLevels(settings.messageDelayLevel),
      hint: () => this.#hint(),
    });
  }

  /** The hint for a client that connected to the wrong port. */
  #hint(): string {
    const { host, port } = this.#parts.addresses.own;
    const nameservers = this.#parts.settings.namesrvAddr.join(';');
    return [
      `You reached a RaftMQ broker. RocketMQ clients (version 5, gRPC) need the endpoints ${formatHostPort(host, port)}.`,
      `Metrics and health checks are at its HTTP port ${this.metricsPort}.`,
      ...(nameservers === '' ? [] : [`NameServers are at ${nameservers}.`]),
    ].join(' ');
  }

  #readiness(): Readiness {
    const { settings, addresses, messaging, metadataSync, authorizer, disk } = this.#parts;
    const { driver } = this.#parts.replica;
    return new Readiness({
      role: () => messaging.role,
      raft: () => driver.status(),
      isVoter: () => addresses.serves(settings.nodeId),
      isPaired: () => isPairRole(settings.brokerRole),
      isIsolated: () => this.#isolation.isIsolated,
      isCutOff: () => this.floating.isCutOff,
      pairObstacle: this.#parts.pairObstacle,
      advice: () => {
        const { plan } = this.#parts.recovery;
        return plan && adviceOf(plan, settings.brokerGroup);
      },
      shortfall: () => this.#parts.archive.sync.completeness.awaited(),
      joinsAfter: () => metadataSync.waitsFor,
      knowsUsers: () => authorizer.isReady,
      diskRefusing: () => disk.refusing,
      lacksOnlyInodes: () => disk.lacksOnlyInodes,
      draining: this.#parts.draining,
      lagEntriesMax: settings.maxReadyLagEntries,
    });
  }

  #userShares(): UserShares[] {
    const { services, messaging } = this.#parts;
    return [
      ...services.registry.userShares,
      ...messaging.userShares,
      services.calls.userShares,
      services.acks.userShares,
      services.quotas.userShares,
      services.quotas.writes.inFlight,
      services.forwarder.userShares,
      services.oneWaySends.userShares,
      this.#parts.memory.userShares,
      this.#stored.userShares,
      this.#connections.userShares,
    ];
  }

  #metrics(admin: AdminServices): ProbedMetric[] {
    const parts = this.#parts;
    const { settings, services, messaging } = parts;
    const { driver, state, log, consumeQueues, messageIndex } = parts.replica;
    const { brokerGroup } = settings;
    const components = [
      this.#server,
      this.readiness,
      this.stopCheck,
      parts.failover,
      this.#isolation,
      this.floating,
      services.registry,
      services.memberList,
      services.subscriptions,
      services.forwarder,
      services.overload,
      services.oneWaySends,
      services.quotas,
      { metrics: () => shareMetrics(this.#userShares()) },
      { metrics: pagePoolMetrics },
      { metrics: schedulerMetrics },
      log,
      consumeQueues,
      messageIndex,
      parts.replica.faults,
      parts.replica.snapshots,
      state.tables,
      messaging.format,
      parts.groupClock,
      parts.copyGuard,
      parts.metadataSync,
      parts.disk,
      parts.retention.loop,
      parts.retention.tierBytes,
      parts.retention.disks,
      parts.replica.diskLatency,
      parts.memory,
      parts.scrub,
      parts.replica.archive,
      parts.archive,
      parts.drain,
      parts.tls,
      parts.authorizer,
      parts.users.store,
      admin.progress,
      admin.history,
    ];
    const isLeader = (): boolean => driver.status().role === 'leader';
    return [
      ...apiMetrics(services.probe, this.#server.probe, messaging),
      ...this.#server.grpcMetrics(),
      ...raftMetrics(driver, brokerGroup),
      parts.replica.transport.portMetric(),
      ...balancerMetrics(parts.balancer, brokerGroup),
      ...stateMetrics(state, parts.groupClock, brokerGroup),
      ...migrationMetrics(state.tables.metadata, parts.clock),
      ...messagingMetrics(messaging, brokerGroup),
      ...timerMetrics(messaging.timers, brokerGroup),
      ...transactionMetrics(messaging.transactions, isLeader, brokerGroup),
      ...rocketMqMetrics(admin, log, parts.disk),
      ...outcomeMetrics(messaging, state.tables, parts.groupClock, brokerGroup),
      ...components.flatMap((component) => component.metrics(brokerGroup)),
    ];
  }

  #adminServices(getDebugInfo: () => Promise<DebugInfo>): AdminServices {
    const parts = this.#parts;
    const { settings, services, messaging, replica, addresses, users, clock } = parts;
    const { driver, state, log, messageIndex } = replica;
    const { audit } = parts.authorizer;
    const queues = { tables: state.tables, consumeQueues: messaging.queues };
    const { storeHost } = addresses;
    const queries = { ...queues, log: messaging.log, messageIndex, settings, clock, storeHost };
    const stored = (this.#stored = new MessageQueries(queries));
    messaging.timers.history = stored;
    const progress = new ConsumerProgress(replica, messaging);
    return {
      ...parts,
      ...services,
      addresses,
      settings,
      messaging,
      driver,
      state,
      dataFormat: replica.dataFormat,
      progress,
      summaries: new Summaries({
        ...parts,
        tierBytes: parts.retention.tierBytes,
        defaultRetentionMs: () => parts.retention.limits.current.retentionMs,
        progress,
      }),
      history: this.#openHistory(progress),
      stored,
      traces: new MessageTraces(queries, stored),
      delayed: new DelayedMessages(messaging.records.reader, messaging.timers, services.clock),
      deadLetterCounts: new DeadLetterCounts({
        ...queues,
        letters: messaging.deadLetterResend,
        storedAtMs: (...message) => stored.storedAtMs(...message),
        clock: services.clock,
      }),
      audit,
      knowsUsers: () => parts.authorizer.isReady,
      quotaChanges: new QuotaChanges(services.quotas.table, messaging.cluster),
      replicaChanges: this.#replicaChanges,
      losses: new LossAcceptance({
        ...services,
        brokerGroup: settings.brokerGroup,
        replica,
        archiveLoss: parts.archive.loss,
      }),
      archiveSync: parts.archive.sync,
      stopCheck: this.stopCheck,
      floating: this.floating,
      transport: replica.transport,
      faults: replica.faults,
      isDiskHanging: () => replica.diskLatency.waitMs >= HANGING_MS,
      backups: new BackupReader({
        ...replica,
        clock,
        hold: (...hold) => parts.archive.sync.holdings.hold(...hold),
      }),
      notices: () => [
        ...replica.faults.notices(),
        ...parts.archive.notices(),
        ...(messaging.role.writable ? drainNotices(state.tables.metadata) : []),
      ],
      findings: async () => [
        ...replica.faults.findings(),
        ...replica.snapshots.findings(),
        ...parts.nameGuard.findings(),
        ...parts.copyGuard.findings(),
        ...this.#ownSettings.findings(),
        ...(messaging.role.writable ? await drainFindings(services) : []),
        ...(messaging.role.writable ? messaging.moves.findings() : []),
        ...this.floating.findings(messaging.role.writable),
        ...(messaging.role.writable ? namesrvFindings(parts.registration()) : []),
        ...(messaging.role.writable
          ? migrationFindings(state.tables.metadata, clock.wallMs())
          : []),
        ...this.#witness.findings(),
        ...findings(await this.#vitals()),
        ...refusalFindings(
          withTopicRemedies(audit.refusals.rows(), parts.messaging.metadata),
          clock.wallMs(),
          settings.allowAnonymous,
        ),
        ...tlsFindings(parts.tls.repeatedRefusals(), 'broker'),
        ...wrongPortFindings(parts.services.probe.routeQueries.repeated(clock.monotonicMs())),
        ...(await parts.archive.findings()),
        ...shareFindings(this.#userShares()),
        ...this.#parts.services.quotas.writes.findings(),
        ...userFindings(users.store, settings),
      ],
      facts: () => ({
        ...nodeFacts({ ...parts, log, archive: replica.archive }, settings.groups),
        nameservers: settings.namesrvAddr,
        unregisteredNameservers: parts.registration()?.unregistered ?? [],
        plaintextHosts: parts.tls.plaintextHosts(),
      }),
      debugInfo: getDebugInfo,
    };
  }

  #openHistory({ source: progress }: ConsumerProgress): TrafficHistory {
    const { services, messaging, lifecycle } = this.#parts;
    const leads = (): boolean => messaging.role.writable;
    const { traffic } = services.probe;
    const history = new TrafficHistory({ ...services, progress, traffic, leads });
    history.task.start();
    lifecycle.opened('traffic history', () => history.task.stop());
    return history;
  }

  async #vitals(): Promise<Vitals> {
    const { groupClock, settings, clock, replica, messaging, disk, memory } = this.#parts;
    const { tls, retention, scrub, registration } = this.#parts;
    return {
      unready: this.readiness.reasons(),
      pairObstacle: this.#parts.pairObstacle(),
      supersededDirectories: await supersededDirectories(nodeDisk, settings.dataDir),
      raft: replica.driver.status(),
      monotonicMs: groupClock.monotonicMs(),
      settings,
      diskUsedPercent: disk.usedPercent,
      diskLatency: replica.diskLatency,
      disk: {
        ...retention.loop.outlook,
        diskRetention: retention.limits.current.diskRetention,
        refused: [...retention.disks.refusedTopics.values()],
        inodes: disk.inodes,
        lacksOnlyInodes: disk.lacksOnlyInodes,
        isSlavePaused: replica.driver.ignoresAppends,
        fullReplicas: messaging.role.writable ? retention.disks.fullReplicas : [],
      },
      refusedForMemory: memory.hasRefused(MINUTE_MS),
      lacksCpu: replica.diskLatency.isLoopSaturated,
      isOverloaded: this.#parts.services.overload.hasRefused(MINUTE_MS),
      certificateLeftMs: tls.expiresAtMs - clock.wallMs(),
      caLeftMs: tls.caExpiresAtMs - clock.wallMs(),
      tlsReloadFailure: tls.reloadFailure,
      clockDifferenceMs: groupClock.differenceMs,
      replacesDamagedLog: this.#parts.archive.sync.replacesDamagedLog,
      unregistered: registration()?.unregistered ?? [],
      omittedTopics: registration()?.omittedTopics ?? 0,
      topicLimit: messaging.metadata.topicLimit.reached,
      overdueScrubAgeMs: scrub.isOverdue ? scrub.ageMs : null,
      parkedTransactions: messaging.transactions.parkedCount,
      refusesTransactions: messaging.transactions.isFull,
    };
  }
}

/** What the NameServers have told this broker about their other callers. */
function namesrvFindings(registration: RegistrationClient | null): HealthFinding[] {
  if (registration === null) return [];
  return [...registration.shareFindings(), ...tlsFindings(registration.tlsRefusals, 'NameServer')];
}
