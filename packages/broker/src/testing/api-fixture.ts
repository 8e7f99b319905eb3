import { MqError, silentLogger, defaultsOf } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';
import { type CallContext, type RawMethod, type RpcChannel, type StreamWriter } from '@raftmq/rpc';
import { Forwarder } from '../cluster/forwarding/forwarder.js';
import {
  GroupDirectory,
  type RouteLookup,
  type RemoteGroupRoute,
} from '../cluster/nameservers/group-directory.js';
import { LostClients } from '../cluster/peers/lost-clients.js';
import { MemberFinder } from '../cluster/peers/member-finder.js';
import { PeerCalls } from '../cluster/peers/peer-calls.js';
import { LeaderWatch } from '../cluster/forwarding/leader-watch.js';
import { type Messaging, type ReplicaAddress, type TopicConfig } from '../messaging.js';
import { RemotingFinder } from '../cluster/peers/remoting-finder.js';
import { Quotas } from '../api/quota/quotas.js';
import { ApiProbe } from '../api/common/api-probe.js';
import { ClientCommands } from '../cluster/clients/client-commands.js';
import { ClientRegistry } from '../cluster/clients/client-registry.js';
import { ConsumerTable } from '../leader/consumers/consumer-table.js';
import { SubscriptionWatch } from '../leader/subscriptions/subscription-watch.js';
import { type ApiServices } from '../api/common/services.js';
import { FakeMessaging } from './fake-messaging.js';
import { LargeSends } from '../api/common/large-sends.js';
import { BodyConverter } from '../leader/common/body-converter.js';
import { ManualClock } from './single-node.js';
import { brokerSettings } from '../config/settings.js';

/*
 * Test fixture: the APIs over a fake messaging service that records its calls, with a manual clock.
 * Imported by tests only.
 */

/** Collects what a stream method writes. */
export class FakeWriter implements StreamWriter<Buffer> {
  readonly written: Buffer[] = [];
  closed = false;
  pending = 0;
  /** Closes the stream once so many messages were written. */
  closeAfter = Infinity;

  get pendingBytes(): number {
    return 0;
  }

  write(message: Buffer): boolean {
    this.written.push(message);
    if (this.written.length >= this.closeAfter) this.closed = true;
    return true;
  }

  drained(): Promise<void> {
    return Promise.resolve();
  }
}

/** The context of one call. */
export function callContext(
  path: string,
  headers: Readonly<Record<string, string>> = { 'x-mq-client-id': 'c1' },
  deadlineMs: number | null = null,
  signal: AbortSignal = new AbortController().signal,
): CallContext {
  return {
    path,
    header: (name) => headers[name] ?? null,
    headers: () => headers,
    deadlineMs,
    peer: '10.0.0.9:5',
    signal,
    watchResponse: () => undefined,
    sendInitialMetadata: () => undefined,
  };
}

export interface ApiFixtureOptions {
  /** What the clock shows; real channels want the real time. */
  readonly nowMs?: number;
  readonly replicas?: readonly ReplicaAddress[];
  readonly lookup?: RouteLookup;
  /** Creates a topic at other groups; by default there are none. */
  readonly spread?: (topic: TopicConfig) => Promise<readonly RemoteGroupRoute[]>;
  readonly channel?: (address: string) => RpcChannel;
  readonly mayBundle?: boolean;
  readonly autoCreateTopic?: boolean;
  readonly holdMs?: number;
  readonly inFlightMax?: number;
  /** Is notified of lost clients; by default the fake service. */
  readonly lostFrom?: Messaging;
}

/** The API services of replica 0 of broker group `broker-a`. */
export class ApiFixture {
  readonly clock: ManualClock;
  readonly messaging = new FakeMessaging();
  readonly probe = new ApiProbe({ wallMs: () => this.clock.wallMs() });
  readonly directory: GroupDirectory;
  readonly forwarder: Forwarder;
  readonly registry: ClientRegistry;
  readonly consumerTable: ConsumerTable;
  readonly subscriptions: SubscriptionWatch;
  readonly lostClients: LostClients;
  readonly services: ApiServices;
  readonly expired: string[] = [];
  refusal: MqError | null = null;
  readonly refusedTopics = new Map<string, { error: MqError }>();
  /** The bytes of in-flight sends, and their limit. */
  sendBytes = 0;
  sendBytesMax = Infinity;
  draining = false;

  constructor(options: ApiFixtureOptions = {}) {
    this.clock = new ManualClock(options.nowMs);
    const { clock, messaging, probe } = this;
    const role = (): RoleStatus => messaging.role;
    const replicas = options.replicas ?? [{ nodeId: 0, host: '10.0.0.1', port: 8081 }];
    const common = { ownGroup: 'broker-a', role, clock, logger: silentLogger };
    this.directory = new GroupDirectory({
      ...common,
      ownReplicas: () => replicas,
      ownPeers: () => replicas,
      metadata: messaging,
      lookup: options.lookup ?? null,
      cacheMs: 5_000,
    });
    const consumerTable = new ConsumerTable({ clock, maxClients: 10, expiryMs: 120_000 });
    this.consumerTable = consumerTable;
    this.subscriptions = new SubscriptionWatch({ clock, logger: silentLogger, consumerTable });
    this.forwarder = new Forwarder({
      ...common,
      self: messaging,
      watch: new LeaderWatch({ clock, role }),
      leaderAddress: (group) => this.directory.leaderAddress(group),
      suspect: (group) => this.directory.suspect(group),
      channel:
        options.channel ??
        (() => {
          throw new Error('nothing is forwarded in this test');
        }),
      holdMs: options.holdMs ?? 5_000,
      inFlightMax: options.inFlightMax ?? 100,
      mayBundle: options.mayBundle ?? true,
    });
    this.registry = new ClientRegistry({
      clock,
      maxClients: 3,
      streamsMax: 2,
      expiryMs: 120_000,
      scanIntervalMs: 10_000,
      expired: (clientId) => this.expired.push(clientId),
      lost: (member) => this.lostClients.add(member),
    });
    const clientCommands = new ClientCommands(this.registry.grpc, clock);
    const peers = new PeerCalls({
      nodeId: 0,
      replicas: () => replicas,
      channel: () => {
        throw new Error('no other replica can be reached');
      },
      logger: silentLogger,
    });
    this.lostClients = new LostClients({
      registry: this.registry,
      ...common,
      draining: () => false,
      messaging: options.lostFrom ?? messaging,
      peers,
    });
    this.services = {
      ...common,
      bodies: new BodyConverter(clock, silentLogger, probe),
      largeSends: new LargeSends(clock),
      settings: {
        ...defaultsOf(brokerSettings),
        autoCreateTopic: options.autoCreateTopic ?? false,
        autoCreateTopicQueues: 8,
        groupConsumeFrom: 'first',
        groupMaxAttempts: 17,
        maxLiteSubscriptions: 3,
        maxRequestTimeoutMs: 60_000,
        maxMessageBytes: 4 * 1024 * 1024,
        routeAddress: [],
        maxSettingsBytes: 4096,
        maxSettingsPerMinute: 5,
        maxTimerDelayMs: 40 * 86_400_000,
      },
      messaging,
      forwarder: this.forwarder,
      directory: this.directory,
      isConnected: () => true,
      addresses: { networkOf: () => 'advertised' },
      topicSpread: { create: options.spread ?? (async () => []) },
      registry: this.registry,
      subscriptions: this.subscriptions,
      members: new MemberFinder(
        this.registry.grpc,
        clientCommands,
        new RemotingFinder(this.registry.remoting, peers),
        peers,
      ),
      clientCommands,
      filterReports: { report: () => null },
      lostClients: this.lostClients,
      probe,
      quotas: new Quotas({
        ...common,
        cluster: messaging.cluster,
        leads: () => messaging.role.writable,
        settings: { autoCreateGroup: true, maxQueuedProposals: 32 },
      }),
      draining: () => this.draining,
      disk: this,
      memory: {
        enter: (sizeBytes) => {
          if (sizeBytes > this.sendBytesMax) throw new MqError('TOO_MANY_REQUESTS', 'no room');
          this.sendBytes += sizeBytes;
        },
        leave: (sizeBytes) => void (this.sendBytes -= sizeBytes),
      },
    };
  }

  addTopic(topic: Partial<TopicConfig> & { readonly name: string }): void {
    this.messaging.topicMap.set(topic.name, {
      type: 'NORMAL',
      queues: 2,
      permission: 6,
      ...topic,
    });
  }

  /** Makes this replica a follower of `leaderId`. */
  follow(leaderId: number | null, term = 2): void {
    this.messaging.role = { role: 'follower', term, leaderId, writable: false };
  }

  lead(term = 3): void {
    this.messaging.role = { role: 'leader', term, leaderId: 0, writable: true };
  }
}

/** Calls a unary method. */
export async function callUnary(
  method: RawMethod,
  request: Buffer,
  context: CallContext = callContext(method.path),
): Promise<Buffer> {
  if (method.kind !== 'unary') throw new Error(`${method.path} is not unary`);
  return method.handler(request, context);
}

/** Calls a streaming method and gives what it wrote. */
export async function callStream(
  method: RawMethod,
  request: Buffer,
  context: CallContext = callContext(method.path),
  writer = new FakeWriter(),
): Promise<readonly Buffer[]> {
  if (method.kind !== 'server-stream') throw new Error(`${method.path} is not a server stream`);
  await method.handler(request, writer, context);
  return writer.written;
}
