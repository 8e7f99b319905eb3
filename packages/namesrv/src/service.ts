import { errorText, MqError, type Clock, type DebugInfo, type Logger } from '@raftmq/base';
import { loadService, type ProtoHandlers, type RpcStream } from '@raftmq/rpc';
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
import { type NamesrvProbe } from './probe.js';
import { type RouteTable } from './route-table.js';

interface ServiceParts {
  readonly table: RouteTable;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly probe: NamesrvProbe;
  readonly checks: BrokerChecks;
  readonly debugInfo: () => Promise<DebugInfo>;
  /** The open Register streams: the owner ends them when it closes. */
  readonly streams: Set<RpcStream<BrokerRegistration, RegistrationAck>>;
}

const NEEDS: Readonly<Record<string, RequiredPermissions<GrpcRequest>>> = {
  Register: 'broker',
  GetDebugInfo: 'broker',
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
export function namesrvHandlers(parts: ServiceParts): ProtoHandlers {
  const { table, clock, probe } = parts;
  return {
    Register: {
      bidi: (stream) => receiveRegistrations(parts, stream),
    },
    GetTopicRoute: {
      unary({ topic }: { readonly topic: string }): { brokerGroups: GroupRoute[] } {
        probe.topicQueries++;
        return { brokerGroups: table.topicRoute(topic, clock.monotonicMs()) };
      },
    },
    GetDebugInfo: { unary: parts.debugInfo },
    GetCluster: {
      unary({ withAbsentPairs }: { readonly withAbsentPairs: boolean }): {
        brokerGroups: GroupRoute[];
      } {
        probe.clusterQueries++;
        const absent = withAbsentPairs ? table.absentPairs() : [];
        return { brokerGroups: [...table.cluster(clock.monotonicMs()), ...absent] };
      },
    },
  };
}

function receiveRegistrations(
  parts: ServiceParts,
  stream: RpcStream<BrokerRegistration, RegistrationAck>,
): void {
  const { table, clock, logger, probe, streams, checks } = parts;
  let replica: { group: string; nodeId: number } | null = null;
  let hasOmitted = false;
  streams.add(stream);
  stream.listen({
    message(registration) {
      if (registration.verdict) return checks.responded(registration.verdict);
      checks.registered(stream, registration.accessControl ?? '');
      probe.registrations++;
      const { brokerGroup: group, nodeId, term, leaderId } = registration;
      const ack = table.register(registration, stream, clock.monotonicMs());
      stream.write(ack);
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
  });
}
