import { defaultsOf, Lifecycle, MqError, silentLogger } from '@raftmq/base';
import { type CallContext, type RawMethod, type RpcChannel, type StreamWriter } from '@raftmq/rpc';
import { type RouteLookup } from '../cluster/nameservers/group-directory.js';
import { brokerSettings, type BrokerSettings } from '../config/settings.js';
import { NextOffsets, RecordsProposer } from '../leader/common/proposals.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { type ReplicaAddress, type TopicConfig } from '../messaging.js';
import { type ApiServices } from '../api/common/services.js';
import { openApis } from '../node/apis.js';
import { type Command } from '../state/commands/index.js';
import { RecentSends } from '../state/recent-sends.js';
import { ServiceFixture } from './service-fixture.js';
import { type ManualClock } from './single-node.js';

/* Test fixture: the APIs over a `ServiceFixture`. Imported by tests only. */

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

export interface ApiFixtureOptions extends Partial<BrokerSettings> {
  readonly replicas?: readonly ReplicaAddress[];
  /** Responds in place of a NameServer. */
  readonly lookup?: RouteLookup;
  readonly channel?: (address: string) => RpcChannel;
  readonly carriesBundles?: boolean;
}

/** The API services of replica 0 of broker group `broker-a`, which leads at first. */
export class ApiFixture {
  readonly store: ServiceFixture;
  readonly clock: ManualClock;
  readonly messaging: MessagingService;
  readonly services: ApiServices;
  readonly disk = {
    refusal: null as MqError | null,
    refusedTopics: new Map<string, { error: MqError }>(),
    usedPercent: 0,
    freeBytes: 0,
    totalBytes: 0,
  };
  /** The bytes of in-flight sends, and their limit. */
  sendBytes = 0;
  sendBytesMax = Infinity;
  draining = false;

  private constructor(store: ServiceFixture, options: ApiFixtureOptions) {
    const { replicas = [{ nodeId: 0, host: '10.0.0.1', port: 8081 }], lookup } = options;
    const { channel = noChannel, carriesBundles = true } = options;
    this.store = store;
    this.clock = store.clock;
    this.messaging = store.service;
    this.services = openApis({
      settings: { ...SETTINGS, namesrvAddr: lookup ? ['10.0.0.9:9876'] : [], ...options },
      secret: null,
      addresses: {
        forRoutes: () => replicas,
        forPeers: () => replicas,
        ofPeer: (id) => replicas.find(({ nodeId }) => nodeId === id) ?? null,
        floating: null,
        networkOf: () => 'advertised',
      },
      messaging: this.messaging,
      channels: { to: channel, close: () => undefined, carriesBundles },
      commitStalledMs: () => 0,
      disk: this.disk,
      memory: {
        enter: (sizeBytes) => {
          if (sizeBytes > this.sendBytesMax) throw new MqError('TOO_MANY_REQUESTS', 'no room');
          this.sendBytes += sizeBytes;
        },
        sendBytesMax: Infinity,
        shareBytes: Infinity,
        reserve: (sizeBytes) => void (this.sendBytes += sizeBytes),
        leave: (sizeBytes) => void (this.sendBytes -= sizeBytes),
        lacks: (sizeBytes) => sizeBytes > this.sendBytesMax,
        countRefusals: () => undefined,
      },
      clock: this.clock,
      logger: silentLogger,
      lifecycle: new Lifecycle(silentLogger),
      draining: () => this.draining,
      isConnected: () => true,
    });
    if (lookup) Object.assign(this.services.nameservers!, { topicRoute: lookup });
  }

  static async start(options: ApiFixtureOptions = {}): Promise<ApiFixture> {
    const recentSends = new RecentSends(SETTINGS, Buffer.alloc(8));
    return new ApiFixture(await ServiceFixture.start({ recentSends }), options);
  }

  /** Commits a command at once, in any role. */
  apply(command: Command): void {
    const { node, state } = this.store;
    void new RecordsProposer(node, new NextOffsets(state.tables), state.tables).command(command);
    node.commit();
  }

  addTopic(fields: Partial<TopicConfig> & { readonly name: string }): void {
    const topic: TopicConfig = { type: 'NORMAL', queues: 2, permission: 6, ...fields };
    this.apply({ kind: 'put-topic', topic, ifMissing: false, mayShrink: true });
  }

  /** Makes this replica a follower of `leaderId`. */
  follow(leaderId: number | null, term = 2): void {
    this.messaging.roleChanged({ role: 'follower', term, leaderId, writable: false });
  }

  lead(term = 3): void {
    this.messaging.roleChanged({ role: 'leader', term, leaderId: 0, writable: true });
  }
}

const SETTINGS: BrokerSettings = {
  ...defaultsOf(brokerSettings),
  brokerGroup: 'broker-a',
  autoCreateTopic: false,
  forwardHoldMs: 5_000,
  routeCacheMs: 5_000,
};

function noChannel(): never {
  throw new Error('no other broker can be reached in this test');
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
