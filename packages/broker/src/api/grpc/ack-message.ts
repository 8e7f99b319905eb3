import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  decodeAckMessageRequest,
  decodeAckMessageResponse,
  encodeAckMessageRequest,
  encodeAckMessageResponse,
  namesBrokerGroup,
  OK_STATUS,
  readPlainAck,
  statusOf,
  type AckEntry,
  type Status,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { isNotAvailable } from '../../cluster/forwarding/forwarder.js';
import { groupOfHandle, nameOwnGroup, requireTopic } from './consume-target.js';
import { replyingMethod } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/** AckMessage: acknowledges messages. The response has one status per entry, in request order. */
export function ackMessage(services: ApiServices): RawMethod {
  return replyingMethod(services, 'AckMessage', (reply) => {
    const { call, request: bytes } = reply;
    const { messaging, ownGroup } = services;
    const plain = messaging.role.writable ? readPlainAck(bytes) : null;
    if (plain === null || !namesBrokerGroup(plain.receiptHandle, ownGroup))
      return reply.follow(ackEntries(services, call, bytes));
    // The fast path is not `async`: the SDKs make one call for each message.
    const topic = topicOf(plain.topic, call);
    const group = groupOf(plain.group, call);
    requireTopic(services, topic);
    services.quotas.writes.admit(shareUserOf(call.caller));
    const target = { messageId: '', receiptHandle: plain.receiptHandle };
    messaging.receipts.ack(group, topic, [target]).then(
      (errors) => {
        if (errors[0] === null) return reply.send(plain.success);
        const decoded = Promise.resolve(bytes).then(decodeAckMessageRequest);
        reply.follow(decoded.then(({ entries }) => responseOf(call, entries, errors)));
      },
      (error: unknown) => {
        // Nothing happened. The general path finds the new leader.
        if (isNotAvailable(error)) reply.follow(ackEntries(services, call, bytes));
        else reply.fail(error);
      },
    );
  });
}

function responseOf(
  { language }: ApiCall,
  entries: readonly AckEntry[],
  errors: readonly (MqError | null)[],
): Buffer {
  const statuses = errors.map((error) => (error === null ? OK_STATUS : statusOf(error, language)));
  return encodeAckMessageResponse(entries, statuses);
}

/** The general path: any number of entries, with handles of any broker group. */
async function ackEntries(services: ApiServices, call: ApiCall, bytes: Buffer): Promise<Buffer> {
  const { topic, group, entries } = decodeAckMessageRequest(bytes);
  const topicName = topicOf(topic, call);
  const groupName = groupOf(group, call);
  if (entries.length === 0)
    throw new MqError('BAD_REQUEST', 'the request names no message to acknowledge');
  const atLeader = async (own: readonly AckEntry[]): Promise<Buffer> => {
    requireTopic(services, topicName);
    services.quotas.writes.admit(shareUserOf(call.caller), own.length);
    return responseOf(call, own, await services.messaging.receipts.ack(groupName, topicName, own));
  };
  const byBroker = await byGroup(services, entries, topicName);
  if (byBroker.size === 1) {
    const [brokerGroup] = byBroker.keys();
    // A consumer must not wait for a broker group that is down while others have messages for it.
    const isDown =
      brokerGroup === services.ownGroup ? undefined : () => services.liveness.isDown(brokerGroup!);
    return services.forwarder.bundled(call, bytes, brokerGroup!, () => atLeader(entries), isDown);
  }
  // The handles belong to several broker groups: split the request, then merge the responses.
  const outcomes = new Map<AckEntry, Status>();
  await Promise.all(
    [...byBroker].map(async ([brokerGroup, own]) => {
      const part = encodeAckMessageRequest({ topic, group, entries: own });
      const statuses = await ackPart(services, call, part, brokerGroup, own, () => atLeader(own));
      own.forEach((entry, i) => outcomes.set(entry, statuses[i]!));
    }),
  );
  return encodeAckMessageResponse(
    entries,
    entries.map((entry) => outcomes.get(entry)!),
  );
}

async function byGroup(
  services: ApiServices,
  entries: readonly AckEntry[],
  topic: string,
): Promise<Map<string, AckEntry[]>> {
  // Fast path: every handle belongs to this broker group.
  if (nameOwnGroup(services, entries)) return new Map([[services.ownGroup, [...entries]]]);
  const groups = new Map<string, AckEntry[]>();
  for (const entry of entries) {
    const group = await groupOfHandle(services, entry.receiptHandle, topic);
    const list = groups.get(group);
    if (list === undefined) groups.set(group, [entry]);
    else list.push(entry);
  }
  return groups;
}

async function ackPart(
  services: ApiServices,
  call: ApiCall,
  part: Buffer,
  brokerGroup: string,
  entries: readonly AckEntry[],
  atLeader: () => Promise<Buffer>,
): Promise<readonly Status[]> {
  let overall: Status;
  try {
    const response = decodeAckMessageResponse(
      await services.forwarder.unary(call, part, brokerGroup, atLeader),
    );
    if (response.entries.length === entries.length)
      return response.entries.map((entry) => entry.status);
    overall = response.status;
  } catch (error) {
    overall = statusOf(error, call.language);
  }
  return entries.map(() => overall);
}
