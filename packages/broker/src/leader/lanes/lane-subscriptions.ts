import { ALL_MESSAGES, filterOfKey, isGroupTopic, type MessageFilter } from '@raftmq/protocol';
import { type LaneRow } from '../../state/tables/lane-table.js';
import { type LeaderContext } from '../common/context.js';
import { laneFilter } from '../receive/lane-share.js';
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

/** The filters that a canary must cover. Without a scope, they are the current ones of the group. */
function requiredFilters(
  { overlaps }: LaneSubscriptionsOptions,
  lane: LaneRow,
  topic: string,
): MessageFilter[] {
  const own = laneFilter(lane, topic);
  return own === null ? overlaps.filtersOf(lane.group, topic).map(filterOfKey) : [own];
}

/** Whether a filter is known to select every message that a lane has in a topic. */
export function coversLane(
  options: LaneSubscriptionsOptions,
  lane: LaneRow,
  topic: string,
  filter: MessageFilter,
): boolean {
  if (filter === ALL_MESSAGES) return true;
  const required = requiredFilters(options, lane, topic);
  return required.length > 0 && required.every((one) => covers(filter, one));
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
  const { tables, watch } = options;
  const { name, group } = lane;
  const blocking = (cause: string, remedy: string): Difference => ({
    text: `${cause}, so the canary gets no message of that topic; ${remedy}`,
    isBlocking: true,
  });
  const unknown = blocking(
    `the filter of ${group} in topic ${topic} is not known`,
    `start a member of ${group} that subscribes to it`,
  );
  if (!lane.topics.has(topic)) {
    const hasOffsets = tables.groups.get(group)?.deliveries.has(topic) === true;
    if (hasOffsets && !watch.isUnsubscribed(group, topic)) return unknown;
    return blocking(
      `${group} does not read topic ${topic}`,
      `correct the canary, deploy its subscription to ${group}, or close the lane`,
    );
  }
  const correct = 'correct the canary, or close the lane';
  if (watch.isUnsubscribed(name, topic)) {
    const readers = watch.isUnsubscribed(group, topic) ? 'neither group' : `only ${group}`;
    return blocking(`${readers} subscribes to topic ${topic}`, correct);
  }
  const keys = [...(watch.filterCounts(name).get(topic)?.keys() ?? [])];
  const required = requiredFilters(options, lane, topic).map(({ key }) => key);
  const compared = (reader: string, key: string): string =>
    `in topic ${topic}, ${reader} has the filter ${shown(key)}, and the lane has ${required.map(shown).join(' and ')} from ${group}`;
  const narrow = keys.find((key) => !coversLane(options, lane, topic, filterOfKey(key)));
  if (narrow !== undefined)
    return required.length === 0 ? unknown : blocking(compared('the canary', narrow), correct);
  const differs = (key: string): boolean => required.length > 0 && !required.includes(key);
  const changed = watch.filtersOf(group, topic).find(differs);
  if (changed !== undefined) {
    const text = `${compared(`${group} now`, changed)}; to use the new filter, close the lane and open it again`;
    return { text, isBlocking: false };
  }
  const wide = keys.find(differs);
  if (wide === undefined) return null;
  return {
    text: `${compared('the canary', wide)}, so the canary gets no additional messages`,
    isBlocking: false,
  };
}

function shown(key: string): string {
  return `"${key.slice(0, FILTER_LENGTH_MAX)}"`;
}
