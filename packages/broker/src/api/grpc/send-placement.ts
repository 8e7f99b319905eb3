import { isMqError } from '@raftmq/base';
import {
  commonStatus,
  decodeSendMessageResponse,
  encodeSendMessageResponse,
  fifoBrokerGroup,
  partOfSendRequest,
  type DecodedMessage,
  type SendResultEntry,
  statusOf,
} from '@raftmq/protocol';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { WRITABLE, type Metadata } from '../../messaging.js';
import { groupWithTopic } from '../common/find-topic.js';
import { reportUnexpected, type ApiServices } from '../common/services.js';

/** What is asked about a topic: the records of the cluster, and the routes of NameServers. */
export interface PlacementSources {
  readonly messaging: { readonly metadata: Pick<Metadata, 'owners'> };
  readonly directory: {
    readonly groupsOf: (topic: string) => Promise<readonly Pick<TopicGroup, 'group' | 'topic'>[]>;
  };
}

/**
 * The broker group where each message belongs: that of its message group, which is the same whichever broker is asked and
 * whichever SDK chose it.
 * @returns null when nobody has the topic
 */
export async function ownersOf(
  { messaging, directory }: PlacementSources,
  topic: string,
  messages: readonly Pick<DecodedMessage, 'messageGroup'>[],
): Promise<readonly string[] | null> {
  // Also to know who leads them.
  const groups = await directory.groupsOf(topic);
  // Routes forget a broker group that is down; it keeps its message groups.
  const names =
    messaging.metadata.owners(topic) ??
    groups.flatMap(({ group, topic: { permission } }) => (permission & WRITABLE ? [group] : []));
  if (names.length === 0) return null;
  return messages.map(({ messageGroup }) => fifoBrokerGroup(messageGroup ?? '', names));
}

/** Where messages without a home go that this broker group has no queue for, or takes no more of. */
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

/** Whether a broker group is the wrong one for some of the messages, by all that this replica knows. */
export function isWrongPlace(
  metadata: Pick<Metadata, 'owners' | 'brokerGroupState'>,
  topic: string,
  messages: readonly Pick<DecodedMessage, 'messageGroup'>[],
  brokerGroup: string,
): boolean {
  const names = metadata.owners(topic);
  return messages.some(({ messageGroup }) =>
    messageGroup === null || names === null
      ? metadata.brokerGroupState(brokerGroup) !== 'active'
      : fifoBrokerGroup(messageGroup, names) !== brokerGroup,
  );
}

/** Sends each broker group its part of a call, and puts the answers together. */
export async function sendApart(
  services: ApiServices,
  { language }: ApiCall,
  request: Buffer,
  owners: readonly string[],
  send: (part: Buffer, group: string) => Promise<Buffer>,
): Promise<Buffer> {
  const entries = new Array<SendResultEntry>(owners.length);
  const fail = (error: unknown): Pick<SendResultEntry, 'status'> => {
    if (!isMqError(error)) reportUnexpected(services, 'SendMessage', error);
    return { status: statusOf(error, language) };
  };
  const sendPart = async (group: string): Promise<void> => {
    const places = owners.flatMap((owner, i) => (owner === group ? [i] : []));
    const part = partOfSendRequest(request, (i) => owners[i] === group);
    const nothing = { messageId: '', transactionId: '', offset: 0, recallHandle: '' };
    let respond: (at: number) => SendResultEntry;
    try {
      const { status, entries: found } = decodeSendMessageResponse(await send(part, group));
      respond = (at) => found[at] ?? { ...nothing, status };
    } catch (error) {
      const failure = { ...nothing, ...fail(error) };
      respond = () => failure;
    }
    places.forEach((place, at) => (entries[place] = respond(at)));
  };
  await Promise.all([...new Set(owners)].map(sendPart));
  return encodeSendMessageResponse({
    status: commonStatus(entries.map(({ status }) => status)),
    entries,
  });
}
