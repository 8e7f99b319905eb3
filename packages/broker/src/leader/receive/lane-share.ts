import { crc32 } from '@raftmq/base';
import { type LaneRule } from '@raftmq/broker-store/schema';
import {
  ALL_MESSAGES,
  filterOfKey,
  filterType,
  parseMessageFilter,
  passesFilter,
  propertyName,
  storedMessageId,
  storedPhysicalOffset,
  storedProperty,
  type Evaluation,
  type MessageFilter,
  type Question,
} from '@raftmq/protocol';
import { type LaneRow, type LaneScope } from '../../state/tables/lane-table.js';
import { getOrInsert } from '../common/maps.js';

/** The messages of a topic that belong to a lane, or those that belong to its consumer group. */
export interface LaneShare {
  /** The lanes whose rules decide. */
  readonly lanes: readonly LaneRow[];
  readonly isLane: boolean;
  readonly has: Question<boolean>;
}

/** See `Lanes`. */
export interface LaneShares {
  shareOf(group: string, topic: string, canSeek?: boolean): LaneShare | null;
  mustWait(group: string, topic: string, filter: MessageFilter | null): boolean;
  noteWaiting(group: string, topic: string, filter: MessageFilter | null): void;
}

const filters = new WeakMap<LaneRule | LaneScope, MessageFilter>();

/** The filter that limits a lane's part of a topic; null if it has no scope there. */
export function laneFilter({ scopes }: LaneRow, topic: string): MessageFilter | null {
  const scope = scopes.get(topic);
  if (scope === undefined) return null;
  if (!filters.has(scope)) filters.set(scope, filterOfKey(scope.filter));
  return filters.get(scope)!;
}

/** Whether a message is in the lane's scope, and the rule that held when it entered its queue selects it. */
export function belongsToLane(
  lane: LaneRow,
  topic: string,
  record: Buffer,
  evaluation: Evaluation,
): boolean {
  const { rules, scopes } = lane;
  const position = storedPhysicalOffset(record);
  if (position < (scopes.get(topic)?.fromPosition ?? 0)) return false;
  if (!passesFilter(laneFilter(lane, topic) ?? ALL_MESSAGES, record, evaluation)) return false;
  const rule = rules.findLast(({ fromPosition }) => fromPosition < position);
  if (rule === undefined) return false;
  if (rule.where !== '') return passesFilter(sqlOf(rule), record, evaluation);
  evaluation.countScan(record);
  return percentileOf(record) < rule.percent;
}

/** 0 to 99. It must never change, because it decides about stored messages. */
function percentileOf(record: Buffer): number {
  const key = storedProperty(record, propertyName.KEYS)?.split(' ').find(Boolean);
  return crc32(Buffer.from(key ?? storedMessageId(record) ?? '')) % 100;
}

function sqlOf(rule: LaneRule): MessageFilter {
  return getOrInsert(filters, rule, () => parseMessageFilter(filterType.SQL, rule.where));
}

/** A filter for scans only: it cannot be rebuilt from its key. */
export function withinShare(filter: MessageFilter, share: LaneShare | null): MessageFilter {
  if (share === null) return filter;
  const { lanes, isLane, has } = share;
  const matches: Question<boolean> = (record, evaluation) =>
    has(record, evaluation) && passesFilter(filter, record, evaluation);
  return {
    key: `${filter.key}\n${isLane ? 'in' : 'outside'} ${lanes.map((one) => one.openedAtPosition).join()}`,
    tags: null,
    tagHashes: filter.tagHashes,
    sql: { expression: '', matches },
  };
}
