/*
 * What retention does about full disks and `retentionBytes`, as a pure function (ADR 0050).
 *
 * Invariants:
 * - Disk usage trims an unconsumed message only with `diskRetention=all`, and then refuses no topic.
 * - While some consumers are unknown, no message counts as consumed, unless a disk is so full that
 *   `diskRetention=all` would delete it anyway.
 * - Trimmed messages count as freed, although the archive frees their space later.
 */

import { assert, type Steps } from '@raftmq/base';
import { type RetentionLimits } from '@raftmq/broker-store/schema';
import {
  backlogPercent,
  capacityBytes,
  excessOf,
  isAbove,
  isFilledByOthers,
  smallStoreBytes,
  trimPercent,
  type DiskSpace,
} from './disk-levels.js';
import { consumedTrims, heldBytes, isRefusable, largestHolders, totalOf } from './disk-trims.js';
import { type Trim } from './topic-retention.js';
import { type TopicUsage } from './topic-usage.js';
import { type Waiting } from './waiting-messages.js';

/** What the leader knows at the time of one scan. */
export interface RetentionFacts {
  /** The leader's disk, followed by those of the other replicas that are short of space. */
  readonly disks: readonly DiskSpace[];
  /** All topics, with their sizes and the positions of their consumers. */
  readonly topics: readonly TopicUsage[];
  /** False while another broker group cannot be asked for its consumers. */
  readonly knowsReaders: boolean;
  /** The messages in flight, which `retentionBytes` keeps. */
  readonly waiting: Waiting;
  readonly limits: RetentionLimits;
  readonly hasBucket: boolean;
  /** The size of the leader's CommitLog. */
  readonly logBytes: number;
  /** Its oldest segment, if the archiver lacks the space to archive it. */
  readonly blockedSegment: { readonly start: number; readonly end: number } | null;
}

/** Asks for the oldest `sizeBytes` of these topics to be trimmed; see `oldestTrims`. */
export interface Oldest {
  readonly topics: readonly TopicUsage[];
  readonly sizeBytes: number;
}

/**
 * The refusals, and the trims in the order in which they are tried. `segment`, `consumed` with
 * `unconsumed`, and `oversize` are alternatives: the first that deletes anything outdates the facts.
 */
export interface RetentionPlan {
  /** The topics that keep a disk above its cleanup level, largest first. */
  readonly holders: readonly TopicUsage[];
  /** The holders to which sends are refused when a disk reaches its backlog level. */
  readonly refused: readonly TopicUsage[];
  /** Empties a segment that can be neither archived nor deleted; see `segmentTrims`. */
  readonly segment: {
    readonly endPosition: number;
    readonly keptBytes: number;
    readonly spaceBytes: number;
  } | null;
  readonly consumed: readonly Trim[];
  readonly unconsumed: Oldest | null;
  /** What exceeds `retentionBytes`. */
  readonly oversize: Oldest | null;
}

/** Reads nothing but `facts`, and changes nothing. */
export function* planRetention(facts: RetentionFacts): Steps<RetentionPlan> {
  const { disks, topics, limits, hasBucket, knowsReaders } = facts;
  const deletesAll = limits.diskRetention === 'all';
  const totalHeldBytes = totalOf(topics, heldBytes);
  const localBytes = totalOf(topics, (one) => one.localBytes);

  const held = excessOf(disks, totalHeldBytes, (one) => one.cleanupPercent);
  const holders = held === null ? [] : largestHolders(topics, held.space);
  const forced = deletesAll ? excessOf(disks, localBytes, backlogPercent) : null;
  const lost = forced && excessOf(disks, totalHeldBytes, backlogPercent);
  const excess = knowsReaders
    ? excessOf(disks, localBytes, (one) => trimPercent(one, hasBucket))
    : forced;
  const plan: RetentionPlan = {
    holders,
    refused: deletesAll ? [] : holders.filter((one) => isRefusable(one, held!.space)),
    segment: deletesAll ? segmentToEmpty(facts) : null,
    consumed:
      excess === null || limits.diskRetention === 'off'
        ? []
        : yield* consumedTrims(topics, excess.sizeBytes, smallStoreBytes(excess.space)),
    unconsumed: lost && { topics: holders, sizeBytes: lost.sizeBytes },
    oversize: yield* oversizeOf(facts),
  };
  const trimsUnconsumed = plan.unconsumed !== null || plan.segment !== null;
  assert(deletesAll || !trimsUnconsumed, 'only diskRetention=all trims unconsumed messages');
  assert(
    knowsReaders || deletesAll || plan.consumed.length === 0,
    'no message counts as consumed while consumers are unknown',
  );
  return plan;
}

/** A trim also deletes all older messages, so this is the last resort. */
function segmentToEmpty(facts: RetentionFacts): RetentionPlan['segment'] {
  const { disks, blockedSegment: segment, logBytes } = facts;
  const own = disks[0]!;
  const spaceBytes = capacityBytes(own, 100) - logBytes;
  if (segment === null || segment.end - segment.start <= spaceBytes) return null;
  if (!isAbove(own, backlogPercent(own)) || isFilledByOthers(own)) return null;
  return { endPosition: segment.end, keptBytes: smallStoreBytes(own), spaceBytes };
}

/** Topics whose own age limit is above the default are exempt from `retentionBytes`. */
function* oversizeOf({ topics: all, limits, waiting }: RetentionFacts): Steps<Oldest | null> {
  if (limits.retentionBytes === 0) return null;
  const topics = all.filter((one) => one.retentionMs <= limits.retentionMs);
  let sizeBytes = -limits.retentionBytes;
  for (const usage of topics) {
    // What a waiting message holds must not push the newer messages of other topics out.
    const { queues, config } = usage.topic;
    const offsets = waiting.get(config.name) ?? [];
    const counts = Array.from(queues, (one) => (one ? one.endOffset - one.startOffset : 0));
    const free = counts.filter(
      (_, id) => (offsets[id] ?? Infinity) > (queues[id]?.startOffset ?? 0),
    );
    sizeBytes += (usage.sizeBytes * totalOf(free, Number)) / (totalOf(counts, Number) || 1);
    yield;
  }
  return sizeBytes > 0 ? { topics, sizeBytes } : null;
}
