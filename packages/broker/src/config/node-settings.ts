import { hostname, networkInterfaces } from 'node:os';
import { isIP, SocketAddress } from 'node:net';
import {
  type HostPort,
  choice,
  count,
  flag,
  FORMAT_VERSION_MAX,
  FORMAT_VERSION_MIN,
  formatHostPort,
  list,
  MqError,
  logSettings,
  ms,
  subject,
  text,
  bytes,
  tryParseHostPort,
  type SettingsOf,
} from '@raftmq/base';
import {
  BROKER_NAME_PATTERN,
  consumeLimits,
  protocolLimits,
  largeMessageLimits,
} from '@raftmq/protocol';
import { checkTlsSettings, tlsSettings } from '@raftmq/rpc';

/**
 * Settings that only this package knows; `brokerSettings` in `settings.ts` adds those of the parts
 * it opens.
 */
export const nodeSettings = {
  ...subject('Identity and membership', {
    cluster: text({
      default: 'DefaultCluster',
      pattern: BROKER_NAME_PATTERN,
      scope: 'cluster',
      doc: 'Name of the cluster. A data directory and all peers must carry the same one.',
    }),
    brokerGroup: text({
      default: 'broker-a',
      pattern: BROKER_NAME_PATTERN,
      scope: 'cluster',
      doc: 'Name of the broker group: what clients see as the broker name. Its replicas share one log.',
    }),
    groups: count({
      default: 1,
      min: 1,
      max: 64,
      doc:
        'Number of broker groups that this process runs a replica of, each on its own thread: broker-a, broker-a2 and so on, ' +
        'named after brokerGroup. Each adds 100 to all ports, also in peers, and has its own subdirectory of dataDir.',
    }),
    nodeId: count({
      default: 0,
      min: 0,
      max: 31,
      doc: 'Number of this replica in its group, as listed in peers.',
    }),
    brokerId: count({
      default: 0,
      min: 0,
      max: 31,
      doc:
        'In a master-slave pair: 0 for the master, above 0 for the slave. It is the node ID of a new data directory, ' +
        'in place of nodeId.',
    }),
    peers: list({
      default: [],
      scope: 'cluster',
      doc:
        'The initial replicas of the broker group, including this one: id@raftHost:raftPort@grpcHost:grpcPort. ' +
        'With auto in place of grpcHost:grpcPort, the replicas use the port that each of them listens on. ' +
        'List 1, 3 or 5, or 2 and a witness as id@host:port@witness, identically on every replica. Empty = a single replica. Once `raftmq raft add`, `remove` ' +
        'or `replace` has changed the group, its log defines the members, and this list only says where to look for them.',
    }),
    join: flag({
      default: false,
      doc:
        'With an empty data directory, do not form a new group: wait for `raftmq raft add` or `replace`, or for a group that has this ' +
        'replica already. peers then only says where to look for members. Keep this on for all replicas after a membership change.',
    }),
    autoMembership: flag({
      default: false,
      doc:
        'For the Helm chart: nodeId is only a position in peers. The replica takes its node id from its data directory, or from the other ' +
        'positions, which must have the same metricsPort. A removed replica deletes its data and can be added again.',
    }),
    dataDir: text({
      default: 'raftmq-data',
      doc: 'Data directory of this replica. Only one process can use it at a time.',
    }),
    initialFormatVersion: count({
      default: FORMAT_VERSION_MAX,
      min: FORMAT_VERSION_MIN,
      max: FORMAT_VERSION_MAX,
      doc:
        'The format version of a new cluster. Set a lower one if the cluster must be able to go back to an older RaftMQ. An existing ' +
        'cluster keeps its version until "raftmq cluster upgrade finalize", and a new broker group takes that of its cluster.',
    }),
    machineName: text({
      default: '',
      doc: 'The machine or Kubernetes node that this replica runs on. Leaders spread by themselves over the replicas that have one.',
    }),
    zone: text({
      default: '',
      doc: 'The availability zone of machineName. Leaders spread over zones as far as the machines stay balanced.',
    }),
    leaderBalanceIntervalMs: ms({
      default: 60_000,
      min: 0,
      max: 86_400_000,
      live: true,
      doc: 'The mean interval at which a leader with a machineName checks whether a follower on a machine with fewer leaders should take over. With a floatingAddress, its holder takes over. 0 = never.',
    }),
  }),
  ...subject('Recovery', {
    bootIdFile: text({
      default: '',
      advanced: true,
      doc:
        'File with the boot id of the machine; empty = ask the operating system. With ASYNC_FLUSH, a replica that was not stopped cleanly and ' +
        'finds a new boot id may have lost acknowledged entries, and catches up before its vote counts.',
    }),
    joinAlone: flag({
      default: false,
      doc:
        'For a new broker group whose cluster has permanently lost its other broker groups: start it once with this, and it serves ' +
        'without their topics and consumer groups.',
    }),
    stableInodes: flag({
      default: true,
      doc:
        'Set it to false only for a volume on which files get new inodes with each mount, such as some FUSE file systems. The ' +
        'replica then cannot detect that its data directory is a copy, so never start it on an old one.',
    }),
  }),
  ...subject('Network', {
    host: text({ default: '0.0.0.0', doc: 'Address to listen on, for all ports.' }),
    internalHost: text({
      default: '',
      doc:
        "Host that other brokers, and clients inside the cluster's network, reach this replica at, unless peers lists one. " +
        'Empty = advertisedHost if that is a name or an address of this machine, else the listening address, else the first IPv4 address of this machine.',
    }),
    advertisedHost: text({
      default: '',
      doc:
        'Host that clients reach this replica at, such as a public address. Brokers need not reach it. Empty = the gRPC host of its own line in peers, ' +
        'else the listening address, else the first IPv4 address of this machine.',
    }),
    advertisedPort: count({
      default: 0,
      min: 0,
      max: 65_535,
      doc: 'Port that clients reach this replica at. 0 = the gRPC port of its own line in peers, else grpcPort.',
    }),
    floatingAddress: text({
      default: '',
      doc:
        'An IP address that keepalived moves between the hosts of this broker group. Remoting clients use it as the master, and then pause for seconds after a failure, ' +
        'instead of up to a minute. Must be the same on all replicas. "raftmq init --floating-address" or "raftmq config keepalived" sets it up.',
    }),
    routeAddress: list({
      default: [],
      doc:
        'The load balancer or Kubernetes Service of each broker group, with {group} for its name: host:port for gRPC clients, and remoting://host:port ' +
        'for remoting clients and mqadmin, which need one that forwards TCP connections. The routes of a listed protocol contain it instead of the replicas; ' +
        'tools and other brokers still reach each replica directly. Must be the same on all brokers.',
    }),
    grpcPort: count({
      default: 8081,
      min: 0,
      max: 65_535,
      doc: 'Port for gRPC clients, administration and forwarding. 0 = any.',
    }),
    remotingPort: count({
      default: 0,
      min: 0,
      max: 65_535,
      doc:
        'Port advertised to remoting (4.x) clients. This port and grpcPort both accept both protocols. ' +
        '0 = 10911 if the gRPC port is 8081 and advertisedPort is not set; otherwise the gRPC port.',
    }),
    adminPort: count({
      default: 0,
      min: 0,
      max: 65_535,
      doc: 'Serve the admin API, which the raftmq command and the console use, only on this port, so that a firewall or a load balancer can keep clients away from it. Tools find the port by themselves. 0 = on the client ports.',
    }),
    vipChannel: flag({
      advanced: true,
      default: true,
      doc: 'If remoting has its own port, also listen on that port minus 2. Clients before 4.5.1 and the Dashboard use it.',
    }),
    raftPort: count({
      default: 10_912,
      min: 0,
      max: 65_535,
      doc: 'Port for the other replicas of the group. A group of one opens it when a replica is added. 0 = any.',
    }),
    metricsPort: count({
      default: 5557,
      min: 0,
      max: 65_535,
      doc: 'HTTP port of /metrics, /livez and /readyz. 0 = any. Not set: 5557, or the next free one.',
    }),
    metricsHost: text({ default: '', doc: 'Address of the metrics port. Empty = as host.' }),
    namesrvAddr: list({
      default: [],
      env: 'NAMESRV_ADDR',
      scope: 'cluster',
      doc: 'NameServers to register with, host:port. Empty = none: clients must be given broker addresses.',
    }),
  }),
  ...subject('Delivery', {
    defaultMessageRequestMode: choice({
      default: 'PULL',
      of: ['PULL', 'POP'],
      scope: 'cluster',
      doc: 'Consume mode of remoting push consumers with clientRebalance=false: PULL assigns each queue to one consumer; POP shares all queues, like gRPC consumers. "mqadmin setConsumeMode" overrides it per group and topic.',
    }),
    remotingSendTimeoutMs: ms({
      default: 3_000,
      min: 3_000,
      max: 600_000,
      scope: 'cluster',
      live: true,
      doc: 'How long remoting producers wait for a send: their sendMsgTimeout, which a request does not contain. A higher value lets longer bursts wait before the broker refuses sends.',
    }),
    maxRemotingPullMessages: count({
      default: 32,
      min: 1,
      max: consumeLimits.pullBatchSizeMax,
      scope: 'cluster',
      live: true,
      doc: 'Most messages in the response to a remoting pull, as in RocketMQ. Raise it together with pullBatchSize of your consumers for more throughput.',
    }),
    slaveReadEnable: flag({
      default: false,
      scope: 'cluster',
      live: true,
      doc: 'Send a remoting consumer that is far behind to a follower or slave, which reads the messages from its own disk.',
    }),
    slaveReadLagBytes: bytes({
      default: 1024 ** 3,
      min: 0,
      max: Number.MAX_SAFE_INTEGER,
      scope: 'cluster',
      live: true,
      doc: 'With slaveReadEnable, a consumer is far behind if its next message is more than this before the end of the log.',
    }),
  }),
  ...tlsSettings,
  ...subject('Topics and consumer groups', {
    autoCreateTopic: flag({
      default: false,
      scope: 'cluster',
      live: true,
      doc: 'Create a missing topic when a client queries its route or sends to it.',
    }),
    autoCreateTopicQueues: count({
      default: 8,
      min: 1,
      max: 1024,
      scope: 'cluster',
      live: true,
      doc: 'Queues of a topic that is created on demand, at each broker group.',
    }),
  }),
  ...subject('Disk and memory', {
    memoryLimitBytes: bytes({
      default: 0,
      min: 0,
      max: Number.MAX_SAFE_INTEGER,
      doc: 'Memory limit of the process; 0 = the limit of the container or machine. At least 512MiB for each broker group. Below 1GiB, caches and the default of maxSendDedupEntries shrink in proportion. Near the limit, sends are rejected with TOO_MANY_REQUESTS.',
    }),
    diskWarnPercent: count({
      default: 75,
      min: 1,
      max: 100,
      live: true,
      doc: 'Disk usage in percent above which the broker warns in its log, in "raftmq doctor" and in the metric raftmq_disk_filling.',
    }),
    diskRefusePercent: count({
      default: 90,
      min: 1,
      max: 100,
      live: true,
      doc: 'Disk usage in percent above which sends are rejected and the replica is not ready. A topic whose backlog fills the disk is rejected 5 points earlier.',
    }),
    archiveFetchBytesPerSecond: bytes({
      default: 64 * 1024 ** 2,
      min: 64 * 1024,
      max: 16 * 1024 ** 3,
      advanced: true,
      doc: 'Maximum rate at which a new or rebuilt replica fetches the archive files that it lacks. New files and repairs have no limit.',
    }),
    archiveAfterMs: ms({
      default: 3_600_000,
      min: 1_000,
      max: 3650 * 86_400_000,
      live: true,
      doc: 'Age at which messages move from the commit log into compressed archive files. They move earlier when the disk fills.',
    }),
    retentionHours: text({
      default: '',
      pattern: /^(([01]?\d|2[0-3])(;([01]?\d|2[0-3]))*)?$/,
      live: true,
      doc: 'Hours of the day, in local time, in which messages older than retentionMs are deleted, such as 04 or 02;14. Empty = at any time.',
    }),
    archiveBucket: text({
      default: '',
      pattern: /^(s3:\/\/[\w.-]+(\/[\w=-][\w.=-]*)*\/?)?$/,
      doc: 'Where older archive files are stored, as s3://BUCKET/PREFIX; empty = on the disks of the replicas. The endpoint and the credentials come from the same environment variables as for backups.',
    }),
    localRetentionMs: ms({
      default: 86_400_000,
      min: 0,
      max: 3650 * 86_400_000,
      live: true,
      doc: 'With archiveBucket, the age at which archived messages move from the disks to the bucket. They move earlier when a disk fills, and later from a small file.',
    }),
    diskRetention: choice({
      default: 'consumed',
      of: ['off', 'consumed', 'all'],
      live: true,
      doc: 'What retention deletes before it expires, to free disk space. consumed: above retentionDiskPercent, messages that every consumer group has consumed, in the largest topics first. all: from 5 points below diskRefusePercent, also the oldest messages of the largest backlogs. off: nothing.',
    }),
    retentionDiskPercent: count({
      default: 70,
      min: 1,
      max: 100,
      live: true,
      doc: 'Disk usage in percent from which retention frees space: it applies diskRetention, ignores retentionHours, and keeps no files for unreachable replicas. At most 1 below diskRefusePercent takes effect.',
    }),
    diskCheckIntervalMs: ms({
      default: 3_000,
      min: 100,
      max: 60_000,
      advanced: true,
      doc: 'Interval between disk usage checks. It is shorter while little space is free.',
    }),
    maxScrubBytesPerSecond: bytes({
      default: 256 * 1024,
      min: 0,
      max: 1024 ** 3,
      live: true,
      doc: 'The most that a replica reads per second to find and repair damage in the background. It verifies all its data once a day, or as often as this rate allows. 0 = only on "raftmq raft scrub".',
    }),
    scrubIntervalMs: ms({
      default: 86_400_000,
      min: 1,
      max: 365 * 86_400_000,
      advanced: true,
      doc: 'Interval between the starts of two background scrubs. The reads of each are spread over this time.',
    }),
    absentReplicaMs: ms({
      default: 3_600_000,
      min: 0,
      max: 30 * 86_400_000,
      live: true,
      doc: 'How long the leader keeps old log files for an unreachable replica. A replica that returns later installs a snapshot.',
    }),
    absentReplicaBytes: bytes({
      default: 32 * 1024 ** 3,
      min: 0,
      max: Number.MAX_SAFE_INTEGER,
      live: true,
      doc: 'Log size above which old files are no longer kept for an unreachable replica, regardless of absentReplicaMs.',
    }),
  }),
  ...subject('Connections and requests', {
    maxReadyLagEntries: count({
      default: 10_000,
      min: 0,
      max: 1e9,
      advanced: true,
      doc: 'A replica further behind the committed log than this is not ready.',
    }),
    maxMessageBytes: bytes({
      default: protocolLimits.bodySizeBytesMax,
      min: 1024,
      max: largeMessageLimits.frameBytesMax,
      scope: 'cluster',
      live: true,
      doc: 'Maximum size of a message body as it is sent, or of a whole remoting batch. A larger send fails with MESSAGE_BODY_TOO_LARGE. The last 128 KiB below 16 MiB are reserved for properties and headers. The official Node.js, C# and Rust SDKs receive at most 4 MiB.',
    }),
    maxReceiveFrameBytes: bytes({
      default: 130 * 1024 * 1024,
      // Any `maxMessageBytes` fits.
      min: 17 * 1024 * 1024,
      max: 1024 * 1024 * 1024,
      advanced: true,
      doc: 'Maximum request size. Larger requests are rejected before they are buffered.',
    }),
    maxConnections: count({
      default: 20_000,
      min: 1,
      max: 1e6,
      doc: 'Maximum number of client connections; one address may use three quarters of them. Further connections are closed.',
    }),
    maxClients: count({
      default: 100_000,
      min: 1,
      max: 1e7,
      advanced: true,
      doc: 'Maximum number of registered gRPC and remoting clients. Further clients get TOO_MANY_REQUESTS.',
    }),
    maxClientStreams: count({
      default: 256,
      min: 1,
      max: 1024,
      advanced: true,
      doc: 'Maximum number of Telemetry streams per client on this replica. A further stream closes the oldest. The Node.js SDK keeps one for each list of addresses that a route has ever had, and reopens a closed one after a second.',
    }),
    maxSettingsBytes: bytes({
      default: 1024 * 1024,
      min: 1024,
      max: 16 * 1024 * 1024,
      advanced: true,
      doc: 'Largest command on a Telemetry stream; a larger one ends the stream.',
    }),
    maxSettingsPerMinute: count({
      default: 120,
      min: 2,
      max: 1e6,
      advanced: true,
      doc: 'Maximum number of Settings commands per minute on one Telemetry stream. More end the stream.',
    }),
    forwardHoldMs: ms({
      default: 5_000,
      min: 0,
      max: 30_000,
      advanced: true,
      doc: 'Maximum time that a request waits for a reachable leader, within its own deadline.',
    }),
    maxInflightForwards: count({
      default: 20_000,
      min: 1,
      max: 1e6,
      advanced: true,
      doc: 'Maximum number of requests being forwarded or waiting for a leader. Further requests get TOO_MANY_REQUESTS.',
    }),
    maxRequestTimeoutMs: ms({
      default: 60_000,
      min: 1_000,
      max: 600_000,
      advanced: true,
      doc: 'Maximum request timeout; also the timeout of requests without a deadline.',
    }),
    routeCacheMs: ms({
      default: 5_000,
      min: 100,
      max: 60_000,
      advanced: true,
      doc: 'Age at which a cached NameServer route is refreshed.',
    }),
  }),
  ...subject('Shutdown and logging', {
    shutdownTimeoutMs: ms({
      default: 15_000,
      min: 1_000,
      max: 600_000,
      doc: 'Maximum duration of a graceful shutdown. Whatever is still open then is aborted.',
    }),
    maxStopWaitMs: ms({
      default: 0,
      min: 0,
      max: 365 * 86_400_000,
      doc: 'After SIGTERM, keep serving for up to this long while the broker group would lose its quorum without this replica. A second signal exits at once.',
    }),
    maxDrainMs: ms({
      default: 35_000,
      min: 0,
      max: 600_000,
      advanced: true,
      doc: 'After SIGTERM, leave the routes and keep forwarding for up to this long while remoting clients are connected. It should exceed their pollNameServerInterval.',
    }),
    handoverTimeoutMs: ms({
      default: 3_000,
      min: 0,
      max: 60_000,
      advanced: true,
      doc: 'Maximum time for the leadership transfer during a graceful shutdown.',
    }),
  }),
  ...logSettings,
  logLevel: { ...logSettings.logLevel, live: true },
};

export type NodeSettings = SettingsOf<typeof nodeSettings>;

/** One replica of the group, as `peers` lists it. */
export interface Peer {
  readonly nodeId: number;
  readonly raftHost: string;
  readonly raftPort: number;
  readonly grpcHost: string;
  readonly grpcPort: number;
}

/**
 * Reads the `peers` list and checks it against the node's own number.
 * @returns ascending by id; empty for a group of one without addresses
 * @throws MqError CONFIG_INVALID naming the item and what is wrong with it
 */
export function parsePeers(items: readonly string[], nodeId: number): readonly Peer[] {
  const witnesses = items.flatMap((item) => readWitness(item) ?? []);
  const peers = items
    .filter((item) => readWitness(item) === null)
    .map(parsePeer)
    .sort((a, b) => a.nodeId - b.nodeId);
  const isTaken = peers.some((peer) => peer.nodeId === witnesses[0]?.nodeId);
  if (witnesses.length > 0 && (witnesses.length > 1 || peers.length !== 2 || isTaken))
    throw new MqError(
      'CONFIG_INVALID',
      'setting "peers" lists a witness, so it must have two replicas and one witness, with three different node ids',
    );
  for (let i = 1; i < peers.length; i++) {
    if (peers[i]!.nodeId === peers[i - 1]!.nodeId) {
      throw new MqError(
        'CONFIG_INVALID',
        `setting "peers" lists node id ${peers[i]!.nodeId} twice`,
      );
    }
  }
  for (const [what, of] of [
    ['raft', (peer: Peer) => formatHostPort(peer.raftHost, peer.raftPort)],
    ['gRPC', (peer: Peer) => formatHostPort(peer.grpcHost, peer.grpcPort)],
  ] as const) {
    const seen = new Set<string>();
    for (const peer of peers) {
      if (seen.has(of(peer)))
        throw new MqError(
          'CONFIG_INVALID',
          `setting "peers" lists the ${what} address ${of(peer)} twice`,
        );
      seen.add(of(peer));
    }
  }
  if (peers.length === 0) return peers;
  if (peers.length > 5 || (peers.length + witnesses.length) % 2 === 0) {
    throw new MqError(
      'CONFIG_INVALID',
      `setting "peers" lists ${peers.length} replicas; a group has 1, 3 or 5, or 2 and a witness`,
    );
  }
  if (!peers.some((peer) => peer.nodeId === nodeId)) {
    throw new MqError(
      'CONFIG_INVALID',
      `setting "peers" does not list this replica: add a line for node id ${nodeId}, or set nodeId; a new replica for a group that runs is started with --join true`,
    );
  }
  return peers;
}

/**
 * The initial replicas; none if this replica is alone or joins a group.
 * @throws as {@link parsePeers}
 */
export function configuredPeers({ join, peers, nodeId }: NodeSettings): readonly Peer[] {
  return join ? [] : parsePeers(peers, nodeId);
}

/** A witness in `peers`, with its Raft port. */
export interface WitnessPeer extends HostPort {
  readonly nodeId: number;
}

/** @returns null unless the item reads `id@host:port@witness` */
export function readWitness(item: string): WitnessPeer | null {
  const [, id, address = ''] = /^(\d{1,2})@([^@]+)@witness$/.exec(item) ?? [];
  const parsed = tryParseHostPort(address);
  return parsed && { nodeId: Number(id), ...parsed };
}

/** What follows the id in a line of `peers`: the address of a member, as the log has it. */
export function memberAddress({ raftHost, raftPort, grpcHost, grpcPort }: Peer): string {
  return `${formatHostPort(raftHost, raftPort)}@${formatHostPort(grpcHost, grpcPort)}`;
}

/** The addresses of the replicas and the witness in `peers`, as the log has them, by node ID. */
export function memberAddresses(items: readonly string[]): ReadonlyMap<number, string> {
  const addresses = new Map<number, string>();
  for (const item of items) {
    const peer = readPeer(item);
    const witness = readWitness(item);
    if (peer !== null) addresses.set(peer.nodeId, memberAddress(peer));
    if (witness !== null) addresses.set(witness.nodeId, formatHostPort(witness.host, witness.port));
  }
  return addresses;
}

export const PEER_FORM =
  'id@raftHost:raftPort@grpcHost:grpcPort, as 0@10.0.0.1:10912@10.0.0.1:8081, or id@host:port@witness';

function parsePeer(item: string): Peer {
  const peer = readPeer(item);
  if (peer !== null) return peer;
  throw new MqError(
    'CONFIG_INVALID',
    `setting "peers" has the item "${item}"; it must read ${PEER_FORM}`,
  );
}

/** The gRPC port of a replica; undefined for `auto`, which is stored as the Raft address again. */
export function listedGrpcPort(peer: Peer | undefined): number | undefined {
  const isOmitted = peer?.grpcPort === peer?.raftPort && peer?.grpcHost === peer?.raftHost;
  return isOmitted ? undefined : peer?.grpcPort;
}

/** @returns null when it does not read as {@link PEER_FORM} */
export function readPeer(item: string): Peer | null {
  const match = /^(\d{1,2})@([^@]+)@([^@]+)$/.exec(item);
  const raft = match === null ? null : tryParseHostPort(match[2]!);
  const grpc = match === null ? null : tryParseHostPort(match[match[3] === 'auto' ? 2 : 3]!);
  if (match === null || raft === null || grpc === null) return null;
  return {
    nodeId: Number(match[1]),
    raftHost: raft.host,
    raftPort: raft.port,
    grpcHost: grpc.host,
    grpcPort: grpc.port,
  };
}

const REMOTING_PREFIX = 'remoting://';

/**
 * What the setting `routeAddress` says for a protocol and a broker group; null = nothing.
 * @throws MqError CONFIG_INVALID
 */
export function routeAddressOf(
  items: readonly string[],
  protocol: 'gRPC' | 'remoting',
  group: string,
): HostPort | null {
  const [pattern, second] = items.filter(
    (item) => item.startsWith(REMOTING_PREFIX) === (protocol === 'remoting'),
  );
  if (pattern === undefined) return null;
  if (second !== undefined)
    throw new MqError(
      'CONFIG_INVALID',
      `setting "routeAddress" has two addresses for ${protocol} clients; keep one`,
    );
  const address = tryParseHostPort(
    pattern.replace(REMOTING_PREFIX, '').replaceAll('{group}', group),
  );
  if (address !== null && pattern.includes('{group}')) return address;
  throw new MqError(
    'CONFIG_INVALID',
    `setting "routeAddress" has "${pattern}", which gives ${group} no address of its own; write it like {group}.mq.example.com:8081`,
  );
}

/**
 * Checks constraints between settings.
 * @throws MqError CONFIG_INVALID naming the conflicting settings
 */
export function checkNodeSettings(settings: NodeSettings): void {
  const { join, groups, namesrvAddr } = settings;
  const hasPeers = configuredPeers(settings).length > 1;
  checkTlsSettings(settings, hasPeers || join || groups > 1 || namesrvAddr.length > 0);
  if (settings.autoMembership && (join || settings.peers.length === 0))
    throw new MqError('CONFIG_INVALID', 'setting "autoMembership" needs "peers", and no "join"');
  if (groups > 1 && settings.peers.some((one) => readWitness(one)))
    throw new MqError(
      'CONFIG_INVALID',
      'setting "peers" lists a witness, which serves one broker group; remove "groups"',
    );
  if (settings.diskWarnPercent > settings.diskRefusePercent) {
    throw new MqError(
      'CONFIG_INVALID',
      `setting "diskWarnPercent" (${settings.diskWarnPercent}) must not be above "diskRefusePercent" (${settings.diskRefusePercent})`,
    );
  }
  for (const address of settings.namesrvAddr) {
    if (tryParseHostPort(address) === null) {
      throw new MqError(
        'CONFIG_INVALID',
        `setting "namesrvAddr" has the item "${address}"; it must read host:port`,
      );
    }
  }
  for (const protocol of ['gRPC', 'remoting'] as const)
    routeAddressOf(settings.routeAddress, protocol, settings.brokerGroup);
  checkFloatingAddress(settings);
  const ports = [
    settings.grpcPort,
    settings.adminPort,
    settings.raftPort,
    settings.metricsPort,
  ].filter((port) => port !== 0);
  if (new Set(ports).size !== ports.length) {
    throw new MqError(
      'CONFIG_INVALID',
      'settings "adminPort", "grpcPort", "raftPort" and "metricsPort" must differ',
    );
  }
}

function checkFloatingAddress(settings: NodeSettings): void {
  const { floatingAddress: address, host, groups, routeAddress, brokerGroup } = settings;
  if (address === '') return;
  const refuse = (reason: string): never => {
    throw new MqError('CONFIG_INVALID', `setting "floatingAddress" is "${address}", ${reason}`);
  };
  const family = isIP(address);
  if (family === 0) refuse('which is not an IP address; give it without a prefix length or a port');
  if (new SocketAddress({ address, family: family === 4 ? 'ipv4' : 'ipv6' }).address !== address)
    refuse('which is not the shortest form of that address; write it as "ip address" shows it');
  if (host !== '::' && !(host === '0.0.0.0' && family === 4))
    refuse(
      `but the broker listens only at ${host}; set "host" to ${family === 4 ? '0.0.0.0' : '::'}`,
    );
  if (groups > 1)
    refuse('but each broker group needs its own; run one broker group in this process');
  if (routeAddressOf(routeAddress, 'remoting', brokerGroup) !== null)
    refuse('but "routeAddress" names a load balancer for remoting clients; keep one of the two');
}

/**
 * The advertised host: the setting, else this replica's entry in `peers`, else a specific listening
 * address, else the machine's first IPv4 address, else its host name.
 */
export function advertisedHost(settings: NodeSettings, peers: readonly Peer[]): string {
  if (settings.advertisedHost !== '') return settings.advertisedHost;
  return peers.find(({ nodeId }) => nodeId === settings.nodeId)?.grpcHost ?? localHost(settings);
}

/**
 * The host for other brokers: this replica's entry in `peers`, else the setting, else the advertised
 * host unless that is an address which NAT or a port mapping leads here.
 */
export function internalHost(settings: NodeSettings, peers: readonly Peer[]): string {
  const own = peers.find(({ nodeId }) => nodeId === settings.nodeId);
  if (own !== undefined) return own.grpcHost;
  const { internalHost: given, advertisedHost: advertised } = settings;
  if (given !== '') return given;
  const isName = advertised !== '' && advertised !== 'localhost' && isIP(advertised) === 0;
  if (isName || machineAddresses().some(({ address }) => address === advertised)) return advertised;
  return localHost(settings, advertised);
}

/** @param fallback for a machine without a network; '' = its name */
function localHost({ host }: NodeSettings, fallback = ''): string {
  if (host !== '0.0.0.0' && host !== '::') return host;
  return machineAddress() ?? (fallback === '' ? hostname() : fallback);
}

/** The store host of messages, whose format fits an IP address but no host name. */
export function storeAddress(advertised: string, port: number): string {
  return formatHostPort(
    isIP(advertised) === 0 ? (machineAddress() ?? '127.0.0.1') : advertised,
    port,
  );
}

function machineAddress(): string | null {
  return machineAddresses().find(({ address }) => isIP(address) === 4)?.address ?? null;
}

/** Without loopback addresses. */
function machineAddresses(): { address: string }[] {
  return Object.values(networkInterfaces()).flatMap(
    (addresses) => addresses?.filter(({ internal }) => !internal) ?? [],
  );
}
