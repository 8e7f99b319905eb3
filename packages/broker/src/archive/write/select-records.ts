import { readUInt32, type GroupMs } from '@raftmq/base';
import { mayBePending, type ArchiveJob, type ArchiveSink } from '@raftmq/broker-store';
import { isStoredMessage, storedTopic, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import {
  commandTerms,
  decodeCommand,
  isCommandOfKind,
  type Command,
} from '../../state/commands/index.js';
import { isOfEpoch } from '../../state/topic-epoch.js';

/** The commands that queries, traces and deduplication read. */
const ARCHIVED_KINDS = [
  'ack',
  'deliver',
  'change-invisible',
  'dead-letter',
  'put-timer',
  'put-half',
] as const;
type ArchivedCommand = Extract<Command, { kind: (typeof ARCHIVED_KINDS)[number] }>;

const message = new StoredView();
/** Consecutive messages usually share their topic, whose name is then decoded once. */
let lastTopic = '';

/** Passes the live messages and commands of an applied entry to `sink`. */
export function selectRecords(entry: Entry, topics: ArchiveJob['topics'], sink: ArchiveSink): void {
  for (const at of recordStarts(entry)) selectRecord(entry, at, topics, sink);
}

/** The offset of each record in the frame of an entry. */
export function recordStarts({ type, frame }: Entry): number[] {
  const starts: number[] = [];
  if (type !== entryType.records) return starts;
  for (let at = ENTRY_HEADER_SIZE_BYTES; at < frame.length; at += readUInt32(frame, at))
    starts.push(at);
  return starts;
}

/**
 * The start of the record that holds the byte at `offset` of the frame; null if no record does.
 *
 * @param from the start of an earlier record, to continue a search; by default, the first
 */
export function recordStartAt({ type, frame }: Entry, offset: number, from = 0): number | null {
  let start: number | null = null;
  if (type !== entryType.records) return start;
  const last = Math.min(offset, frame.length - 1);
  for (let at = Math.max(from, ENTRY_HEADER_SIZE_BYTES); at <= last; at += readUInt32(frame, at))
    start = at;
  return start;
}

/** Whether the archive stores the record at `at` for as long as it is live. */
export function isArchivable({ frame }: Entry, at: number): boolean {
  return isStoredMessage(frame, at) || isCommandOfKind(frame, at, ...ARCHIVED_KINDS);
}

/** @returns whether the record at `at` is live. Only then does `sink` get it. */
export function selectRecord(
  entry: Entry,
  at: number,
  topics: ArchiveJob['topics'],
  sink?: ArchiveSink,
): boolean {
  if (isStoredMessage(entry.frame, at)) return selectMessage(entry, at, topics, sink);
  if (!isArchivable(entry, at)) return false;
  const command = decodeCommand(entry.frame, at, readUInt32(entry.frame, at)) as ArchivedCommand;
  const name = topicOf(command);
  const topic = topics.get(name);
  if (topic === undefined) return false;
  const { commandsFromPosition, pending } = topic;
  const dueMs = dueMsOf(command, entry);
  const isPending = pending !== undefined && mayBePending(pending, dueMs);
  if (entry.position + at < (isPending ? pending.fromPosition : commandsFromPosition)) return false;
  if (!isOfEpoch(entry, at, name, topic.epoch)) return false;
  if (sink === undefined) return true;
  sink.command(at, name, dueMs);
  commandTerms(command, sink, entry.position);
  return true;
}

function selectMessage(
  entry: Entry,
  at: number,
  topics: ArchiveJob['topics'],
  sink?: ArchiveSink,
): boolean {
  message.read(entry.frame, at, readUInt32(entry.frame, at));
  if (!message.isOfTopic(lastTopic)) lastTopic = message.topic();
  const { queueId, queueOffset } = message;
  const position = entry.position + at;
  const topic = topics.get(lastTopic);
  if (topic === undefined || queueOffset < (topic.startOffsets[queueId] ?? 0)) return false;
  if (!isOfEpoch(entry, at, lastTopic, topic.epoch) || topic.dropped?.has(position)) return false;
  sink?.queued(at, lastTopic, queueId, queueOffset);
  return true;
}

/** A half message has no due time, so the time at which it was stored identifies it. */
function dueMsOf(command: ArchivedCommand, { storeTimestampMs }: Entry): GroupMs {
  if (command.kind === 'put-timer') return command.dueMs;
  return command.kind === 'put-half' ? storeTimestampMs : 0;
}

function topicOf(command: ArchivedCommand): string {
  if (command.kind === 'put-timer') return storedTopic(command.record);
  return command.kind === 'put-half' ? storedTopic(command.message) : command.topic;
}
