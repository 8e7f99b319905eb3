import { shareUserOf } from '@raftmq/auth';
import { isMqError, Slicer } from '@raftmq/base';
import {
  commonStatus,
  countSentMessages,
  decodeSendMessageRequest,
  decodeSendSteps,
  encodeSendMessageResponse,
  encodeSendOkResponse,
  OK_STATUS,
  peekStatusCode,
  protocolLimits,
  readPlainSend,
  resolveTopic,
  sentFieldsBytes,
  statusCode,
  statusOf,
  topicTypeFor,
  validateSendContent,
  type DecodedMessage,
  type PlainGrpcSend,
  type Status,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { SLAVE_FAILURE_TEXTS, type SendResult, type SlaveFailure } from '../../messaging.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { isNotAvailable } from '../../cluster/forwarding/forwarder.js';
import { FIELDS_BYTES_MAX, isLargeSend, UNCOUNTED_BYTES_MAX } from '../common/large-sends.js';
import { ownersOf, placementKeyOf } from '../common/message-owners.js';
import { admitSend, checkStorage, countStored, bodyBytesMax } from '../common/send-admission.js';
import { replyingMethod, type Reply } from './pipeline.js';
import { mayExceedFrame, requireReceivable } from './receivable-sends.js';
import {
  isMisrouted,
  keepsSends,
  leaderMayHave,
  placeSend,
  splitSend,
  withBrokerGroup,
} from './send-placement.js';
import { reportFailure, type ApiServices } from '../common/services.js';

/** How often one request is redirected to another broker group during a reassignment. */
const MOVES_MAX = 3;

/** SendMessage: stores a request's messages and responds when a majority of replicas has them. */
export function sendMessage(services: ApiServices): RawMethod {
  const limits = { ...protocolLimits, delayMsMax: services.settings.maxTimerDelayMs };
  const isInactive = (): boolean =>
    services.messaging.metadata.brokerGroupState(services.ownGroup) !== 'active';
  const handle = async (
    reply: Reply,
    request: Buffer,
    owner: string | null,
    moves = 0,
    isAdmitted = false,
  ): Promise<Buffer> => {
    const { call } = reply;
    const nowMs = services.clock.wallMs();
    const context = { peer: call.peer, nowMs };
    const slicer = isLargeRequest(request) ? new Slicer(services.clock, 'sends') : undefined;
    const send =
      slicer === undefined
        ? decodeSendMessageRequest(request, context)
        : await slicer.run(decodeSendSteps(request, context));
    if (slicer === undefined) validateSendContent(send, limits, nowMs);
    else
      await slicer.each(send.messages, (one) =>
        validateSendContent({ ...send, messages: [one] }, limits, nowMs),
      );
    if (owner === null && mayExceedFrame(call, request))
      await requireReceivable(services, call, request, send.messages);
    const topic = resolveTopic(send.topic, call.namespace);
    let owners: readonly string[] | null = owner === null ? null : [owner];
    // A forwarded request was already routed by the broker that forwarded it.
    if (owner === null && call.hops === 0 && send.messages.some(hasOwner))
      owners = await ownersOf(services, topic, send.messages, slicer);
    if (owners?.some((other) => other !== owners[0]) === true)
      return splitSend(
        services,
        call,
        request,
        owners,
        (part, group) => handle(reply, part, group, moves),
        slicer,
      );
    const { metadata } = services.messaging;
    const isHere = (): boolean => metadata.topic(topic) !== null || leaderMayHave(services, topic);
    const storesLocally =
      owners === null && isHere() && (call.hops > 0 || keepsSends(services, call));
    const isPlaced = owners === null && !storesLocally;
    const [group = services.ownGroup, alternative] = isPlaced
      ? await placeSend(services, topic, send.messages[0]!.messageId)
      : (owners ?? []);
    if (services.quotas.isActive && !isAdmitted) {
      const sizeBytes = send.messages.reduce((total, { body }) => total + body.length, 0);
      services.quotas.admitSend(call.caller, topic, group, send.messages.length, sizeBytes);
    }
    const hasMoved = (): boolean =>
      moves < MOVES_MAX &&
      ((storesLocally && !isHere()) ||
        (isPlaced && services.liveness.isDown(group)) ||
        isMisrouted(metadata, topic, send.messages, group));
    const store = async (): Promise<Buffer> => {
      const { messages } = send;
      const creation = admitSend(
        services,
        call.caller,
        topic,
        topicTypeFor(messages[0]!.messageType),
      );
      if (creation !== null) await creation;
      const result = await services.messaging.sends.send(
        topic,
        messages,
        call.clientId,
        slicer,
        shareUserOf(call.caller),
      );
      if (slicer?.isDue === true) await slicer.pause();
      const { firstQueueOffset, outcomes } = result;
      countStored(services, topic, messages, outcomes);
      return outcomes === null && result.slaveFailure === undefined
        ? encodeSendOkResponse(messages, firstQueueOffset)
        : encodeOutcomes(services, call, messages, result);
    };
    const run = (): Promise<Buffer> =>
      services.forwarder.bundled(call, request, group, store, hasMoved);
    // The client cannot avoid a full or overloaded broker group that it has not chosen.
    const next = isPlaced && call.hops === 0 ? alternative : undefined;
    try {
      const response =
        group === services.ownGroup
          ? await run()
          : withBrokerGroup(call, await reply.forwardSend(group, request, run), group);
      if (next === undefined || peekStatusCode(response) !== statusCode.TOO_MANY_REQUESTS)
        return response;
    } catch (error) {
      const isRefused = isMqError(error) && error.status === statusCode.TOO_MANY_REQUESTS;
      if (next === undefined || !isRefused) {
        if (!isNotAvailable(error) || call.hops > 0 || !hasMoved()) throw error;
        return handle(reply, request, null, moves + 1);
      }
    }
    return handle(reply, request, next, moves);
  };
  /** The fast path, for a request that is already validated. */
  const handlePlain = (reply: Reply, send: PlainGrpcSend): void => {
    const { messaging, quotas, ownGroup, forwarder, probe } = services;
    const { call, request } = reply;
    const { count, bodiesSizeBytes } = send;
    const topic = resolveTopic(send.topic, call.namespace);
    const isKept = call.hops > 0 ? !isInactive() : keepsSends(services, call);
    if (messaging.metadata.topic(topic) === null || !isKept)
      return reply.follow(handle(reply, request, null));
    if (quotas.isActive) quotas.admitSend(call.caller, topic, ownGroup, count, bodiesSizeBytes);
    const general = (): Promise<Buffer> => handle(reply, request, null, 0, true);
    if (!messaging.role.writable) {
      return forwarder.bundledWithListener(call, request, general, isInactive, {
        responded: (response) => reply.send(response),
        failed(error) {
          if (isNotAvailable(error) && call.hops === 0 && isInactive()) reply.follow(general());
          else reply.fail(error);
        },
      });
    }
    checkStorage(services, topic);
    const isTaken = messaging.sends.sendPlain(topic, send, call.clientId, {
      stored(result) {
        probe.sent(topic, count, bodiesSizeBytes);
        if (result.slaveFailure === undefined) reply.send(send.response(result.firstQueueOffset));
        else reply.send(encodeOutcomes(services, call, send.messages(), result));
      },
      failed: (error) => (isNotAvailable(error) ? reply.follow(general()) : reply.fail(error)),
    });
    if (!isTaken) reply.follow(general());
  };
  const handleInOrder = (reply: Reply, isLarge: boolean): void => {
    const { call, request } = reply;
    reply.follow(
      services.largeSends.inOrder(call.peer, isLarge, () => handle(reply, request, null)),
    );
  };
  return replyingMethod(services, 'SendMessage', (reply) => {
    reply.admitSend();
    limits.bodySizeBytesMax = bodyBytesMax(services);
    const { call, request } = reply;
    const { largeSends } = services;
    const isLarge = isLargeRequest(request) || mayExceedFrame(call, request);
    if (call.hops === 0 && (isLarge || largeSends.blocks(call.peer)))
      return handleInOrder(reply, isLarge);
    const plain = isLarge ? null : readPlainSend(request, limits);
    if (plain === null) reply.follow(handle(reply, request, null));
    else handlePlain(reply, plain);
  });
}

function isLargeRequest(request: Buffer): boolean {
  const { length } = request;
  if (length <= UNCOUNTED_BYTES_MAX) return false;
  if (isLargeSend(0, length, 0)) return true;
  const fieldsBytes = length > FIELDS_BYTES_MAX ? sentFieldsBytes(request, FIELDS_BYTES_MAX) : 0;
  return (
    fieldsBytes > FIELDS_BYTES_MAX || isLargeSend(countSentMessages(request), length, fieldsBytes)
  );
}

/** The statuses that RocketMQ's proxy uses for these send results. */
function slaveStatus(failure: SlaveFailure): Status {
  const name = failure === 'FLUSH_SLAVE_TIMEOUT' ? 'SLAVE_PERSISTENCE_TIMEOUT' : 'HA_NOT_AVAILABLE';
  return { code: statusCode[name], message: SLAVE_FAILURE_TEXTS[failure] };
}

function hasOwner(message: DecodedMessage): boolean {
  return placementKeyOf(message) !== null;
}

function encodeOutcomes(
  services: ApiServices,
  { language }: ApiCall,
  messages: readonly DecodedMessage[],
  result: SendResult,
): Buffer {
  const outcomes: NonNullable<SendResult['outcomes']> =
    result.outcomes ??
    messages.map((_, i) => {
      return { offset: result.firstQueueOffset + i, recallHandle: '', isNew: true, error: null };
    });
  const stored = result.slaveFailure === undefined ? OK_STATUS : slaveStatus(result.slaveFailure);
  for (const error of new Set(outcomes.map((outcome) => outcome.error)))
    if (error !== null) reportFailure(services, 'SendMessage', error);
  const entries = messages.map(({ messageId }, i) => {
    const { offset, recallHandle, error, transactionId = messageId } = outcomes[i]!;
    const status = error === null ? stored : statusOf(error, language);
    return { status, messageId, transactionId, offset, recallHandle };
  });
  const status = commonStatus(entries.map((entry) => entry.status));
  return encodeSendMessageResponse({ status, entries });
}
