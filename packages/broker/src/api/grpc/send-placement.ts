import { type Slicer } from '@raftmq/base';
import {
  commonStatus,
  decodeSendMessageResponse,
  encodeReason,
  encodeSendMessageResponse,
  fifoBrokerGroup,
  grpcSdk,
  isGroupTopic,
  partOfSendRequest,
  type SendResultEntry,
  statusCode,
  statusOf,
} from '@raftmq/protocol';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { WRITABLE } from '../../messaging.js';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';
import { drainRefusal } from '../common/drain.js';
import { groupWithTopic } from '../common/find-topic.js';
import { placementKeyOf, type PlacedMessage } from '../common/message-owners.js';
import { reportFailure, type ApiServices } from '../common/services.js';
import { usesAnyBroker } from './route-entries.js';

/**
 * Whether this follower may lack a topic only because it lags. Its leader must then get the send:
 * another broker group would store a second copy of a retried message.
 */
export function leaderMayHave({ messaging, ownGroup }: ApiServices, topic: string): boolean {
  if (messaging.role.writable) return false;
  return messaging.metadata.clusterTopic(topic)?.brokerGroups?.includes(ownGroup) ?? true;
}

/** Whether this broker group stores the client's messages that any broker group may store. */
export function keepsSends(services: ApiServices, call: ApiCall): boolean {
  const { metadata } = services.messaging;
  const { ownGroup } = services;
  if (metadata.brokerGroupState(ownGroup) !== 'active' || metadata.isDrained(ownGroup))
    return false;
  return !usesAnyBroker(services, call);
}

/**
 * The broker groups for messages that any of them may store, in the order in which to try them. The
 * message id selects the first, so that a retry through any broker is deduplicated there.
 * @returns at least one
 * @throws MqError FORBIDDEN if a drain has left the topic without a writable broker group
 */
export async function placeSend(
  services: ApiServices,
  topic: string,
  messageId: string,
): Promise<readonly string[]> {
  const { directory, liveness, messaging } = services;
  const groups = await directory.groupsOf(topic);
  const writable = groups.flatMap((one) => (one.topic.permission & WRITABLE ? one.group : []));
  const live = writable.filter((group) => !liveness.isDown(group));
  const found = live.filter((group) => directory.unassignedForMs(group) === 0);
  const names = found.length > 0 ? found : live.length > 0 ? live : writable;
  if (names.length > 0) {
    const first = fifoBrokerGroup(messageId, names);
    return [first, ...names.filter((name) => name !== first)];
  }
  const drained = groups.find(({ group }) => messaging.metadata.isDrained(group));
  if (drained === undefined || isGroupTopic(topic))
    return [await groupWithTopic(services, topic, () => true)];
  // The cached route may predate a resume.
  for (const { group } of groups) directory.suspect(group);
  throw drainRefusal(drained.group, `no other one takes the messages of topic ${topic}`);
}

/** Names the broker group in the response to a send that was forwarded to it, if the client reads that. */
export function withBrokerGroup(call: ApiCall, response: Buffer, group: string): Buffer {
  if (!grpcSdk.reportsBrokerGroup(call)) return response;
  const { status, entries } = decodeSendMessageResponse(response);
  const stored = { code: statusCode.OK, message: encodeReason('stored-elsewhere', group) };
  return encodeSendMessageResponse({
    status,
    entries: entries.map((one) =>
      one.status.code === stored.code ? { ...one, status: stored } : one,
    ),
  });
}

/** Whether, as far as this replica knows, some of the messages belong to another broker group. */
export function isMisrouted(
  metadata: Pick<TopicsAndGroups, 'owners' | 'brokerGroupState'>,
  topic: string,
  messages: readonly PlacedMessage[],
  brokerGroup: string,
): boolean {
  const names = metadata.owners(topic);
  return messages
    .map(placementKeyOf)
    .some((key) =>
      key === null || names === null
        ? metadata.brokerGroupState(brokerGroup) !== 'active'
        : fifoBrokerGroup(key, names) !== brokerGroup,
    );
}

/** Splits a request by owning broker group, sends the parts and merges the responses. */
export async function splitSend(
  services: ApiServices,
  { language }: ApiCall,
  request: Buffer,
  owners: readonly string[],
  send: (part: Buffer, group: string) => Promise<Buffer>,
  slicer?: Slicer,
): Promise<Buffer> {
  const entries = new Array<SendResultEntry>(owners.length);
  const fail = (error: unknown): Pick<SendResultEntry, 'status'> => {
    reportFailure(services, 'SendMessage', error);
    return { status: statusOf(error, language) };
  };
  const sendPart = async (group: string): Promise<void> => {
    const places = owners.flatMap((owner, i) => (owner === group ? [i] : []));
    const nothing = { messageId: '', transactionId: '', offset: 0, recallHandle: '' };
    let respond: (at: number) => SendResultEntry;
    try {
      const part = partOfSendRequest(request, (i) => owners[i] === group);
      const response = await send(part, group);
      if (slicer?.isDue === true) await slicer.pause();
      const { status, entries: found } = decodeSendMessageResponse(response);
      respond = (at) => found[at] ?? { ...nothing, status };
    } catch (error) {
      const failure = { ...nothing, ...fail(error) };
      respond = () => failure;
    }
    places.forEach((place, at) => (entries[place] = respond(at)));
  };
  const sending: Promise<void>[] = [];
  for (const group of new Set(owners)) {
    if (slicer?.isDue === true) await slicer.pause();
    sending.push(sendPart(group));
  }
  await Promise.all(sending);
  if (slicer?.isDue === true) await slicer.pause();
  return encodeSendMessageResponse({
    status: commonStatus(entries.map(({ status }) => status)),
    entries,
  });
}
