import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  decodeGroupOffsetRequest,
  decodeQueryOffsetRequest,
  encodeOffsetResponse,
  encodeReason,
  encodeStatusResponse,
  OK_STATUS,
  queryOffsetPolicy,
  statusCode,
  type QueryOffsetRequest,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type GroupQueue, type OffsetQuery } from '../../messaging.js';
import { requireTopic, groupOfQueue } from './consume-target.js';
import { unaryMethod } from './pipeline.js';
import { resetCommand } from '../common/reset-notifier.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/**
 * UpdateOffset: commits a consumer offset. A lower offset than the committed one succeeds without
 * effect; only a reset moves a group back.
 */
export function updateOffset(services: ApiServices): RawMethod {
  return unaryMethod(services, 'UpdateOffset', async (call, bytes) => {
    const request = decodeGroupOffsetRequest(bytes);
    const topic = topicOf(request.topic, call);
    const group = groupOf(request.group, call);
    const { queueId, offset } = request;
    const brokerGroup = await groupOfQueue(services, request.brokerName, topic);
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      requireTopic(services, topic);
      if (services.quotas.isActive) await services.quotas.admitGroupOnDemand(call.caller, group);
      const queue = { group, topic, queueId };
      if (!services.messaging.clientManagedOffsets.admitsCommit(queue, offset, call.clientId)) {
        const advice = `pull again and commit the next_offset of that pull, or set the offset with "${resetCommand(services.ownGroup, queue, offset)}"`;
        throw lostOffset(queue, offset, advice);
      }
      const user = shareUserOf(call.caller);
      services.quotas.writes.admit(user);
      const committed = await services.messaging.consumers.updateOffset(queue, offset, user);
      if (committed === offset) return encodeStatusResponse(OK_STATUS);
      const message = `the group is at ${committed}; an update never moves it back, see "raftmq consumer reset"`;
      return encodeStatusResponse({ code: statusCode.OK, message });
    });
  });
}

/** GetOffset: the group's committed offset in a queue. */
export function getOffset(services: ApiServices): RawMethod {
  return unaryMethod(services, 'GetOffset', async (call, bytes) => {
    const request = decodeGroupOffsetRequest(bytes);
    const topic = topicOf(request.topic, call);
    const group = groupOf(request.group, call);
    const { queueId } = request;
    const brokerGroup = await groupOfQueue(services, request.brokerName, topic);
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      requireTopic(services, topic);
      const offset = await services.messaging.consumers.committedOffset({ group, topic, queueId });
      if (offset !== null) return encodeOffsetResponse({ status: OK_STATUS, offset });
      throw new MqError(
        'OFFSET_NOT_FOUND',
        `group ${group} has no offset in queue ${queueId} of topic ${topic} yet; start at an offset from QueryOffset`,
      );
    });
  });
}

/**
 * QueryOffset: the first offset of a queue, its end, or that of the first message stored at or
 * after a time.
 */
export function queryOffset(services: ApiServices): RawMethod {
  return unaryMethod(services, 'QueryOffset', async (call, bytes) => {
    const request = decodeQueryOffsetRequest(bytes);
    const topic = topicOf(request.topic, call);
    const query = offsetQueryOf(request);
    const brokerGroup = await groupOfQueue(services, request.brokerName, topic);
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      requireTopic(services, topic);
      const offset = await services.messaging.consumers.queryOffset(topic, request.queueId, query);
      return encodeOffsetResponse({ status: OK_STATUS, offset });
    });
  });
}

function offsetQueryOf({ policy, timestampMs }: QueryOffsetRequest): OffsetQuery {
  if (policy === queryOffsetPolicy.BEGINNING) return { kind: 'beginning' };
  if (policy === queryOffsetPolicy.END) return { kind: 'end' };
  if (policy !== queryOffsetPolicy.TIMESTAMP) {
    throw new MqError(
      'BAD_REQUEST',
      `the policy ${policy} is not known; use 0 (BEGINNING), 1 (END) or 2 (TIMESTAMP)`,
    );
  }
  if (timestampMs !== null) return { kind: 'timestamp', timestampMs };
  throw new MqError('BAD_REQUEST', 'the policy TIMESTAMP needs a timestamp');
}

/** The error for a pull or a commit whose offset is no longer valid. */
export function lostOffset(
  { topic, queueId }: GroupQueue,
  offset: number,
  advice: string,
): MqError {
  return new MqError(
    'ILLEGAL_OFFSET',
    encodeReason(
      'lost-offset',
      `offset ${offset} of queue ${queueId} of topic ${topic} may predate an offset reset, a recreation of the topic, a promotion, a restore or a failure, and could skip messages; ${advice}`,
    ),
  );
}
