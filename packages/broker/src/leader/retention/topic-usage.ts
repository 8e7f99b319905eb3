import { eachInSteps, type Steps } from '@raftmq/base';
import { type ArchiveReader } from '@raftmq/broker-store';
import { limitsOf } from '../metadata/retention-limits.js';
import {
  ArchiveTotals,
  type FileGroup,
  type QueueTotal,
  type TopicTotal,
} from './archive-totals.js';
import { offsetAtPosition } from '../../state/search.js';
import { TopicSizes } from './topic-sizes.js';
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
  /** The compressed messages and commands in the bucket. */
  s3Bytes: number;
}

/** Blocks that are read of one queue in the log. */
const SAMPLES_MAX = 256;

/**
 * Estimates {@link TopicUsage}. It uses the totals of groups of files, and reads single files only where
 * a queue starts or its consumed part ends. A file that this replica cannot read counts as empty.
 */
export class UsageMeter {
  readonly #tables: Tables;
  readonly #logQueues: ReadableQueues;
  readonly #archive: ArchiveTotals;
  readonly #sizes: TopicSizes;

  /** @param logQueues the ConsumeQueues, without the archive */
  constructor(tables: Tables, logQueues: ReadableQueues, archive: Pick<ArchiveReader, 'extents'>) {
    this.#tables = tables;
    this.#logQueues = logQueues;
    this.#archive = new ArchiveTotals(tables, archive);
    this.#sizes = new TopicSizes(logQueues);
  }

  *measure(topics: readonly RetainedTopic[]): Steps<TopicUsage[]> {
    const { endPosition } = this.#tables.archive.catalog;
    const groups = this.#archive.groups();
    const usages = new Map<string, TopicUsage>();
    for (const retained of topics) {
      const { name } = retained.topic.config;
      const { retentionMs } = limitsOf(this.#tables.metadata, name);
      const empty = { sizeBytes: 0, localBytes: 0, backlogBytes: 0, logBytes: 0, s3Bytes: 0 };
      usages.set(name, { ...retained, retentionMs, ...empty });
      yield;
    }
    for (const group of groups) yield* this.#addGroup(usages, group);
    for (const usage of usages.values()) yield* this.#addLog(usage, endPosition);
    return [...usages.values()];
  }

  *#addGroup(usages: ReadonlyMap<string, TopicUsage>, group: FileGroup): Steps<void> {
    const totals = yield* this.#archive.totalsOf(group);
    const { files } = group;
    const divided = new Map<string, TopicUsage>();
    const names = (usages.size < totals.size ? usages : totals).keys();
    yield;
    yield* eachInSteps(names, (name) => {
      const usage = usages.get(name);
      const total = totals.get(name);
      if (usage === undefined || total?.epoch !== usage.topic.epoch) return;
      if (files.length > 1 && isDivided(usage, total)) divided.set(name, usage);
      else addTotal(usage, total, files[0]!.fromPosition);
    });
    for (const file of divided.size > 0 ? files : [])
      yield* this.#addGroup(divided, { files: [file], totals: null });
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

/** Whether a queue starts, or its consumed part ends, within these messages. */
function isDivided({ topic, consumedEnds }: TopicUsage, { queues }: TopicTotal): boolean {
  for (const { queueId, fromOffset, endOffset } of queues.values())
    for (const offset of queueId < 0 ? [] : [startOf(topic, queueId), consumedEnds[queueId] ?? 0])
      if (fromOffset < offset && offset < endOffset) return true;
  return false;
}

/** Call it in log order. @param fromPosition where the files of `total` start */
function addTotal(usage: TopicUsage, { queues }: TopicTotal, fromPosition: number): void {
  const { topic, consumedEnds } = usage;
  const add = ({ localBytes, s3Bytes }: QueueTotal, live: number, unconsumed: number): void => {
    usage.localBytes += localBytes * live;
    usage.backlogBytes += localBytes * Math.min(live, unconsumed);
    usage.s3Bytes += s3Bytes * live;
  };
  const earlierBytes = usage.sizeBytes;
  let allBytes = 0;
  for (const total of queues.values()) {
    if (total.queueId < 0) continue;
    const live = fractionFrom(total, startOf(topic, total.queueId));
    const sizeBytes = total.sizeBytes * topic.storedCopies;
    allBytes += sizeBytes;
    usage.sizeBytes += sizeBytes * live;
    add(total, live, fractionFrom(total, consumedEnds[total.queueId] ?? 0));
  }
  const commands = queues.get(-1);
  if (commands === undefined) return;
  // Commands are kept from the oldest message on. Those with bodies are also kept from the last trim on.
  const areKept = earlierBytes > 0 || (topic.mayHavePending && fromPosition >= topic.trimPosition);
  add(commands, areKept ? 1 : usage.sizeBytes / (allBytes || 1), Number(usage.backlogBytes > 0));
}

/** The fraction of the messages from `offset` on. */
function fractionFrom({ fromOffset, endOffset }: QueueTotal, offset: number): number {
  return Math.min(1, Math.max(0, endOffset - offset) / (endOffset - fromOffset || 1));
}
