import { OpenProposals, type LogProgress } from '../common/proposals.js';
import { type Clock, type MqError } from '@raftmq/base';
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

export interface TimerDeduplicatorOptions {
  /** What was stored lately; null = every send is stored as it comes. */
  readonly recent: RecentSends | null;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly clock: Clock;
  readonly state: LogProgress;
  /** Why nothing can be stored now, null when it can. */
  readonly refusal: () => MqError | null;
  /** Asks the log to store messages. @returns an id or an offset for each */
  readonly put: (call: TimedCall) => Promise<readonly number[]>;
}

/** The messages of one call. */
export interface TimedCall {
  readonly topic: TopicRow;
  /** Of those that do not wait. */
  readonly queueId: number;
  readonly messages: readonly SentMessage[];
  /** As many as `messages`, in the same order. */
  readonly timed: readonly TimedMessage[];
}

/** Where a message is. */
export interface TimedPlace {
  /** null = in its queue. */
  readonly dueMs: number | null;
  /** Timer id, or queue offset; null = a timer whose id is not known any more. */
  readonly result: number | null;
  /** False = an earlier call stored it. */
  readonly isNew: boolean;
}

/** A message under way. */
interface Arriving {
  readonly topic: TopicRow;
  /** Of its call. */
  readonly results: Promise<readonly number[]>;
  /** Place in its call. */
  readonly at: number;
  readonly timed: TimedMessage;
}

/**
 * Stores messages with a delivery time, and what is sent again only once: what `SendDeduplicator` is for other messages. A message
 * is found by topic and message id, and is the same when its sender and what it says are. The first one is under way, or waits, or was recalled,
 * or is in its queue by now.
 */
export class TimerDeduplicator {
  readonly #options: TimerDeduplicatorOptions;
  /** By topic, sender, body and message id. */
  readonly #arriving: OpenProposals<string, Arriving>;

  constructor(options: TimerDeduplicatorOptions) {
    this.#options = options;
    this.#arriving = new OpenProposals(options.state);
  }

  /**
   * @param checkCapacity throws when so many messages more cannot wait
   * @throws MqError of the proposal, which may be that of an earlier call with the same messages
   */
  async send(
    call: TimedCall,
    checkCapacity: (waiting: number) => void,
  ): Promise<readonly TimedPlace[]> {
    const { recent, refusal } = this.#options;
    if (recent === null) {
      checkCapacity(waitingIn(call));
      return placesOf(call, await this.#options.put(call));
    }
    const { messages } = call;
    const places: (TimedPlace | null)[] = messages.map(() => null);
    const others = messages.map(() => new Set<unknown>());
    // Over and over until nothing turns up any more: then nothing is awaited before the rest is proposed.
    for (let found = true; found;) {
      found = false;
      for (let i = 0; i < messages.length; i++) {
        if (places[i] !== null) continue;
        const look = this.#candidate(call, i, recent, others[i]!);
        if (look === null) continue;
        found = true;
        places[i] = await look();
      }
    }
    const left = messages.map((_, i) => i).filter((i) => places[i] === null);
    if (left.length > 0) {
      const refused = refusal();
      if (refused !== null) throw refused;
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

  /** How to look at the next place where message `i` may be; null = it is nowhere else. Gives null when it is another one. */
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
    // A topic of that name that was deleted since had other messages.
    const slice = this.#options.consumeQueues.read(name, storedQueueId(record), result, 1);
    const isThere = slice.count === 1 && slice.fromOffset === result;
    if (!isThere || slice.positions[0] !== place.position) return null;
    return { dueMs: null, result, isNew: false };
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
    return { dueMs, result, isNew: false };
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

/** The first place of a list of pairs that was not looked at before. */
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
  // Made anew since: where the first one is now, or that it is gone, is known from what was stored.
  return topic === firstTopic ? { dueMs: timed.dueMs, result, isNew: false } : null;
}

function placesOf({ timed }: TimedCall, results: readonly number[]): readonly TimedPlace[] {
  return timed.map(({ dueMs }, i) => ({ dueMs, result: results[i]!, isNew: true }));
}

function waitingIn({ timed }: TimedCall): number {
  return timed.reduce((sum, { dueMs }) => sum + (dueMs === null ? 0 : 1), 0);
}

function keyOf(messageId: string, { topic, sender, bodyCrc }: PreparedMessage): string {
  return `${topic}\0${sender}\0${bodyCrc}\0${messageId}`;
}
