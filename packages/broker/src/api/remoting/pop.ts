import { MqError } from '@raftmq/base';
import {
  responseCode,
  consumeLimits,
  fieldsResponse,
  isGroupTopic,
  jsonResponse,
  recordOfDelivery,
  storedQueueId,
  storedQueueOffset,
  SUCCESS,
  Values,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { chosenMode } from '../../leader/metadata/request-modes.js';
import { READABLE, type AckTarget } from '../../messaging.js';
import { groupBehavior } from '../common/services.js';
import { consumedQueue, type Call, type Methods, type RemotingServices } from './call.js';
import { memberIds } from './clients.js';
import { remotingFilter, deliver, pollingMs } from './pull.js';

/** Of a POP_CK, the words that clients read; our receipt handle follows them. */
const HANDLE_AT = 8;

/** Consumers that let the broker share the queues out. POP is what version 5 calls receive: the same leases. */
export const popMethods: Methods = {
  QUERY_ASSIGNMENT: { atLeader: assignment },
  POP_MESSAGE: { atLeader: pop },
  ACK_MESSAGE: {
    async atLeader({ messaging }, { fields }) {
      const [error] = await messaging.receipts.ack(fields.group(), fields.topic(), [
        targetOf(fields),
      ]);
      if (error) throw error;
      return SUCCESS;
    },
  },
  CHANGE_MESSAGE_INVISIBLETIME: {
    async atLeader({ messaging, clock }, { fields }) {
      const invisibleTime = fields.between('invisibleTime', 0, consumeLimits.invisibleMsMax);
      await messaging.receipts.changeInvisible(
        fields.group(),
        fields.topic(),
        targetOf(fields),
        invisibleTime,
        false,
      );
      return fieldsResponse({ popTime: clock.wallMs(), invisibleTime, reviveQid: 0 });
    },
  },
};

async function assignment(services: RemotingServices, { request }: Call): Promise<FrameContent> {
  const { directory, settings, messaging } = services;
  const body = Values.ofJson(request.body);
  const topic = body.topic();
  const isShared = body.text('messageModel', '') !== 'BROADCASTING';
  const chosen = chosenMode(messaging.cluster.table, body.group(), topic);
  const mode =
    isShared && !isGroupTopic(topic) ? (chosen ?? settings.defaultMessageRequestMode) : 'PULL';
  const groups = (await directory.groupsOf(topic))
    .filter((one) => (one.topic.permission & READABLE) !== 0)
    .sort((a, b) => (a.group < b.group ? -1 : 1));
  let queues = groups.flatMap(({ group: brokerName, readQueues }) => {
    const ids = mode === 'POP' ? [-1] : Array.from({ length: readQueues }, (_, id) => id);
    return ids.map((queueId) => ({ brokerName, queueId, topic }));
  });
  if (isShared && mode === 'PULL') {
    const members = (await memberIds(services, body.group())).sort();
    const place = members.indexOf(body.text('clientId'));
    // It keeps what it has.
    if (place < 0) return jsonResponse({});
    queues = shareOf(queues, place, members.length, body.text('strategyName', 'AVG'));
  }
  return jsonResponse({
    messageQueueAssignments: queues.map((messageQueue) => ({ messageQueue, mode })),
  });
}

/** As clients do it themselves: a group may have members of both kinds. */
function shareOf<T>(queues: readonly T[], place: number, members: number, strategy: string): T[] {
  if (strategy === 'AVG_BY_CIRCLE') return queues.filter((_, i) => i % members === place);
  if (strategy !== 'AVG')
    throw new MqError(
      'UNSUPPORTED',
      `brokers share queues out by AVG or AVG_BY_CIRCLE; for ${strategy}, let the client rebalance`,
    );
  const startOf = (i: number): number =>
    i * Math.floor(queues.length / members) + Math.min(i, queues.length % members);
  return queues.slice(startOf(place), startOf(place + 1));
}

async function pop(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, signal } = call;
  const { group, topic, queueId } = await consumedQueue(services, call);
  const invisibleTime = fields.between('invisibleTime', 1, consumeLimits.invisibleMsMax);
  if (fields.flag('order') && !groupBehavior(services, group).fifo)
    throw new MqError(
      'PRECONDITION_FAILED',
      `group ${group} does not consume in order; make it one with --fifo`,
    );
  const messages = await services.messaging.consumers.receive({
    group,
    topic,
    signal,
    queueId: queueId < 0 ? null : queueId,
    batchSize: fields.between('maxMsgNums', 1, consumeLimits.batchSizeMax),
    invisibleMs: invisibleTime,
    autoRenew: false,
    clientId: call.peer,
    pollingMs: pollingMs(services, call, fields.integer('pollTime')),
    filter: remotingFilter(fields.text('expType', ''), fields.text('exp', '')),
    attemptId: null,
    isRemoting: true,
  });
  const popTime = services.clock.wallMs();
  const records = messages.flatMap(({ record, receiptHandle, deliveryAttempt }) => {
    const offset = storedQueueOffset(record);
    const words = [
      offset,
      popTime,
      invisibleTime,
      0,
      0,
      services.ownGroup,
      storedQueueId(record),
      offset,
      receiptHandle,
    ];
    // One without room for its handle ends as a dead letter.
    return recordOfDelivery(record, `POP_CK\x01${words.join(' ')}\x02`, deliveryAttempt - 1) ?? [];
  });
  // Without a startOffsetInfo clients write a POP_CK of their own over ours.
  const response = fieldsResponse({
    popTime,
    invisibleTime,
    reviveQid: 0,
    restNum: 0,
    startOffsetInfo: '0 0 0',
  });
  const body = deliver(services, { topic, group }, records);
  return records.length === 0
    ? { ...response, code: responseCode.POLLING_TIMEOUT }
    : { body, ...response };
}

function targetOf(fields: Values): AckTarget {
  return { messageId: '', receiptHandle: fields.text('extraInfo').split(' ')[HANDLE_AT] ?? '' };
}
