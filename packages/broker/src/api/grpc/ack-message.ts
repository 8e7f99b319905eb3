import { MqError } from '@raftmq/base';
import {
  decodeAckMessageRequest,
  decodeAckMessageResponse,
  encodeAckMessageRequest,
  encodeAckMessageResponse,
  OK_STATUS,
  statusOf,
  type AckEntry,
  type Status,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { groupOfHandle, nameOwnGroup, requireTopic } from './consume-target.js';
import { unaryMethod } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/** AckMessage: acknowledges messages. The response has one status per entry, in request order. */
export function ackMessage(services: ApiServices): RawMethod {
  return unaryMethod(services, 'AckMessage', async (call, bytes) => {
    const { topic, group, entries } = decodeAckMessageRequest(bytes);
    const topicName = topicOf(topic, call);
    const groupName = groupOf(group, call);
    if (entries.length === 0)
      throw new MqError('BAD_REQUEST', 'the request names no message to acknowledge');
    const atLeader = async (own: readonly AckEntry[]): Promise<Buffer> => {
      requireTopic(services, topicName);
      const outcomes = await services.messaging.receipts.ack(groupName, topicName, own);
      return encodeAckMessageResponse(
        own,
        outcomes.map((error) => (error === null ? OK_STATUS : statusOf(error, call.language))),
      );
    };
    const byBroker = await byGroup(services, entries, topicName);
    if (byBroker.size === 1) {
      const [brokerGroup] = byBroker.keys();
      return services.forwarder.bundled(call, bytes, brokerGroup!, () => atLeader(entries));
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
  });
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
