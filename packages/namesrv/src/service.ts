import {
  BoundedMap,
  errorText,
  MqError,
  Slicer,
  type Clock,
  type DebugInfo,
  type Logger,
} from '@raftmq/base';
import {
  type CallContext,
  CodecStream,
  loadService,
  type MessageCodec,
  protoMethods,
  type RawMethod,
  type RpcStream,
  type StreamListener,
  type NodeTls,
} from '@raftmq/rpc';
import {
  onCluster,
  onTopic,
  type GrpcApi,
  type GrpcRequest,
  type RequiredPermissions,
} from '@raftmq/auth';
import {
  NAMESRV_SERVICE,
  type BrokerRegistration,
  type GroupRoute,
  type RegistrationAck,
} from '@raftmq/protocol';
import { type BrokerChecks } from './broker-checks.js';
import { type ClientNetworks } from './client-networks.js';
import { type NamesrvProbe } from './probe.js';
import { readRegistration, wellFormed, type ReaderParts } from './registration-reader.js';
import { type Network, type RouteTable } from './route-table.js';
import { type ShareReport } from './share-report.js';

interface ServiceParts extends ReaderParts {
  readonly shares: ShareReport;
  readonly tls: Pick<NodeTls, 'repeatedRefusals'>;
  readonly table: RouteTable;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly probe: NamesrvProbe;
  readonly checks: BrokerChecks;
  readonly clientNetworks: ClientNetworks;
  readonly networkAt: (localPort: number) => Network;
  readonly debugInfo: () => Promise<DebugInfo>;
  /** The open Register streams: the owner ends them when it closes. */
  readonly streams: Set<RpcStream<BrokerRegistration, RegistrationAck>>;
}

/** A response with more broker groups is encoded in slices. */
const FEW_GROUPS_MAX = 64;
/** Beyond this many recovered broker groups, the oldest reservation is forgotten. */
const RESERVED_TERMS_MAX = 1_024;
const RESERVED_NAME_LENGTH_MAX = 512;

const NEEDS: Readonly<Record<string, RequiredPermissions<GrpcRequest>>> = {
  Register: 'broker',
  GetDebugInfo: 'broker',
  GetClientNetwork: 'broker',
  ReserveTerm: 'broker',
  GetTopicRoute: ({ bytes }) => [onTopic(topicIn(bytes), 'Pub', 'Sub', 'Get')],
  GetCluster: () => [onCluster('Get')],
};

/** The gRPC API of a NameServer, with the permissions that its methods require. */
export const namesrvApi: GrpcApi = { name: 'namesrv', needOf: (method) => NEEDS[method] };

function topicIn(bytes: Buffer): string {
  const { request } = loadService(NAMESRV_SERVICE).get('GetTopicRoute')!;
  try {
    return (request.decode(bytes) as { topic: string }).topic;
  } catch (error) {
    throw new MqError('BAD_REQUEST', `invalid TopicRouteRequest: ${errorText(error)}`);
  }
}

/** The RPCs of a NameServer over its route table. */
export function namesrvMethods(parts: ServiceParts): RawMethod[] {
  const { table, clock, probe } = parts;
  const reservedTerms = new BoundedMap<string, number>(RESERVED_TERMS_MAX);
  const reserveTerm = ({ name, term }: { name: string; term: number }): object => {
    if (name.length > RESERVED_NAME_LENGTH_MAX)
      throw new MqError('BAD_REQUEST', `a name has at most ${RESERVED_NAME_LENGTH_MAX} characters`);
    const earlierTerm = reservedTerms.get(name) ?? 0;
    reservedTerms.set(name, Math.max(term, earlierTerm));
    return { earlierTerm };
  };
  return [
    registerMethod(parts),
    routeMethod('GetTopicRoute', parts, ({ topic }: { readonly topic: string }, network) => {
      probe.topicQueries++;
      return table.topicRoute(topic, clock.monotonicMs(), network);
    }),
    routeMethod('GetCluster', parts, (request: { readonly withAbsentPairs: boolean }, network) => {
      probe.clusterQueries++;
      const absent = request.withAbsentPairs ? table.absentPairs() : [];
      return [...table.cluster(clock.monotonicMs(), network), ...absent];
    }),
    ...protoMethods(NAMESRV_SERVICE, {
      GetDebugInfo: { unary: parts.debugInfo },
      GetClientNetwork: { unary: ({ host }: { host: string }) => parts.clientNetworks.of(host) },
      ReserveTerm: { unary: reserveTerm },
    }),
  ];
}

function routeMethod(
  name: string,
  { clock, networkAt }: ServiceParts,
  query: (request: never, network: Network) => GroupRoute[],
): RawMethod {
  const slicer = new Slicer(clock);
  const { path, request, response } = loadService(NAMESRV_SERVICE).get(name)!;
  const handler = async (bytes: Buffer, { connection }: CallContext): Promise<Buffer> => {
    const network = networkAt(connection?.localPort ?? 0);
    const brokerGroups = query(wellFormed(() => request.decode(bytes)) as never, network);
    if (brokerGroups.length <= FEW_GROUPS_MAX) return response.encode({ brokerGroups });
    return Buffer.concat(
      await slicer.map(brokerGroups, (one) => response.encode({ brokerGroups: [one] })),
    );
  };
  return { kind: 'unary', path, handler };
}

/** The Register stream. The authorizer ends an unsigned one before any body is read. */
function registerMethod(parts: ServiceParts): RawMethod {
  const { path, request, response } = loadService(NAMESRV_SERVICE).get('Register')!;
  const handler = (raw: RpcStream<Buffer, Buffer>): void => {
    const stream = new CodecStream(raw, request as MessageCodec<BrokerRegistration>, response);
    const listener = registrationListener(parts, stream);
    raw.listen({
      ...listener,
      message: (bytes) => readRegistration(parts, raw, bytes, (one) => listener.message(one)),
    });
  };
  return { kind: 'bidi', path, memory: parts.memory, handler };
}

function registrationListener(
  parts: ServiceParts,
  stream: RpcStream<BrokerRegistration, RegistrationAck>,
): StreamListener<BrokerRegistration> {
  const { table, clock, logger, probe, streams, checks, shares, tls } = parts;
  let replica: { group: string; nodeId: number } | null = null;
  let hasOmitted = false;
  streams.add(stream);
  return {
    message(registration) {
      if (registration.verdict) return checks.responded(registration.verdict);
      checks.registered(stream, registration.accessControl ?? '');
      probe.registrations++;
      const { brokerGroup: group, nodeId, term, leaderId } = registration;
      const ack = table.register(registration, stream, clock.monotonicMs());
      stream.write({
        ...ack,
        reachedShares: shares.reached(),
        tlsRefusals: tls.repeatedRefusals(),
      });
      if (ack.refused !== '') {
        probe.refusedRegistrations++;
        logger.warn({ group, nodeId, reason: ack.refused }, 'registration refused');
        return;
      }
      const { omittedTopics = 0, maxTopics } = ack;
      if (omittedTopics > 0 && !hasOmitted)
        logger.warn(
          { group, nodeId, omittedTopics, maxTopics },
          'topics have no route; delete topics or raise maxTopics',
        );
      hasOmitted = omittedTopics > 0;
      if (replica === null) {
        replica = { group, nodeId };
        logger.info({ group, nodeId, term, leaderId }, 'replica registered');
      }
    },
    ended: () => stream.end(),
    closed() {
      streams.delete(stream);
      checks.left(stream);
      table.streamClosed(stream);
      if (replica !== null) logger.info({ ...replica }, 'replica left');
    },
  };
}
