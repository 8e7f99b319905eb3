import { type Slicer } from '@raftmq/base';
import { fifoBrokerGroup, type PublishMessage } from '@raftmq/protocol';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { WRITABLE } from '../../messaging.js';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';

/** The sources of a topic's placement: cluster metadata and NameServer routes. */
export interface PlacementSources {
  readonly messaging: { readonly metadata: Pick<TopicsAndGroups, 'owners' | 'isDrained'> };
  readonly directory: {
    readonly groupsOf: (topic: string) => Promise<readonly Pick<TopicGroup, 'group' | 'topic'>[]>;
  };
}

export type PlacedMessage = Pick<PublishMessage, 'messageGroup' | 'liteTopic'>;

/** The name that selects a message's owning broker group; null if any broker group may store it. */
export function placementKeyOf({ messageGroup, liteTopic }: PlacedMessage): string | null {
  return messageGroup ?? liteTopic ?? null;
}

/**
 * The owning broker group of each message, by message group or lite topic. The result is the same
 * at every broker and for every SDK.
 * @returns null if no broker group has the topic
 */
export async function ownersOf(
  { messaging, directory }: PlacementSources,
  topic: string,
  messages: readonly PlacedMessage[],
  slicer?: Slicer,
): Promise<readonly string[] | null> {
  // This lookup also refreshes the leaders of the broker groups.
  const groups = await directory.groupsOf(topic);
  // A broker group that is down or drained takes no part in routes, but still owns its message groups.
  const names =
    messaging.metadata.owners(topic) ??
    groups.flatMap(({ group, topic: { permission } }) =>
      permission & WRITABLE || messaging.metadata.isDrained(group) ? [group] : [],
    );
  if (names.length === 0) return null;
  const ownerOf = (message: PlacedMessage): string =>
    fifoBrokerGroup(placementKeyOf(message) ?? '', names);
  return slicer?.map(messages, ownerOf) ?? messages.map(ownerOf);
}
