import { type Slicer } from '@raftmq/base';
import {
  commonStatus,
  decodeSendMessageResponse,
  encodeSendMessageResponse,
  fifoBrokerGroup,
  partOfSendRequest,
  type SendResultEntry,
  statusOf,
} from '@raftmq/protocol';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { WRITABLE } from '../../messaging.js';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';
import { groupWithTopic } from '../common/find-topic.js';
import { placementKeyOf, type PlacedMessage } from '../common/message-owners.js';
import { reportFailure, type ApiServices } from '../common/services.js';

/**
 * Whether this follower may lack a topic only because it lags. Its leader must then get the send:
 * another broker group would store a second copy of a retried message.
 */
export function leaderMayHave({ messaging, ownGroup }: ApiServices, topic: string): boolean {
  if (messaging.role.writable) return false;
  return messaging.metadata.clusterTopic(topic)?.brokerGroups?.includes(ownGroup) ?? true;
}

/**
 * The broker group for messages without a message group, when this one lacks the topic or is being
 * decommissioned.
 */
export async function otherWritable(
  services: ApiServices,
  topic: string,
  turn: number,
): Promise<string> {
  const groups = await services.directory.groupsOf(topic);
  const writable = groups.filter(({ topic: { permission } }) => (permission & WRITABLE) !== 0);
  const isDecommissioning =
    services.messaging.metadata.brokerGroupState(services.ownGroup) !== 'active';
  const chosen = writable[isDecommissioning ? turn % writable.length : 0];
  return chosen?.group ?? groupWithTopic(services, topic, () => true);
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
