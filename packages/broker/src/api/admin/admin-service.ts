/*
 * The admin API: `raftmq.admin.v1.Admin`, which `AdminClient` and the `raftmq` CLI call to manage
 * topics, consumer groups, offsets, dead letters, transactions, replicas and backups.
 *
 * An `atLeader` method is forwarded to the leader and may be retried, so it must be idempotent. A
 * `here` method reports on the replica that was called. Every method declares its permissions in
 * `permissions.ts`. `node/servers.ts` supplies the `AdminSource` and registers the methods.
 */

import { type Caller } from '@raftmq/auth';
import { FORMAT_VERSION_MAX, formatHostPort, measureProcess, MqError, VERSION } from '@raftmq/base';
import {
  brokerDefaults,
  checkGroupName,
  checkTopicName,
  consumeLimits,
  noGroup,
  noTopic,
  parseTopicType,
} from '@raftmq/protocol';
import { type adminProto, type ProtoComplete, type RawMethod } from '@raftmq/rpc';
import { listedGroups, listedTopics } from '../common/object-permissions.js';
import { type ApiServices } from '../common/services.js';
import { READ_WRITE, type GroupConfig, type TopicConfig } from '../../messaging.js';
import { type SubscriptionWatch } from '../../cluster/clients/subscription-watch.js';
import { type ConnectedClient } from '../../cluster/clients/connected-client.js';
import { adminContext, asResult, atLeader, here, inResult } from './admin-method.js';
import { type AdminSource } from './admin-source.js';
import { copyMethods } from './backup-methods.js';
import { memberMethods } from './member-methods.js';
import { messageMethods } from './message-methods.js';
import { moveMethods } from './move-methods.js';
import { recordMethods } from './record-methods.js';
import { transactionMethods } from './transaction-methods.js';
import { userMethods } from './user-methods.js';
import { groupFromWire, groupToWire, sameGroup, wireConflicts } from './wire-group.js';
import { listDeadLetters, resendDeadLetters, resetOffset } from './offset-methods.js';

/** The limit on the queues of a topic in one broker group. */
export const QUEUES_MAX = 1_024;
const MEASURE_MS_MAX = 10_000;

/** The methods of `raftmq.admin.v1.Admin`. */
export function adminMethods(services: ApiServices, source: AdminSource): readonly RawMethod[] {
  const { messaging } = services;
  const context = adminContext(services);
  return [
    atLeader(context, 'PutTopic', asResult, async (request, caller) => {
      const { topic, createOnly, here: isHere, onDemand, noPermission } = request;
      const old = messaging.metadata.topic(topic?.name ?? '');
      if (noPermission && topic?.permission !== 0)
        throw new MqError('BAD_REQUEST', 'no_permission needs a topic with the permission 0');
      const asked = checkTopic(topic, {
        queues: old?.queues ?? brokerDefaults.queuesPerTopic,
        permission: noPermission ? 0 : (old?.permission ?? READ_WRITE),
      });
      const config = withReadQueues(asked, old, request.minReadQueues);
      checkTopicChange(old, config, createOnly);
      // The broker group that spreads a new topic has admitted it.
      if (!(onDemand && caller.isBroker && caller.userName === null))
        await services.quotas.admitCreation(caller, 'topic', config.name);
      await messaging.metadata.putTopic(config, { here: isHere, onDemand });
    }),
    atLeader(context, 'DeleteTopic', asResult, async ({ name }) => {
      checkTopicName(name);
      const { metadata } = messaging;
      if ((metadata.topic(name) ?? metadata.clusterTopic(name)) === null) throw noTopic(name);
      await messaging.metadata.deleteTopic(name);
    }),
    atLeader(context, 'PutGroup', asResult, async ({ group, createOnly }, caller) => {
      const config = checkGroup(group, services.settings.groupMaxAttempts);
      checkGroupChange(messaging.metadata.group(config.name), config, createOnly);
      await services.quotas.admitCreation(caller, 'group', config.name);
      await messaging.metadata.putGroup(config);
    }),
    atLeader(context, 'DeleteGroup', asResult, async ({ name, dryRun }) => {
      checkGroupName(name);
      if (messaging.metadata.group(name) === null) throw noGroup(name);
      requireNoMembers(name, await services.members.find(name));
      if (!dryRun) await messaging.metadata.deleteGroup(name);
    }),
    atLeader(context, 'ListTopics', inResult, async ({ name }, caller) => ({
      topics: listTopics(source, name, caller),
    })),
    atLeader(context, 'ListGroups', inResult, async ({ name }, caller) => ({
      groups: await listGroups(source, services.subscriptions, name, caller),
    })),
    atLeader(context, 'ResetOffset', inResult, (request) => resetOffset(source, request)),
    atLeader(context, 'ListDeadLetters', inResult, (request) =>
      listDeadLetters(source.deadLetterResend, request),
    ),
    atLeader(context, 'ResendDeadLetters', inResult, (request, caller) =>
      resendDeadLetters(source.deadLetterResend, request, caller),
    ),
    atLeader(context, 'TransferLeadership', asResult, ({ target }) => transfer(source, target)),
    atLeader(context, 'ChangeReplicas', inResult, (request) => source.changes.advance(request)),
    here(context, 'ListBrokerGroups', () => ({
      cluster: source.cluster,
      brokerGroups: messaging.metadata.brokerGroups().map(({ name, replicas }) => ({
        name,
        replicas: replicas.map(({ nodeId, host, port }) => ({
          nodeId,
          grpcAddress: formatHostPort(host, port),
          raftAddress: undefined,
        })),
      })),
    })),
    atLeader(context, 'ForgetBrokerGroup', asResult, ({ name }) =>
      messaging.metadata.forgetBrokerGroup(name),
    ),
    here(context, 'GetRaftStatus', (request) => raftStatus(source, request)),
    here(context, 'MeasureProcess', async ({ durationMs }) => {
      const { group, nodeId } = source;
      const use = await measureProcess(Math.min(Math.max(1, durationMs), MEASURE_MS_MAX));
      return { brokerGroup: group, nodeId, leads: source.raft.status().role === 'leader', ...use };
    }),
    ...userMethods(context, source.users, source.cluster),
    ...moveMethods(context, source),
    ...copyMethods(context, source),
    ...recordMethods(context, source.records),
    ...messageMethods(context, source.queries),
    ...memberMethods(context, source.queries.messages),
    ...transactionMethods(context),
  ];
}

/** @param leftOut replaces the fields that are 0 in the request */
export function checkTopic(
  topic: adminProto.Topic | null,
  leftOut: Pick<TopicConfig, 'queues' | 'permission'>,
): TopicConfig {
  if (topic === null) throw new MqError('BAD_REQUEST', 'the request contains no topic');
  checkTopicName(topic.name);
  const type = parseTopicType(topic.type === '' ? 'NORMAL' : topic.type);
  if (type === null) {
    throw new MqError(
      'BAD_REQUEST',
      `the topic type "${topic.type}" is not known; use NORMAL, FIFO, DELAY, TRANSACTION, MIXED, LITE or PRIORITY`,
    );
  }
  const queues = topic.queues === 0 ? leftOut.queues : topic.queues;
  if (queues < 1 || queues > QUEUES_MAX)
    throw new MqError('BAD_REQUEST', `a topic has 1 to ${QUEUES_MAX} queues, not ${queues}`);
  const permission = topic.permission === 0 ? leftOut.permission : topic.permission;
  if ((permission & ~READ_WRITE) !== 0) {
    throw new MqError(
      'BAD_REQUEST',
      `the permission ${permission} is not known; use 4 (read), 2 (write) or 6 (both)`,
    );
  }
  return { name: topic.name, type, queues, permission };
}

/** @param minReadQueues 0 keeps the topic's count, unless its number of queues changes */
function withReadQueues(
  asked: TopicConfig,
  old: TopicConfig | null,
  minReadQueues: number,
): TopicConfig {
  if (minReadQueues === 0) return asked.queues === old?.queues ? { ...old, ...asked } : asked;
  if (minReadQueues < asked.queues || minReadQueues > QUEUES_MAX)
    throw new MqError(
      'BAD_REQUEST',
      `minReadQueues must be from the number of queues, ${asked.queues}, to ${QUEUES_MAX}, not ${minReadQueues}`,
    );
  return minReadQueues === asked.queues ? asked : { ...asked, minReadQueues };
}

function checkTopicChange(old: TopicConfig | null, config: TopicConfig, createOnly: boolean): void {
  if (old === null) return;
  const same =
    old.type === config.type &&
    old.queues === config.queues &&
    old.minReadQueues === config.minReadQueues &&
    old.permission === config.permission;
  if (createOnly && !same) {
    throw new MqError(
      'PRECONDITION_FAILED',
      `topic ${config.name} exists with other settings: type ${old.type}, ${old.queues} queues, permission ${old.permission}`,
    );
  }
}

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

function checkGroupChange(old: GroupConfig | null, config: GroupConfig, createOnly: boolean): void {
  if (old === null || !createOnly) return;
  if (sameGroup(old, config)) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `group ${config.name} exists with other settings: fifo ${old.fifo}, ${old.maxAttempts} attempts`,
  );
}

function listTopics(
  source: AdminSource,
  name: string,
  caller: Caller,
): Iterable<ProtoComplete<adminProto.TopicStats>> {
  const { metadata } = source.messaging;
  if (name !== '' && metadata.topic(name) === null) throw noTopic(name);
  const topics =
    name === '' ? byName(listedTopics(caller, metadata.topics())) : [metadata.topic(name)!];
  return withQueues(source, topics);
}

function* withQueues(
  source: AdminSource,
  topics: readonly TopicConfig[],
): Iterable<ProtoComplete<adminProto.TopicStats>> {
  for (const topic of topics)
    yield { topic, queues: source.queueStats(topic.name), minReadQueues: topic.minReadQueues ?? 0 };
}

function byName<T extends { readonly name: string }>(configs: Iterable<T>): T[] {
  return [...configs].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Connected members would recreate a deleted group with default settings and consume everything
 * again.
 * @throws MqError PRECONDITION_FAILED
 */
export function requireNoMembers(
  group: string,
  members: readonly Pick<ConnectedClient, 'clientId'>[],
): void {
  if (members.length === 0) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `consumer group ${group} has connected members, such as ${members[0]!.clientId}: they would recreate it and consume ` +
      'everything a second time; stop them first',
  );
}

/** Progress is included only for a single group; for all groups the response would be too large. */
async function listGroups(
  source: AdminSource,
  watch: SubscriptionWatch,
  name: string,
  caller: Caller,
): Promise<ProtoComplete<adminProto.GroupStats>[]> {
  if (name === '') {
    return byName(listedGroups(caller, source.messaging.metadata.groups())).map((group) => ({
      group: groupToWire(group),
      progress: [],
      conflicts: [],
    }));
  }
  const group = source.messaging.metadata.group(name);
  if (group === null) throw noGroup(name);
  const conflicts = wireConflicts(watch.conflicts(name));
  return [{ group: groupToWire(group), progress: await source.groupProgress(name), conflicts }];
}

async function transfer(source: AdminSource, target: number): Promise<void> {
  if (target !== source.nodeId && source.raft.status().slaveId !== null)
    throw new MqError(
      'PRECONDITION_FAILED',
      `${source.group} is a master-slave pair: stop the master, then run "raftmq raft promote ${source.group}"`,
    );
  if (target >= 0 && !source.voters().includes(target)) {
    throw new MqError(
      'BAD_REQUEST',
      `replica ${target} is not in this group; its replicas are ${source.voters().join(', ')}`,
    );
  }
  if (target === source.nodeId) return;
  await source.raft.transferLeadership(target < 0 ? null : target);
}

async function raftStatus(
  { raft, ...source }: AdminSource,
  { withoutDigest, checkStop }: adminProto.RaftStatusRequest,
): Promise<adminProto.RaftStatusResponse> {
  const stopObstacle = checkStop ? await source.stop.obstacle() : null;
  const { appliedIndex, hex: digest } = withoutDigest
    ? { appliedIndex: raft.appliedIndex, hex: '' }
    : await raft.digest();
  const status = raft.status();
  const { installedBytes } = status;
  return {
    cluster: source.cluster,
    brokerGroup: source.group,
    nodeId: source.nodeId,
    role: status.role,
    recovery: status.recovery,
    installedBytes: installedBytes === null ? 0 : Math.max(1, installedBytes),
    term: status.term,
    leaderId: status.leaderId ?? -1,
    firstIndex: status.firstIndex,
    lastIndex: status.lastIndex,
    // After a restart the commit index lags until the leader sends it; applied implies committed.
    commitIndex: Math.max(status.commitIndex, appliedIndex),
    appliedIndex,
    digest,
    voters: source.voters(),
    replicas: source.replicas(),
    stopState: source.stop.state,
    stopObstacle: stopObstacle ?? '',
    pairMode: status.slaveId === null ? '' : (status.slaveMode ?? ''),
    slaveId: status.slaveId ?? 0,
    version: VERSION,
    formatVersion: source.formatVersion(),
    formatVersionMax: FORMAT_VERSION_MAX,
  };
}
