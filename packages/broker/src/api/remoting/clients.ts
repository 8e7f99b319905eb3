import { CLIENT_PERMISSION, onGroup, shareUserOf, type Caller } from '@raftmq/auth';
import {
  atOnce,
  isMqError,
  MqError,
  schedulerOf,
  Slicer,
  type ShareUser,
  type Steps,
} from '@raftmq/base';
import {
  jsonResponse,
  retryTopic,
  SUCCESS,
  TOOLS_GROUP,
  heartbeatBody,
  lockBody,
  subscriptionsOf,
  type Values,
} from '@raftmq/protocol';
import { type FrameContent, type RemotingConnection } from '@raftmq/rpc';
import { REFUSED_MEMBERS } from '../../leader/consumers/consumer-table.js';
import { type Membership } from '../../cluster/clients/remoting-clients.js';
import { type QueueClaim } from '../../state/commands/index.js';
import { openGroupTopic, type Call, type Methods, type RemotingServices } from './call.js';
import { parseSubscription } from './running-info.js';
import { remotingFilter } from './pull.js';
import { notLeading } from '../../leader/common/leadership.js';

/** A larger heartbeat is handled in slices. */
const SMALL_BYTES_MAX = 16 * 1024;
/** A larger request is authorized and handled in separate turns. */
const ONE_TURN_BYTES_MAX = 64 * 1024;

/** Heartbeats, consumer group membership, and queue locks for orderly consumption. */
export const clientMethods: Methods = {
  HEART_BEAT: { here: inOrder(heartbeat) },
  UNREGISTER_CLIENT: {
    here: inOrder(({ registry, subscriptions }, { fields, connectionId }) => {
      const group = fields.text('consumerGroup', '');
      registry.remoting.unregister(connectionId, fields.text('producerGroup', ''), group);
      subscriptions.gone(connectionId, group);
      subscriptions.gone(registry.remoting.clientId(connectionId), group);
      return SUCCESS;
    }),
  },
  GET_CONSUMER_LIST_BY_GROUP: {
    atLeader: async (services, { fields, caller }) =>
      memberList(fields.group(), await memberIds(services, fields.group(), caller)),
    // Consumers send heartbeats to the slave too, so it needs no other replica.
    withoutMaster({ registry }, { fields }) {
      const members = registry.remoting.find({ kind: 'consumer', name: fields.group() });
      return memberList(fields.group(), [...new Set(members.map(({ clientId }) => clientId))]);
    },
  },
  LOCK_BATCH_MQ: {
    atLeader: inOrder(async (services, call) => {
      const { claim, named } = claimOf(services, call);
      return jsonResponse({
        lockOKMQSet: (await services.orderlyLocks.lock(claim, shareUserOf(call.caller))).map(
          (queue) => named.get(queue),
        ),
      });
    }),
  },
  UNLOCK_BATCH_MQ: {
    atLeader: inOrder(async (services, call) => {
      await services.orderlyLocks.unlock(claimOf(services, call).claim);
      return SUCCESS;
    }),
  },
};

/** Starts the handler of a large request in a later turn. Its connection's next ones wait for that. */
function inOrder<Rest extends unknown[]>(
  handle: (
    services: RemotingServices,
    call: Call,
    ...rest: Rest
  ) => FrameContent | Promise<FrameContent>,
): typeof handle {
  return (services, call, ...rest) => {
    const { largeSends, clock } = services;
    const key = `client ${call.connectionId}`;
    if (call.request.sizeBytes <= ONE_TURN_BYTES_MAX && !largeSends.blocks(key))
      return handle(services, call, ...rest);
    const started = largeSends.inOrder(key, true, async () => {
      await schedulerOf(clock).wait('clients');
      return { response: handle(services, call, ...rest) };
    });
    return started.then(({ response }) => response);
  };
}

/**
 * The member list for client-side rebalancing: the remoting members, plus one placeholder per gRPC
 * member that reads all their topics. Placeholders sort after real ids, so the retry topic's only
 * queue is always assigned to a remoting member. Members that would stop an ordered queue are left
 * out, and so get no queues; see `Overlaps.yielding`.
 * @param caller a member of the group records the members that only other replicas know
 */
export async function memberIds(
  services: RemotingServices,
  group: string,
  caller: Caller,
): Promise<string[]> {
  const { remoting, messaging } = services;
  const members = await remoting.members(group);
  // If the replicas share an address, the leader does not get the heartbeats of all members.
  const reported = members.filter(({ nodeId }) => nodeId !== services.settings.nodeId);
  const slicer = new Slicer(services.clock, 'clients');
  for (const member of caller.may(onGroup(group, 'Sub')) ? reported : []) {
    const steps = declare(services, member.clientId, member, 'report', shareUserOf(caller));
    while (steps.next().done !== true) if (slicer.isDue) await slicer.pause();
  }
  const topics = new Set(members.flatMap((one) => one.subscriptions.map(({ topic }) => topic)));
  topics.delete(retryTopic(group));
  const yields = messaging.overlaps.yielding(group);
  const length = messaging.division.receivers(group, [...topics], yields);
  const all = members.map(({ clientId }) => clientId);
  const ids = [...all.filter((id) => !yields(id)), ...Array.from({ length }, (_, i) => `~v5-${i}`)];
  return ids.length > 0 ? ids : all;
}

/** Records the subscriptions of a member that shares its group's queues. */
function* declare(
  services: RemotingServices,
  clientId: string,
  { group, messageModel, subscriptions }: Membership,
  source: 'client' | 'report',
  user: ShareUser,
  isCurrent = (): boolean => true,
): Steps<void> {
  if (messageModel === 'BROADCASTING' || group === TOOLS_GROUP) return;
  const filters = new Map<string, string>();
  for (const { topic, expressionType, subString } of subscriptions) {
    try {
      if (!topic.startsWith(retryTopic(group)))
        filters.set(topic, remotingFilter(expressionType, subString).key);
    } catch (error) {
      // The member's pulls report an invalid filter.
      if (!isMqError(error)) throw error;
    }
    yield;
  }
  if (filters.size > 0 && isCurrent())
    services.subscriptions.declared(clientId, group, filters, source, user);
}

/** A consumer keeps running when its heartbeat is refused, so its filters must count. */
async function declareRefused(
  services: RemotingServices,
  consumers: readonly Membership[],
  user: ShareUser,
): Promise<void> {
  const slicer = new Slicer(services.clock, 'clients');
  for (const consumer of consumers) {
    await slicer.run(declare(services, REFUSED_MEMBERS, consumer, 'client', user));
    void services.filterReports.report(REFUSED_MEMBERS, consumer.group, 'heartbeat', user);
  }
}

function memberList(group: string, consumerIdList: readonly string[]): FrameContent {
  if (consumerIdList.length > 0) return jsonResponse({ consumerIdList });
  throw new MqError('PRECONDITION_FAILED', `no member of group ${group} has sent a heartbeat yet`);
}

async function heartbeat(
  services: RemotingServices,
  { request, caller }: Call,
  connection: RemotingConnection,
): Promise<FrameContent> {
  if (connection.signal.aborted)
    throw new MqError('PRECONDITION_FAILED', 'the connection has closed; connect again');
  const { language, version, sizeBytes } = request;
  const slicer = sizeBytes > SMALL_BYTES_MAX ? new Slicer(services.clock, 'clients') : null;
  const body = heartbeatBody(request.body);
  const identity = {
    clientId: body.label('clientID'),
    language,
    version,
    seenAtMs: services.clock.wallMs(),
  };
  const consumers = body.objects('consumerDataSet').map(membershipOf);
  const producers = body.objects('producerDataSet').map((one) => one.label('groupName'));
  // Admin tools send heartbeats too, so a refusal would fill the audit log.
  if (consumers.length === 0 && !caller.may(CLIENT_PERMISSION)) return SUCCESS;
  const user = shareUserOf(caller);
  try {
    services.registry.remoting.heartbeat(
      connection,
      identity,
      { consumers, producers, sizeBytes },
      caller,
    );
  } catch (error) {
    if (isMqError(error) && error.code === 'TOO_MANY_REQUESTS')
      await declareRefused(services, consumers, user);
    throw error;
  }
  for (const consumer of consumers) {
    // During a pause, the client may leave the group or send another heartbeat.
    const isCurrent = (): boolean =>
      services.registry.remoting.membership(connection.id, consumer.group) === consumer;
    const steps = declare(services, identity.clientId, consumer, 'client', user, isCurrent);
    if (slicer === null) atOnce(steps);
    else await slicer.run(steps);
  }
  // Admin tools discover a group through its retry topic. If the leader gets no heartbeats, because
  // the replicas share an address, the first pull creates the topic.
  for (const { group, messageModel } of services.messaging.role.writable ? consumers : []) {
    if (messageModel === 'BROADCASTING' || group === TOOLS_GROUP) continue;
    if (slicer?.isDue === true) await slicer.pause();
    await openGroupTopic(services, { caller }, group, retryTopic(group)).catch((error: unknown) => {
      // Do not fail the client's other groups; this group's pulls report the error.
      if (!isMqError(error)) throw error;
    });
  }
  const reports: Promise<unknown>[] = [];
  for (const { group } of consumers) {
    if (slicer?.isDue === true) await slicer.pause();
    const report = services.filterReports.report(identity.clientId, group, 'heartbeat', user);
    if (report !== null) reports.push(report);
  }
  if (reports.length > 0) await Promise.all(reports);
  // A stuck broadcasting consumer sends nothing but heartbeats.
  for (const { group, subscriptions } of consumers)
    for (const { topic } of subscriptions) {
      if (slicer?.isDue === true) await slicer.pause();
      await services.resets.remind(group, topic, { ...identity, connectionId: connection.id });
    }
  return SUCCESS;
}

function membershipOf(consumer: Values): Membership {
  return {
    group: consumer.label('groupName'),
    consumeType: consumer.word('consumeType', [
      'CONSUME_ACTIVELY',
      'CONSUME_PASSIVELY',
      'CONSUME_POP',
    ]),
    messageModel: consumer.word('messageModel', ['BROADCASTING', 'CLUSTERING']),
    consumeFromWhere: consumer.word('consumeFromWhere', [
      'CONSUME_FROM_LAST_OFFSET',
      '',
      '',
      '',
      'CONSUME_FROM_FIRST_OFFSET',
      'CONSUME_FROM_TIMESTAMP',
    ]),
    subscriptions: subscriptionsOf(consumer).map(parseSubscription),
  };
}

/**
 * Reads a claim, and charges its user for the queue names, which are written to the log.
 * @returns the claim, and its queues in the client's `MessageQueue` format
 */
function claimOf(
  { ownGroup: brokerName, messaging, quotas }: RemotingServices,
  { request, caller }: Call,
): { claim: QueueClaim; named: Map<string, object> } {
  if (!messaging.role.writable) throw notLeading();
  const body = lockBody(request.body);
  const named = new Map<string, object>();
  for (const queue of body.objects('mqSet')) {
    const topic = queue.topic();
    const queueId = queue.integer('queueId', 0);
    if (queue.text('brokerName', brokerName) === brokerName)
      named.set(`${topic}/${queueId}`, { brokerName, queueId, topic });
  }
  const queues = [...named.keys()];
  const sizeBytes = queues.reduce((sum, name) => sum + name.length, 0);
  quotas.writes.admitSize(shareUserOf(caller), sizeBytes);
  const requestId = request.opaque >>> 0;
  return {
    claim: { group: body.group(), clientId: body.label('clientId'), queues, requestId },
    named,
  };
}
