import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  batchAckBody,
  responseCode,
  consumeLimits,
  fieldsResponse,
  isGroupTopic,
  isPopRetryTopic,
  jsonResponse,
  parsePopReceipt,
  popReceiptProperty,
  recordOfDelivery,
  remotingSdk,
  storedBornTimestampMs,
  SUCCESS,
  Values,
  consumerRecord,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { notLeading } from '../../leader/common/leadership.js';
import { needsOldBrokers } from '../../leader/metadata/migration-records.js';
import { optionsOf } from '../../leader/metadata/options.js';
import { READABLE, type AckTarget } from '../../messaging.js';
import { forwardableDeliveries } from '../common/forwarded-deliveries.js';
import { groupBehavior } from '../common/services.js';
import {
  admitConsumer,
  consumedQueue,
  type Call,
  type Methods,
  type RemotingServices,
  identify,
} from './call.js';
import { memberIds } from './clients.js';
import { confirmRetryLimit, retryLimitFields, shownRetries } from './pop-retry-limit.js';
import { consumerFilter, deliver, pollingMs } from './pull.js';
import { RECENT_LOG_BYTES } from './start-position.js';
import { abandonDelivery, readableDeliveries } from '../common/readable-bodies.js';
import { permittedDeliveries, retryAccessOf } from '../common/retry-permissions.js';

/** The `initMode` of a consumer that does not start at the first offset. */
const INIT_AT_END = 1;

/** Server-side rebalancing and POP consumption. POP uses the same leases as gRPC ReceiveMessage. */
export const popMethods: Methods = {
  QUERY_ASSIGNMENT: { atLeader: assignment },
  POP_MESSAGE: {
    admit: admitConsumer,
    before(services, call, connection) {
      identify(services, call);
      return retryLimitFields(services, call, connection);
    },
    atLeader: pop,
  },
  ACK_MESSAGE: {
    before: confirmRetryLimit,
    async atLeader(services, { fields }) {
      const { group, topic, target } = deliveryOf(services, fields);
      const [error] = await services.messaging.receipts.ack(group, topic, [target]);
      if (error) throw error;
      return SUCCESS;
    },
  },
  BATCH_ACK_MESSAGE: { atLeader: batchAck },
  CHANGE_MESSAGE_INVISIBLETIME: { atLeader: changeInvisible },
};

/**
 * The Rust client acknowledges only in this way, and Apache's proxy can. The request has no receipt
 * handles, so the short ones stand for them. It fails if any message is refused; the others count.
 */
async function batchAck(
  { messaging, quotas }: RemotingServices,
  { request, caller }: Call,
): Promise<FrameContent> {
  const { receipts, role } = messaging;
  if (!role.writable) throw notLeading();
  const acks = batchAckBody(request.body);
  const count = acks.reduce((sum, { offsets }) => sum + offsets.length, 0);
  quotas.writes.admit(shareUserOf(caller), Math.max(1, count));
  const results = acks.map(({ offsets, shortHandle, ...queue }) => {
    const targets = offsets.map((offset) => ({
      messageId: '',
      receiptHandle: receipts.fullHandle(queue, offset, shortHandle),
    }));
    return receipts.ack(queue.group, queue.topic, targets);
  });
  const error = (await Promise.all(results)).flat().find((one) => one !== null);
  if (error) throw error;
  return SUCCESS;
}

/** A push consumer sends this request only for a message for which its listener has failed. */
async function changeInvisible(
  services: RemotingServices,
  { fields }: Call,
): Promise<FrameContent> {
  const { receipts, role } = services.messaging;
  if (!role.writable) throw notLeading();
  const invisibleTime = fields.between('invisibleTime', 0, consumeLimits.invisibleMsMax);
  const { group, topic, target, isLastAttempt } = deliveryOf(services, fields);
  const suspend = fields.flag('suspend');
  // Afterward, the message may already belong to another consumer.
  const reviveQid = receipts.shortHandle(group, topic, target);
  if (isLastAttempt && !suspend) await receipts.forwardToDeadLetterQueue(group, topic, target);
  else await receipts.changeInvisible(group, topic, target, invisibleTime, suspend);
  return fieldsResponse({ popTime: services.clock.wallMs(), invisibleTime, reviveQid });
}

async function assignment(
  services: RemotingServices,
  { request, caller }: Call,
): Promise<FrameContent> {
  const { directory, settings, messaging } = services;
  const body = Values.ofJson(request.body);
  // Only the old brokers know the queues of both sides. The client asks a random broker each time.
  if (needsOldBrokers(messaging.cluster.table)) return jsonResponse({});
  if (isPopRetryTopic(body.group(), body.text('topic')))
    return jsonResponse({ messageQueueAssignments: [] });
  const topic = body.topic();
  const isShared = body.text('messageModel', '') !== 'BROADCASTING';
  const chosen = messaging.cluster.table.get('mode', body.group(), topic);
  const mode =
    isShared && !isGroupTopic(topic) ? (chosen ?? settings.defaultMessageRequestMode) : 'PULL';
  // If an older route lacked a broker group, the client would drop it, and discard what it polls there.
  const groups = (await directory.currentGroupsOf(topic))
    .filter((one) => (one.topic.permission & READABLE) !== 0)
    .sort((a, b) => (a.group < b.group ? -1 : 1));
  const { table } = messaging.cluster;
  const { popShareQueueNum } = optionsOf(table, 'options/mode', body.group(), topic);
  const neighbors = mode === 'POP' && chosen === 'POP' ? popShareQueueNum : 0;
  const needsMembers = isShared && (mode === 'PULL' || neighbors > 0);
  const members = needsMembers ? (await memberIds(services, body.group(), caller)).sort() : [];
  const popsAll = mode === 'POP' && (neighbors === 0 || neighbors >= members.length - 1);
  let queues = groups.flatMap(({ group: brokerName, readQueues }) => {
    const ids = popsAll ? [-1] : Array.from({ length: readQueues }, (_, id) => id);
    return ids.map((queueId) => ({ brokerName, queueId, topic }));
  });
  if (isShared && !popsAll) {
    const place = members.indexOf(body.text('clientId'));
    if (place < 0 && messaging.overlaps.yielding(body.group())(body.text('clientId')))
      return jsonResponse({ messageQueueAssignments: [] });
    // The client is not a known member yet. An empty response keeps its current assignment.
    if (place < 0) return jsonResponse({});
    const all = queues;
    const strategy = body.text('strategyName', 'AVG');
    // In POP mode, every member gets a queue.
    if (mode === 'POP' && members.length > all.length)
      queues = all.filter((_, i) => i === place % all.length);
    else
      queues = Array.from({ length: neighbors + 1 }, (_, i) =>
        allocationOf(all, (place + i) % members.length, members.length, strategy),
      ).flat();
  }
  return jsonResponse({
    messageQueueAssignments: queues.map((messageQueue) => ({ messageQueue, mode })),
  });
}

/** Mirrors the client's allocation strategies, because a group may mix both rebalancing modes. */
function allocationOf<T>(
  queues: readonly T[],
  place: number,
  members: number,
  strategy: string,
): T[] {
  if (strategy === 'AVG_BY_CIRCLE') return queues.filter((_, i) => i % members === place);
  if (strategy !== 'AVG')
    throw new MqError(
      'UNSUPPORTED',
      `server-side rebalancing supports AVG and AVG_BY_CIRCLE; use client-side rebalancing for ${strategy}`,
    );
  const startOf = (i: number): number =>
    i * Math.floor(queues.length / members) + Math.min(i, queues.length % members);
  return queues.slice(startOf(place), startOf(place + 1));
}

async function pop(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, envelope, signal } = call;
  const { group, topic, queueId } = await consumedQueue(services, call);
  const invisibleTime = fields.between('invisibleTime', 0, consumeLimits.invisibleMsMax) || 1;
  if (fields.flag('order') && !groupBehavior(services, group).fifo)
    throw new MqError(
      'PRECONDITION_FAILED',
      `group ${group} is not a FIFO group; configure it with --fifo`,
    );
  const retryLimit = envelope.retryLimit ?? null;
  const requested = {
    user: shareUserOf(call.caller),
    group,
    topic,
    signal,
    queueId: queueId < 0 ? null : queueId,
    batchSize: envelope.popsSingly
      ? 1
      : fields.between('maxMsgNums', 1, consumeLimits.batchSizeMax),
    invisibleMs: invisibleTime,
    autoRenew: false,
    clientId: call.connectionId,
    memberId: envelope.clientId || call.connectionId,
    pollingMs: pollingMs(services, call, fields.integer('pollTime')),
    filter: consumerFilter(
      services,
      call,
      { group, topic },
      fields.text('expType', ''),
      fields.text('exp', ''),
    ),
    attemptId: fields.label('attemptId', '') || null,
    startsAtEnd:
      fields.integer('initMode', 0) === INIT_AT_END
        ? (id: number) => !services.stored.startsWithin(topic, id, RECENT_LOG_BYTES)
        : undefined,
    retryAccess: call.caller.isChecked ? retryAccessOf(services, call.caller, group) : undefined,
    isRemoting: true as const,
  };
  const { quotas, messaging } = services;
  messaging.consumerTable.noteRead(requested.memberId, group, true);
  const leased = await messaging.consumers.receive(
    quotas.isActive ? await quotas.admitPoll(call.caller, requested, signal) : requested,
  );
  const readable = await readableDeliveries(
    services,
    { group, topic },
    permittedDeliveries(services, call.caller, { group, topic }, leased),
    remotingSdk.bodyReader(call.request),
  );
  // Only a forwarded request arrives on a connection that can be checked.
  const { connection } = call.caller;
  const messages = await forwardableDeliveries(services, connection, { group, topic }, readable);
  const popTime = services.clock.wallMs();
  const common = {
    brokerGroup: services.ownGroup,
    topic,
    popTimeMs: popTime,
    invisibleMs: invisibleTime,
  };
  const records = messages.flatMap(({ record, receiptHandle, deliveryAttempt }) => {
    const retries = deliveryAttempt - 1;
    const isLastAttempt = retryLimit !== null && retries >= retryLimit;
    const ageMs = popTime + invisibleTime - storedBornTimestampMs(record);
    const { count, minRetryLimit } = shownRetries(retries, retryLimit, ageMs);
    const marks = { isLastAttempt, minRetryLimit };
    // A batch acknowledgment drops the marks, so it must not count where they ask for a confirmation.
    const shortHandle =
      minRetryLimit > 0
        ? 0
        : messaging.receipts.shortHandle(group, topic, { messageId: '', receiptHandle });
    const receipt = popReceiptProperty(common, record, { receiptHandle, shortHandle }, marks);
    const delivery = recordOfDelivery(record, receipt, count);
    if (delivery !== null) return consumerRecord(delivery);
    const cause = { reason: 'no space for POP_CK', attempts: deliveryAttempt };
    abandonDelivery(services, { group, topic }, receiptHandle, cause);
    return [];
  });
  if (retryLimit === null) services.probe.counts.popUnknownLimit += records.length;
  // Without `startOffsetInfo`, clients overwrite our POP_CK with their own.
  const response = fieldsResponse({
    popTime,
    invisibleTime,
    reviveQid: 0,
    restNum: 0,
    startOffsetInfo: '0 0 0',
  });
  const body = deliver(services, call, { topic, group }, records);
  return records.length === 0
    ? { ...response, code: responseCode.POLLING_TIMEOUT }
    : { body, ...response };
}

/**
 * The delivery that a request refers to. The request's own `topic` is that of the message object
 * after the listener, which may lack the namespace or be another topic.
 */
function deliveryOf(
  { messaging }: RemotingServices,
  fields: Values,
): { group: string; topic: string; target: AckTarget; isLastAttempt: boolean } {
  const receipt = parsePopReceipt(fields.text('extraInfo'));
  const group = fields.group();
  const topic = receipt.topic ?? fields.topic();
  const { queueId, offset, shortHandle, isLastAttempt } = receipt;
  const receiptHandle =
    receipt.receiptHandle ??
    messaging.receipts.fullHandle({ group, topic, queueId }, offset, shortHandle);
  return { group, topic, target: { messageId: '', receiptHandle }, isLastAttempt };
}
