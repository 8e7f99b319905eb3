import { ALL_MESSAGES, filterOfKey, isGroupTopic, type MessageFilter } from '@raftmq/protocol';
import { type LaneRow } from '../../state/tables/lane-table.js';
import { type LeaderContext } from '../common/context.js';
import { covers, type Overlaps } from '../subscriptions/overlaps.js';
import { type SubscriptionWatch } from '../subscriptions/subscription-watch.js';

export interface LaneSubscriptionsOptions extends Pick<LeaderContext, 'tables'> {
  readonly watch: Pick<SubscriptionWatch, 'filtersOf' | 'filterCounts' | 'isUnsubscribed'>;
  readonly overlaps: Pick<Overlaps, 'filtersOf'>;
}

/** How a canary subscribes to one topic, if its group does otherwise. */
export interface Difference {
  readonly text: string;
  /** Whether the lane's messages in the topic wait because of it. */
  readonly isBlocking: boolean;
}

const DIFFERENCES_MAX = 20;
const FILTER_LENGTH_MAX = 200;

/** Whether a filter is known to select every message of a topic that the lane's group selects. */
export function coversGroup(
  { overlaps }: LaneSubscriptionsOptions,
  { group }: LaneRow,
  topic: string,
  filter: MessageFilter,
): boolean {
  if (filter === ALL_MESSAGES) return true;
  const keys = overlaps.filtersOf(group, topic);
  return keys.length > 0 && keys.every((key) => covers(filter, filterOfKey(key)));
}

/** How the running members of a lane differ from its group, the blocking differences first. */
export function differencesOf(options: LaneSubscriptionsOptions, lane: LaneRow): Difference[] {
  const { tables, watch } = options;
  const subscribed = [...watch.filterCounts(lane.name).keys()].filter(
    (topic) => tables.topics.has(topic) && !isGroupTopic(topic),
  );
  return [...new Set([...lane.topics.keys(), ...subscribed])]
    .sort()
    .flatMap((topic) => differenceIn(options, lane, topic) ?? [])
    .sort((a, b) => Number(b.isBlocking) - Number(a.isBlocking))
    .slice(0, DIFFERENCES_MAX);
}

function differenceIn(
  options: LaneSubscriptionsOptions,
  lane: LaneRow,
  topic: string,
): Difference | null {
  const { watch, overlaps } = options;
  const { name, group } = lane;
  const blocking = (cause: string, remedy: string): Difference => ({
    text: `${cause}, so the canary gets no message of that topic; ${remedy}`,
    isBlocking: true,
  });
  const align = `correct the canary, deploy its subscription to ${group}, or close the lane`;
  if (!lane.topics.has(topic)) return blocking(`${group} does not read topic ${topic}`, align);
  if (watch.isUnsubscribed(name, topic) && !watch.isUnsubscribed(group, topic))
    return blocking(`only ${group} subscribes to topic ${topic}`, align);
  const keys = [...(watch.filterCounts(name).get(topic)?.keys() ?? [])];
  const groupKeys = overlaps.filtersOf(group, topic);
  const compared = (key: string): string =>
    `in topic ${topic}, the canary has the filter ${shown(key)}, and ${group} has ${groupKeys.map(shown).join(' and ')}`;
  const narrow = keys.find((key) => !coversGroup(options, lane, topic, filterOfKey(key)));
  // Once the group has the narrower filter too, neither would select the messages that wait.
  const closeFirst = `correct the canary, or close the lane before you deploy its filter to ${group}`;
  if (narrow !== undefined && groupKeys.length > 0) return blocking(compared(narrow), closeFirst);
  if (narrow !== undefined)
    return blocking(
      `the filter of ${group} in topic ${topic} is not known`,
      `start a member of ${group} that subscribes to it`,
    );
  const wide = keys.find((key) => groupKeys.length > 0 && !groupKeys.includes(key));
  if (wide === undefined) return null;
  return { text: `${compared(wide)}, so the canary gets additional messages`, isBlocking: false };
}

function shown(key: string): string {
  return `"${key.slice(0, FILTER_LENGTH_MAX)}"`;
}
