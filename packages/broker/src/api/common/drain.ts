/*
 * A drained broker group has no writable queues in routes, so that producers use the others. It
 * still delivers messages, and stores those that an outdated route brings. It also keeps its
 * message groups and lite topics, because another owner would reorder their messages.
 */

import { MqError } from '@raftmq/base';
import { finding, isGroupTopic, isSystemTopic, type HealthFinding } from '@raftmq/protocol';
import { WRITABLE } from '../../messaging.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { drainedKey, isDrainedIn, ignoresDrain } from '../../leader/placement/placement-records.js';

const FORMAT_VERSION = 9;

/** What a drain of this broker group means for the topics of applications. */
export interface DrainEffects {
  /** Their messages still go to this broker group. */
  readonly orderedTopics: readonly string[];
  /** No other broker group can take their messages, so sends to them fail. */
  readonly unwritableTopics: readonly string[];
}

type Source = Pick<MessagingService, 'cluster' | 'metadata' | 'format'>;

/** The effects of a drain, whether or not this broker group is drained. */
export function drainEffects({ cluster: { table }, metadata }: Source): DrainEffects {
  const others = metadata
    .brokerGroups()
    .map(({ name }) => name)
    .filter((name) => name !== table.brokerGroup)
    .filter((name) => metadata.brokerGroupState(name) === 'active' && !isDrainedIn(table, name));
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
 * @throws MqError PRECONDITION_FAILED before format version 9
 */
export function drainRecord(
  { cluster: { table }, format }: Source,
  isDrained: boolean,
): [key: string, value: Buffer] | null {
  if (isDrained === isDrainedIn(table, table.brokerGroup)) return null;
  if (format.version < FORMAT_VERSION)
    throw new MqError(
      'PRECONDITION_FAILED',
      `draining a broker group needs format version ${FORMAT_VERSION}, and the cluster has ${format.version}; upgrade all brokers, then run "raftmq cluster upgrade finalize"`,
    );
  return [drainedKey(table.brokerGroup), Buffer.of(Number(isDrained))];
}

/** Reminds operators of a drain, which lasts until they end it. */
export function drainNotices(table: MetadataTable): HealthFinding[] {
  const { brokerGroup } = table;
  if (!isDrainedIn(table, brokerGroup)) return [];
  return [
    finding(
      'drained',
      { brokerGroup },
      `broker group ${brokerGroup} is drained, so producers send to the other broker groups`,
      `after the maintenance, run "raftmq cluster resume ${brokerGroup}"`,
    ),
  ];
}
