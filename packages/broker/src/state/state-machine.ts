/*
 * The replicated state machine of a broker group: everything that each replica computes from the
 * Raft log.
 *
 * - commands/: the log's commands and how each is applied
 * - tables/: topics, queues, consumer groups, timers, half messages, cluster metadata
 * - deliveries/: consumer offsets, leases and delivery attempts
 * - checkpoints.ts, recovery.ts: checkpoints and crash recovery
 * - staged-entry.ts: the steps that precede the apply of a large entry
 * - digest.ts: the state digest
 * - recent-sends.ts: the deduplication window
 *
 * Invariant: apply is deterministic. It uses no randomness, and no clock except the entries' store
 * timestamps, so replicas at the same applied index have the same state digest.
 *
 * Callers: the Raft driver applies entries; ../leader reads the tables and listens for changes.
 */

import {
  assert,
  atOnce,
  Listeners,
  MqError,
  readInt32,
  readUInt32,
  Slicer,
  systemClock,
  type Steps,
} from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import {
  ENTRY_HEADER_SIZE_BYTES,
  entryEnd,
  entryType,
  type Entry,
  type RoleStatus,
  type StateMachine,
} from '@raftmq/raft';
import {
  applyCommand,
  COMMAND_HEADER_SIZE_BYTES,
  decodeCommand,
  isCommandMagic,
  isRunHead,
  type ApplyContext,
} from './commands/index.js';
import { rowSizeBytes, RUN_ROW_SIZE_BYTES, runRow } from './commands/message-run.js';
import { digestSteps, type StateDigest } from './digest.js';
import { appendLost, dependsOnCounters, lostRecordAt, noteSkipped } from './lost-entries.js';
import { createStateProbe, type StateProbe } from './probe.js';
import { type QueueFill } from './queue-fill.js';
import { type RecentSends } from './recent-sends.js';
import { type AppliedTermSink } from './index-terms.js';
import { indexRow, StagedEntry, type MessageSinks } from './staged-entry.js';
import { TopicChanges } from './topic-changes.js';
import {
  type ChangedRows,
  type ApplyEffects,
  type Tables,
  type TopicRow,
} from './tables/tables.js';

/** Receives role changes and the effects of applied entries. */
export interface StateListener {
  roleChanged(status: RoleStatus): void;
  /** Called once after each batch of applied entries. The listener may keep the lists. */
  applied(effects: ApplyEffects): void;
}

/**
 * The content of a checkpoint: the rows as of `appliedIndex`, and the deleted topics whose
 * ConsumeQueue files can be removed once it is saved.
 */
export interface StateCapture extends ChangedRows {
  readonly appliedIndex: number;
  readonly deletedTopics: readonly string[];
}

/**
 * Applies committed entries: messages are appended to the ConsumeQueues, and commands change the
 * tables.
 */
export class BrokerStateMachine implements StateMachine {
  readonly tables: Tables;
  readonly probe: StateProbe = createStateProbe();
  /** The deduplication window, or null if disabled. It is not part of checkpoints or the digest. */
  readonly recentSends: RecentSends | null;
  /** Stops the process, for a failure of the state outside of `apply`. */
  readonly onFatal: (error: unknown) => void;
  readonly #consumeQueues: ConsumeQueueStore;
  readonly #context: { -readonly [K in keyof ApplyContext]: ApplyContext[K] };
  readonly #view = new StoredView();
  /** The topic of the last applied message; null if any topic has changed since. */
  #lastTopic: TopicRow | null = null;
  #appliedIndex: number;
  #fill: QueueFill | null;
  #appliedBytes = 0;
  readonly topicChanges: TopicChanges;
  #notifiedVersion: number;
  /** The role last reported by the Raft driver. Only {@link roleChanged} sets it. */
  role: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };
  #listener: StateListener | null = null;
  /** Called when the role, term, leader or topics change, which NameServers must learn. */
  readonly onRoute = new Listeners();
  /** Called when an applied entry has set the format version. */
  readonly onFormat = new Listeners<[version: number]>();
  #terms: AppliedTermSink | null = null;
  /** For the entry that is being applied. A staged entry has passed its terms already. */
  readonly #sinks: MessageSinks;
  #staged: StagedEntry | null = null;
  /** Deleted topics whose ConsumeQueue files stay until the next checkpoint, for crash recovery. */
  #deletedTopics = new Set<string>();
  #unsavedMax = Infinity;
  #onUnsaved: () => void = () => undefined;
  #digesting: Promise<StateDigest> | null = null;
  #digest: StateDigest | null = null;

  /**
   * @param tables the rows saved at `appliedIndex`; see `openBrokerState`
   * @param onFatal called if a ConsumeQueue fails outside of `apply`; the process must then stop
   * @param fill set if the tables come from a snapshot that is ahead of `appliedIndex`
   */
  constructor(
    tables: Tables,
    consumeQueues: ConsumeQueueStore,
    appliedIndex: number,
    onFatal: (error: unknown) => void,
    recentSends: RecentSends | null = null,
    fill: QueueFill | null = null,
  ) {
    this.tables = tables;
    this.recentSends = recentSends;
    this.#sinks = { terms: null, recentSends };
    this.#consumeQueues = consumeQueues;
    this.#appliedIndex = appliedIndex;
    this.topicChanges = new TopicChanges(appliedIndex);
    this.#notifiedVersion = appliedIndex;
    this.#fill = fill;
    this.onFatal = onFatal;
    const topicChanged = (name: string, deleted: boolean): void =>
      this.#topicChanged(name, deleted);
    this.#context = {
      tables,
      index: appliedIndex,
      term: 0,
      nowMs: 0,
      position: 0,
      followsStored: false,
      topicChanged,
    };
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** The last entry that the tables reflect. Ahead of the applied index only during a fill. */
  get tablesIndex(): number {
    return this.#fill?.throughIndex ?? this.#appliedIndex;
  }

  /** Whether the ConsumeQueues are being rebuilt by a {@link QueueFill}. */
  get filling(): boolean {
    return this.#fill !== null;
  }

  /** Bytes of log applied since the start. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  /** Sets the only listener, and immediately reports the current role to it. */
  setListener(listener: StateListener | null): void {
    this.#listener = listener;
    listener?.roleChanged(this.role);
  }

  /**
   * Calls `onUnsaved` after each batch of entries that leaves at least `unsavedMax` changed rows.
   */
  setUnsavedLimit(unsavedMax: number, onUnsaved: () => void): void {
    this.#unsavedMax = unsavedMax;
    this.#onUnsaved = onUnsaved;
  }

  /** Passes the index terms of every entry applied from now on to the message index. */
  setTermSink(sink: AppliedTermSink | null): void {
    this.#terms = sink;
  }

  /** Does most of the work for the next entry, without a visible effect. Run all steps or none. */
  *stage(entry: Entry): Steps<void> {
    const { tables, recentSends } = this;
    if (this.#fill !== null) return yield* this.#fill.steps(entry, this.#terms);
    if (entry.type !== entryType.records || tables.shared.skipped !== null) return;
    const staged = new StagedEntry(entry, { terms: this.#terms, recentSends });
    for (const steps = staged.steps(tables); steps.next().done !== true; yield)
      if (this.role.writable) recentSends?.link();
    this.#staged = staged;
  }

  /**
   * Applies one committed entry. The replica must stop if this throws.
   * @throws MqError VERSION_UNSUPPORTED for a record of a newer version, LOG_CORRUPTED for an
   *   invalid record
   */
  apply(entry: Entry, results: unknown[] | null): void {
    assert(entry.index === this.#appliedIndex + 1, 'entries are applied in log order');
    this.#context.index = entry.index;
    this.#context.term = entry.term;
    this.#context.nowMs = entry.storeTimestampMs;
    this.tables.appliedAtMs = entry.storeTimestampMs;
    if (this.#fill !== null) this.#fillFrom(entry, this.#fill);
    else {
      const { tables } = this;
      noteSkipped(tables, entry);
      if (tables.terms.apply(entry)) tables.changed(tables.terms);
      if (entry.type === entryType.records) this.#applyRecords(entry, results);
      else {
        tables.archive.apply(entry);
        if (tables.divergences.apply(entry, tables.shared)) tables.changed(tables.divergences);
      }
    }
    this.#appliedIndex = entry.index;
    this.#appliedBytes += entry.frame.length;
    this.#terms?.applied(entryEnd(entry));
  }

  roleChanged(status: RoleStatus): void {
    this.role = status;
    this.#listener?.roleChanged(status);
    this.onRoute.emit();
  }

  applied(): void {
    const effects = this.tables.takeEffects();
    const isFull = this.tables.unsavedCount >= this.#unsavedMax;
    if (effects !== null) this.#listener?.applied(effects);
    if (isFull) this.#onUnsaved();
    if (this.#notifiedVersion === this.topicChanges.version) return;
    this.#notifiedVersion = this.topicChanges.version;
    this.onRoute.emit();
  }

  /**
   * The state digest in lower-case hex. Replicas with equal {@link tablesIndex} have equal digests,
   * also after a restart, a rebuild or a snapshot install. Encodes all rows without yielding, so it
   * is meant for tests and the simulator.
   */
  digest(): string {
    if (this.#digest?.appliedIndex !== this.tablesIndex) this.#digest = atOnce(this.digestSteps());
    return this.#digest.hex;
  }

  /** Computes the state digest in steps, between which entries may be applied. */
  digestSteps(): Steps<StateDigest> {
    return digestSteps(this.tables, () => this.tablesIndex);
  }

  /** Computes the state digest over several turns. Concurrent callers share one computation. */
  sharedDigest(): Promise<StateDigest> {
    return (this.#digesting ??= new Slicer(systemClock).run(this.digestSteps()).finally(() => {
      this.#digesting = null;
    }));
  }

  /** Takes the changes since the last capture. The caller must save them or stop the process. */
  capture(): StateCapture {
    const deletedTopics = [...this.#deletedTopics];
    return { appliedIndex: this.#appliedIndex, ...this.tables.takeChanged(), deletedTopics };
  }

  /**
   * Called when a capture is saved. Its cold rows are then read from the store, and the
   * ConsumeQueue files of its deleted topics are removed.
   */
  captureSaved(capture: StateCapture): void {
    this.tables.cold.saved();
    for (const topic of capture.deletedTopics) {
      if (this.#deletedTopics.has(topic)) this.#dropQueueFiles(topic);
    }
  }

  #fillFrom(entry: Entry, fill: QueueFill): void {
    fill.take(entry, this.#terms);
    if (entry.index === fill.throughIndex) this.#fill = null;
  }

  #applyRecords(entry: Entry, results: unknown[] | null): void {
    const { frame } = entry;
    const staged = this.#staged;
    assert(staged === null || staged.entry === entry, 'the staged entry is applied next');
    this.#staged = null;
    this.#sinks.terms = staged === null ? this.#terms : null;
    const stagedRecords = staged === null ? 0 : this.#applyStaged(staged, results);
    let at = staged?.end ?? ENTRY_HEADER_SIZE_BYTES;
    for (let left = entry.recordCount - stagedRecords; left > 0; left--) {
      const sizeBytes = at + 8 <= frame.length ? readUInt32(frame, at) : 0;
      if (sizeBytes < 8 || at + sizeBytes > frame.length) {
        throw new MqError(
          'LOG_CORRUPTED',
          `entry ${entry.index}: the record at byte ${at} has size ${sizeBytes}, which does not fit its entry`,
        );
      }
      const runEnd = isRunHead(frame, at) ? this.#applyRun(entry, at, left - 1, results) : 0;
      if (runEnd > 0) {
        left -= (sizeBytes - COMMAND_HEADER_SIZE_BYTES) / RUN_ROW_SIZE_BYTES;
        at = runEnd;
        continue;
      }
      const result = this.#applyRecord(entry, at, sizeBytes);
      this.#context.followsStored = isStoredMessage(frame, at) && typeof result === 'number';
      if (results !== null) results.push(result);
      at += sizeBytes;
    }
    if (at !== frame.length) {
      throw new MqError(
        'LOG_CORRUPTED',
        `entry ${entry.index} has ${frame.length - at} bytes after its records`,
      );
    }
  }

  /**
   * Applies the messages of the run whose head is at `at` from their rows, with the same effect as
   * {@link #applyMessage} on each.
   * @param recordsLeft the number of records after the head
   * @returns the offset after the run; 0 if its records must be applied one by one
   */
  #applyRun(entry: Entry, at: number, recordsLeft: number, results: unknown[] | null): number {
    const { frame, position } = entry;
    const rowsEnd = at + readUInt32(frame, at);
    let row = at + COMMAND_HEADER_SIZE_BYTES;
    const count = (rowsEnd - row) / RUN_ROW_SIZE_BYTES;
    if (this.tables.shared.skipped !== null) return 0;
    if (!Number.isInteger(count) || count < 1 || count > recordsLeft) return 0;
    const message = this.#view;
    message.read(frame, rowsEnd, rowSizeBytes(frame, row));
    const topic = this.#topicOf(message);
    const { queueId } = message;
    if (topic === null || topic.config.type === 'LITE' || queueId >= topic.config.queues) return 0;
    const { name } = topic.config;
    const queue = this.tables.queue(topic, queueId);
    assert(message.queueOffset === queue.endOffset, 'queue offsets are dense');
    results?.push(null);
    for (at = rowsEnd; row < rowsEnd; row += RUN_ROW_SIZE_BYTES) {
      const sizeBytes = rowSizeBytes(frame, row);
      const tagHash = readInt32(frame, row + runRow.TAG_HASH);
      const recordPosition = position + at;
      results?.push(queue.endOffset);
      this.#consumeQueues.append(
        name,
        queueId,
        queue.endOffset,
        recordPosition,
        sizeBytes,
        tagHash,
      );
      queue.append(recordPosition, sizeBytes, tagHash);
      indexRow(this.#sinks, entry, row, at, topic.idSalt);
      at += sizeBytes;
    }
    this.tables.arrived(queue);
    this.#context.followsStored = true;
    this.probe.messagesApplied += count;
    return at;
  }

  /** @returns the number of records in the staged run, including its head */
  #applyStaged(staged: StagedEntry, results: unknown[] | null): number {
    const { first, count } = staged;
    if (count === 0) return 0;
    const hasHead = first.at > ENTRY_HEADER_SIZE_BYTES;
    const error = this.#appendStaged(staged) ? null : this.#dropped(first.topic(), count);
    this.#context.followsStored = error === null;
    if (hasHead) results?.push(null);
    const { queueOffset } = first;
    if (results !== null) for (let i = 0; i < count; i++) results.push(error ?? queueOffset + i);
    return count + Number(hasHead);
  }

  /**
   * Changes the state as {@link #applyMessage} does for each message of the staged run.
   * @returns false if they are dropped
   */
  #appendStaged(staged: StagedEntry): boolean {
    const { first, count, liteName } = staged;
    const { queueId, queueOffset } = first;
    const topic = this.#topicOf(first);
    if (topic === null || queueId >= topic.config.queues) return false;
    const { name } = topic.config;
    const queue = this.tables.queue(topic, queueId);
    assert(queueOffset === queue.endOffset, 'queue offsets are dense');
    staged.appendTo(this.#consumeQueues, name, queue);
    this.tables.arrived(queue);
    if (liteName !== null) this.#applyLite(topic, liteName, queueId, queueOffset, count);
    this.probe.messagesApplied += count;
    return true;
  }

  #applyRecord(entry: Entry, at: number, sizeBytes: number): unknown {
    const { frame } = entry;
    if (isStoredMessage(frame, at)) {
      const message = this.#view;
      message.read(frame, at, sizeBytes);
      this.#sinks.terms?.message(message, entry.position + at);
      return this.#applyMessage(message, entry.position + at);
    }
    if (isCommandMagic(readUInt32(frame, at + 4))) {
      this.probe.commandsApplied++;
      const command = decodeCommand(frame, at, sizeBytes);
      if (this.tables.shared.skipped !== null && dependsOnCounters(command)) return null;
      this.#context.position = entry.position + at;
      const result = applyCommand(this.#context, command, this.#sinks.terms, entry.position);
      if (command.kind === 'put-timer' && typeof result === 'number') {
        this.#rememberTimer(command.record, result, { position: entry.position + at, sizeBytes });
      } else if (command.kind === 'set-format')
        this.onFormat.emit(this.tables.shared.formatVersion);
      return result;
    }
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `entry ${entry.index} holds a record with magic ${frame.toString('hex', at + 4, at + 8)}: written by a newer version of RaftMQ`,
    );
  }

  /** @returns the message's queue offset, or the error for its producer */
  #applyMessage(message: StoredView, position: number): number | MqError {
    const topic = this.#topicOf(message);
    if (topic === null) return this.#dropped(message.topic());
    const { name, type, queues } = topic.config;
    const { queueId, queueOffset, sizeBytes } = message;
    // The message was sent to an earlier topic with this name that had more queues.
    if (queueId >= queues) return this.#dropped(name);
    const queue = this.tables.queue(topic, queueId);
    const { skipped } = this.tables.shared;
    if (skipped !== null) {
      if (queueOffset < queue.endOffset) return this.#dropped(name);
      const gap = { topic: name, queueId, fromOffset: queue.endOffset, endOffset: queueOffset };
      appendLost(this.#consumeQueues, gap, skipped.position);
      while (queue.endOffset < queueOffset) queue.append(lostRecordAt(skipped.position), 1, 0);
    }
    assert(queueOffset === queue.endOffset, 'queue offsets are dense');
    const liteName = type === 'LITE' ? message.liteTopic() : null;
    const tagHash = message.indexHash(liteName);
    this.#consumeQueues.append(name, queueId, queueOffset, position, sizeBytes, tagHash);
    queue.append(position, sizeBytes, tagHash);
    this.tables.arrived(queue);
    if (liteName !== null && !this.#applyLite(topic, liteName, queueId, queueOffset))
      return this.#dropped(name);
    this.recentSends?.add(topic.idSalt, message, position, this.#context.nowMs);
    this.probe.messagesApplied++;
    return queueOffset;
  }

  #rememberTimer(
    record: Buffer,
    timerId: number,
    command: { readonly position: number; readonly sizeBytes: number },
  ): void {
    const { recentSends } = this;
    if (recentSends === null) return;
    const message = this.#view;
    message.read(record, 0, record.length);
    const topic = this.tables.topics.get(message.topic())!;
    recentSends.addTimer(topic, message, command, timerId, this.#context.nowMs);
  }

  /** Caches the last topic, because consecutive messages usually share their topic. */
  #topicOf(message: StoredView): TopicRow | null {
    const last = this.#lastTopic;
    if (last !== null && message.isOfTopic(last.config.name)) return last;
    this.#lastTopic = this.tables.topics.get(message.topic()) ?? null;
    return this.#lastTopic;
  }

  /**
   * @returns false if the lite topic belongs to another queue, because the message was sent to an
   *   earlier topic with this name and another queue count. The message then occupies its offset
   *   but is never read.
   */
  #applyLite(
    topic: TopicRow,
    name: string,
    queueId: number,
    queueOffset: number,
    count = 1,
  ): boolean {
    const { lite } = this.tables;
    const { name: topicName, queues } = topic.config;
    const row = lite.open(topicName, queues, name, this.#context.nowMs);
    if (row.queueId !== queueId) return false;
    if (count > 1) row.appendRange(queueOffset, count - 1, this.#context.nowMs);
    lite.append(row, queueOffset + count - 1, this.#context.nowMs);
    return true;
  }

  #dropped(topic: string, count = 1): MqError {
    this.probe.messagesDropped += count;
    return new MqError(
      'TOPIC_NOT_FOUND',
      `topic ${topic} was deleted before the message was stored`,
    );
  }

  #topicChanged(name: string, deleted: boolean): void {
    this.#lastTopic = null;
    this.topicChanges.note(name, this.#context.index);
    if (deleted) {
      this.#deletedTopics.add(name);
    } else if (this.#deletedTopics.has(name)) {
      this.#dropQueueFiles(name);
    }
  }

  #dropQueueFiles(topic: string): void {
    this.#deletedTopics.delete(topic);
    this.#consumeQueues.deleteTopic(topic).catch(this.onFatal);
  }
}
