import { errorText, LogRateLimiter, type Clock, type Logger, type MqError } from '@raftmq/base';
import { resolveGroup, resolveTopic, type Resource } from '@raftmq/protocol';
import { type BrokerSettings } from '../../config/settings.js';
import { type Forwarder } from '../../cluster/forwarding/forwarder.js';
import {
  type GroupDirectory,
  type RemoteGroupRoute,
} from '../../cluster/nameservers/group-directory.js';
import { type LostClients } from '../../cluster/peers/lost-clients.js';
import { type MemberFinder } from '../../cluster/peers/member-finder.js';
import { type GroupConfig, type Messaging, type TopicConfig } from '../../messaging.js';
import { newGroup } from '../../leader/metadata/group-behavior.js';
import { type ApiProbe } from './api-probe.js';
import { type ClientQuestions } from '../../cluster/clients/client-questions.js';
import { type ClientRegistry } from '../../cluster/clients/client-registry.js';
import { type SubscriptionWatch } from '../../cluster/clients/subscription-watch.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';

/** Everything that handlers work with. Made once by the wiring. */
export interface ApiServices {
  readonly ownGroup: string;
  readonly settings: Pick<
    BrokerSettings,
    | 'autoCreateTopic'
    | 'autoCreateTopicQueues'
    | 'groupConsumeFrom'
    | 'groupMaxAttempts'
    | 'maxLiteSubscriptions'
    | 'maxRequestTimeoutMs'
    | 'routeAddress'
    | 'maxSettingsBytes'
    | 'maxSettingsPerMinute'
    | 'maxTimerDelayMs'
  >;
  readonly messaging: Messaging;
  readonly forwarder: Forwarder;
  readonly directory: GroupDirectory;
  readonly topicSpread: {
    /** Creates a topic at the other broker groups. @returns those that have it now; never rejects */
    readonly create: (topic: TopicConfig) => Promise<readonly RemoteGroupRoute[]>;
  };
  readonly registry: ClientRegistry;
  readonly subscriptions: SubscriptionWatch;
  /** Finds and calls consumers that are connected to any replica of this broker group. */
  readonly members: MemberFinder;
  /** What clients that are connected here are asked. */
  readonly questions: ClientQuestions;
  /** Those whose connections to a replica of this group went silent and broke. */
  readonly lostClients: Pick<LostClients, 'take'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly probe: ApiProbe;
  /** The process stops: polls end early, so that clients go elsewhere. */
  readonly draining: () => boolean;
  /** Why sends are refused now, null when they are not. */
  readonly disk: { readonly refusal: MqError | null };
  /** Room for sends. */
  readonly memory: {
    /** @throws MqError TOO_MANY_REQUESTS */
    readonly enter: (sizeBytes: number) => void;
    readonly leave: (sizeBytes: number) => void;
  };
}

/** How a group behaves: as stored, else as it will be created at its first receive. */
export function groupBehavior(services: ApiServices, group: string): GroupConfig {
  return services.messaging.metadata.group(group) ?? newGroup(group, services.settings);
}

/** Full name of the topic a call names, checked. @throws MqError ILLEGAL_TOPIC */
export function topicOf(resource: Resource, call: ApiCall): string {
  return resolveTopic(resource, call.namespace);
}

/** Full name of the group a call names, checked. @throws MqError ILLEGAL_CONSUMER_GROUP */
export function groupOf(resource: Resource, call: ApiCall): string {
  return resolveGroup(resource, call.namespace);
}

const authorizer = new LogRateLimiter(1_000);

/** Logs and counts a failure that no rule foresaw, at most one line a second. */
export function reportUnexpected(services: ApiServices, method: string, error: unknown): void {
  services.probe.unexpectedErrors++;
  const suppressed = authorizer.pass(services.clock.monotonicMs());
  if (suppressed === null) return;
  const stack = error instanceof Error ? error.stack : undefined;
  services.logger.error(
    { method, error: errorText(error), stack, suppressed },
    'request failed in an unexpected way',
  );
}
