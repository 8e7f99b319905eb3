/*
 * Code shared by the gRPC, remoting and admin APIs: the dependencies of their handlers, send
 * admission, topic auto-creation, checks of topics and groups, consumer lag, and request counters.
 *
 * Nothing here depends on a wire protocol or imports one of the three APIs. `node/apis.ts` creates
 * the `ApiServices` once per replica.
 */

import {
  errorText,
  isMqError,
  LogRateLimiter,
  logWithheldMessage,
  type Clock,
  type Logger,
  type MqError,
  type HostPort,
  type SharedPool,
} from '@raftmq/base';
import { type GroupAddresses } from '../../cluster/nameservers/addresses.js';
import { resolveGroup, resolveTopic, type NameserverClient, type Resource } from '@raftmq/protocol';
import { type RpcChannel } from '@raftmq/rpc';
import { type LeaderWatch } from '../../cluster/forwarding/leader-watch.js';
import { type MemberList } from '../../cluster/peers/member-list.js';
import { type PeerCalls } from '../../cluster/peers/peer-calls.js';
import { type ProducerFinder } from '../../cluster/peers/producer-finder.js';
import { type RemotingFinder } from '../../cluster/peers/remoting-finder.js';
import { type RemotingMembership } from '../../cluster/peers/remoting-membership.js';
import { type ResetNotifier } from './reset-notifier.js';
import { type BrokerSettings } from '../../config/settings.js';
import { type Forwarder } from '../../cluster/forwarding/forwarder.js';
import { type GroupDirectory } from '../../cluster/nameservers/group-directory.js';
import { type GroupLiveness } from '../../cluster/nameservers/group-liveness.js';
import { type TopicSpread } from '../../cluster/nameservers/topic-spread.js';
import { type LostClients } from '../../cluster/peers/lost-clients.js';
import { type MemberFinder } from '../../cluster/peers/member-finder.js';
import { type GroupConfig } from '../../messaging.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { newGroup } from '../../leader/metadata/group-behavior.js';
import { type ApiProbe } from './api-probe.js';
import { type ClientCommands } from '../../cluster/clients/client-commands.js';
import { type ClientRegistry } from '../../cluster/clients/client-registry.js';
import { type SubscriptionWatch } from '../../leader/subscriptions/subscription-watch.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type FilterReports } from '../../cluster/peers/filter-reports.js';
import { type BodyConverter } from '../../leader/common/body-converter.js';
import { type Quotas } from '../quota/quotas.js';
import { type UserCatchUp } from '../../cluster/metadata/user-catch-up.js';
import { type UserSync } from '../../cluster/metadata/user-sync.js';
import { type UserChanges } from '../../leader/users/user-changes.js';
import { type UserStore } from '../../leader/users/user-store.js';
import { type LargeSends } from './large-sends.js';
import { type OneWaySends } from './one-way-sends.js';
import { type Overload, type RequestMemory } from './overload.js';

/** The dependencies of the request handlers. */
export interface ApiServices {
  readonly ownGroup: string;
  readonly settings: BrokerSettings;
  readonly messaging: MessagingService;
  readonly bodies: BodyConverter;
  readonly largeSends: LargeSends;
  readonly forwarder: Forwarder;
  readonly directory: GroupDirectory;
  readonly liveness: GroupLiveness;
  readonly addresses: Pick<GroupAddresses, 'networkOf'>;
  /** False for addresses from the metadata of a copy or a backup that may lead clients to the original. */
  readonly trustsAddresses: (remembered: readonly HostPort[]) => boolean;
  /** Whether a replica of this broker group is this one, or is connected to it. */
  readonly isConnected: (nodeId: number) => boolean;
  readonly topicSpread: TopicSpread;
  readonly registry: ClientRegistry;
  readonly subscriptions: SubscriptionWatch;
  readonly filterReports: FilterReports;
  /** Finds and calls consumers that are connected to any replica of this broker group. */
  readonly members: MemberFinder;
  /** Sends Telemetry commands to this replica's gRPC clients and awaits their responses. */
  readonly clientCommands: ClientCommands;
  readonly lostClients: LostClients;
  readonly remoting: RemotingFinder;
  readonly producers: ProducerFinder;
  readonly membership: RemotingMembership;
  readonly memberList: MemberList;
  readonly resets: ResetNotifier;
  readonly peers: PeerCalls;
  readonly leaderWatch: LeaderWatch;
  readonly channel: (address: string) => RpcChannel;
  /** null without NameServers. */
  readonly nameservers: NameserverClient | null;
  readonly quotas: Quotas;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly probe: ApiProbe;
  /** True during shutdown: long polls end early so that clients reconnect elsewhere. */
  readonly draining: () => boolean;
  readonly disk: Readonly<Record<'usedPercent' | 'freeBytes' | 'totalBytes', number>> & {
    /** The error for sends while the disk is full; otherwise null. */
    readonly refusal: MqError | null;
    readonly refusedTopics: ReadonlyMap<string, { readonly error: MqError }>;
  };
  readonly memory: RequestMemory;
  /** The memory for calls in flight, other than sends. */
  readonly calls: SharedPool;
  /** The memory for the acknowledgments and commits of users whose share of `calls` is full. */
  readonly acks: SharedPool;
  readonly overload: Overload;
  readonly oneWaySends: OneWaySends;
}

/** The users of a running replica. */
export interface Users {
  readonly store: UserStore;
  readonly changes: UserChanges;
  readonly sync: UserSync;
  readonly catchUp: UserCatchUp;
}

/** A consumer group's configuration, or the defaults if the group does not exist yet. */
export function groupBehavior(services: ApiServices, group: string): GroupConfig {
  return services.messaging.metadata.group(group) ?? newGroup(group, services.settings);
}

/**
 * The validated full name of a request's topic.
 * @throws MqError ILLEGAL_TOPIC
 */
export function topicOf(resource: Resource, call: ApiCall): string {
  return resolveTopic(resource, call.namespace);
}

/**
 * The validated full name of a request's consumer group.
 * @throws MqError ILLEGAL_CONSUMER_GROUP
 */
export function groupOf(resource: Resource, call: ApiCall): string {
  return resolveGroup(resource, call.namespace);
}

const logLimiter = new LogRateLimiter(1_000);

/**
 * Logs, at a limited rate, what the response to a failed request leaves out: an unexpected error, which
 * is also counted, or a message that is only for the operator.
 */
export function reportFailure(services: ApiServices, method: string, error: unknown): void {
  if (isMqError(error)) logWithheldMessage(services.logger, method, error);
  else reportUnexpected(services, method, error);
}

function reportUnexpected(services: ApiServices, method: string, error: unknown): void {
  services.probe.unexpectedErrors++;
  const suppressed = logLimiter.pass(services.clock.monotonicMs());
  if (suppressed === null) return;
  const stack = error instanceof Error ? error.stack : undefined;
  services.logger.error(
    { method, error: errorText(error), stack, suppressed },
    'unexpected error in request handler',
  );
}
