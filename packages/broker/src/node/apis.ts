import { SharedPool, type Clock, type Lifecycle, type Logger } from '@raftmq/base';
import { type TlsDialer } from '@raftmq/rpc';
import { type AuditLog, type ClusterSecret } from '@raftmq/auth';
import { NameserverClient } from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';
import { isAddressShared, type GroupAddresses } from '../cluster/nameservers/addresses.js';
import { Forwarder } from '../cluster/forwarding/forwarder.js';
import { GroupDirectory } from '../cluster/nameservers/group-directory.js';
import { GroupLiveness, type GroupLivenessOptions } from '../cluster/nameservers/group-liveness.js';
import { FilterReports } from '../cluster/peers/filter-reports.js';
import { LeaderWatch } from '../cluster/forwarding/leader-watch.js';
import { LostClients } from '../cluster/peers/lost-clients.js';
import { MemberFinder } from '../cluster/peers/member-finder.js';
import { MemberList } from '../cluster/peers/member-list.js';
import { PeerCalls, PeerChannels } from '../cluster/peers/peer-calls.js';
import { ProducerFinder } from '../cluster/peers/producer-finder.js';
import { type CopyGuard } from '../cluster/replicas/copy-guard.js';
import { TopicSpread } from '../cluster/nameservers/topic-spread.js';
import { ResetNotifier } from '../api/common/reset-notifier.js';
import { type ApiServices } from '../api/common/services.js';
import { Quotas } from '../api/quota/quotas.js';
import { ApiProbe } from '../api/common/api-probe.js';
import { type BrokerSettings } from '../config/settings.js';
import { ClientCommands } from '../cluster/clients/client-commands.js';
import { ClientRegistry } from '../cluster/clients/client-registry.js';
import { RemotingFinder } from '../cluster/peers/remoting-finder.js';
import { RemotingMembership } from '../cluster/peers/remoting-membership.js';
import { LargeSends } from '../api/common/large-sends.js';
import { OneWaySends } from '../api/common/one-way-sends.js';
import { Overload } from '../api/common/overload.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { BodyConverter } from '../leader/common/body-converter.js';

export interface ApisOptions {
  readonly settings: BrokerSettings;
  readonly secret: ClusterSecret | null;
  /** Opens the connections to brokers and NameServers. Default: plaintext. */
  readonly tls?: TlsDialer | null;
  readonly copyGuard?: Pick<CopyGuard, 'note'>;
  /** See `ApiServices.trustsAddresses`. Default: all. */
  readonly trustsAddresses?: ApiServices['trustsAddresses'];
  /** Records the refusals of quotas. Default: they are only counted. */
  readonly audit?: AuditLog;
  readonly addresses: Pick<
    GroupAddresses,
    'forRoutes' | 'forPeers' | 'ofPeer' | 'networkOf' | 'floating'
  >;
  readonly messaging: MessagingService;
  readonly disk: ApiServices['disk'];
  readonly memory: ApiServices['memory'] & {
    /** See `MemoryWatermark.shareBytes`. */
    readonly shareBytes: number;
  };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
  readonly draining: () => boolean;
  readonly isConnected: ApiServices['isConnected'];
  /** See `RaftDriver.commitStalledMs`. */
  readonly commitStalledMs: () => number;
  /** The simulator has none. */
  readonly probePort?: GroupLivenessOptions['probePort'];
  /** Default: network connections. The simulator passes its own. */
  readonly channels?: Pick<PeerChannels, 'to' | 'close' | 'carriesBundles'>;
}

const ROUTE_QUERY_TIMEOUT_MS = 1_000;

/** Creates the handlers' dependencies: routes, forwarding and the client registry. */
export function openApis(options: ApisOptions): ApiServices {
  const { settings, addresses, messaging, disk, memory, clock, logger, lifecycle, draining } =
    options;
  const channels =
    options.channels ?? new PeerChannels(options.secret, options.tls ?? null, options.copyGuard);
  lifecycle.opened('connections to peers', () => channels.close());
  const nameservers = openNameservers(settings.namesrvAddr, options);
  /** The dependencies that most of the parts share with the handlers. */
  const common = {
    ownGroup: settings.brokerGroup,
    settings,
    messaging,
    nameservers,
    clock,
    logger,
    draining,
    trustsAddresses: options.trustsAddresses ?? ((): boolean => true),
    role: (): RoleStatus => messaging.role,
    channel: (address: string) => channels.to(address),
    isAddressShared: () => isAddressShared(settings, addresses),
  };
  const directory = new GroupDirectory({
    ...common,
    ownReplicas: () => addresses.forRoutes(),
    ownPeers: () => addresses.forPeers(),
    ownFloatingHost: () => addresses.floating?.host,
    metadata: messaging.metadata,
    lookup: nameservers === null ? null : (topic) => nameservers.topicRoute(topic),
    cacheMs: settings.routeCacheMs,
  });
  const watch = new LeaderWatch(common);
  const mayBundle = channels.carriesBundles;
  const forwarder = new Forwarder({ ...common, watch, directory, mayBundle });
  lifecycle.opened('forwarding', () => {
    forwarder.close();
    watch.close();
  });
  const registry = new ClientRegistry({
    clock,
    maxClients: settings.maxClients,
    streamsMax: settings.maxClientStreams,
    telemetryBytesMax: Math.floor(memory.shareBytes),
    expiryMs: settings.clientExpiryMs,
    lost: (member) => lostClients.add(member),
  });
  lifecycle.opened('client registry', () => registry.close());
  const clientCommands = new ClientCommands(registry.grpc, clock);
  const peers = new PeerCalls({
    ...common,
    nodeId: settings.nodeId,
    replicas: () => addresses.forPeers(),
    addressOf: (nodeId) => addresses.ofPeer(nodeId),
  });
  const lostClients: LostClients = new LostClients({ ...common, registry, peers });
  const remoting = new RemotingFinder(registry.remoting, peers);
  const membership = new RemotingMembership({ ...common, registry, peers });
  registry.remoting.floatingAddress = settings.floatingAddress || null;
  registry.remoting.onClustering.add((group, isSharing) => membership.changed(group, isSharing));
  messaging.division.onChange.add((group) => registry.remoting.notify(group));
  lifecycle.opened('remoting membership', () => membership.close());
  const probe = new ApiProbe(clock);
  const resets = new ResetNotifier({ ...common, remoting });
  lifecycle.opened('reset notifications', () => resets.stop());
  return {
    ...common,
    addresses,
    isConnected: options.isConnected,
    resets,
    membership,
    peers,
    forwarder,
    directory,
    liveness: new GroupLiveness({ ...common, directory, probePort: options.probePort }),
    remoting,
    clientCommands,
    lostClients,
    registry,
    subscriptions: messaging.subscriptions,
    probe,
    disk,
    memory,
    calls: new SharedPool({
      name: 'call_bytes',
      unit: 'bytes of calls in flight',
      remedy:
        'make fewer or smaller calls at once, or give the broker more memory; a long poll also needs free space for short calls',
      limit: () => Math.floor(memory.shareBytes),
      isTransient: true,
    }),
    acks: new SharedPool({
      name: 'ack_bytes',
      unit: 'bytes of acknowledgments and commits in flight',
      remedy: 'make fewer or smaller calls at once, or give the broker more memory',
      limit: () => Math.floor(memory.shareBytes / 8),
      isTransient: true,
    }),
    overload: new Overload({ ...common, memory, commitStalledMs: options.commitStalledMs }),
    oneWaySends: new OneWaySends({ ...common, memory }),
    leaderWatch: watch,
    producers: new ProducerFinder(registry.grpc, remoting, peers, () =>
      messaging.metadata.otherMembers().flatMap(({ replicas }) => replicas),
    ),
    members: new MemberFinder(registry, clientCommands, remoting, peers),
    memberList: new MemberList({
      ...common,
      registry,
      peers,
      isLeader: () => messaging.role.writable,
    }),
    topicSpread: new TopicSpread({ ...common, cluster: settings.cluster }),
    filterReports: new FilterReports({ ...common, peers }),
    bodies: new BodyConverter(clock, logger, probe),
    largeSends: new LargeSends(clock),
    quotas: new Quotas({
      ...common,
      cluster: messaging.cluster,
      lanes: messaging.lanes,
      leads: () => messaging.role.writable && !draining(),
      audit: options.audit,
    }),
  };
}

/** null without NameServers. */
function openNameservers(
  namesrvAddr: readonly string[],
  { secret, tls, lifecycle }: ApisOptions,
): NameserverClient | null {
  if (namesrvAddr.length === 0) return null;
  const client = new NameserverClient({
    addresses: namesrvAddr,
    timeoutMs: ROUTE_QUERY_TIMEOUT_MS,
    sign: secret?.signCall,
    tls,
  });
  lifecycle.opened('route queries', () => client.close());
  return client;
}
