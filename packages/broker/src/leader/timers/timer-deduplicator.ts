import { OpenProposals } from '../common/proposals.js';
import { type ShareUser, type GroupMs } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import {
  isSentAgain,
  isStoredAs,
  isStoredMessage,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  type PreparedMessage,
} from '@raftmq/protocol';
import { type SentMessage } from '../../messaging.js';
import { decodeCommand, isCommandOfKind, type PutTimer } from '../../state/commands/index.js';
import { type RecentSends, type SendHash } from '../../state/recent-sends.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type TimedMessage } from './timer-proposals.js';
import { type LeaderContext } from '../common/context.js';

export interface TimerDeduplicatorOptions extends Pick<
  LeaderContext,
  'state' | 'leadership' | 'clock'
> {
  /** The deduplication window of recently stored messages; null disables deduplication. */
  readonly recent: RecentSends | null;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  /**
   * Proposes the messages.
   * @returns a timer id or a queue offset for each message
   */
  readonly put: (call: TimedCall) => Promise<readonly number[]>;
}

/** The messages of one call. */
export interface TimedCall {
  readonly user: ShareUser;
  readonly topic: TopicRow;
  /** The queue for the messages that are already due. */
  readonly queueId: number;
  readonly messages: readonly SentMessage[];
  /** As many as `messages`, in the same order. */
  readonly timed: readonly TimedMessage[];
}

/** Where a message of a call is stored. */
export interface TimedPlace {
  /** null if the message is already in its queue. */
  readonly dueMs: GroupMs | null;
  /** The timer id or the queue offset; null for a timer whose id is no longer known. */
  readonly result: number | null;
  /** The log position of the message or its command. */
  readonly position: number;
  /** False for a duplicate of a message that an earlier call stored. */
  readonly isNew: boolean;
}

/** A message whose proposal is in flight. */
interface Arriving {
  readonly topic: TopicRow;
  /** The results of the message's call. */
  readonly results: Promise<readonly number[]>;
  /** The message's index in its call. */
  readonly at: number;
  readonly timed: TimedMessage;
}

/**
 * Deduplication of delayed messages: the counterpart of `SendDeduplicator`.
 *
 * A message is looked up by topic and message id, and is a duplicate if its producer and content
 * also match. The original may be in flight, pending, recalled, or already in its queue.
 */
export class TimerDeduplicator {
  readonly #options: TimerDeduplicatorOptions;
  /** Keyed by topic, producer, body checksum and message id. */
  readonly #arriving: OpenProposals<string, Arriving>;

  constructor(options: TimerDeduplicatorOptions) {
    this.#options = options;
    this.#arriving = new OpenProposals(options.state);
  }

  /**
   * Stores the messages that are not duplicates.
   * @param checkCapacity throws if that many more delayed messages would exceed the limit
   * @throws MqError if the proposal fails, which may be the proposal of the original send
   */
  async send(
    call: TimedCall,
    checkCapacity: (waiting: number) => void,
  ): Promise<readonly TimedPlace[]> {
    const { recent, leadership } = this.#options;
    if (recent === null) {
      checkCapacity(waitingIn(call));
      return placesOf(call, await this.#options.put(call));
    }
    const { messages } = call;
    const places: (TimedPlace | null)[] = messages.map(() => null);
    const others = messages.map(() => new Set<unknown>());
    // Repeat until a pass finds no new candidate, so that there is no await between the last pass
    // and the proposal.
    for (let found = true; found;) {
      found = false;
      for (let i = 0; i < messages.length; i++) {
        if (places[i] !== null) continue;
        const scheduleCheck = this.#candidate(call, i, recent, others[i]!);
        if (scheduleCheck === null) continue;
        found = true;
        places[i] = await scheduleCheck();
      }
    }
    const left = messages.map((_, i) => i).filter((i) => places[i] === null);
    if (left.length > 0) {
      leadership.requireLeader();
      const rest = {
        ...call,
        messages: left.map((i) => messages[i]!),
        timed: left.map((i) => call.timed[i]!),
      };
      checkCapacity(waitingIn(rest));
      const stored = placesOf(rest, await this.#store(rest));
      for (const [n, i] of left.entries()) places[i] = stored[n]!;
    }
    return places as readonly TimedPlace[];
  }

  #store(call: TimedCall): Promise<readonly number[]> {
    const { topic, messages, timed } = call;
    const results = this.#options.put(call);
    const arriving = messages.map(
      ({ messageId }, at) =>
        [keyOf(messageId, timed[at]!.prepared), { topic, results, at, timed: timed[at]! }] as const,
    );
    this.#arriving.add(arriving, results);
    return results;
  }

  /**
   * Finds the next possible original of message `i`.
   * @returns null if there is none; otherwise a function that compares the candidate and resolves
   *   to null if it is a different message
   */
  #candidate(
    { topic, messages, timed }: TimedCall,
    i: number,
    recent: RecentSends,
    others: Set<unknown>,
  ): (() => Promise<TimedPlace | null>) | null {
    const { messageId } = messages[i]!;
    const { prepared } = timed[i]!;
    const arriving = this.#arriving.get(keyOf(messageId, prepared));
    if (arriving !== undefined && !others.has(arriving.results)) {
      others.add(arriving.results);
      return () => placeInFlight(arriving, topic, prepared);
    }
    const nowMs = this.#options.clock.wallMs();
    const { high, low } = recent.hashOf(topic.idSalt, messageId);
    const visible = nextPlace(recent.places(high, low, nowMs), others);
    if (visible !== null) return () => this.#inQueue(topic, prepared, visible);
    const timer = recent.hashOfTimer(topic, messageId);
    const hash = { high: timer.high, low: timer.low };
    const waiting = nextPlace(recent.places(hash.high, hash.low, nowMs), others);
    return waiting === null ? null : () => this.#asTimer(recent, hash, prepared, waiting);
  }

  async #inQueue(
    topic: TopicRow,
    prepared: PreparedMessage,
    place: Place,
  ): Promise<TimedPlace | null> {
    const record = await this.#read(place);
    if (record === null || !isStoredMessage(record, 0)) return null;
    if (!isStoredAs(record, prepared)) return null;
    const { name } = topic.config;
    if (storedTopic(record) !== name) return null;
    const result = storedQueueOffset(record);
    // The record may belong to a deleted topic with the same name.
    const slice = this.#options.consumeQueues.read(name, storedQueueId(record), result, 1);
    const exists = slice.count === 1 && slice.fromOffset === result;
    if (!exists || slice.positions[0] !== place.position) return null;
    return { dueMs: null, result, position: place.position, isNew: false };
  }

  async #asTimer(
    recent: RecentSends,
    hash: SendHash,
    prepared: PreparedMessage,
    place: Place,
  ): Promise<TimedPlace | null> {
    const command = await this.#read(place);
    if (command === null || !isCommandOfKind(command, 0, 'put-timer')) return null;
    const { dueMs, record } = decodeCommand(command, 0, command.length) as PutTimer;
    if (!isStoredAs(record, prepared)) return null;
    if (storedTopic(record) !== prepared.topic) return null;
    const result = recent.timerId(hash, place.position, this.#options.clock.wallMs());
    return { dueMs, result, position: place.position, isNew: false };
  }

  async #read({ position, sizeBytes }: Place): Promise<Buffer | null> {
    const { log } = this.#options;
    return log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
  }
}

interface Place {
  readonly position: number;
  readonly sizeBytes: number;
}

/** The first (position, size) pair that is not in `others`. Adds its position to `others`. */
function nextPlace(pairs: readonly number[], others: Set<unknown>): Place | null {
  for (let i = 0; i < pairs.length; i += 2) {
    if (others.has(pairs[i])) continue;
    others.add(pairs[i]);
    return { position: pairs[i]!, sizeBytes: pairs[i + 1]! };
  }
  return null;
}

async function placeInFlight(
  { topic: firstTopic, results, at, timed }: Arriving,
  topic: TopicRow,
  prepared: PreparedMessage,
): Promise<TimedPlace | null> {
  if (!isSentAgain(timed.prepared, prepared)) return null;
  const result = (await results)[at]!;
  // If the topic was recreated, only the stored records show whether the original exists.
  const { dueMs, position } = timed;
  return topic === firstTopic ? { dueMs, result, position, isNew: false } : null;
}

function placesOf({ timed }: TimedCall, results: readonly number[]): readonly TimedPlace[] {
  return timed.map(({ dueMs, position }, i) => ({
    dueMs,
    result: results[i]!,
    position,
    isNew: true,
  }));
}

function waitingIn({ timed }: TimedCall): number {
  return timed.reduce((sum, { dueMs }) => sum + (dueMs === null ? 0 : 1), 0);
}

function keyOf(messageId: string, { topic, sender, bodyCrc }: PreparedMessage): string {
  return `${topic}\0${sender}\0${bodyCrc}\0${messageId}`;
}
