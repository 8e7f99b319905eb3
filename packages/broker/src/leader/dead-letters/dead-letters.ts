/*
 * The dead-letter queue (DLQ): moves messages that have used up their delivery attempts to
 * `%DLQ%<group>`. resend.ts lists them and resends them to their original topics.
 *
 * Invariant: the copy and the acknowledgment of the original are one log entry, so a failover
 * neither loses nor duplicates a dead letter.
 *
 * Callers: the receive path, when attempts are exhausted or a consumer forwards a message.
 */

import { isMqError, MqError, type Logger } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import {
  deadLetterProperty,
  deadLetterReason,
  deadLetterTopic,
  decodeStoredMessage,
  prepareStoredMessage,
  propertyName,
  retryTopic,
  type PreparedMessage,
  type StoredHost,
  type StoredMessage,
} from '@raftmq/protocol';
import { READ_WRITE } from '../../messaging.js';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { type DeliveryName } from '../../state/commands/index.js';
import { type Tables } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import { notLeading } from '../common/leadership.js';
import {
  type ProposedRecord,
  type RecordsProposer,
  OpenProposals,
  type LogProgress,
} from '../common/proposals.js';

export interface DeadLettersOptions {
  readonly tables: Tables;
  readonly state: LogProgress;
  readonly consumeQueues: QueueReader;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly proposer: RecordsProposer;
  readonly storeHost: StoredHost;
  readonly logger: Logger;
  readonly probe: MessagingProbe;
}

/** Why a consumer gave up on a message, and its own count of attempts. */
export interface DeadLetterCause {
  readonly reason: string;
  readonly attempts: number;
}

const ATTEMPTS_EXHAUSTED: DeadLetterCause = {
  reason: deadLetterReason.ATTEMPTS_USED_UP,
  attempts: 0,
};
/** The size limit per proposal, which must fit into one entry. The first message may exceed it. */
const MOVE_SIZE_BYTES_MAX = 4 * 1024 * 1024;
const addedNames: ReadonlySet<string> = new Set(Object.values(deadLetterProperty));

/** Removes the broker's dead-letter properties from a flat list of names and values. */
export function withoutDeadLetterProperties(userProperties: readonly string[]): string[] {
  return userProperties.filter((_, i) => !addedNames.has(userProperties[i - (i % 2)]!));
}

/** A message to be moved, and its record; null when the log no longer holds it. */
interface Letter {
  readonly offset: number;
  readonly record: Buffer | null;
}

/** Moves messages to `%DLQ%<group>`, and creates that topic if it is missing. */
export class DeadLetters {
  readonly #options: DeadLettersOptions;
  /** By queue and offset: a second request for the same message joins the first. */
  readonly #moving: OpenProposals<string, Promise<void>>;

  constructor(options: DeadLettersOptions) {
    this.#options = options;
    this.#moving = new OpenProposals(options.state);
  }

  /**
   * Moves messages of one queue, in order and in batches. Each move is atomic. A message that the
   * log no longer has is only acknowledged.
   * @throws MqError if the proposal fails; REQUEST_TIMEOUT also while the outcome of an earlier
   *   move is unknown
   */
  async move(
    from: DeliveryName,
    wanted: readonly number[],
    cause: DeadLetterCause = ATTEMPTS_EXHAUSTED,
  ): Promise<void> {
    const moves = new Set<Promise<void>>();
    const own: number[] = [];
    for (const offset of wanted) {
      const key = keyOf(from, offset);
      if (this.#moving.isUnknown(key)) {
        throw new MqError(
          'REQUEST_TIMEOUT',
          'an earlier move of the message to the dead-letter queue has an unknown outcome; try again',
        );
      }
      const move = this.#moving.get(key);
      if (move === undefined) own.push(offset);
      else moves.add(move);
    }
    if (own.length > 0) {
      const move = this.#moveAll(from, own, cause);
      const subjects = own.map((offset) => [keyOf(from, offset), move] as const);
      this.#moving.add(subjects, move);
      moves.add(move);
    }
    await Promise.all(moves);
  }

  async #moveAll(
    from: DeliveryName,
    offsets: readonly number[],
    cause: DeadLetterCause,
  ): Promise<void> {
    const { term } = this.#moving;
    let letters: Letter[] = [];
    let sizeBytes = 0;
    for (const offset of offsets) {
      const record = await this.#read(from, offset);
      if (term !== this.#moving.term) throw notLeading();
      sizeBytes += record?.length ?? 0;
      if (letters.length > 0 && sizeBytes > MOVE_SIZE_BYTES_MAX) {
        await this.#propose(from, letters, cause);
        letters = [];
        sizeBytes = record?.length ?? 0;
      }
      letters.push({ offset, record });
    }
    await this.#propose(from, letters, cause);
  }

  async #propose(
    from: DeliveryName,
    read: readonly Letter[],
    cause: DeadLetterCause,
  ): Promise<void> {
    const { proposer, probe } = this.#options;
    // The messages may have been acknowledged while they were being read.
    const letters = read.filter(({ offset }) => this.#isUnacknowledged(from, offset));
    if (letters.length === 0) return;
    const topic = deadLetterTopic(from.group);
    const records: ProposedRecord[] = [
      {
        command: {
          kind: 'put-topic',
          ifMissing: true,
          topic: { name: topic, type: 'NORMAL', queues: 1, permission: READ_WRITE },
        },
      },
    ];
    let copies = 0;
    for (const { offset, record } of letters) {
      // Do not copy a message that failed in the group's own dead-letter queue: it would loop.
      if (record !== null && from.topic !== topic) {
        records.push({ message: this.#copy(record, topic, from, offset, cause), queueId: 0 });
        copies++;
      }
      records.push({ command: { kind: 'dead-letter', ...nameOf(from), offset } });
    }
    await proposer.propose(records);
    probe.deadLetters += copies;
  }

  #isUnacknowledged(from: DeliveryName, offset: number): boolean {
    const { state } = this.#options.tables.delivery(from.group, from.topic, from.queueId) ?? {};
    if (state === undefined || state.history(offset) === null) return false;
    return state.check(offset, Infinity) !== 'done';
  }

  async #read(from: DeliveryName, offset: number): Promise<Buffer | null> {
    const { consumeQueues, log } = this.#options;
    const slice = consumeQueues.read(from.topic, from.queueId, offset, 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return null;
    const position = slice.positions[0]!;
    const sizeBytes = slice.sizesBytes[0]!;
    return log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
  }

  #copy(
    record: Buffer,
    topic: string,
    from: DeliveryName,
    offset: number,
    cause: DeadLetterCause,
  ): PreparedMessage {
    const { storeHost, logger } = this.#options;
    const stored = decodeStoredMessage(record);
    const message = {
      ...stored,
      userProperties: withoutDeadLetterProperties(stored.userProperties),
    };
    const brokerProperties = this.#originProperties(stored, from, offset, cause);
    const options = { storeHost, brokerProperties, reconsumeTimes: message.reconsumeTimes };
    try {
      return prepareStoredMessage(message, topic, options);
    } catch (error) {
      if (!isMqError(error) || error.code !== 'MESSAGE_PROPERTIES_TOO_LARGE') throw error;
      // Adding the origin exceeded the property limit. Keep the body and the id.
      logger.warn(
        { topic, messageId: message.messageId },
        'dead letter stored without its user properties',
      );
      return prepareStoredMessage({ ...message, userProperties: [] }, topic, options);
    }
  }

  /** The properties that record a dead letter's origin and delivery history. */
  #originProperties(
    message: StoredMessage,
    from: DeliveryName,
    offset: number,
    cause: DeadLetterCause,
  ): string[] {
    const { state } = this.#options.tables.delivery(from.group, from.topic, from.queueId) ?? {};
    const history = state?.history(offset) ?? null;
    const attempts = Math.max(history?.attempts ?? 1, cause.attempts);
    const failedIn =
      from.topic === retryTopic(from.group)
        ? message.properties.get(propertyName.RETRY_TOPIC)
        : undefined;
    const properties = [propertyName.DLQ_ORIGIN_TOPIC, failedIn ?? from.topic];
    properties.push(propertyName.DLQ_ORIGIN_MESSAGE_ID, message.messageId);
    properties.push(deadLetterProperty.REASON, cause.reason);
    properties.push(deadLetterProperty.ATTEMPTS, String(attempts));
    if (history !== null) {
      properties.push(deadLetterProperty.FIRST_DELIVERY, String(history.firstAtMs));
      properties.push(deadLetterProperty.LAST_DELIVERY, String(history.lastAtMs));
    }
    properties.push(deadLetterProperty.ORIGIN_QUEUE_ID, String(message.queueId));
    properties.push(deadLetterProperty.ORIGIN_QUEUE_OFFSET, String(message.queueOffset));
    return properties;
  }
}

function keyOf({ group, topic, queueId }: DeliveryName, offset: number): string {
  return `${group}/${topic}/${queueId}/${offset}`;
}

function nameOf(name: DeliveryName): DeliveryName {
  return { group: name.group, topic: name.topic, queueId: name.queueId };
}
