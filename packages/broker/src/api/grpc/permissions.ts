import {
  onGroup,
  onOrigin,
  onTopic,
  type Action,
  type GrpcApi,
  type GrpcRequest,
  type Permission,
} from '@raftmq/auth';
import {
  clientType,
  decodeAckMessageRequest,
  decodeChangeInvisibleDurationRequest,
  decodeEndTransactionRequest,
  decodeForwardToDeadLetterRequest,
  decodeGroupOffsetRequest,
  decodeHeartbeatRequest,
  decodeNotifyClientTerminationRequest,
  decodePullMessageRequest,
  decodeQueryAssignmentRequest,
  decodeQueryOffsetRequest,
  decodeQueryRouteRequest,
  decodeRecallMessageRequest,
  decodeReceiveMessageRequest,
  decodeSyncLiteSubscriptionRequest,
  encodeStatusResponse,
  parseClientLanguage,
  peekSendTopic,
  resolveGroup,
  resolveTopic,
  statusOf,
  type Resource,
  checkRequestSize,
} from '@raftmq/protocol';
import { decodeTelemetryCommand, resourceOf } from '../../cluster/clients/telemetry-command.js';

/** The resources that a request names. */
interface Named {
  readonly group?: Resource | null;
  readonly topic?: Resource;
}

/** Requires the same actions on a request's group and topic, resolved as the handlers do. */
function on(
  decode: (bytes: Buffer) => Named,
  ...actions: Action[]
): (request: GrpcRequest) => Permission[] {
  return ({ bytes, context }) => {
    checkRequestSize(bytes);
    const { group, topic } = decode(bytes);
    const namespace = context.header('x-mq-namespace') ?? '';
    return [
      ...(group ? [onGroup(resolveGroup(group, namespace), ...actions)] : []),
      ...(topic ? [onTopic(resolveTopic(topic, namespace), ...actions)] : []),
    ];
  };
}

/** The permissions for one Telemetry command. Only Settings name resources. */
function telemetry(request: GrpcRequest): Permission[] {
  const { publishing, subscription } = decodeTelemetryCommand(request.bytes).settings ?? {};
  const namespace = request.context.header('x-mq-namespace') ?? '';
  const need = (topic: Resource, action: Action): Permission =>
    onTopic(resolveTopic(topic, namespace), action);
  return [
    ...(publishing?.topics ?? []).map((topic) => need(resourceOf(topic), 'Pub')),
    ...(subscription
      ? [onGroup(resolveGroup(resourceOf(subscription.group), namespace), 'Sub')]
      : []),
    ...(subscription?.subscriptions ?? []).map(({ topic }) => need(resourceOf(topic), 'Sub')),
  ];
}

/** A producer belongs to no group, whatever its heartbeat says. */
function heartbeatGroup(bytes: Buffer): Named {
  const request = decodeHeartbeatRequest(bytes);
  return request.clientType === clientType.PRODUCER ? {} : request;
}

const PERMISSIONS = {
  QueryRoute: on((bytes) => ({ topic: decodeQueryRouteRequest(bytes).topic }), 'Pub', 'Sub', 'Get'),
  QueryAssignment: on(decodeQueryAssignmentRequest, 'Sub'),
  Heartbeat: on(heartbeatGroup, 'Sub'),
  Telemetry: telemetry,
  NotifyClientTermination: on(
    (bytes) => ({ group: decodeNotifyClientTerminationRequest(bytes) }),
    'Sub',
  ),
  // The handler rejects a request whose messages have different topics.
  SendMessage: ({ bytes, context }: GrpcRequest) => {
    const topic = resolveTopic(peekSendTopic(bytes), context.header('x-mq-namespace') ?? '');
    // The properties that name an origin are reserved in this protocol.
    return [onTopic(topic, 'Pub'), ...onOrigin(topic, '')];
  },
  RecallMessage: on(decodeRecallMessageRequest, 'Pub'),
  EndTransaction: on(decodeEndTransactionRequest, 'Pub'),
  ReceiveMessage: on(decodeReceiveMessageRequest, 'Sub'),
  AckMessage: on(decodeAckMessageRequest, 'Sub'),
  ChangeInvisibleDuration: on(decodeChangeInvisibleDurationRequest, 'Sub'),
  ForwardMessageToDeadLetterQueue: on(decodeForwardToDeadLetterRequest, 'Sub'),
  SyncLiteSubscription: on(decodeSyncLiteSubscriptionRequest, 'Sub'),
  PullMessage: on(decodePullMessageRequest, 'Sub'),
  UpdateOffset: on(decodeGroupOffsetRequest, 'Sub', 'Update'),
  GetOffset: on(decodeGroupOffsetRequest, 'Sub', 'Get'),
  QueryOffset: on(decodeQueryOffsetRequest, 'Sub', 'Get'),
};

/** The methods with declared permissions. No other method can be registered. */
export type MessagingMethod = keyof typeof PERMISSIONS;

/** Authorization of the gRPC API. A denial is a Status in the response, where SDKs look for it. */
export const messagingApi: GrpcApi = {
  name: 'grpc',
  needOf: (method) => PERMISSIONS[method as MessagingMethod],
  refusal: (error, context) =>
    encodeStatusResponse(statusOf(error, parseClientLanguage(context.header('x-mq-language')))),
};
