import { assert, isMqError, type Clock, type MqError } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import {
  isSentAgain,
  isStoredAs,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  writeStoredMessage,
  type PreparedMessage,
  type StoredPlacement,
} from '@raftmq/protocol';
import { type Proposal, type RejectReason, type SealContext } from '@raftmq/raft';
import { type PublishMessage, type SendResult } from '../../messaging.js';
import { IdTable } from '../../state/tables/id-table.js';
import { type RecentSends } from '../../state/recent-sends.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import {
  OpenProposals,
  rejectionError,
  type LogProgress,
  type NextOffsets,
  type Proposer,
} from '../common/proposals.js';
import { type Placement } from '../placement/placement.js';

export interface SendDeduplicatorOptions {
  /** The deduplication window of recently stored messages; null disables deduplication. */
  readonly recent: RecentSends | null;
  readonly proposer: Proposer;
  readonly offsets: NextOffsets;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly clock: Clock;
  readonly probe: MessagingProbe;
  readonly state: LogProgress;
  readonly placement: Pick<Placement, 'refusal'>;
  /** Returns the error if nothing can be stored now, otherwise null. */
  readonly refusal: () => MqError | null;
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

interface OpenCall extends SendCall {
  /** Settles when the entry is committed. Until then the call is in flight. */
  readonly result: Promise<SendResult>;
  /** What the producer waits for: `result`, or an earlier result with asynchronous replication. */
  readonly response: Promise<SendResult>;
}

/** A possible original of a duplicate message, either in an in-flight call or in the log. */
interface Candidate {
  /** The negated number of the in-flight call, or the position in the log. */
  readonly key: number;
  readonly open: OpenCall | null;
  /** The message's index in the in-flight call. */
  readonly at: number;
  /** Size of the record in the log. */
  readonly sizeBytes: number;
}

/** The initial and the maximum capacity of the table of in-flight message ids. */
const IN_FLIGHT_MIN = 4 * 1024;
const IN_FLIGHT_MAX = 256 * 1024;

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
  /** Maps the id hash of an in-flight message to its call number and its index in the call. */
  #inFlight = new IdTable(IN_FLIGHT_MIN);
  /** In-flight calls by call number. */
  readonly #open: OpenProposals<number, OpenCall>;
  #nextCall = 1;
  /** Scratch buffer for the id hashes of the current call: high, low, high, low, ... */
  #hashes = new Uint32Array(64);

  constructor(options: SendDeduplicatorOptions) {
    this.#options = options;
    this.#open = new OpenProposals(options.state);
  }

  /** The number of calls in flight. */
  get open(): number {
    return this.#open.size;
  }

  /**
   * Stores the messages that are not duplicates.
   * @throws MqError if the proposal fails, which may be the proposal of the original send
   */
  send(call: SendCall): Promise<SendResult> {
    const { recent } = this.#options;
    if (recent === null) return this.#propose(call).response;
    const hashes = this.#hash(call, recent);
    const isKnown = this.#isKnown(hashes, call.messages.length, recent);
    return isKnown ? this.#sendWithDuplicates(call, recent) : this.#store(call, hashes);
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
        this.#options.refusal() ?? this.#options.placement.refusal(call.topic.config, left);
      if (refusal !== null) throw refusal;
      const rest = { ...call, messages: left, prepared: prepared.filter((_, i) => isNew[i]) };
      const stored = await this.#store(rest, this.#hash(rest, recent));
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
    for (let found = table.newest(high, low); found !== 0; found = table.earlier(found)) {
      const number = table.stamp(found);
      const open = this.#open.get(number);
      // Keys cannot collide: positions are never negative, and call numbers start at 1.
      if (open === undefined || others.has(-number)) continue;
      return { key: -number, open, at: table.extra(found), sizeBytes: 0 };
    }
    const places = recent.places(high, low, this.#options.clock.wallMs());
    for (let j = 0; j < places.length; j += 2) {
      if (others.has(places[j]!)) continue;
      return { key: places[j]!, open: null, at: 0, sizeBytes: places[j + 1]! };
    }
    return null;
  }

  /** The candidate's queue offset if message `i` is a duplicate of it, otherwise -1. */
  async #offsetIn(call: SendCall, i: number, candidate: Candidate): Promise<number> {
    const prepared = call.prepared[i]!;
    const { open, at } = candidate;
    if (open !== null) {
      const first = open.prepared[at]!;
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
    const isThere = slice.count === 1 && slice.fromOffset === offset;
    return isThere && slice.positions[0] === position ? offset : -1;
  }

  /** Proposes new messages and registers them as in flight. */
  #store(call: SendCall, hashes: Uint32Array): Promise<SendResult> {
    const open = this.#propose(call);
    const number = this.#nextCall;
    this.#nextCall = number === 0xffff_ffff ? 1 : number + 1;
    this.#open.add([[number, open]], open.result);
    for (let i = 0, lookedAt = 0; i < call.messages.length; i++) {
      let table = this.#inFlight;
      if (table.isFull && table.oldestStamp !== lookedAt) {
        if (this.#open.get(table.oldestStamp) === undefined) lookedAt = table.oldestStamp;
        else table = this.#growInFlight();
      }
      table.add(hashes[2 * i]!, hashes[2 * i + 1]!, number, i, 0);
    }
    return open.response;
  }

  #growInFlight(): IdTable {
    const full = this.#inFlight;
    if (full.capacity >= IN_FLIGHT_MAX) return full;
    this.#inFlight = new IdTable(full.capacity * 4);
    full.copyTo(this.#inFlight);
    return this.#inFlight;
  }

  #propose(call: SendCall): OpenCall {
    const { proposer, offsets } = this.#options;
    const { topic, queueId, messages, prepared } = call;
    let proposal!: SendProposal;
    const result = new Promise<SendResult>((resolve, reject) => {
      const { messageGroup } = messages[0]!;
      proposal = new SendProposal(prepared, queueId, messageGroup, offsets, resolve, reject);
    });
    const response =
      proposer.acknowledgesEarly === true ? Promise.race([result, proposal.stored()]) : result;
    proposer.propose(proposal);
    return { topic, queueId, messages, prepared, result, response };
  }

  #hash({ messages, topic }: SendCall, recent: RecentSends): Uint32Array {
    if (this.#hashes.length < messages.length * 2) {
      this.#hashes = new Uint32Array(messages.length * 4);
    }
    const hashes = this.#hashes;
    for (let i = 0; i < messages.length; i++) {
      const { high, low } = recent.hashOf(topic.idSalt, messages[i]!.messageId);
      hashes[2 * i] = high;
      hashes[2 * i + 1] = low;
    }
    return hashes;
  }

  #isKnown(hashes: Uint32Array, count: number, recent: RecentSends): boolean {
    const nowMs = this.#options.clock.wallMs();
    for (let i = 0; i < count; i++) {
      const high = hashes[2 * i]!;
      const low = hashes[2 * i + 1]!;
      if (this.#inFlight.newest(high, low) !== 0 || recent.has(high, low, nowMs)) return true;
    }
    return false;
  }
}

/** Proposes the messages of one send call to one queue, with a single promise for all of them. */
class SendProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  storedByLeader?: () => void;
  readonly #messages: readonly PreparedMessage[];
  readonly #messageGroup: string | null;
  readonly #offsets: NextOffsets;
  #queueId: number;
  readonly #resolve: (result: SendResult) => void;
  readonly #reject: (error: MqError) => void;
  #firstQueueOffset = -1;
  #sealedIndex = 0;

  /**
   * @param messages at least one message, all of the same topic
   * @param queueId the queue selected at the time of the call
   * @param messageGroup the message group of all messages, or null. Its queue is selected again
   *   when the proposal is sealed, because the number of queues may have changed.
   */
  constructor(
    messages: readonly PreparedMessage[],
    queueId: number,
    messageGroup: string | null,
    offsets: NextOffsets,
    resolve: (result: SendResult) => void,
    reject: (error: MqError) => void,
  ) {
    let sizeBytes = 0;
    for (const message of messages) sizeBytes += message.sizeBytes;
    this.sizeBytes = sizeBytes;
    this.recordCount = messages.length;
    this.#messages = messages;
    this.#queueId = queueId;
    this.#messageGroup = messageGroup;
    this.#offsets = offsets;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    const messages = this.#messages;
    const { topic } = messages[0]!;
    this.#sealedIndex = context.index;
    this.#queueId = this.#offsets.queueOf(topic, this.#queueId, this.#messageGroup);
    const first = this.#offsets.take(topic, this.#queueId, messages.length);
    this.#firstQueueOffset = first;
    const placement: StoredPlacement = {
      queueId: this.#queueId,
      queueOffset: first,
      physicalOffset: 0,
      storeTimestampMs: context.storeTimestampMs,
    };
    for (let i = 0; i < messages.length; i++) {
      placement.queueOffset = first + i;
      placement.physicalOffset = context.position + at;
      writeStoredMessage(frame, at, messages[i]!, placement);
      at = this.#offsets.seal(frame, at);
    }
    return at;
  }

  committed(results: readonly unknown[], from: number): void {
    const result = results[from];
    if (isMqError(result)) return this.#reject(result);
    assert(
      result === this.#firstQueueOffset,
      'a message is applied at the offset it was sealed with',
    );
    this.#resolve(this.#place());
  }

  /** Resolves when the leader's own log has the entry; never if the proposal settles first. */
  stored(): Promise<SendResult> {
    return new Promise((resolve) => {
      this.storedByLeader = () => resolve(this.#place());
    });
  }

  #place(): SendResult {
    return { queueId: this.#queueId, firstQueueOffset: this.#firstQueueOffset, outcomes: null };
  }

  rejected(reason: RejectReason): void {
    this.#reject(rejectionError(reason, this.#sealedIndex));
  }
}
