import { onGroup, onOffsets, onSome } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { isSameGroup } from '@raftmq/broker-store/schema';
import {
  checkGroupName,
  checkTopicName,
  consumeLimits,
  groupOptions,
  noGroup,
  noTopic,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { optionsOf } from '../../leader/metadata/options.js';
import { type GroupConfig, type ResetTarget } from '../../messaging.js';
import { checkBinding, putGroup, type GroupChange } from '../common/definitions.js';
import { requireNoMembers } from '../common/resource-checks.js';
import { readTestOf } from '../common/retry-permissions.js';
import { type ApiServices } from '../common/services.js';
import { operations } from './operation.js';
import { visibleTo } from './summaries/summaries.js';
import { groupFromWire, groupToWire, wireConflicts } from './wire/group.js';
import { sortedByName } from './wire/response.js';

export const CONSUMER_GROUP_OPERATIONS = operations({
  PutGroup: {
    permission: ({ group }) => [onGroup(group?.name ?? '', 'Update')],
    audit: ({ group }) => ({
      resource: `Group:${group?.name ?? ''}`,
      details: {
        fifo: group?.fifo,
        maxAttempts: group?.maxAttempts || undefined,
        paused: group?.paused,
        consumeFrom: group?.consumeFrom,
        retryPolicy: group?.retryPolicy ? JSON.stringify(group.retryPolicy) : undefined,
        ...groupOptions.given(group ?? {}),
      },
    }),
    handle: (services, { group, createOnly }, caller) => {
      const config = checkGroup(group, services.settings.groupMaxAttempts);
      const before = optionsOf(services.messaging.cluster.table, 'options/group', config.name);
      const change = { config, options: groupOptions.checked(group!, before) };
      checkBinding(services, caller, change);
      if (createOnly) requireSame(services, change);
      return putGroup(services, caller, change);
    },
  },
  DeleteGroup: {
    permission: ({ name }) => [onGroup(name, 'Delete')],
    audit: ({ name }) => ({ resource: `Group:${name}` }),
    handle: async ({ messaging, members }, { name, dryRun }) => {
      checkGroupName(name);
      if (messaging.metadata.group(name) === null) throw noGroup(name);
      requireNoMembers(name, await members.find(name));
      if (!dryRun) await messaging.metadata.deleteGroup(name);
    },
  },
  ListGroups: {
    // The list contains only what the caller may list.
    permission: ({ name }) => [name === '' ? onSome('Group', 'List') : onGroup(name, 'Get')],
    audit: null,
    handle: async (
      { messaging: { metadata, cluster }, subscriptions, progress, clock },
      { name },
      caller,
    ) => {
      if (name === '') {
        // With the progress of all groups, the response would be too large.
        const groups = await sortedByName(metadata.groups(), visibleTo(caller).group, clock);
        return {
          groups: groups.map((one) => ({
            group: groupToWire(cluster.table, one),
            progress: [],
            conflicts: [],
          })),
        };
      }
      const group = metadata.group(name);
      if (group === null) throw noGroup(name);
      const conflicts = wireConflicts(subscriptions.conflicts(name));
      return {
        groups: [
          {
            group: groupToWire(cluster.table, group),
            progress: await progress.of(name),
            conflicts,
          },
        ],
      };
    },
  },
  SummarizeGroups: {
    permission: () => [onSome('Group', 'List')],
    audit: null,
    handle: ({ summaries }, request, caller) => summaries.groups(request, visibleTo(caller)),
  },
  InspectGroup: {
    permission: ({ group }) => [onGroup(group, 'Get')],
    audit: null,
    handle: (services, request, caller) => {
      checkGroupName(request.group);
      return services.summaries.inspect(
        request,
        readTestOf(services, caller, 'Sub', 'Get'),
        visibleTo(caller),
      );
    },
  },
  ResetOffset: {
    permission: ({ group, topic }) => onOffsets(group, topic),
    audit: ({ group, topic, queueId, target, value }) => ({
      resource: `Group:${group}`,
      details: { topic, queueId: queueId < 0 ? undefined : queueId, target, value },
    }),
    handle: ({ messaging, resets }, request) => {
      const { group, topic, queueId, dryRun } = request;
      checkGroupName(group);
      checkTopicName(topic);
      if (messaging.metadata.topic(topic) === null) throw noTopic(topic);
      const queue = queueId < 0 ? null : queueId;
      const target = targetOf(request);
      return resets.reset(group, topic, queue, target, dryRun);
    },
  },
  DeleteOffsets: {
    permission: ({ group, topic }) => onOffsets(group, topic),
    audit: ({ group, topic }) => ({ resource: `Group:${group}`, details: { topic } }),
    handle: async ({ messaging, members, subscriptions, progress }, { group, topic, dryRun }) => {
      checkGroupName(group);
      checkTopicName(topic);
      if (messaging.metadata.topic(topic) === null) throw noTopic(topic);
      if (messaging.metadata.group(group) === null) throw noGroup(group);
      const queues = (await progress.of(group)).filter((queue) => queue.topic === topic);
      const [member] = await members.find(group);
      if (member !== undefined && !subscriptions.isUnsubscribed(group, topic))
        throw new MqError(
          'PRECONDITION_FAILED',
          `a member of consumer group ${group} may still read topic ${topic}; stop the members that "raftmq client list --group ${group} --topic ${topic}" shows, or skip messages with "raftmq consumer reset"`,
        );
      await messaging.groupOffsets.delete(group, topic, dryRun);
      return { queues };
    },
  },
});

function checkGroup(group: adminProto.Group | null, defaultMaxAttempts: number): GroupConfig {
  if (group === null) throw new MqError('BAD_REQUEST', 'the request contains no group');
  checkGroupName(group.name);
  const maxAttempts = group.maxAttempts === 0 ? defaultMaxAttempts : group.maxAttempts;
  if (maxAttempts < 1 || maxAttempts > consumeLimits.groupAttemptsMax) {
    throw new MqError(
      'BAD_REQUEST',
      `the maximum number of attempts must be 1 to ${consumeLimits.groupAttemptsMax}, not ${maxAttempts}`,
    );
  }
  return groupFromWire(group, maxAttempts);
}

function requireSame({ messaging }: ApiServices, { config, options }: GroupChange): void {
  const old = messaging.metadata.group(config.name);
  const oldOptions = optionsOf(messaging.cluster.table, 'options/group', config.name);
  if (old === null || (isSameGroup(old, config) && groupOptions.agree(oldOptions, options))) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `group ${config.name} exists with other settings: fifo ${old.fifo}, ${old.maxAttempts} attempts`,
  );
}

function targetOf({ target, value }: adminProto.ResetOffsetRequest): ResetTarget {
  if ((target === 0 || target === 1) && value !== 0)
    throw new MqError(
      'BAD_REQUEST',
      'the value of a reset needs the target TIMESTAMP or OFFSET; set the target, or omit the value',
    );
  switch (target) {
    case 0:
      return { kind: 'beginning' };
    case 1:
      return { kind: 'end' };
    case 2:
      return { kind: 'timestamp', timestampMs: value };
    case 3:
      return { kind: 'offset', offset: value };
    default:
      throw new MqError('BAD_REQUEST', `the target ${String(target)} of a reset is not known`);
  }
}
