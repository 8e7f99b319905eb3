import { type Steps } from '@raftmq/base';
import { type ArchiveExtent, type ArchiveFileInfo, type ArchiveReader } from '@raftmq/broker-store';
import { limitsOf } from '../metadata/retention-limits.js';
import { offsetAtPosition } from './offset-at-position.js';
import { TopicSizes } from './topic-sizes.js';
import { isArchiveUnavailable } from '../../state/combined-log.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type RetainedTopic } from './retained-messages.js';

/** The space that the messages of a topic take. Trimmed messages count as freed. */
export interface TopicUsage extends RetainedTopic {
  /** The topic's own age limit; 0 without one. */
  readonly retentionMs: number;
  /** Before compression, wherever the messages are. */
  sizeBytes: number;
  /** On the disk of a replica. */
  localBytes: number;
  /** The unconsumed part of `localBytes`. */
  backlogBytes: number;
  /** The part of `localBytes` that is not archived yet. */
  logBytes: number;
  /** The compressed messages in the bucket. */
  s3Bytes: number;
}

const EXTENTS_PER_STEP = 256;
/** Blocks that are read of one queue in the log. */
const SAMPLES_MAX = 256;

/** Estimates {@link TopicUsage}. A file that this replica cannot read counts as empty. */
export class UsageMeter {
  readonly #tables: Tables;
  readonly #logQueues: ReadableQueues;
  readonly #archive: Pick<ArchiveReader, 'extents'>;
  readonly #sizes: TopicSizes;

  /** @param logQueues the ConsumeQueues, without the archive */
  constructor(tables: Tables, logQueues: ReadableQueues, archive: Pick<ArchiveReader, 'extents'>) {
    this.#tables = tables;
    this.#logQueues = logQueues;
    this.#archive = archive;
    this.#sizes = new TopicSizes(logQueues);
  }

  *measure(topics: readonly RetainedTopic[]): Steps<TopicUsage[]> {
    const { files, endPosition } = this.#tables.archive.catalog;
    const usages = new Map<string, TopicUsage>();
    for (const retained of topics) {
      const { name } = retained.topic.config;
      const { retentionMs } = limitsOf(this.#tables.metadata, name);
      const empty = { sizeBytes: 0, localBytes: 0, backlogBytes: 0, logBytes: 0, s3Bytes: 0 };
      usages.set(name, { ...retained, retentionMs, ...empty });
      yield;
    }
    for (const file of usages.size === 0 ? [] : files) {
      try {
        yield* this.#addFile(usages, file);
      } catch (error) {
        if (!isArchiveUnavailable(error)) throw error;
      }
    }
    for (const usage of usages.values()) yield* this.#addLog(usage, endPosition);
    return [...usages.values()];
  }

  *#addFile(usages: ReadonlyMap<string, TopicUsage>, file: ArchiveFileInfo): Steps<void> {
    const isInBucket = file.location !== '';
    const localShare = (isInBucket ? 0 : 1) + file.index.sizeBytes / (file.data.sizeBytes || 1);
    const commands: [TopicUsage, number][] = [];
    let scanned = 0;
    yield;
    for (const extent of this.#archive.extents(file.name) ?? []) {
      if (++scanned % EXTENTS_PER_STEP === 0) yield;
      const usage = usages.get(extent.topic);
      if (usage?.topic.epoch !== extent.topicEpoch) continue;
      const localBytes = extent.storedBytes * localShare;
      if (extent.queueId < 0) {
        commands.push([usage, localBytes]);
        continue;
      }
      const live = shareFrom(extent, startOf(usage.topic, extent.queueId));
      const unconsumed = shareFrom(extent, usage.consumedEnds[extent.queueId] ?? 0);
      usage.sizeBytes += extent.sizeBytes * live;
      usage.localBytes += localBytes * live;
      usage.backlogBytes += localBytes * Math.min(live, unconsumed);
      if (isInBucket) usage.s3Bytes += extent.storedBytes * live;
    }
    // Commands are kept from the oldest message of their topic on.
    for (const [usage, localBytes] of commands) {
      if (usage.localBytes > 0) usage.localBytes += localBytes;
      if (usage.backlogBytes > 0) usage.backlogBytes += localBytes;
    }
  }

  *#addLog(usage: TopicUsage, fromPosition: number): Steps<void> {
    const { topic, consumedEnds } = usage;
    for (const [queueId, queue] of topic.queues.entries()) {
      if (queue === undefined || queue.startOffset === queue.endOffset) continue;
      yield;
      const first = offsetAtPosition(this.#logQueues, topic.config.name, queueId, fromPosition);
      const start = Math.max(first, queue.startOffset);
      const unconsumed = Math.max(start, consumedEnds[queueId] ?? 0);
      const sizeBytes = yield* this.#sizes.queueBytes(topic, queueId, start, SAMPLES_MAX);
      usage.sizeBytes += sizeBytes;
      usage.localBytes += sizeBytes;
      usage.logBytes += sizeBytes;
      usage.backlogBytes +=
        unconsumed === start
          ? sizeBytes
          : yield* this.#sizes.queueBytes(topic, queueId, unconsumed, SAMPLES_MAX);
    }
  }
}

export function startOf({ queues }: TopicRow, queueId: number): number {
  return queues[queueId]?.startOffset ?? 0;
}

/** The share of an extent's messages from `offset` on. */
function shareFrom({ fromOffset, count }: ArchiveExtent, offset: number): number {
  return Math.min(1, Math.max(0, fromOffset + count - offset) / (count || 1));
}
