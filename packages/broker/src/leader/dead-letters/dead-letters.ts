/*
 * The dead-letter queue (DLQ): moves messages that have used up their delivery attempts to
 * `%DLQ%<group>`. resend.ts lists them and resends them.
 *
 * Invariant: the copy and the acknowledgment of the original are one log entry, so a failover
 * neither loses nor duplicates a dead letter.
 *
 * Callers: the receive path, when attempts are exhausted or a consumer forwards a message.
 */

import { MqError } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { deadLetterReason, deadLetterTopic, storedReconsumeTimes } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { type DeliveryName } from '../../state/commands/index.js';
import { notLeading } from '../common/leadership.js';
import { type ProposedRecord, OpenProposals } from '../common/proposals.js';
import { groupTopicCreation } from '../metadata/group-behavior.js';
import { proposedCopy, type DeadLetterCause, type FailedCopies } from './failed-copies.js';
import { type LeaderContext } from '../common/context.js';

export interface DeadLettersOptions extends LeaderContext {
  readonly consumeQueues: QueueReader;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly copies: FailedCopies;
}

const ATTEMPTS_EXHAUSTED: DeadLetterCause = {
  reason: deadLetterReason.ATTEMPTS_USED_UP,
  attempts: 0,
};
/** The size limit per proposal, which must fit into one entry. The first message may exceed it. */
const MOVE_SIZE_BYTES_MAX = 4 * 1024 * 1024;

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
      const record = await readQueued(this.#options, from, offset);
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
    const { proposer, probe, outcomes } = this.#options;
    // The messages may have been acknowledged while they were being read.
    const letters = read.filter(({ offset }) => this.#isUnacknowledged(from, offset));
    if (letters.length === 0) return;
    const topic = deadLetterTopic(from.group);
    const records: ProposedRecord[] = [{ command: groupTopicCreation(topic) }];
    let copies = 0;
    for (const { offset, record } of letters) {
      // Do not copy a message that failed in the group's own dead-letter queue: it would loop.
      if (record !== null && from.topic !== topic) {
        records.push(proposedCopy(this.#copy(record, from, offset, cause)));
        copies++;
      }
      records.push({ command: { kind: 'dead-letter', ...nameOf(from), offset } });
    }
    await proposer.propose(records);
    probe.deadLetters.add(from.topic, from.group, copies);
    outcomes.count(from.group, 'failed', copies);
  }

  #isUnacknowledged(from: DeliveryName, offset: number): boolean {
    const { state } = this.#options.tables.delivery(from.group, from.topic, from.queueId) ?? {};
    if (state === undefined || state.history(offset) === null) return false;
    return state.check(offset, Infinity) !== 'done';
  }

  #copy(record: Buffer, from: DeliveryName, offset: number, cause: DeadLetterCause): Buffer {
    const { tables, copies } = this.#options;
    const { group } = from;
    const history = tables.delivery(group, from.topic, from.queueId)?.state.history(offset);
    const attempts = Math.max(history?.attempts ?? 1, cause.attempts);
    const failure = { ...history, reason: cause.reason, attempts };
    const origin = copies.originOf(record, group);
    return copies.deadLetter(record, group, origin, failure, storedReconsumeTimes(record));
  }
}

/** The record at an offset of a queue; null if it is not stored. */
export async function readQueued(
  { consumeQueues, log }: Pick<DeadLettersOptions, 'consumeQueues' | 'log'>,
  { topic, queueId }: Omit<DeliveryName, 'group'>,
  offset: number,
): Promise<Buffer | null> {
  const slice = consumeQueues.read(topic, queueId, offset, 1);
  if (slice.count === 0 || slice.fromOffset !== offset) return null;
  const position = slice.positions[0]!;
  const sizeBytes = slice.sizesBytes[0]!;
  return log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
}

function keyOf({ group, topic, queueId }: DeliveryName, offset: number): string {
  return `${group}/${topic}/${queueId}/${offset}`;
}

function nameOf(name: DeliveryName): DeliveryName {
  return { group: name.group, topic: name.topic, queueId: name.queueId };
}
