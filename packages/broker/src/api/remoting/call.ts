import { MqError } from '@raftmq/base';
import {
  checkGroupName,
  groupOfGroupTopic,
  type requestCode,
  retryTopic,
  type StoredHost,
  type Values,
} from '@raftmq/protocol';
import {
  type CallContext,
  type Frame,
  type FrameContent,
  type RemotingConnection,
} from '@raftmq/rpc';
import { type RemotingFinder } from '../../cluster/clients/remoting-finder.js';
import { type OrderlyLockTable } from '../../cluster/clients/orderly-lock-table.js';
import { type LiveSettings } from '../../config/live-settings.js';
import { type BrokerSettings } from '../../config/settings.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { remotingSender } from '../../leader/transactions/producers.js';
import { type GroupQueue } from '../../messaging.js';
import { type AdminSource } from '../admin/admin-source.js';
import { createOnDemand } from '../common/find-topic.js';
import { type ApiServices } from '../common/services.js';

/** What the classic door works with. */
export interface RemotingServices extends ApiServices {
  readonly settings: BrokerSettings;
  readonly live: Pick<LiveSettings, 'recordOf'>;
  readonly messaging: MessagingService;
  readonly admin: AdminSource;
  readonly disk: ApiServices['disk'] &
    Readonly<Record<'usedPercent' | 'freeBytes' | 'totalBytes', number>>;
  readonly startedAtMs: number;
  readonly stored: MessageQueries;
  readonly remoting: RemotingFinder;
  readonly owners: OrderlyLockTable;
  /** As in the messages that this replica stores. */
  readonly storeHost: StoredHost;
  /** Level n is at n - 1. */
  readonly delayLevelsMs: readonly number[];
  /** What this server is, and where the others are. */
  readonly hint: () => string;
}

/** One classic request. */
export interface Call {
  readonly request: Frame;
  readonly fields: Values;
  /** `host:port` of the client. */
  readonly peer: string;
  /** Aborted when the client is gone. */
  readonly signal: CallContext['signal'];
  /** When it has to be answered, wall clock. */
  readonly deadlineMs: number;
}

type Response = FrameContent | Promise<FrameContent>;

/** How one kind of request is answered. What these throw becomes the answer. */
export type Method =
  | {
      /** By the replica that the client is connected to. */
      readonly here: (
        services: RemotingServices,
        call: Call,
        connection: RemotingConnection,
      ) => Response;
    }
  | {
      /** By the leader; maybe more than once, see `Forwarder`. */
      readonly atLeader: (services: RemotingServices, call: Call) => Response;
      /** First, where the client is connected. @returns fields that the leader shall see with those of the request */
      readonly before?: (
        services: RemotingServices,
        call: Call,
        connection: RemotingConnection,
      ) => Frame['fields'] | Promise<Frame['fields']> | void;
      /** It brings messages, and needs room in memory. */
      readonly stores?: true;
    };

export type Methods = { readonly [Name in keyof typeof requestCode]?: Method };

/** The client id that messages of this request are stored with: the same when it is passed on once more, and never else. */
export function senderOf({ peer, request }: Call, producerGroup = ''): string {
  return remotingSender(producerGroup, `${peer}#${request.opaque}`);
}

/** Offsets and positions mean something else at another broker group. @throws MqError BAD_REQUEST */
export function needOwnQueue({ ownGroup }: RemotingServices, { fields }: Call): void {
  const named = fields.text('bname', '');
  if (named === '' || named === ownGroup) return;
  throw new MqError(
    'BAD_REQUEST',
    `a request for broker group ${named} came to ${ownGroup}: give each an address of its own`,
  );
}

/** The topic that a consumer names. A retry topic has a route before it exists, and is made now: only that needs a promise. */
export function consumedTopic(services: RemotingServices, call: Call): string | Promise<string> {
  needOwnQueue(services, call);
  const topic = call.fields.topic();
  const group = groupOfGroupTopic(topic);
  if (group === null || topic !== retryTopic(group)) return topic;
  return openGroupTopic(services, group, topic).then(() => topic);
}

/** The queue that a consumer names, see {@link consumedTopic}. */
export function consumedQueue(
  services: RemotingServices,
  call: Call,
): GroupQueue | Promise<GroupQueue> {
  const group = call.fields.group();
  const queueId = call.fields.integer('queueId');
  const topic = consumedTopic(services, call);
  if (typeof topic === 'string') return { group, queueId, topic };
  return topic.then((topic) => ({ group, queueId, topic }));
}

/** Makes a group and its retry or dead-letter topic, where they are missing. @throws MqError CONSUMER_GROUP_NOT_FOUND */
export async function openGroupTopic(
  services: RemotingServices,
  group: string,
  topic: string,
): Promise<void> {
  const { metadata } = services.messaging;
  if (metadata.group(group) === null) {
    checkGroupName(group);
    await metadata.createGroup(group);
  }
  await createOnDemand(services, topic, 'NORMAL');
}
