import { isDeepStrictEqual } from 'node:util';
import {
  defaultsOf,
  FORMAT_VERSION_MAX,
  Lifecycle,
  type CancelSignal,
  type Logger,
} from '@raftmq/base';
import {
  brokerSettings,
  INTERNAL_CALLER,
  MessageQueries,
  openApis,
  RemotingApi,
  ORDERLY_LOCK_LIMITS,
  OrderlyLocks,
  PEER_SERVICE,
  peerHandlers,
  producerGroupOf,
  type RemotingServices,
} from '@raftmq/broker/internal';
import { messageIdTerm, type MessageIndex } from '@raftmq/broker-store';
import { UNKNOWN_HOST } from '@raftmq/protocol';
import {
  isRpcError,
  loadService,
  protoMethods,
  RpcError,
  type CallContext,
  type RpcChannel,
} from '@raftmq/rpc';
import { type BrokerChecker } from '../../model/broker-checker.js';
import { type World } from '../world.js';
import { type RemotingParts, type RemotingServer } from './broker-application.js';
import { type BrokerScenario } from './broker-scenario.js';
import { isSteadyMember } from './changing-subscriptions.js';
import { type BrokerNode, type ClientNetwork } from './client-network.js';
import { LeaderAudit } from './leader-audit.js';

/** Where the remoting API of a simulated process runs. */
export interface RemotingSite {
  readonly world: World;
  readonly scenario: BrokerScenario;
  readonly network: ClientNetwork;
  readonly watch: BrokerChecker;
  readonly brokerGroup: string;
  readonly nodeId: number;
  readonly nodes: () => readonly BrokerNode[];
}

type GrpcMember = Awaited<ReturnType<RemotingServices['members']['find']>>[number];

interface PeerCallOptions {
  readonly deadlineMs: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: CancelSignal;
}

/**
 * Opens the production remoting API in a simulated process, with request forwarding, the client
 * registry and queue locks. Calls between replicas travel over the simulated client network.
 */
export function openRemotingServer(site: RemotingSite, parts: RemotingParts): RemotingServer {
  const { world, scenario, nodeId, brokerGroup } = site;
  const { messaging, tables, context, producers } = parts;
  const { clock } = context;
  let lastError = '';
  const logger: Logger = Object.assign(Object.create(context.logger) as Logger, {
    error: (fields: { readonly stack?: string }) => (lastError = fields.stack ?? lastError),
  });
  const { secondMs, slaveReadLagBytes } = scenario.remoting!;
  const settings = {
    ...defaultsOf(brokerSettings),
    ...scenario.setup.messaging,
    nodeId,
    brokerGroup,
    autoCreateTopic: false,
    slaveReadEnable: slaveReadLagBytes !== undefined,
    slaveReadLagBytes: slaveReadLagBytes ?? 0,
    forwardHoldMs: Math.round(scenario.unitMs * 2),
  };
  // The port of a replica's address is its node id.
  const replicas = () => site.nodes().map(({ id }) => ({ nodeId: id, host: 'replica', port: id }));
  const driver = () => site.nodes().find(({ id }) => id === nodeId)!.driver!;
  const apis = openApis({
    settings,
    secret: null,
    isConnected: () => true,
    commitStalledMs: () => driver().commitStalledMs,
    addresses: {
      floating: null,
      networkOf: () => 'advertised',
      forRoutes: replicas,
      forPeers: replicas,
      ofPeer: (id) => replicas().find((one) => one.nodeId === id) ?? null,
    },
    messaging,
    disk: { refusal: null, refusedTopics: new Map(), usedPercent: 0, freeBytes: 0, totalBytes: 0 },
    memory: {
      sendBytesMax: Infinity,
      shareBytes: Infinity,
      enter: () => undefined,
      reserve: () => undefined,
      leave: () => undefined,
      lacks: () => false,
      countRefusals: () => undefined,
    },
    clock,
    logger,
    lifecycle: new Lifecycle(logger),
    draining: () => false,
    channels: {
      to: (address) => channelTo(site, parts, Number(address.split(':')[1])),
      close: () => undefined,
      carriesBundles: false,
    },
  });
  // Simulated gRPC consumers do not register. Without this, stale remoting commits would rewind them.
  const find = apis.members.find.bind(apis.members);
  apis.members.find = async (name) => {
    const group = scenario.groups.find(({ config }) => config.name === name);
    const isMixed = group?.steadyMember !== undefined && group.consumers > 0;
    return isMixed
      ? [{ clientId: `${name}-0`, protocol: 'grpc', nodeId } as GrpcMember]
      : find(name);
  };
  // Members leave within a short run, except the one on whose filter the checks rely.
  const addLost = apis.lostClients.add.bind(apis.lostClients);
  apis.lostClients.add = (member) => {
    const isSteady = scenario.groups.some((group) => isSteadyMember(group, member.clientId));
    const reconnectMs = Math.ceil((member.reconnectMs * secondMs) / 1_000);
    addLost(isSteady ? member : { ...member, reconnectMs });
  };
  const orderlyLocks = new OrderlyLocks({
    messaging,
    peers: apis.peers,
    clock,
    // A second of the simulated clients lasts `secondMs`.
    limits: {
      ownedMs: Math.round(ORDERLY_LOCK_LIMITS.ownedMs / (1_000 / secondMs)),
      followerWaitMs: ORDERLY_LOCK_LIMITS.followerWaitMs / (1_000 / secondMs),
    },
  });
  // A single simulated broker group starts without a format version.
  const lock = orderlyLocks.lock.bind(orderlyLocks);
  orderlyLocks.lock = (...request) =>
    messaging.format.raise(FORMAT_VERSION_MAX).then(() => lock(...request));
  const audit = new LeaderAudit(world, parts, driver);
  const api = new RemotingApi({
    ...apis,
    settings,
    messaging,
    users: unavailable<RemotingServices['users']>('users'),
    progress: unavailable<RemotingServices['progress']>('consumer progress'),
    addresses: unavailable<RemotingServices['addresses']>('Raft addresses'),
    raftStatus: () => driver().status(),
    live: unavailable<RemotingServices['live']>('live settings'),
    ownSettings: unavailable<RemotingServices['ownSettings']>('own settings'),
    startedAtMs: clock.wallMs(),
    tables,
    clean: unavailable<RemotingServices['clean']>('cleaning'),
    stored: new MessageQueries({
      tables,
      consumeQueues: messaging.queues,
      log: messaging.log,
      messageIndex: messageIndexOf(site.watch),
      clock,
      settings,
    }),
    orderlyLocks,
    storeHost: () => UNKNOWN_HOST,
    delayLevelsMs: [1, 2, 3, 5, 10].map((seconds) => Math.round(seconds * secondMs)),
    hint: () => '',
  });
  messaging.transactions.connect({
    find: (audience) =>
      (producerGroupOf(audience) === null ? producers : apis.producers).find(audience),
    sendCheck: (producer, command) =>
      (producer.connectionId === undefined ? producers : apis.producers).sendCheck(
        producer,
        command,
      ),
  });
  const methods = protoMethods(PEER_SERVICE, { ...peerHandlers(apis), ...api.peerHandlers() });
  return {
    async handler(request, connection) {
      const check = audit.requested(request);
      const response = await api.handler(request, connection, INTERNAL_CALLER, connection.signal);
      check(response);
      if (apis.probe.unexpectedErrors > 0)
        world.report(
          'no-crash',
          `a remoting handler of n${nodeId} failed unexpectedly: ${lastError}`,
        );
      return response;
    },
    async peerCall(request, call) {
      const method = methods.find(({ path }) => path === call.path)!;
      if (method.kind !== 'unary') throw new Error(`${call.path} is not a unary method`);
      return method.handler(request, call);
    },
    resets: apis.resets,
    stop: () => apis.forwarder.drain(),
  };
}

/** The unary calls of an `RpcChannel` from one simulated process to another replica. */
function channelTo(site: RemotingSite, { context }: RemotingParts, nodeId: number): RpcChannel {
  const { world, network, scenario } = site;
  const { clock, simProcess } = context;
  const unary = (path: string, request: Buffer, options: PeerCallOptions): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      const { headers = {}, signal } = options;
      const timeoutMs = options.deadlineMs - clock.wallMs();
      const cancel = (): void => reject(new RpcError('CANCELLED', 'the call was canceled'));
      signal?.addEventListener('abort', cancel);
      const cancelTimer = clock.setTimer(timeoutMs, () =>
        reject(new RpcError('DEADLINE_EXCEEDED', 'no response')),
      );
      const node = site.nodes().find(({ id }) => id === nodeId)!;
      const outcome = network.call(node, {
        label: `${path} from n${site.nodeId}`,
        timeoutMs,
        run(_, gone, { remoting, clock: remoteClock }) {
          const call: CallContext = {
            path,
            peer: `replica:${site.nodeId}`,
            deadlineMs: remoteClock.wallMs() + timeoutMs,
            signal: gone,
            header: (name) => headers[name] ?? null,
            headers: () => headers,
            watchResponse: () => undefined,
            sendInitialMetadata: () => undefined,
          };
          return remoting!.peerCall(request, call).catch((error: unknown) => {
            if (isRpcError(error)) return error;
            throw error;
          });
        },
      });
      void outcome.then((result) =>
        // The caller continues only if its process is still running.
        world.schedule(0, simProcess, 'peer response', () => {
          cancelTimer();
          signal?.removeEventListener('abort', cancel);
          const neverBegun = result.kind === 'refused';
          if (result.kind !== 'ok')
            reject(new RpcError('UNAVAILABLE', 'no connection', { neverBegun }));
          else if (isRpcError(result.value)) reject(result.value);
          else resolve(result.value);
        }),
      );
    });
  const service = (name: string) => ({
    async unary(method: string, message: { readonly timeoutMs?: number }) {
      const { path, request, response } = loadService(name).get(method)!;
      // The caller's deadline is on the real clock, so use a simulated one.
      const deadlineMs = clock.wallMs() + scenario.unitMs * 0.3 + (message.timeoutMs ?? 0);
      return response.decode(await unary(path, request.encode(message), { deadlineMs }));
    },
  });
  return { unary, service } as unknown as RpcChannel;
}

/** Replaces the message index files: finds stored messages by id in the committed log. */
function messageIndexOf({ sends, oracle }: BrokerChecker): Pick<MessageIndex, 'find'> {
  return {
    async find(term, { fromPosition, endPosition, ascending, countMax }) {
      const id = [...sends.messageIds].find((one) => isDeepStrictEqual(messageIdTerm(one), term));
      const all = oracle.places(id ?? '').map(({ position }) => position);
      const positions = all.filter((at) => at >= fromPosition && at < endPosition);
      if (!ascending) positions.reverse();
      return { positions: positions.slice(0, countMax), missingBytes: 0 };
    },
  };
}

/** A dependency that only admin requests use. Any use fails the run. */
function unavailable<T extends object>(what: string): T {
  return new Proxy({} as T, {
    get(): never {
      throw new Error(`the simulator does not provide ${what}`);
    },
  });
}
