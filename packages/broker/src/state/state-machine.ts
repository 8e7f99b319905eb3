import { assert, atOnce, MqError, readUInt32, type Steps } from '@raftmq/base';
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
  decodeCommand,
  isCommandMagic,
  type ApplyContext,
} from './commands/index.js';
import { digestSteps, type StateDigest } from './digest.js';
import { createStateProbe, type StateProbe } from './probe.js';
import { type QueueFill } from './queue-fill.js';
import { type RecentSends } from './recent-sends.js';
import { collectTerms, type AppliedTermSink } from './terms.js';
import { TopicChanges } from './topic-changes.js';
import { type ChangedRows, type StateNews, type Tables, type TopicRow } from './tables/tables.js';

/** Who wants to know what changed: on the leader, those who serve clients. */
export interface StateListener {
  roleChanged(status: RoleStatus): void;
  /** Once after each run of applied entries. The lists are the caller's to keep. */
  applied(news: StateNews): void;
}

/** What a checkpoint holds: rows as of `appliedIndex`, and topics whose queue files can go once it is saved. */
export interface StateCapture extends ChangedRows {
  readonly appliedIndex: number;
  readonly doomedTopics: readonly string[];
}

/**
 * The broker group's state machine: walks the records of committed entries; messages go into the queue index, commands
 * change the tables. It knows no clock but the entries' store timestamps and no chance, so that replicas stay equal.
 */
export class BrokerStateMachine implements StateMachine {
  readonly tables: Tables;
  readonly probe: StateProbe = createStateProbe();
  /** Follows the log like the tables, but is no part of the state: it is neither saved nor compared. Null = off. */
  readonly recentSends: RecentSends | null;
  readonly #consumeQueues: ConsumeQueueStore;
  readonly #onFatal: (error: unknown) => void;
  readonly #context: { -readonly [K in keyof ApplyContext]: ApplyContext[K] };
  readonly #view = new StoredView();
  /** Of the message applied last; null when topics changed since. */
  #lastTopic: TopicRow | null = null;
  #appliedIndex: number;
  #fill: QueueFill | null;
  #appliedBytes = 0;
  readonly topicChanges: TopicChanges;
  #toldVersion: number;
  /** As last told by the driver; changed by {@link roleChanged} alone. */
  role: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };
  #listener: StateListener | null = null;
  #onRoute: () => void = () => undefined;
  #terms: AppliedTermSink | null = null;
  /** Deleted topics whose queue files wait for the next checkpoint: a crash before it must still find them. */
  #doomed = new Set<string>();
  #unsavedMax = Infinity;
  #onUnsaved: () => void = () => undefined;
  #digest: StateDigest | null = null;

  /**
   * @param tables filled with the rows saved at `appliedIndex`; see `openBrokerState`
   * @param onFatal called when the queue index fails outside of `apply`: the process has to stop
   * @param fill the rows are ahead of `appliedIndex`, as another replica gave them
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
    this.#consumeQueues = consumeQueues;
    this.#appliedIndex = appliedIndex;
    this.topicChanges = new TopicChanges(appliedIndex);
    this.#toldVersion = appliedIndex;
    this.#fill = fill;
    this.#onFatal = onFatal;
    const topicChanged = (name: string, deleted: boolean): void =>
      this.#topicChanged(name, deleted);
    this.#context = {
      tables,
      index: appliedIndex,
      nowMs: 0,
      followsStored: false,
      topicChanged,
    };
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** The tables are those behind this entry: ahead of the applied index while queues are filled, else equal. */
  get tablesIndex(): number {
    return this.#fill?.throughIndex ?? this.#appliedIndex;
  }

  /** The rows came from another replica, and the log has yet to bring the messages that they know of. */
  get filling(): boolean {
    return this.#fill !== null;
  }

  /** Bytes of log applied since the start. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  /** There is one listener at most; it hears of what happens from now on, and of the present role at once. */
  setListener(listener: StateListener | null): void {
    this.#listener = listener;
    listener?.roleChanged(this.role);
  }

  /** Calls `onRoute` when something changed that NameServers have to hear: role, term, leader or topics. */
  setRouteWatch(onRoute: () => void): void {
    this.#onRoute = onRoute;
  }

  /** Calls `onUnsaved` after each run of applied entries that leaves `unsavedMax` changed rows or more. */
  setUnsavedLimit(unsavedMax: number, onUnsaved: () => void): void {
    this.#unsavedMax = unsavedMax;
    this.#onUnsaved = onUnsaved;
  }

  /** Hands the terms of every entry applied from now on to an index. */
  setTermSink(sink: AppliedTermSink | null): void {
    this.#terms = sink;
  }

  /**
   * @throws MqError VERSION_UNSUPPORTED for a record of a newer version, LOG_CORRUPTED for an impossible one: the
   *   replica must stop
   */
  apply(entry: Entry, results: unknown[] | null): void {
    assert(entry.index === this.#appliedIndex + 1, 'entries are applied one after the other');
    this.#context.index = entry.index;
    this.#context.nowMs = entry.storeTimestampMs;
    this.tables.appliedAtMs = entry.storeTimestampMs;
    if (this.#fill !== null) this.#fillFrom(entry, this.#fill);
    else if (entry.type === entryType.records) this.#applyRecords(entry, results);
    this.#appliedIndex = entry.index;
    this.#appliedBytes += entry.frame.length;
    this.#terms?.applied(entryEnd(entry));
  }

  roleChanged(status: RoleStatus): void {
    this.role = status;
    this.#listener?.roleChanged(status);
    this.#onRoute();
  }

  applied(): void {
    const news = this.tables.takeNews();
    const isFull = this.tables.unsavedCount >= this.#unsavedMax;
    if (news !== null) this.#listener?.applied(news);
    if (isFull) this.#onUnsaved();
    if (this.#toldVersion === this.topicChanges.version) return;
    this.#toldVersion = this.topicChanges.version;
    this.#onRoute();
  }

  /**
   * The digest of all rows in lower-case hex. Equal {@link tablesIndex} means equal digests on all replicas, also after a
   * restart, a rebuild or an installation. Encodes every row in one go: for tests and the simulator.
   */
  digest(): string {
    if (this.#digest?.appliedIndex !== this.tablesIndex) this.#digest = atOnce(this.digestSteps());
    return this.#digest.hex;
  }

  /** The same in steps between which entries may be applied. */
  digestSteps(): Steps<StateDigest> {
    return digestSteps(this.tables, () => this.tablesIndex);
  }

  /** Takes what changed since the last capture; the caller saves it or stops the process. */
  capture(): StateCapture {
    const doomedTopics = [...this.#doomed];
    return { appliedIndex: this.#appliedIndex, ...this.tables.takeChanged(), doomedTopics };
  }

  /** The capture is saved: cold rows can be read from the store, queue files of topics that were deleted before it can go. */
  captureSaved(capture: StateCapture): void {
    this.tables.cold.saved();
    for (const topic of capture.doomedTopics) {
      if (this.#doomed.has(topic)) this.#dropQueueFiles(topic);
    }
  }

  #fillFrom(entry: Entry, fill: QueueFill): void {
    if (this.#terms !== null) collectTerms(entry, this.#terms);
    fill.take(entry);
    if (entry.index === fill.throughIndex) this.#fill = null;
  }

  #applyRecords(entry: Entry, results: unknown[] | null): void {
    const { frame } = entry;
    let at = ENTRY_HEADER_SIZE_BYTES;
    for (let left = entry.recordCount; left > 0; left--) {
      const sizeBytes = at + 8 <= frame.length ? readUInt32(frame, at) : 0;
      if (sizeBytes < 8 || at + sizeBytes > frame.length) {
        throw new MqError(
          'LOG_CORRUPTED',
          `entry ${entry.index}: the record at byte ${at} has size ${sizeBytes}, which does not fit its entry`,
        );
      }
      const result = this.#applyRecord(entry, at, sizeBytes);
      this.#context.followsStored = isStoredMessage(frame, at) && typeof result === 'number';
      if (results !== null) results.push(result);
      at += sizeBytes;
    }
    if (at !== frame.length) {
      throw new MqError(
        'LOG_CORRUPTED',
        `entry ${entry.index} has ${frame.length - at} bytes behind its records`,
      );
    }
  }

  #applyRecord(entry: Entry, at: number, sizeBytes: number): unknown {
    const { frame } = entry;
    if (isStoredMessage(frame, at)) {
      const message = this.#view;
      message.read(frame, at, sizeBytes);
      this.#terms?.message(message, entry.position + at);
      return this.#applyMessage(message, entry.position + at);
    }
    if (isCommandMagic(readUInt32(frame, at + 4))) {
      this.probe.commandsApplied++;
      const command = decodeCommand(frame, at, sizeBytes);
      const result = applyCommand(this.#context, command, this.#terms, entry.position);
      if (command.kind === 'put-timer' && typeof result === 'number') {
        this.#rememberTimer(command.record, result, { position: entry.position + at, sizeBytes });
      }
      return result;
    }
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `entry ${entry.index} holds a record with magic ${frame.toString('hex', at + 4, at + 8)}: written by a newer version of RaftMQ`,
    );
  }

  /** @returns the message's queue offset, or the error that its sender gets */
  #applyMessage(message: StoredView, position: number): number | MqError {
    const topic = this.#topicOf(message);
    if (topic === null) return this.#dropped(message.topic());
    const { name, type, queues } = topic.config;
    const { queueId, queueOffset, sizeBytes } = message;
    // It was sent to an earlier topic of that name, with more queues: nobody would look there.
    if (queueId >= queues) return this.#dropped(name);
    const queue = this.tables.queue(topic, queueId);
    assert(queueOffset === queue.endOffset, 'queue offsets are dense');
    const liteName = type === 'LITE' ? message.liteTopic() : null;
    const tagHash = message.indexHash(liteName);
    this.#consumeQueues.append(name, queueId, queueOffset, position, sizeBytes, tagHash);
    queue.append(position, sizeBytes, tagHash);
    this.tables.changed(queue);
    this.tables.arrived(topic);
    if (liteName !== null && !this.#applyLite(topic, liteName, queueId, queueOffset))
      return this.#dropped(name);
    this.recentSends?.add(topic.idSalt, message, position, this.#context.nowMs);
    this.probe.messagesApplied++;
    this.probe.messageBytesApplied += sizeBytes;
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

  /** Messages of a topic come in runs: no name is read, nor looked up, twice in a row. */
  #topicOf(message: StoredView): TopicRow | null {
    const last = this.#lastTopic;
    if (last !== null && message.isOfTopic(last.config.name)) return last;
    this.#lastTopic = this.tables.topics.get(message.topic()) ?? null;
    return this.#lastTopic;
  }

  /**
   * @returns false when all messages of the lite topic lie in another queue: this one was sent to an earlier topic of that
   *   name, with other queues. Its place is taken, and nobody looks there.
   */
  #applyLite(topic: TopicRow, name: string, queueId: number, queueOffset: number): boolean {
    const { lite } = this.tables;
    const { name: topicName, queues } = topic.config;
    const row = lite.open(topicName, queues, name, this.#context.nowMs);
    if (row.queueId !== queueId) return false;
    lite.append(row, queueOffset, this.#context.nowMs);
    return true;
  }

  #dropped(topic: string): MqError {
    this.probe.messagesDropped++;
    return new MqError(
      'TOPIC_NOT_FOUND',
      `topic ${topic} was deleted before the message was stored`,
    );
  }

  #topicChanged(name: string, deleted: boolean): void {
    this.#lastTopic = null;
    this.topicChanges.note(name, this.#context.index);
    if (deleted) {
      this.#doomed.add(name);
    } else if (this.#doomed.has(name)) {
      this.#dropQueueFiles(name);
    }
  }

  #dropQueueFiles(topic: string): void {
    this.#doomed.delete(topic);
    this.#consumeQueues.deleteTopic(topic).catch(this.#onFatal);
  }
}
