/*
 * A drained broker group has no writable queues in routes, so that producers use the others. Routes
 * are only a hint, so it also forwards gRPC sends, and refuses remoting sends once their routes are
 * outdated (ADR 0098). It still delivers messages, and keeps its message groups and lite topics,
 * because another owner would reorder their messages.
 */

import { MqError } from '@raftmq/base';
import { type MetadataEntry, metadataEntry } from '@raftmq/broker-store/schema';
import { finding, isGroupTopic, isSystemTopic, type HealthFinding } from '@raftmq/protocol';
import { WRITABLE } from '../../messaging.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { isDrainedIn, ignoresDrain } from '../../leader/placement/placement-records.js';
import { type ApiServices } from './services.js';

const TOPICS_NAMED_MAX = 10;

/** What a drain of this broker group means for the topics of applications. */
export interface DrainEffects {
  /** Their messages still go to this broker group. */
  readonly orderedTopics: readonly string[];
  /** No other broker group can take their messages, so sends to them fail. */
  readonly unwritableTopics: readonly string[];
}

type Services = Pick<ApiServices, 'messaging' | 'nameservers'>;

/**
 * The effects of a drain, whether or not this broker group is drained. Another broker group counts
 * only if a NameServer knows its leader.
 * @param assumesLeaders whether the other broker groups count if no NameServer responds
 */
export async function drainEffects(
  { messaging, nameservers }: Services,
  assumesLeaders = false,
): Promise<DrainEffects> {
  const { metadata } = messaging;
  const routes = (await nameservers?.cluster().catch(() => null)) ?? null;
  const hasLeader = (name: string): boolean =>
    routes?.some(({ brokerGroup, leaderId }) => brokerGroup === name && leaderId >= 0) ??
    assumesLeaders;
  const others = metadata
    .brokerGroups()
    .map(({ name }) => name)
    .filter((name) => name !== messaging.cluster.table.brokerGroup)
    .filter(hasLeader)
    .filter((name) => metadata.brokerGroupState(name) === 'active' && !metadata.isDrained(name));
  const effects = { orderedTopics: [] as string[], unwritableTopics: [] as string[] };
  for (const topic of metadata.topics()) {
    const { name, permission } = topic;
    if (isSystemTopic(name) || isGroupTopic(name) || (permission & WRITABLE) === 0) continue;
    const listed = metadata.clusterTopic(name)?.brokerGroups ?? others;
    if (ignoresDrain(topic)) effects.orderedTopics.push(name);
    else if (!others.some((other) => listed.includes(other))) effects.unwritableTopics.push(name);
  }
  return effects;
}

/**
 * The record that drains this broker group, or ends that.
 * @returns null if there is nothing to change
 * @throws MqError PRECONDITION_FAILED for the end of a drain during a decommission
 */
export function drainRecord(
  { cluster: { table }, metadata }: MessagingService,
  isDrained: boolean,
): MetadataEntry | null {
  if (!isDrained && metadata.brokerGroupState(table.brokerGroup) !== 'active')
    throw new MqError(
      'PRECONDITION_FAILED',
      `broker group ${table.brokerGroup} is being decommissioned, and so gets no messages; to cancel that, run "raftmq cluster join ${table.brokerGroup}" first`,
    );
  if (isDrained === isDrainedIn(table, table.brokerGroup)) return null;
  return metadataEntry('drained', [table.brokerGroup], isDrained);
}

/** The error for a send that a drained broker group neither stores nor forwards. */
export function drainRefusal(brokerGroup: string, reason: string): MqError {
  return new MqError(
    'FORBIDDEN',
    `broker group ${brokerGroup} is drained, and ${reason}; to end the drain, run "raftmq cluster resume ${brokerGroup}"`,
  );
}

/** `3 topics: a, b, c`, with at most ten names. */
export function namedTopics(topics: readonly string[]): string {
  const names = topics.slice(0, TOPICS_NAMED_MAX).join(', ');
  return `${topics.length} ${topics.length === 1 ? 'topic' : 'topics'}: ${names}`;
}

/** Reports the topics that a drain has left without a writable queue. */
export async function drainFindings(services: Services): Promise<HealthFinding[]> {
  const { table } = services.messaging.cluster;
  const { brokerGroup } = table;
  if (!isDrainedIn(table, brokerGroup)) return [];
  // A NameServer that does not respond has its own finding.
  const { unwritableTopics: topics } = await drainEffects(services, true);
  if (topics.length === 0) return [];
  return [
    finding(
      'drained-unwritable',
      { brokerGroup, count: topics.length, topic: topics[0]! },
      `broker group ${brokerGroup} is drained, and no other one takes the messages of ${namedTopics(topics)}`,
      `run "raftmq cluster resume ${brokerGroup}"`,
      true,
    ),
  ];
}

/** Reminds operators of a drain, which lasts until they end it. */
export function drainNotices(table: MetadataTable): HealthFinding[] {
  const { brokerGroup } = table;
  if (!isDrainedIn(table, brokerGroup)) return [];
  return [
    finding(
      'drained',
      { brokerGroup },
      `broker group ${brokerGroup} is drained, so producers do not send to it`,
      `after the maintenance, run "raftmq cluster resume ${brokerGroup}"`,
    ),
  ];
}
