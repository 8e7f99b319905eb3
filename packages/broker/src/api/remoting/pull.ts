import { onGroup, onTopic } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  responseCode,
  consumeLimits,
  fieldsResponse,
  filterType,
  isGroupTopic,
  parseMessageFilter,
  retryTopic,
  storedBodySizeBytes,
  SUCCESS,
  TOOLS_GROUP,
  Values,
  type MessageFilter,
} from '@raftmq/protocol';
import { frameFlag, type Frame, type FrameContent } from '@raftmq/rpc';
import { type Subscription } from '../../cluster/clients/remoting-clients.js';
import { type PullClient } from '../../leader/offsets/client-managed-offsets.js';
import { type GroupQueue, type OffsetQuery } from '../../messaging.js';
import { groupBehavior } from '../common/services.js';
import {
  admitConsumer,
  consumedQueue,
  consumedTopic,
  noteReader,
  remotingReader,
  type Call,
  type Methods,
  type RemotingServices,
} from './call.js';
import { readablePull } from '../common/readable-bodies.js';
import { recordForTool } from './tool-records.js';

/** Bits of the field `sysFlag` of a pull. */
const pullFlag = { COMMITS: 1, WAITS: 2, NAMES_FILTER: 4 } as const;
/**
 * A new group starts at offset 0 if the queue's first message is within this distance of the end of
 * the log. RocketMQ does the same while that message is still in memory.
 */
const YOUNG_BYTES = 1024 * 1024 * 1024;

/** Pull consumption with long polling, and consumer offsets. */
export const pullMethods: Methods = {
  PULL_MESSAGE: { admit: admitConsumer, before: beforePull, atLeader: pull },
  LITE_PULL_MESSAGE: { admit: admitConsumer, before: beforePull, atLeader: pull },
  QUERY_CONSUMER_OFFSET: { before: identify, atLeader: committedOffset },
  UPDATE_CONSUMER_OFFSET: { before: identify, atLeader: commitOffset },
  GET_MIN_OFFSET: {
    atLeader: async (services, call) =>
      fieldsResponse({ offset: await offsetOf(services, call, { kind: 'beginning' }) }),
  },
  GET_MAX_OFFSET: {
    atLeader: async (services, call) =>
      fieldsResponse({ offset: await offsetOf(services, call, { kind: 'end' }) }),
  },
  SEARCH_OFFSET_BY_TIMESTAMP: { atLeader: offsetByTime },
  GET_EARLIEST_MSG_STORETIME: { atLeader: earliestTime },
  CHECK_CLIENT_CONFIG: {
    here(_, { request }) {
      const subscription = Values.ofJson(request.body).object('subscriptionData');
      remotingFilter(subscription.text('expressionType', ''), subscription.text('subString', ''));
      return SUCCESS;
    },
  },
};

/** @throws MqError ILLEGAL_FILTER_EXPRESSION */
export function remotingFilter(type: string, expression: string): MessageFilter {
  return parseMessageFilter(type === 'SQL92' ? filterType.SQL : filterType.TAG, expression || '*');
}

/** The long polling time: the requested time, capped by the limit and the deadline. */
export function pollingMs({ clock }: RemotingServices, call: Call, askedMs: number): number {
  const leftMs = call.deadlineMs - clock.wallMs() - consumeLimits.deadlineMarginMs;
  return Math.max(0, Math.min(askedMs, consumeLimits.longPollingMsMax, leftMs));
}

/** Counts the records as delivered, and returns them. */
export function deliver(
  { probe, quotas }: RemotingServices,
  { caller }: Call,
  { topic, group }: Omit<GroupQueue, 'queueId'>,
  records: readonly Buffer[],
): readonly Buffer[] {
  const sizeBytes = records.reduce((total, record) => total + storedBodySizeBytes(record), 0);
  probe.received(topic, group, records.length, sizeBytes);
  quotas.consumed(caller, topic, records.length, sizeBytes);
  return records;
}

/** Adds to a request what only the client's own replica knows about the client. */
function identify({ registry }: RemotingServices, { request, fields, connectionId }: Call): void {
  const group = fields.text('consumerGroup', '');
  const membership = registry.remoting.membership(connectionId, group);
  Object.assign(request.fields, {
    clientId: membership === undefined ? '' : registry.remoting.clientId(connectionId),
    messageModel: membership?.messageModel ?? '',
    consumeType: membership?.consumeType ?? '',
  });
}

function clientOf({ fields, connectionId }: Call, isPush = false, commits = false): PullClient {
  const model = fields.text('messageModel', '');
  return {
    clientId: fields.text('clientId', ''),
    connectionId,
    model,
    isPush,
    commitsPeriodically: commits || (isPush && model === 'CLUSTERING'),
  };
}

function beforePull(services: RemotingServices, call: Call): ReturnType<typeof subscriptionOf> {
  noteReader(services, call);
  identify(services, call);
  return subscriptionOf(services, call);
}

/**
 * Finds the filter of a pull that carries none, in the client's last heartbeat. An outdated
 * subscription is never used: it could skip messages that the client now wants.
 */
function subscriptionOf(
  { registry, remoting }: RemotingServices,
  { request, fields, connectionId }: Call,
): Frame['fields'] | Promise<Frame['fields']> | void {
  if ((fields.integer('sysFlag') & pullFlag.NAMES_FILTER) !== 0) return;
  const [group, topic, version] = [fields.group(), fields.topic(), fields.integer('subVersion', 0)];
  const fits = (one: Subscription): boolean => one.topic === topic && one.subVersion >= version;
  const membership = registry.remoting.membership(connectionId, group);
  const fieldsOf = (found: Subscription): Frame['fields'] => ({
    subscription: found.subString,
    expressionType: found.expressionType,
    isSubscribed: 'true',
  });
  const own = membership?.subscriptions.find(fits);
  if (own !== undefined) return fieldsOf(own);
  // The Java client filters by tag again, so `*` is safe. The Go client reports TAG even for SQL
  // filters.
  if (request.language === 'JAVA' && fields.text('expressionType', 'TAG') === 'TAG')
    return { subscription: '*' };
  return remoting.members(group).then((members) => {
    const known = members.flatMap((member) => member.subscriptions.filter(fits));
    const found = known.find(({ subVersion }) => subVersion === version) ?? known[0];
    if (found !== undefined) return fieldsOf(found);
    throw new MqError(
      'PRECONDITION_FAILED',
      `the subscription of group ${group} to topic ${topic} is not known yet; retry after the next heartbeat`,
    );
  });
}

async function pull(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { keptOffsets, metadata, failedCopies } = services.messaging;
  const { fields, signal } = call;
  const named = consumedQueue(services, call);
  const queue = named instanceof Promise ? await named : named;
  const { group, topic } = queue;
  const flags = fields.integer('sysFlag');
  const offset = fields.integer('queueOffset');
  const filter = remotingFilter(fields.text('expressionType', ''), fields.text('subscription', ''));
  if (group === TOOLS_GROUP && metadata.group(group) === null)
    await metadata.putGroup(groupBehavior(services, group));
  const commits = (flags & pullFlag.COMMITS) !== 0;
  // Pull consumers always name their filter; push consumers do so only if configured to.
  const isPush =
    commits ||
    (flags & pullFlag.NAMES_FILTER) === 0 ||
    fields.text('consumeType', '') === 'CONSUME_PASSIVELY';
  const client = clientOf(call, isPush, commits);
  if (fields.flag('isSubscribed') && client.model === 'CLUSTERING')
    services.subscriptions.used(call.connectionId, group, topic, filter.key);
  const request = {
    group,
    topic,
    queueId: queue.queueId,
    offset,
    filter,
    signal,
    batchSize: Math.max(1, Math.min(fields.integer('maxMsgNums'), consumeLimits.pullBatchSizeMax)),
    pollingMs:
      (flags & pullFlag.WAITS) === 0
        ? 0
        : pollingMs(services, call, fields.integer('suspendTimeoutMillis')),
  };
  const committed = commits ? fields.integer('commitOffset') : null;
  const { quotas } = services;
  const admitted = quotas.isActive ? await quotas.admitPoll(call.caller, request, signal) : request;
  const found = await keptOffsets.pull(admitted, client, committed);
  if (found.misplaced !== null && isPush) services.resets.rebalanceLater(group);
  const { records, nextOffset, misplaced } = await readablePull(
    services,
    found,
    remotingReader(call.request),
  );
  let code: number = responseCode.SUCCESS;
  if (misplaced !== null) code = responseCode.PULL_OFFSET_MOVED;
  else if (nextOffset === offset) code = responseCode.PULL_NOT_FOUND;
  else if (records.length === 0) code = responseCode.PULL_RETRY_IMMEDIATELY;
  if (misplaced === null) services.probe.traffic.notePull(queue, nextOffset);
  let shown = records;
  if (group === TOOLS_GROUP) shown = records.map((one) => recordForTool(services, one));
  else if (isGroupTopic(topic) && topic === retryTopic(group))
    shown = records.map((one) => failedCopies.shownRetry(one));
  return pullResponse(services, queue, code, nextOffset, deliver(services, call, queue, shown));
}

function pullResponse(
  { stored }: RemotingServices,
  { topic, queueId }: GroupQueue,
  code: number,
  nextBeginOffset: number,
  body: readonly Buffer[],
): FrameContent {
  const { minOffset, maxOffset } = stored.rangeOf(topic, queueId);
  const fields = {
    suggestWhichBrokerId: '0',
    nextBeginOffset: String(nextBeginOffset),
    minOffset: String(minOffset),
    maxOffset: String(maxOffset),
  };
  return { code, fields, body };
}

async function committedOffset(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { keptOffsets, consumers } = services.messaging;
  const { caller, fields } = call;
  const [group, topic] = [fields.group(), fields.topic()];
  // The query of a consumer can create its group and fix where it starts. Get changes nothing.
  const isConsumer =
    caller.may(onGroup(group, 'Sub', 'Update')) && caller.may(onTopic(topic, 'Sub', 'Update'));
  const queue = isConsumer
    ? await consumedQueue(services, call)
    : { group, topic: await consumedTopic(services, call), queueId: fields.integer('queueId') };
  const offset = await (isConsumer
    ? keptOffsets.start(queue, clientOf(call))
    : consumers.committedOffset(queue));
  if (offset !== null) return fieldsResponse({ offset });
  if (
    call.fields.flag('setZeroIfNotFound', true) &&
    services.stored.isYoung(queue.topic, queue.queueId, YOUNG_BYTES)
  )
    return fieldsResponse({ offset: 0 });
  return {
    code: responseCode.QUERY_NOT_FOUND,
    remark: 'the group has no offset in this queue yet',
  };
}

async function commitOffset(services: RemotingServices, call: Call): Promise<FrameContent> {
  const queue = await consumedQueue(services, call);
  const offset = call.fields.between('commitOffset', 0, Number.MAX_SAFE_INTEGER);
  const { keptOffsets, shares } = services.messaging;
  shares.used(queue);
  const isOneWay = (call.request.flag & frameFlag.ONE_WAY) !== 0;
  const isConsumer = isOneWay || call.fields.text('clientId', '') !== '';
  const client = clientOf(call, false, isConsumer);
  // gRPC members may have advanced the group past this client. A lower offset is then stale, not a
  // request to rewind.
  const isAccepted = await keptOffsets.commit(
    queue,
    offset,
    client,
    async () =>
      !shares.isShared(queue) && (await services.members.findGrpc(queue.group)).length === 0,
  );
  await services.resets.remind(queue.group, queue.topic, client);
  if (isAccepted || isOneWay) return SUCCESS;
  return {
    code: responseCode.SYSTEM_ERROR,
    remark: `the commit is ignored, because the offsets of group ${queue.group} in topic ${queue.topic} were reset, purged or recreated; read the consumer offset and continue from there`,
  };
}

async function offsetOf(
  services: RemotingServices,
  call: Call,
  query: OffsetQuery,
): Promise<number> {
  return services.messaging.consumers.queryOffset(
    await consumedTopic(services, call),
    call.fields.integer('queueId'),
    query,
  );
}

/**
 * The first offset stored at or after a time; with boundary UPPER, the last one at or before it.
 */
async function offsetByTime(services: RemotingServices, call: Call): Promise<FrameContent> {
  const step = call.fields.text('boundaryType', '').toUpperCase() === 'UPPER' ? 1 : 0;
  const offset = await offsetOf(services, call, {
    kind: 'timestamp',
    timestampMs: call.fields.integer('timestamp') + step,
  });
  return fieldsResponse({ offset: Math.max(0, offset - step) });
}

async function earliestTime(services: RemotingServices, call: Call): Promise<FrameContent> {
  const offset = await offsetOf(services, call, { kind: 'beginning' });
  const storedAtMs = await services.stored.storedAtMs(
    call.fields.topic(),
    call.fields.integer('queueId'),
    offset,
  );
  return fieldsResponse({ timestamp: storedAtMs || -1 });
}
