import { type Clock, type Slicer, type Steps, type GroupMs } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import {
  isSentAgain,
  isStoredAs,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  type PlainSend,
  type PreparedMessage,
  type RangeSink,
} from '@raftmq/protocol';
import {
  type PublishMessage,
  type SendListener,
  type SendOutcome,
  type SendResult,
} from '../../messaging.js';
import { IdTable } from '../../state/tables/id-table.js';
import { type RecentSends, type SendHash } from '../../state/recent-sends.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import { OpenProposals, type LogProgress } from '../common/proposals.js';
import { type Placement } from '../placement/placement.js';
import { type QueueSelector } from './queue-selector.js';
import { EncodedRecords, PreparedRecords, type PlainRecords } from './call-records.js';
import {
  MessageRuns,
  type CallRecords,
  type MessageRun,
  type MessageRunsOptions,
} from './message-run.js';
import { type Leadership } from '../common/leadership.js';

export interface SendDeduplicatorOptions extends MessageRunsOptions {
  /** The deduplication window of recently stored messages; null disables deduplication. */
  readonly recent: RecentSends | null;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly clock: Clock<GroupMs>;
  readonly probe: MessagingProbe;
  readonly state: LogProgress;
  readonly placement: Pick<Placement, 'refusal'>;
  readonly leadership: Pick<Leadership, 'refusal'>;
}

/** The messages of one send call. */
export interface SendCall {
  readonly topic: TopicRow;
  /** The queue of `topic` that the messages go to. */
  readonly queueId: number;
  readonly messages: readonly PublishMessage[];
  /** As many as `messages`, in the same order. */
  readonly prepared: readonly PreparedMessage[];
}

/** A possible original of a duplicate message, either in an in-flight run or in the log. */
interface Candidate {
  /** The negated number of the in-flight run, or the position in the log. */
  readonly key: number;
  readonly open: MessageRun | null;
  /** The message's index in the in-flight run. */
  readonly at: number;
  /** Size of the record in the log. */
  readonly sizeBytes: number;
}

/** The initial and the maximum capacity of the table of in-flight message ids. */
const IN_FLIGHT_MIN = 4 * 1024;
const IN_FLIGHT_MAX = 256 * 1024;

/** The most in-flight entries that one lookup visits: all messages of a batch may have one id. */
const MATCHES_MAX = 1024;
const NO_KEYS: ReadonlySet<number> = new Set();

/**
 * Send deduplication: detects a duplicate send, which makes producer retries idempotent.
 *
 * A message is looked up by topic and message id. It is a duplicate if its producer and content
 * also match; it is then not stored again, and the response has the offset of the original. The
 * original is either:
 * - stored: it is in {@link RecentSends}, and its record is read and compared; or
 * - in flight: this leader has proposed but not applied it, and the duplicate waits for the result.
 */
export class SendDeduplicator {
  readonly #options: SendDeduplicatorOptions;
  readonly #runs: MessageRuns;
  /** Maps the id hash of an in-flight message to the number of its run and its index in the run. */
  #inFlight = new IdTable(IN_FLIGHT_MIN);
  /** The same for each run with more than {@link IN_FLIGHT_MIN} messages, by its number. */
  readonly #ownTables = new Map<number, IdTable>();
  /** In-flight runs by number. */
  readonly #open: OpenProposals<number, MessageRun>;
  #nextRun = 1;
  /** The id hashes of the current call; null without deduplication. */
  readonly #hashes: IdHashes | null;
  /** The large calls that are being prepared, and whether their sender has proposed meanwhile. */
  readonly #preparing = new Set<{ readonly sender: number; hasSent: boolean }>();

  constructor(options: SendDeduplicatorOptions) {
    this.#options = options;
    this.#runs = new MessageRuns(options);
    this.#open = new OpenProposals(options.state);
    this.#hashes = options.recent === null ? null : new IdHashes(options.recent);
  }

  /** The number of runs in flight. */
  get open(): number {
    return this.#open.size;
  }

  /**
   * Stores the messages that are not duplicates.
   * @throws MqError if the proposal fails, which may be the proposal of the original send
   */
  send(call: SendCall): Promise<SendResult> {
    const { recent } = this.#options;
    const isKnown = recent !== null && this.#isKnown(this.#hashes!.ofMessages(call), recent);
    return isKnown ? this.#sendWithDuplicates(call, recent) : this.#store(call);
  }

  /**
   * Stores a call of the fast path. Unless its producer chose a queue, it joins the newest run.
   * @returns false if a message may be a duplicate, which only {@link send} can resolve
   */
  sendPlain(
    topic: TopicRow,
    records: PlainRecords,
    queues: Pick<QueueSelector, 'next'>,
    listener: SendListener,
  ): boolean {
    const { recent } = this.#options;
    if (recent !== null && this.#isKnown(this.#hashes!.ofPlain(topic, records.send), recent))
      return false;
    const { chosenQueueId } = records.send;
    const chosen =
      chosenQueueId === undefined ? null : queues.next(topic.config, null, chosenQueueId);
    const run =
      this.#runs.join(topic, chosen, records) ??
      this.#runs.start(topic, chosen ?? queues.next(topic.config, null), null, records);
    this.#noteSender(records.sender);
    this.#track(run, records, listener);
    return true;
  }

  /**
   * Like {@link send}, in slices.
   * @param check throws if the call can no longer be stored, which includes any change of the term
   */
  async sendLarge(call: SendCall, slicer: Slicer, check: () => void): Promise<SendResult> {
    const { recent, probe } = this.#options;
    const { topic, queueId, messages } = call;
    const offsets = new Array<number>(messages.length).fill(-1);
    const others = new Array<Set<number> | undefined>(messages.length);
    const candidateOf = (i: number): Candidate | null =>
      recent === null || offsets[i]! >= 0
        ? null
        : this.#candidate(call, i, recent, others[i] ?? NO_KEYS);
    const hashes = recent === null ? null : new IdHashes(recent);
    const watch = { sender: call.prepared[0]!.sender, hasSent: false };
    let records: EncodedRecords;
    let ownTable: IdTable | null;
    this.#preparing.add(watch);
    try {
      do {
        watch.hasSent = false;
        hashes?.begin(topic, messages.length);
        const left: PreparedMessage[] = [];
        for (let i = 0; i < messages.length; i++) {
          if (slicer.isDue) await slicer.pause();
          for (let found = candidateOf(i); found !== null; found = candidateOf(i)) {
            offsets[i] = await this.#offsetIn(call, i, found);
            if (offsets[i]! < 0) (others[i] ??= new Set()).add(found.key);
            if (slicer.isDue) await slicer.pause();
          }
          if (offsets[i]! >= 0) continue;
          left.push(call.prepared[i]!);
          hashes?.id(messages[i]!.messageId);
        }
        records = await EncodedRecords.of(left, slicer);
        ownTable =
          hashes !== null && hashes.count > IN_FLIGHT_MIN
            ? await slicer.run(hashes.tableSteps())
            : null;
        // Only the same sender can have proposed an original during the slices.
      } while (watch.hasSent && messages.some((_, i) => candidateOf(i) !== null));
    } finally {
      this.#preparing.delete(watch);
    }
    const { count } = records;
    let next = 0;
    if (count > 0) {
      check();
      this.#noteSender(watch.sender);
      const run = this.#runs.start(topic, queueId, messages[0]!.messageGroup, records);
      if (ownTable !== null) this.#ownTables.set(this.#register(run), ownTable);
      else if (hashes !== null) this.#addInFlight(run, 0, hashes);
      const place = await run.response;
      if (count === messages.length) return { ...place, outcomes: null };
      next = place.firstQueueOffset;
    }
    probe.messagesRepeated += messages.length - count;
    const outcomes = await slicer.map(offsets, (known): SendOutcome => {
      return {
        offset: known < 0 ? next++ : known,
        recallHandle: '',
        isNew: known < 0,
        error: null,
      };
    });
    return { queueId, firstQueueOffset: outcomes[0]!.offset, outcomes };
  }

  #noteSender(sender: number): void {
    if (this.#preparing.size === 0) return;
    for (const watch of this.#preparing) watch.hasSent ||= watch.sender === sender;
  }

  /** The slow path, taken when an id hash matches: resolves the duplicates and stores the rest. */
  async #sendWithDuplicates(call: SendCall, recent: RecentSends): Promise<SendResult> {
    const { messages, prepared } = call;
    const offsets = new Array<number>(messages.length).fill(-1);
    const others = messages.map(() => new Set<number>());
    // Repeat until a pass finds no new candidate. There is no await between the start of that last
    // pass and the proposal, so of two concurrent retries of a message, the second sees the first.
    for (let found = true; found;) {
      found = false;
      for (let i = 0; i < messages.length; i++) {
        if (offsets[i]! >= 0) continue;
        const candidate = this.#candidate(call, i, recent, others[i]!);
        if (candidate === null) continue;
        found = true;
        const offset = await this.#offsetIn(call, i, candidate);
        if (offset >= 0) offsets[i] = offset;
        else others[i]!.add(candidate.key);
      }
    }
    const isNew = offsets.map((offset) => offset < 0);
    const left = messages.filter((_, i) => isNew[i]);
    if (left.length > 0) {
      const refusal =
        this.#options.leadership.refusal() ??
        this.#options.placement.refusal(call.topic.config, left);
      if (refusal !== null) throw refusal;
      const rest = { ...call, messages: left, prepared: prepared.filter((_, i) => isNew[i]) };
      this.#hashes!.ofMessages(rest);
      const stored = await this.#store(rest);
      if (left.length === messages.length) return stored;
      let next = stored.firstQueueOffset;
      for (let i = 0; i < isNew.length; i++) if (isNew[i]!) offsets[i] = next++;
    }
    this.#options.probe.messagesRepeated += messages.length - left.length;
    const outcomes = offsets.map((offset, i) => {
      return { offset, recallHandle: '', isNew: isNew[i]!, error: null };
    });
    return { queueId: call.queueId, firstQueueOffset: offsets[0]!, outcomes };
  }

  /** The next possible original of message `i` that is not in `others`, or null. */
  #candidate(
    call: SendCall,
    i: number,
    recent: RecentSends,
    others: ReadonlySet<number>,
  ): Candidate | null {
    const { high, low } = recent.hashOf(call.topic.idSalt, call.messages[i]!.messageId);
    const table = this.#inFlight;
    let found = table.newest(high, low);
    for (let left = MATCHES_MAX; found !== 0 && left > 0; left--, found = table.earlier(found)) {
      const number = table.stamp(found);
      const open = this.#open.get(number);
      // Keys cannot collide: positions are never negative, and run numbers start at 1.
      if (open === undefined || others.has(-number)) continue;
      return { key: -number, open, at: table.extra(found), sizeBytes: 0 };
    }
    const large = this.#inOwnTable(high, low, others);
    if (large !== null) return large;
    const places = recent.places(high, low, this.#options.clock.wallMs());
    for (let j = 0; j < places.length; j += 2) {
      if (others.has(places[j]!)) continue;
      return { key: places[j]!, open: null, at: 0, sizeBytes: places[j + 1]! };
    }
    return null;
  }

  /** Also drops the tables of runs that have ended. */
  #inOwnTable(high: number, low: number, others: ReadonlySet<number>): Candidate | null {
    if (this.#ownTables.size === 0) return null;
    for (const [number, table] of this.#ownTables) {
      const open = this.#open.get(number);
      const found = table.newest(high, low);
      if (open === undefined) this.#ownTables.delete(number);
      else if (found !== 0 && !others.has(-number))
        return { key: -number, open, at: table.extra(found), sizeBytes: 0 };
    }
    return null;
  }

  /** The candidate's queue offset if message `i` is a duplicate of it, otherwise -1. */
  async #offsetIn(call: SendCall, i: number, candidate: Candidate): Promise<number> {
    const prepared = call.prepared[i]!;
    const { open, at } = candidate;
    if (open !== null) {
      const first = open.prepared(at);
      if (first.topic !== prepared.topic || !isSentAgain(first, prepared)) return -1;
      const { firstQueueOffset } = await open.result;
      // If the topic was recreated, only the stored records show whether the original exists.
      return open.topic === call.topic ? firstQueueOffset + at : -1;
    }
    const { log, consumeQueues } = this.#options;
    const { key: position, sizeBytes } = candidate;
    const record =
      log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
    if (record === null || !isStoredAs(record, prepared)) return -1;
    const topic = storedTopic(record);
    const offset = storedQueueOffset(record);
    if (topic !== call.topic.config.name) return -1;
    // The record may belong to a deleted topic with the same name.
    const slice = consumeQueues.read(topic, storedQueueId(record), offset, 1);
    const exists = slice.count === 1 && slice.fromOffset === offset;
    return exists && slice.positions[0] === position ? offset : -1;
  }

  /** Proposes new messages. */
  #store(call: SendCall): Promise<SendResult> {
    const { topic, queueId, messages } = call;
    const { messageGroup } = messages[0]!;
    const records = new PreparedRecords(call.prepared);
    this.#noteSender(call.prepared[0]!.sender);
    const run =
      (messageGroup === null ? this.#runs.join(topic, queueId, records) : null) ??
      this.#runs.start(topic, queueId, messageGroup, records);
    return new Promise((stored, failed) => this.#track(run, records, { stored, failed }));
  }

  /** Registers the last messages of a run, whose ids were hashed last, as in flight. */
  #track(run: MessageRun, { count }: CallRecords, listener: SendListener): void {
    if (this.#hashes !== null) this.#addInFlight(run, run.messageCount - count, this.#hashes);
    run.notify(listener, count);
  }

  /** @returns the number that the run gets */
  #register(run: MessageRun): number {
    run.number = this.#nextRun;
    this.#nextRun = run.number === 0xffff_ffff ? 1 : run.number + 1;
    this.#open.add([[run.number, run]], run.result);
    return run.number;
  }

  #addInFlight(run: MessageRun, first: number, { words, count }: IdHashes): void {
    if (run.number === 0) this.#register(run);
    for (let i = 0, lookedAt = 0; i < count; i++) {
      let table = this.#inFlight;
      if (table.isFull && table.oldestStamp !== lookedAt) {
        if (this.#open.get(table.oldestStamp) === undefined) lookedAt = table.oldestStamp;
        else table = this.#growInFlight(count);
      }
      table.add(words[2 * i]!, words[2 * i + 1]!, run.number, first + i, 0);
    }
  }

  #growInFlight(count: number): IdTable {
    const full = this.#inFlight;
    if (full.capacity >= IN_FLIGHT_MAX) return full;
    let capacity = full.capacity * 4;
    while (capacity < Math.min(count, IN_FLIGHT_MAX)) capacity *= 4;
    this.#inFlight = new IdTable(capacity);
    full.copyTo(this.#inFlight);
    return this.#inFlight;
  }

  #isKnown({ words, count }: IdHashes, recent: RecentSends): boolean {
    const { clock } = this.#options;
    for (let i = 0; i < count; i++) {
      const high = words[2 * i]!;
      const low = words[2 * i + 1]!;
      if (this.#inFlight.newest(high, low) !== 0 || recent.has(high, low, clock)) return true;
      if (this.#inOwnTable(high, low, NO_KEYS) !== null) return true;
    }
    return false;
  }
}

/** The id hashes of one call: high, low, high, low, ... One instance serves all small calls. */
class IdHashes implements RangeSink {
  words = new Uint32Array(64);
  count = 0;
  readonly #recent: RecentSends;
  #salt = 0;

  constructor(recent: RecentSends) {
    this.#recent = recent;
  }

  ofMessages({ topic, messages }: SendCall): this {
    this.begin(topic, messages.length);
    for (const { messageId } of messages) this.id(messageId);
    return this;
  }

  ofPlain(topic: TopicRow, send: PlainSend): this {
    this.begin(topic, send.count);
    send.eachId(this);
    return this;
  }

  range(bytes: Buffer, start: number, end: number): void {
    this.#add(this.#recent.hashOfBytes(this.#salt, bytes, start, end));
  }

  id(messageId: string): void {
    this.#add(this.#recent.hashOf(this.#salt, messageId));
  }

  begin(topic: TopicRow, count: number): void {
    if (this.words.length < 2 * count) this.words = new Uint32Array(4 * count);
    this.#salt = topic.idSalt;
    this.count = 0;
  }

  /** Builds a table from each hash to its index. */
  *tableSteps(): Steps<IdTable> {
    const table = new IdTable(2 ** Math.ceil(Math.log2(this.count)));
    for (let i = 0; i < this.count; i++) {
      table.add(this.words[2 * i]!, this.words[2 * i + 1]!, 0, i, 0);
      table.link();
      yield;
    }
    return table;
  }

  #add({ high, low }: SendHash): void {
    this.words[2 * this.count] = high;
    this.words[2 * this.count++ + 1] = low;
  }
}
