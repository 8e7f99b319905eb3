import { onGroup, onSome, onTopic, shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  checkGroupName,
  clientType,
  filterType,
  noGroup,
  parseMessageFilter,
  splitFullName,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { isAheadOfGroup, topicsReadBy } from '../../state/commands/lanes.js';
import { shownLane } from '../../leader/lanes/lanes.js';
import { visibleTo } from './summaries/summaries.js';
import { orderTestOf } from './group-order.js';
import { operations, type AdminServices } from './operation.js';

/** Messages keep the rule that held for them, so a lane remembers all of its rules. */
const RULES_MAX = 100;
/** The closed lanes whose messages one group has yet to pass. Each is a test for every message. */
const UNPASSED_LANES_MAX = 100;

/** A client reads the lane to wait for a change, and would report a refusal after making it. */
const toChange = (group: string): ReturnType<typeof onGroup>[] => [
  onGroup(group, 'Update'),
  onGroup(group, 'Get'),
];

export const LANE_OPERATIONS = operations({
  PutLane: {
    permission: ({ name, group }) => [name, group].flatMap(toChange),
    audit: ({ name, group, where, percent }) => ({
      resource: `Group:${group}`,
      details: { lane: name, where: where || undefined, percent: percent || undefined },
    }),
    handle: async (services, request, caller) => {
      const { messaging, quotas } = services;
      const { name, group, where, percent, dryRun } = request;
      checkRequest(request);
      if (messaging.metadata.group(group) === null) throw noGroup(group);
      // The lag of a lane shows which messages match its condition.
      for (const topic of where === '' ? [] : topicsReadBy(services.state.tables, group))
        caller.require(onTopic(topic, 'Sub', 'Get'));
      const obstacle =
        (await unsuitability(services, group)) ??
        (await unsuitability(services, name)) ??
        conflict(services, request) ??
        (await unknownOrder(services, request));
      if (obstacle !== null)
        throw new MqError('PRECONDITION_FAILED', `cannot open lane ${name}: ${obstacle}`);
      const rule = { where, percent };
      await messaging.laneLimits.admit(name, rule, shareUserOf(caller), async () => {
        if (dryRun) return;
        await quotas.admitCreation(caller, 'group', name);
        await messaging.lanes.define(name, { group, rule, isOpen: true });
      });
    },
  },
  CloseLane: {
    // The handler also checks the group that gets the messages.
    permission: ({ name }) => toChange(name),
    audit: ({ name }) => ({ resource: `Group:${name}` }),
    handle: async ({ messaging: { lanes } }, { name }, caller) => {
      checkGroupName(name);
      const definition = lanes.definitions.get(name);
      if (definition === undefined)
        throw new MqError(
          'CONSUMER_GROUP_NOT_FOUND',
          `there is no lane ${name}; "raftmq lane list" shows all`,
        );
      for (const needed of toChange(definition.group)) caller.require(needed);
      await lanes.define(name, { ...definition, isOpen: false });
    },
  },
  ListLanes: {
    permission: () => [onSome('Group', 'Get')],
    audit: null,
    handle: ({ messaging }, _, caller) => ({
      lanes: messaging.lanes
        .list()
        .filter(({ name }) => caller.may(onGroup(name, 'Get')))
        .map((lane) => shownLane(lane, visibleTo(caller).subscriptions)),
    }),
  },
});

function checkRequest({ name, group, where, percent }: adminProto.PutLaneRequest): void {
  checkGroupName(name);
  checkGroupName(group);
  if (name === group)
    throw new MqError(
      'BAD_REQUEST',
      `a lane of ${group} needs another name, such as ${group}-canary`,
    );
  if (splitFullName(name).namespace !== splitFullName(group).namespace)
    throw new MqError(
      'BAD_REQUEST',
      `lane ${name} must be in the namespace of ${group}, such as ${group}-canary`,
    );
  if ((where === '') === (percent === 0) || percent < 0 || percent > 100)
    throw new MqError(
      'BAD_REQUEST',
      'a lane needs either a condition or a percentage from 1 to 100',
    );
  if (where !== '') parseMessageFilter(filterType.SQL, where);
}

/** Why a consumer group can neither have nor be a lane; null if it can. */
async function unsuitability(services: AdminServices, group: string): Promise<string | null> {
  const { members, remoting } = services;
  const { metadata } = services.messaging;
  const { tables } = services.state;
  const order = (await orderTestOf(services, group))();
  const readsLite = topicsReadBy(tables, group).some((one) => metadata.topic(one)?.type === 'LITE');
  if (order === 'ordered' || readsLite)
    return `${group} consumes in order, and two groups that share a queue cannot keep its order`;
  if ((await remoting.members(group)).some(({ messageModel }) => messageModel === 'BROADCASTING'))
    return `${group} broadcasts, so each of its members must get every message`;
  if ((await members.find(group)).some((one) => one.clientType === clientType.PULL_CONSUMER))
    return `${group} has pull consumers, which do not read the retry topic through which a closed lane returns its messages`;
  return null;
}

/** A new rule or an undone close needs no confirmation: the group already shares its queues. */
async function unknownOrder(
  services: AdminServices,
  { group, unordered }: adminProto.PutLaneRequest,
): Promise<string | null> {
  if (unordered || services.state.tables.lanes.unfinished(group) !== undefined) return null;
  if ((await orderTestOf(services, group))() !== 'unknown') return null;
  return `no running member shows whether ${group} consumes in order; start one, or confirm that the group is unordered`;
}

/** Why the lane does not fit with the groups and lanes that exist; null if it does. */
function conflict(
  { messaging: { lanes }, state: { tables } }: AdminServices,
  { name, group }: adminProto.PutLaneRequest,
): string | null {
  if (lanes.definitions.has(group))
    return `${group} is a lane, or was one; to use the name for a group, close the lane and run "raftmq group delete ${group}"`;
  for (const lane of lanes.list()) {
    const isSame = lane.name === name && lane.group === group;
    if (lane.state === 'closed' || isSame) continue;
    if ([lane.name, lane.group].some((one) => one === name || one === group))
      return `${lane.name} is a lane of ${lane.group}, and a group can have only one; run "raftmq lane close ${lane.name}" first`;
  }
  const row = tables.lanes.get(name);
  if (row?.state === 'open' && row.rules.length >= RULES_MAX)
    return `its rule was changed ${RULES_MAX} times, which is the limit; close it, and open it again`;
  const unpassed = tables.lanes.allOf(group).filter((one) => isAheadOfGroup(tables, one));
  if (tables.lanes.unfinished(group) === undefined && unpassed.length >= UNPASSED_LANES_MAX)
    return `${group} has not yet passed the messages of ${UNPASSED_LANES_MAX} closed lanes, which is the limit; let it catch up, or run "raftmq consumer delete-offsets" for the topics that it no longer reads`;
  if (lanes.definitions.has(name)) return null;
  if (topicsReadBy(tables, name).length === 0) return null;
  return `${name} has already consumed as a group of its own; stop its members and run "raftmq group delete ${name}", or choose another name`;
}
