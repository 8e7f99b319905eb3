import { onGroup, onTopic, type Caller, shareUserOf } from '@raftmq/auth';
import { MqError, type Slicer, type WallMs } from '@raftmq/base';
import { type MetadataEntry } from '@raftmq/broker-store/schema';
import {
  checkGroupName,
  groupOfGroupTopic,
  isPopRetryTopic,
  type requestCode,
  retryTopic,
  type StoredHost,
  SUCCESS,
  type Values,
  TRACE_TOPIC,
} from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';
import {
  type CallContext,
  type Frame,
  type FrameContent,
  type peerProto,
  type RemotingConnection,
} from '@raftmq/rpc';
import { EMPTY_ENVELOPE, type Envelope } from '../../cluster/forwarding/envelope.js';
import { type OrderlyLocks } from '../../cluster/peers/orderly-locks.js';
import { type LiveSettings } from '../../config/live-settings.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { remotingSender } from '../../leader/transactions/producers.js';
import { READ_WRITE, type GroupQueue } from '../../messaging.js';
import { type Send } from '../common/overload.js';
import { checkDiskSpace } from '../common/send-admission.js';
import { type Tables } from '../../state/tables/tables.js';
import { createOnDemand } from '../common/find-topic.js';
import { type ApiServices, type Users } from '../common/services.js';
import { type ConsumerProgress } from '../common/consumer-progress.js';
import { type OwnSettings } from '../../cluster/nameservers/own-settings.js';
import { type GroupAddresses } from '../../cluster/nameservers/addresses.js';

/** The dependencies of the remoting handlers. */
export interface RemotingServices extends ApiServices {
  readonly live: Pick<LiveSettings, 'recordFromOneBroker'>;
  readonly users: Users;
  readonly progress: ConsumerProgress;
  readonly addresses: Pick<
    GroupAddresses,
    'raft' | 'networkOf' | 'internal' | 'changedPort' | 'hasTwoAddresses' | 'internalStoreHost'
  >;
  readonly ownSettings: Pick<OwnSettings, 'change'>;
  readonly raftStatus: () => RaftStatus;
  readonly startedAtMs: WallMs;
  readonly stored: MessageQueries;
  readonly tables: Pick<Tables, 'topics' | 'divergences' | 'groups' | 'lite' | 'shared'>;
  /** Does now what this replica otherwise does periodically. Resolves when the files are gone. */
  readonly clean: {
    /** Deletes the segments of the log that retention allows. */
    readonly log: () => Promise<void>;
    /** Deletes the ConsumeQueue files of deleted segments and of deleted topics. */
    readonly queues: () => Promise<void>;
  };
  readonly orderlyLocks: OrderlyLocks;
  /** The store host that this replica writes into messages. */
  readonly storeHost: () => StoredHost;
  /** The delay of level n is at index n - 1. */
  readonly delayLevelsMs: readonly number[];
  /** Describes this server and its ports, for clients that connected to the wrong one. */
  readonly hint: () => string;
}

/** One remoting request. */
export interface Call {
  readonly request: Frame;
  /** The header fields, as the client has sent them. */
  readonly fields: Values;
  /** What the client's replica knows about the request; see {@link addToEnvelope}. */
  envelope: Envelope;
  /** `host:port` of the client. */
  readonly peer: string;
  /** The client, also when another replica forwarded the request. */
  readonly caller: Caller;
  /** Identifies the client's connection, at whichever replica it is. */
  readonly connectionId: string;
  /** Aborted when the client disconnects. */
  readonly signal: CallContext['signal'];
  /** The response deadline, in Unix milliseconds. */
  readonly deadlineMs: number;
  /** Set once the request is admitted as a send. */
  send: Send | null;
  /** Set when a one-way send has a transient failure, before its response resolves. */
  isRefused?: boolean;
  /** Only a large send has one. */
  readonly slicer?: Slicer;
}

/** A response, and what the leader tells only the client's replica. */
export interface LeaderResponse extends FrameContent {
  readonly envelope?: Partial<peerProto.ResponseEnvelope> | undefined;
}

type Response = LeaderResponse | Promise<LeaderResponse>;

export type RunAt = (brokerGroup: string, call: Call) => Promise<LeaderResponse>;

/** The handler of one request code. A thrown error becomes the response. */
export type Method = {
  /**
   * Checks quotas. Runs first, at every replica that handles the request, if there are quotas.
   * @throws QuotaExceeded
   */
  readonly admit?: (services: RemotingServices, call: Call) => void;
} & (
  | {
      /** Runs on the replica that the client is connected to. */
      readonly here: (
        services: RemotingServices,
        call: Call,
        connection: RemotingConnection,
      ) => Response;
    }
  | {
      /** Runs on the leader, possibly more than once; see `Forwarder`. */
      readonly atLeader: (services: RemotingServices, call: Call) => Response;
      /**
       * Runs before `atLeader`, on the replica that the client is connected to.
       * @returns what to add to the envelope
       */
      readonly before?: (
        services: RemotingServices,
        call: Call,
        connection: RemotingConnection,
      ) => Partial<Envelope> | Promise<Partial<Envelope>> | void;
      /**
       * Runs after `before`, for a request that may belong to other broker groups.
       * @param runAt runs `atLeader` at the leader of a broker group
       * @returns null if this broker group handles the request
       */
      readonly route?: (services: RemotingServices, call: Call, runAt: RunAt) => Response | null;
      /** Runs instead of `atLeader` on a slave whose master is down. */
      readonly withoutMaster?: (services: RemotingServices, call: Call) => Response;
      /** Runs on a follower in place of `forward`, which gets the leader's response. */
      readonly atFollower?: (
        services: RemotingServices,
        call: Call,
        forward: () => Promise<LeaderResponse>,
      ) => Response;
      /** The request stores messages, so it always reserves memory. */
      readonly stores?: true;
      /** A producer's request, which an overloaded broker refuses. */
      readonly isSend?: true;
      /** Whether a request that stores messages needs a {@link Call.slicer}. */
      readonly isLarge?: (request: Frame) => boolean;
    }
);

export type Methods = { readonly [Name in keyof typeof requestCode]?: Method };

/**
 * The sender id for deduplication: unique per request, and unchanged when the request is forwarded
 * again.
 */
export function senderOf({ connectionId, request }: Call, producerGroup = ''): string {
  return remotingSender(producerGroup, `${connectionId}#${request.opaque}`);
}

/** The response to a change that succeeded. Its remark has the warnings. */
export function changed(warnings: readonly string[]): FrameContent {
  return warnings.length === 0 ? SUCCESS : { ...SUCCESS, remark: warnings.join('; ') };
}

/**
 * Writes metadata records for the whole cluster, and responds when every reachable broker has
 * applied them. A tool may send such a change to one broker group only.
 */
export async function putClusterWide(
  { messaging: { cluster }, users }: RemotingServices,
  changes: readonly MetadataEntry[],
  warnings: readonly string[] = [],
): Promise<FrameContent> {
  for (const change of changes) await cluster.put(...change);
  const records = changes.flatMap(([key]) => cluster.table.row(key)?.record ?? []);
  return changed([
    ...warnings,
    ...(records.length === 0 ? [] : await users.sync.propagate(records)),
  ]);
}

/**
 * Rejects a request for a queue that is not stored here: one of another broker group, where offsets
 * and log positions differ, or one of the caller's POP retry topic.
 * @throws MqError BAD_REQUEST; TOPIC_NOT_FOUND
 */
export function requireOwnQueue({ ownGroup }: RemotingServices, { fields }: Call): void {
  const group = fields.text('consumerGroup', '');
  const topic = fields.text('topic', '');
  if (isPopRetryTopic(group, topic))
    throw new MqError(
      'TOPIC_NOT_FOUND',
      `for consumer group ${group}, ${topic} is a POP retry topic, which has no queues; to read the retries of group ${groupOfGroupTopic(topic)}, use a group with another name`,
    );
  const named = fields.text('bname', '');
  if (named === '' || named === ownGroup) return;
  throw new MqError(
    'BAD_REQUEST',
    `a request for broker group ${named} reached ${ownGroup}; give each broker group its own address`,
  );
}

/** System topics are created on first use even if `autoCreateTopic` is off. */
export function createSystemTopic(services: RemotingServices, name: string): Promise<void> {
  checkDiskSpace(services);
  return services.messaging.metadata.putTopic(
    { name, type: 'NORMAL', queues: 1, permission: READ_WRITE },
    { onDemand: true, here: name === services.ownGroup },
  );
}

/**
 * The topic of a consumer request. A retry topic, the trace topic and the topic that is named after
 * the broker group are routable before they exist, and are created here; only that case returns a promise.
 */
export function consumedTopic(services: RemotingServices, call: Call): string | Promise<string> {
  requireOwnQueue(services, call);
  const topic = call.fields.topic();
  if (
    (topic === services.ownGroup || topic === TRACE_TOPIC) &&
    services.messaging.metadata.topic(topic) === null &&
    call.caller.may(onTopic(topic, 'Sub'))
  )
    return createSystemTopic(services, topic).then(() => topic);
  const group = groupOfGroupTopic(topic);
  if (group === null || topic !== retryTopic(group)) return topic;
  // A user who may only look at groups creates none.
  if (!call.caller.may(onGroup(group, 'Sub', 'Update'))) return topic;
  return openGroupTopic(services, call, group, topic).then(() => topic);
}

/** The queue of a consumer request; see {@link consumedTopic}. */
export function consumedQueue(
  services: RemotingServices,
  call: Call,
): GroupQueue | Promise<GroupQueue> {
  const group = call.fields.group();
  const queueId = call.fields.integer('queueId');
  const admitted = services.quotas.admitGroupOnDemand(call.caller, group);
  const topic =
    admitted === null
      ? consumedTopic(services, call)
      : admitted.then(() => consumedTopic(services, call));
  if (typeof topic === 'string') return { group, queueId, topic };
  return topic.then((topic) => ({ group, queueId, topic }));
}

/** An `admit` step for requests that consume. Their rate is checked at the leader. */
export function admitConsumer({ quotas }: RemotingServices, { caller, fields }: Call): void {
  quotas.admitConnection(caller, fields.topic());
}

/**
 * Creates a consumer group and its retry or dead-letter topic, if they are missing.
 * @throws MqError CONSUMER_GROUP_NOT_FOUND
 */
export async function openGroupTopic(
  services: RemotingServices,
  { caller }: Pick<Call, 'caller'>,
  group: string,
  topic: string,
): Promise<void> {
  const { metadata } = services.messaging;
  if (metadata.group(group) === null) {
    checkGroupName(group);
    await services.quotas.admitGroupOnDemand(caller, group);
    await metadata.createGroup(group, shareUserOf(caller));
  }
  await createOnDemand(services, caller, topic, 'NORMAL');
}

/** A request gets its own envelope with the first field, because all share the empty one. */
export function addToEnvelope(call: Call, more: Partial<Envelope>): void {
  if (call.envelope === EMPTY_ENVELOPE) call.envelope = { ...EMPTY_ENVELOPE };
  Object.assign(call.envelope, more);
}

/** Adds to the envelope what the client's last heartbeat says about its consumer group. */
export function identify({ registry }: RemotingServices, call: Call): void {
  const { fields, connectionId } = call;
  const membership = registry.remoting.membership(connectionId, fields.text('consumerGroup', ''));
  registry.remoting.used(connectionId);
  if (membership === undefined) return;
  const { messageModel, consumeType, consumeFromWhere } = membership;
  const clientId = registry.remoting.clientId(connectionId);
  addToEnvelope(call, { clientId, messageModel, consumeType, consumeFromWhere });
}
