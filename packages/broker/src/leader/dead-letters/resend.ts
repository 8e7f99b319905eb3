import { type adminProto } from '@raftmq/rpc';
import { isMqError, MqError, Slicer, type WallMs } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import {
  deadLetterProperty,
  deadLetterTopic,
  decodeStoredMessage,
  fifoQueueId,
  propertyName,
  retryTopic,
  storedProperty,
  type ClockCorrections,
} from '@raftmq/protocol';
import { type TopicRow } from '../../state/tables/tables.js';
import {
  hasLargeProperties,
  numberIn,
  proposedCopy,
  type FailedCopies,
  type Origin,
} from './failed-copies.js';
import { offsetByTimestamp } from '../offsets/offset-by-time.js';
import { groupGone, groupTopicCreation } from '../metadata/group-behavior.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { notLeading } from '../common/leadership.js';
import { type ProposedRecord, OpenProposals } from '../common/proposals.js';
import { type LeaderContext } from '../common/context.js';
import { readQueued } from './dead-letters.js';

/** Who receives a resent dead letter: the group that failed, or every group of its topic. */
export type ResendTarget = 'group' | 'topic';

/** Throws an MqError if a dead letter with this origin must not be resent to the target. */
export type ResendCheck = (origin: Origin, target: ResendTarget) => void;

/** A dead letter without its body. */
export interface DeadLetter extends Omit<adminProto.DeadLetter, 'tag' | 'properties'> {
  readonly tag: string | null;
  /** The user properties set by the producer. Each read decodes them. */
  readonly properties: ReadonlyMap<string, string>;
}

export interface DeadLetterPage {
  readonly letters: readonly DeadLetter[];
  /** Where the next page begins. */
  readonly nextOffset: number;
  readonly endOffset: number;
}

/** Selects dead letters. All conditions must hold; '' and 0 are no condition. */
export type DeadLetterSelection = adminProto.DeadLetterSelection;

/** The result of resending one dead letter. */
export interface ResendOutcome {
  readonly queueOffset: number;
  /** null on success. `sent` is then false if an earlier call had already resent the message. */
  readonly error: MqError | null;
  readonly sent: boolean;
}

/** Offsets restart when a dead-letter topic is recreated, so an offset alone names no message. */
type LetterRef = Pick<DeadLetter, 'queueOffset' | 'messageId'>;

interface DiscardOutcome extends Omit<ResendOutcome, 'sent'> {
  /** False without an error if an earlier call had already discarded the dead letter. */
  readonly discarded: boolean;
}

export interface DeadLetterResendOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord' | 'firstPosition'>;
  readonly copies: FailedCopies;
  /** Ends the long polls of a consumer group, whose next calls read its retry topic. */
  readonly endPolls: (group: string) => void;
}

/** The maximum number of dead letters per page, and per call that resends or discards. */
export const deadLetterLimits = { pageMax: 256, resendMax: 64 } as const;

/** The size limit for the records read for one page. */
const BYTES_MAX = 8 * 1024 * 1024;

/** The number of records read for one page, including those that are not selected. */
const EXAMINED_MAX = 1_024;

const EVERY_LETTER: DeadLetterSelection = {
  reason: '',
  originTopic: '',
  fromMs: 0,
  throughMs: 0,
  waitingOnly: false,
};

const NO_SPACE = 'not recorded: the properties are full';

const addedNames: ReadonlySet<string> = new Set(Object.values(deadLetterProperty));

/**
 * Lists a consumer group's dead letters, and resends or discards them. Each is resolved once: the
 * copy and the "resent" mark are written in one entry, and a dead letter has one open proposal at most.
 */
export class DeadLetterResend {
  readonly #options: DeadLetterResendOptions;
  /** By dead-letter topic and offset. */
  readonly #sending: OpenProposals<string, true>;

  constructor(options: DeadLetterResendOptions) {
    this.#options = options;
    this.#sending = new OpenProposals(options.state);
  }

  /**
   * Lists dead letters from an offset, oldest first. With a selection, a page can be empty
   * although more dead letters follow.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND if neither the group nor its dead-letter topic exists
   */
  async page(
    group: string,
    fromOffset: number,
    countMax: number,
    selection = EVERY_LETTER,
  ): Promise<DeadLetterPage> {
    this.#options.leadership.requireLeader();
    const { consumeQueues, copies } = this.#options;
    const row = this.#topicOf(group);
    if (row === null) return { letters: [], nextOffset: 0, endOffset: 0 };
    const topic = row.config.name;
    const { reason, originTopic, fromMs, throughMs, waitingOnly } = selection;
    const clockCorrections = this.#options.tables.clock.corrections;
    const offsetAt = (ms: WallMs): Promise<number> =>
      offsetByTimestamp(this.#options, topic, 0, clockCorrections.toGroupMs(ms));
    const first = fromMs > 0 ? await offsetAt(fromMs) : consumeQueues.minOffset(topic, 0);
    const endOffset =
      throughMs > 0 ? await offsetAt(throughMs + 1) : (row.queues[0]?.endOffset ?? 0);
    const from = (offset: number): number =>
      Math.min(waitingOnly ? row.resolved.nextMissing(offset) : offset, endOffset);
    const letters: DeadLetter[] = [];
    let nextOffset = from(Math.max(fromOffset, first));
    let sizeBytes = 0;
    const max = Math.min(countMax, deadLetterLimits.pageMax);
    const slicer = new Slicer(this.#options.clock);
    for (let left = EXAMINED_MAX; left > 0; left--) {
      if (letters.length >= max || nextOffset >= endOffset || sizeBytes >= BYTES_MAX) break;
      if (slicer.isDue) await slicer.pause();
      if (this.#topicOf(group) !== row) return { letters: [], nextOffset: 0, endOffset: 0 };
      const record = await this.#read(topic, nextOffset);
      if (record !== null) {
        sizeBytes += record.length;
        const letter = letterOf(
          record,
          copies.originOf(record, group),
          row,
          nextOffset,
          clockCorrections,
        );
        const isSelected =
          (reason === '' || letter.reason === reason) &&
          (originTopic === '' || letter.originTopic === originTopic);
        if (isSelected) letters.push(letter);
      }
      nextOffset = from(nextOffset + 1);
    }
    return { letters, nextOffset, endOffset };
  }

  /**
   * Resends dead letters to the group's retry topic, or to their original topics.
   * @returns one outcome per offset, in order
   */
  async resend(
    group: string,
    offsets: readonly number[],
    target: ResendTarget = 'group',
    check: ResendCheck = () => undefined,
  ): Promise<readonly ResendOutcome[]> {
    this.#options.leadership.requireLeader();
    checkCount('resend', offsets.length);
    const row = this.#topicOf(group);
    const outcomes: ResendOutcome[] = [];
    for (const queueOffset of offsets) {
      try {
        if (row === null || queueOffset < 0) throw noLetter(group, queueOffset);
        const sent = await this.#resendOne(group, row, queueOffset, target, check);
        outcomes.push({ queueOffset, error: null, sent });
      } catch (error) {
        // Earlier dead letters were already resent, so report the error per message.
        if (!isMqError(error)) throw error;
        outcomes.push({ queueOffset, error, sent: false });
      }
    }
    if (target === 'group' && outcomes.some(({ sent }) => sent)) this.#options.endPolls(group);
    return outcomes;
  }

  /**
   * Marks dead letters as discarded, in one entry. Their records stay in the dead-letter topic.
   * @returns one outcome per dead letter, in order
   */
  async discard(group: string, letters: readonly LetterRef[]): Promise<readonly DiscardOutcome[]> {
    this.#options.leadership.requireLeader();
    checkCount('discard', letters.length);
    const { term } = this.#sending;
    const row = this.#topicOf(group);
    const ids = row === null ? [] : await this.#messageIds(row, letters);
    if (term !== this.#sending.term) throw notLeading();
    const errors = letters.map(({ queueOffset, messageId }, i) =>
      row === null || ids[i] !== messageId
        ? noLetter(group, `${queueOffset} with this message ID`)
        : this.#inFlightError(group, row, queueOffset),
    );
    const waiting = letters
      .map(({ queueOffset }) => queueOffset)
      .filter((offset, i) => errors[i] === null && !row!.resolved.has(offset));
    const marked = new Set(waiting.length === 0 ? [] : await this.#markDiscarded(row!, waiting));
    return letters.map(({ queueOffset }, i) => {
      const error = errors[i] ?? discardError(group, row!, queueOffset);
      return { queueOffset, error, discarded: error === null && marked.delete(queueOffset) };
    });
  }

  /** The ID that is stored at the offset of each dead letter; null if there is none. */
  async #messageIds(row: TopicRow, letters: readonly LetterRef[]): Promise<(string | null)[]> {
    const slicer = new Slicer(this.#options.clock);
    const ids: (string | null)[] = [];
    for (const { queueOffset } of letters) {
      if (slicer.isDue) await slicer.pause();
      const record = queueOffset < 0 ? null : await this.#read(row.config.name, queueOffset);
      ids.push(record && messageIdOf(decodeStoredMessage(record)));
    }
    return ids;
  }

  async #markDiscarded(row: TopicRow, offsets: readonly number[]): Promise<readonly number[]> {
    const { proposer, probe, consumeQueues } = this.#options;
    const topic = row.config.name;
    const minOffset = consumeQueues.minOffset(topic, 0);
    const marking = proposer.command({
      kind: 'mark-discarded',
      topic,
      topicEpoch: row.epoch,
      minOffset,
      offsets,
    });
    this.#sending.add(
      offsets.map((offset) => [keyOf(row, offset), true]),
      marking,
    );
    const marked = (await marking) as readonly number[];
    probe.deadLettersDiscarded += marked.length;
    return marked;
  }

  #inFlightError(group: string, row: TopicRow, queueOffset: number): MqError | null {
    if (this.#sending.get(keyOf(row, queueOffset)) === undefined) return null;
    return new MqError(
      'REQUEST_TIMEOUT',
      `dead letter ${queueOffset} of group ${group} is being resent or discarded by an earlier call; check again shortly`,
    );
  }

  /** @returns false if an earlier call had already resent the dead letter */
  async #resendOne(
    group: string,
    row: TopicRow,
    queueOffset: number,
    target: ResendTarget,
    check: ResendCheck,
  ): Promise<boolean> {
    if (row.discarded.has(queueOffset))
      throw new MqError(
        'PRECONDITION_FAILED',
        `dead letter ${queueOffset} of group ${group} was discarded, so it cannot be resent; send a copy of the message instead`,
      );
    if (row.resolved.has(queueOffset)) return false;
    const inFlight = this.#inFlightError(group, row, queueOffset);
    if (inFlight !== null) throw inFlight;
    if (row.resolved.full(queueOffset)) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `too many scattered dead letters of group ${group} were resent individually; resend the remaining dead letters with --all`,
      );
    }
    const sending = this.#send(group, row, queueOffset, target, check);
    this.#sending.add([[keyOf(row, queueOffset), true]], sending);
    await sending;
    return true;
  }

  async #send(
    group: string,
    row: TopicRow,
    offset: number,
    target: ResendTarget,
    check: ResendCheck,
  ): Promise<void> {
    const { proposer, probe, copies } = this.#options;
    const { term } = this.#sending;
    const topic = row.config.name;
    if (target === 'group') await this.#openRetryTopic(group);
    const record = await this.#read(topic, offset);
    if (term !== this.#sending.term) throw notLeading();
    // The dead-letter topic may have been deleted during the read.
    if (record === null || this.#topicOf(group) !== row) throw noLetter(group, offset);
    const origin = copies.originOf(record, group);
    check(origin, target);
    const toTopic = target === 'group' ? retryTopic(group) : origin.topic;
    const [stored, marked] = await proposer.propose([
      target === 'group' ? this.#forGroup(record, group, origin) : this.#forTopic(record, origin),
      { command: { kind: 'mark-resent', topic, topicEpoch: row.epoch, offset, toTopic } },
    ]);
    if (isMqError(stored)) throw stored;
    if (isMqError(marked)) throw marked;
    probe.deadLettersResent++;
  }

  /** A separate entry, so that a resend cannot recreate the topic of a group that is being deleted. */
  async #openRetryTopic(group: string): Promise<void> {
    const { tables, proposer } = this.#options;
    const name = retryTopic(group);
    if (!tables.groups.has(group)) throw groupGone(group);
    if (!tables.topics.has(name)) await proposer.command(groupTopicCreation(name));
  }

  /** The message for the group's retry topic, with all its attempts before it. */
  #forGroup(letter: Buffer, group: string, origin: Origin): ProposedRecord {
    const { tables, copies } = this.#options;
    const { topic } = origin;
    if (!tables.groups.has(group)) throw groupGone(group);
    // A remoting client may have sent the message to a broker group without queues of its topic.
    if (
      topic !== '' &&
      !tables.topics.has(topic) &&
      tables.metadata.find('topic', topic) === undefined
    )
      throw topicGone(topic);
    if (tables.topics.get(topic)?.config.type === 'LITE') {
      throw new MqError(
        'UNSUPPORTED',
        `the message came from topic ${topic} of type LITE, where only the subscribers of its lite topic may receive it; resend it with --to-topic`,
      );
    }
    return proposedCopy(copies.retry(letter, group, origin, 0));
  }

  /** The original message, for its original queue or its message group's current queue. */
  #forTopic(letter: Buffer, { topic, queueId }: Origin): ProposedRecord {
    const { tables, copies } = this.#options;
    if (topic === '')
      throw new MqError(
        'TOPIC_NOT_FOUND',
        'the dead letter does not record its topic; resend it without --to-topic',
      );
    const queues = tables.topics.get(topic)?.config.queues ?? 0;
    if (queues === 0) throw topicGone(topic);
    const copy = copies.restored(letter, topic);
    const messageGroup = storedProperty(letter, propertyName.SHARDING_KEY);
    if (messageGroup === null) return proposedCopy(copy, (queueId ?? 0) % queues);
    return proposedCopy(copy, fifoQueueId(messageGroup, queues), messageGroup);
  }

  #read(topic: string, queueOffset: number): Promise<Buffer | null> {
    return readQueued(this.#options, { topic, queueId: 0 }, queueOffset);
  }

  #topicOf(group: string): TopicRow | null {
    const { tables } = this.#options;
    const row = tables.topics.get(deadLetterTopic(group)) ?? null;
    if (row === null && !tables.groups.has(group)) throw groupGone(group);
    return row;
  }
}

const keyOf = (row: TopicRow, queueOffset: number): string => `${row.config.name}/${queueOffset}`;

function checkCount(action: string, count: number): void {
  if (count <= deadLetterLimits.resendMax) return;
  throw new MqError(
    'BAD_REQUEST',
    `cannot ${action} ${count} dead letters in one call; the limit is ${deadLetterLimits.resendMax}`,
  );
}

/** Why a dead letter is not marked after a discard; null if it is. */
function discardError(group: string, row: TopicRow, queueOffset: number): MqError | null {
  if (row.discarded.has(queueOffset)) return null;
  return row.resolved.has(queueOffset)
    ? new MqError(
        'PRECONDITION_FAILED',
        `dead letter ${queueOffset} of group ${group} was already resent, so it cannot be discarded`,
      )
    : new MqError(
        'TOO_MANY_REQUESTS',
        `too many scattered dead letters of group ${group} were resent or discarded; resend those that you need, and delete the others with "raftmq topic purge ${row.config.name}"`,
      );
}

function messageIdOf({ properties, messageId }: ReturnType<typeof decodeStoredMessage>): string {
  return properties.get(propertyName.DLQ_ORIGIN_MESSAGE_ID) ?? messageId;
}

function letterOf(
  record: Buffer,
  origin: Origin,
  row: TopicRow,
  offset: number,
  corrections: ClockCorrections,
): DeadLetter {
  const message = decodeStoredMessage(record);
  const { properties, userProperties } = message;
  const isFull = hasLargeProperties(record);
  // A page can have a million properties. As objects, they would stall the garbage collector.
  const ownJson = JSON.stringify(
    userProperties.flatMap((name, i) =>
      i % 2 === 0 && !addedNames.has(name) ? [[name, userProperties[i + 1]!]] : [],
    ),
  );
  return {
    queueOffset: message.queueOffset,
    messageId: messageIdOf(message),
    originTopic: origin.topic,
    originQueueId: origin.queueId ?? -1,
    originQueueOffset: origin.queueOffset ?? -1,
    reason: properties.get(deadLetterProperty.REASON) ?? (isFull ? NO_SPACE : ''),
    attempts:
      numberIn(record, deadLetterProperty.ATTEMPTS) ?? (isFull ? message.reconsumeTimes : 0),
    firstDeliveryMs: corrections.toWallMs(numberIn(record, deadLetterProperty.FIRST_DELIVERY) ?? 0),
    lastDeliveryMs: corrections.toWallMs(numberIn(record, deadLetterProperty.LAST_DELIVERY) ?? 0),
    storedMs: corrections.toWallMs(message.storeTimestampMs),
    tag: message.tag,
    keys: message.keys,
    get properties() {
      return new Map(JSON.parse(ownJson) as [string, string][]);
    },
    bodySizeBytes: message.body.length,
    resent: row.resolved.has(offset) && !row.discarded.has(offset),
    discarded: row.discarded.has(offset),
  };
}

function topicGone(topic: string): MqError {
  return new MqError(
    'TOPIC_NOT_FOUND',
    `the message came from topic ${topic}, which no longer exists; create the topic to resend the message`,
  );
}

function noLetter(group: string, letter: number | string): MqError {
  return new MqError(
    'MESSAGE_NOT_FOUND',
    `group ${group} has no dead letter ${letter}; list its dead letters with "raftmq dlq list ${group}"`,
  );
}
