/*
 * Retention below format version 5, where there is no archive and the leader may be an older build:
 * each replica deletes whole segments on its own (ADR 0050).
 */

import { type Steps } from '@raftmq/base';
import { limitsOf } from '../leader/metadata/retention-limits.js';
import { positionOf } from '../leader/retention/offset-at-position.js';
import { type AgePolicy } from '../leader/retention/topic-retention.js';
import { findWaiting } from '../leader/retention/waiting-messages.js';
import { type Tables } from '../state/tables/tables.js';
import { type ReadableQueues } from '../state/trimmed-queues.js';
import { type RetainedTopic } from './retained-messages.js';
import { startOf } from './topic-usage.js';

/** A topic, and the position of the oldest message that is needed in it. */
export type Pinned = RetainedTopic & { readonly position: number };

/**
 * The topics that need messages of the log, oldest first.
 * @param needs whether consumed messages are needed too
 */
export function* findPinned(
  queues: ReadableQueues,
  topics: readonly RetainedTopic[],
  needs: 'all' | 'unconsumed',
): Steps<Pinned[]> {
  const found: Pinned[] = [];
  for (const retained of topics) {
    const { topic, consumedEnds } = retained;
    let position = Infinity;
    for (const [queueId, consumedEnd] of consumedEnds.entries()) {
      const offset = needs === 'all' ? startOf(topic, queueId) : consumedEnd;
      if (offset >= (topic.queues[queueId]?.endOffset ?? 0)) continue;
      position = Math.min(position, positionOf(queues, topic.config.name, queueId, offset));
      yield;
    }
    if (position < Infinity) found.push({ ...retained, position });
  }
  return found.sort((a, b) => a.position - b.position);
}

/**
 * Whether a message before `endPosition` has a longer age limit than the default. A broker group that
 * has finalized the upgrade accepts such a limit for the whole cluster.
 */
export function* hasLongerLimit(
  tables: Tables,
  queues: ReadableQueues,
  endPosition: number,
  { defaultMs }: AgePolicy,
): Steps<boolean> {
  for (const [name, topic] of tables.topics) {
    yield;
    if (limitsOf(tables.metadata, name).retentionMs <= defaultMs) continue;
    for (const queueId of topic.queues.keys()) {
      if (positionOf(queues, name, queueId, startOf(topic, queueId)) < endPosition) return true;
      yield;
    }
  }
  return false;
}

/** Whether a message before `endPosition` is in flight, or waits for a retry. */
export function* hasWaiting(
  tables: Tables,
  queues: ReadableQueues,
  endPosition: number,
  { waitingSinceMs }: AgePolicy,
): Steps<boolean> {
  for (const [topic, offsets] of yield* findWaiting(tables, waitingSinceMs)) {
    for (const [queueId, offset] of offsets.entries()) {
      if (offset === undefined || offset < queues.minOffset(topic, queueId)) continue;
      if (positionOf(queues, topic, queueId, offset) < endPosition) return true;
      yield;
    }
  }
  return false;
}
