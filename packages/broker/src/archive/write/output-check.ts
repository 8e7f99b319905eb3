import { eachInSteps, MqError, readUInt32, Slicer, type Steps } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchiveJob, type PositionRange } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { entryEnd } from '@raftmq/raft';
import { offsetAtPosition } from '../../state/search.js';
import { liveCount } from './liveness.js';
import { type ArchiverOptions } from './options.js';
import { recordStarts, selectRecord } from './select-records.js';

type Sources = Pick<ArchiverOptions, 'state' | 'archive' | 'consumeQueues' | 'log' | 'clock'>;

/** The live offsets of queues, by `topic/queueId`. */
class QueueOffsets extends Map<
  string,
  { topic: string; from: number; end: number; count: number }
> {
  add(topic: string, queueId: number, from: number, end: number): void {
    if (from >= end) return;
    const key = `${topic}/${queueId}`;
    const known = this.get(key) ?? { from, end, count: 0 };
    this.set(key, {
      topic,
      from: Math.min(known.from, from),
      end: Math.max(known.end, end),
      count: known.count + end - from,
    });
  }
}

/** The part of its range that a job reads from the log. */
export function logRangeOf({
  files,
  combine,
  fromPosition,
  endPosition,
}: Pick<ArchiveJob, 'files' | 'combine' | keyof PositionRange>): PositionRange {
  if (combine !== undefined)
    return { fromPosition: combine.logRanges[0]?.fromPosition ?? endPosition, endPosition };
  return { fromPosition: files.at(-1)?.endPosition ?? fromPosition, endPosition };
}

/**
 * Checks that a new file has exactly the live offsets that its input files and the ConsumeQueues have
 * in its range. A job that combines damaged inputs makes that comparison itself.
 * @throws MqError INTERNAL_ERROR
 */
export function* checkOutput(
  sources: Sources,
  job: ArchiveJob,
  output: ArchiveFileInfo,
): Steps<void> {
  const expected = new QueueOffsets();
  const found = new QueueOffsets();
  if (output.fromPosition !== job.fromPosition || output.endPosition !== job.endPosition)
    throw mismatch(job, 'covers another range of the log');
  yield* addFile(sources, job, output.name, found);
  if (job.combine !== undefined) return;
  for (const { name } of job.files) yield* addFile(sources, job, name, expected);
  if (job.segments.length > 0) yield* addLog(sources, job, expected);
  const mayLack = output.hasLoss && job.segments.length > 0;
  for (const side of [expected, found])
    yield* eachInSteps(side, ([key, { topic }]) => {
      // The ConsumeQueues of a deleted topic are gone, and nothing reads its messages.
      if (sources.state.tables.topics.get(topic)?.epoch !== job.topics.get(topic)!.epoch) return;
      const want = expected.get(key);
      const got = found.get(key);
      const isWithin =
        got === undefined ||
        (want !== undefined &&
          got.from >= want.from &&
          got.end <= want.end &&
          got.count <= want.count);
      if (isWithin && (mayLack || got?.count === want?.count)) return;
      const [has, needs] = [got, want].map((one) =>
        one ? `${one.count} messages from offset ${one.from}` : 'no messages',
      );
      throw mismatch(job, `has ${has} of queue ${key}, instead of ${needs}`);
    });
}

function* addFile(
  { archive }: Sources,
  job: ArchiveJob,
  name: string,
  offsets: QueueOffsets,
): Steps<void> {
  const extents = archive.extents(name);
  if (extents === null)
    throw new MqError('ARCHIVE_UNAVAILABLE', `the index of archive file ${name} is missing`);
  yield* eachInSteps(extents, (extent) => {
    const { topic, queueId } = extent;
    const end = extent.fromOffset + extent.count;
    if (queueId >= 0)
      offsets.add(topic, queueId, end - liveCount(extent, job.topics.get(topic)), end);
  });
  yield;
}

function* addLog({ consumeQueues }: Sources, job: ArchiveJob, offsets: QueueOffsets): Steps<void> {
  const { fromPosition, endPosition } = logRangeOf(job);
  for (const [topic, { startOffsets }] of job.topics)
    for (const [queueId, startOffset] of startOffsets.entries()) {
      const from = Math.max(
        startOffset,
        offsetAtPosition(consumeQueues, topic, queueId, fromPosition),
      );
      offsets.add(
        topic,
        queueId,
        from,
        offsetAtPosition(consumeQueues, topic, queueId, endPosition),
      );
      yield;
    }
}

function mismatch({ name }: ArchiveJob, problem: string): MqError {
  return new MqError(
    'INTERNAL_ERROR',
    `the new archive file ${name} ${problem}. It was discarded, and its inputs are kept. Transfer leadership to another replica, and report this as a bug`,
  );
}

/**
 * Finds the messages that look live, but that the state machine did not queue. That happens after
 * the loss of an entry that changed their topic, which the remaining entries do not show.
 * @returns the topics of the job with those messages; null if there are none
 */
export async function withDroppedMessages(
  sources: Sources,
  job: ArchiveJob,
): Promise<ArchiveJob['topics'] | null> {
  const { log, consumeQueues, clock } = sources;
  const { fromPosition, endPosition } = logRangeOf(job);
  const topics = new Map(job.topics);
  const dropped = new Set<number>();
  const message = new StoredView();
  const slicer = new Slicer(clock);
  for (let position = fromPosition; position < endPosition;) {
    const entry = await log.entryAt(position);
    if (entry === null) return null;
    await slicer.each(recordStarts(entry), (at) => {
      if (!isStoredMessage(entry.frame, at) || !selectRecord(entry, at, job.topics)) return;
      message.read(entry.frame, at, readUInt32(entry.frame, at));
      const name = message.topic();
      if (
        consumeQueues.read(name, message.queueId, message.queueOffset, 1).positions[0] ===
        entry.position + at
      )
        return;
      dropped.add(entry.position + at);
      topics.set(name, { ...topics.get(name)!, dropped });
    });
    position = entryEnd(entry);
  }
  return dropped.size > 0 && log.firstPosition <= fromPosition ? topics : null;
}
