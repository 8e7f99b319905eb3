/*
 * The part of applying a large entry that runs in steps (ADR 0073): parsing its records, encoding
 * their ConsumeQueue entries, and adding them to the message index and the deduplication window.
 *
 * Invariant: no step changes the tables or the ConsumeQueues. The index hides positions that are
 * not applied, and a match in the window counts only if the ConsumeQueue has the message.
 */

import { readInt32, readUInt32, type Steps } from '@raftmq/base';
import {
  QUEUE_ENTRY_SIZE_BYTES,
  writeQueueEntry,
  type ConsumeQueueStore,
  type TermSink,
} from '@raftmq/broker-store';
import { fifoQueueId, isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';
import {
  COMMAND_HEADER_SIZE_BYTES,
  isCommandMagic,
  isRunHead,
  recordTerms,
} from './commands/index.js';
import { rowSizeBytes, rowTerms, RUN_ROW_SIZE_BYTES, runRow } from './commands/message-run.js';
import { type RecentSends } from './recent-sends.js';
import { QueueRow } from './tables/table-rows.js';
import { type Tables } from './tables/tables.js';

const STEP_BYTES = 32 * 1024;

/** Where the ids and keys of messages go. */
export interface MessageSinks {
  terms: TermSink | null;
  readonly recentSends: RecentSends | null;
}

const view = new StoredView();

/** Adds the message at `entry.frame[at]` to the sinks, from its row in the head of its run. */
export function indexRow(
  { terms, recentSends }: MessageSinks,
  entry: Entry,
  row: number,
  at: number,
  idSalt: number,
): void {
  const { frame, storeTimestampMs } = entry;
  const position = entry.position + at;
  const sizeBytes = rowSizeBytes(frame, row);
  const rowHas = frame[row + runRow.SIZE];
  if (rowHas === rowTerms.NONE) {
    view.read(frame, at, sizeBytes);
    terms?.message(view, position);
    recentSends?.add(idSalt, view, position, storeTimestampMs);
    return;
  }
  const high = readUInt32(frame, row + runRow.ID);
  const low = readUInt32(frame, row + runRow.ID + 4);
  recentSends?.addTerm(idSalt, high, low, position, sizeBytes, storeTimestampMs);
  terms?.hashed(high, low, position);
  if (rowHas !== rowTerms.ID_AND_KEY) return;
  const key = row + runRow.KEY;
  terms?.hashed(readUInt32(frame, key), readUInt32(frame, key + 4), position);
}

/**
 * Adds the terms of all records of an entry to the index, and stages its first run: the leading
 * messages that share a queue and a lite topic, which is all of a large send.
 */
export class StagedEntry {
  /** The first message of the run. Valid if `count` is not 0. */
  readonly first = new StoredView();
  /** The number of messages in the run. */
  count = 0;
  liteName: string | null = null;
  /** The offset in the frame after the run. */
  end = ENTRY_HEADER_SIZE_BYTES;
  readonly entry: Entry;
  readonly #sinks: MessageSinks;
  readonly #queueEntries: Buffer;
  /** A copy of the queue's row, with the staged messages. */
  readonly #queue = new QueueRow('', 0);

  constructor(entry: Entry, sinks: MessageSinks) {
    this.entry = entry;
    this.#sinks = sinks;
    this.#queueEntries = Buffer.allocUnsafe(entry.recordCount * QUEUE_ENTRY_SIZE_BYTES);
  }

  /** Stops before a malformed record, which apply then reports. */
  *steps(tables: Tables): Steps<void> {
    yield* this.#runSteps(tables);
    const { frame, position } = this.entry;
    const { terms } = this.#sinks;
    if (terms === null) return;
    for (let at = this.end; this.#sizeAt(at) > 0; at += this.#sizeAt(at)) {
      if (this.#read(view, at)) terms.message(view, position + at);
      else if (isCommandMagic(readUInt32(frame, at + 4))) recordTerms(frame, at, terms, position);
      yield;
    }
  }

  /** Appends the run to its queue, which makes it visible. */
  appendTo(consumeQueues: ConsumeQueueStore, topic: string, queue: QueueRow): void {
    const entries = this.#queueEntries.subarray(0, this.count * QUEUE_ENTRY_SIZE_BYTES);
    consumeQueues.appendEncoded(topic, queue.queueId, queue.endOffset, entries);
    queue.decode(this.#queue.encode());
  }

  *#runSteps(tables: Tables): Steps<void> {
    const { first, end: start } = this;
    const hasHead = this.#sizeAt(start) > 0 && isRunHead(this.entry.frame, start);
    if (!this.#read(first, hasHead ? start + this.#sizeAt(start) : start)) return;
    const name = first.topic();
    const topic = tables.topics.get(name);
    const queue = topic?.queues[first.queueId];
    if (queue !== undefined) this.#queue.decode(queue.encode());
    const isLite = topic?.config.type === 'LITE';
    if (isLite) this.liteName = first.liteTopic();
    if (isLite && this.liteName !== null) {
      const row = tables.lite.byName(name, this.liteName);
      // Apply drops these but gives them offsets, so in the window they would count as originals.
      if (first.queueId !== (row?.queueId ?? fifoQueueId(this.liteName, topic.config.queues)))
        return;
    }
    this.end = first.at;
    // Other messages that apply drops enter the window too, where they never count as originals.
    const idSalt = topic?.idSalt ?? 0;
    if (hasHead && !isLite) while (this.#takeRows(idSalt)) yield;
    else while (this.#takeRecords(name, idSalt, isLite)) yield;
  }

  /** @returns whether the run may continue */
  #takeRows(idSalt: number): boolean {
    const { entry } = this;
    const rowsAt = ENTRY_HEADER_SIZE_BYTES + COMMAND_HEADER_SIZE_BYTES;
    const stepEnd = this.end + STEP_BYTES;
    let row = rowsAt + this.count * RUN_ROW_SIZE_BYTES;
    for (; row < this.first.at && this.end < stepEnd; row += RUN_ROW_SIZE_BYTES) {
      indexRow(this.#sinks, entry, row, this.end, idSalt);
      this.#add(rowSizeBytes(entry.frame, row), readInt32(entry.frame, row + runRow.TAG_HASH));
    }
    return row < this.first.at;
  }

  /** @returns whether the run may continue */
  #takeRecords(topic: string, idSalt: number, isLite: boolean): boolean {
    const { position, storeTimestampMs } = this.entry;
    const { terms, recentSends } = this.#sinks;
    for (const stepEnd = this.end + STEP_BYTES; this.end < stepEnd;) {
      if (!this.#read(view, this.end) || !view.isOfTopic(topic)) return false;
      if (view.queueId !== this.first.queueId) return false;
      if (isLite && view.liteTopic() !== this.liteName) return false;
      terms?.message(view, position + this.end);
      recentSends?.add(idSalt, view, position + this.end, storeTimestampMs);
      this.#add(view.sizeBytes, view.indexHash(this.liteName));
    }
    return true;
  }

  #add(sizeBytes: number, tagHash: number): void {
    const position = this.entry.position + this.end;
    const at = this.count++ * QUEUE_ENTRY_SIZE_BYTES;
    writeQueueEntry(this.#queueEntries, at, this.#queue.endOffset, position, sizeBytes, tagHash);
    this.#queue.append(position, sizeBytes, tagHash);
    this.end += sizeBytes;
  }

  /** @returns false if there is no message at `at` */
  #read(into: StoredView, at: number): boolean {
    const sizeBytes = this.#sizeAt(at);
    if (sizeBytes === 0 || !isStoredMessage(this.entry.frame, at)) return false;
    into.read(this.entry.frame, at, sizeBytes);
    return true;
  }

  /** The size of the record at `at`; 0 if none fits there. */
  #sizeAt(at: number): number {
    const { frame } = this.entry;
    const sizeBytes = at + 8 <= frame.length ? readUInt32(frame, at) : 0;
    return sizeBytes >= 8 && at + sizeBytes <= frame.length ? sizeBytes : 0;
  }
}
