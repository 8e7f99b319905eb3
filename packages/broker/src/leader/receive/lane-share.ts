import { crc32 } from '@raftmq/base';
import {
  filterType,
  parseMessageFilter,
  passesFilter,
  propertyName,
  storedMessageId,
  storedPhysicalOffset,
  storedProperty,
  type MessageFilter,
} from '@raftmq/protocol';
import { type LaneRow, type LaneRule } from '../../state/tables/lane-table.js';
import { getOrInsert } from '../common/maps.js';

/** The messages of a topic that belong to a lane, or those that belong to its consumer group. */
export interface LaneShare {
  /** The lanes whose rules decide. */
  readonly lanes: readonly LaneRow[];
  readonly isLane: boolean;
  readonly has: (record: Buffer) => boolean;
}

/** See `Lanes`. */
export interface LaneShares {
  shareOf(group: string, topic: string): LaneShare | null;
  mustWait(group: string, topic: string, filter: MessageFilter | null): boolean;
}

const HASH_COST_NS = 1_000;
const filters = new WeakMap<LaneRule, MessageFilter>();

/** Whether the rule that held when a message entered its queue gives it to the lane. */
export function belongsToLane({ rules }: LaneRow, record: Buffer): boolean {
  const position = storedPhysicalOffset(record);
  const rule = rules.findLast(({ fromPosition }) => fromPosition < position);
  if (rule === undefined) return false;
  return rule.where === ''
    ? percentileOf(record) < rule.percent
    : passesFilter(sqlOf(rule), record);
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
  const rule = lanes.flatMap(({ rules }) => rules).findLast(({ where }) => where !== '');
  const costNs = (sizeBytes: number): number =>
    (filter.sql?.costNs(sizeBytes) ?? 0) +
    (rule === undefined ? HASH_COST_NS : sqlOf(rule).sql!.costNs(sizeBytes));
  const matches = (record: Buffer): boolean => has(record) && passesFilter(filter, record);
  return {
    key: `${filter.key}\n${isLane ? 'in' : 'outside'} ${lanes.map((one) => one.openedAtPosition).join()}`,
    tags: null,
    tagHashes: filter.tagHashes,
    sql: { expression: '', matches, costNs },
  };
}
