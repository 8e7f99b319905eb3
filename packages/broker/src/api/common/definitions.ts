/*
 * Stores the definition of a topic or a consumer group, for the admin API and for RocketMQ's tools.
 *
 * Invariant: a change is validated and authorized in full before any of its records is written.
 * `test/integration/copying/every-attribute.test.ts` checks it.
 */

import { onOffsets, shareUserOf, type Caller } from '@raftmq/auth';
import {
  checkTopicName,
  retryTopic,
  topicLimits,
  type GroupOptions,
  type TopicLimits,
  type TopicOptions,
  topicOptions,
} from '@raftmq/protocol';
import { optionsOf, putOptions } from '../../leader/metadata/options.js';
import { limitsOf } from '../../leader/metadata/retention-limits.js';
import { type GroupConfig, type TopicConfig, type TopicScope } from '../../messaging.js';
import { createOnDemand } from './find-topic.js';
import { type ApiServices } from './services.js';

/** A validated request to create or update a topic. */
export interface TopicChange {
  readonly config: TopicConfig;
  readonly options: TopicOptions;
  readonly limits: TopicLimits;
}

/** A validated request to create or update a consumer group. */
export interface GroupChange {
  readonly config: GroupConfig;
  readonly options: GroupOptions;
}

/** Writes only the records that change, so that it undoes no concurrent change of the others. */
export async function putTopic(
  { messaging: { metadata, cluster, retention } }: ApiServices,
  { config, options, limits }: TopicChange,
  scope: TopicScope,
): Promise<void> {
  const { name } = config;
  const hasNewOptions = !topicOptions.agree(
    options,
    optionsOf(cluster.table, 'options/topic', name),
  );
  const hasNewLimits = !topicLimits.agree(limits, limitsOf(cluster.table, name));
  await metadata.putTopic(config, scope);
  if (hasNewOptions) await putOptions(cluster, 'options/topic', [name], options);
  if (hasNewLimits) await retention.limit(name, limits);
}

/**
 * A bound group is a reader, for which the expiry of lite topics and a reassignment wait.
 * @throws MqError ILLEGAL_TOPIC; UNAUTHORIZED if the caller binds the group to a topic that it may not read
 */
export function checkBinding(
  { messaging }: ApiServices,
  caller: Caller,
  { config: { name }, options: { liteBindTopic } }: GroupChange,
): void {
  if (liteBindTopic === '') return;
  checkTopicName(liteBindTopic);
  if (liteBindTopic === optionsOf(messaging.cluster.table, 'options/group', name).liteBindTopic)
    return;
  for (const permission of onOffsets(name, liteBindTopic)) caller.require(permission);
}

/** Call {@link checkBinding} first. */
export async function putGroup(
  services: ApiServices,
  caller: Caller,
  { config, options }: GroupChange,
): Promise<void> {
  const { metadata, cluster } = services.messaging;
  const { name } = config;
  await services.quotas.admitCreation(caller, 'group', name);
  await metadata.putGroup(config, shareUserOf(caller));
  const queues = options.retryQueueNums;
  // An unchanged field leaves a queue count that was set for the retry topic itself.
  if (queues !== optionsOf(cluster.table, 'options/group', name).retryQueueNums) {
    await createOnDemand(services, caller, retryTopic(name), 'NORMAL');
    const retries = metadata.topic(retryTopic(name));
    if (retries !== null) {
      const { type, permission } = retries;
      await metadata.putTopic({ name: retries.name, type, queues, permission }, { here: true });
    }
  }
  await putOptions(cluster, 'options/group', [name], options);
}
