import { formatHostPort, type WallMs } from '@raftmq/base';
import { type BrokerRegistration, type RouteTopic } from '@raftmq/protocol';
import { type GroupAddresses } from './addresses.js';
import { type TopicConfig } from '../../messaging.js';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type BrokerSettings } from '../../config/settings.js';

export interface RegistrationSource {
  readonly settings: BrokerSettings;
  readonly addresses: GroupAddresses;
  readonly messaging: MessagingService;
  readonly startedAtMs: WallMs;
  readonly dataId: string;
  readonly metricsPort: number;
  readonly lists: TopicLists;
  /** The NameServer's topics version; topics unchanged since then are omitted. null = none. */
  readonly knownVersion: number | null;
}

/** Indexes of the log, comparable between replicas. */
interface TopicLog {
  readonly appliedIndex: number;
  readonly topicChanges: { readonly version: number; since(index: number): Set<string> | null };
}

/**
 * Versions the topic list, so that registrations can be incremental and ordered across replicas.
 */
export class TopicLists {
  readonly #log: TopicLog;
  #queues = 0;
  #version = 0;

  constructor(log: TopicLog) {
    this.#log = log;
  }

  versionOf(metadata: Pick<TopicsAndGroups, 'topicsWithFewerQueues' | 'readQueues'>): number {
    const { topicChanges, appliedIndex } = this.#log;
    this.#version = Math.max(this.#version, topicChanges.version);
    // Drained queues leave the list without a log entry that would change the version.
    let queues = 0;
    for (const name of metadata.topicsWithFewerQueues())
      queues = (queues * 31 + metadata.readQueues(name)) | 0;
    if (queues !== this.#queues && appliedIndex > this.#version) {
      this.#queues = queues;
      this.#version = appliedIndex;
    }
    return this.#version;
  }

  /** Topics that may differ from those in the list of that version; null = any may. */
  changedSince(
    version: number,
    metadata: Pick<TopicsAndGroups, 'topicsWithFewerQueues'>,
  ): string[] | null {
    if (version === this.#version) return [];
    const names = this.#log.topicChanges.since(version);
    return names === null ? null : [...new Set([...names, ...metadata.topicsWithFewerQueues()])];
  }
}

/** A registration whose topics are generated lazily, because there may be many. */
export type Registration = Omit<BrokerRegistration, 'topics'> & {
  readonly topics: Iterable<RouteTopic>;
};

/** What this replica tells NameServers about itself now. */
export function brokerRegistration(source: RegistrationSource): Registration {
  const { settings, addresses, messaging, lists, knownVersion } = source;
  const { metadata } = messaging;
  const { cluster, brokerGroup, nodeId } = settings;
  const { term, leaderId } = messaging.role;
  const { own, internal, floating } = addresses;
  const grpcAddress = formatHostPort(own.host, own.port);
  const remotingAddress = addresses.remotingAddress(own);
  const unless = (advertised: string, address: string): string =>
    address === advertised ? '' : address;
  const topicsVersion = lists.versionOf(metadata);
  const changed = knownVersion === null ? null : lists.changedSince(knownVersion, metadata);
  const topics = changed?.flatMap((name) => metadata.topic(name) ?? []) ?? [...metadata.topics()];
  return {
    cluster,
    brokerGroup,
    nodeId,
    startedAtMs: source.startedAtMs,
    dataId: source.dataId,
    grpcAddress,
    remotingAddress,
    internalAddress: unless(grpcAddress, formatHostPort(internal.host, internal.port)),
    internalRemotingAddress: unless(remotingAddress, addresses.remotingAddress(internal)),
    floatingAddress: floating === null ? '' : formatHostPort(floating.host, floating.port),
    isDrained:
      metadata.isDrained(brokerGroup) || metadata.brokerGroupState(brokerGroup) !== 'active',
    memberIds: addresses.memberIds,
    brokerGroupCount: metadata.memberGroups().length,
    metricsAddress: formatHostPort(internal.host, source.metricsPort),
    raftAddress: addresses.raft(nodeId),
    pairRole: addresses.pairRole,
    machineName: settings.machineName,
    zone: settings.zone,
    term,
    leaderId: leaderId ?? -1,
    topicsVersion,
    topics: routeTopics(topics, metadata, brokerGroup),
    topicsUnchanged: changed !== null,
    changedSinceVersion: knownVersion ?? 0,
    changedTopics: changed ?? [],
  };
}

function* routeTopics(
  topics: readonly TopicConfig[],
  metadata: TopicsAndGroups,
  brokerGroup: string,
): Iterable<RouteTopic> {
  if (metadata.brokerGroupState(brokerGroup) === 'left') return;
  for (const topic of topics) {
    const { name, type, queues } = topic;
    yield {
      name,
      type,
      // The topic may have changed since; the next registration reports that.
      readQueues: Math.max(queues, metadata.readQueues(name)),
      writeQueues: queues,
      permission: metadata.routePermission(topic, brokerGroup),
    };
  }
}
