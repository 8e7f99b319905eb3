import { shareUserOf } from '@raftmq/auth';
import { isMqError, MqError, type WallMs } from '@raftmq/base';
import {
  clientType,
  consumeLimits,
  decodeReceiveMessageRequest,
  encodeReceiveDeliveryTimestamp,
  encodeReceiveMessageRequest,
  encodeStatusResponse,
  encodeTopicResource,
  grpcSdk,
  OK_STATUS,
  parseMessageFilter,
  statusCode,
  storedBodySizeBytes,
  type ReceiveMessageRequest,
  type Status,
} from '@raftmq/protocol';
import { type RawMethod, type StreamWriter } from '@raftmq/rpc';
import { READABLE, type DeliveredMessage } from '../../messaging.js';
import { UndeliveredReturns, ForwardingWriter } from './undelivered-returns.js';
import { withEnvelope, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { isNotAvailable } from '../../cluster/forwarding/forwarder.js';
import { groupWithTopic } from '../common/find-topic.js';
import { forwardableDeliveries } from '../common/forwarded-deliveries.js';
import { watchRenewals } from '../common/object-permissions.js';
import { pollBrokerGroups } from './poll-broker-groups.js';
import { streamMethod } from './pipeline.js';
import { groupOfBrokerName } from './route-entries.js';
import { writeMessages } from './write-messages.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';
import { readableDeliveries } from '../common/readable-bodies.js';
import {
  checkRetryFilter,
  permittedDeliveries,
  retryAccessOf,
} from '../common/retry-permissions.js';
import { NO_MESSAGE, type CheckedPull } from './pull-message.js';

/** The request timeout, past its polling time, at a broker group that the client did not address. */
const OTHER_GROUP_TIMEOUT_MS = 10_000;
/** Half of the SDKs' default request timeout, which is what RocketMQ reserves for the response. */
const IMPLIED_MARGIN_MS = 1_500;
/** At this many forwarded requests, receives stop polling other broker groups. */
const FORWARDED_MAX = 1_000;

/** A request with everything checked and defaults filled in. */
interface CheckedReceive extends CheckedPull {
  readonly invisibleMs: number;
  readonly autoRenew: boolean;
  readonly attemptId: string | null;
}

/**
 * ReceiveMessage: delivers messages under a lease, with long polling. The response is a status, one
 * part per message, and the delivery timestamp. Nothing is written before the outcome is known.
 *
 * Like RocketMQ, it ignores the request's queue id, which SDKs use inconsistently. A poll reads all
 * queues of the topic in the broker group that the request names.
 */
export function receiveMessage(services: ApiServices): RawMethod {
  return streamMethod(
    services,
    'ReceiveMessage',
    async (call, bytes, writer) => {
      const request = decodeReceiveMessageRequest(bytes);
      const checked = checkReceive(services, request, call);
      call = withClientType(services, call, checked.topic);
      services.registry.owners.claim(call.clientId, call.caller);
      services.quotas.admitConnection(call.caller, checked.topic);
      const target = await targetGroup(services, request, checked.topic);
      const others = await otherGroups(services, call, checked, target);
      if (others.length === 0)
        return receiveFrom(services, call, request, checked, bytes, target, writer);
      const { clock, liveness } = services;
      const live = [target, ...others].filter((one) => !liveness.isDown(one));
      const group = live[0] ?? target;
      const timeLeftMs = (): number => timeToWaitMs(services, call);
      const code = await pollBrokerGroups(
        [group, ...live.slice(1)],
        { clock, waitMs: Math.min(checked.pollingMs, timeLeftMs()), timeLeftMs },
        writer,
        (at, pollingMs, response) => {
          const part = { ...request, brokerName: at, longPollingMs: pollingMs };
          const deadlineMs = clock.wallMs() + pollingMs + OTHER_GROUP_TIMEOUT_MS;
          const own = at === group ? call : { ...call, deadlineMs };
          const encoded = encodeReceiveMessageRequest(part);
          const isDown = (): boolean => live.length > 1 && liveness.isDown(at);
          const one = { ...checked, pollingMs };
          return receiveFrom(services, own, part, one, encoded, at, response, isDown);
        },
      );
      if (code !== null) return code;
      writeFailure(writer, NO_MESSAGE, services.clock.wallMs());
      return NO_MESSAGE.code;
    },
    writeFailure,
  );
}

/**
 * Receives from one broker group, locally or by forwarding. Not `async`: tens of thousands of long
 * polls may wait here, and a suspended function would retain about 500 bytes for each.
 * @param isDown ends the wait for a leader, because another broker group can serve the client
 */
function receiveFrom(
  services: ApiServices,
  call: ApiCall,
  request: ReceiveMessageRequest,
  checked: CheckedReceive,
  bytes: Buffer,
  group: string,
  writer: StreamWriter<Buffer>,
  isDown?: () => boolean,
): Promise<number> {
  const returns = new UndeliveredReturns(services, call, request, group);
  const passing = new ForwardingWriter(writer);
  let code: number = statusCode.OK;
  let hasMessages = false;
  const here = (): Promise<void> => {
    // The client may hold leases from an earlier leader, even if this poll finds nothing.
    if (checked.autoRenew && call.caller.isChecked && exists(services, checked))
      watchRenewals(services, call, checked.group, checked.topic);
    return pollWithinQuotas(services, call, checked).then(async (leased) => {
      if (checked.autoRenew && leased.length > 0)
        watchRenewals(services, call, checked.group, checked.topic);
      const permitted = permittedDeliveries(services, call.caller, checked, leased);
      const readable = readableDeliveries(services, checked, permitted, grpcSdk.bodyReader(call));
      const converted = readable instanceof Promise ? await readable : readable;
      const forwarder = call.hops > 0 ? call.context.connection : null;
      const forwardable = forwardableDeliveries(services, forwarder, checked, converted);
      const messages = forwardable instanceof Promise ? await forwardable : forwardable;
      hasMessages = messages.length > 0;
      code = await deliver(services, call, request, checked, messages, writer, returns);
    });
  };
  return services.forwarder.stream(call, bytes, group, passing, here, isDown).then(
    () => {
      if (passing.handles.length > 0) returns.settle(passing.handles, passing.sent, writer);
      else if (!hasMessages) returns.withoutMessages(passing.code, checked.pollingMs);
      return code;
    },
    (error: unknown) => {
      if (!hasMessages && passing.handles.length === 0)
        returns.withoutMessages(isMqError(error) ? error.status : null, checked.pollingMs);
      // If the outcome is unknown, an empty response would hide a possible delivery.
      if (!isNotAvailable(error) || !(services.draining() || isDown?.() === true)) throw error;
      // After an empty response the client polls again: on a new connection, or another broker group.
      writeFailure(writer, NO_MESSAGE, services.clock.wallMs());
      return NO_MESSAGE.code;
    },
  );
}

/** The client's type decides what it gets from a LITE topic, and the leader may not know it. */
function withClientType(
  { messaging, registry }: ApiServices,
  call: ApiCall,
  topic: string,
): ApiCall {
  if ((messaging.metadata.topic(topic)?.type ?? 'LITE') !== 'LITE') return call;
  if (call.envelope.clientType !== clientType.UNSPECIFIED) return call;
  const known = registry.grpc.describe(call.clientId)?.clientType ?? clientType.UNSPECIFIED;
  return withEnvelope(call, { clientType: known });
}

function exists(
  { messaging: { metadata } }: ApiServices,
  { group, topic }: CheckedReceive,
): boolean {
  return metadata.group(group) !== null && metadata.topic(topic) !== null;
}

/** The other broker groups to poll, for a client that addresses only one per call. */
async function otherGroups(
  services: ApiServices,
  call: ApiCall,
  { topic, autoRenew }: CheckedReceive,
  requested: string,
): Promise<readonly string[]> {
  if (autoRenew || call.hops > 0 || !services.directory.mayHaveOthers) return [];
  const groups = await services.directory.groupsOf(topic);
  const others = groups.filter(
    (other) => other.group !== requested && (other.topic.permission & READABLE) !== 0,
  );
  if (others.length === 0 || services.forwarder.inFlight >= FORWARDED_MAX) return [];
  return others.map(({ group }) => group);
}

/**
 * A poll that outlives its call would lose what it is given: several SDKs set the deadline to the
 * polling time itself.
 */
function timeToWaitMs({ clock }: ApiServices, call: ApiCall): number {
  return Math.max(0, call.deadlineMs - clock.wallMs() - consumeLimits.deadlineMarginMs);
}

/** Writes a response without messages: a status and the delivery timestamp. */
function writeFailure(writer: StreamWriter<Buffer>, status: Status, nowMs: WallMs): void {
  writer.write(encodeStatusResponse(status));
  writer.write(encodeReceiveDeliveryTimestamp(nowMs));
}

/**
 * The polling time of an SDK that names none, such as Java 5.0.3. Its deadline is its polling
 * time plus its request timeout, so a part of the remaining time is meant for the response.
 */
function impliedPollingMs({ clock }: ApiServices, call: ApiCall): number {
  const leftMs = call.deadlineMs - clock.wallMs();
  return leftMs - Math.min(IMPLIED_MARGIN_MS, leftMs / 2);
}

function checkReceive(
  services: ApiServices,
  request: ReceiveMessageRequest,
  call: ApiCall,
): CheckedReceive {
  const topic = topicOf(request.topic, call);
  const group = groupOf(request.group, call);
  const invisibleMs = request.autoRenew ? consumeLimits.autoRenewInvisibleMs : request.invisibleMs;
  if (
    invisibleMs === null ||
    !(
      invisibleMs >= consumeLimits.receiveInvisibleMsMin &&
      invisibleMs <= consumeLimits.invisibleMsMax
    )
  ) {
    // Starts with RocketMQ's text, which its end-to-end tests match.
    const fault = (invisibleMs ?? 0) > consumeLimits.invisibleMsMax ? 'large' : 'small';
    throw new MqError(
      'ILLEGAL_INVISIBLE_TIME',
      `the invisibleTime is too ${fault}: it is ${invisibleMs === null ? 'missing' : `${invisibleMs} ms`}, and must be from ${consumeLimits.receiveInvisibleMsMin} to ${consumeLimits.invisibleMsMax} ms`,
    );
  }
  const filter = parseMessageFilter(request.filterType, request.filterExpression);
  const polling = request.longPollingMs ?? Math.floor(impliedPollingMs(services, call));
  return {
    topic,
    group,
    filter: checkRetryFilter(call.caller, topic, filter),
    batchSize: Math.min(Math.max(1, request.batchSize), consumeLimits.batchSizeMax),
    invisibleMs,
    autoRenew: request.autoRenew,
    pollingMs: Math.min(Math.max(0, polling), consumeLimits.longPollingMsMax),
    attemptId: request.attemptId,
  };
}

/**
 * The group that the broker name of the queue stands for; an unknown name falls back to any group
 * with the topic.
 */
async function targetGroup(
  services: ApiServices,
  request: ReceiveMessageRequest,
  topic: string,
): Promise<string> {
  const named = groupOfBrokerName(request.brokerName);
  if (named === services.ownGroup && services.messaging.metadata.topic(topic) !== null)
    return named;
  const { directory, messaging } = services;
  const isNamed = ({ group }: { readonly group: string }): boolean => group === named;
  if ((await directory.groupsOf(topic)).some(isNamed)) return named;
  if (messaging.metadata.memberGroups().includes(named)) {
    // The poll would otherwise wait at another broker group, and miss the messages of this one.
    const groups = await directory.currentGroupsOf(topic);
    if ([...groups, ...directory.absentFrom(topic, groups)].some(isNamed)) return named;
  }
  return groupWithTopic(services, topic, (group) => (group.topic.permission & READABLE) !== 0);
}

function pollWithinQuotas(
  services: ApiServices,
  call: ApiCall,
  checked: CheckedReceive,
): Promise<readonly DeliveredMessage[]> {
  if (!services.quotas.isActive) return poll(services, call, checked);
  const pollingMs = Math.min(checked.pollingMs, timeToWaitMs(services, call));
  return services.quotas
    .admitPoll(call.caller, { ...checked, pollingMs }, call.context.signal)
    .then((admitted) => poll(services, call, admitted));
}

function poll(
  services: ApiServices,
  call: ApiCall,
  checked: CheckedReceive,
): Promise<readonly DeliveredMessage[]> {
  const { messaging, clock } = services;
  const pollingMs = Math.min(checked.pollingMs, timeToWaitMs(services, call));
  return messaging.consumers.receive({
    user: shareUserOf(call.caller),
    group: checked.group,
    topic: checked.topic,
    queueId: null,
    batchSize: checked.batchSize,
    invisibleMs: checked.invisibleMs,
    autoRenew: checked.autoRenew,
    isOrdinary:
      call.envelope.clientType === clientType.SIMPLE_CONSUMER ||
      call.envelope.clientType === clientType.PUSH_CONSUMER,
    retryAccess: call.caller.isChecked
      ? retryAccessOf(services, call.caller, checked.group)
      : undefined,
    isSequential: grpcSdk.consumesSequentially(call),
    clientId: call.clientId,
    pollingMs,
    filter: checked.filter,
    attemptId: checked.attemptId,
    ageMs: clock.monotonicMs() - call.receivedAtMs,
    signal: call.context.signal,
  });
}

async function deliver(
  { clock, probe, quotas }: ApiServices,
  call: ApiCall,
  request: ReceiveMessageRequest,
  { topic, group }: { readonly topic: string; readonly group: string },
  messages: readonly DeliveredMessage[],
  writer: StreamWriter<Buffer>,
  returns: UndeliveredReturns,
): Promise<number> {
  if (messages.length === 0) {
    probe.received(topic, group, 0, 0);
    writeFailure(writer, NO_MESSAGE, clock.wallMs());
    return NO_MESSAGE.code;
  }
  const handles = messages.map(({ receiptHandle }) => receiptHandle);
  const nowMs = clock.wallMs();
  writer.write(encodeStatusResponse(OK_STATUS));
  const resource = encodeTopicResource(request.topic);
  const written = await writeMessages(messages, resource, grpcSdk.bodyDigest(call), writer);
  if (written === messages.length) writer.write(encodeReceiveDeliveryTimestamp(nowMs));
  let sizeBytes = 0;
  for (let i = 0; i < written; i++) sizeBytes += storedBodySizeBytes(messages[i]!.record);
  returns.settle(handles, written, writer);
  probe.received(topic, group, written, sizeBytes);
  quotas.consumed(call.caller, { topic, group }, written, sizeBytes);
  return statusCode.OK;
}
