import { checkFormatVersion, MqError } from '@raftmq/base';
import { type LaneRule, METADATA, readLaneRule, writeLaneRule } from '@raftmq/broker-store/schema';
import { groupOfGroupTopic } from '@raftmq/protocol';
import { LaneRow, NO_MESSAGES, type LaneState } from '../tables/lane-table.js';
import { type Tables } from '../tables/tables.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/** By their stored code. Only the unreleased format version 10 had a step with code 1. */
const STEPS = ['rule', null, 'close', 'finish', 'scope'] as const;

/**
 * One step in the life of a lane. A step that does not fit the lane's state has no effect.
 * - `rule` opens the lane, undoes a close that has not finished, or changes the rule, each for the
 *   messages after this command.
 * - `scope` divides a topic in which the lane has offsets. From then on, the group passes the
 *   messages that both the rules and `filter` select.
 * - `close` gives all later messages to the group, and ends deliveries to the lane.
 * - `finish` records that the group has all that the lane left, and deletes the lane's offsets.
 */
export type ChangeLane = { readonly kind: 'change-lane'; readonly name: string } & (
  | { readonly step: 'rule'; readonly group: string; readonly rule: LaneRule }
  | { readonly step: 'scope'; readonly topic: string; readonly filter: string }
  | { readonly step: 'close' | 'finish' }
);

type LaterStep = Exclude<ChangeLane, { step: 'rule' }>;

/** The state of a lane after each step that its state allows. For `rule`, see {@link putRule}. */
const TRANSITIONS: Record<LaneState, Partial<Record<LaterStep['step'], LaneState>>> = {
  open: { scope: 'open', close: 'closing' },
  closing: { finish: 'closed' },
  // A member that still runs can commit an offset, which must be deleted again.
  closed: { finish: 'closed' },
};

export const changeLaneKind: CommandKind<ChangeLane> = {
  number: 46,
  write: (writer, command) => {
    writer.text(command.name);
    writer.byte(STEPS.indexOf(command.step));
    if (command.step === 'scope') {
      writer.text(command.topic);
      writer.bytes(Buffer.from(command.filter));
    }
    if (command.step !== 'rule') return;
    writer.text(command.group);
    writeLaneRule(writer, command.rule);
  },
  read: (reader) => {
    const named = { kind: 'change-lane', name: reader.text() } as const;
    const code = reader.byte();
    if (STEPS[code] === null) checkFormatVersion('a lane in the log of this broker group', 10);
    const step = STEPS[code] ?? reader.fail('has an unknown step');
    if (step === 'scope')
      return { ...named, step, topic: reader.text(), filter: reader.bytes().toString() };
    if (step !== 'rule') return { ...named, step };
    return { ...named, step, group: reader.text(), rule: readLaneRule(reader) };
  },
  apply: (context, command) => {
    const { tables } = context;
    const lane = command.step === 'rule' ? putRule(context, command) : advance(context, command);
    if (lane === undefined) return null;
    tables.changed(lane);
    tables.groupChanged(lane.name);
    tables.groupChanged(lane.group);
    return null;
  },
};

function putRule(
  { tables, position }: ApplyContext,
  { name, group, rule }: Extract<ChangeLane, { step: 'rule' }>,
): LaneRow | undefined {
  const { lanes, groups } = tables;
  let lane = lanes.get(name);
  if (lane?.state === 'closing' && lane.group === group) undoClose(lane);
  if (lane?.state === 'open' && lane.group === group) {
    lane.rules.push({ fromPosition: position, ...rule });
    return lane;
  }
  if (!groups.has(name) || !groups.has(group) || lanes.get(group) !== undefined) return undefined;
  if (lanes.unfinished(name) !== undefined || lanes.unfinished(group) !== undefined)
    return undefined;
  keepRemnants(tables, name);
  lane = new LaneRow(name, group);
  lane.rules.push({ fromPosition: position, ...rule });
  lanes.put(lane);
  deleteLaneOffsets(tables, name);
  return lane;
}

/** The lane continues at its offsets, which have passed what the close has returned. */
function undoClose(lane: LaneRow): void {
  lane.state = 'open';
  lane.closedAtIndex = 0;
  for (const topic of lane.topics.keys()) lane.topics.set(topic, []);
}

/**
 * Called before a name is deleted or becomes a new lane. If it is a closed lane, its rules stay for
 * as long as its group needs them. Remnants that are no longer needed are dropped.
 */
export function keepRemnants(tables: Tables, name: string): void {
  const { lanes } = tables;
  const lane = lanes.get(name);
  if (lane !== undefined && isNeeded(tables, lane)) lanes.put(lane.toRemnant());
  for (const one of lanes.allOf(lane?.group ?? name))
    if (one.isRemnant && (one.group === name || !isNeeded(tables, one))) lanes.drop(one);
}

/** The last closed lane of a topic is also needed after the group has passed it: see {@link laneFloorOffset}. */
function isNeeded(tables: Tables, lane: LaneRow): boolean {
  const later = tables.lanes
    .allOf(lane.group)
    .filter((one) => one.state === 'closed' && one.openedAtPosition > lane.openedAtPosition);
  const isLastIn = (topic: string): boolean => !later.some(({ topics }) => topics.has(topic));
  return isAheadOfGroup(tables, lane) || [...lane.topics.keys()].some(isLastIn);
}

/**
 * The offset below which a consumer would get messages that the other one of a group and its lane has
 * consumed; 0 if there is none. It is at most the committed offset. A member can be behind that
 * after a rebalance, or because a close has moved the offset of its lane.
 */
export function laneFloorOffset(
  tables: Tables,
  group: string,
  topic: string,
  queueId: number,
): number {
  if (tables.lanes.get(group) !== undefined)
    return tables.delivery(group, topic, queueId)?.state.committedOffset ?? 0;
  let floorOffset = 0;
  for (const lane of tables.lanes.allOf(group)) {
    const fromOffset = passesLaneFrom(tables, lane, topic, queueId);
    const endOffset = fromOffset === Infinity ? 0 : (lane.topics.get(topic)?.[queueId] ?? 0);
    floorOffset = Math.max(floorOffset, Math.min(fromOffset, endOffset));
  }
  return floorOffset;
}

/**
 * The offset from which a group still passes the messages of a closed lane. It is Infinity after a
 * reset, which asks for all messages, and in a queue in which the lane has none.
 */
export function passesLaneFrom(
  tables: Tables,
  lane: LaneRow,
  topic: string,
  queueId: number,
): number {
  if (lane.topics.get(topic)?.[queueId] === 0) return Infinity;
  const state = tables.delivery(lane.group, topic, queueId)?.state;
  const epoch = Math.max(state?.epoch ?? 0, tables.groups.get(lane.group)?.epoch ?? Infinity);
  return epoch > lane.closedAtIndex ? Infinity : (state?.committedOffset ?? 0);
}

/**
 * Called before the queues of a group get a new epoch that is not a reset, so that the group still
 * passes the messages of its closed lanes. A queue that was reset earlier keeps none of them.
 */
export function keepClosedLanes({ tables, index }: ApplyContext, group: string): void {
  for (const lane of tables.lanes.allOf(group)) {
    if (lane.state !== 'closed') continue;
    for (const [topic, endOffsets] of lane.topics) {
      const unlessReset = (endOffset: number, queueId: number): number =>
        passesLaneFrom(tables, lane, topic, queueId) === Infinity ? 0 : endOffset;
      lane.topics.set(topic, endOffsets.map(unlessReset));
    }
    lane.closedAtIndex = index;
    tables.changed(lane);
  }
}

/**
 * Whether the group has yet to pass messages of a closed lane.
 * @param topic default: any
 */
export function isAheadOfGroup(tables: Tables, lane: LaneRow, topic?: string): boolean {
  const isAheadIn = (name: string): boolean =>
    (lane.topics.get(name) ?? []).some(
      (endOffset, queueId) => passesLaneFrom(tables, lane, name, queueId) < endOffset,
    );
  return topic === undefined ? [...lane.topics.keys()].some(isAheadIn) : isAheadIn(topic);
}

function advance(context: ApplyContext, command: LaterStep): LaneRow | undefined {
  const { tables } = context;
  const lane = tables.lanes.get(command.name);
  if (lane === undefined) return undefined;
  const next = TRANSITIONS[lane.state][command.step];
  if (next === undefined) return undefined;
  lane.state = next;
  switch (command.step) {
    case 'scope':
      if (tables.groups.get(lane.name)!.deliveries.has(command.topic)) addTopic(lane, command);
      break;
    case 'close':
      recordEnd(context, lane);
      break;
    case 'finish':
      deleteLaneOffsets(tables, lane.name);
      break;
  }
  return lane;
}

function addTopic(lane: LaneRow, { topic, filter }: Extract<ChangeLane, { step: 'scope' }>): void {
  if (!lane.scopes.has(topic)) {
    // During a close that was undone, the group may have consumed all messages of a new topic.
    const lastClose = lane.rules.findLastIndex(
      ({ where, percent }) => where === '' && percent === 0,
    );
    const { fromPosition } = lane.rules[lastClose + 1]!;
    lane.scopes.set(topic, { filter, fromPosition });
  }
  lane.topics.set(topic, []);
}

/** Records where the lane's messages end, in the log and in each queue. */
function recordEnd({ tables, position, index }: ApplyContext, lane: LaneRow): void {
  lane.closedAtIndex = index;
  lane.rules.push({ fromPosition: position, ...NO_MESSAGES });
  for (const name of lane.topics.keys()) {
    const { queues } = tables.topics.get(name)!;
    const endOffsets = Array.from(queues, (queue) => queue?.endOffset ?? 0);
    lane.topics.set(name, endOffsets);
  }
}

/** The topics in which a group has offsets, without its own retry and dead-letter topics. */
export function topicsReadBy({ groups }: Tables, name: string): string[] {
  const topics = Array.from(groups.get(name)?.deliveries.topics() ?? [], ([topic]) => topic);
  return topics.filter((topic) => groupOfGroupTopic(topic) !== name);
}

/**
 * Whether the group is a closed lane, which reads and keeps offsets only in its own topics. A broker
 * group that has not opened the lane, such as one that joined after the close, has only its record.
 */
export function isClosedLane({ lanes, metadata }: Tables, group: string, topic: string): boolean {
  const lane = lanes.get(group);
  const isClosed =
    lane === undefined
      ? metadata.value(METADATA.key('lane', group)) !== null
      : lane.state === 'closed';
  return isClosed && groupOfGroupTopic(topic) !== group;
}

function deleteLaneOffsets(tables: Tables, name: string): void {
  for (const topic of topicsReadBy(tables, name))
    tables.deleteOffsets(tables.groups.get(name)!, topic);
}

/**
 * Why a consumer group cannot be changed while it is or has a lane; null if it can.
 * @param action completes "cannot", such as "delete consumer group billing"
 */
export function laneRefusal({ lanes }: Tables, group: string, action: string): MqError | null {
  const lane = lanes.unfinished(group);
  if (lane === undefined) return null;
  return new MqError(
    'PRECONDITION_FAILED',
    `cannot ${action}, because lane ${lane.name} has a part of the messages of ${lane.group}; run "raftmq lane close ${lane.name}" first`,
  );
}
